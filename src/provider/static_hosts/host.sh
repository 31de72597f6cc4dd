# What a replica has a host do, on standard input of `sh`; the values that it uses come first. The folder has:
#   claim      who has the host: the order's id, and a line of JSON
#   begun      the order whose user data was started; `running` is its process group, as long as that runs
#   start      the user data, and `stop` what it leaves to end what it began
#   leaving    the host is being given back; `failed` says why that does not go on
#   ended/ID   claims that were given back in the last two days: the same order does not claim a second host
# A script that arrives in part does nothing: all of it is functions, and the last line calls them.

say() { printf 'navarch %s\n' "$*"; }

owner() { head -n 1 claim 2>/dev/null; }

look() {
    document=$(sed -n 2p claim 2>/dev/null)
    if [ -n "$document" ]; then
        say claim "$document"
        if [ -e leaving ]; then say leaving; fi
        if [ -s failed ]; then say failed "$(head -n 1 failed)"; fi
    elif [ -e claim ]; then
        say claim -
    fi
    for one in ended/*; do
        if [ -e "$one" ]; then say ended "$(sed -n 2p "$one")"; fi
    done
    say end
}

claim() {
    find ended -type f -mmin +2880 -exec rm -f {} +
    if [ -e "ended/$order" ]; then return; fi
    printf '%s\n%s\n' "$order" "$document" >"new.$$"
    sync "new.$$" 2>/dev/null
    # A link is there with all that it holds or not at all, and never takes another one's place.
    ln "new.$$" claim 2>/dev/null && sync . 2>/dev/null
    rm -f "new.$$"
    if [ "$(owner)" != "$order" ] || [ "$(cat begun 2>/dev/null)" = "$order" ]; then return; fi
    printf '%s\n' "$order" >begun
    if [ -z "$user_data" ]; then return; fi
    printf '%s' "$user_data" >start
    chmod 700 start
    # It outlives this session, and may wait for the network. Its umask is the usual one, because the agent is not root.
    NAVARCH_CLAIM=$PWD setsid sh -c '
        echo "$(cat /proc/sys/kernel/random/boot_id) $$" >running
        (umask 022; ./start)
        rm -f running' </dev/null >start.log 2>&1 &
}

release() {
    if [ "$(owner)" != "$order" ]; then return; fi
    : >leaving
    # What failed is tried again after ten minutes.
    if [ -e failed ] && [ -z "$(find failed -mmin +10)" ]; then return; fi
    rm -f failed
    # One that runs already goes on with the file that it has.
    printf '%s' "$wipe_command" >"wipe.$$"
    mv "wipe.$$" wipe
    cat >"leave.$$" <<'END'
fail() {
    printf '%s ended with status %s: %s\n' "$1" "$2" "$(tail -n 1 leave.log)" >failed
    exit 1
}
exec 9>lock
flock -n 9 || exit 0
# An earlier one may have ended meanwhile, and another order have the host.
if [ "$(head -n 1 claim)" != "$1" ]; then exit 0; fi
exec >leave.log 2>&1
if [ -e running ] && read -r boot group <running && [ "$boot" = "$(cat /proc/sys/kernel/random/boot_id)" ]; then
    kill -9 "-$group"
fi
if [ -x stop ]; then ./stop 9>&- || fail "what ends the agent" $?; fi
if [ -s wipe ]; then sh ./wipe 9>&- || fail wipe_command $?; fi
touch claim
rm -f begun running start stop start.log wipe leaving failed
mv claim "ended/$1"
END
    mv "leave.$$" leave
    setsid sh ./leave "$order" </dev/null >/dev/null 2>&1 &
    # Most are done at once; a wipe may take hours.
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
