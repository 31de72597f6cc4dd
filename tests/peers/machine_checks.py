#!/usr/bin/env python3
"""Runs one agent for each check of the whole machine and for each known cause of false alarms, changes the agent's machine, and compares
the conditions in the group. Also covers the majority of a pool, `navarch versions` and `navarch agent check`."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import os
import pathlib
import socketserver
import subprocess
import sys
import tempfile
import threading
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
pools:
  alike: &alike {provider: c, instance_type: t, max_nodes: 9, health: {auto_replace: false, checks: {port-down: {hold_for: 0s}, port-rate: {hold_for: 0s}, card-fault: {hold_for: 0s},
    nvlink-down: {hold_for: 0s}, nvlink-fabric: {hold_for: 0s}, pcie-width: {after: 0s}, pcie-speed: {after: 0s}, nvme-down: {after: 0s},
    read-only: {hold_for: 0s}, gpu-slowdown: {limit: 1}},
    custom_checks: {plain: {interval: 2s}, slow: {interval: 2s, timeout: 1s}, nhc: {interval: 2s, nonzero_fails: true, action: reboot},
      idle: {interval: 2s, idle_only: true}, rare: {interval: 1h}}}}
  common: *alike
  patient: {provider: c, instance_type: t, max_nodes: 9, health: {auto_replace: false, release_after: 1s, checks: {port-down: {hold_for: 1h}}}}
  fast: {provider: c, instance_type: t, max_nodes: 9, health: {auto_replace: false, checks: {port-rate: {action: warn}, nvlink-down: {action: warn}},
    expect: {ports: {count: 2, gbps: 800}, nvlinks: 72}}}
  each: {<<: *alike, max_nodes: 199}
  strict: {provider: c, instance_type: t, max_nodes: 9, health: {auto_replace: false, checks: {port-down: {action: hold}, nvme-missing: {action: warn}},
    expect: {ports: {count: 3}, nvme: 2, mounts: [/scratch], driver: '580.*', kernel: '6.*'}}}
"""


@dataclasses.dataclass
class Case:
    """`expected` has the node's conditions after `change`. An empty one is a trap: something that must not be reported. `check` names a
    custom check that runs the tree's script."""

    name: str
    change: Step = id
    expected: str = ""
    before: Step = id
    pool: str = "each"
    check: str = ""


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


def hang(name: str) -> Step:
    return lambda tree: tree.hang(name)


def unreadable(name: str) -> Step:
    return lambda tree: tree.link(name, pathlib.Path("/"))


def serve_check(tree: Tree) -> None:
    """Responds on a socket with the text of the file `answer`."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            self.rfile.readline()
            self.wfile.write((tree.folder / "answer").read_bytes())

    tree.write("answer", "exit 0")
    server = socketserver.UnixStreamServer(str(tree.folder / "socket"), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()


PORT = "sys/class/infiniband/mlx5_{}/ports/1"
UE_COUNT = "sys/devices/system/edac/mc/mc0/ue_count"
PEER_COUNTERS = ("counters/port_xmit_wait", "hw_counters/rnr_nak_retry_err", "hw_counters/local_ack_timeout_err")
EFA_EVENTS = ("retrans_timeout_events", "unresponsive_remote_events", "impaired_remote_conn_events")
DOWN = port("state", "1: DOWN")
ROCE = steps(lambda tree: tree.roce("eth1"), write("sys/class/net/eth1/flags", "0x1003"), write("sys/class/net/eth1/carrier_down_count", "1"))
MLX5_ROCE = steps(ROCE, lambda tree: tree.link("sys/class/net/eth1/device/driver", pathlib.Path("mlx5_core")))
EFA = steps(pci(address(1), "vendor", "0x1d0f"), pci(address(1), "device", "0xefa1"), port("hw_counters/rx_drops", "5"))
FLAPS = "port-downed=warn port-flaps=hold"

PORT_CASES = [
    Case("port-down", steps(DOWN, port("rate", "10 Gb/sec (4X SDR)")), "port-down=reboot port-downed=warn"),
    Case("port-held", DOWN, "port-down=hold port-downed=warn", pool="patient"),
    Case("five-flaps", port("counters/link_downed", "12"), "port-downed=warn port-flaps-daily=hold port-flaps=hold"),
    Case("overruns", port("counters/excessive_buffer_overrun_errors", "1"), "port-link-errors=warn", port("counters/excessive_buffer_overrun_errors", "0")),
    *(Case(f"efa-{name[:7]}", port(f"hw_counters/{name}", "161"), "efa-errors=warn", steps(EFA, port(f"hw_counters/{name}", "0"))) for name in EFA_EVENTS),
    Case("card-power", log(f"{CARD}: Detected insufficient power on the PCIe slot (27W)."), "card-warning=warn"),
    Case("busy-peer", steps(*(port(name, "60000") for name in PEER_COUNTERS)), before=steps(*(port(name, "0") for name in PEER_COUNTERS))),
    Case("read-fails", unreadable(f"{PORT.format(1)}/counters/excessive_buffer_overrun_errors"), "port-counters=unknown"),
    Case("no-counters", remove(f"{PORT.format(1)}/counters")),
    Case("card-gone", remove("sys/class/infiniband/mlx5_1"), "port-missing=reboot"),
    Case("slower-port", port("rate", "200 Gb/sec (4X HDR)"), "port-rate=reboot"),
    Case("one-flap", port("counters/link_downed", "8"), "port-downed=warn"),
    Case("two-flaps", port("counters/link_downed", "9"), FLAPS),
    Case("roce-flaps", write("sys/class/net/eth1/carrier_down_count", "3"), FLAPS, ROCE),
    Case("mlx5-tuned", write("sys/class/net/eth1/carrier_down_count", "9"), "port-downed=warn", MLX5_ROCE),
    Case("mlx5-flaps", port("counters/link_downed", "9"), FLAPS, MLX5_ROCE),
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
    Case("hung-state", steps(hang(f"{PORT.format(0)}/state"), DOWN), "port-down=reboot port-down=unknown port-downed=warn"),
    Case("never-up", steps(port("counters/link_downed", "99", card=2), hang(f"{PORT.format(2)}/counters/symbol_error")),
         before=lambda tree: tree.card(2, "1: DOWN", 10)),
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
    Case("fewer-than-peers", expected="nvlink-down=reset-gpu", before=gpus(*FABRIC, "links 1 17")),
    Case("no-bridge", before=gpus("links * 12", "links 2 0")),
    Case("no-fabric-manager", expected="nvlink-fabric=unknown", before=gpus("count 0 1", "fabric 0 1")),
    Case("never-joined", expected="nvlink-fabric=reboot", before=gpus(*FABRIC, "fabric 1 2")),
    Case("bad-route", gpus(*FABRIC, "mask 1 154"), "nvlink-fabric=reboot", gpus(*FABRIC)),
    Case("mask-unsupported", gpus(*FABRIC, "mask * 0"), before=gpus(*FABRIC)),
    Case("slowdown", gpus("throttle 1 8"), "gpu-slowdown=warn"),
    Case("mig", gpus(*FABRIC, "links 1 0", "mig 1"), before=gpus(*FABRIC)),
    Case("fabric-status", gpus(*FABRIC, "status 1 23"), "nvlink-fabric=reboot", gpus(*FABRIC)),
    Case("fabric-booting", expected="nvlink-fabric=hold", before=steps(gpus(*FABRIC, "fabric 1 2"), write("proc/uptime", "60.0 1.0"))),
    Case("fabric-degraded", gpus(*FABRIC, "mask 1 169"), "nvlink-degraded=warn", gpus(*FABRIC)),
    Case("power-brake", gpus("throttle 1 128"), "gpu-slowdown=warn"),
    Case("idle-or-capped", gpus("throttle * 5")),
    Case("narrow-link", steps(pci(GPU, "current_link_width", "8"), gpus("load 0 99")), "pcie-width=reboot"),
    Case("narrow-card", pci(address(1), "current_link_width", "8"), "pcie-width=reboot"),
    Case("narrow-slot", before=steps(pci(GPU, "current_link_width", "8"), pci(GPU, "../max_link_width", "8"))),
    Case("narrow-other", pci("0000:70:00.0", "current_link_width", "4"), before=lambda tree: tree.device("0000:70:00.0", "0x8086", "0x020000")),
    Case("guest-link", before=steps(pci(GPU, "current_link_width", "0"), pci(GPU, "aer_dev_fatal", ""), remove("sys/devices/system/edac"))),
    Case("slow-busy", steps(pci(GPU, "current_link_speed", "2.5 GT/s PCIe"), gpus("load 0 99")), "pcie-speed=warn"),
    Case("slow-idle", pci(GPU, "current_link_speed", "2.5 GT/s PCIe")),
    Case("aer-fatal", pci(address(1), "aer_dev_fatal", AER.format(2, "FATAL")), "pcie-fatal=hold"),
    Case("aer-correctable", pci(GPU, "aer_dev_correctable", AER.format(1000, "COR")), "pcie-errors=warn"),
    Case("aer-nonfatal", pci(GPU, "aer_dev_nonfatal", AER.format(100, "NONFATAL")), "pcie-errors=warn",
         pci(GPU, "aer_dev_nonfatal", AER.format(0, "NONFATAL"))),
    Case("within-limits", steps(pci(GPU, "aer_dev_correctable", AER.format(999, "COR")), write("sys/devices/system/edac/mc/mc0/ce_count", "509"))),
    Case("uncorrectable", write(UE_COUNT, "3"), "memory-uncorrectable=hold", write(UE_COUNT, "2")),
    Case("old-uncorrectable", before=write(UE_COUNT, "2")),
    Case("uncorrectable-logged", log("EDAC MC0: 1 UE memory read error on DIMM#0"), "memory-uncorrectable=replace"),
    Case("correctable", write("sys/devices/system/edac/mc/mc0/ce_count", "510"), "memory-correctable=warn"),
    Case("corrupted", write("proc/meminfo", "HardwareCorrupted: 8 kB"), "memory-warning=warn"),
    Case("machine-check", log("mce: [Hardware Error]: Machine check events logged"), "memory-warning=warn"),
    Case("drive-dead", write("sys/class/nvme/nvme0/state", "dead"), "nvme-down=reboot"),
    Case("drive-gone", remove("sys/class/nvme/nvme0"), "nvme-missing=reboot"),
    Case("drive-disabled", log("nvme nvme0: Disabling device after reset failure: -19"), "nvme-missing=reboot"),
    Case(
        "volume-disabled",
        log("nvme nvme1: Disabling device after reset failure: -19"),
        before=lambda tree: tree.drive(1, "Amazon Elastic Block Store"),
    ),
    Case("volume-detached", remove("sys/class/nvme/nvme1"), before=lambda tree: tree.drive(1, "Amazon Elastic Block Store")),
    Case("volume-attaching", expected="nvme-down=unknown", before=steps(
        lambda tree: tree.drive(1, "(efault)"), write("sys/class/nvme/nvme1/state", "connecting"),
    )),
    Case("remote-drive", write("sys/class/nvme/nvme1/state", "connecting"), before=lambda tree: tree.drive(1, transport="tcp")),
    Case("read-only", write("proc/self/mountinfo", ROOT_MOUNT + DATA_MOUNT.replace(" rw", " ro")), "read-only=reboot"),
    Case("read-only-logged", log("EXT4-fs (nvme0n1p2): Remounting filesystem read-only"), "read-only=reboot"),
    Case("shut-down", log("XFS (nvme0n1p2): Filesystem has been shut down due to log error (0x2)."), "read-only=reboot"),
    Case("card-fatal", log(f"{CARD}: poll_health:819:(pid 0): Fatal error 1 detected"), "kernel-log-error=hold"),
    Case("lockup", log("watchdog: BUG: soft lockup - CPU#3 stuck for 23s! [python3:77]"), "kernel-log-warning=warn"),
    Case("card-aer", log(f"{CARD}: AER: PCIe Bus Error: severity=Uncorrectable (Fatal), type=Inaccessible"), "kernel-log-error=hold"),
    Case("gpu-aer", log(f"pcieport 0000:00:01.0: DPC: containment event, status:0x1f05, ERR_FATAL received from {GPU}"), "kernel-log-error=hold"),
    Case("image-read-only", log("EXT4-fs (loop3): Remounting filesystem read-only")),
    Case("expectations", expected="mount-missing=hold nvme-missing=warn port-down=hold version=hold", pool="strict"),
    Case("expected-speeds", expected="nvlink-down=warn port-rate=warn", before=gpus(*FABRIC), pool="fast"),
    Case("clock-ahead", write("skew", "60"), "clock=warn"),
    Case("clock-behind", write("skew", "-60"), "clock=warn"),
    Case("clock-close", write("skew", "4")),
    *(Case(f"common-{number}", DOWN, "port-down=reboot port-downed=warn", pool="common") for number in range(3)),
    *(Case(f"alike-{number}", pool="alike") for number in range(4)),
    Case("alike-but-one", expected="port-down=hold", before=steps(DOWN, write("sys/class/dmi/id/bios_version", "0.9")), pool="alike"),
]
CUSTOM_CASES = [
    Case("check-warns", write("check", "exit 1"), "plain=warn", check="plain"),
    Case("check-fails", write("check", r"printf '\033[1;31mno scratch\033[0m\nmore'; exit 2"), "plain=hold", check="plain"),
    Case("check-unknown", write("check", "exit 3"), "plain=unknown", check="plain"),
    Case("check-killed", write("check", "kill -KILL $$"), "plain=unknown", check="plain"),
    Case("check-hangs", write("check", "sleep 60; exit 2"), "slow=unknown", check="slow"),
    Case("check-nonzero", write("check", "exit 1"), "nhc=reboot", check="nhc"),
    Case("check-booting", write("check", "exit 1"), "nhc=hold", write("proc/uptime", "60.0 1.0"), check="nhc"),
    Case("check-repaired", expected="rare=warn", before=write("check", "exit 1"), check="rare"),
    Case("check-busy", before=steps(gpus("busy 0 1"), write("check", "exit 2")), check="idle"),
    Case("check-socket", write("answer", "exit 2"), "plain=hold", serve_check, check="plain"),
]
CASES = PORT_CASES + OTHER_CASES + CUSTOM_CASES
# A group of its own, in which most clocks differ from the leader's.
SKEWED_CASES = [*(Case(f"skewed-{number}", write("skew", "60"), "clock=unknown") for number in range(2)), Case("not-skewed")]


def describe(node: dict[str, Any]) -> str:
    def action(one: dict[str, Any]) -> str:
        return "unknown" if one["unknown"] else {"advisory": "warn", "hold": "hold"}.get(one["class"], one["action"])

    return " ".join(sorted(f"{one['rule']}={action(one)}" for one in node["conditions"]))


def environment(tree: Tree) -> dict[str, str]:
    libraries = tree.folder.parent
    clock = {"LD_PRELOAD": str(libraries / "skewed_clock.so"), "NAVARCH_TEST_SKEW": str(tree.folder / "skew")}
    return {"LD_LIBRARY_PATH": str(libraries), "NAVARCH_TEST_GPUS": str(tree.folder / "gpus"), **clock}


class Group:
    """A replica with one agent for each case."""

    def __init__(self, programs: Programs, cases: list[Case]) -> None:
        self.replica = Replica(programs, POOLS, free_port(), more="health_check_interval: 5s")
        self.cases, self.trees = cases, {case.name: Tree(programs.folder.parent / case.name) for case in cases}
        wait_for("the pools", lambda: self.replica.query("pool get each"))
        for case in cases:
            tree = self.trees[case.name]
            case.before(tree)
            # The nodes of one instance type are each other's peers.
            flags = ["--node-id", case.name, "--pool", case.pool, "--instance-type", "t" if case.pool == "alike" else case.name, *tree.flags()]
            program = tree.folder / "socket" if (tree.folder / "socket").exists() else f"/bin/sh {tree.folder / 'check'}"
            flags += ["--check", f"{case.check}={program}"] if case.check else []
            flags += ["--diagnostic", "reset-gpu=/bin/true"] if case.name == "check-repaired" else []
            programs.start(case.name, [PROGRAM, "agent", "--server", self.replica.address, *flags], **environment(tree))

    def nodes(self) -> dict[str, dict[str, Any]]:
        return {node["node_id"]: node for node in self.replica.query("list") or []}

    def change(self) -> None:
        wait_for("the facts of every machine", lambda: sum(bool(node["machine_facts"]) for node in self.nodes().values()) == len(self.cases))
        for case in self.cases:
            case.change(self.trees[case.name])

    def differences(self) -> list[str]:
        actual = {name: describe(node) for name, node in self.nodes().items()}
        return [f"{case.name}: {actual.get(case.name)!r}, not {case.expected!r}" for case in self.cases if actual.get(case.name) != case.expected]

    def compare(self) -> None:
        wait_for("the expected conditions", lambda: not self.differences(), lambda: "\n".join(self.differences()))
        nodes = self.nodes()
        for case in self.cases:
            node, is_held = nodes[case.name], any(not one.endswith(("=warn", "=unknown")) for one in case.expected.split())
            assert ("UNHEALTHY" in node["status"].upper()) == is_held and not node["lost"], node
        print(f"ok       {len(self.cases)} machines have the expected conditions")


def check_reports(group: Group) -> None:
    replica, nodes = group.replica, group.nodes()
    minorities = [one for one in replica.query("versions --pool alike") if one["share"] != "all"]
    assert [(one["component"], one["version"], one["nodes"]) for one in minorities[1:]] == [("bios", "0.9", ["alike-but-one"])], minorities
    facts = {"driver": "550.54.15", "kernel": "6.8.0", "vbios": "96.00.74.00.01", "card_firmware": "28.39", "nvme_firmware": "E1"}
    assert {**facts, "nvlink_domain": f"01{'00' * 15}.7"}.items() <= nodes["healthy"]["machine_facts"].items(), nodes["healthy"]
    print("ok       navarch versions names the minority")
    assert [one["message"] for one in nodes["check-fails"]["conditions"]] == ["no scratch"], nodes["check-fails"]
    wait_for("the breaker of the pool", lambda: any(one["name"] == "common" and one["open"] for one in replica.query("breaker list")))
    print("ok       a port that fails on every node opens the pool's breaker")
    findings = replica.query("explain node five-flaps")["findings"]
    assert [one["text"] for one in findings if one["topic"] == "hold"] == ["unschedulable because of 2 conditions (port-flaps, port-flaps-daily), until they clear"], findings
    assert sum(one["text"].startswith("hold from") and "after the check's counter last rose" in one["text"] for one in findings) == 2, findings
    print("ok       navarch explain describes the holds of a counter")
    line = "command send fewer-than-peers run-diagnostic name=check-gpus --wait"
    done = subprocess.run([PROGRAM, "--server", replica.address, *line.split()], capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "GPU 1 has 17 of 18 NVLinks active" in done.stdout + done.stderr, done
    print("ok       check-gpus fails if an NVLink is down")


def check_agents(main: Programs, other: Programs) -> None:
    groups = [Group(main, CASES), Group(other, SKEWED_CASES)]
    for group in groups:
        group.change()
    # By then, each agent has read its counters again, so that a trap would have sprung.
    time.sleep(45)
    for group in groups:
        group.compare()
    group = groups[0]
    # The card returns under another name, and the clock is corrected.
    steps(rename_card, write("sys/class/infiniband/ibp81s0/ports/1/state", "4: ACTIVE"))(group.trees["port-held"])
    group.trees["clock-ahead"].write("skew", "0")
    check_reports(group)
    wait_for("the end of two conditions", lambda: [describe(group.nodes()[name]) for name in ("port-held", "clock-ahead")] == ["port-downed=warn", ""])
    print("ok       conditions end with their causes")
    group.trees["check-repaired"].write("check", "exit 0")
    line = "command send check-repaired run-diagnostic name=reset-gpu --wait"
    subprocess.run([PROGRAM, "--server", group.replica.address, *line.split()], capture_output=True, check=True)
    wait_for("the result of the custom check after the repair", lambda: not describe(group.nodes()["check-repaired"]))
    print("ok       a custom check runs again right after a repair")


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
    tree.write("check", "exit 2")
    assert run("--check", f"nvlink-errors=/bin/sh {tree.folder / 'check'}") == (2, ["nvlink-errors"]), "0.3.0 allowed this name, and held the node"
    assert run("--no-such-flag") == (3, [])
    assert run(*(f"--check=mine{number}=/bin/true" for number in range(33))) == (3, [])
    tree.write(UE_COUNT, "2")
    assert run() == (1, ["memory-uncorrectable"]), "errors of unknown age are a warning"
    tree.port("state", "4: ACTIVE")
    status, failed = run(*remembers)
    assert (status, failed[0]) == (2, "memory-uncorrectable"), "an increase is a fault"
    print("ok       navarch agent check has the exit codes of a monitoring plugin")


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        folder, here = pathlib.Path(name), pathlib.Path(__file__).parent
        for library, source in {"libnvidia-ml.so.1": "../group/nvml/library.c", "skewed_clock.so": "skewed_clock.c"}.items():
            subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / library, here / source], check=True)
        check_once(Tree(folder / "once"))
        with contextlib.ExitStack() as stack:
            both = [Programs(folder / group) for group in ("main", "other")]
            for programs in both:
                programs.folder.mkdir()
                stack.callback(programs.end)
            check_agents(*both)


if __name__ == "__main__":
    main()
