#!/usr/bin/env python3
"""Imports what the real `ibnetdiscover` lists of a fabric that ibsim simulates, and has a real Slurm place jobs by both exported files.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/topology.py
"""

from __future__ import annotations

import json
import os
import pathlib
import platform
import subprocess
import sys

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

from machine_tree import Tree
from programs import LIMIT, PROGRAM, Programs, Replica, free_port, kill, wait_for
from scheduler_slurm import NETWORK, SETTINGS, Slurm, isolate, missing

from cluster import ROOT, run

INFINIBAND = ROOT / "target/peers/infiniband/usr"
POOLS = "providers: {c: {type: fake}}\npools: {p: {provider: c, instance_type: t, max_nodes: 9, health: {auto_replace: false}}}\n"
# Racks and NVLink domains cut across the order of the names, in which Slurm allocates nodes without a topology.
RACKS = {1: "a", 2: "b", 3: "a", 4: "b", 5: "b"}
FLAGS = {
    1: "--nvlink-domain x",
    2: "--nvlink-domain y",
    3: "--nvlink-domain y",
    4: "--nvlink-domain x",
    5: "--nvlink-domain z --topology hall/other/leaf-a1",
    6: "--nvlink-domain z --topology hall",
    7: "",
}
# The adapters of machine 2 have no host name, and the agent of machine 3 reports no GUIDs.
UNNAMED, WITHOUT_GUIDS = 2, 3
RAILS = (1, 2)
PATHS = {"m1": "spine-1/leaf-a1", "m2": "spine-1/leaf-b1", "m3": "spine-1/leaf-a1", "m4": "spine-1/leaf-b1"}
BY_FLAG = {"m5": "hall/other/leaf-a1", "m6": "hall"}


class StaticSlurm(Slurm):
    """slurmd knows only the nodes in slurm.conf, and exits if a block has others."""

    settings = SETTINGS + "".join(
        f"\nNodeName=gpu-m{machine} NodeAddr={NETWORK}.{machine + 1} CPUs=8 RealMemory=1000 Gres=gpu:h100:8 Feature=training" for machine in range(1, 7)
    )


def guid(machine: int, rail: int) -> int:
    return 0x0200_0000_00AB_0000 + machine * 0x100 + rail * 0x10


def fabric(unplugged: tuple[int, int] | None) -> str:
    """Returns ibsim's description of two racks with two rails each. `unplugged` is a machine and a rail."""
    leaves = [f"leaf-{rack}{rail}" for rack in "ab" for rail in RAILS]
    spines = ["spine-1", "spine-2"]
    headers = {name: f'Switch 16 "{name}" # "MF0;{name}:SIM/U1"' for name in spines + leaves}
    cables = [(leaf, spine) for leaf in leaves for spine in spines]
    others = {"sharp": ("Mellanox Technologies Aggregation Node", "leaf-a1"), "manager": ("manager mlx5_0", "spine-1")}
    for number, (name, (description, switch)) in enumerate(others.items(), 100):
        headers[name] = f'caguid={guid(number, 0):#x}\nHca 1 "{name}" # "{description}"'
        cables.append((name, switch))
    for machine, rail in ((machine, rail) for machine in RACKS for rail in RAILS if (machine, rail) != unplugged):
        name = f"adapter-{machine}-{rail}"
        description = "MT4129 ConnectX7 Mellanox Technologies" if machine == UNNAMED else f"gpu-m{machine} mlx5_{rail - 1}"
        headers[name] = f'caguid={guid(machine, rail):#x}\nHca 1 "{name}" # "{description}"'
        cables.append((name, f"leaf-{RACKS[machine]}{rail}"))
    ports: dict[str, list[str]] = {name: [] for name in headers}
    for one, other in cables:
        own, theirs = len(ports[one]) + 1, len(ports[other]) + 1
        ports[one].append(f'[{own}] "{other}"[{theirs}]')
        ports[other].append(f'[{theirs}] "{one}"[{own}]')
    return "".join("\n".join([header, *ports[name]]) + "\n\n" for name, header in headers.items())


def discover(programs: Programs, unplugged: tuple[int, int] | None = None) -> str:
    file, libraries = programs.folder / "fabric", INFINIBAND / f"lib/{platform.machine()}-linux-gnu"
    file.write_text(fabric(unplugged))
    socket = f"navarch-test-{os.getpid()}"
    environment = {"LD_LIBRARY_PATH": str(libraries), "IBSIM_SOCKNAME": socket}
    simulator = programs.start("ibsim", [str(INFINIBAND / "bin/ibsim"), "-s", "-n", str(file)], **environment)
    sockets = pathlib.Path("/proc/net/unix")
    wait_for("ibsim", lambda: f"{socket}:ctl" in sockets.read_text(), (programs.folder / "ibsim.log").read_text)
    environment["LD_PRELOAD"] = str(libraries / "umad2sim/libumad2sim.so")
    listing = subprocess.check_output([INFINIBAND / "sbin/ibnetdiscover"], env=environment, cwd=programs.folder, text=True, timeout=LIMIT)
    kill(simulator)
    return listing


class Group:
    """A replica with an agent for each machine."""

    def __init__(self, programs: Programs) -> None:
        self.replica = Replica(programs, POOLS, free_port())
        wait_for("the pool", lambda: self.replica.query("pool get p"))
        for machine, flags in FLAGS.items():
            tree = Tree(programs.folder / f"m{machine}")
            tree.write("proc/sys/kernel/hostname", f"gpu-m{machine}.example")
            for rail in RAILS if machine != WITHOUT_GUIDS else ():
                tree.write(f"sys/class/infiniband/mlx5_{rail - 1}/node_guid", guid(machine, rail).to_bytes(8).hex(":", 2))
            own = ["--node-id", f"m{machine}", "--pool", "p", "--fake-gpus", "1", *tree.flags(), *flags.split()]
            programs.start(f"m{machine}", [PROGRAM, "agent", "--server", self.replica.address, *own])
        wait_for("the nodes", lambda: len(self.replica.query("list") or []) == len(FLAGS) and self.paths() == BY_FLAG, lambda: str(self.paths()))

    def run(self, line: str, stdin: str = "") -> str:
        return subprocess.check_output([PROGRAM, "--server", self.replica.address, *line.split()], input=stdin, text=True)

    def paths(self) -> dict[str, str]:
        paths = {node["node_id"]: (node.get("location") or {}).get("path") for node in self.replica.query("list") or []}
        return {node: path for node, path in paths.items() if path}


def check_import(programs: Programs, group: Group) -> None:
    listing = discover(programs)
    planned = json.loads(group.run("topology import - --dry-run -o json", listing))
    assert (planned["changed"], group.paths()) == (4, BY_FLAG), planned
    report = json.loads(group.run("topology import - -o json", listing))
    assert report == {**planned, "dry_run": False}, report
    assert group.paths() == PATHS | BY_FLAG, group.paths()
    results = [f"{node['result']} {node['matched_by']}" for node in sorted(report["nodes"], key=lambda node: node["node_id"])]
    assert results == ["new guid", "new guid", "new hostname", "new guid", "ignored guid", "unmatched None", "unmatched None"], report
    assert (report["switch_parts"], [one["description"] for one in report["other_adapters"]]) == (1, ["manager mlx5_0"]), report
    print("ok       the listing of ibnetdiscover gives each machine the path of its rack, and a flag takes precedence")
    text = group.run("topology import -", discover(programs, unplugged=(1, 1)))
    assert "no link to leaf-a1" in text and "5 of 7 nodes matched; 0 paths changed" in text, text
    print("ok       an unplugged cable is reported, and moves no machine")


def check_slurm(slurm: Slurm, group: Group) -> None:
    # Slurm does not know machine 7.
    machines = [*PATHS, *BY_FLAG]
    for machine in machines:
        slurm.join(machine, cordoned=False)
    settings = (slurm.folder / "slurm.conf").read_text()

    def wait_until_idle() -> None:
        wait_for("idle nodes", lambda: slurm.command("sinfo", "--noheader", "--Node", "--format=%T").split().count("idle") == len(machines))

    def load(plugin: str, flags: str = "") -> str:
        (slurm.folder / "topology.conf").write_text(group.run(f"topology export --format slurm-{plugin} {flags}"))
        (slurm.folder / "slurm.conf").write_text(f"{settings}TopologyPlugin=topology/{plugin}\n")
        slurm.command("scontrol", "reconfigure")
        # Slurm uses a node only after it has registered again, and would place a job on whichever nodes are first.
        wait_until_idle()
        return slurm.command("scontrol", "show", "topology")

    def place(count: int, *flags: str) -> set[str]:
        """Returns the machines of a job."""
        script = 'scontrol show hostnames "$SLURM_JOB_NODELIST"'
        names = slurm.command("salloc", "--quiet", "--immediate=60", f"--nodes={count}", *flags, "sh", "-c", script)
        # A job that is still completing during `scontrol reconfigure` may keep its nodes for minutes.
        wait_until_idle()
        return {name.removeprefix("gpu-") for name in names.split()}

    wait_until_idle()
    first = "--nodelist=gpu-m1"
    without = place(2, first)
    shown = load("tree")
    assert "SwitchName=unknown" in shown and "SwitchName=hall.other.leaf-a1" in shown, shown
    by_tree = place(2, first)
    assert by_tree == {"m1", "m3"} != without, (by_tree, without)
    assert place(len(machines)) == set(machines)
    print("ok       Slurm places a job under one leaf of the exported tree, and a large job across all switches")
    for flags in ("", "--block-sizes 2,4"):
        shown = load("block", flags)
        by_block = place(2, first)
        assert by_block == {"m1", "m4"} != without and ("BlockSize=4" in shown) == bool(flags), (by_block, without, shown)
    print("ok       Slurm places a job in one NVLink domain of the exported blocks")


def main() -> None:
    no_slurm = missing()
    if not no_slurm:
        isolate()
        run("ip", "link", "set", "lo", "up")
    with Programs.temporary("navarch-topology-") as programs:
        slurm = StaticSlurm(programs)
        try:
            group = Group(programs)
            if not (INFINIBAND / "sbin/ibnetdiscover").exists():
                print("SKIPPED: ibsim is missing; run tests/peers/install.sh")
                return
            check_import(programs, group)
            if no_slurm:
                print(f"SKIPPED: export to Slurm: {no_slurm}")
                return
            slurm.begin()
            check_slurm(slurm, group)
        except BaseException:
            for log in (programs.folder / "replica.log", programs.folder / "m1.log", slurm.folder / "slurmctld.log"):
                print(f"--- {log.name}", *(log.read_text().splitlines()[-15:] if log.exists() else []), sep="\n")
            raise
        finally:
            slurm.end()


if __name__ == "__main__":
    main()
