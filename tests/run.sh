#!/usr/bin/env bash
# Installs the third-party programs that some tests need, and runs all tests. Arguments go to `cargo nextest run`, for example
# a part of a test's name; with arguments, documentation tests are left out.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

tests/peers/install.sh || echo "SKIPPED: tests that need third-party programs: tests/peers/install.sh failed; see above" >&2
PATH=$PATH:$PWD/target/peers/tools/bin
if ! command -v cargo-nextest >/dev/null; then
    echo "cargo-nextest is not installed, so the tests run with cargo test, which is slower" >&2
    exec cargo test --workspace --no-fail-fast "$@"
fi

scratch=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; rm -rf "$scratch"' EXIT
export NAVARCH_SKIP_LOG=$scratch/skips
touch "$NAVARCH_SKIP_LOG"
status=0
nextest=(cargo nextest run --workspace --config-file tests/nextest.toml)
if [ $# -gt 0 ]; then
    "${nextest[@]}" "$@" || status=1
else
    cargo test --quiet --workspace --no-run || exit
    echo "The tests run in two parts. nextest counts the tests of the other part as skipped."
    nice -n 19 "${nextest[@]}" --profile computing >"$scratch/computing" 2>&1 &
    "${nextest[@]}" --profile waiting || status=1
    cargo test --quiet --workspace --test 'embedded-*' || status=1
    cargo test --quiet --workspace --no-fail-fast --doc || status=1
    wait $! || status=1
    cat "$scratch/computing"
fi
cat "$NAVARCH_SKIP_LOG"
exit $status
