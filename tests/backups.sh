#!/usr/bin/env bash
# Runs a group with scheduled backups and kills the leader halfway. Checks that every interval has a backup, that the
# files are readable, and that the newest one restores.
#
#   tests/backups.sh [DURATION [EVERY]]      # default 5m 10s; the long run is 1h 1m
#
# Uses the binary in NAVARCH, or target/release/navarch. Exits with code 1 if a backup is missing.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds() {
    [[ $1 =~ ^([0-9]{1,6})([smh])$ ]] || return 1
    case ${BASH_REMATCH[2]} in
    h) echo $((BASH_REMATCH[1] * 3600)) ;;
    m) echo $((BASH_REMATCH[1] * 60)) ;;
    s) echo "${BASH_REMATCH[1]}" ;;
    esac
}
if ! duration=$(seconds "${1:-5m}") || ! every=$(seconds "${2:-10s}") || [ "$every" -lt 5 ] || [ "$duration" -lt $((6 * every)) ]; then
    echo "backups: give a duration like 5m and a schedule like 10s: at least 5s, and at most a sixth of the duration" >&2
    exit 2
fi
binary=$(realpath "${NAVARCH:-target/release/navarch}")
[ -x "$binary" ] || { echo "backups: binary $binary not found; build it, or set NAVARCH" >&2 && exit 2; }
# Each replica retains fewer backups than the schedule produces, so that pruning is exercised.
keep=$((duration / every / 4 + 1))

dir=$(mktemp -d)
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY NAVARCH_AUTH_TOKEN NAVARCH_AGENT_TOKEN
export XDG_CONFIG_HOME=$dir/config
progress() { printf 'backups: %4s s: %s\n' "$SECONDS" "$1"; }
fail() {
    progress "FAILED: $1"
    tail -n 5 "$dir"/*/log 2>/dev/null || true
    exit 1
}
clean() {
    for pid in "$dir"/*/pid; do
        # The redirection suppresses the shell's "Killed" message for each child.
        if [ -e "$pid" ]; then { kill -KILL "$(cat "$pid")" && wait "$(cat "$pid")"; } 2>/dev/null || true; fi
    done
    rm -rf "$dir"
}
trap clean EXIT
trap 'exit 130' INT TERM

# Use a random loopback subnet, and two ports below the ephemeral range.
net=127.$((RANDOM % 200 + 20)).$((RANDOM % 250 + 1))
port=$((RANDOM % 10000 + 20000)) peer_port=$((RANDOM % 10000 + 10000))
export NAVARCH_SERVER=$net.1:$port,$net.2:$port,$net.3:$port

mkdir "$dir/copies"
printf '#!/bin/sh\nname=$(basename "$2")\ncp "$2" "$1/.$name" && mv "$1/.$name" "$1/$name"\n' >"$dir/copy"
chmod +x "$dir/copy"
for one in 1 2 3; do
    mkdir -p "$dir/r$one/backups"
    cat >"$dir/r$one/replica.yaml" <<REPLICA
cluster:
  replica: r$one
  data_dir: data
  peer_address: "$net.$one:$peer_port"
  initial_replicas:
    - {name: r1, address: "$net.1:$peer_port"}
    - {name: r2, address: "$net.2:$peer_port"}
    - {name: r3, address: "$net.3:$peer_port"}
server:
  address: "$net.$one:$port"
  backup: {every: ${every}s, keep: $keep, directory: backups, command: ["$dir/copy", "$dir/copies"]}
providers: {cloud: {type: http, url: "http://$net.9:1"}}
pools: {training: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 0, max_nodes: 6}}
REPLICA
done
start() {
    "$binary" server --config "$dir/$1/replica.yaml" "${@:2}" >>"$dir/$1/log" 2>&1 </dev/null &
    echo $! >"$dir/$1/pid"
}
await() {
    local what=$1 until=$((SECONDS + 60))
    shift
    until "$@" >"$dir/output" 2>&1; do
        [ "$SECONDS" -lt "$until" ] || fail "timed out after 60 s waiting for: $what ($(head -c 300 "$dir/output"))"
        sleep 0.2
    done
}
navarch() { "$binary" --timeout 5s "$@"; }
leads() {
    leader=$(navarch status --output name) && [ -e "$dir/$leader/pid" ]
}
# time_of parses a backup's file name into Unix time. slot_of rounds a time down to the start of its interval.
time_of() { date -u -d "$(sed -E 's/^navarch-(.{4})(..)(..)T(..)(..)(..)Z-.*/\1-\2-\3T\4:\5:\6Z/' <<<"$1")" +%s; }
slot_of() { echo $(($1 - $1 % every)); }

for one in r1 r2 r3; do start "$one"; done
await "a leader" leads
first=$(slot_of "$(date +%s)")
progress "$leader leads; a backup every $every s for $duration s, of which each replica keeps $keep"
sleep $((duration / 2))
await "a leader" leads
killed=$leader
{ kill -KILL "$(cat "$dir/$killed/pid")" && wait "$(cat "$dir/$killed/pid")" || true; } 2>/dev/null
rm "$dir/$killed/pid"
await "another leader" leads
progress "$killed was killed, $leader leads"
sleep $((2 * every))
start "$killed"
sleep $((duration - duration / 2 - 2 * every))
await "a leader" leads
navarch status | grep '^Backup' || fail "status shows no backup"
# Only completed intervals are checked.
end=$(slot_of "$(date +%s)")
for one in r1 r2 r3; do kill -TERM "$(cat "$dir/$one/pid")"; done
for one in r1 r2 r3; do wait "$(cat "$dir/$one/pid")" || fail "$one exited with an error"; rm "$dir/$one/pid"; done

missing=0 newest=
declare -A files
for path in "$dir"/copies/*.snapshot; do
    name=${path##*/}
    slot=$(slot_of "$(time_of "$name")")
    files[$slot]="${files[$slot]:-} $name"
done
for ((slot = first; slot < end; slot += every)); do
    [ -n "${files[$slot]:-}" ] || missing=$((missing + 1))
    printf '%s %s\n' "$(date -u -d "@$slot" +%FT%TZ)" "${files[$slot]:- MISSING}"
done
for one in r1 r2 r3; do
    there=$(find "$dir/$one/backups" -name '*.snapshot' | wc -l)
    [ "$there" -le "$keep" ] || fail "$one keeps $there files"
    [ -z "$(find "$dir/$one/backups" -type f ! -name '*.snapshot')" ] || fail "$one left other files in its backup directory"
    # Each replica must have retained its most recent backups.
    expected=$(find "$dir/copies" -name "*-$one-*.snapshot" -printf '%f\n' | sort | tail -n "$keep")
    for name in $expected; do
        path=$dir/$one/backups/$name
        [ -e "$path" ] || { missing=$((missing + 1)) && echo "$one: $name is MISSING" && continue; }
        navarch snapshot inspect "$path" >"$dir/output" 2>&1 || fail "$name is unreadable: $(cat "$dir/output")"
        [[ $name < ${newest##*/} ]] || newest=$path
    done
    progress "$one has $there files, expected: $(wc -w <<<"$expected")"
done
[ "$missing" -eq 0 ] || fail "$missing files are missing"

mkdir "$dir/r4"
restored=(--config "$dir/r1/replica.yaml" --data-dir "$dir/r4/data")
navarch snapshot restore "$newest" "${restored[@]}" --yes-take-over >"$dir/output" 2>&1 || fail "$(cat "$dir/output")"
"$binary" server "${restored[@]}" >>"$dir/r4/log" 2>&1 </dev/null &
echo $! >"$dir/r4/pid"
has_pool() { navarch pool list --output name | grep -x training; }
await "the restored fleet" has_pool
progress "each of $(((end - first) / every)) slots has its file, and ${newest##*/} restores"
