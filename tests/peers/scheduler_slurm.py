"""A real Slurm cluster, run by slurm.sh. Each machine has a network namespace on a bridge."""

from __future__ import annotations

import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

from programs import Programs
from scheduler_fleet import block

from cluster import ROOT, run

SCRIPT = str(ROOT / "tests/peers/slurm.sh")
BRIDGE, NETWORK = "machines", "10.213.78"
# The scenario runs under this command, so that the bridge and the machines' namespaces are removed when it exits.
ISOLATED = ("unshare", "--net", "--mount")
# These settings schedule jobs on new nodes quickly, keep finished jobs in `squeue`, and restore the default node timeout.
SETTINGS = "SchedulerParameters=sched_interval=2,batch_sched_delay=0\nMinJobAge=3600\nSlurmdTimeout=300"
JOB = 'echo "$SLURMD_NODENAME" >>jobs/{0}.started; until [ -e jobs/{0}.finish ]; do sleep 0.5; done'


def missing() -> str:
    absent = [one for one in ("ip", "unshare", "nsenter", "chroot", "mount") if shutil.which(one) is None]
    if absent:
        return f"missing {', '.join(absent)}"
    output = subprocess.run([SCRIPT, "missing"], capture_output=True, text=True, check=True).stdout
    if output:
        return output.strip().removeprefix("SKIPPED: ") + " (slurmctld, slurmd, slurmrestd, munged)"
    probe = [*ISOLATED, "sh", "-c", "ip link add type bridge && ip link add type veth"]
    allowed = subprocess.run(probe, capture_output=True, check=False).returncode == 0
    return "" if allowed else "this machine allows no network namespace with a bridge and veth pairs"


def isolate() -> None:
    """Restarts this program under `ISOLATED`, unless it has done so already."""
    if not os.environ.get("NAVARCH_TEST_ISOLATED"):
        os.execvpe(ISOLATED[0], [*ISOLATED, sys.executable, *sys.argv], {**os.environ, "NAVARCH_TEST_ISOLATED": "1"})


class Slurm:
    """A `Scheduler`. Node names differ from machine ids, so that Navarch has to match by `--instance-id`."""

    page = "slurm.md"
    settings = SETTINGS
    """Additional lines for slurm.conf."""
    node_settings = ""
    """Additions to the `--conf` of the nodes that join."""

    def __init__(self, programs: Programs) -> None:
        self.programs, self.folder = programs, programs.folder / "slurm"
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        (self.folder / "jobs").mkdir(parents=True)

    def begin(self) -> dict[str, str]:
        run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/netns")
        run("ip", "link", "set", "lo", "up")
        # Without a fixed MAC address, the bridge's address would change when a machine joins or leaves.
        run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "up", "type", "bridge")
        run("ip", "address", "add", f"{NETWORK}.1/24", "dev", BRIDGE)
        run(SCRIPT, "start", str(self.folder), f"{NETWORK}.1", env={**os.environ, "SLURM_SH_CONF": self.settings})
        untried = set(block(self.page, "ini").splitlines()) - set((self.folder / "slurm.conf").read_text().splitlines())
        assert not untried, f"docs/{self.page} has lines that slurm.sh does not use: {untried}"
        return {"https://slurm:6820": self.url(), "/etc/navarch/jwt.key": str(self.folder / "jwt.key")}

    def url(self, host: str = "127.0.0.1") -> str:
        """Returns the URL of slurmrestd, which listens on loopback and on the bridge."""
        return (self.folder / "url").read_text().strip().replace(f"{NETWORK}.1", host)

    def end(self) -> None:
        run(SCRIPT, "stop", str(self.folder))

    def command(self, *arguments: str) -> str:
        return subprocess.check_output([SCRIPT, "run", str(self.folder), *arguments], text=True)

    def connect(self, number: int) -> str:
        """Creates the network namespace of the machine with this host number, and returns its name."""
        space = f"machine{number}"
        run("ip", "netns", "add", space)
        run("ip", "link", "add", space, "master", BRIDGE, "up", "type", "veth", "peer", "name", "eth0", "netns", space)
        run("ip", "-n", space, "address", "add", f"{NETWORK}.{number}/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            run("ip", "-n", space, "link", "set", link, "up")
        return space

    def join(self, machine: str, cordoned: bool) -> None:
        space = self.connect(len(self.daemons) + 2)
        command = [SCRIPT, "machine", str(self.folder), f"gpu-{machine}", machine, space]
        state = 'State=DRAIN Reason="navarch: joining"' if cordoned else ""
        self.daemons[machine] = self.programs.start(f"slurmd-{machine}", command, SLURM_SH_NODE=f"{self.node_settings} {state}".strip())

    def power_off(self, machine: str) -> None:
        self.daemons[machine].kill()

    def restore_services(self, machine: str) -> None:
        pass

    def submit(self, job: str) -> None:
        self.command("sbatch", "--quiet", "--gpus=8", f"--job-name={job}", "--output=/dev/null", "--wrap", JOB.format(job))

    def starts(self, job: str) -> int:
        file = self.folder / f"jobs/{job}.started"
        return len(file.read_text().split()) if file.exists() else 0

    def running(self) -> dict[str, str]:
        lines = self.command("squeue", "--noheader", "--states=RUNNING", "--format=%j %N").splitlines()
        return {job: node.removeprefix("gpu-") for job, node in map(str.split, lines) if self.starts(job)}

    def finish(self, job: str) -> None:
        (self.folder / f"jobs/{job}.finish").touch()

    def succeeded(self) -> set[str]:
        jobs = self.command("squeue", "--noheader", "--states=COMPLETED", "--format=%j").split()
        return {job for job in jobs if self.starts(job) == 1}

    def drains(self) -> dict[str, str]:
        listed = self.command("sinfo", "--noheader", "--Node", "--format=%N %T %E")
        nodes = re.findall(r"^gpu-(\S+) (\S+) (.*)$", listed, re.MULTILINE)
        return {machine: reason if state.startswith(("drain", "fail")) else "" for machine, state, reason in nodes}

    def drain(self, machine: str, reason: str) -> None:
        self.command("scontrol", "update", f"NodeName=gpu-{machine}", "State=DRAIN", f"Reason={reason}")

    def resume(self, machine: str) -> None:
        self.command("scontrol", "update", f"NodeName=gpu-{machine}", "State=RESUME")

    def shows_fault(self, machine: str) -> bool:
        return "XID 79" in self.drains()[machine]

    def freeze(self, frozen: bool) -> None:
        # slurmrestd is the only child of the process that slurm.sh started.
        parent = (self.folder / "cluster.pid").read_text().strip()
        child = pathlib.Path(f"/proc/{parent}/task/{parent}/children").read_text()
        os.kill(int(child), signal.SIGSTOP if frozen else signal.SIGCONT)
