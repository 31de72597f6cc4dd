"""Navarch's side of the scheduler and rollout tests: three replicas, the fake cloud, and an agent for each machine."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import time
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Protocol

import yaml
from programs import PROGRAM, Programs, kill, wait_for

from cluster import ROOT

POOL = "training"
REPLICAS = ("r1", "r2", "r3")
DIAGNOSTICS = ("upgrade-driver", "upgrade-agent", "reboot")
# Stands in for each of those programs. It runs until the test ends it, so that the test can inspect the fleet meanwhile.
DIAGNOSTIC = """#!/bin/sh
touch "$1.$$.running"
while [ -e "$1.$$.running" ]; do sleep 0.1; done
exit "$(cat "$1.$$.status" || echo 1)"
"""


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

    def restore_services(self, machine: str) -> None:
        """Starts again what a drain has evicted from the machine."""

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
    """Returns the first code block in this language from the section "Scale a pool" of a page under docs/."""
    found = re.search(rf"## Scale a pool.*?```{language}\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)
    assert found, f"docs/{page} has no block of {language}"
    return found[1]


def documented_pool(page: str, replacements: dict[str, str]) -> dict[str, Any]:
    text = block(page, "yaml")
    assert len(text.splitlines()) <= 10, f"the configuration in docs/{page} has more than ten lines"
    for documented, here in replacements.items():
        assert documented in text, f"docs/{page} no longer names {documented}"
        text = text.replace(documented, here)
    return yaml.safe_load(text)["pools"][POOL]


def addresses(first_port: int = 18051) -> dict[str, str]:
    """Returns an address for each replica. A unique loopback host prevents other processes from taking a killed replica's ports."""
    high, middle, low = os.getpid().to_bytes(3, "big")
    return {name: f"127.{high + 1}.{middle}.{low}:{first_port + index}" for index, name in enumerate(REPLICAS)}


def print_logs(name: str, folder: pathlib.Path, group: Group | None) -> None:
    for log in sorted([*folder.glob("*.log"), *folder.glob("slurm/*.log")]):
        print(f"== {name}: {log.name}\n{log.read_text(errors='replace')[-1000:]}", file=sys.stderr)
    if group:
        print(f"== {name}: the group\n{group.explain()}", file=sys.stderr)


class Group:
    """Three replicas."""

    has_defaults = False
    """Whether the intervals are Navarch's defaults, instead of shorter ones."""
    restart_command: tuple[str, ...] = ()
    """The replicas' `server.restart_command`."""

    def __init__(self, programs: Programs, cloud: str, autoscale_interval: str | None = "1s", build: str = PROGRAM) -> None:
        """An `autoscale_interval` of None selects Navarch's default. The replicas run the binary `build`."""
        self.programs, self.cloud, self.build = programs, cloud, build
        self.autoscaling = {"autoscale_interval": autoscale_interval} if autoscale_interval else {}
        self.addresses, self.peers = addresses(), addresses(18061)
        self.servers = ",".join(self.addresses.values())
        self.kills = 0
        self.processes = {name: self.start(name) for name in REPLICAS}
        wait_for("the group's first configuration", lambda: "fleet-spec-applied" in self.call("events", "--since", "0").stdout)

    def file(self, name: str, replica: str, pools: dict[str, Any]) -> str:
        intervals = {"heartbeat_interval": "5s", "heartbeat_timeout": "90s", "health_check_interval": "5s"}
        timings = {"heartbeat": "250ms", "election_min": "1s", "election_max": "2s"}
        power = {"restart_command": list(self.restart_command)} if self.restart_command else {}
        file = self.programs.folder / f"{name}.yaml"
        file.write_text(yaml.safe_dump({
            "server": {"address": self.addresses[replica], **power, **({} if self.has_defaults else self.autoscaling | intervals)},
            "cluster": {
                "replica": replica, "data_dir": replica, "peer_address": self.peers[replica],
                "initial_replicas": [{"name": one, "address": address} for one, address in self.peers.items()],
                "timings": timings,
            },
            "instance_manager": {} if self.has_defaults else {"stale_check_interval": "1s", "min_ready_time": "1s"},
            "providers": {"cloud": {"type": "fake", "url": self.cloud}},
            "pools": pools,
        }))
        return str(file)

    def start(self, name: str) -> subprocess.Popen[bytes]:
        return self.programs.start(f"{name}-{self.kills}", [self.build, "server", "--config", self.file(name, name, {})])

    def apply(self, pool: dict[str, Any]) -> None:
        self.apply_pools({POOL: pool})

    def apply_pools(self, pools: dict[str, Any]) -> None:
        self.run("apply", "-f", self.file("navarch", REPLICAS[0], pools))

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

    def serves(self, name: str) -> bool:
        """Returns true if this replica answers a read that needs a quorum."""
        return subprocess.run([PROGRAM, "--server", self.addresses[name], "list"], capture_output=True, check=False).returncode == 0

    def leader(self) -> str:
        return json.loads(self.call("-o", "json", "status").stdout or "{}").get("leader") or ""

    def kill_leader(self) -> None:
        """Kills the leader with SIGKILL, and starts it again when another replica leads."""
        name = wait_for("a leader", self.leader)
        kill(self.processes[name])
        self.kills += 1
        wait_for("the next leader", lambda: self.leader() not in ("", name))
        self.processes[name] = self.start(name)

    def explain(self) -> str:
        lines = ("status", f"explain pool {POOL}", "list", "rollout status", "events --since 0")
        return "\n".join(self.call(*line.split()).stdout for line in lines)

    def findings(self, topic: str, pool: str = POOL) -> list[str]:
        """Returns what `navarch explain pool` reports under this topic."""
        return [one["text"] for one in self.query("explain", "pool", pool)["findings"] if one["topic"] == topic]

    def ledger(self, effect: str) -> list[dict[str, Any]]:
        """Returns the fake cloud's ledger entries with this effect: `created` or `terminated`."""
        (file,) = self.programs.folder.glob("*.jsonl")
        # The cloud may still be writing the last line.
        entries = (json.loads(line) for line in file.read_text().split("\n")[:-1])
        return [entry for entry in entries if entry.get("effect") == effect]

    def rollout(self) -> dict[str, Any]:
        """Returns the newest rollout."""
        return self.query("rollout", "status")


class Testbed:
    """The processes of one test."""

    def __init__(self, name: str, programs: Programs) -> None:
        self.name, self.programs, self.begun = name, programs, time.monotonic()
        self.schedulers: list[Scheduler] = []
        self.group: Group | None = None

    def start_scheduler(self, scheduler: Scheduler) -> dict[str, Any]:
        """Starts a scheduler. Returns its documented pool, with short cooldowns and no early evictions."""
        self.schedulers.append(scheduler)
        pool = documented_pool(scheduler.page, scheduler.begin())
        # The fake cloud runs no user data: `Machines` boots the machines.
        del pool["join_script_file"]
        # The tests use the two keys that `scheduler` combines, which must still load.
        pool["workload"] = pool.pop("scheduler")
        pool["notifier"] = {key: pool["workload"].pop(key) for key in ("type", pool["workload"]["type"])}
        # The tests end their jobs themselves, also one whose GPU has failed.
        pool["workload"]["fatal_deadline"] = "off"
        return pool | {"scale_up_cooldown": "1s", "scale_down_cooldown": "1s"}

    def start_group(self, autoscale_interval: str | None = "1s", build: str = PROGRAM) -> Group:
        self.group = Group(self.programs, self.programs.fake_cloud("http"), autoscale_interval, build)
        return self.group

    def log(self, text: str) -> None:
        print(f"{self.name}: {time.monotonic() - self.begun:3.0f} s: {text}", flush=True)


@contextlib.contextmanager
def testbed(name: str) -> Iterator[Testbed]:
    """Prints the logs if the test fails, and ends its processes."""
    with Programs.temporary("navarch-schedulers-") as programs:
        bed = Testbed(name, programs)
        try:
            yield bed
        except BaseException:
            print_logs(name, bed.programs.folder, bed.group)
            raise
        finally:
            # Use SIGKILL, because kube-apiserver shuts down slowly after etcd has exited, and `unshare` ignores SIGTERM.
            programs.kill()
            for scheduler in bed.schedulers:
                scheduler.end()


@dataclass(frozen=True)
class Run:
    """A run of one of the `DIAGNOSTICS` on a machine."""

    machine: str
    program: str
    file: pathlib.Path

    def end(self, status: int = 0) -> None:
        self.file.with_suffix(".status").write_text(str(status))
        self.file.unlink()


class Machines:
    """One pool's machines in the fake cloud. Each runs an agent, and joins the scheduler if there is one."""

    def __init__(self, group: Group, scheduler: Scheduler | None = None, metadata: str = "", pool: str = POOL) -> None:
        """With `metadata`, each agent polls for the notices of AWS at that URL, followed by its machine's ID."""
        self.group, self.scheduler, self.metadata, self.folder = group, scheduler, metadata, group.programs.folder
        self.pool = pool
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        # Whether new machines join the scheduler cordoned.
        self.cordoned = False
        # Whether new machines boot.
        self.booting = True
        # Returns more flags for the agent of a machine.
        self.agent_flags: Callable[[str], list[str]] = lambda _: []
        # The binaries that the agents run, in turn.
        self.builds = [PROGRAM]
        (self.folder / "runs").mkdir(exist_ok=True)
        self.diagnostic = self.folder / "diagnostic"
        self.diagnostic.write_text(DIAGNOSTIC)
        self.diagnostic.chmod(0o755)

    def follow_cloud(self) -> None:
        with urllib.request.urlopen(f"{self.group.cloud}/v1/instances?page_size=100") as answer:
            instances = json.load(answer)["instances"]
        running = {one["id"] for one in instances if one["state"] == "running" and one["labels"].get("navarch.pool") == self.pool}
        for machine in sorted(running - self.agents.keys()) if self.booting else ():
            self.boot(machine)
        for machine in self.agents.keys() - running:
            self.agents.pop(machine).kill()
            if self.scheduler:
                self.scheduler.power_off(machine)

    def boot(self, machine: str) -> None:
        (self.folder / f"{machine}.kmsg").touch()
        self.new_boot_id(machine)
        self.start_agent(machine)
        if self.scheduler:
            self.scheduler.join(machine, self.cordoned)

    def new_boot_id(self, machine: str) -> None:
        proc = self.folder / f"{machine}.proc"
        (proc / "sys/kernel/random").mkdir(parents=True, exist_ok=True)
        (proc / "sys/kernel/random/boot_id").write_text(str(uuid.uuid4()))
        (proc / "uptime").write_text("600.00 0.00")

    def start_agent(self, machine: str) -> None:
        home = self.folder / machine
        build = self.builds[len(self.agents) % len(self.builds)]
        command = [build, "agent", "--server", self.group.servers, "--node-id", machine, "--fake-gpus", "8"]
        command += ["--kmsg", f"{home}.kmsg", "--state-dir", str(home), "--proc-dir", f"{home}.proc", *self.agent_flags(machine)]
        command += [f"--diagnostic={name}={self.diagnostic} {self.folder}/runs/{machine}.{name}" for name in DIAGNOSTICS]
        if self.metadata:
            command += ["--notices", "aws", "--metadata-url", f"{self.metadata}/{machine}"]
        self.agents[machine] = self.group.programs.start(f"{machine}-{len(self.group.programs.started)}", command)

    def reboot(self, machine: str) -> None:
        """Restarts the agent with a new boot ID. The scheduler does not notice."""
        kill(self.agents[machine])
        self.new_boot_id(machine)
        self.start_agent(machine)

    def vanish(self, machine: str) -> None:
        """Has the cloud lose a machine without a notice."""
        url, body = f"{self.group.cloud}/v1/admin/instances/{machine}/kill", json.dumps({"machine": "terminates"}).encode()
        urllib.request.urlopen(urllib.request.Request(url, body, {"content-type": "application/json"})).close()
        self.agents.pop(machine).kill()

    def lose_gpu(self, machine: str) -> None:
        self.log_xid(machine, 79, "GPU has fallen off the bus.")

    def log_xid(self, machine: str, code: int, text: str) -> None:
        with (self.folder / f"{machine}.kmsg").open("a+") as log:
            log.seek(0)
            sequence = len(log.readlines()) + 1
            log.write(f"3,{sequence},1,-;NVRM: Xid (PCI:0000:04:00): {code}, pid=7, name=train, {text}\n")

    def runs(self) -> list[Run]:
        """Returns the programs that are running."""
        return [Run(*file.name.split(".")[:2], file) for file in sorted(self.folder.glob("runs/*.running"))]

    def history(self) -> dict[str, list[str]]:
        """Maps each machine on which programs have ended to those programs, in order."""
        history: dict[str, list[str]] = {}
        for file in sorted(self.folder.glob("runs/*.status"), key=lambda file: file.stat().st_mtime_ns):
            machine, program = file.name.split(".")[:2]
            history.setdefault(machine, []).append(program)
        return history

    def complete(self, run: Run) -> None:
        """Lets a program succeed. The first `upgrade-agent` on a machine restarts the agent instead, as systemd would."""
        if run.program == "upgrade-agent" and run.program not in self.history().get(run.machine, []):
            self.agents[run.machine].terminate()
            self.agents[run.machine].wait(timeout=30)
            run.end()
            self.start_agent(run.machine)
            return
        run.end()
        if run.program == "reboot":
            self.reboot(run.machine)
