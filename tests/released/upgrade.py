#!/usr/bin/env python3
"""Checks that a build takes over the stored group of each release: it raises the feature level, and then repairs a fault.

    tests/released/upgrade.py target/debug/navarch

Prints one line per case, and exits with 1 if any failed.
"""

import argparse
import os
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

import verbs
from running import PORT, REPLICAS, Running, alone, call, records, report, unpack

HERE = Path(__file__).resolve().parent
OPERATING_LEVEL = 4
# The stored groups below that level.
OLD_LEVELS = {"2570083": 0, "0.2.0": 1, "0.3.0": 2, "0.4.0": 3, "0.4.1": 3, "draining-at-level-3": 3}
# The node that runs a job and has an unfinished drain in `draining-at-level-3`.
BUSY_NODE = "busy-0"


class Failure(Exception):
    """An expectation that was not met."""


class Group:
    """The replicas of a stored group, without their cloud."""

    def __init__(self, binary: Path, release: str, data: Path, processes: ExitStack) -> None:
        self.binary, self.release, self.data, self.processes = binary, release, data, processes
        self.replicas: dict[str, Running] = {}

    def start(self, *names: str) -> None:
        for name in names:
            self.replicas[name] = self.processes.enter_context(Running(self.binary, *alone(self.data, name)))

    def run(self, *arguments: str | Path) -> None:
        done = verbs.run(self.binary, "--server", f"127.0.0.1:{PORT}", *arguments)
        if done.returncode != 0:
            raise Failure(done.stderr)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        problems = self.replicas["r1"].wait_until_ok(lambda: [] if condition() else ["timed out"])
        if problems:
            raise Failure(f"{what}: {problems}")

    def backups(self) -> set[int]:
        """Returns the levels of the backups that were saved before a raise."""
        return {int(file.name.split("-")[1]) for file in self.data.rglob("level-*.snapshot")}

    def expect_raise(self) -> None:
        self.wait("a leader", lambda: call(PORT, "ReplicaService/GetLevel", {}).get("level", 0) >= OPERATING_LEVEL)
        if min(self.backups(), default=None) != OLD_LEVELS.get(self.release):
            raise Failure(f"there are backups of the levels {self.backups()}")

    def expect_repair(self) -> None:
        """Acts as the agent of a new node whose GPU needs a reset."""
        config = self.data / "with-pool.yaml"
        pool = "\npools:\n  new: {external: {}, mode: repair, health: {unhealthy_after: 1}}\n"
        config.write_text((self.data / "r1.yaml").read_text().replace("\npools:\n", pool))
        self.run("apply", "-f", config)
        # The stored nodes have no agents, and their silence would open the fleet's breaker.
        self.run("breaker", "override", "fleet", "--for", "1h", "--reason", "test")
        name = "faulty-0"
        register(name)
        report(name, "HEALTH_EVENT_TYPE_XID", xid_code="48")

        def resets() -> list[dict[str, Any]]:
            heartbeat(name, in_use=False)
            commands = records(call(PORT, "OperatorService/ListCommands", {"nodeId": name}))
            return [command for command in commands if command.get("parameters", {}).get("name") == "reset-gpu"]

        self.wait("the reset", resets)
        done = {"nodeId": name, "commandId": resets()[0]["commandId"], "result": "COMMAND_RESULT_SUCCEEDED"}
        call(PORT, "ControlPlaneService/AckCommand", done)

        def is_repaired() -> bool:
            heartbeat(name, in_use=False)
            passed = [{"checkName": check, "status": "HEALTH_STATUS_HEALTHY"} for check in ("boot", "nvml", "xid")]
            call(PORT, "ControlPlaneService/ReportHealth", {"nodeId": name, "results": passed})
            return bool(node(name)["status"] == "NODE_STATUS_ACTIVE")

        self.wait("the return to service", is_repaired)


def register(name: str) -> None:
    labels = {"pool": "new", "navarch.agent": "0.5.1", "navarch.repair": "reset-gpu", "navarch.gpu-processes": "true"}
    gpus = [{"index": index, "uuid": f"GPU-{name}-{index}"} for index in range(8)]
    request = {"nodeId": name, "provider": "racks", "zone": name, "gpus": gpus, "metadata": {"labels": labels}}
    call(PORT, "ControlPlaneService/RegisterNode", request)


def heartbeat(name: str, in_use: bool) -> None:
    call(PORT, "ControlPlaneService/Heartbeat", {"nodeId": name, "gpuProcesses": {"inUse": in_use}})


def node(name: str) -> dict[str, Any]:
    found: dict[str, Any] = call(PORT, "ControlPlaneService/GetNode", {"nodeId": name})["node"]
    return found


@contextmanager
def crash_point(folder: Path, name: str) -> Iterator[None]:
    """Makes the first of the replicas that are started meanwhile kill itself at this point."""
    (folder / f"{name}.armed").touch()
    os.environ["NAVARCH_CRASH_POINTS"] = str(folder)
    try:
        yield
    finally:
        del os.environ["NAVARCH_CRASH_POINTS"]


def whole_group(group: Group) -> None:
    group.start(*REPLICAS)
    group.expect_raise()


def one_dead_replica(group: Group) -> None:
    group.start("r1", "r2")
    group.expect_raise()


def leader_killed_between_two_raises(group: Group) -> None:
    with crash_point(group.data, "level.SetLevel.after"):
        group.start(*REPLICAS)

    def killed() -> list[str]:
        return [name for name, replica in group.replicas.items() if replica.process.poll() is not None]

    # Waiting ends early, with a problem, if r1 is the one that dies.
    group.replicas["r1"].wait_until_ok(lambda: [] if killed() else ["alive"])
    if len(killed()) != 1:
        raise Failure(f"expected one killed leader, but found {killed()}")
    group.start(*killed())
    group.expect_raise()
    if group.backups() != {0, 1}:
        raise Failure(f"the next leader did not continue at level 1: {group.backups()}")


def drain_in_progress(group: Group) -> None:
    whole_group(group)
    for _ in range(3):
        heartbeat(BUSY_NODE, in_use=True)
    busy = node(BUSY_NODE)
    if busy["status"] != "NODE_STATUS_DRAINING" or busy.get("drained"):
        raise Failure(f"the drain no longer waits for its job: {busy}")

    def is_drained() -> bool:
        heartbeat(BUSY_NODE, in_use=False)
        return bool(node(BUSY_NODE).get("drained"))

    group.wait("the end of the drain", is_drained)


def restored_snapshot(group: Group) -> None:
    (group.data / "r1").rename(group.data / "lost")
    target = alone(group.data, "r1")[1:]
    snapshot = HERE / group.release / "fleet.snapshot"
    done = verbs.run(group.binary, "snapshot", "restore", *target, "--yes-take-over", snapshot)
    if done.returncode != 0:
        raise Failure(done.stderr)
    group.start("r1")
    group.expect_raise()


def passes(binary: Path, release: str, case: Callable[[Group], None]) -> bool:
    title = f"{release}: {case.__name__.replace('_', ' ')}"
    with tempfile.TemporaryDirectory(prefix="navarch-upgrade-") as scratch, ExitStack() as processes:
        group = Group(binary, release, Path(scratch, "data"), processes)
        unpack(HERE / release / "data.tar.gz", group.data)
        try:
            case(group)
            # A restored fleet repairs nothing until an operator has compared it with its cloud.
            if case is not restored_snapshot:
                group.expect_repair()
        except (Failure, OSError) as error:
            print(f"FAILED   {title}\n    {error}", flush=True)
            return False
    print(f"ok       {title}", flush=True)
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("binary", type=Path, help="the binary to check")
    binary = parser.parse_args().binary.resolve()
    cases = [(path.parent.name, whole_group) for path in sorted(HERE.glob("*/data.tar.gz"))]
    cases += [
        ("2570083", leader_killed_between_two_raises),
        ("0.2.0", one_dead_replica),
        ("0.3.0", restored_snapshot),
        ("draining-at-level-3", drain_in_progress),
    ]
    results = [passes(binary, release, case) for release, case in cases]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
