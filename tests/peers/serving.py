"""Runs model servers on a real Kubernetes through a rise and a fall in load, a consolidation, a rollout and a dead GPU.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/serving.py

Throughout, each model that has two replicas and a budget must have a ready one.
"""

from __future__ import annotations

import time
from typing import Any

from jobs import Followed
from scheduler_fleet import POOL, Machines, Testbed, testbed
from scheduler_kubernetes import GPU, LABELS, NODES, PODS, Kubernetes, missing

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
HOST = "kubernetes.io/hostname"
# How long a replica loads its model, in seconds.
LOADING = 3.0


class Hosts(Kubernetes):
    """Nodes with the label that a kubelet sets for its host name."""

    def join(self, machine: str, cordoned: bool) -> None:
        super().join(machine, cordoned)
        self.api.send("PATCH", f"{NODES}/gpu-{machine}", {"metadata": {"labels": {HOST: machine}}})


class Site(Followed):
    """A pool that follows its demand, and the kubelets of its machines."""

    def __init__(self, bed: Testbed) -> None:
        self.kubernetes = Hosts(bed.programs)
        self.api = self.kubernetes.api
        self.pool = bed.start_scheduler(self.kubernetes) | {"scale_down_cooldown": "5s", "health": {"repair": ["reboot"]}}
        self.pool["workload"]["fatal_deadline"] = "5s"
        self.api.start_component("kube-controller-manager", "--controllers=deployment,replicaset,disruption,pod-garbage-collector-controller")
        self.group = bed.start_group()
        self.machines = Machines(self.group, self.kubernetes)
        self.machines.cordoned = True
        self.bound_at: dict[str, float] = {}
        # The machines of each model's ready replicas.
        self.ready: dict[str, list[str]] = {}
        # The models that must always have a ready replica.
        self.watched: set[str] = set()
        # The machine whose GPUs have stopped.
        self.broken = ""
        self.group.apply(self.pool)

    def kubelets(self) -> None:
        self.ready = {}
        for pod in self.api.send("GET", f"{PODS}?fieldSelector=spec.nodeName!=")["items"]:
            name, machine = pod["metadata"]["name"], pod["spec"]["nodeName"].removeprefix("gpu-")
            if "deletionTimestamp" in pod["metadata"]:
                self.api.send("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
            elif model := pod["metadata"].get("labels", {}).get("app"):
                is_ready = machine != self.broken and time.monotonic() > self.bound_at.setdefault(name, time.monotonic()) + LOADING
                condition = {"type": "Ready", "status": str(is_ready)}
                if not any(condition.items() <= one.items() for one in pod["status"].get("conditions", [])):
                    self.api.send("PATCH", f"{PODS}/{name}/status", {"status": {"phase": "Running", "conditions": [condition]}})
                if is_ready:
                    self.ready.setdefault(model, []).append(machine)
        for run in self.machines.runs():
            self.broken = "" if run.machine == self.broken else self.broken
            self.machines.complete(run)
        assert self.watched <= self.ready.keys(), f"a model has no ready replica: {self.ready}"

    def deploy(self, model: str, gpus: int, replicas: int, is_apart: bool) -> None:
        selector = {"matchLabels": {"app": model}}
        container = {"name": "main", "image": "never-pulled", "resources": {"limits": {GPU: str(gpus)}}}
        pod: dict[str, Any] = {"containers": [container], "nodeSelector": LABELS}
        if is_apart:
            rule = {"topologyKey": HOST, "labelSelector": selector}
            pod["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [rule]}}
        spec = {"replicas": replicas, "selector": selector, "template": {"metadata": {"labels": selector["matchLabels"]}, "spec": pod}}
        self.api.send("POST", DEPLOYMENTS, {"metadata": {"name": model}, "spec": spec})
        self.api.send("POST", BUDGETS, {"metadata": {"name": model}, "spec": {"maxUnavailable": 1, "selector": selector}})

    def scale(self, model: str, replicas: int) -> None:
        self.api.send("PATCH", f"{DEPLOYMENTS}/{model}", {"spec": {"replicas": replicas}})

    def favor(self, model: str, machines: list[str]) -> None:
        """Makes a model's replicas on these machines the last to go."""
        for pod in self.api.send("GET", f"{PODS}?labelSelector=app={model}")["items"]:
            if pod["spec"]["nodeName"].removeprefix("gpu-") in machines:
                cost = {"controller.kubernetes.io/pod-deletion-cost": "1"}
                self.api.send("PATCH", f"{PODS}/{pod['metadata']['name']}", {"metadata": {"annotations": cost}})

    def wait_for_replicas(self, **counts: int) -> None:
        self.wait(f"the replicas {counts}", lambda: {model: len(machines) for model, machines in self.ready.items()} == counts)


def play(bed: Testbed) -> None:
    site = Site(bed)
    group = site.group
    site.deploy("chat", 2, 4, True)
    site.wait_for_replicas(chat=4)
    site.deploy("code", 1, 4, True)
    site.wait_for_replicas(chat=4, code=4)
    site.watched = {"chat", "code"}
    assert len(group.ledger("created")) == 4, group.ledger("created")
    site.deploy("search", 4, 6, False)
    site.wait_for_replicas(chat=4, code=4, search=6)
    site.watched.add("search")
    bed.log(f"ok: the load has risen to {len(site.machines.agents)} machines")

    site.favor("chat", sorted(site.ready["chat"])[:2])
    site.favor("code", sorted(site.ready["code"])[2:])
    site.watch(1)
    for model in site.watched:
        site.scale(model, 2)
    site.wait_for_replicas(chat=2, code=2, search=2)
    site.wait("the idle machines' end", lambda: site.machines.agents.keys() == {one for each in site.ready.values() for one in each})
    before = len(site.machines.agents)
    assert before >= 4 and "`consolidate: true` would release" in group.run("explain", "pool", POOL)
    group.apply(site.pool | {"consolidate": True})
    group.kill_leader()
    site.wait("the consolidation", lambda: len(site.machines.agents) <= 3 and "release" not in group.run("pool", "list"))
    site.wait_for_replicas(chat=2, code=2, search=2)
    launches = len(group.ledger("created"))
    site.watch(15)
    assert len(group.ledger("created")) == launches, "the consolidation has undone itself"
    packed = set(site.machines.agents)
    bed.log(f"ok: consolidation has packed {before} machines into {len(packed)}, and the best packing is 2")

    rollout = ("rollout", "start", "--pool", POOL, "--action", "reboot")
    promise = group.call(*rollout, "--dry-run")
    assert promise.stderr.count("(a drain evicts it)") == 6 and "waits for the jobs" not in promise.stdout, promise
    group.run(*rollout, "--yes")
    site.wait("the first reboot", site.machines.history)
    group.kill_leader()
    site.wait("the rollout", lambda: group.rollout()["state"] == "succeeded")
    site.wait_for_replicas(chat=2, code=2, search=2)
    bed.log(f"ok: the rollout has rebooted {len(site.machines.history())} machines, and launched {len(group.ledger('created')) - launches}")

    # Nothing can save a model whose replicas all have the dead GPU's machine.
    site.watched = {model for model, machines in site.ready.items() if len(set(machines)) > 1}
    site.broken = site.ready["chat"][0]
    site.machines.lose_gpu(site.broken)
    site.watch(LOADING)
    site.wait_for_replicas(chat=2, code=2, search=2)
    bed.log("ok: the replicas of a dead GPU are ready again")


def main() -> None:
    if reason := missing():
        print(f"SKIPPED: {reason}")
        return
    with testbed("serving") as bed:
        play(bed)


if __name__ == "__main__":
    main()
