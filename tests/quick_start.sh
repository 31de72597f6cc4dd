#!/usr/bin/env bash
# Runs the README and the quick start as a new user would: the main command, then each command in the walkthroughs.
# Uses the binary in NAVARCH, or builds one. Leaves no process running.
set -euo pipefail
cd "$(dirname "$0")/.."

dir=$(mktemp -d)
dev=
stop() {
    [ -z "$dev" ] || { kill -TERM "$dev" 2>/dev/null && wait "$dev"; } || true
    rm -rf "$dir"
}
trap stop EXIT
fail() {
    echo "quick start: $1"
    cat "$dir/out" "$dir/err"
    exit 1
}
# Use the README's main command verbatim. Only --data-dir and --exit-after are added.
main=$(sed -n 's/^\$ \(cargo run .* dev\)$/\1/p' README.md | sed -n 1p)
[ -n "$main" ] || { echo "README.md lacks the main command"; exit 1; }

if [ -z "${NAVARCH:-}" ]; then
    cargo build --locked --bin navarch
    NAVARCH=target/debug/navarch
fi
PATH="$(dirname "$(realpath "$NAVARCH")"):$PATH"
export PATH
# Replace `cargo run` with the binary that is already built.
main=${main/cargo run --/navarch}
$main --data-dir "$dir/navarch-dev" --exit-after 120s >"$dir/out" 2>"$dir/err" &
dev=$!

# Wait until every replica serves and the fleet has its spares.
for port in 50051 50052 50053; do
    for attempt in $(seq 150); do
        kill -0 "$dev" 2>/dev/null || fail "dev exited unexpectedly"
        [ -z "$(navarch -s "127.0.0.1:$port" list --status spare -o name 2>/dev/null)" ] || break
        [ "$attempt" -lt 150 ] || fail "port $port lists no node"
        sleep 0.2
    done
done

# Extract the walkthrough commands.
for page in README.md docs/quick-start.md; do
    sed -n '/<!-- walk -->/,/<!-- \/walk -->/s/^\$ //p' "$page" >"$dir/page"
    [ -s "$dir/page" ] || fail "$page has no <!-- walk --> section"
    cat "$dir/page" >>"$dir/walk"
done
cd "$dir"
while IFS= read -r line; do
    printf '$ %s\n' "$line"
    if [[ $line == export\ * ]]; then
        eval "$line"
        [[ $line != *NODE=* || -n $NODE ]] || fail "failed: $line"
        continue
    fi
    timeout 60 bash -c "$line" </dev/null | tee "$dir/last" || fail "failed: $line"
done <"$dir/walk"
grep -q xid-95 "$dir/last" || fail "the last command does not report the injected fault"

kill -TERM "$dev"
wait "$dev" || fail "dev exited with an error"
dev=
if pgrep -f "$dir/navarch-dev" >/dev/null; then
    pgrep -fa "$dir/navarch-dev"
    fail "dev left processes running"
fi
echo "quick start: done"
