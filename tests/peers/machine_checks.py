#!/usr/bin/env python3
"""Runs one agent for each check of the whole machine and for each known cause of false alarms, changes the agent's machine, and compares
the conditions in the group. Also covers the majority of a pool, `navarch drift` and `navarch agent check`."""

from __future__ import annotations

import dataclasses
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

from machine_tree import AER, DATA_MOUNT, GPU, ROOT_MOUNT, Tree, address
from programs import PROGRAM, Programs, Replica, free_port, wait_for

Step = Callable[[Tree], object]
CARD = f"mlx5_core {address(1)}"
FABRIC = ("links * 18", "fabric * 3", "mask * 170")
ROUTE = "Iface Destination Gateway Flags RefCnt Use Metric Mask\nbond0 00000000 0100000A 0003 0 0 0 00000000"
# The delays are shortened, so that a repair is due after the next reading.
POOLS = """providers: {c: {type: fake}}
defaults:
  health: {auto_replace: false, checks: {port-down: {hold_for: 0s}, port-rate: {hold_for: 0s}, card-fault: {hold_for: 0s},
    nvlink-down: {hold_for: 0s}, nvlink-fabric: {hold_for: 0s}, pcie-width: {after: 0s}, pcie-speed: {after: 0s}, nvme-down: {after: 0s},
    read-only: {hold_for: 0s}, gpu-slowdown: {limit: 1}}}
pools:
  alike: {provider: c, instance_type: t, max_nodes: 9}
  each: {provider: c, instance_type: t, max_nodes: 99}
  strict: {provider: c, instance_type: t, max_nodes: 9, health: {auto_replace: false, checks: {port-down: {action: hold}, nvme-missing: {action: warn}},
    expect: {ports: {count: 3}, nvme: 2, mounts: [/scratch], driver: '580.*', kernel: '6.*'}}}
"""


@dataclasses.dataclass
class Case:
    """`expected` has the node's conditions after `change`. An empty one is a trap: something that must not be reported."""

    name: str
    change: Step = id
    expected: str = ""
    before: Step = id
    pool: str = "each"


def steps(*all_steps: Step) -> Step:
    return lambda tree: [step(tree) for step in all_steps]


def port(name: str, text: str, card: int = 1) -> Step:
    return lambda tree: tree.port(name, text, card)


def pci(slot: str, name: str, text: str) -> Step:
    return lambda tree: tree.write(tree.pci(slot) / name, text)


def write(name: str, text: str) -> Step:
    return lambda tree: tree.write(name, text)


def remove(name: str) -> Step:
    return lambda tree: tree.remove(name)


def log(line: str) -> Step:
    return lambda tree: tree.log(line)


def gpus(*lines: str) -> Step:
    return lambda tree: tree.gpus(*lines)


def rename_card(tree: Tree) -> None:
    cards = tree.folder / "sys/class/infiniband"
    (cards / "mlx5_1").rename(cards / "ibp81s0")


def lend_card(tree: Tree) -> None:
    tree.link(tree.pci(address(1)) / "driver", pathlib.Path("vfio-pci"))
    tree.remove("sys/class/infiniband/mlx5_1")


DOWN = port("state", "1: DOWN")
ROCE = steps(lambda tree: tree.roce("eth1"), write("sys/class/net/eth1/flags", "0x1003"), write("sys/class/net/eth1/carrier_down_count", "1"))
EFA = steps(pci(address(1), "vendor", "0x1d0f"), pci(address(1), "device", "0xefa1"), port("hw_counters/rx_drops", "5"))
FLAPS = "port-downed=warn port-flaps=replace"

PORT_CASES = [
    Case("port-down", DOWN, "port-down=reboot port-downed=warn"),
    Case("card-gone", remove("sys/class/infiniband/mlx5_1"), "port-missing=reboot"),
    Case("slower-port", port("rate", "200 Gb/sec (4X HDR)"), "port-rate=reboot"),
    Case("one-flap", port("counters/link_downed", "8"), "port-downed=warn"),
    Case("two-flaps", port("counters/link_downed", "9"), FLAPS),
    Case("roce-flaps", write("sys/class/net/eth1/carrier_down_count", "3"), FLAPS, ROCE),
    Case("symbol-errors", port("counters/symbol_error", "128"), "port-symbol-errors=warn"),
    Case("link-errors", port("counters/local_link_integrity_errors", "8"), "port-link-errors=warn"),
    Case("recoveries", port("counters/link_error_recovery", "13"), "port-recoveries=warn"),
    Case("receive-errors", port("counters/port_rcv_errors", "608"), "port-receive-errors=warn"),
    Case("efa-drops", port("hw_counters/rx_drops", "166"), "efa-errors=warn", EFA),
    Case("card-fault", log(f"{CARD}: poll_health:971: device's health compromised - reached miss count"), "card-fault=reboot"),
    Case("card-leak", log(f"{CARD}: ENABLE_HCA(0x104) timeout. Will cause a leak of a command resource"), "card-fault=reboot"),
    Case("card-hot", log(f"{CARD}: Port module event[error]: module 0, Cable error, High Temperature"), "card-warning=warn"),
    Case("few-errors", steps(port("counters/symbol_error", "127"), port("counters/port_xmit_discards", "60000"))),
    Case("counter-reset", steps(port("counters/link_downed", "0"), port("counters/symbol_error", "0"))),
    Case("saturated", DOWN, "port-counters=unknown port-down=reboot port-downed=warn", port("counters/link_downed", "255")),
    Case("saturates", port("counters/symbol_error", "65535"), "port-counters=unknown"),
    Case("no-pma", port("counters/link_downed", "N/A (no PMA)"), "port-counters=unknown"),
    Case("empty-state", port("state", ""), "port-down=unknown"),
    Case("hung-state", steps(lambda tree: tree.hang("sys/class/infiniband/mlx5_0/ports/1/state"), DOWN),
         "port-down=reboot port-down=unknown port-downed=warn"),
    Case("never-up", port("counters/link_downed", "99", card=2), before=lambda tree: tree.card(2, "1: DOWN", 10)),
    Case("default-route", DOWN, before=steps(ROCE, write("proc/net/route", ROUTE), write("sys/class/net/bond0/lower_eth1", ""))),
    Case("switch-manager", DOWN, before=pci(address(1), "vpd", "\x01SMDL=SW_MNG")),
    Case("virtual-function", steps(DOWN, log(f"{CARD}: health compromised")), before=pci(address(1), "physfn", "")),
    Case("renamed", rename_card),
    Case("lent", lend_card, "port-missing=unknown"),
    Case("set-down", steps(write("sys/class/net/eth1/flags", "0x1002"), DOWN), "port-down=hold", ROCE),
]
OTHER_CASES = [
    Case("healthy", before=gpus(*FABRIC)),
    Case("nvlink-down", gpus(*FABRIC, "links 1 17"), "nvlink-down=reset-gpu", gpus(*FABRIC)),
    Case("mig", gpus(*FABRIC, "links 1 0", "mig 1"), before=gpus(*FABRIC)),
    Case("fabric-status", gpus(*FABRIC, "status 1 23"), "nvlink-fabric=reboot", gpus(*FABRIC)),
    Case("fabric-booting", expected="nvlink-fabric=hold", before=steps(gpus(*FABRIC, "fabric 1 2"), write("proc/uptime", "60.0 1.0"))),
    Case("fabric-degraded", gpus(*FABRIC, "mask 1 169"), "nvlink-degraded=warn", gpus(*FABRIC)),
    Case("power-brake", gpus("throttle 1 128"), "gpu-slowdown=warn"),
    Case("idle-or-capped", gpus("throttle * 5")),
    Case("narrow-link", pci(GPU, "current_link_width", "8"), "pcie-width=reboot"),
    Case("narrow-slot", before=steps(pci(GPU, "current_link_width", "8"), pci(GPU, "../max_link_width", "8"))),
    Case("narrow-other", pci("0000:70:00.0", "current_link_width", "4"), before=lambda tree: tree.device("0000:70:00.0", "0x8086", "0x020000")),
    Case("guest-link", before=pci(GPU, "current_link_width", "0")),
    Case("slow-busy", steps(pci(GPU, "current_link_speed", "2.5 GT/s PCIe"), gpus("load 0 99")), "pcie-speed=warn"),
    Case("slow-idle", pci(GPU, "current_link_speed", "2.5 GT/s PCIe")),
    Case("aer-fatal", pci(address(1), "aer_dev_fatal", AER.format(2, "FATAL")), "pcie-fatal=reboot"),
    Case("aer-correctable", pci(GPU, "aer_dev_correctable", AER.format(1000, "COR")), "pcie-errors=warn"),
    Case("uncorrectable", write("sys/devices/system/edac/mc/mc0/ue_count", "3"), "memory-uncorrectable=replace"),
    Case("uncorrectable-logged", log("EDAC MC0: 1 UE memory read error on DIMM#0"), "memory-uncorrectable=replace"),
    Case("correctable", write("sys/devices/system/edac/mc/mc0/ce_count", "510"), "memory-correctable=warn"),
    Case("corrupted", write("proc/meminfo", "HardwareCorrupted: 8 kB"), "memory-warning=warn"),
    Case("machine-check", log("mce: [Hardware Error]: Machine check events logged"), "memory-warning=warn"),
    Case("drive-dead", write("sys/class/nvme/nvme0/state", "dead"), "nvme-down=reboot"),
    Case("drive-gone", remove("sys/class/nvme/nvme0"), "nvme-missing=reboot"),
    Case("drive-disabled", log("nvme nvme0: Disabling device after reset failure: -19"), "nvme-missing=reboot"),
    Case("volume-detached", remove("sys/class/nvme/nvme1"), before=lambda tree: tree.drive(1, "Amazon Elastic Block Store")),
    Case("remote-drive", write("sys/class/nvme/nvme1/state", "connecting"), before=lambda tree: tree.drive(1, transport="tcp")),
    Case("read-only", write("proc/self/mountinfo", ROOT_MOUNT + DATA_MOUNT.replace(" rw", " ro")), "read-only=reboot"),
    Case("read-only-logged", log("EXT4-fs (nvme0n1p2): Remounting filesystem read-only"), "read-only=reboot"),
    Case("image-read-only", log("EXT4-fs (loop3): Remounting filesystem read-only")),
    Case("expectations", expected="mount-missing=hold nvme-missing=warn port-down=hold version=hold", pool="strict"),
    *(Case(f"alike-{number}", pool="alike") for number in range(4)),
    Case("alike-but-one", expected="port-down=reboot", before=steps(DOWN, write("sys/class/dmi/id/bios_version", "0.9")), pool="alike"),
]
CASES = PORT_CASES + OTHER_CASES


def describe(node: dict[str, Any]) -> str:
    def action(one: dict[str, Any]) -> str:
        return "unknown" if one["unknown"] else {"advisory": "warn", "hold": "hold"}.get(one["class"], one["action"])

    return " ".join(sorted(f"{one['rule']}={action(one)}" for one in node["conditions"]))


def environment(tree: Tree) -> dict[str, str]:
    return {"LD_LIBRARY_PATH": str(tree.folder.parent), "NAVARCH_TEST_GPUS": str(tree.folder / "gpus")}


def check_agents(programs: Programs, trees: dict[str, Tree]) -> None:
    replica = Replica(programs, POOLS, free_port(), more="health_check_interval: 5s")
    wait_for("feature level 2", lambda: replica.query("pool get each"))
    for case in CASES:
        case.before(trees[case.name])
        # The nodes of one instance type are each other's peers.
        identity = ["--node-id", case.name, "--pool", case.pool, "--instance-type", "t" if case.pool == "alike" else case.name]
        command = [PROGRAM, "agent", "--server", replica.address, *identity, *trees[case.name].flags()]
        programs.start(case.name, command, **environment(trees[case.name]))

    def nodes() -> dict[str, dict[str, Any]]:
        return {node["node_id"]: node for node in replica.query("list") or []}

    def differences() -> list[str]:
        actual = {name: describe(node) for name, node in nodes().items()}
        return [f"{case.name}: {actual.get(case.name)!r}, not {case.expected!r}" for case in CASES if actual.get(case.name) != case.expected]

    wait_for("the facts of every machine", lambda: sum(bool(node["machine_facts"]) for node in nodes().values()) == len(CASES))
    for case in CASES:
        case.change(trees[case.name])
    # By then, each agent has read its counters again, so that a trap would have sprung.
    time.sleep(45)
    wait_for("the expected conditions", lambda: not differences(), lambda: "\n".join(differences()))
    for case in CASES:
        node, is_held = nodes()[case.name], any(not one.endswith(("=warn", "=unknown")) for one in case.expected.split())
        assert ("UNHEALTHY" in node["status"].upper()) == is_held and not node["lost"], node
    print(f"ok       {len(CASES)} machines have the expected conditions")
    minorities = [group for group in replica.query("drift --pool alike") if group["share"] != "all"]
    assert [(one["component"], one["version"], one["nodes"]) for one in minorities[1:]] == [("bios", "0.9", ["alike-but-one"])], minorities
    print("ok       navarch drift names the minority")


def check_once(tree: Tree) -> None:
    def run(*more: str) -> tuple[int, list[str]]:
        command = [PROGRAM, "agent", "check", "-o", "json", *tree.flags(), *more]
        done = subprocess.run(command, env={**os.environ, **environment(tree)}, capture_output=True, text=True, check=False)
        return done.returncode, [one["check"] for one in json.loads(done.stdout or '{"checks": []}')["checks"] if one["status"] != "ok"]

    remembers = ("--state-dir", str(tree.folder / "state"))
    assert run(*remembers) == (0, [])
    tree.port("counters/symbol_error", "999", card=0)
    assert run(*remembers) == (1, ["port-symbol-errors"])
    DOWN(tree)
    assert run() == (0, []), "nothing says that the port should be up"
    assert run(*remembers)[0] == 2
    assert run("--expect", "ports=2") == (2, ["port-down"])
    assert run("--check", "mine=/no/such/program") == (3, ["mine"])
    assert run("--no-such-flag") == (3, [])
    print("ok       navarch agent check has the exit codes of a monitoring plugin")


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        stub = pathlib.Path(__file__).parent.parent / "group/nvml/library.c"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / "libnvidia-ml.so.1", stub], check=True)
        check_once(Tree(folder / "once"))
        programs = Programs(folder)
        try:
            check_agents(programs, {case.name: Tree(folder / case.name) for case in CASES})
        finally:
            programs.end()


if __name__ == "__main__":
    main()
