#!/bin/sh
# Installs and starts the agent. Unless the image has the binary, it comes from a package or from a replica.
# With the argument `upgrade`, installs the binary again, and restarts the agent if it runs another one.
# With the argument `join`, runs the pool's join script once the agent has started.
set -eu
. /etc/navarch/agent.env
program=/usr/bin/navarch
# A stalled download is aborted, so that the next replica is tried.
get() {
    curl --fail --silent --show-error --location --connect-timeout 10 --speed-limit 1000 --speed-time 30 "$@"
}
from_replica() {
    if [ -e /etc/navarch/ca.pem ]; then set -- --cacert /etc/navarch/ca.pem; fi
    for server in $(echo "$NAVARCH_SERVER" | tr , ' '); do
        # A binary that cannot run here, such as one built for a newer glibc, is not installed.
        get -o "$program.new" "$@" -H "authorization: Bearer $NAVARCH_AGENT_TOKEN" "$server/v1/program?arch=$(uname -m)" &&
            chmod 755 "$program.new" && "$program.new" --version && mv "$program.new" "$program" && return
    done
}
from_package() {
    get -o /var/cache/navarch.deb "$NAVARCH_AGENT_PACKAGE" || return
    # A new image may have no package lists, and dpkg is often locked at the first boot.
    apt-get install -y /var/cache/navarch.deb || { apt-get update; false; }
}
if [ "${1-}" = upgrade ]; then
    if [ -n "$NAVARCH_AGENT_PACKAGE" ]; then from_package; else from_replica; fi || exit 1
    # The restart interrupts the request. The new agent repeats it, and this comparison then ends it.
    cmp -s "$program" "/proc/$(systemctl show --property MainPID --value navarch-agent)/exe" || systemctl restart navarch-agent
    exit
fi
until [ -x "$program" ]; do
    if [ -n "$NAVARCH_AGENT_PACKAGE" ]; then from_package; else from_replica; fi || true
    [ -x "$program" ] || sleep 10
done
groupadd --force --system navarch-repair
id navarch-node >/dev/null 2>&1 || useradd --system --user-group --home-dir / --shell /usr/sbin/nologin navarch-node
systemctl daemon-reload
systemctl enable --now navarch-repair.socket
systemctl enable navarch-agent
# An agent that is already running must reload its identity.
systemctl restart navarch-agent
[ "${1-}" != join ] || exec /etc/navarch/join run
