#!/usr/bin/env bash
# Starts deploy/compose.yaml and injects faults, to test the image and the compose file. Uses the binary in NAVARCH, or
# target/release/navarch. Removes its containers, network, volumes and image.
set -euo pipefail
cd "$(dirname "$0")/.."

if ! docker info >/dev/null 2>&1; then
    echo "compose: SKIPPED: the Docker daemon is not reachable"
    exit 0
fi
if docker compose version >/dev/null 2>&1; then
    compose=(docker compose)
elif command -v docker-compose >/dev/null; then
    compose=(docker-compose)
else
    echo "compose: SKIPPED: neither docker compose nor docker-compose is installed"
    exit 0
fi

project=navarch-test-$$
export NAVARCH_IMAGE=$project:test
unset NAVARCH_AUTH_TOKEN NAVARCH_AGENT_TOKEN
compose+=(--project-name "$project" --file deploy/compose.yaml)
replicas=(r1 r2 r3)
log=$(mktemp)
written=0

clean() {
    "${compose[@]}" down --volumes --timeout 5 >>"$log" 2>&1 || cat "$log"
    docker image rm --force "$NAVARCH_IMAGE" >/dev/null 2>&1 || true
    rm -f "$log"
}
trap clean EXIT
trap 'exit 130' INT TERM

progress() { printf 'compose: %3s s: %s\n' "$SECONDS" "$1"; }
fail() {
    cat "$log"
    "${compose[@]}" ps || true
    "${compose[@]}" logs --tail 20 || true
    progress "FAILED: $1"
    exit 1
}
# Retries a check until it succeeds, for at most a minute. The time that Docker takes for the other steps does not count.
await() {
    local what=$1 deadline=$((SECONDS + 60))
    shift
    until "$@" >/dev/null 2>>"$log"; do
        [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting for: $what"
        sleep 0.3
    done
    progress "$what"
}

container() { "${compose[@]}" ps --quiet "$1" 2>>"$log"; }
# Runs a navarch command in the container of replica $1, against that replica.
at() {
    local replica=$1
    shift
    docker exec "${id[$replica]}" navarch --timeout 20s "$@"
}
healthy() { [ "$(docker inspect --format '{{.State.Health.Status}}' "${id[$1]}")" = "$2" ]; }
all_healthy() { for one in "${replicas[@]}"; do healthy "$one" healthy || return 1; done; }
machines_run() { [ "$(at "$1" list --pool training --output name | wc -l)" -eq "$2" ]; }

# Sends one numbered write through replica $1. An acknowledged write must appear exactly once in the event log.
write() {
    local verb=cordon
    [ $((written % 2)) -eq 0 ] || verb=uncordon
    at "$1" "$verb" "$node" --reason "write $((written + 1))" >/dev/null 2>>"$log" ||
        fail "write $((written + 1)) through $1"
    written=$((written + 1))
}
write_batch() {
    local before=$written
    for _ in 1 2 3 4 5; do for one in "$@"; do write "$one"; done; done
    progress "$((written - before)) writes acknowledged through $*"
}
# Succeeds if replica $1 returns every acknowledged write exactly once and in order.
has_all_writes() {
    at "$1" events --since 0 --output json | sed -n 's/.*"reason": "write \([0-9]*\)".*/\1/p' |
        diff - <(seq "$written")
}
check_written() {
    for one in "$@"; do has_all_writes "$one" >>"$log" 2>&1 || fail "$one does not read all writes once"; done
    progress "$written writes, each once and in order, through $*"
}
others() { for one in "${replicas[@]}"; do [ "$one" = "$1" ] || printf '%s ' "$one"; done; }

deploy/image.sh --binary "${NAVARCH:-target/release/navarch}" --tag "$NAVARCH_IMAGE" >>"$log" 2>&1 || fail "the image"
progress "$(tail -n 1 "$log")"
"${compose[@]}" up --detach >>"$log" 2>&1 || fail "up"
declare -A id
for replica in "${replicas[@]}"; do id[$replica]=$(container "$replica"); done
await "all replicas are healthy" all_healthy
await "the pool's two machines run" machines_run r1 2
# `sed` reads all input. Exiting early, as `head` does, would cause SIGPIPE and abort the script.
node=$(at r2 list --output name | sed -n 1p)

# Check the image's security properties.
for replica in "${replicas[@]}"; do
    # The health check occasionally runs as a second navarch process.
    [ "$(docker top "${id[$replica]}" -eo pid,uid,comm | awk 'NR > 1 {print $2, $3}' | sort -u)" = "65532 navarch" ] ||
        fail "$replica runs as the wrong user, or runs an unexpected process"
    if at "$replica" snapshot save /snapshot >>"$log" 2>&1; then fail "$replica can write to its root"; fi
done
grep -q 'Read-only file system' "$log" || fail "the write to / failed, but not because the file system is read-only"
code=0
docker run --rm --network "${project}_control" "$NAVARCH_IMAGE" --insecure --server https://r1:50051 list \
    >>"$log" 2>&1 || code=$?
[ "$code" -eq 6 ] || fail "a caller without a token exited with code $code, not 6"
progress "replicas run as user 65532 on a read-only root file system, and require a token"
has_backup() { at r1 status --output json | grep -F '"path": "/var/lib/navarch/backups/navarch-'; }
await "a backup is on the leader's volume" has_backup
at r2 snapshot save - 2>>"$log" | docker run --rm --interactive --read-only --network none "$NAVARCH_IMAGE" snapshot inspect - \
    >>"$log" 2>&1 || fail "a snapshot through a pipe"

write_batch r1 r2 r3
check_written r1 r2 r3
at r2 pool scale training --nodes 3 >>"$log" 2>&1 || fail "pool scale through r2"
await "a third machine runs, as r3 reads" machines_run r3 3

leader=$(at r1 status --output name)
read -ra rest <<<"$(others "$leader")"
docker kill --signal KILL "${id[$leader]}" >>"$log"
progress "killed the leader, $leader"
write_batch "${rest[@]}"
[ "$(at "${rest[0]}" status --output name)" != "$leader" ] || fail "$leader still leads"
docker start "${id[$leader]}" >>"$log"
await "$leader is healthy again" healthy "$leader" healthy
write_batch "$leader"
check_written "${replicas[@]}"

leader=$(at r1 status --output name)
read -ra rest <<<"$(others "$leader")"
# Disconnect the leader instead of a follower, because that forces it to step down.
cut=$leader
docker network disconnect "${project}_control" "${id[$cut]}" >>"$log"
progress "disconnected the leader, $cut"
write_batch "${rest[@]}"
await "$cut is unhealthy" healthy "$cut" unhealthy
write_batch "${rest[@]}"
docker network connect --alias "$cut" "${project}_control" "${id[$cut]}" >>"$log"
await "$cut is back and healthy" healthy "$cut" healthy
write_batch "$cut"
check_written "${replicas[@]}"
await "the three machines are still running" machines_run "$cut" 3

"${compose[@]}" stop >>"$log" 2>&1 || fail "stop"
for replica in "${replicas[@]}"; do
    code=$(docker inspect --format '{{.State.ExitCode}}' "${id[$replica]}")
    [ "$code" = 0 ] || fail "$replica exited with code $code"
done
progress "all replicas stopped with code 0"
