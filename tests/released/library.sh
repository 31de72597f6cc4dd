#!/usr/bin/env bash
# Checks with cargo-semver-checks that no crate has lost a part of its public API.
#
# `proto`, `host` and `fleet` are compared with every release. The other crates were modules of `navarch` in 0.1.0 and 0.2.0,
# and the tool does not follow re-exports between crates. For them, `paths.rs` checks the paths, and this script
# compares each crate with the commit in `library-baseline.txt`, which has the whole API of those releases.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/cache.sh
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
status=0

# Writes the rustdoc JSON of the workspace in folder $1 to $2/doc. Further arguments go to cargo.
write_json() {
    local sources=$1 output=$2
    shift 2
    RUSTDOC=$PWD/tests/released/rustdoc_json.sh RUSTDOCFLAGS='--cap-lints allow' CARGO_BUILD_BUILD_DIR=$PWD/target \
        cargo doc --quiet --locked --no-deps --lib --manifest-path "$sources/Cargo.toml" --target-dir "$output" "$@"
}

# Compares the crates in the given folders with commit $1.
compare() {
    local commit=$1 folder name names=() baseline failed
    shift
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "SKIPPED: this clone does not have the commit $commit; run \`git fetch --unshallow\`"
        return
    fi
    for folder in "$@"; do names+=("navarch-$(basename "$folder" | tr _ -)"); done
    baseline=$cache/library/$commit-$({ rustc --version && echo "$@"; } | digest)
    if [ ! -d "$baseline" ]; then
        git archive --prefix="$commit/" "$commit" | tar -xmC "$scratch"
        write_json "$scratch/$commit" "$scratch/$commit/target" "${names[@]/#/--package=}" "${separate_artifacts[@]}"
        mkdir -p "${baseline%/*}" && mv "$scratch/$commit/target/doc" "$baseline"
    fi
    for folder in "$@"; do
        name=navarch_$(basename "$folder")
        if ! cargo semver-checks --release-type minor --baseline-rustdoc "$baseline/$name.json" \
            --current-rustdoc "target/library/doc/$name.json" >"$scratch/output" 2>&1; then
            # With JSON files as input, the tool does not read the lints that a manifest allows.
            failed=$(sed -n 's/^--- failure \([a-z_]*\):.*/\1/p' "$scratch/output")
            if [ -z "$failed" ] || grep -qvxFf <(sed -n 's/ = "allow"$//p' "$folder/Cargo.toml") <<<"$failed"; then
                cat "$scratch/output"
                echo "$name: INCOMPATIBLE with ${commit:0:7}"
                status=1
                continue
            fi
        fi
        echo "$name: compatible with ${commit:0:7}"
    done
}

write_json . target/library --workspace --exclude navarch-chaos
for release in tests/released/*/commit.txt; do compare "$(cat "$release")" proto src/{host,fleet}; done
compare "$(cat tests/released/library-baseline.txt)" \
    src/{agent,api,cli,client,config,connect,controllers,fake_cloud,health,notify,provider,scaling,server,sim,store}
exit $status
