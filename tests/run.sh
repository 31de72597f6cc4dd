#!/bin/sh
# Runs all tests, after installing the programs of others that some of them need. Arguments go to `cargo test`.
set -eu
cd "$(dirname "$0")/.."
tests/peers/install.sh || echo "SKIPPED: tests that need programs of others: tests/peers/install.sh failed; see above" >&2
exec cargo test --workspace "$@"
