# Attaches the archive of cargo-interleave to a draft release when a version is tagged.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    # The binary needs at least the C library that it was built with, so this is an older system.
    runs-on: ubuntu-22.04
    steps:
      - uses: actions/checkout@v5
      - run: rustup default 1.95
      - run: bash .ci/release
      - run: gh release create "$GITHUB_REF_NAME" --draft --notes-file CHANGELOG.md target/archives/*
        env:
          GH_TOKEN: ${{ github.token }}
