#!/usr/bin/env bash
# Runs `cargo interleave` on copies of the fixtures, in the folder that the argument names: on a service with eleven
# bugs, and on the oldest and the newest version of tokio. If a new tokio fails here, adapt the hooks in src/tokio.rs.
set -euo pipefail
fixtures=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
scratch=$(cd "$1" && pwd)
export CARGO_TARGET_DIR=$scratch/target

enter_copy() {
    rm -rf "${scratch:?}/$1"
    cp -r "$fixtures/$1" "$scratch"
    cd "$scratch/$1"
}

# Runs a command, and requires its output to match a pattern.
expect() {
    local pattern=$1 output
    shift
    output=$("$@" 2>&1) || true
    printf '%s\n' "$output"
    if ! grep -Eq "$pattern" <<<"$output"; then
        printf 'Expected "%s" from `%s`.\n' "$pattern" "$*" >&2
        return 1
    fi
}

enter_copy service-fixture
# The first example on the checker's page consists of lines of this fixture.
example=$(sed -n '/^```rust,ignore$/,/^```$/{/```/!p}' "$fixtures/../../interleave/README.md")
if grep -Fvx -f src/lib.rs -f tests/api.rs <<<"$example"; then
    echo "These lines of the page are not in the fixture." >&2
    exit 1
fi
expect '11 passed; 0 failed' cargo test
# The lost bytes of `sum` are missed, because a read is not cut once the peer's close has been reported.
expect '^(1 ok, 10|0 ok, 11) failed, in ' cargo interleave test
patch --strip 1 <fixes.patch
expect '^11 ok, 0 failed, in ' cargo interleave test

check_tokio() {
    expect '^7 ok, 0 failed, ' cargo interleave test passes::
    expect '^0 ok, 4 failed, in ' cargo interleave test --budget 20 fails::
    expect 'This may be a futurelock' cargo interleave test hangs::futurelock::
}

enter_copy tokio-fixture
cargo update tokio
check_tokio
cargo update tokio --precise 1.39.2
check_tokio
cargo update tokio --precise 1.32.1
expect 'unclear: tokio 1.32.1 is not supported' cargo interleave test across_an_await
