# Runs the steps of .ci/run side by side, and tests the recipes on the other two systems.
name: ci
on:
  push:
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  linux:
    runs-on: ubuntu-latest
    container: # Debian and root, since the steps install a browser and databases
      image: rust:1.95
      options: --shm-size=1g # for the browser
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        steps: # Steps that share a build are in the same job.
          - format lint docs
          - book copied packages
          - test benches long-tests examples
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.steps }}
      - run: bash .ci/run ${{ matrix.steps }} unchanged
  recipes:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: rustup default 1.95
      - uses: Swatinem/rust-cache@v2
      - run: cargo run --release -- build target/book
      - run: cargo test --no-fail-fast
