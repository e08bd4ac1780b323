# Publishes the book. In the repository's settings, the source of Pages must be "GitHub Actions".
name: book
on:
  push:
    branches: [main]
permissions:
  contents: read
  pages: write
  id-token: write
concurrency: pages
jobs:
  book:
    runs-on: ubuntu-latest
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v5
      - run: rustup default 1.95
      - run: rustup target add wasm32-unknown-unknown # for the Raft lab
      - run: cargo run -- build target/book
      - uses: actions/upload-pages-artifact@v4
        with:
          path: target/book
      - id: deploy
        uses: actions/deploy-pages@v4
