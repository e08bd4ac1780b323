#!/usr/bin/env bash
# The parts `photos` and `s3` of `.ci/nightly`. Each installs what it needs, as root on Debian.
set -euo pipefail
cd "$(dirname "$0")/../../../.."
. .ci/databases
{ database_program nginx && type -P curl; } >/dev/null || install_packages nginx curl

run_tests() { cargo test --package photos --features s3 --test program -- --show-output "$@"; }

scratch=$(mktemp -d)
clean_up() {
    if [ -n "${minio:-}" ]; then kill "$minio" || true; fi
    wait
    if [ -n "${SMALL_DISK:-}" ]; then umount --lazy "$scratch"; fi
    rm -r "$scratch"
}
unset SMALL_DISK
trap clean_up EXIT

case $1 in
photos)
    # Most containers may not mount anything. The test then only limits the size of files.
    if mount -t tmpfs -o size=100m tmpfs "$scratch"; then export SMALL_DISK=$scratch; fi
    CHAOS_SECONDS=${CHAOS_SECONDS:-1800} run_tests --include-ignored --skip load:: --skip s3::
    ;;
s3)
    PATH=$PATH:$PWD/target/minio/bin
    type -P minio ||
        micromamba create --yes --quiet --prefix "$PWD/target/minio" --channel conda-forge minio-server

    # First the ordinary tests run again, with a bucket as their output.
    mkdir "$scratch/photos"
    endpoint=127.0.0.1:9060
    MINIO_BROWSER=off MINIO_UPDATE=off minio server --quiet --address $endpoint "$scratch" &
    minio=$!
    curl --fail --silent --retry 30 --retry-delay 1 --retry-all-errors http://$endpoint/minio/health/cluster
    CHAOS_SECONDS=0 S3_ENDPOINT=http://$endpoint run_tests

    CHAOS_SECONDS=${CHAOS_SECONDS:-600} run_tests --ignored s3::
    ;;
esac
