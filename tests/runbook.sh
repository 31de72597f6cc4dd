#!/usr/bin/env bash
# Runs docs/runbook.md against real replicas on this machine. Each section has a function here, named after its
# heading, that injects the fault, runs the section's commands verbatim, and checks the result. A section without a
# function fails. Uses the binary in NAVARCH, or target/release/navarch.
#
# Paths, addresses and ports are rewritten for this run. systemctl, journalctl and runuser are stubs.
set -euo pipefail
cd "$(dirname "$0")/.."
command -v objcopy >/dev/null || { echo "SKIPPED: objcopy is missing; install binutils"; exit; }
runbook=$PWD/docs/runbook.md upgrade_page=$PWD/docs/upgrade.md
binary=$(realpath "${NAVARCH:-target/release/navarch}")
dir=$(mktemp -d)
cd "$dir"
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
deadline=$((SECONDS + 280))
written=0

progress() { printf 'runbook: %3s s: %s\n' "$SECONDS" "$1"; }
fail() {
    progress "FAILED: $1"
    tail -n 8 "$dir"/*/log "$dir/output" 2>/dev/null || true
    exit 1
}
processes() { cat "$dir"/*/pid 2>/dev/null || true; }
clean() {
    # The redirection suppresses the shell's "Killed" message for each child.
    for pid in $(processes); do { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true; done
    umount "$dir"/r[13]/var/lib/navarch 2>/dev/null || true
    [ ! -d "$dir/r2/var/lib" ] || umount "$dir/r2/var/lib" 2>/dev/null || true
    rm -rf "$dir"
}
trap clean EXIT
trap 'exit 130' INT TERM

# Use a random loopback subnet, and two unused ports below the ephemeral range.
net=127.$((RANDOM % 200 + 20)).$((RANDOM % 250 + 1))
port=$((RANDOM % 10000 + 20000)) peer_port=$((RANDOM % 10000 + 10000))
for taken in "$port" "$peer_port" $((port + 1)); do
    if (: <"/dev/tcp/127.0.0.1/$taken") 2>/dev/null; then fail "port $taken is taken; run it again"; fi
done
cloud=$net.9:$((port + 1))

# Set up the operator's environment.
export NAVARCH_SERVER=https://$net.1:$port,https://$net.2:$port,https://$net.3:$port
export NAVARCH_AUTH_TOKEN=operator-$RANDOM XDG_CONFIG_HOME=$dir/config PATH=$dir/bin:$PATH
agent_token=agent-$RANDOM
export NAVARCH_CRASH_POINTS=$dir/crash-points
mkdir -p bin config/navarch crash-points
# All machines share one disk here. With debug information, which the packages omit too, their copies of the binary add up to
# gigabytes. Writing those can stall every replica's syncs for seconds, which causes an election.
objcopy --strip-debug "$binary" bin/navarch
binary=$dir/bin/navarch
echo "ca_file: $dir/operator-ca.pem" >config/navarch/context.yaml

# This systemctl stub starts and stops the replica on $MACHINE, as its unit would.
cat >bin/systemctl <<'SHIM'
#!/usr/bin/env bash
set -euo pipefail
action=$1 machine=$RUNBOOK_ROOT/$MACHINE
# The stub keeps no failed state to reset.
if [ "$action" = reset-failed ]; then exit 0; fi
running() { [ -e "$machine/pid" ] && kill -0 "$(cat "$machine/pid")" 2>/dev/null; }
if [ "$action" != start ]; then
    if running; then
        kill -TERM "$(cat "$machine/pid")"
        for _ in $(seq 300); do running || break; sleep 0.1; done
        if running; then echo "$MACHINE does not stop"; exit 1; fi
    fi
    rm -f "$machine/pid"
fi
case $action in start | restart)
    if running; then exit 0; fi
    set -a
    . "$machine/etc/navarch/environment"
    "$machine/usr/bin/navarch" server --config "$machine/etc/navarch/replica.yaml" >>"$machine/log" 2>&1 </dev/null &
    echo $! >"$machine/pid"
    ;;
esac
SHIM
cat >bin/journalctl <<'SHIM'
#!/bin/sh
tail -n 20 "$RUNBOOK_ROOT/$MACHINE/log"
SHIM
cat >bin/runuser <<'SHIM'
#!/bin/sh
shift 3
exec "$@"
SHIM
chmod +x bin/*
export RUNBOOK_ROOT=$dir

# Creates the files of replica $1. The remaining arguments are the initial replicas.
machine() {
    local name=$1 host=$net.${1#r} initial='' one
    shift
    for one in "$@"; do initial+="    - {name: $one, address: \"$net.${one#r}:$peer_port\"}"$'\n'; done
    mkdir -p "$name/etc/navarch/tls" "$name/var/lib/navarch" "$name/usr/bin"
    # The manual asks for a dedicated disk, so the data directory is a mount point where that is possible.
    if [[ $name = r[13] ]] && mount --bind "$name/var/lib/navarch" "$name/var/lib/navarch" 2>/dev/null; then
        mkdir "$name/var/lib/navarch/lost+found"
    fi
    cp "$binary" "$name/usr/bin/navarch"
    cp certs/ca.pem "certs/$host.pem" "certs/$host-key.pem" "$name/etc/navarch/tls"
    printf 'NAVARCH_AUTH_TOKEN=%s\nNAVARCH_AGENT_TOKEN=%s\n' "$NAVARCH_AUTH_TOKEN" "$agent_token" \
        >"$name/etc/navarch/environment"
    cat >"$name/etc/navarch/replica.yaml" <<REPLICA
cluster:
  replica: $name
  data_dir: $dir/$name/var/lib/navarch
  peer_address: "$host:$peer_port"
  advertise_peer_address: "$host:$peer_port"
  advertise_address: "$host:$port"
  tls: {ca: tls/ca.pem, cert: tls/$host.pem, key: tls/$host-key.pem}
${initial:+  initial_replicas:
$initial}
server:
  address: "$host:$port"
  tls: {cert: tls/$host.pem, key: tls/$host-key.pem}
  heartbeat_interval: 2s
  autoscale_interval: 1s
providers:
  cloud: {type: http, url: "http://$cloud"}
pools:
  training: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 2, max_nodes: 6}
REPLICA
}

# Starts the fake cloud, whose agents use the shared agent token.
start_cloud() {
    mkdir -p cloud
    NAVARCH_AGENT_TOKEN=$agent_token "$binary" fake-cloud --listen "$cloud" --ledger cloud/ledger --provider cloud \
        --agents-to "$NAVARCH_SERVER" --ca-file operator-ca.pem --boot-delay 200ms >>cloud/log 2>&1 </dev/null &
    echo $! >cloud/pid
}
restart_cloud() {
    kill -TERM "$(cat cloud/pid)"
    while kill -0 "$(cat cloud/pid)" 2>/dev/null; do sleep 0.1; done
    start_cloud
}

await() {
    local what=$1
    shift
    until "$@" >output 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting for: $what"
        sleep 0.2
    done
}
on() { MACHINE=$1 systemctl "$2"; }
kill_replica() { kill -KILL "$(cat "$1/pid")" && rm "$1/pid"; }
serves() { navarch --server "https://$net.${1#r}:$port" --timeout 2s breaker list; }
has_exited() { ! kill -0 "$(cat "$1/pid")" 2>/dev/null; }
voters() { [ "$(navarch status --output json | grep -c '"voter": true')" -eq "$1" ]; }
is_unhealthy() { navarch status | grep "$1 is unhealthy" >/dev/null; }
adopting() { navarch status | grep "^Adopt mode" >/dev/null; }
healthy_nodes() { [ "$(navarch list --pool training --status active --output name | wc -l)" -ge "$1" ]; }
lead() { [ "$(navarch status --output name)" = "$1" ] || navarch replica transfer-leader --to "$1" >output 2>&1; }
leads() { [ "$(navarch status --output name)" = "$1" ]; }

# Sends one numbered write. Every acknowledged write must appear exactly once in the event log.
write() {
    local verb=cordon
    [ $((written % 2)) -eq 0 ] || verb=uncordon
    navarch "$verb" "$node" --reason "write $((written + 1))" >output 2>&1 || fail "write $((written + 1))"
    written=$((written + 1))
}
check_written() {
    navarch --server "https://$net.${1#r}:$port" events --since 0 --output json |
        sed -n 's/.*"reason": "write \([0-9]*\)".*/\1/p' | diff - <(seq "$written") >output 2>&1 ||
        fail "$1 does not read each write once"
}
# Checks that the group accepts writes, all replicas serve and vote, and no acknowledged write is lost.
check_group() {
    write
    for one in r1 r2 r3; do
        await "$one serves" serves "$one"
        check_written "$one"
    done
    await "three voters" voters 3
}

# Prints the commands of section $1 as `PROMPT COMMAND`, from block $2 or from all blocks.
commands() {
    awk -v heading="## $1" -v block="${2:-0}" '
        FNR == 1 || /^## / { there = $0 == heading }
        there && /^```console/ { open = 1; count++; next }
        /^```/ { open = 0 }
        there && open && (block == 0 || block == count)' "$runbook" "$upgrade_page"
}
# Rewrites the runbook's paths, addresses and ports for machine $1.
translate() {
    sed -e "s|/etc/navarch|$dir/$1/etc/navarch|g" -e "s|/var/lib/navarch|$dir/$1/var/lib/navarch|g" \
        -e "s|/usr/bin/navarch|$dir/$1/usr/bin/navarch|g" -e 's/ -[og] navarch//g' \
        -e "s/10\.0\.0\./$net./g" -e "s/:50051/:$port/g" -e "s/:50052/:$peer_port/g"
}
run_on() {
    local machine=$1 line
    line=$({ grep -E '^    (wait_for|set_aside)\(\) ' "$runbook"; echo "$2"; } | translate "$machine")
    MACHINE=$machine HOST=$net.${machine#r} timeout 90 bash -c "$line" >output 2>&1 </dev/null || fail "on $machine: $2"
}
run_section() {
    local lines line prompt command group=() one
    mapfile -t lines < <(commands "$@"; echo 'end# -')
    [ ${#lines[@]} -gt 1 ] || fail "the runbook has no commands for: $*"
    for line in "${lines[@]}"; do
        prompt=${line%% *} command=${line#* }
        if [ "$prompt" = each# ]; then
            group+=("$command")
            continue
        fi
        # Consecutive `each#` lines all run on one machine before the next machine starts.
        if [ ${#group[@]} -gt 0 ]; then
            for one in r1 r2 r3; do for each in "${group[@]}"; do run_on "$one" "$each"; done; done
            group=()
        fi
        case $prompt in
        '$') run_on operator "$command" ;;
        r[1-9]#) run_on "${prompt%#}" "$command" ;;
        end#) ;;
        *) fail "no prompt: $line" ;;
        esac
    done
}
# Runs a section during continuous writes, none of which may fail.
run_under_writes() {
    touch writing
    (
        while [ -e writing ]; do write; done
        echo "$written" >count
    ) &
    local writer=$!
    run_section "$@"
    rm writing
    wait "$writer" || fail "a write failed meanwhile"
    written=$(cat count)
}

the_leader_is_lost() {
    lead r1
    kill_replica r1
    run_section "$1"
    check_group
}
a_replicas_disk_is_lost() {
    kill_replica r2
    rm -rf r2/var/lib/navarch/*
    on r2 start
    run_section "$1"
    check_group
}
a_replica_is_unhealthy() {
    lead r2
    mv r2/var/lib/navarch r2/var/lib/moved
    await "r2 is reported as unhealthy" is_unhealthy r2
    run_section "$1"
    mv r2/var/lib/moved r2/var/lib/navarch
    check_group
}
the_replicas_disagree() {
    run_section "$1"
    check_group
}
the_majority_is_lost() {
    lead r1
    await "r1 leads" check_written r1
    kill_replica r2
    kill_replica r3
    run_section "$1"
    check_group
    if adopting; then fail "the fleet is still in adopt mode"; fi
}
has_panicked() {
    for one in r1 r2 r3; do on "$one" start; done
    grep -q 'cannot apply a committed entry' "$1/log"
}
# The bug stays planted, so the recovery also fails if it keeps the entry.
an_entry_stops_every_replica() {
    local index
    lead r1
    printf 'exposes a bug' >"$NAVARCH_CRASH_POINTS/apply.panics"
    if navarch --timeout 2s drain "$node" --reason 'exposes a bug' >output 2>&1; then fail "the entry was applied"; fi
    for replica in r1 r2 r3; do await "$replica panics" has_panicked "$replica"; done
    index=$(sed -n 's/.*cannot apply a committed entry: entry \([0-9]*\).*/\1/p' r1/log | sed -n 1p)
    INDEX=$index run_section "$1"
    check_group
    rm -rf r?/var/lib/navarch.stopped.*
}
back_up() {
    run_section "$1"
    kept=$written
}
restore_from_a_backup() {
    write
    run_section "$1"
    # Only the writes made after the backup are lost.
    written=$kept
    check_group
    if adopting; then fail "the fleet is still in adopt mode"; fi
    await "the machines are known again" healthy_nodes 1
    rm -rf r?/var/lib/navarch.old.*
}
upgrade() {
    cp "$binary" navarch.new
    # The runbook links to this section of docs/upgrade.md.
    run_under_writes "Upgrade the replicas"
    [ "$(navarch status --output name)" != r3 ] || fail "the leader was not upgraded last"
    [ "$(navarch replica level --output name)" -ge 1 ] || fail "the level was not raised"
    check_group
}
change_the_certificates() {
    local old
    old=$(cat certs/*.pem)
    run_under_writes "$1"
    [ "$old" != "$(cat certs/*.pem)" ] || fail "the certificates are the old ones"
    cmp "certs/$net.1.pem" "r1/etc/navarch/tls/$net.1.pem"
    check_group
}
change_the_ca() {
    run_under_writes "$1" 1
    cp both.pem operator-ca.pem
    restart_cloud
    run_under_writes "$1" 2
    cp new-certs/ca.pem operator-ca.pem
    restart_cloud
    run_under_writes "$1" 3
    check_group
    mv certs old-certs
    mv new-certs certs
}
change_the_tokens() {
    local old_agents=$agent_token old=$NAVARCH_AUTH_TOKEN new=operator-new-$RANDOM
    agent_token=agent-new-$RANDOM
    printf 'NAVARCH_AUTH_TOKEN=%s\nNAVARCH_AGENT_TOKEN=%s\nNAVARCH_AUTH_TOKEN_OLD=%s\nNAVARCH_AGENT_TOKEN_OLD=%s\n' \
        "$new" "$agent_token" "$old" "$old_agents" >environment.new
    run_under_writes "$1"
    navarch list >output 2>&1 || fail "the old token is refused before it is removed"
    export NAVARCH_AUTH_TOKEN=$new
    restart_cloud
    check_group
}
a_disk_is_full() {
    on r2 stop
    mkdir -p kept
    cp -a r2/var/lib/navarch kept
    if ! mount -t tmpfs -o size=48m tmpfs r2/var/lib 2>/dev/null; then
        progress "SKIPPED: the full disk test, because tmpfs cannot be mounted here"
        on r2 start
        return
    fi
    cp -a kept/navarch r2/var/lib
    on r2 start
    await "r2 serves from the small disk" serves r2
    # Fill the disk with an unrelated file.
    cat /dev/zero >r2/var/lib/other 2>/dev/null || true
    write
    until has_exited r2; do
        [ "$SECONDS" -lt "$deadline" ] || fail "r2 is still running although it cannot write"
        # Incompressible data uses up the space that the log has preallocated.
        navarch cordon "$node" --reason "$(head -c 11000 /dev/urandom | base64 -w 0)" >output 2>&1 || fail "long write"
    done
    run_section "$1" 1
    grep -q -i 'no space left' r2/log || fail "r2 did not log why it exited"
    rm r2/var/lib/other
    run_section "$1" 2
    check_group
    on r2 stop
    cp -a r2/var/lib/navarch kept/now
    umount r2/var/lib
    rm -rf r2/var/lib/navarch
    mv kept/now r2/var/lib/navarch
    on r2 start
    check_group
}
a_disk_is_slow() {
    lead r1
    run_section "$1"
    await "r2 leads" leads r2
    [ ! -e r1/var/lib/navarch/speed.test ] || fail "the file of the test is still there"
    check_group
}
rack_is() { [ "$(navarch list --pool racks --state "$1" --output name | wc -l)" -eq 4 ]; }
has_lost_node() { [ -n "$(navarch list --pool racks --state lost --output name)" ]; }
names_rack() { navarch status | grep "^breaker.*domain spine-1/rack-7 is open" >/dev/null; }
# The rack is a whole pool and zone, so three breakers open.
many_nodes_fail() {
    local one
    for one in dark-{1..4}; do
        mkdir "$one" && touch "$one/kmsg"
        NAVARCH_AGENT_TOKEN=$agent_token navarch agent --node-id "$one" --pool racks --topology spine-1/rack-7 --fake-gpus 1 \
            --ca-file operator-ca.pem --kmsg "$one/kmsg" --state-dir "$one/state" >"$one/log" 2>&1 </dev/null &
        echo $! >"$one/pid"
        disown
    done
    await "the rack is in service" rack_is active,degraded
    for one in dark-{1..4}; do kill_replica "$one"; done
    await "status names the rack" names_rack
    await "the rack is listed" rack_is silent
    run_section "$1"
    await "the rack's nodes are declared lost" has_lost_node
    for one in dark-{1..4}; do navarch node delete "$one" >output 2>&1 || fail "$one could not be deleted"; done
    check_group
}
a_pool_cannot_grow() {
    run_section "$1"
    check_group
}
a_provider_refuses() {
    cp r1/etc/navarch/environment environment.new
    run_section "$1"
    check_group
}
a_controller_fails() {
    lead r1
    run_section "$1"
    await "r2 leads" leads r2
    check_group
}

add_a_replica() {
    navarch tls init certs --hosts "$net.4" >output 2>&1
    machine r4
    run_under_writes "$1"
    voters 4 || fail "r4 does not vote"
    check_written r4
}
move_a_replica() {
    run_under_writes "$1"
    await "r4 is still a voter" voters 4
}

remove_a_replica() {
    run_under_writes "$1"
    check_group
}

slug() { tr '[:upper:] ' '[:lower:]_' <<<"$1" | tr -d "'"; }
mapfile -t sections < <(sed -n 's/^## //p' "$runbook")
[ ${#sections[@]} -gt 0 ] || fail "$runbook has no sections"
for section in "${sections[@]}"; do
    [ "$(type -t "$(slug "$section")")" = function ] || fail "no test function for the section: $section"
done

navarch tls init certs --hosts "$net.1,$net.2,$net.3" >output 2>&1
cp certs/ca.pem operator-ca.pem
for replica in r1 r2 r3; do machine "$replica" r1 r2 r3; done
start_cloud
for replica in r1 r2 r3; do on "$replica" start; done
await "the pool's machines run" healthy_nodes 2
node=$(navarch list --output name | sed -n 1p)
check_group
progress "three replicas at $net.1 to $net.3 serve"
for section in "${sections[@]}"; do
    "$(slug "$section")" "$section"
    progress "$section: ok"
done
for replica in r1 r2 r3; do on "$replica" stop & done
kill -TERM "$(cat cloud/pid)"
wait
progress "${#sections[@]} sections passed"
