#!/usr/bin/env bash
# Checks with cargo-semver-checks that no crate has lost a part of its public API.
#
# The tool does not follow re-exports between crates, so it cannot compare the `navarch` crate with a release that had the code
# in that crate. Instead, `paths.rs` of each release checks the paths, and this script compares each crate with the commit in
# `library-baseline.txt`, which has the whole API of every release.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/cache.sh

# Writes the rustdoc JSON of the workspace in folder $1 to folder $2. Further arguments go to cargo.
write_json() {
    local sources=$1 output=$2
    shift 2
    RUSTDOC=$PWD/tests/released/rustdoc_json.sh RUSTDOCFLAGS='--cap-lints allow' CARGO_BUILD_BUILD_DIR=$PWD/target \
        cargo doc --quiet --locked --no-deps --lib --workspace --manifest-path "$sources/Cargo.toml" --target-dir "$output" "$@"
}

commit=$(cat tests/released/library-baseline.txt)
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "SKIPPED: this clone does not have the commit $commit; run \`git fetch --unshallow\`"
    exit 0
fi
baseline=$cache/library/$commit-$(rustc --version | digest)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
if [ ! -d "$baseline" ]; then
    git archive --prefix=sources/ "$commit" | tar -xmC "$scratch"
    write_json "$scratch/sources" "$scratch/baseline" "${separate_artifacts[@]}"
    mkdir -p "${baseline%/*}" && mv "$scratch/baseline/doc" "$baseline"
fi
write_json . target/library

status=0
for manifest in proto/Cargo.toml src/*/Cargo.toml; do
    crate=$(sed -n '0,/^name = /s/^name = "\(.*\)"/\1/p' "$manifest" | tr - _)
    # These crates have no released path, and a new crate has no baseline.
    case $crate in navarch_outbound | navarch_reports | navarch_scheduler) continue ;; esac
    [ -f "$baseline/$crate.json" ] || continue
    if ! cargo semver-checks --release-type minor --baseline-rustdoc "$baseline/$crate.json" \
        --current-rustdoc "target/library/doc/$crate.json" >"$scratch/output" 2>&1; then
        # With JSON files as input, the tool does not read the lints that a manifest allows.
        failed=$(sed -n 's/^--- failure \([a-z_]*\):.*/\1/p' "$scratch/output")
        if [ -z "$failed" ] || grep -qvxFf <(sed -n 's/ = "allow"$//p' "$manifest") <<<"$failed"; then
            cat "$scratch/output"
            echo "$crate: FAILED"
            status=1
            continue
        fi
    fi
    echo "$crate: compatible"
done
exit $status
