"""Runs the commands of docs/slurm.md on a real Slurm cluster with fixed nodes, a health check program and an epilog.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/existing_slurm.py

The GPUs, ssh, systemd and the reboot are stand-ins. Each host is a folder, in which `etc` takes the place of /etc/navarch.
"""

from __future__ import annotations

import os
import pathlib
import re
import shlex
import subprocess
import uuid
from collections.abc import Callable

from programs import PROGRAM, Programs, kill, wait_for
from scheduler_slurm import JOB, NETWORK, SCRIPT, SETTINGS, Slurm, isolate, missing

from cluster import ROOT

NODES = [f"gpu-0{number}" for number in range(1, 5)]
REASON = "NHC: a GPU is missing"
# Like NHC, the check keeps another party's reason. Unlike NHC, it never resumes a node.
HEALTH_CHECK = f"""export SLURM_CONF=/s/slurm.conf PATH=/usr/bin
[ -e /s/$SLURMD_NODENAME.broken ] || [ -e /s/$SLURMD_NODENAME.beyond-repair ] || exit 0
case $(sinfo -hn $SLURMD_NODENAME -o %t) in dr*|down*) exit 0 ;; esac
scontrol update NodeName=$SLURMD_NODENAME State=DRAIN Reason='{REASON}'
"""
TOOLS = {
    "navarch": f'exec {shlex.quote(os.path.abspath(PROGRAM))} "$@"',
    "ssh": 'while [ "$1" = -o ]; do shift 2; done; cd "../${1#root@}" && shift && exec "$@"',
    "systemctl": 'case "$*" in "enable --now "*) touch "$3.start" ;; "restart "*) touch "$2.start" ;; esac',
    "chown": "",
    "repair": '[ -e "$HOST/navarch-repair.socket.start" ] && touch "$HOST/$1"',
    "scontrol": f'exec {SCRIPT} run ../slurm scontrol "$@"',
}


def write_script(file: pathlib.Path, text: str) -> None:
    file.write_text(f"#!/bin/sh\n{text}\n")
    file.chmod(0o755)


class FixedSlurm(Slurm):
    settings = "\n".join([
        SETTINGS, "ReturnToService=0", "SlurmdTimeout=20", "HealthCheckProgram=/s/health-check", "HealthCheckInterval=3", "Epilog=/s/epilog",
        *(f"NodeName={name} NodeAddr={NETWORK}.{number} CPUs=8 RealMemory=1000 Gres=gpu:h100:8" for number, name in enumerate(NODES, 2)),
        "PartitionName=gpu Nodes=gpu-[01-04]",
    ])

    def boot(self, node: str, *options: str) -> None:
        command = [SCRIPT, "machine", str(self.folder), node, "unknown", f"machine{NODES.index(node) + 2}"]
        self.daemons[node] = self.programs.start(f"slurmd-{node}", command, SLURM_SH_OPTIONS=" ".join(options))

    def state(self, node: str) -> str:
        return re.findall(r" State=(\S+)", self.command("scontrol", "show", "node", node))[0]

    def reason(self, node: str) -> str:
        return self.drains()[node.removeprefix("gpu-")]

    def resumptions(self, node: str) -> int:
        return (self.folder / "slurmctld.log").read_text().count(f"node {node} reason set to: released by navarch")


class Site:
    """The hosts of the cluster, and the guide's commands for them."""

    def __init__(self, programs: Programs, slurm: FixedSlurm) -> None:
        self.programs, self.slurm, self.folder = programs, slurm, programs.folder
        self.services: dict[str, subprocess.Popen[bytes]] = {}
        self.repairs: list[tuple[str, str]] = []
        self.rebooting: set[str] = set()
        write_script(slurm.folder / "health-check", HEALTH_CHECK)
        write_script(slurm.folder / "epilog", "[ ! -e /s/$SLURMD_NODENAME.dirty ]")
        tools = self.folder / "bin"
        self.replacements = {
            "http://127.0.0.1:6820": slurm.begin()["https://slurm:6820"], "10.0.0.1": "127.0.0.1", "/usr/lib/navarch": str(tools),
            "/var/spool/slurmctld/jwt_hs256.key": str(slurm.folder / "jwt.key"), "/etc/navarch/jwt.key": f"{self.folder}/head/etc/jwt.key",
            "/etc/navarch": "etc", "/usr/bin/navarch": "navarch", "/var/lib/navarch-agent": "state",
        }
        tools.mkdir()
        for name, text in (TOOLS | {"slurm-setup": self.read("deploy/systemd/slurm-setup")}).items():
            write_script(tools / name, text)
        self.environment = {"PATH": f"{tools}:{os.environ['PATH']}", "HOME": str(self.folder)}
        (self.folder / "head/etc").mkdir(parents=True)
        for number, node in enumerate(NODES, 2):
            for path in ("etc", "proc/sys/kernel/random"):
                (self.folder / node / path).mkdir(parents=True)
            # Slurm does not know the last node's host name, so only its node ID identifies it.
            (self.folder / node / "proc/sys/kernel/hostname").write_text("other\n" if node == NODES[-1] else f"{node}.example.com\n")
            slurm.connect(number)
            self.boot(node)
        self.wait("Slurm's nodes are idle", lambda: all(slurm.state(node) == "IDLE" for node in NODES))

    def read(self, file: str) -> str:
        return re.sub("|".join(map(re.escape, self.replacements)), lambda found: self.replacements[found[0]], (ROOT / file).read_text())

    def boot(self, node: str, *options: str) -> None:
        (self.folder / node / "proc/sys/kernel/random/boot_id").write_text(f"{uuid.uuid4()}\n")
        (self.folder / node / "kmsg").write_text("")
        self.slurm.boot(node, *options)

    def start_unit(self, host: str, unit: str) -> None:
        text, folder = self.read(f"deploy/systemd/{unit}.service"), self.folder / host
        command, file = (re.findall(f"^{key}=-?(.*)", text, re.MULTILINE)[0] for key in ("ExecStart", "EnvironmentFile"))
        variables = dict(line.split("=", 1) for line in (folder / file).read_text().splitlines())
        if host in NODES:
            command += " --fake-gpus 8 --kmsg kmsg --proc-dir proc"
            for action in ("reset-gpu", "reboot"):
                write_script(folder / f"{action}.sh", f"HOST={folder} exec {self.folder}/bin/repair {action}")
            options = variables["NAVARCH_AGENT_OPTIONS"]
            variables["NAVARCH_AGENT_OPTIONS"] = re.sub(r"(\S+)=/run/navarch-repair.socket", rf"\1={folder}/\1.sh", options)
        if host in self.services:
            kill(self.services[host])
        script = f"cd {folder} && exec {command}"
        self.services[host] = self.programs.spawn(host, ["sh", "-c", script], self.environment | variables)

    def play_hosts(self) -> None:
        for unit in ("navarch", "navarch-agent"):
            for request in self.folder.glob(f"*/{unit}.start"):
                request.unlink()
                self.start_unit(request.parent.name, unit)
        for request in [*self.folder.glob("gpu-*/reset-gpu"), *self.folder.glob("gpu-*/reboot")]:
            request.unlink()
            node = request.parent.name
            self.repairs.append((node, request.name))
            for fault in ("broken", "dirty"):
                (self.slurm.folder / f"{node}.{fault}").unlink(missing_ok=True)
            if request.name == "reboot":
                kill(self.services[node], self.slurm.daemons[node])
                self.rebooting.add(node)
        # A reboot outlasts `SlurmdTimeout`. With `-b`, slurmd reports that its machine has just booted.
        for node in [node for node in self.rebooting if "DOWN" in self.slurm.state(node)]:
            self.rebooting.remove(node)
            self.boot(node, "-b")
            self.start_unit(node, "navarch-agent")

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        def poll() -> object:
            self.play_hosts()
            return condition()

        wait_for(what, poll, lambda: self.slurm.command("sinfo", "-N", "-o", "%N %T %E") + self.cli("status") + self.cli("operation list --all"))
        print(f"ok       {what}", flush=True)

    def cli(self, line: str) -> str:
        command = ["sh", "-c", f". etc/group/client.env && navarch {line}"]
        return subprocess.run(command, cwd=self.folder / "head", env=self.environment, capture_output=True, text=True, check=False).stdout

    def follow(self, heading: str) -> None:
        """Saves the file and runs the commands of one section of the guide, in a shell that remembers the earlier sections."""
        section = self.read("docs/slurm.md").split(f"### {heading}\n")[1].split("\n##")[0]
        blocks = dict(re.findall(r"```(\w+)\n(.*?)```", section, re.DOTALL))
        if "yaml" in blocks:
            (self.folder / "head/navarch.yaml").write_text(blocks["yaml"])
        script = f"cd {self.folder}/head; touch variables; . ./variables\n{blocks['sh']}[ $? = 0 ]; export -p >variables"
        shell = self.programs.spawn("guide", ["sh", "-exc", script], self.environment)
        self.wait(f'the commands of "{heading}" have ended', lambda: shell.poll() is not None)
        assert shell.returncode == 0, heading

    def xid(self, node: str, code: int, gpu: int = 2) -> None:
        with (self.folder / node / "kmsg").open("a") as log:
            log.write(f"NVRM: Xid (PCI:0000:0{gpu}:00): {code}, pid=1, name=python, GPU error\n")
        self.wait(f"Navarch has XID {code} of {node}", lambda: re.search(f"{node}.*XID {code}", self.cli("events --since 0")))

    def fail_check(self, node: str, fault: str) -> None:
        (self.slurm.folder / f"{node}.{fault}").touch()
        self.wait(f"the health check has drained {node}", lambda: self.slurm.reason(node) == REASON)

    def run_job(self, node: str) -> None:
        job = uuid.uuid4().hex
        self.slurm.finish(job)
        self.slurm.command("sbatch", "--quiet", "-p", "gpu", "-w", node, "--gpus=8", "-J", job, "--output=/dev/null", "--wrap", JOB.format(job))
        self.wait(f"a job has run on {node}", lambda: job in self.slurm.succeeded())

    def await_sync(self) -> None:
        """Cordons and uncordons a host list, which shows that the leader has polled Slurm and acted on it."""
        self.cli("cordon 'gpu-[01-02]' --reason sync")
        self.wait("a host list is drained", lambda: all(self.slurm.reason(node) == "navarch: sync" for node in NODES[:2]))
        self.cli("uncordon 'gpu-[01-02]'")
        self.wait("a host list is resumed", lambda: all(self.slurm.state(node) == "IDLE" for node in NODES[:2]))


def guide_leads_to_repaired_nodes(site: Site, slurm: FixedSlurm) -> None:
    site.fail_check("gpu-01", "broken")
    site.follow("Watch")
    site.wait("the partition's nodes are in the pool", lambda: sorted(site.cli("list --pool gpus -o name").split()) == NODES)
    site.xid("gpu-02", 79)
    site.wait("the health check's drain is a problem", lambda: REASON in site.cli("status"))
    site.xid("gpu-01", 79)
    assert slurm.state("gpu-02") == "IDLE"
    site.follow("Drain faulty nodes")
    site.wait("Navarch has drained gpu-02", lambda: re.match("navarch: .*79", slurm.reason("gpu-02")))
    assert (slurm.reason("gpu-01"), site.repairs) == (REASON, [])
    site.follow("Repair")
    for count in (1, 2):
        site.wait(f"reboot {count} has begun", lambda count=count: len(site.repairs) >= count)
        site.wait(f"reboot {count} has ended", lambda count=count: len(site.repairs) - len(site.rebooting) >= count)
    for node in NODES[:2]:
        site.run_job(node)
    assert sorted(site.repairs) == [("gpu-01", "reboot"), ("gpu-02", "reboot")], site.repairs


def epilog_drain_of_a_node_that_navarch_has_resumed_ends_with_the_repair(site: Site, slurm: FixedSlurm) -> None:
    (slurm.folder / "gpu-01.dirty").touch()
    site.run_job("gpu-01")
    site.wait("the epilog has drained gpu-01", lambda: slurm.reason("gpu-01"))
    site.xid("gpu-01", 119, gpu=3)
    site.run_job("gpu-01")


def administrators_drain_outlasts_a_repair(site: Site, slurm: FixedSlurm) -> None:
    slurm.drain("03", "keep for the vendor, NHC: a GPU is missing")
    site.cli("node repair gpu-03 --action reboot")
    site.wait("gpu-03 is rebooting", lambda: site.rebooting)
    site.wait("gpu-03 has booted", lambda: not site.rebooting)
    site.wait("gpu-03 is repaired", lambda: re.search("gpu-03.*succeeded", site.cli("operation list --all")))
    site.await_sync()
    assert slurm.reason("gpu-03").startswith("keep for the vendor") and slurm.resumptions("gpu-03") == 0
    # slurmstepd reports an unkillable step with this call, which overwrites the reason.
    slurm.drain("03", "Kill task failed")
    site.start_unit("head", "navarch")
    site.wait("the drain is still the administrator's", lambda: re.search("keep for the vendor.* : Kill task failed", site.cli("get gpu-03")))


def returning_drain_is_kept_and_raises_an_alert(site: Site, slurm: FixedSlurm) -> None:
    site.fail_check("gpu-04", "beyond-repair")
    site.xid("gpu-04", 119)
    site.wait("the alert is raised", lambda: re.search("alert-.*gpu-04.*again after", site.cli("events --since 0")))
    site.start_unit("head", "navarch")
    site.wait("the next leader lists the problem", lambda: "again after" in site.cli("status -o json"))
    site.await_sync()
    assert (slurm.reason("gpu-04"), slurm.resumptions("gpu-04")) == (REASON, 1)


def drain_that_slurmctld_loses_is_set_again(site: Site, slurm: FixedSlurm) -> None:
    site.cli("cordon gpu-02 --reason cable")
    site.wait("gpu-02 is drained", lambda: slurm.reason("gpu-02") == "navarch: cable")
    # Navarch has recorded the first drain by the time that it sets the second.
    site.cli("cordon gpu-01 --reason cable")
    site.wait("gpu-01 is drained", lambda: slurm.reason("gpu-01") == "navarch: cable")
    slurm.command("sh", "-c", "kill -9 $(cat slurmctld.pid); sleep 1; slurmctld -c >/dev/null 2>&1")
    site.wait("the lost drain is set again", lambda: slurm.reason("gpu-02").startswith("navarch: cable (set again; "))


def main() -> None:
    if reason := missing():
        print(f"SKIPPED: existing Slurm cluster: {reason}")
        return
    isolate()
    with Programs.temporary() as programs, programs.logs_on_failure("guide.log", "head.log", "gpu-01.log", "slurm/slurmctld.log"):
        slurm = FixedSlurm(programs)
        try:
            site = Site(programs, slurm)
            guide_leads_to_repaired_nodes(site, slurm)
            epilog_drain_of_a_node_that_navarch_has_resumed_ends_with_the_repair(site, slurm)
            administrators_drain_outlasts_a_repair(site, slurm)
            returning_drain_is_kept_and_raises_an_alert(site, slurm)
            drain_that_slurmctld_loses_is_set_again(site, slurm)
        finally:
            slurm.end()


if __name__ == "__main__":
    main()
