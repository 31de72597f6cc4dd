#!/usr/bin/env bash
# Builds the binary of a release from git, caches it, and prints its path: `tests/released/build.sh 0.5.1`. Exits with code 3
# if this clone does not have the commit.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/cache.sh

release=${1:?"no release given; name a folder in tests/released, or a commit"}
[ ! -f "tests/released/$release/commit.txt" ] || release=$(cat "tests/released/$release/commit.txt")
if ! commit=$(git rev-parse --quiet --verify "$release^{commit}"); then
    echo "this clone does not have the commit $release; run \`git fetch --unshallow\`" >&2
    exit 3
fi
binary=$cache/released/$commit/navarch
if [ ! -x "$binary" ]; then
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    git archive --prefix=sources/ "$commit" | tar -xmC "$scratch"
    CARGO_BUILD_BUILD_DIR=$PWD/target cargo build --quiet --locked --profile test --bin navarch "${separate_artifacts[@]}" \
        --manifest-path "$scratch/sources/Cargo.toml" --target-dir "$scratch/target" >&2
    install -D "$scratch/target/debug/navarch" "$binary.$$" && mv "$binary.$$" "$binary"
fi
echo "$binary"
