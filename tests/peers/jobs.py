"""Tests that jobs move to a spare on a real Slurm and a real Kubernetes, with the leader killed in the middle.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/jobs.py [SCHEDULER...]
"""

from __future__ import annotations

import argparse
import pathlib
import shutil
import sysconfig
import time
from collections.abc import Callable
from typing import Any

from programs import wait_for
from scheduler_fleet import POOL, Group, Machines, Scheduler, Testbed, testbed
from scheduler_kubernetes import GPU, LABELS, PODS, Kubernetes
from scheduler_slurm import Slurm
from schedulers import MISSING, run_concurrently

JOBS = "/apis/batch/v1/namespaces/default/jobs"
# Longer than the default `fatal_deadline`, in seconds.
WATCH = 40.0
# Submits a job that counts. submitit calls `checkpoint` on SIGUSR2, and then requeues the job.
TRAINING = """
import os, time, submitit

class Training:
    step = 0

    def __call__(self):
        with open("/s/jobs/training.started", "a") as log:
            print(os.environ["SLURMD_NODENAME"], self.step, file=log)
        while True:
            self.step += 1
            time.sleep(0.1)

    def checkpoint(self):
        return submitit.helpers.DelayedSubmission(self)

executor = submitit.AutoExecutor(folder="/s/logs")
executor.update_parameters(timeout_min=60, gpus_per_node=4, slurm_comment="navarch:signal=USR2")
print(executor.submit(Training()).job_id)
"""
# Notes every signal that a job can ask for.
BYSTANDER = (
    "trap 'touch jobs/bystander.signaled' USR1 USR2 TERM INT HUP QUIT URG XCPU; touch jobs/bystander.started; "
    "until [ -e jobs/bystander.finish ]; do sleep 0.5; done"
)


class Followed:
    """Keeps the machines and kubelets of a test running while it waits."""

    machines: Machines
    kubelets: Callable[[], Any]

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def holds() -> Any:
            self.machines.follow_cloud()
            self.kubelets()
            return condition()

        return wait_for(what, holds)

    def watch(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        self.wait("the end of the watch", lambda: time.monotonic() > until)


class Site(Followed):
    """A pool with one machine in service and one spare."""

    def __init__(self, bed: Testbed, scheduler: Scheduler, kubelets: Callable[[], Any], **workload: str) -> None:
        pool = bed.start_scheduler(scheduler)
        del pool["autoscaling"], pool["workload"]["fatal_deadline"]
        self.group: Group = bed.start_group()
        self.machines, self.kubelets = Machines(self.group, scheduler), kubelets
        self.machines.cordoned = True
        self.group.apply(pool | {"min_nodes": 1, "spares": 1, "health": {"auto_replace": True}, "workload": pool["workload"] | workload})
        self.wait("a node and a spare", lambda: self.group.nodes("active") and self.group.query("pool", "get", POOL)["spares"]["ready"])
        (self.working,), (self.spare,) = self.group.nodes("active"), self.group.nodes("cordoned")

    def history(self, job: str) -> list[str]:
        return [one["topic"] for one in self.group.query("explain", "job", job)["findings"]]


def submitit_job_resumes_on_the_spare(bed: Testbed) -> None:
    slurm = Slurm(bed.programs)
    site = Site(bed, slurm, lambda: None, drain_deadline="5m20s")
    started, files = slurm.folder / "jobs/training.started", slurm.folder / "jobs"
    # The jobs run in Slurm's own root file system, whose Python finds these packages in its working directory.
    packages = pathlib.Path(sysconfig.get_path("purelib"))
    shutil.copy(packages / "typing_extensions.py", slurm.folder)
    for name in ("submitit", "cloudpickle"):
        shutil.copytree(packages / name, slurm.folder / name)
    (slurm.folder / "training.py").write_text(TRAINING)
    job = slurm.command("python3", "training.py").split()[-1]
    bystander = slurm.command("sbatch", "--parsable", "--gpus=4", "--output=/dev/null", "--wrap", BYSTANDER).strip()
    site.wait("both jobs", lambda: started.exists() and (files / "bystander.started").exists())

    site.machines.log_xid(site.working, 48, "An uncorrectable double bit error (DBE) has been detected on GPU.")
    site.wait("the drain", lambda: f"job {job}" in site.group.node(site.working)["waits_for"])
    site.group.kill_leader()
    site.wait("the checkpoint", lambda: "Restarts=1" in slurm.command("scontrol", "show", "job", job))
    # Slurm holds a requeued job until its credential has expired, which takes two minutes.
    site.wait("the requeued job", lambda: "JobState=PENDING" in slurm.command("scontrol", "show", "job", job))
    slurm.command("scontrol", "update", f"JobId={job}", "StartTime=now")
    site.wait("the job on the spare", lambda: len(started.read_text().splitlines()) == 2)

    (first, _), (second, step) = map(str.split, started.read_text().splitlines())
    assert (first, second) == (f"gpu-{site.working}", f"gpu-{site.spare}"), started.read_text()
    assert int(step) > 0, "the job started from the beginning"
    assert "JobState=RUNNING" in slurm.command("scontrol", "show", "job", bystander)
    assert not (files / "bystander.signaled").exists(), "a job that asked for no signal got one"
    assert site.history(job).count("signaled") == 1 and "signaled" not in site.history(bystander), site.history(job)
    assert "Navarch warned" in slurm.command("scontrol", "show", "job", job), "the job's AdminComment says nothing"
    bed.log(f"ok: the job resumed on the spare at step {step}, and the other job got no signal")


class Kubelets:
    """Starts bound Pods, and removes an evicted Pod when its grace period has ended, like one that hangs."""

    def __init__(self, kubernetes: Kubernetes) -> None:
        self.api = kubernetes.api
        self.deleted_at: dict[str, float] = {}
        # The machine of each running Pod of the Job.
        self.running: dict[str, str] = {}
        # The machines whose kubelets are gone.
        self.dead: set[str] = set()

    def step(self) -> None:
        self.running = {}
        for pod in self.api.send("GET", f"{PODS}?fieldSelector=spec.nodeName!=")["items"]:
            metadata = pod["metadata"]
            name, is_job = metadata["name"], metadata["ownerReferences"][0]["kind"] == "Job"
            if pod["spec"]["nodeName"].removeprefix("gpu-") in self.dead or pod["status"]["phase"] == "Failed" and "deletionTimestamp" not in metadata:
                continue
            if "deletionTimestamp" in metadata:
                grace = metadata["deletionGracePeriodSeconds"] if is_job else 0
                if time.monotonic() >= self.deleted_at.setdefault(name, time.monotonic()) + grace:
                    self.api.send("PATCH", f"{PODS}/{name}/status", {"status": {"phase": "Failed"}})
                    self.api.send("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
            elif pod["status"]["phase"] == "Pending":
                self.api.send("PATCH", f"{PODS}/{name}/status", {"status": {"phase": "Running"}})
            elif is_job:
                self.running[name] = pod["spec"]["nodeName"].removeprefix("gpu-")


def job_runs_on_the_spare(bed: Testbed) -> None:
    kubernetes = Kubernetes(bed.programs)
    kubelets = Kubelets(kubernetes)
    site = Site(bed, kubernetes, kubelets.step)
    kubernetes.api.start_component("kube-controller-manager", "--controllers=job")
    container = {"name": "main", "image": "never-pulled", "resources": {"limits": {GPU: "8"}}}
    template = {"spec": {"containers": [container], "nodeSelector": LABELS, "restartPolicy": "Never"}}
    # With a failure policy, the Job controller creates the next Pod only after this one has stopped.
    policy = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}
    spec = {"template": template, "backoffLimit": 0, "podFailurePolicy": policy}
    kubernetes.api.send("POST", JOBS, {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "train"}, "spec": spec})
    (pod,) = site.wait("the Job's Pod", lambda: kubelets.running)

    # An XID in the first seconds of a job may be that of the job before it.
    site.watch(5)
    site.machines.log_xid(site.working, 13, "Graphics Exception: ESR 0x404600=0x80000002")
    # The node shows the XID only until its next health report.
    site.wait("the report of XID 13", lambda: "XID 13" in site.group.run("events", "--subject", f"node/{site.working}"))
    site.group.kill_leader()
    site.watch(WATCH)
    assert kubelets.running == {pod: site.working} and site.group.nodes("cordoned") == {site.spare}, "XID 13 moved the Job"
    assert site.history(pod) == ["own error"], site.history(pod)

    site.machines.lose_gpu(site.working)
    site.wait("the drain", lambda: pod in site.group.node(site.working)["waits_for"])
    site.group.kill_leader()
    site.wait("the Job on the spare", lambda: site.spare in kubelets.running.values())
    site.wait("the record of that", lambda: "ran again" in site.history(pod))

    assert site.history(f"default/{pod}")[:2] == ["hit", "eviction"], site.history(f"default/{pod}")
    events = kubernetes.api.send("GET", "/api/v1/namespaces/default/events?fieldSelector=reason=EvictionRequested")["items"]
    assert sorted(one["involvedObject"]["kind"] for one in events if "XID 79" in one["message"] and pod in one["message"]) == ["Job", "Pod"]
    bed.log("ok: the Job runs on the spare")


def play(name: str) -> None:
    with testbed(name) as bed:
        (submitit_job_resumes_on_the_spare if name == "slurm" else job_runs_on_the_spare)(bed)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCHEDULER", help=f"{', '.join(MISSING)}; default: all")
    parser.add_argument("--play", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - MISSING.keys():
        parser.error(f"unknown scheduler {', '.join(unknown)}; choose from {', '.join(MISSING)}")
    if arguments.play:
        play(arguments.play)
    else:
        run_concurrently(__file__, arguments.names or list(MISSING), [])


if __name__ == "__main__":
    main()
