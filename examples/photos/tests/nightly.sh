#!/usr/bin/env bash
# The parts `photos` and `s3` of `.ci/nightly`. The second installs MinIO, which needs micromamba.
set -euo pipefail
cd "$(dirname "$0")/../../.."

run_tests() { cargo test --package photos --features s3 --test program -- --show-output "$@"; }

case $1 in
photos)
    CHAOS_SECONDS=${CHAOS_SECONDS:-1800} run_tests chaos::
    ;;
s3)
    PATH=$PATH:$PWD/target/minio/bin
    type -P minio ||
        micromamba create --yes --quiet --prefix "$PWD/target/minio" --channel conda-forge minio-server
    CHAOS_SECONDS=${CHAOS_SECONDS:-600} run_tests --ignored s3::
    ;;
esac
