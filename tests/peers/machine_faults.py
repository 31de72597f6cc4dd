#!/usr/bin/env python3
"""Causes real faults in namespaces of its own: a link that flaps, a file system that becomes read-only, one that fills up, one that
hangs, and one that Debian's check_disk rejects. Each agent runs as under a strict systemd unit: unprivileged, and with every mount read-only."""

from __future__ import annotations

import errno
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

from machine_tree import Tree
from programs import PROGRAM, Programs, Replica, free_port, wait_for
from stalling_mount import StallingMount

PLUGIN = pathlib.Path(sys.prefix) / "plugins/usr/lib/nagios/plugins/check_disk"
NAMESPACES = ["unshare", "--net", "--mount"]
# The mounts of a private namespace, as `ProtectSystem=strict` makes them, and a user as `DynamicUser=yes` picks one.
SANDBOX = (
    'for point in "$0"/disks/*; do mount -o remount,bind,ro "$point"; done; '
    'exec setpriv --reuid 61184 --regid 61184 --clear-groups --no-new-privs --bounding-set -all "$@"'
)
POOLS = """providers: {{c: {{type: fake}}}}
defaults: {{health: {{auto_replace: false, checks: {{read-only: {{hold_for: 0s}}}}}}}}
pools:
  link: {{provider: c, instance_type: t, max_nodes: 1}}
  remount: {{provider: c, instance_type: t, max_nodes: 1}}
  space: {{provider: c, instance_type: t, max_nodes: 1, health: {{auto_replace: false, release_after: 1s, expect: {{mounts: ['{0}/disks/full']}}}}}}
  inodes: {{provider: c, instance_type: t, max_nodes: 1, health: {{auto_replace: false, expect: {{mounts: ['{0}/disks/inodes']}}}}}}
  hung: {{provider: c, instance_type: t, max_nodes: 1,
    health: {{auto_replace: false, release_after: 1s, checks: {{mount-hung: {{after: 0s}}}}, expect: {{mounts: ['{0}/remote']}}}}}}
  plugin: {{provider: c, instance_type: t, max_nodes: 1, health: {{auto_replace: false, release_after: 1s, custom_checks: {{scratch: {{interval: 1s}}}}}}}}
"""


def run(line: str) -> None:
    subprocess.run(line.split(), check=True)


def start_agents(programs: Programs, replica: Replica, folder: pathlib.Path) -> None:
    # The user cannot enter the folders that the programs are in.
    program, plugin = shutil.copy(PROGRAM, folder), shutil.copy(PLUGIN, folder)
    tree = Tree(folder / "link")
    tree.roce("fabric0")
    tree.link("sys/class/net", folder / "sysfs/class/net")
    (folder / "empty").mkdir()
    for name, flags in {
        "link": tree.flags(),
        "remount": ["--sys-dir", str(folder / "empty")],
        "space": [],
        "inodes": [],
        "hung": [],
        "plugin": ["--check", f"scratch={plugin} -w 50% -c 10% -p {folder}/disks/full"],
    }.items():
        agent = [program, "agent", "--server", replica.address, "--node-id", name, "--pool", name, "--fake-gpus", "1", *flags]
        programs.start(name, ["unshare", "--mount", "sh", "-c", SANDBOX, str(folder), *agent])


def check(programs: Programs, folder: pathlib.Path, remote: StallingMount | None) -> None:
    for line in ("set lo up", "add fabric0 type veth peer name switch0", "set fabric0 up", "set switch0 up"):
        run(f"ip link {line}")
    small = "tmpfs -o size=1m"
    for name, kind in {"sysfs": "sysfs", "disks/data": small, "disks/full": small, "disks/inodes": f"{small},nr_inodes=2"}.items():
        (folder / name).mkdir(parents=True)
        run(f"mount -t {kind} {name} {folder / name}")
    replica = Replica(programs, POOLS.format(folder), free_port(), more="health_check_interval: 2s")
    wait_for("the pools", lambda: replica.query("pool get link"))
    start_agents(programs, replica, folder)

    def conditions() -> dict[str, list[str]]:
        nodes = [node for node in replica.query("list") or [] if node["machine_facts"]]
        # The real root file system is not part of this test.
        return {node["node_id"]: sorted(f"{one['rule']} {one['class']} {one['action']}".strip() for one in node["conditions"] if one["component"] != "/")
                for node in nodes}

    def expect(what: str, **expected: list[str]) -> None:
        wait_for(what, lambda: expected.items() <= conditions().items(), lambda: str(conditions()))
        print(f"ok       {what}")

    expect("mounts that are read-only for the agent alone are no fault", link=[], remount=[], space=[], inodes=[], plugin=[])
    if remote:
        expect("a mount that responds is no fault", hung=[])
        remote.responds.clear()
    (folder / "disks/inodes/file").touch()
    for state in ("down", "up", "down", "up"):
        run(f"ip link set switch0 {state}")
    run(f"mount -o remount,ro {folder}/disks/data")
    (folder / "disks/full/file").write_bytes(bytes(1 << 20))
    expect("a link that flaps for the first time holds its node", link=["port-downed advisory", "port-flaps hold"])
    expect("a file system that became read-only needs a reboot", remount=["read-only fault reboot"])
    expect("a full disk holds its node", space=["disk-full hold"], inodes=["disk-full hold"], plugin=["scratch hold"])
    assert "DISK CRITICAL" in replica.query("get plugin")["reason"]
    if remote:
        expect("a mount that hangs holds its node", hung=["disk-full advisory", "mount-hung hold"])
        remote.responds.set()
    (folder / "disks/full/file").write_bytes(bytes(600 << 10))
    expect("a hold ends with its cause", space=[], plugin=["scratch advisory"])
    if remote:
        expect("a mount that responds again is released", hung=[])
        remote.error = errno.ESTALE
        expect("a mount that has lost its server holds its node", hung=["disk-full advisory", "mount-hung hold"])


def stalling_mount(point: pathlib.Path) -> StallingMount | None:
    try:
        return StallingMount(point)
    except OSError as error:
        print(f"SKIPPED: a mount that hangs needs FUSE: {error}")
        return None


def main() -> None:
    if len(sys.argv) > 1:
        programs = Programs(pathlib.Path(sys.argv[1]))
        remote = stalling_mount(programs.folder / "remote")
        try:
            check(programs, programs.folder, remote)
        finally:
            # A process cannot exit while it waits for the mount.
            if remote:
                remote.responds.set()
            programs.end()
    elif os.getuid() != 0 or not PLUGIN.exists() or subprocess.run([*NAMESPACES, "true"], check=False).returncode != 0:
        print("SKIPPED: real faults need root, namespaces and the monitoring plugins of tests/peers/install.sh")
    else:
        with tempfile.TemporaryDirectory() as folder:
            os.chmod(folder, 0o755)
            sys.exit(subprocess.run([*NAMESPACES, sys.executable, __file__, folder], check=False).returncode)


if __name__ == "__main__":
    main()
