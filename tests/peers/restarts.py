"""Tests that a job runs again after a failure, and that its neighbors keep running, on a real Slurm and a real Kubernetes.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/restarts.py [--measure ROUNDS] [SCHEDULER...]

With --measure, Navarch and Slurm have their default intervals, and only the time from each kind of failure until the job runs
on the spare is printed.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from jobs import JOBS, WATCH, Followed, Kubelets
from scheduler_fleet import Group, Machines, Scheduler, Testbed, testbed
from scheduler_kubernetes import GPU, LABELS, NODES, PODS, Kubernetes
from scheduler_slurm import ISOLATED, SCRIPT, Slurm
from schedulers import MISSING

DRA = "/apis/resource.k8s.io/v1"
DRIVER = "gpu.nvidia.com"
# The index of the GPU for which `Machines` logs an XID.
FAILING = 3
FAILURES = ("hang", "crash", "dead machine")
# How long after XID 79 a job crashes, in seconds.
CRASH_AFTER = 3.0
# Runs until the file `crash` appears, and then fails as a CUDA program does.
CRASHING = "until [ -e /s/crash ]; do sleep 0.1; done; rm /s/crash; exit 1"
# Fails slowly on a node that has a file with its name.
EPILOG = '#!/bin/sh\n[ ! -e "/s/broken-$SLURMD_NODENAME" ] || { sleep 8; exit 1; }\n'


class Site(Followed):
    """A pool of `size` machines in service, and its spares."""

    def __init__(self, bed: Testbed, scheduler: Scheduler, size: int, spares: int, **workload: Any) -> None:
        pool = bed.start_scheduler(scheduler)
        del pool["autoscaling"], pool["workload"]["fatal_deadline"]
        self.group = bed.start_group()
        self.machines = Machines(self.group, scheduler)
        self.machines.cordoned = True
        # The stand-in for a reset takes the GPU's UUID as its last argument, and creates a file with that name.
        self.resets = bed.programs.folder / "resets"
        self.resets.mkdir()
        touch = f"/usr/bin/env --chdir={self.resets} touch"
        self.machines.agent_flags = lambda _: [f"--diagnostic=reset-gpu={touch} all", f"--diagnostic=reset-one-gpu={touch}"]
        self.kubelets = lambda: None
        health = {"repair": ["reset-gpu", "reboot"]}
        self.group.apply(pool | {"min_nodes": size, "spares": spares, "health": health, "workload": pool["workload"] | workload})
        self.wait("the machines", lambda: (len(self.group.nodes("active")), len(self.spares())) == (size, spares))

    def time_until(self, what: str, condition: Callable[[], Any], since: float) -> float:
        """Returns the seconds from `since` until the condition holds, which can take longer than one wait."""
        while not condition():
            assert time.monotonic() < since + 900, f"{what} did not come"
            self.watch(0.1)
        return time.monotonic() - since

    def spares(self) -> set[str]:
        return set(self.group.run("-o", "name", "list", "--state", "spare").split())


class Training:
    """A Slurm job on three nodes, with a spare beside it and a queue of small jobs that have a higher priority."""

    def __init__(self, bed: Testbed, **workload: Any) -> None:
        self.slurm = Slurm(bed.programs)
        self.slurm.settings = ("SlurmdTimeout=300" if Group.has_defaults else self.slurm.settings) + "\nEpilog=/s/epilog"
        (self.slurm.folder / "epilog").write_text(EPILOG)
        (self.slurm.folder / "epilog").chmod(0o755)
        if Group.has_defaults:
            self.install_commands()
        self.site = Site(bed, self.slurm, 3, 1, **workload)
        (self.spare,) = self.site.spares()
        self.job = self.submit("--nodes=3", "--gpus-per-node=8", "--requeue", "--nice=500", script=CRASHING)
        self.site.wait("the job", lambda: len(self.nodes()) == 3)
        self.small = [self.submit("--gpus=1") for _ in range(6)]
        self.failed = sorted(self.nodes())[1]

    def install_commands(self) -> None:
        """Gives the replicas Slurm's commands, which they would have on the controller's machine."""
        folder = self.slurm.folder / "commands"
        folder.mkdir()
        for name in ("squeue", "scontrol"):
            variables = "SLURM_TIME_FORMAT=%s ${SLURM_JWT:+SLURM_JWT=$SLURM_JWT}"
            (folder / name).write_text(f'#!/bin/sh\nexec {SCRIPT} run {self.slurm.folder} env {variables} {name} "$@"\n')
            (folder / name).chmod(0o755)
        os.environ["PATH"] += f":{folder}"

    def submit(self, *options: str, script: str = "sleep 3000") -> str:
        return self.slurm.command("sbatch", "--parsable", "--output=/dev/null", "--time=60", *options, "--wrap", script).strip()

    def show(self) -> str:
        return self.slurm.command("scontrol", "show", "job", self.job)

    def nodes(self) -> set[str]:
        hosts = self.slurm.command("squeue", "--noheader", "--states=RUNNING", f"--jobs={self.job}", "--format=%N").strip()
        return {name.removeprefix("gpu-") for name in self.slurm.command("scontrol", "show", "hostnames", hosts).split()} if hosts else set()

    def kept(self) -> set[str]:
        return {machine for machine, reason in self.slurm.drains().items() if reason.removesuffix(" (spare)") == f"navarch: kept for job {self.job}"}

    def fail(self) -> None:
        self.site.machines.lose_gpu(self.failed)
        self.site.wait("the kept nodes", lambda: len(self.kept()) == 3)


def time_slurm(bed: Testbed, failure: str) -> float:
    training = Training(bed)
    site = training.site
    site.watch(5)
    failed_at = time.monotonic()
    if failure == "dead machine":
        site.machines.vanish(training.failed)
        training.slurm.power_off(training.failed)
    else:
        site.machines.lose_gpu(training.failed)
    if failure == "crash":
        site.watch(CRASH_AFTER)
        (training.slurm.folder / "crash").touch()
    return site.time_until("the job on the spare", lambda: training.spare in training.nodes(), failed_at)


def slurm_job_runs_on_the_spare(bed: Testbed) -> None:
    training = Training(bed)
    site = training.site
    # A node that has become the spare after an eviction is still down.
    reason = site.wait("the spare's drain", lambda: training.slurm.drains()[training.spare])
    training.slurm.command("scontrol", "update", f"NodeName=gpu-{training.spare}", "State=DOWN", f"Reason={reason}")
    training.fail()
    site.wait("the kept state", lambda: len(site.group.run("-o", "name", "list", "--state", "kept").split()) == 3)
    site.wait("the requeue", lambda: "Restarts=1" in training.show())
    site.group.kill_leader()
    site.wait("the job on the spare", lambda: training.spare in training.nodes())
    assert training.slurm.command("squeue", "--noheader", "--states=RUNNING", "--format=%i").split() == [training.job]
    site.wait("the job's own priority", lambda: "Nice=500" in training.show() and "navarch:nice" not in training.show())
    assert not training.kept(), training.slurm.drains()
    bed.log("ok: a job that hangs runs on the spare")


def crashed_slurm_job_runs_before_its_dependents(bed: Testbed) -> None:
    training = Training(bed)
    site, slurm = training.site, training.slurm
    slurm.command("scancel", *training.small)
    dependent = training.submit(f"--dependency=afterok:{training.job}")
    site.wait("the dependent", lambda: "is waiting" in site.group.call("explain", "job", dependent).stdout)
    assert "its nodes had no fault" in site.group.run("explain", "job", training.job)
    site.machines.lose_gpu(training.failed)
    (slurm.folder / "crash").touch()
    site.wait("the job on the spare", lambda: training.spare in training.nodes())
    assert f"afterok:{training.job}(unfulfilled)" in slurm.command("scontrol", "show", "job", dependent)
    site.wait("the report", lambda: site.group.query("reliability")["restarted_jobs"] == 1)
    # The second run fails for its own error.
    (slurm.folder / "crash").touch()
    site.watch(15)
    assert "JobState=FAILED" in training.show() and "Restarts=1" in training.show(), training.show()
    topics = [one["topic"] for one in site.group.query("explain", "job", training.job)["findings"]]
    assert topics[:3] == ["hit", "restart", "ran again"], topics
    bed.log("ok: a job that has crashed runs again once, and its dependent waits for it")


def job_without_a_spare_is_first_in_its_queue(bed: Testbed) -> None:
    training = Training(bed)
    site, slurm = training.site, training.slurm
    slurm.drain(training.spare, "new cables")
    # The small jobs start on the nodes that the job leaves, but this one waits for the same nodes as the job.
    training.submit("--nodes=3", "--gpus-per-node=8")
    site.machines.lose_gpu(training.failed)
    site.wait("the job's place in the queue", lambda: "navarch:nice=500" in training.show())
    slurm.command("scancel", *training.small)
    slurm.command("scontrol", "update", f"NodeName=gpu-{training.spare}", "State=RESUME")
    site.wait("the job", lambda: len(training.nodes()) == 3)
    site.wait("the job's own priority", lambda: "Nice=500" in training.show())
    bed.log("ok: a job that gets no spare is first in its queue")


def kept_nodes_lose_no_verdict(bed: Testbed) -> None:
    training = Training(bed)
    site, slurm = training.site, training.slurm
    unclean, checked = sorted(training.nodes() - {training.failed})
    (slurm.folder / f"broken-gpu-{unclean}").touch()
    training.fail()
    # NHC drains a node that fails a check with the reason that the node has.
    slurm.drain(checked, slurm.drains()[checked])
    site.wait("the epilog", lambda: "Restarts=1" in training.show())
    slurm.drain(training.spare, "new cables")
    site.wait("the requeue", lambda: "JobState=PENDING" in training.show())
    site.wait("the end of the keeping", lambda: not training.kept())
    site.watch(WATCH)
    drains = slurm.drains()
    assert drains[training.spare] == "new cables" and all("health check" in drains[one] for one in (unclean, checked)), drains
    bed.log("ok: a failed epilog, a failed check and an administrator's drain outlast the keeping of their nodes")


def publish_gpus(kubernetes: Kubernetes, machine: str) -> None:
    """Replaces the device plugin of a machine with a DRA driver."""
    name, api = f"gpu-{machine}", kubernetes.api
    devices = [{"name": f"gpu-{index}", "attributes": {"uuid": {"string": f"GPU-fake-{machine}-{index}"}}} for index in range(8)]
    spec = {"driver": DRIVER, "nodeName": name, "pool": {"name": name, "generation": 1, "resourceSliceCount": 1}, "devices": devices}
    api.send("POST", f"{DRA}/resourceslices", {"metadata": {"name": name}, "spec": spec})
    api.send("PATCH", f"{NODES}/{name}/status", {"status": {"capacity": {GPU: None}, "allocatable": {GPU: None}}})


def template(kubernetes: Kubernetes, gpus: int, uses_claims: bool) -> dict[str, Any]:
    """Returns the specification of a Pod with GPUs."""
    container: dict[str, Any] = {"name": "main", "image": "never-pulled", "resources": {"limits": {GPU: str(gpus)}}}
    if not uses_claims:
        return {"containers": [container], "nodeSelector": LABELS}
    selector = {"cel": {"expression": f"device.driver == '{DRIVER}'"}}
    kubernetes.api.send("POST", f"{DRA}/deviceclasses", {"metadata": {"name": DRIVER}, "spec": {"selectors": [selector]}})
    devices = {"requests": [{"name": "gpus", "exactly": {"deviceClassName": DRIVER, "count": gpus}}]}
    claims = f"{DRA}/namespaces/default/resourceclaimtemplates"
    kubernetes.api.send("POST", claims, {"metadata": {"name": "gpus"}, "spec": {"spec": {"devices": devices}}})
    container["resources"] = {"claims": [{"name": "gpus"}]}
    return {"containers": [container], "nodeSelector": LABELS, "resourceClaims": [{"name": "gpus", "resourceClaimTemplateName": "gpus"}]}


def start_cluster(bed: Testbed, spares: int, uses_claims: bool, **workload: Any) -> tuple[Kubernetes, Kubelets, Site]:
    kubernetes = Kubernetes(bed.programs)
    kubelets, site = Kubelets(kubernetes), Site(bed, kubernetes, 1, spares, **workload)
    site.kubelets = kubelets.step
    kubernetes.api.start_component("kube-controller-manager", "--controllers=job,replicaset,resourceclaim-controller,pod-garbage-collector-controller")
    for machine in site.machines.agents if uses_claims else ():
        publish_gpus(kubernetes, machine)
    return kubernetes, kubelets, site


def time_kubernetes(bed: Testbed, failure: str) -> float:
    kubernetes, kubelets, site = start_cluster(bed, 1, True)
    (spare,) = site.spares()
    policy = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}
    spec = {"template": {"spec": template(kubernetes, 8, True) | {"restartPolicy": "Never"}}, "podFailurePolicy": policy}
    kubernetes.api.send("POST", JOBS, {"metadata": {"name": "train"}, "spec": spec})
    ((pod, working),) = site.wait("the Job's Pod", lambda: kubelets.running).items()
    site.watch(5)
    failed_at = time.monotonic()
    if failure == "dead machine":
        kubelets.dead.add(working)
        site.machines.vanish(working)
    else:
        site.machines.lose_gpu(working)
    if failure == "crash":
        site.watch(CRASH_AFTER)
        ended = {"terminated": {"exitCode": 1, "finishedAt": time.strftime("%FT%TZ", time.gmtime())}}
        container = {"name": "main", "image": "never-pulled", "imageID": "", "ready": False, "restartCount": 0, "state": ended}
        kubernetes.api.send("PATCH", f"{PODS}/{pod}/status", {"status": {"phase": "Failed", "containerStatuses": [container]}})
    took = site.time_until("the Job on the spare", lambda: spare in kubelets.running.values(), failed_at)
    site.wait("the record of that", lambda: "ran again" in site.group.call("explain", "job", pod).stdout)
    return took


def job_with_a_claim_runs_on_the_spare(bed: Testbed) -> None:
    time_kubernetes(bed, "hang")
    bed.log("ok: the Job runs on the spare")


def reset_of_one_gpu_evicts_one_pod(bed: Testbed) -> None:
    kubernetes, _, site = start_cluster(bed, 0, True, reset_one_gpu=True)
    (machine,), labels = site.machines.agents, {"app": "model"}
    spec = {"replicas": 8, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": template(kubernetes, 1, True)}}
    kubernetes.api.send("POST", "/apis/apps/v1/namespaces/default/replicasets", {"metadata": {"name": "model"}, "spec": spec})

    def running() -> set[str]:
        pods = kubernetes.api.send("GET", f"{PODS}?labelSelector=app%3Dmodel")["items"]
        return {pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] == "Running"}

    site.wait("the replicas", lambda: len(running()) == 8)
    before, claims = running(), kubernetes.api.send("GET", f"{DRA}/namespaces/default/resourceclaims")["items"]
    owners = {one["status"]["allocation"]["devices"]["results"][0]["device"]: one["status"]["reservedFor"][0]["name"] for one in claims}
    site.machines.log_xid(machine, 119, "Timeout waiting for RPC from GSP")
    site.wait("the new replica", lambda: len(running()) == 8 and running() != before)
    assert before - running() == {owners[f"gpu-{FAILING}"]}, (before, running())
    assert [file.name for file in site.resets.iterdir()] == [f"GPU-fake-{machine}-{FAILING}"]
    assert kubernetes.api.send("GET", f"{PODS}/dns-{machine}"), "a Pod without a GPU was evicted"
    bed.log("ok: the reset of one GPU evicted one of eight replicas")


def pods_with_unknown_gpus_are_not_taken_for_dead(bed: Testbed) -> None:
    kubernetes, kubelets, site = start_cluster(bed, 0, False, reset_one_gpu=True, fatal_deadline="5s")
    spec = {"parallelism": 8, "template": {"spec": template(kubernetes, 1, False) | {"restartPolicy": "Never"}}}
    kubernetes.api.send("POST", JOBS, {"metadata": {"name": "batch"}, "spec": spec})
    site.wait("the Pods", lambda: len(kubelets.running) == 8)
    before, (machine,) = dict(kubelets.running), site.machines.agents
    site.machines.log_xid(machine, 119, "Timeout waiting for RPC from GSP")
    site.wait("the drain", lambda: "Pod default/batch" in site.group.node(machine)["waits_for"])
    site.watch(WATCH)
    assert kubelets.running == before and not any(site.resets.iterdir())
    bed.log("ok: without a mapping, all eight Pods keep running")


MEASURED: dict[str, Callable[[Testbed, str], float]] = {"slurm": time_slurm, "kubernetes": time_kubernetes}
STORIES: dict[str, list[Callable[[Testbed], None]]] = {
    "slurm": [
        slurm_job_runs_on_the_spare,
        crashed_slurm_job_runs_before_its_dependents,
        job_without_a_spare_is_first_in_its_queue,
        kept_nodes_lose_no_verdict,
    ],
    "kubernetes": [job_with_a_claim_runs_on_the_spare, reset_of_one_gpu_evicts_one_pod, pods_with_unknown_gpus_are_not_taken_for_dead],
}


def play(name: str, story: int, is_measured: bool) -> None:
    Group.has_defaults = is_measured
    with testbed(name) as bed:
        if is_measured:
            print(MEASURED[name](bed, FAILURES[story]))
        else:
            STORIES[name][story](bed)


def run(name: str, rounds: int) -> None:
    """Plays each story in a process of its own, because Slurm needs new namespaces."""
    command = [*(ISOLATED if name == "slurm" else ()), sys.executable, __file__, name, "--measure", str(rounds), "--play"]
    if not rounds:
        for story in range(len(STORIES[name])):
            subprocess.run([*command, str(story)], check=True)
        return

    def median(story: int) -> float:
        return statistics.median(float(subprocess.check_output([*command, str(story)], text=True).split()[-1]) for _ in range(rounds))

    # The times consist of waits, so the kinds of failure can share the machine.
    with ThreadPoolExecutor() as threads:
        for failure, took in zip(FAILURES, threads.map(median, range(len(FAILURES))), strict=True):
            print(f"{name}: {failure}: until the job runs on the spare: median {took:.1f} s of {rounds} rounds", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCHEDULER", help=f"{', '.join(MISSING)}; default: all")
    parser.add_argument("--measure", type=int, default=0, metavar="ROUNDS")
    parser.add_argument("--play", type=int, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - MISSING.keys():
        parser.error(f"unknown scheduler {', '.join(unknown)}; choose from {', '.join(MISSING)}")
    for name in arguments.names or MISSING:
        if arguments.play is not None:
            play(name, arguments.play, arguments.measure > 0)
        elif reason := MISSING[name]():
            print(f"SKIPPED: {name}: {reason}", flush=True)
        else:
            run(name, arguments.measure)


if __name__ == "__main__":
    main()
