#!/usr/bin/env python3
"""Finds a slow link with active checks: three replicas and eight agents in network namespaces of their own, with links that
`tc` limits. One link is much slower. The leader is killed during the search.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/active_checks.py [--torch PYTHON | --install-torch]
"""

from __future__ import annotations

import argparse
import datetime
import fcntl
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

import programs as shared
from programs import PROGRAM, Programs, kill, wait_for

EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "deploy/checks"
# All processes of the test end with the first one in the namespaces.
NAMESPACES = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
SUBNET = "10.77.0"
REPLICAS = {"r1": 1, "r2": 2, "r3": 3}
SERVERS = ",".join(f"https://{SUBNET}.1:{7000 + number}" for number in REPLICAS.values())
NODES, SLOW = [f"n{number}" for number in range(1, 9)], "n6"
# In bytes per second. The rates are so low that the links limit the measurements even on a busy machine.
RATE, SLOW_RATE = 1_000_000, 400_000
POOLS = """providers: {c: {type: fake}}
pools:
  p:
    provider: c
    instance_type: t
    max_nodes: 8
    health: {repair: [reboot]}
    active_checks: {link: {nodes: 2, timeout: 8m, when: [repair]}}
"""


def run(line: str) -> None:
    subprocess.run(line.split(), check=True)


def limit(action: str, rate: int) -> str:
    """Returns the command that limits a node's link. The queue holds a whole message, so that no packet is lost."""
    return f"{shutil.which('tc')} qdisc {action} dev eth0 root tbf rate {rate}bps burst 8kb limit 4mb"


def query(line: str) -> Any:
    command = [PROGRAM, "--server", SERVERS, "-o", "json", *line.split()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return json.loads(done.stdout) if done.returncode == 0 else None


def state_of_group() -> str:
    lines = ("status", "list", "check list", "check status -o wide", f"explain node {SLOW}")
    commands = ([PROGRAM, "--server", SERVERS, *line.split()] for line in lines)
    return "\n".join(subprocess.run(one, capture_output=True, text=True, check=False).stdout for one in commands)


def start_replica(programs: Programs, name: str) -> subprocess.Popen[bytes]:
    peers = [{"name": one, "address": f"127.0.0.1:{7100 + number}"} for one, number in REPLICAS.items()]
    file = programs.folder / f"{name}.yaml"
    # The timeouts are long, so that a busy machine loses no node and causes no further election.
    file.write_text(
        f"server: {{address: '{SUBNET}.1:{7000 + REPLICAS[name]}', heartbeat_interval: 1s, heartbeat_timeout: 10m, "
        f"health_check_interval: 2s, tls: {{cert: tls/{SUBNET}.1.pem, key: tls/{SUBNET}.1-key.pem}}}}\n"
        f"cluster: {{replica: {name}, data_dir: {name}, peer_address: '127.0.0.1:{7100 + REPLICAS[name]}', "
        f"initial_replicas: {json.dumps(peers)}, timings: {{heartbeat: 250ms, election_min: 2s, election_max: 3s}}}}\n{POOLS}"
    )
    return programs.start(name, [PROGRAM, "server", "--config", str(file)])


class Machine:
    """A network namespace with an agent. Its reboot program lifts the link's limit, and leaves the restart to the test."""

    def __init__(self, programs: Programs, name: str, check: str) -> None:
        self.programs, self.name, self.check, self.boots = programs, name, check, 0
        self.folder = programs.folder / name
        (self.folder / "proc/sys/kernel/random").mkdir(parents=True)
        (self.folder / "proc/sys/kernel/hostname").write_text(f"host-{name}\n")
        self.reboot_request = self.folder / "reboot-request"
        (self.folder / "reboot").write_text(f"{limit('change', RATE)} && touch {self.reboot_request}\n")
        run(f"ip netns add {name}")
        run(f"ip link add {name} master switch up type veth peer name eth0 netns {name}")
        for line in (f"address add {SUBNET}.{11 + NODES.index(name)}/24 dev eth0", "link set eth0 up", "link set lo up"):
            run(f"ip -n {name} {line}")
        run(f"ip netns exec {name} {limit('add', SLOW_RATE if name == SLOW else RATE)}")
        self.agent = self.boot()

    def boot(self) -> subprocess.Popen[bytes]:
        self.boots += 1
        (self.folder / "proc/sys/kernel/random/boot_id").write_text(f"{self.name}-{self.boots}\n")
        (self.folder / "proc/uptime").write_text("0.10 0.10\n")
        agent = f"agent --server {SERVERS} --node-id {self.name} --pool p --provider basalt --fake-gpus 0".split()
        agent += ["--proc-dir", str(self.folder / "proc"), "--state-dir", str(self.folder / "state")]
        agent += ["--diagnostic", f"link={self.check}", "--diagnostic", f"reboot=/bin/sh {self.folder}/reboot"]
        return self.programs.start(f"{self.name}-{self.boots}", ["ip", "netns", "exec", self.name, PROGRAM, *agent])

    def restart(self) -> None:
        kill(self.agent)
        self.agent = self.boot()


def verdicts(sweep: Any) -> dict[str, str]:
    return {node["node_id"]: node["verdict"].removeprefix("CHECK_VERDICT_") for node in sweep["nodes"]}


def all_are_active() -> bool:
    return [node["status"] for node in query("list") or []] == ["NODE_STATUS_ACTIVE"] * len(NODES)


def search(programs: Programs, replicas: dict[str, subprocess.Popen[bytes]]) -> None:
    report, output = programs.folder / "report.html", programs.folder / "sweep.json"
    command = [PROGRAM, "--server", SERVERS, "-o", "json", "check", "run", "--pool", "p", "--report", str(report)]
    with output.open("wb") as stdout:
        waiting = programs.spawn("check-run", command, os.environ, stdout=stdout)

    def leader_in_round_two() -> str | None:
        assert waiting.poll() is None, f"`check run` ended before the second round\n{state_of_group()}"
        runs = (query("check status check-1") or {}).get("runs", [])
        if not any(one["round"] >= 2 and one["state"] == "CHECK_RUN_STATE_RUNNING" for one in runs):
            return None
        return next((one["name"] for one in query("replica list") or [] if one["role"] == "leader"), None)

    replicas[wait_for("the second round", leader_in_round_two, state_of_group)].kill()
    killed_at = datetime.datetime.now(datetime.UTC)
    wait_for("the end of `check run`", lambda: waiting.poll() is not None, state_of_group)

    sweep, errors = json.loads(output.read_text()), (programs.folder / "check-run.log").read_text()
    assert waiting.returncode == 1 and f"found 1 faulty node: {SLOW}" in errors, errors
    assert verdicts(sweep) == {name: "FAULTY" if name == SLOW else "PASSED" for name in NODES}, sweep
    assert datetime.datetime.fromisoformat(sweep["finished_at"]) > killed_at, "the search ended before the leader was killed"
    own = [one for one in sweep["runs"] if SLOW in one["node_ids"] and one["state"] != "CHECK_RUN_STATE_NO_RESULT"]
    assert [(one["round"], one["state"]) for one in own] == [(number, "CHECK_RUN_STATE_SLOW") for number in (1, 2, 3)], own
    partners = {name for one in own for name in one["node_ids"]} - {SLOW}
    assert len(partners) == 3, own
    print(f"ok       {SLOW} is found in three rounds, although the leader was killed")

    faulty = report.read_text().partition("Faulty nodes")[2].partition("Nodes that passed")[0]
    assert all(f"<td>{cell}</td>" in faulty for cell in ("basalt", f"host-{SLOW}", *partners)), faulty
    print("ok       the report names its host and its partners")


def repair(machines: dict[str, Machine]) -> None:
    wait_for("the reboot", machines[SLOW].reboot_request.exists, state_of_group)
    machines[SLOW].restart()

    def passed_again() -> Any:
        sweeps = [one for one in query("check list") or [] if one["trigger"] == "SWEEP_TRIGGER_REPAIR"]
        nodes = [node for sweep in sweeps for node in sweep["nodes"] if node["node_id"] == SLOW]
        return next((node for node in nodes if node["verdict"] == "CHECK_VERDICT_PASSED"), None)

    measured = wait_for("the check after the repair", passed_again, state_of_group)["measurement"]["bytes_per_second"]
    assert SLOW_RATE * 1.2 < measured < RATE * 1.2, measured
    wait_for("all nodes to be in service", all_are_active, state_of_group)
    assert [name for name, machine in machines.items() if machine.reboot_request.exists()] == [SLOW]
    print(f"ok       {SLOW} is rebooted and passes with {measured / 1e6:.2f} MB/s, and no other node is repaired")


def interrupt(programs: Programs) -> None:
    waiting = programs.start("interrupted", [PROGRAM, "--server", SERVERS, "check", "run", "--pool", "p", "--for", "1h"])
    log = programs.folder / "interrupted.log"
    name = wait_for("the burn-in", lambda: "has started" in log.read_text() and log.read_text().split()[0], log.read_text)
    waiting.send_signal(signal.SIGINT)
    assert waiting.wait() == 130 and f"{name} continues" in log.read_text(), log.read_text()
    assert query(f"check cancel {name}")["state"] == "SWEEP_STATE_CANCELED"
    wait_for("the release of all nodes", all_are_active, state_of_group)
    print("ok       Ctrl-C leaves a burn-in running, and `check cancel` releases its nodes")


def example(command: list[str], rank: int, peers: str = "127.0.0.1,127.0.0.1", **more: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": os.environ["PATH"], "NAVARCH_RANK": str(rank), "NAVARCH_PEERS": peers, "NAVARCH_PORT": "7200", **more}
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def examples_that_cannot_run(program: list[str]) -> None:
    for rank in (0, 1):
        alone = example([*program, "--wait", "1"], rank)
        assert alone.returncode == 75, alone
    with socket.create_server(("", 7200)):
        busy = example([*program, "--wait", "1"], 0)
    assert busy.returncode == 75 and "in use" in busy.stderr, busy
    without_torch = example([sys.executable, "-S", str(EXAMPLES / "torch-all-reduce.py")], 0)
    assert without_torch.returncode == 78 and "cannot import PyTorch" in without_torch.stderr, without_torch
    print("ok       a missing partner, a busy port and a missing library are no failures")


def nccl_wrapper(folder: pathlib.Path) -> None:
    """Runs the wrapper with scripts in place of the programs that need GPUs."""
    folder.mkdir()
    for name, script in {
        "nvidia-smi": "printf 'GPU 0: a\\nGPU 1: b\\n'",
        "mpirun": 'echo "mpirun $*"; exit "${SSH_ERROR:-0}"',
        "perf": '[ "$1" = --help ] || { echo "perf $*"; exit "${PERF_ERROR:-0}"; }',
    }.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    wrapper, path = [str(EXAMPLES / "nccl-all-reduce.sh"), str(folder / "perf")], f"{folder}:{os.environ['PATH']}"
    for rank, peers, more, code, texts in (
        (0, "a,b", {"NCCL_ALGO": "ring"}, 0, ["-np 4 -H a:2,b:2", "-x NCCL_ALGO", "--ngpus 1"]),
        (1, "a,b", {"SSH_ERROR": "255"}, 0, []),
        (0, "a,b", {"SSH_ERROR": "255"}, 75, []),
        (0, "a", {"PERF_ERROR": "7"}, 1, ["--ngpus 2"]),
    ):
        done = example(wrapper, rank, peers, PATH=path, **more)
        assert done.returncode == code and all(text in done.stdout for text in texts), done
    print("ok       the wrapper of nccl-tests distinguishes a failed run from one that cannot start")


def check(programs: Programs, torch: str | None) -> None:
    run("mount -t tmpfs run /run")
    for line in ("link set lo up", "link add switch address 02:00:00:00:00:01 up type bridge", f"address add {SUBNET}.1/24 dev switch"):
        run(f"ip {line}")
    if torch:
        # Eight processes import PyTorch at the same time.
        shared.LIMIT = 600
        program, options = [torch, str(EXAMPLES / "torch-all-reduce.py")], "--gloo --size 1000000 --repeat 4 --wait 300"
    else:
        program, options = [sys.executable, str(EXAMPLES / "tcp-exchange.py")], "--size 400000 --repeat 3"
    run(f"{PROGRAM} tls init {programs.folder}/tls --hosts {SUBNET}.1")
    os.environ.update(NAVARCH_CA_FILE=f"{programs.folder}/tls/ca.pem", NAVARCH_AUTH_TOKEN="a-token-of-operators", NAVARCH_AGENT_TOKEN="a-token-of-all-agents")
    replicas = {name: start_replica(programs, name) for name in REPLICAS}
    examples_that_cannot_run(program)
    nccl_wrapper(programs.folder / "stand-ins")
    wait_for("the pool", lambda: query("pool get p"))
    machines = {name: Machine(programs, name, " ".join([*program, options])) for name in NODES}
    wait_for("the nodes", all_are_active, state_of_group)
    search(programs, replicas)
    repair(machines)
    interrupt(programs)


def install_torch() -> str | None:
    """Returns a Python with conda-forge's pytorch-cpu, which takes 2 GB in the cache of tests/cache.sh."""
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "navarch"
    cache.mkdir(parents=True, exist_ok=True)
    prefix = cache / "pytorch"
    with (cache / "pytorch.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / "installed").exists():
            shutil.rmtree(prefix, ignore_errors=True)
            create = ["micromamba", "create", "--yes", "--quiet", "--prefix", str(prefix), "--channel", "conda-forge", "pytorch-cpu=2"]
            if not shutil.which("micromamba") or subprocess.run(create, stdout=subprocess.DEVNULL, check=False).returncode != 0:
                return None
            (prefix / "installed").touch()
    return str(prefix / "bin/python")


def has_namespaces() -> bool:
    probe = f"ip link add switch type bridge && ip link add eth0 type veth peer name other && {limit('add', RATE)}"
    return os.getuid() == 0 and subprocess.run([*NAMESPACES, "sh", "-c", probe], check=False).returncode == 0


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n\n")[0])
    parser.add_argument("--torch", metavar="PYTHON", help="measure with PyTorch's gloo in this Python, instead of plain TCP")
    parser.add_argument("--install-torch", action="store_true", help="the same, with a PyTorch that micromamba installs")
    parser.add_argument("--inside", type=pathlib.Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside:
        started = time.monotonic()
        programs = Programs(arguments.inside)
        with programs.logs_on_failure():
            check(programs, arguments.torch)
        print(f"took {time.monotonic() - started:.0f} s")
        return
    torch = install_torch() if arguments.install_torch else arguments.torch
    if not has_namespaces():
        print("SKIPPED: active checks over real links need root, namespaces, and `ip` and `tc` with bridge, veth and tbf")
    elif arguments.install_torch and not torch:
        print("SKIPPED: cannot install pytorch-cpu from conda-forge, which needs micromamba")
    else:
        flags = ["--torch", os.path.abspath(shutil.which(torch) or torch)] if torch else []
        with tempfile.TemporaryDirectory() as folder:
            sys.exit(subprocess.run([*NAMESPACES, sys.executable, "-u", __file__, "--inside", folder, *flags], check=False).returncode)


if __name__ == "__main__":
    main()
