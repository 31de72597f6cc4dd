"""Navarch's side of schedulers.py: three replicas, the fake cloud, and an agent for each machine."""

from __future__ import annotations

import json
import os
import re
import subprocess
import urllib.request
from typing import Any, Protocol

import yaml
from programs import PROGRAM, Programs, wait_for

from cluster import ROOT

POOL = "training"
REPLICAS = ("r1", "r2", "r3")


class Scheduler(Protocol):
    """A scheduler as its users and administrators see it. Nodes are identified by machine ID."""

    page: str
    """The page under docs/ that has the configuration."""

    def begin(self) -> dict[str, str]:
        """Starts an empty cluster. Returns the addresses and paths to replace in the page's configuration."""

    def end(self) -> None:
        """Stops the processes that `Programs` does not track."""

    def join(self, machine: str, cordoned: bool) -> None:
        """Adds the node of a machine that has booted."""

    def power_off(self, machine: str) -> None:
        """Stops everything on the machine without notifying the scheduler."""

    def submit(self, job: str) -> None:
        """Submits a job for 8 GPUs, which runs until `finish`."""

    def running(self) -> dict[str, str]:
        """Maps each running job to its machine."""

    def finish(self, job: str) -> None:
        """Lets a job complete successfully."""

    def succeeded(self) -> set[str]:
        """Returns the jobs that started exactly once and succeeded."""

    def drains(self) -> dict[str, str]:
        """Maps each node to its drain reason, which is empty if the node is schedulable."""

    def drain(self, machine: str, reason: str) -> None:
        """Drains a node as an administrator does."""

    def resume(self, machine: str) -> None:
        """Cancels any drain of a node as an administrator would."""

    def shows_fault(self, machine: str) -> bool:
        """Returns true if the node is drained and shows XID 79."""

    def freeze(self, frozen: bool) -> None:
        """Freezes or unfreezes the scheduler. While frozen, it accepts connections but does not respond."""


def block(page: str, language: str) -> str:
    """Returns the first code block in this language from a page under docs/."""
    found = re.search(rf"```{language}\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)
    assert found, f"docs/{page} has no block of {language}"
    return found[1]


def documented_pool(page: str, replacements: dict[str, str]) -> dict[str, Any]:
    text = block(page, "yaml")
    assert len(text.splitlines()) <= 10, f"the configuration in docs/{page} has more than ten lines"
    for documented, here in replacements.items():
        assert documented in text, f"docs/{page} no longer names {documented}"
        text = text.replace(documented, here)
    return yaml.safe_load(text)["pools"][POOL]


class Group:
    """Three replicas."""

    def __init__(self, programs: Programs, cloud: str) -> None:
        self.programs, self.cloud = programs, cloud
        # A unique loopback address prevents other processes from taking a killed replica's ports.
        high, middle, low = os.getpid().to_bytes(3, "big")
        host = f"127.{high + 1}.{middle}.{low}"
        self.addresses = {name: f"{host}:{18051 + index}" for index, name in enumerate(REPLICAS)}
        self.peers = {name: f"{host}:{18061 + index}" for index, name in enumerate(REPLICAS)}
        self.servers = ",".join(self.addresses.values())
        self.kills = 0
        self.processes = {name: self.start(name) for name in REPLICAS}
        wait_for("the group's first configuration", lambda: "fleet-spec-applied" in self.call("events", "--since", "0").stdout)

    def file(self, name: str, replica: str, pools: dict[str, Any]) -> str:
        intervals = {"heartbeat_interval": "5s", "heartbeat_timeout": "90s", "health_check_interval": "5s"}
        file = self.programs.folder / f"{name}.yaml"
        file.write_text(yaml.safe_dump({
            "server": {"address": self.addresses[replica], "autoscale_interval": "1s", **intervals},
            "cluster": {
                "replica": replica, "data_dir": replica, "peer_address": self.peers[replica],
                "initial_replicas": [{"name": one, "address": address} for one, address in self.peers.items()],
                "timings": {"heartbeat": "250ms", "election_min": "1s", "election_max": "2s"},
            },
            "instance_manager": {"stale_check_interval": "1s", "min_ready_time": "1s"},
            "providers": {"cloud": {"type": "fake", "url": self.cloud}},
            "pools": pools,
        }))
        return str(file)

    def start(self, name: str) -> subprocess.Popen[bytes]:
        return self.programs.start(f"{name}-{self.kills}", [PROGRAM, "server", "--config", self.file(name, name, {})])

    def apply(self, pool: dict[str, Any]) -> None:
        self.run("apply", "-f", self.file("navarch", REPLICAS[0], {POOL: pool}))

    def command(self, *arguments: str) -> list[str]:
        return [PROGRAM, "--server", self.servers, "--timeout", "60s", *arguments]

    def call(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(*arguments), capture_output=True, text=True, check=False)

    def begin(self, *arguments: str) -> subprocess.Popen[bytes]:
        return self.programs.start(arguments[0], self.command(*arguments))

    def run(self, *arguments: str) -> str:
        done = self.call(*arguments)
        assert done.returncode == 0, f"navarch {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done.stdout

    def query(self, *arguments: str) -> Any:
        return json.loads(self.run("-o", "json", *arguments))

    def node(self, machine: str) -> dict[str, Any]:
        return self.query("get", machine)

    def nodes(self, status: str) -> set[str]:
        return set(self.run("-o", "name", "list", "--status", status).split())

    def scale(self, nodes: int, hold: str) -> None:
        self.run("pool", "scale", POOL, "--nodes", str(nodes), "--hold", hold)

    def leader(self) -> str:
        return json.loads(self.call("-o", "json", "status").stdout or "{}").get("leader") or ""

    def kill_leader(self) -> None:
        """Kills the leader with SIGKILL, and starts it again when another replica leads."""
        name = wait_for("a leader", self.leader)
        self.processes[name].kill()
        self.processes[name].wait()
        self.kills += 1
        wait_for("the next leader", lambda: self.leader() not in ("", name))
        self.processes[name] = self.start(name)

    def explain(self) -> str:
        lines = ("status", f"explain pool {POOL}", "list", "events --since 0")
        return "\n".join(self.call(*line.split()).stdout for line in lines)


class Machines:
    """The machines of the fake cloud. Each runs an agent and joins the scheduler."""

    def __init__(self, group: Group, scheduler: Scheduler) -> None:
        self.group, self.scheduler, self.folder = group, scheduler, group.programs.folder
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        # Whether new machines join the scheduler cordoned.
        self.cordoned = False

    def follow_cloud(self) -> None:
        with urllib.request.urlopen(f"{self.group.cloud}/v1/instances?page_size=100") as answer:
            running = {one["id"] for one in json.load(answer)["instances"] if one["state"] == "running"}
        for machine in sorted(running - self.agents.keys()):
            self.boot(machine)
        for machine in self.agents.keys() - running:
            self.agents.pop(machine).kill()
            self.scheduler.power_off(machine)

    def boot(self, machine: str) -> None:
        log = self.folder / f"{machine}.kmsg"
        log.touch()
        command = [PROGRAM, "agent", "--server", self.group.servers, "--node-id", machine, "--fake-gpus", "8"]
        files = ["--kmsg", str(log), "--state-dir", str(self.folder / machine)]
        self.agents[machine] = self.group.programs.start(machine, [*command, *files])
        self.scheduler.join(machine, self.cordoned)

    def lose_gpu(self, machine: str) -> None:
        with (self.folder / f"{machine}.kmsg").open("a") as log:
            log.write("3,1,1,-;NVRM: Xid (PCI:0000:04:00): 79, pid=7, name=train, GPU has fallen off the bus.\n")

    def ledger(self, effect: str) -> list[dict[str, Any]]:
        """Returns the ledger entries with this effect: `created` or `terminated`."""
        (file,) = self.folder.glob("*.jsonl")
        # The cloud may still be writing the last line.
        entries = (json.loads(line) for line in file.read_text().split("\n")[:-1])
        return [entry for entry in entries if entry.get("effect") == effect]
