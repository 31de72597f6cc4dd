"""Tests that Navarch launches machines for exactly those random jobs that a real Slurm starts on them.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/fit_slurm.py [--seed N] [--count N]

The scenario is in fit.py. A job's specification is its list of options for `sbatch`.
"""

from __future__ import annotations

import random
import re
import subprocess
from collections.abc import Iterable

from fit import Comparison, Jobs, parse_arguments
from programs import Programs, wait_for
from scheduler_fleet import testbed
from scheduler_slurm import JOB, SCRIPT, Slurm, isolate, missing

SIZE = 4
# The placeholders `large` make `sbatch` accept jobs that no machine of the pool can run.
SETTINGS = """SchedulerParameters=sched_interval=1,bf_interval=1,batch_sched_delay=0
MinJobAge=3600
SlurmdTimeout=300
Licenses=plenty:1000,taken:1
NodeName=large-[1-8] CPUs=64 RealMemory=64000 Gres=gpu:h100:16,gpu:a100:8 Feature=training,ib,nvlink,bigmem State=FUTURE
PartitionName=onprem Nodes=large-[1-8]"""
# The site's own node. It has a reservation, and a job that occupies both the node and the license `taken`.
RESERVED = "reserved"


def gpu_options(draw: random.Random, tasks: int) -> list[str]:
    kind = draw.choices(("", "h100:", "a100:"), (12, 7, 1))[0]
    count = draw.choices((1, 2, 4, 8, 9, 12), (4, 4, 4, 6, 1, 1))[0]
    nodes = draw.choices(([], ["--nodes=1"], ["--nodes=2"], ["--nodes=3"], ["--nodes=4"], ["--nodes=2-4"]), (10, 3, 2, 2, 1, 1))[0]
    return draw.choice((
        [f"--gres=gpu:{kind}{count}", f"--ntasks-per-node={tasks}", *nodes],
        [f"--gpus-per-node={kind}{count}", f"--ntasks-per-node={tasks}", *nodes],
        [f"--gpus={kind}{count}", *nodes],
        [f"--gpus={kind}{draw.choice((8, 16, 24, 25))}"],
        [f"--gpus-per-task={kind}{count}", f"--ntasks={tasks}"],
    ))


def random_job(draw: random.Random) -> list[str]:
    """The machines have 8 CPUs, 1000 MiB and 8 GPUs. Each optional part is listed with its probability."""
    parts = (
        (0.4, ("--cpus-per-task=1", "--cpus-per-task=2", "--cpus-per-task=4", "--cpus-per-task=8", "--cpus-per-task=9",
               "--cpus-per-gpu=1", "--cpus-per-gpu=2", "--mincpus=8", "--mincpus=9")),
        (0.4, ("--mem=0", "--mem=200M", "--mem=1000", "--mem=1001", "--mem=1G", "--mem-per-cpu=125", "--mem-per-cpu=600",
               "--mem-per-gpu=125", "--mem-per-gpu=600")),
        (0.3, tuple(f"--constraint={one}" for one in ("ib", "ib&nvlink", "bigmem|ib", "(ib|bigmem)&nvlink", "bigmem", "ib&bigmem"))),
        (0.2, ("--exclusive",)),
        (0.3, ("--partition=train", "--partition=onprem,train", "--partition=train,onprem", "--partition=onprem")),
        (0.06, (f"--reservation={RESERVED}",)),
        (0.2, ("--licenses=plenty", "--licenses=plenty:3", "--licenses=taken")),
    )
    chosen = [draw.choice(options) for probability, options in parts if draw.random() < probability]
    return gpu_options(draw, draw.choice((1, 1, 2, 4))) + chosen


class SlurmJudge(Slurm):
    """A `Judge`. A job in the partition `train` may have at most three nodes."""

    settings, node_settings = SETTINGS, "Feature=training,ib,nvlink"

    def __init__(self, programs: Programs) -> None:
        super().__init__(programs)
        self.whole_machine = ["--gpus=8", "--constraint=nvlink"]

    def begin(self) -> dict[str, str]:
        replacements = super().begin()
        self.command("scontrol", "update", "PartitionName=train", f"MaxNodes={SIZE - 1}")
        self.join(RESERVED, False)
        wait_for("the reserved node", lambda: RESERVED in super(SlurmJudge, self).drains())
        period = ("StartTime=now", "Duration=infinite")
        self.command("scontrol", "create", "reservation", f"Reservation={RESERVED}", f"Nodes=gpu-{RESERVED}", "Users=root", *period)
        self.enqueue({RESERVED: ["--gpus=8", "--exclusive", f"--reservation={RESERVED}", "--licenses=taken"]})
        wait_for("the job in the reservation", lambda: self.starts(RESERVED))
        return replacements

    def drains(self) -> dict[str, str]:
        return {machine: reason for machine, reason in super().drains().items() if machine != RESERVED}

    def usable(self) -> set[str]:
        listed = self.command("sinfo", "--noheader", "--Node", "--responding", "--states=idle,mixed,allocated", "--format=%N")
        return {node.removeprefix("gpu-") for node in listed.split()} - {RESERVED}

    def sbatch(self, job: str, options: list[str]) -> subprocess.CompletedProcess[str]:
        command = [SCRIPT, "run", str(self.folder), "sbatch", f"--job-name={job}", "--output=/dev/null", *options]
        return subprocess.run([*command, "--wrap", JOB.format(job)], capture_output=True, text=True, check=False)

    def passes(self) -> int:
        """Returns how often the main scheduler has run."""
        return int(re.findall(r"Total cycles:\s*(\d+)", self.command("sdiag"))[0])

    def jobs(self) -> set[str]:
        return set(self.command("squeue", "--noheader", "--format=%j").split())

    def wait_for_scheduler(self) -> None:
        before = self.passes()
        wait_for("two passes of the scheduler", lambda: self.passes() >= before + 2)

    def classify(self, seed: int, count: int) -> tuple[Jobs, Jobs]:
        """Submits one job at a time to as many idle nodes as the pool may have. Jobs that `sbatch` rejects are left out."""
        draw, judges = random.Random(seed), {f"judge-{number}" for number in range(SIZE)}
        for machine in judges:
            self.join(machine, False)
        wait_for("the nodes of the classification", lambda: self.usable() == judges)
        started: Jobs = {}
        others: Jobs = {}
        while (number := len(started) + len(others)) < count:
            options = random_job(draw)
            if self.sbatch("trial", options).returncode == 0:
                self.wait_for_scheduler()
                (started if "trial" in self.placements() else others)[f"random-{number:02}"] = options
                self.withdraw(["trial"])
        for machine in judges:
            self.power_off(machine)
            self.command("scontrol", "delete", f"NodeName=gpu-{machine}")
        return started, others

    def enqueue(self, jobs: Jobs) -> None:
        for job, options in jobs.items():
            done = self.sbatch(job, options)
            assert done.returncode == 0, f"sbatch {' '.join(options)}: {done.stderr}"
        self.wait_for_scheduler()

    def withdraw(self, jobs: Iterable[str]) -> None:
        names = set(jobs)
        for job in names:
            self.command("scancel", f"--name={job}")
        wait_for("the end of the canceled jobs", lambda: not names & self.jobs())

    def identify(self, job: str) -> str:
        return f"job {self.command('squeue', '--noheader', f'--name={job}', '--format=%i').strip()}"

    def placements(self) -> dict[str, list[str]]:
        lines = self.command("squeue", "--noheader", "--states=RUNNING", "--format=%j %N").splitlines()
        hosts = {job: self.command("scontrol", "show", "hostnames", nodes) for job, nodes in map(str.split, lines) if job != RESERVED}
        return {job: [node.removeprefix("gpu-") for node in nodes.split()] for job, nodes in hosts.items()}


def main() -> None:
    arguments = parse_arguments(__doc__, 50)
    if reason := missing():
        print(f"SKIPPED: fit of Slurm jobs: {reason}")
        return
    isolate()
    with testbed("fit of Slurm jobs") as bed:
        Comparison(bed, SlurmJudge(bed.programs), SIZE, arguments).play()


if __name__ == "__main__":
    main()
