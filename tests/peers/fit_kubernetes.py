"""Tests that Navarch launches machines for exactly those random Pods that the real kube-scheduler places on them.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/fit_kubernetes.py [--seed N] [--count N]

The scenario is in fit.py, and the Pods come from fit_pods.py.
"""

from __future__ import annotations

from collections.abc import Iterable

import fit_pods
from fit import Comparison, Jobs, parse_arguments
from fit_pods import ALLOCATABLE, DRIVER, PLUGIN_DEVICES, TAINTS, Object, quantities
from programs import Programs, wait_for
from scheduler_fleet import testbed
from scheduler_kubernetes import GPU, NODES, PODS, Kubernetes, is_unschedulable, missing

DRA = "/apis/resource.k8s.io/v1"
CONTROLLERS = ("daemonset", "resourceclaim", "node-lifecycle", "garbage-collector", "pod-garbage-collector")
JOBS, DAEMONS = f"{PODS}?labelSelector=role=job", f"{PODS}?labelSelector=role=daemon"
IMMEDIATELY = {"gracePeriodSeconds": 0}
SIZE, BATCH = 8, 25


def container(**resources: dict[str, str]) -> Object:
    return {"name": "main", "image": "never-pulled", "resources": resources}


def daemon_set() -> Object:
    requests, labels = quantities(fit_pods.DAEMON_REQUESTS), {"role": "daemon"}
    spec = {"containers": [container(limits=requests)], "tolerations": [{"operator": "Exists"}]}
    template = {"metadata": {"labels": labels}, "spec": spec}
    return {"metadata": {"name": "device-plugin"}, "spec": {"selector": {"matchLabels": labels}, "template": template}}


def node_status(ready: bool) -> Object:
    allocatable = ALLOCATABLE | (PLUGIN_DEVICES if ready else {})
    capacity = allocatable | {"cpu": 96_000, "memory": 2**40}
    conditions = [{"type": "Ready", "status": str(ready)}]
    return {"capacity": quantities(capacity), "allocatable": quantities(allocatable), "conditions": conditions}


def new_node(machine: str) -> Object:
    name = f"gpu-{machine}"
    metadata = {"name": name, "labels": fit_pods.NODE_LABELS | {"kubernetes.io/hostname": name}}
    return {"metadata": metadata, "spec": {"providerID": f"fake:///zone/{machine}", "taints": TAINTS}, "status": node_status(False)}


def resource_slice(node: str) -> Object:
    devices = [{"name": f"device-{number}"} for number in range(fit_pods.DRIVER_DEVICES)]
    pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
    return {"metadata": {"name": node}, "spec": {"driver": DRIVER, "nodeName": node, "pool": pool, "devices": devices}}


class KubernetesJudge(Kubernetes):
    """A `Judge`, with kube-controller-manager. A node becomes ready, and gets its devices, when its DaemonSet Pod starts."""

    def __init__(self, programs: Programs) -> None:
        super().__init__(programs)
        self.whole_machine = {"containers": [container(limits={GPU: "8", "cpu": "64"})], "tolerations": TAINTS, "restartPolicy": "Never"}
        self.starting: set[str] = set()

    def begin(self) -> dict[str, str]:
        replacements = super().begin()
        controllers = ",".join(f"{name}-controller" for name in CONTROLLERS)
        # The long grace period replaces the kubelets' heartbeats.
        self.api.start_component("kube-controller-manager", f"--controllers={controllers}", "--node-monitor-grace-period=1h")
        objects = [("/apis/apps/v1/namespaces/default/daemonsets", daemon_set())]
        objects.append(("/apis/node.k8s.io/v1/runtimeclasses", fit_pods.RUNTIME_CLASS))
        for driver in (DRIVER, fit_pods.OTHER_DRIVER):
            spec = {"selectors": [{"cel": {"expression": f'device.driver == "{driver}"'}}]}
            objects.append((f"{DRA}/deviceclasses", {"metadata": {"name": f"any.{driver}"}, "spec": spec}))
        for name, requests in fit_pods.TEMPLATES.items():
            template = {"metadata": {"name": name}, "spec": {"spec": {"devices": {"requests": requests}}}}
            objects.append((f"{DRA}/namespaces/default/resourceclaimtemplates", template))
        self.api.send_all("POST", objects)
        return replacements

    def items(self, path: str) -> dict[str, Object]:
        return {one["metadata"]["name"]: one for one in self.api.send("GET", path)["items"]}

    def join(self, machine: str, cordoned: bool) -> None:
        self.register([machine])

    def register(self, machines: list[str]) -> None:
        self.api.send_all("POST", ((NODES, new_node(machine)) for machine in machines))
        self.starting |= {f"gpu-{machine}" for machine in machines}

    def start_daemons(self) -> None:
        daemons = self.items(f"{DAEMONS}&fieldSelector=spec.nodeName!=,status.phase=Pending") if self.starting else {}
        nodes = {name: one["spec"]["nodeName"] for name, one in daemons.items() if one["spec"]["nodeName"] in self.starting}
        self.starting -= set(nodes.values())
        self.api.send_all("PATCH", ((f"{PODS}/{name}/status", {"status": {"phase": "Running"}}) for name in nodes))
        self.api.send_all("POST", ((f"{DRA}/resourceslices", resource_slice(node)) for node in nodes.values()))
        self.api.send_all("PATCH", ((f"{NODES}/{node}/status", {"status": node_status(True)}) for node in nodes.values()))

    def power_off(self, machine: str) -> None:
        self.api.send("DELETE", f"{DRA}/resourceslices/gpu-{machine}")

    def usable(self) -> set[str]:
        self.start_daemons()
        nodes = {name for name, one in self.items(NODES).items() if one["spec"]["taints"] == TAINTS} - self.starting
        return {name.removeprefix("gpu-") for name in nodes}

    def classify(self, seed: int, count: int) -> tuple[Jobs, Jobs]:
        """Has a node for each Pod of a batch, so that every Pod is offered an empty one."""
        pods = fit_pods.RandomPods(seed)
        jobs = {f"random-{number:03}": pods.spec() for number in range(count)}
        self.register([f"judge-{number}" for number in range(BATCH)])
        wait_for("the nodes of the classification", lambda: len(self.usable()) == BATCH)
        placed: set[str] = set()
        for first in range(0, count, BATCH):
            batch = dict(list(jobs.items())[first : first + BATCH])
            self.enqueue(batch)
            placed.update(self.placements())
            self.withdraw(batch)
            wait_for("the deletion of the claims", lambda: not self.items(f"{DRA}/resourceclaims"))
        self.api.send_all("DELETE", ((path, IMMEDIATELY) for path in (NODES, f"{DRA}/resourceslices", PODS)))
        return {job: jobs[job] for job in jobs if job in placed}, {job: jobs[job] for job in jobs if job not in placed}

    def enqueue(self, jobs: Jobs) -> None:
        pods = ({"metadata": {"name": name, "labels": {"role": "job"}}, "spec": spec} for name, spec in jobs.items())
        self.api.send_all("POST", ((PODS, one) for one in pods))
        unbound = f"{JOBS}&fieldSelector=spec.nodeName="
        wait_for("the scheduler's decisions", lambda: all(map(is_unschedulable, self.items(unbound).values())))

    def withdraw(self, jobs: Iterable[str]) -> None:
        self.api.send_all("DELETE", ((f"{PODS}/{job}", IMMEDIATELY) for job in jobs))

    def identify(self, job: str) -> str:
        return f"Pod default/{job}"

    def placements(self) -> dict[str, list[str]]:
        self.start_daemons()
        pods = self.items(f"{JOBS}&fieldSelector=spec.nodeName!=,status.phase!=Succeeded")
        return {name: [one["spec"]["nodeName"].removeprefix("gpu-")] for name, one in pods.items()}


def main() -> None:
    arguments = parse_arguments(__doc__, 200)
    if reason := missing():
        print(f"SKIPPED: fit of Pods: {reason}")
        return
    with testbed("fit of Pods") as bed:
        Comparison(bed, KubernetesJudge(bed.programs), SIZE, arguments).play()


if __name__ == "__main__":
    main()
