#!/usr/bin/env bash
# Upgrades a running `navarch dev` from an earlier release by hand, without the chaos harness. The group has two pools
# and an agent on this machine. Replicas restart on the new binary one at a time.
#
#   tests/dev_upgrade.sh RELEASE      # a folder in tests/released, or a commit
#
# Uses the binary in NAVARCH, or target/release/navarch.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ "${1:-}" != --apart ]; then
    binary=$(realpath "${NAVARCH:-target/release/navarch}")
    [ -x "$binary" ] || { echo "dev_upgrade: binary $binary not found; build it, or set NAVARCH" >&2 && exit 2; }
    old=$(tests/released/build.sh "${1:-}")
    # New network and PID namespaces prevent port conflicts and leftover processes.
    exec unshare --net --pid --fork --kill-child --mount-proc "$0" --apart "$old" "$binary"
fi
old=$2 new=$3
ip link set lo up

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
export XDG_CONFIG_HOME=$dir/config XDG_STATE_HOME=$dir/state NAVARCH_SERVER=127.0.0.1:50051,127.0.0.1:50052,127.0.0.1:50053
unset NAVARCH_AUTH_TOKEN NAVARCH_AGENT_TOKEN
progress() { printf 'dev_upgrade: %3s s: %s\n' "$SECONDS" "$1"; }
fail() {
    progress "FAILED: $1"
    tail -n 20 "$dir/output" "$dir/log"
    exit 1
}
await() {
    local what=$1 until=$((SECONDS + 60))
    shift
    until "$@" >"$dir/output" 2>&1; do
        [ "$SECONDS" -lt "$until" ] || fail "timed out after 60 s waiting for: $what"
        sleep 0.3
    done
}
navarch() { "$new" --timeout 5s "$@"; }
# Succeeds if both pools are at their minimum size and no other instance was ever launched.
at_minimum() {
    [ "$(navarch instance list --state running --output name | wc -l)" -eq 5 ] &&
        [ "$(navarch instance list --output name | wc -l)" -eq 5 ]
}
agent_is_active() { navarch list --status active --output name | grep -x this-machine; }
is_ready() { [ "$(cat "$dir/navarch-dev/$1/pid")" != "$2" ] && curl -fsS "http://127.0.0.1:5005${1#r}/readyz"; }

install "$old" "$dir/navarch"
cp deploy/examples/two-pools.yaml "$dir"
(cd "$dir" && exec ./navarch dev --config two-pools.yaml >log 2>&1 </dev/null) &
dev=$!
await "the pools are at their minimum" at_minimum
"$dir/navarch" agent --node-id this-machine >"$dir/agent" 2>&1 </dev/null &
agent=$!
await "the agent has joined" agent_is_active
progress "$("$old" version --output name) serves two pools, and this machine's agent has joined"

# Replace the binary by renaming, so that running processes keep the old file.
install "$new" "$dir/navarch.new" && mv "$dir/navarch.new" "$dir/navarch"
leader=$(navarch status --output name)
for replica in $(printf 'r1\nr2\nr3\n' | grep -vx "$leader") "$leader"; do
    before=$(cat "$dir/navarch-dev/$replica/pid")
    kill -TERM "$before"
    await "$replica is back" is_ready "$replica" "$before"
    at_minimum || fail "the pools have changed"
    agent_is_active >/dev/null || fail "the agent is no longer active"
    progress "$replica runs $(navarch version --output name)"
done
navarch replica list
navarch pool pause training --for 1h >"$dir/output" 2>&1 || fail "a write is refused"
at_minimum || fail "the pools have changed"
kill -INT "$agent" "$dev"
wait "$dev" || fail "dev exited with code $?"
progress "upgraded: five instances launched in total, and the agent stayed active"
