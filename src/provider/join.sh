#!/bin/sh
# With the argument `run`, runs the pool's join script. Without it, reports the result as one of the agent's custom checks.
# The report omits the script's output, which may contain secrets.
failed=/etc/navarch/join.failed log=/var/log/navarch-join.log
# A reboot empties /run, so a script that reboots the machine does not count as running.
running=/run/navarch-join minutes=@MINUTES@
if [ "${1-}" != run ]; then
    cat "$failed" 2>/dev/null && exit 2
    if [ -n "$(find "$running" -mmin "+$minutes" 2>/dev/null)" ]; then
        echo "the join script has not finished in $minutes minutes; see $log on the machine"
        exit 2
    fi
    echo "the join script has not failed"
    exit
fi
umask 022
touch "$running"
install -m 600 /dev/null "$log"
(
    set -ae
    # shellcheck source=/dev/null
    . /etc/navarch/join.env
    [ "$NAVARCH_NODE_ID" != auto ] || NAVARCH_NODE_ID=$(cloud-init query instance_id)
    /etc/navarch/join-script
) </dev/null >"$log" 2>&1
status=$?
rm -f "$running"
[ $status != 0 ] || exec rm -f "$failed"
echo "the join script exited with status $status; see $log on the machine" | tee "$failed"
exit $status
