"""Tests that Navarch launches machines only for the jobs that the QOS limits of a real Slurm allow, with slurmdbd and MariaDB.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/qos_slurm.py
"""

from __future__ import annotations

from programs import wait_for
from scheduler_fleet import POOL, Machines, Testbed, testbed
from scheduler_slurm import JOB, SETTINGS, Slurm, isolate, missing

ACCOUNTING = """
AccountingStorageType=accounting_storage/slurmdbd
AccountingStorageTRES=gres/gpu
AccountingStorageEnforce=limits"""


class LimitedSlurm(Slurm):
    settings = SETTINGS + ACCOUNTING

    def limit(self, qos: str, *limits: str) -> None:
        self.command("sacctmgr", "--immediate", "modify", "qos", qos, "set", *limits)


class Scenario:
    def __init__(self, bed: Testbed) -> None:
        self.log, self.slurm = bed.log, LimitedSlurm(bed.programs)
        pool = bed.start_scheduler(self.slurm)
        self.slurm.limit("normal", "MaxTRESPerUser=gres/gpu=16", "MaxTRESPerJob=gres/gpu=8")
        self.slurm.command("sacctmgr", "--immediate", "add", "qos", "partition")
        wait_for("slurmctld to know the QOS", lambda: "QOS=partition(" in self.slurm.command("scontrol", "show", "assoc_mgr"))
        self.slurm.command("scontrol", "update", "PartitionName=train", "QOS=partition")
        self.group = bed.start_group()
        self.group.apply(pool)
        self.machines = Machines(self.group, self.slurm)

    def expect(self, jobs: int, limit: str) -> None:
        """Waits until this many jobs run and Slurm stops the others at `limit`. No machine may be left without a job."""

        def is_limited() -> bool:
            self.machines.follow_cloud()
            reasons = self.slurm.command("squeue", "--noheader", "--states=PENDING", "--format=%r")
            return len(self.slurm.running()) == jobs and limit in reasons

        wait_for(f"{jobs} jobs and the reason {limit}", is_limited, lambda: self.group.run("explain", "pool", POOL))
        launches = self.group.ledger("created")
        assert len(launches) == jobs, launches
        self.log(f"{jobs} jobs run on {jobs} machines, and the others wait for {limit}")

    def play(self) -> None:
        self.slurm.command("sbatch", "--quiet", "--gpus=16", "--job-name=large", "--output=/dev/null", "--wrap", JOB.format("large"))
        for number in range(6):
            self.slurm.submit(f"job-{number}")
        for limit in ("MaxTRESPerJob=gres/gpu=8 of QOS normal", "MaxTRESPerUser=gres/gpu=16 of QOS normal for user root"):
            wait_for(f"`explain pool` to name {limit}", lambda limit=limit: limit in self.group.run("explain", "pool", POOL))
        self.expect(2, "QOSMaxGRESPerUser")
        self.slurm.limit("normal", "MaxJobsPerAccount=3", "MaxTRESPerUser=gres/gpu=32")
        self.expect(3, "MaxJobsPerAccount")
        # The partition's limit per user takes precedence over that of the jobs' QOS.
        self.slurm.limit("partition", "GrpJobs=4", "MaxTRESPerUser=gres/gpu=64")
        self.slurm.limit("normal", "MaxJobsPerAccount=-1", "MaxTRESPerUser=gres/gpu=24")
        self.expect(4, "QOSGrpJobsLimit")
        self.slurm.command("sh", "-c", "kill -STOP $(cat slurmdbd.pid)")
        wait_for("the warning about the QOS", lambda: "cannot be read" in "".join(self.group.findings("demand")))
        self.log("".join(self.group.findings("demand")))
        self.expect(4, "QOSGrpJobsLimit")


def main() -> None:
    if reason := missing():
        print(f"SKIPPED: Slurm QOS: {reason}")
        return
    isolate()
    with testbed("Slurm QOS") as bed:
        Scenario(bed).play()


if __name__ == "__main__":
    main()
