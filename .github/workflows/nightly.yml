# Runs each part of .ci/nightly as a job of its own.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  nightly:
    runs-on: ubuntu-latest
    container: rust:1.95
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part: [stress, cancel-crates, cancel, race-crates]
    steps:
      - uses: actions/checkout@v5
      - run: rustup component add clippy rustfmt
      - run: bash .ci/nightly ${{ matrix.part }}
