#!/bin/sh
# With the argument `run`, runs the pool's join script. Without it, reports the result as one of the agent's custom checks.
# The report omits the script's output, which may contain secrets.
failed=/etc/navarch/join.failed log=/var/log/navarch-join.log
if [ "${1-}" != run ]; then
    cat "$failed" 2>/dev/null && exit 2
    echo "the join script has not failed"
    exit
fi
umask 022
install -m 600 /dev/null "$log"
(
    set -ae
    # shellcheck source=/dev/null
    . /etc/navarch/join.env
    [ "$NAVARCH_NODE_ID" != auto ] || NAVARCH_NODE_ID=$(cloud-init query instance_id)
    /etc/navarch/join-script
) </dev/null >"$log" 2>&1
status=$?
[ $status != 0 ] || exec rm -f "$failed"
echo "the join script exited with status $status; see $log on the machine" | tee "$failed"
exit $status
