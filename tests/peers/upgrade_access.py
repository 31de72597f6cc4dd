"""Upgrades groups of 0.5.1 that serve other machines, one replica at a time, with only the steps of "Before you upgrade".

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/upgrade_access.py "$(tests/released/build.sh 0.5.1)" [SCENARIO...]

Each machine is a network namespace with an agent and a job of a real Slurm cluster. No node may be lost and no job may end, also if
the operator has skipped a step, and during a rollback.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from typing import Any

import yaml
from programs import LIMIT, PROGRAM, Programs, wait_for
from scheduler_slurm import ISOLATED, NETWORK, Slurm, missing

from cluster import ROOT

HOST = f"{NETWORK}.1"
PORTS = {"r1": 15051, "r2": 15061, "r3": 15071}
MACHINES = ("m1", "m2")
OPEN_ACCESS, PLAINTEXT_OUTBOUND = "NAVARCH_REQUIRE_TOKEN=false", "NAVARCH_ALLOW_PLAINTEXT_OUTBOUND=true"
# Whether the group is from `navarch init`, the host in Slurm's URL, and the variables that the upgrade needs.
SCENARIOS = {
    "init": (True, "127.0.0.1", []),
    "init-with-remote-slurm": (True, HOST, [PLAINTEXT_OUTBOUND]),
    "no-tokens": (False, HOST, [OPEN_ACCESS, PLAINTEXT_OUTBOUND]),
}


def variables(lines: list[str]) -> dict[str, str]:
    return dict(line.split("=", 1) for line in lines)


class Site:
    """Three replicas on the bridge's address, and the machines."""

    def __init__(self, programs: Programs, slurm: Slurm, release: str, has_tokens: bool) -> None:
        self.programs, self.slurm, self.folder = programs, slurm, programs.folder / "group"
        self.scheme = "https" if has_tokens else "http"
        self.base = {"PATH": os.environ["PATH"], "HOME": str(programs.folder)}
        self.client = self.base | {"NAVARCH_SERVER": ",".join(f"{self.scheme}://{HOST}:{port}" for port in PORTS.values())}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        hosts = ",".join(f"{HOST}:{port}" for port in PORTS.values())
        subprocess.run([release, "init", self.folder, "--hosts", hosts, "--data-dir", "data"], stdout=subprocess.DEVNULL, check=True)
        if has_tokens:
            self.client["NAVARCH_CA_FILE"] = f"{self.folder}/certs/ca.pem"
        else:
            self.remove_protection()
        self.agent_environment = dict(self.client)
        if has_tokens:
            self.client["NAVARCH_TOKEN_FILE"] = f"{self.folder}/operator.token"
        for name in PORTS:
            self.start_replica(name, release, [])
        wait_for("feature level 4", lambda: json.loads(self.call("replica level -o json").stdout or "{}").get("level") == 4)
        if has_tokens:
            self.agent_environment["NAVARCH_AGENT_TOKEN"] = self.query("token create machines --role join")["token"]

    def remove_protection(self) -> None:
        """Leaves what a group must have: its addresses, and TLS between the replicas."""
        for name in PORTS:
            file = self.folder / name / "replica.yaml"
            config = yaml.safe_load(file.read_text())
            file.write_text(yaml.safe_dump(config | {"server": {"address": config["server"]["address"]}}))
            (self.folder / name / "environment").write_text("")

    def start(self, name: str, command: list[str], environment: dict[str, str]) -> subprocess.Popen[bytes]:
        """Stops the process with this name, if there is one, and starts it anew."""
        if name in self.processes:
            self.processes[name].terminate()
            self.processes[name].wait(LIMIT)
        self.processes[name] = self.programs.spawn(name, command, environment)
        return self.processes[name]

    def start_replica(self, name: str, build: str, steps: list[str]) -> subprocess.Popen[bytes]:
        environment = variables((self.folder / name / "environment").read_text().split() + steps)
        return self.start(name, [build, "server", "--config", f"{self.folder}/{name}/replica.yaml"], self.base | environment)

    def start_agents(self, build: str) -> None:
        for number, machine in enumerate(MACHINES, 2):
            command = f"ip netns exec machine{number} {build} agent --node-id {machine} --fake-gpus 8 --kmsg none --state-dir {self.programs.folder}/{machine}"
            self.start(machine, command.split(), self.agent_environment)

    def call(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([PROGRAM, *line.split()], env=self.client, capture_output=True, text=True, check=False)

    def query(self, line: str) -> Any:
        done = self.call(f"{line} -o json")
        assert done.returncode == 0, done
        return json.loads(done.stdout)

    def wait(self, what: str, condition: Any) -> None:
        wait_for(what, condition, lambda: self.call("status").stdout + self.call("list").stdout)

    def put_to_work(self, release: str, slurm_host: str) -> None:
        scheduler = {"type": "slurm", "slurm": {"url": self.slurm.url(slurm_host), "jwt_key_file": str(self.slurm.folder / "jwt.key")}}
        pool = {"external": {"partition": "train"}, "mode": "repair", "scheduler": scheduler}
        server = {"heartbeat_interval": "1s", "heartbeat_timeout": "30s"}
        (file := self.programs.folder / "navarch.yaml").write_text(yaml.safe_dump({"server": server, "pools": {"gpus": pool}}))
        subprocess.run([release, "apply", "-f", file], env=self.client, stdout=subprocess.DEVNULL, check=True)
        for machine in MACHINES:
            self.slurm.join(machine, cordoned=False)
            self.slurm.submit(f"job-{machine}")
        self.start_agents(release)
        self.wait("a job on each machine", lambda: len(self.slurm.running()) == len(MACHINES))
        self.wait("the pool's nodes", lambda: len(self.query("list --pool gpus --status active")) == len(MACHINES))

    def check_machines(self) -> None:
        """Waits for a new heartbeat of each node, and checks that nothing has happened to the nodes and their jobs."""
        def heartbeats() -> dict[str, str]:
            return {node["node_id"]: node["last_heartbeat"] or "" for node in self.query("list")}

        before = heartbeats()
        self.wait("heartbeats", lambda: all(heartbeats()[machine] > before[machine] for machine in MACHINES))
        events = self.call("events --since 0").stdout
        assert "node-registered" in events and "node-lost" not in events and "operation-created" not in events, events
        assert len(self.slurm.running()) == len(MACHINES)

    def check_slurm(self, reason: str) -> None:
        """Checks that the leader can call Slurm."""
        self.query(f"cordon m1 --reason {reason}")
        self.wait("Slurm's drain", lambda: self.slurm.drains()["m1"] == f"navarch: {reason}")
        self.query("uncordon m1")
        self.wait("the end of Slurm's drain", lambda: not self.slurm.drains()["m1"])

    def replace(self, name: str, build: str, steps: list[str]) -> None:
        process = self.start_replica(name, build, steps)
        own = f"--server {self.scheme}://{HOST}:{PORTS[name]} --timeout 5s list"
        self.wait(name, lambda: process.poll() is not None or self.call(own).returncode == 0)
        assert process.poll() is None, f"{name} has exited"
        self.check_machines()


def skipped_step_stops_only_the_first_replica(site: Site, release: str, steps: list[str], skipped: str) -> None:
    status = site.start_replica("r1", PROGRAM, [step for step in steps if step != skipped]).wait(LIMIT)
    log = (site.programs.folder / "r1.log").read_text()
    assert status == 2 and skipped.split("=")[0] in log, (status, log)
    site.check_machines()
    site.replace("r1", release, [])


def play(programs: Programs, slurm: Slurm, release: str, scenario: str) -> None:
    has_tokens, slurm_host, steps = SCENARIOS[scenario]
    documented = (ROOT / "CHANGELOG.md").read_text().split("## 0.6.0")[1].split("### Before you upgrade")[1].split("\n### ")[0]
    assert all(f"`{step}`" in documented for step in steps), f"the changelog lacks one of {steps}"
    slurm.begin()
    site = Site(programs, slurm, release, has_tokens)
    site.put_to_work(release, slurm_host)
    for file in (programs.folder / "navarch.yaml", *site.folder.glob("r?/replica.yaml")):
        subprocess.run([PROGRAM, "config", "validate", file], env=site.base | variables(steps), capture_output=True, check=True)
    for skipped in steps:
        skipped_step_stops_only_the_first_replica(site, release, steps, skipped)
        print(f"{scenario}: without {skipped}, the first replica exits and the others go on", flush=True)
    # The variables stay set during the rollback.
    for build, phase in ((PROGRAM, "upgrade"), (release, "rollback"), (PROGRAM, "second-upgrade")):
        for name in PORTS:
            site.replace(name, build, steps)
        site.check_slurm(phase)
        print(f"{scenario}: {phase}: no node is lost and no job has ended", flush=True)
    site.start_agents(PROGRAM)
    site.check_machines()
    site.wait("a backup", lambda: (site.query("status").get("backup") or {}).get("path"))
    jobs = set(slurm.running())
    for job in jobs:
        slurm.finish(job)
    site.wait("the success of the jobs' first runs", lambda: slurm.succeeded() == jobs)
    site.check_slurm("new-agents")
    assert "node-lost" not in site.call("events --since 0").stdout
    print(f"{scenario}: ok", flush=True)


def main(release: str, *scenarios: str) -> None:
    if reason := missing():
        print(f"SKIPPED: upgrade of groups that serve other machines: {reason}")
    elif not os.environ.get("NAVARCH_TEST_ISOLATED"):
        for scenario in scenarios or SCENARIOS:
            subprocess.run([*ISOLATED, sys.executable, __file__, release, scenario], env=os.environ | {"NAVARCH_TEST_ISOLATED": "1"}, check=True)
    else:
        with Programs.temporary() as programs, programs.logs_on_failure("r?.log", "m?.log"):
            slurm = Slurm(programs)
            try:
                play(programs, slurm, release, *scenarios)
            finally:
                programs.kill()
                slurm.end()


if __name__ == "__main__":
    main(*sys.argv[1:])
