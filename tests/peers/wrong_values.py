#!/usr/bin/env python3
"""Follows a node that sometimes computes wrong values out of service and back, and runs the PyTorch check on GPUs that cannot start."""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

from programs import PROGRAM, Programs, Replica, free_port, kill, wait_for

HERE = pathlib.Path(__file__).resolve().parent
NODES, BAD = ["n1", "n2", "n3", "n4"], "n2"
POOLS = """providers: {c: {type: fake}}
pools: {p: {provider: c, instance_type: t, max_nodes: 4, health: {repair: [reboot]}, active_checks: {sum: {nodes: 1}}}}
"""
# Each run takes its number of wrong values from the first line of a file, and removes that line.
CHECK = 'read -r wrong < "$1"; sed -i 1d "$1"; echo "{\\"busbw\\": 480, \\"wrong\\": ${wrong:-0}}"\n'


def start_agent(programs: Programs, replica: Replica, name: str) -> None:
    plan = programs.folder / name
    plan.touch()
    agent = f"agent --server {replica.address} --node-id {name} --pool p --fake-gpus 0".split()
    diagnostics = ["--diagnostic", f"sum=/bin/sh {programs.folder}/check {plan}", "--diagnostic", f"reboot=/bin/touch {programs.folder}/rebooted"]
    programs.start(name, [PROGRAM, *agent, *diagnostics])


def wrong_values(programs: Programs) -> None:
    (programs.folder / "check").write_text(CHECK)
    replica = Replica(programs, POOLS, free_port(), more="health_check_interval: 1s, heartbeat_timeout: 10m")
    wait_for("the pool", lambda: replica.query("pool get p"))
    for name in NODES:
        start_agent(programs, replica, name)

    def active() -> list[Any]:
        return [node["node_id"] for node in replica.query("list") or [] if node["status"] == "NODE_STATUS_ACTIVE"]

    def sweep(plan: str, code: int, text: str) -> None:
        wait_for("all nodes to be in service", lambda: active() == NODES)
        (programs.folder / BAD).write_text("".join(f"{wrong}\n" for wrong in plan))
        command = [PROGRAM, "--server", replica.address, "--timeout", "5m", "check", "run", "--pool", "p"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == code and text in done.stdout + done.stderr, done

    sweep("101", 1, f"wrong values of unknown cause on {BAD}")
    assert [one["node_id"] for one in replica.query("node suspects")] == [BAD]
    print("ok       wrong values in two runs make a node a suspect, and fail `check run`")

    kill(replica.process)
    replica.process = programs.start("restarted", [PROGRAM, "server", "--config", str(programs.folder / "replica.yaml")])
    sweep("001", 1, f"found 1 faulty node: {BAD}")
    wait_for("the problem", lambda: "fix it and uncordon it" in str(replica.query("status")))
    assert BAD not in active() and not (programs.folder / "rebooted").exists()
    print("ok       a restarted leader counts the third run, and no reboot returns the node to service")

    assert replica.query(f"uncordon {BAD} --clear-faults")
    sweep("", 0, "4 passed")
    assert replica.query("node suspects") == []
    print("ok       `uncordon --clear-faults` returns the node with a clean record")


def cuda_errors(folder: pathlib.Path) -> None:
    """Both nodes of a pair must fail, because a run has no result if one of them could not run."""
    command = [sys.executable, "-B", str(HERE / "failing_torch.py"), str(HERE.parents[1] / "deploy/checks/torch-all-reduce.py"), "--wait", "20"]
    for error, code in (
        ("uncorrectable ECC error encountered", 1),
        ("uncorrectable NVLink error detected during the execution", 1),
        ("out of memory", 75),
        ("CUDA driver version is insufficient for CUDA runtime version", 75),
    ):
        for broken in "01":
            shared = {**os.environ, "NAVARCH_PEERS": "127.0.0.1,127.0.0.1", "NAVARCH_PORT": "1", "STORE": tempfile.mkdtemp(dir=folder)}
            environments = [{**shared, "NAVARCH_RANK": rank, "CUDA_ERROR": error if rank == broken else ""} for rank in "01"]
            pair = [subprocess.Popen(command, env=one, stderr=subprocess.PIPE, text=True) for one in environments]
            ends = [(one.communicate()[1], one.returncode) for one in pair]
            assert all(status == code and f"rank {broken} cannot start" in text and error in text for text, status in ends), ends
    print("ok       a hardware error while CUDA starts fails the run, and other errors do not")


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        programs = Programs(pathlib.Path(folder))
        try:
            with programs.logs_on_failure():
                cuda_errors(programs.folder)
                wrong_values(programs)
        finally:
            programs.end()


if __name__ == "__main__":
    main()
