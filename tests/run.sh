#!/usr/bin/env bash
# Installs the third-party programs that the tests need, and runs the tests. A test that cannot run on this machine is listed
# as SKIPPED.
#
#   tests/run.sh                unit, process and documentation tests
#   tests/run.sh --slow         the other tests, which the profile `slow` in tests/nextest.toml lists
#   tests/run.sh ARGUMENT...    passes the arguments, such as a part of a test's name, to `cargo nextest run`
set -uo pipefail
cd "$(dirname "$0")/.." || exit

PATH=$PATH:$PWD/target/peers/tools/bin
sets=(clients openssh)
[ "$*" != --slow ] || sets+=(etcd kubernetes pods prometheus slurm system)
command -v cargo-nextest >/dev/null || sets+=(tools)
# Each test reports a missing program itself.
tests/peers/install.sh "${sets[@]}" || true

scratch=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; rm -rf "$scratch"' EXIT
export NAVARCH_SKIP_LOG=$scratch/skips
touch "$NAVARCH_SKIP_LOG"
status=0
nextest=(cargo nextest run --workspace --config-file tests/nextest.toml)
cargo_test=(cargo test --workspace --no-fail-fast --tests)
mapfile -t slow < <(sed -n '/^\[profile\.slow\]/,/^$/p' tests/nextest.toml | grep -o 'test(~[^)]*' | cut -d '~' -f 2)
without_slow=(--)
for name in "${slow[@]}"; do without_slow+=(--skip "$name"); done

has_nextest() {
    command -v cargo-nextest >/dev/null && return
    echo "cargo-nextest is not installed, so the tests run with cargo test, which is slower" >&2
    return 1
}

# Runs the documentation tests of the crates that have a code block in a comment. Starting rustdoc for every crate takes long.
documentation_tests() {
    local folder packages
    local -A crates=([navarch]=yes)
    while IFS= read -r folder; do
        until [ -f "$folder/Cargo.toml" ]; do folder=$(dirname "$folder"); done
        crates[$(sed -n 's/^name = "\(.*\)"/\1/p' "$folder/Cargo.toml" | sed -n 1p)]=yes
    done < <(grep -rlE --include='*.rs' '^\s*//[/!]( *(```|~~~)| {5})|doc *= *include_str' chaos cluster proto src tests)
    packages=("${!crates[@]}")
    cargo test --quiet --no-fail-fast --doc "${packages[@]/#/--package=}"
}

if [ "$*" = --slow ]; then
    if has_nextest; then "${nextest[@]}" --profile slow; else "${cargo_test[@]}" -- "${slow[@]}"; fi || status=1
elif [ $# -gt 0 ]; then
    if has_nextest; then "${nextest[@]}" "$@"; else "${cargo_test[@]}" "$@"; fi || status=1
elif has_nextest; then
    cargo test --quiet --workspace --no-run || exit
    echo "The tests run in two parts. nextest counts the other part, and the tests of \`tests/run.sh --slow\`, as skipped."
    nice -n 19 "${nextest[@]}" --profile computing "${without_slow[@]}" >"$scratch/computing" 2>&1 &
    computing=$!
    "${nextest[@]}" --profile waiting "${without_slow[@]}" || status=1
    cargo test --quiet --workspace --test 'embedded-*' || status=1
    documentation_tests || status=1
    wait $computing || status=1
    cat "$scratch/computing"
else
    "${cargo_test[@]}" "${without_slow[@]}" || status=1
    documentation_tests || status=1
fi
cat "$NAVARCH_SKIP_LOG"
exit $status
