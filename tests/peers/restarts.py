"""Tests that a job on a failed GPU runs again, and that its neighbors keep running, on a real Slurm and a real Kubernetes.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/restarts.py [--measure ROUNDS] [SCHEDULER...]

With --measure, no leader is killed, and only the time from XID 79 until the job runs on the spare is printed.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from jobs import JOBS, WATCH, Followed, Kubelets
from scheduler_fleet import Machines, Scheduler, Testbed, testbed
from scheduler_kubernetes import GPU, LABELS, NODES, PODS, Kubernetes
from scheduler_slurm import ISOLATED, Slurm
from schedulers import MISSING

DRA = "/apis/resource.k8s.io/v1"
DRIVER = "gpu.nvidia.com"
# The index of the GPU for which `Machines` logs an XID.
FAILING = 3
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

    def spares(self) -> set[str]:
        return set(self.group.run("-o", "name", "list", "--state", "spare").split())


class Training:
    """A Slurm job on three nodes, with a spare beside it and a queue of small jobs that have a higher priority."""

    def __init__(self, bed: Testbed, **workload: Any) -> None:
        self.slurm = Slurm(bed.programs)
        self.slurm.settings += "\nEpilog=/s/epilog"
        (self.slurm.folder / "epilog").write_text(EPILOG)
        (self.slurm.folder / "epilog").chmod(0o755)
        self.site = Site(bed, self.slurm, 3, 1, **workload)
        (self.spare,) = self.site.spares()
        self.job = self.submit("--nodes=3", "--gpus-per-node=8", "--requeue", "--nice=500")
        self.site.wait("the job", lambda: len(self.nodes()) == 3)
        self.small = [self.submit("--gpus=1") for _ in range(6)]
        self.failed = sorted(self.nodes())[1]

    def submit(self, *options: str) -> str:
        return self.slurm.command("sbatch", "--parsable", "--output=/dev/null", "--time=60", *options, "--wrap", "sleep 3000").strip()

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


def slurm_job_runs_on_the_spare(bed: Testbed, is_measured: bool) -> float:
    training = Training(bed)
    if not is_measured:
        # A node that has become the spare after an eviction is still down.
        reason = training.site.wait("the spare's drain", lambda: training.slurm.drains()[training.spare])
        training.slurm.command("scontrol", "update", f"NodeName=gpu-{training.spare}", "State=DOWN", f"Reason={reason}")
    site, failed_at = training.site, time.monotonic()
    training.fail()
    if not is_measured:
        site.wait("the requeue", lambda: "Restarts=1" in training.show())
        site.group.kill_leader()
    site.wait("the job on the spare", lambda: training.spare in training.nodes())
    took = time.monotonic() - failed_at
    assert training.slurm.command("squeue", "--noheader", "--states=RUNNING", "--format=%i").split() == [training.job]
    site.wait("the job's own priority", lambda: "Nice=500" in training.show() and "navarch:nice" not in training.show())
    assert not training.kept(), training.slurm.drains()
    bed.log(f"ok: the job runs on the spare {took:.1f} s after XID 79")
    return took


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
    kubernetes.api.start_component("kube-controller-manager", "--controllers=job,replicaset,resourceclaim-controller")
    for machine in site.machines.agents if uses_claims else ():
        publish_gpus(kubernetes, machine)
    return kubernetes, kubelets, site


def job_with_a_claim_runs_on_the_spare(bed: Testbed, _: bool) -> float:
    kubernetes, kubelets, site = start_cluster(bed, 1, True)
    (spare,) = site.spares()
    policy = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}
    spec = {"template": {"spec": template(kubernetes, 8, True) | {"restartPolicy": "Never"}}, "podFailurePolicy": policy}
    kubernetes.api.send("POST", JOBS, {"metadata": {"name": "train"}, "spec": spec})
    (working,) = site.wait("the Job's Pod", lambda: kubelets.running).values()
    failed_at = time.monotonic()
    site.machines.lose_gpu(working)
    site.wait("the Job on the spare", lambda: spare in kubelets.running.values())
    took = time.monotonic() - failed_at
    bed.log(f"ok: the Job runs on the spare {took:.1f} s after XID 79")
    return took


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


MEASURED: dict[str, Callable[[Testbed, bool], float]] = {"slurm": slurm_job_runs_on_the_spare, "kubernetes": job_with_a_claim_runs_on_the_spare}
OTHERS: dict[str, list[Callable[[Testbed], None]]] = {
    "slurm": [kept_nodes_lose_no_verdict],
    "kubernetes": [reset_of_one_gpu_evicts_one_pod, pods_with_unknown_gpus_are_not_taken_for_dead],
}


def play(name: str, story: int, is_measured: bool) -> None:
    with testbed(name) as bed:
        if story > 0:
            OTHERS[name][story - 1](bed)
        elif (took := MEASURED[name](bed, is_measured)) and is_measured:
            print(took)


def run(name: str, rounds: int) -> None:
    """Plays each story in a process of its own, because Slurm needs new namespaces."""
    command = [*(ISOLATED if name == "slurm" else ()), sys.executable, __file__, name, "--measure", str(rounds), "--play"]
    if not rounds:
        for story in range(len(OTHERS[name]) + 1):
            subprocess.run([*command, str(story)], check=True)
        return
    times = [float(subprocess.check_output([*command, "0"], text=True).split()[-1]) for _ in range(rounds)]
    print(f"{name}: XID 79 until the job runs on the spare: median {statistics.median(times):.1f} s of {rounds} rounds")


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
