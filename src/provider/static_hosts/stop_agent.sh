#!/bin/sh
# Stops the agent and deletes its node identity before the host is released.
set -eu
systemctl disable --now navarch-agent
systemctl disable --now navarch-repair.socket || true
# `systemctl clean` requires systemd 243.
systemctl clean --what=state navarch-agent || rm -rf /var/lib/private/navarch-agent /var/lib/navarch-agent
rm -f /etc/navarch/agent.env /etc/navarch/join /etc/navarch/join-script /etc/navarch/join.env /etc/navarch/join.failed /run/navarch-join
