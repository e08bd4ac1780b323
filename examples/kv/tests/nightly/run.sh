#!/usr/bin/env bash
# The parts of `.ci/nightly` that test kv. Each installs what it needs, as root on Debian.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
cd "$here/../../../.."
. .ci/databases

# A program in $KV is tested instead of a fresh build.
build() {
    if [ -z "${KV:-}" ]; then cargo build --package kv; fi
    export KV=${KV:-${CARGO_TARGET_DIR:-$PWD/target}/debug/kv}
}

case $1 in
etcd)
    type -P etcd || install_packages etcd-server
    etcd --version
    for seed in {1..10}; do
        SEED=$seed DIFFERENTIAL_REQUESTS=${DIFFERENTIAL_REQUESTS:-10000} cargo test --package kv -- differential --nocapture
    done
    ;;
chaos)
    export CHAOS_SECONDS=${CHAOS_SECONDS:-1800} SEED=${SEED:-$RANDOM}
    echo "SEED=$SEED"
    cargo test --package kv -- chaos --nocapture --test-threads 3
    ;;
clients)
    install_packages etcd-client python3-etcd3 python3-etcd patroni postgresql
    build
    bash "$here/python.sh"
    bash "$here/patroni.sh"
    ;;
kubernetes)
    install_packages etcd-client curl openssl
    if [ -z "${KUBE:-}" ]; then
        micromamba create --yes --quiet --prefix "$PWD/target/kubernetes" --channel conda-forge \
            kubernetes-server=1.34 kubernetes-client=1.34
    fi
    build
    KUBE=${KUBE:-$PWD/target/kubernetes/bin} bash "$here/kubernetes.sh"
    ;;
*)
    echo "There is no part kv-$1." >&2
    exit 2
    ;;
esac
