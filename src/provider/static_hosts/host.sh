# A replica pipes this script to `sh` on a host, preceded by its variables. The state directory contains:
#   claim      the owner of the host: the launch request ID, and a line of JSON
#   begun      the request whose user data was started; `running` holds its process group while it runs
#   start      the user data, which may create a `stop` script to undo its work
#   leaving    exists while the host is being released; `failed` holds the reason if the release is stuck
#   ended/ID   claims released in the last two days, so that a retried request does not claim a second host
# A truncated script does nothing, because it only defines functions until the last line calls `main`.

report() { printf 'navarch %s\n' "$*"; }

owner() { head -n 1 claim 2>/dev/null; }

look() {
    document=$(sed -n 2p claim 2>/dev/null)
    if [ -n "$document" ]; then
        report claim "$document"
        if [ -e leaving ]; then report leaving; fi
        if [ -s failed ]; then report failed "$(head -n 1 failed)"; fi
    elif [ -e claim ]; then
        report claim -
    fi
    for one in ended/*; do
        if [ -e "$one" ]; then report ended "$(sed -n 2p "$one")"; fi
    done
    report end
}

claim() {
    find ended -type f -mmin +2880 -exec rm -f {} +
    if [ -e "ended/$order" ]; then return; fi
    printf '%s\n%s\n' "$order" "$document" >"new.$$"
    sync "new.$$" 2>/dev/null
    # Creating a hard link is atomic and never overwrites an existing claim.
    ln "new.$$" claim 2>/dev/null && sync . 2>/dev/null
    rm -f "new.$$"
    if [ "$(owner)" != "$order" ] || [ "$(cat begun 2>/dev/null)" = "$order" ]; then return; fi
    # Two leaders may send the same request at once. Only one of them can create this file.
    (set -C && true >"begun.$order") 2>/dev/null || return 0
    printf '%s\n' "$order" >begun
    if [ -z "$user_data" ]; then return; fi
    printf '%s' "$user_data" >start
    chmod 700 start
    # The user data outlives this session and may wait for the network. It needs umask 022, because the agent is not
    # root.
    NAVARCH_CLAIM=$PWD setsid sh -c '
        echo "$(cat /proc/sys/kernel/random/boot_id) $$" >running
        (umask 022; ./start)
        rm -f running' </dev/null >start.log 2>&1 &
}

release() {
    if [ "$(owner)" != "$order" ]; then return; fi
    : >leaving
    # A failed release is retried after ten minutes.
    if [ -e failed ] && [ -z "$(find failed -mmin +10)" ]; then return; fi
    rm -f failed
    # The rename lets a running wipe keep reading its old file.
    printf '%s' "$wipe_command" >"wipe.$$"
    mv "wipe.$$" wipe
    cat >"leave.$$" <<'END'
fail() {
    printf '%s ended with status %s: %s\n' "$1" "$2" "$(tail -n 1 leave.log)" >failed
    exit 1
}
exec 9>lock
flock -n 9 || exit 0
# An earlier release may have finished meanwhile, and another request may own the host.
if [ "$(head -n 1 claim)" != "$1" ]; then exit 0; fi
exec >leave.log 2>&1
if [ -e running ] && read -r boot group <running && [ "$boot" = "$(cat /proc/sys/kernel/random/boot_id)" ]; then
    kill -9 "-$group"
fi
if [ -x stop ]; then ./stop 9>&- || fail "the stop script" $?; fi
if [ -s wipe ]; then sh ./wipe 9>&- || fail wipe_command $?; fi
touch claim
rm -f begun begun.* running start stop start.log wipe leaving failed
mv claim "ended/$1"
END
    mv "leave.$$" leave
    setsid sh ./leave "$order" </dev/null >/dev/null 2>&1 &
    # Most releases finish within seconds, but a wipe may take hours.
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        if [ "$(owner)" != "$order" ] || [ -e failed ]; then return; fi
        sleep 0.3
    done
}

main() {
    umask 077
    folder=${NAVARCH_CLAIMS:-/var/lib/navarch-claims}
    mkdir -p "$folder/ended" && cd "$folder" || exit 3
    "$action"
    if [ "$action" != look ]; then look; fi
}

main
