#!/usr/bin/env python3
"""Checks fans and power supplies with real ipmitool and a simulated BMC: directly, through the repair helper, and while the BMC hangs."""

from __future__ import annotations

import dataclasses
import json
import os
import pathlib
import socketserver
import subprocess
import sys
import threading
from typing import Any

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

from bmc import (
    AVAILABILITY,
    FAN,
    MEMORY,
    POWER_UNIT,
    PREDICTIVE,
    PRESENCE,
    REDUNDANCY,
    SEVERITY,
    SPECIFIC,
    SUPPLY,
    TEMPERATURE,
    THRESHOLD,
    Bmc,
    Sensor,
)
from machine_checks import describe
from machine_tree import Tree
from programs import PROGRAM, Programs, Replica, free_port, frozen, kill, wait_for

HELPER = pathlib.Path(__file__).resolve().parents[2] / "deploy/systemd/navarch-repair"
# No fan or power supply has a problem. Fan 4 and the third power supply are not installed.
HEALTHY = [
    Sensor("Rotor 1", (7, 1), FAN, THRESHOLD, 90),
    Sensor("Fan 2", (7, 2), FAN, AVAILABILITY, 1),
    Sensor("Fan 3 Health", (29, 3), FAN, SEVERITY, 1),
    Sensor("Fan 3 Wear", (29, 3), FAN, PREDICTIVE, 1),
    Sensor("Fan 4", (29, 4), FAN, THRESHOLD, None),
    Sensor("Fan 4 Slot", (29, 4), FAN, PRESENCE, 1),
    Sensor("Fans", (7, 1), FAN, REDUNDANCY, 1),
    Sensor("Status", (10, 1), SUPPLY, SPECIFIC, 1),
    Sensor("Input 1", (10, 1), SUPPLY, THRESHOLD, 80),
    Sensor("Standby", (10, 2), SUPPLY, SPECIFIC, 0x81),
    Sensor("Bay 3", (10, 3), SUPPLY, SPECIFIC, 0),
    Sensor("Input 3", (10, 3), SUPPLY, THRESHOLD, 0),
    Sensor("Unit", (21, 1), POWER_UNIT, SPECIFIC, 0),
    Sensor("PS Redundancy", (7, 1), SUPPLY, REDUNDANCY, 1),
    Sensor("Mirror", (32, 1), MEMORY, REDUNDANCY, 2),
    Sensor("Inlet", (7, 1), TEMPERATURE, THRESHOLD, 4),
]
# A sensor, the values that are faults, and the check that reports them.
FAULTS = [
    ("Rotor 1", [8, 4, 1, 0], "fan-fault"),
    ("Fan 2", [1 << 6, 1 << 8], "fan-fault"),
    ("Fan 3 Health", [1 << bit for bit in range(1, 7)], "fan-fault"),
    ("Fan 3 Wear", [2], "fan-fault"),
    ("Status", [1 | 1 << bit for bit in range(1, 7)], "power-supply-fault"),
    ("Input 1", [0], "power-supply-fault"),
    ("Unit", [1 << 4, 1 << 6], "power-supply-fault"),
    ("Fans", [2], "redundancy-lost"),
    ("PS Redundancy", [1 << bit for bit in range(1, 8)], "redundancy-lost"),
]
POOLS = """providers: {c: {type: fake}}
pools:
  p: {provider: c, instance_type: t, max_nodes: 9, health: {auto_replace: false, checks: {fan-fault: {action: hold}}}}
"""


def change(bmc: Bmc, values: dict[str, int]) -> None:
    kill(bmc.process)
    bmc.start([dataclasses.replace(one, value=values.get(one.name, one.value)) for one in HEALTHY])


def path_with(bmc: Bmc) -> str:
    return f"{bmc.folder}:{os.environ['PATH']}"


def serve_helper(bmc: Bmc) -> str:
    """Starts the packaged helper for each connection, as systemd does, and returns the socket's path."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            subprocess.run(["/bin/sh", HELPER], stdin=self.request, stdout=self.request, env={"PATH": path_with(bmc)}, check=False)

    path = str(bmc.folder / "socket")
    threading.Thread(target=socketserver.UnixStreamServer(path, Handler).serve_forever, daemon=True).start()
    return path


def coverage(report: dict[str, Any], source: str = "bmc") -> str:
    return next((f"{one['state']}: {one.get('reason', '')}" for one in report.get("coverage", []) if one["source"] == source), "")


def check(tree: Tree, *flags: str, path: str = "", source: str = "bmc") -> tuple[int, list[str], str]:
    """Returns the exit code of `agent check`, its warnings and the coverage of a source."""
    command = [os.path.abspath(PROGRAM), "agent", "check", "-o", "json", "--fake-gpus", "1", *tree.flags(), *flags]
    done = subprocess.run(command, env={"PATH": path}, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    return done.returncode, [one["check"] for one in report["checks"] if one["status"] == "warning"], coverage(report, source)


def expect(found: tuple[int, list[str], str], code: int, *warnings: str, covered: str = "watched") -> None:
    assert found[:2] == (code, list(warnings)) and covered in found[2], found


def check_detection(tree: Tree, bmc: Bmc) -> None:
    if os.path.exists("/run/navarch-repair.socket"):
        print("SKIPPED: the agent would detect this machine's repair helper")
        return
    expect(check(tree, path=path_with(bmc)), 0, covered="absent")
    tree.write("sys/firmware/dmi/entries/38-0/type", "38")
    expect(check(tree, path=path_with(bmc)), 3, covered="load the kernel modules")
    tree.write("sys/class/ipmi/ipmi0/dev", "240:0")
    expect(check(tree, path=path_with(bmc)), 0)
    expect(check(tree), 3, covered="neither ipmitool nor")
    expect(check(tree, "--ipmitool", "none"), 0, covered="off: --ipmitool")
    print("ok       a BMC is detected, and is a blind spot without its driver or ipmitool")


def check_faults(tree: Tree, bmc: Bmc) -> None:
    flags = ("--ipmitool", serve_helper(bmc))
    remembers = (*flags, "--state-dir", str(tree.folder / "state"))
    expect(check(tree, *remembers), 0)
    change(bmc, {"Standby": 0})
    expect(check(tree, *flags), 0)
    expect(check(tree, *remembers), 1, "power-supply-fault")
    print("ok       an empty slot is a problem only if its part was there")
    for name, values, expected in FAULTS:
        for value in values:
            change(bmc, {name: value})
            found = check(tree, *flags)
            assert found[:2] == (1, [expected]), f"{found}\n{bmc.sdr('elist')}"
    print(f"ok       {sum(len(values) for _, values, _ in FAULTS)} faults each raise their warning and no other")
    kill(bmc.process)
    expect(check(tree, *flags), 3, covered="unreadable")
    print("ok       a BMC that is down is a blind spot")
    # The simulator denies writes to this user, so `sdr elist` would fail.
    bmc.start([])
    for way in (flags, ("--ipmitool", str(bmc.ipmitool))):
        expect(check(tree, *way), 0, covered="absent")
    print("ok       nothing is written to a BMC without records")


def check_hwmon(tree: Tree) -> None:
    for name, text in {"name": "board", "fan1_input": "300", "fan1_min": "900", "fan1_alarm": "1"}.items():
        tree.write(f"sys/class/hwmon/hwmon0/{name}", text)
    expect(check(tree, source="hwmon"), 1, "fan-fault")
    tree.hang("sys/class/hwmon/hwmon0/fan1_alarm")
    expect(check(tree, source="hwmon"), 3, covered="does not respond")
    print("ok       hwmon reports a slow fan, and is a blind spot if it hangs")


def check_agents(programs: Programs) -> None:
    replica = Replica(programs, POOLS, free_port(), more="health_check_interval: 2s")
    wait_for("the pool", lambda: replica.query("pool get p"))

    def start(name: str, ipmitool: str) -> Tree:
        tree = Tree(programs.folder / name)
        flags = ["--node-id", name, "--pool", "p", "--fake-gpus", "1", "--ipmitool", ipmitool, *tree.flags()]
        programs.start(name, [PROGRAM, "agent", "--server", replica.address, *flags])
        return tree

    def node(name: str) -> Any:
        return wait_for(name, lambda: replica.query(f"get {name}"))

    broken, slow = Bmc(programs, "broken", HEALTHY), Bmc(programs, "slow", HEALTHY)
    change(broken, {"Rotor 1": 4, "PS Redundancy": 2})
    start("broken", serve_helper(broken))
    with frozen(slow.process):
        # With these retries, ipmitool waits for longer than the agent does.
        tree = start("slow", f"{slow.ipmitool} -N 5 -R 100")
        threads = pathlib.Path(f"/proc/{programs.started[-1].pid}/task")

        def children() -> str:
            return subprocess.run(["cat", *threads.glob("*/children")], capture_output=True, text=True, check=False).stdout

        reader = wait_for("ipmitool to start", children)
        tree.port("state", "1: DOWN")
        wait_for("the port's hold", lambda: "port-down=hold" in describe(node("slow")))
        assert children() == reader and "watched" not in coverage(node("slow")), node("slow")
    print("ok       a port's fault is reported while ipmitool waits for the BMC")
    wait_for("the conditions", lambda: describe(node("broken")) == "fan-fault=hold redundancy-lost=warn", lambda: str(node("broken")))
    assert "watched" in coverage(node("broken")), node("broken")
    print("ok       a running agent applies its pool's actions to the BMC's sensors")


def main() -> None:
    with Programs.temporary() as programs, programs.logs_on_failure():
        bmc = Bmc(programs, "once", HEALTHY)
        check_detection(Tree(programs.folder / "detection"), bmc)
        check_faults(Tree(programs.folder / "faults"), bmc)
        check_hwmon(Tree(programs.folder / "hwmon"))
        check_agents(programs)


if __name__ == "__main__":
    main()
