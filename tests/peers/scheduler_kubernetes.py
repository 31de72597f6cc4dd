"""A real Kubernetes control plane, for which the test acts as the kubelets."""

from __future__ import annotations

import contextlib
import http.client
import json
import pathlib
import shutil
import signal
import ssl
from collections.abc import Iterable
from typing import Any

import yaml
from programs import Programs, wait_for

from cluster import ADMIN, ETCD, HOME, ROOT, Cluster

NODES, PODS = "/api/v1/nodes", "/api/v1/namespaces/default/pods"
ACCOUNTS, RBAC = "/api/v1/namespaces/default/serviceaccounts", "/apis/rbac.authorization.k8s.io/v1"
GPU, TAINT, DESCRIPTION = "nvidia.com/gpu", "status-taint.cluster-autoscaler.kubernetes.io/navarch", "kubernetes.io/description"
LABELS = {"pool": "training"}


def missing() -> str:
    programs = (HOME / "bin/kube-apiserver", HOME / "bin/kube-scheduler", HOME / "bin/kube-controller-manager", ETCD, "openssl")
    absent = [str(one) for one in programs if shutil.which(one) is None]
    return f"missing {', '.join(absent)}; tests/peers/install.sh installs what it can" if absent else ""


def manifest() -> dict[str, Any]:
    """Returns the RBAC objects for Navarch, keyed by kind."""
    return {one["kind"]: one for one in yaml.safe_load_all((ROOT / "deploy/kubernetes/scheduler.yaml").read_text())}


class ControlPlane(Cluster):
    """kube-apiserver, etcd and kube-scheduler."""

    def serve(self, *flags: str) -> pathlib.Path:
        """Starts them, with these flags for the API server. Returns a kubeconfig with only the manifest's permissions."""
        # The default address requires a default route, which a new network namespace does not have.
        self.api_server("--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", *flags)
        self.start_component("kube-scheduler")
        wait_for("the default namespace", lambda: self.send("GET", "/api/v1/namespaces/default"))
        # Pods need this account, which kube-controller-manager would create.
        self.send("POST", ACCOUNTS, {"metadata": {"name": "default"}})
        for kind, one in manifest().items():
            self.send("POST", ACCOUNTS if kind == "ServiceAccount" else f"{RBAC}/{kind.lower()}s", one)
        # The default lifetime of an hour is shorter than the longest test.
        token = self.send("POST", f"{ACCOUNTS}/navarch-scheduler/token", {"spec": {"expirationSeconds": 86_400}})
        return self.kubeconfig("navarch", token["status"]["token"])

    def start_component(self, name: str, *flags: str) -> None:
        client = ("--kubeconfig", str(self.kubeconfig(name, ADMIN)), "--kube-api-qps=500", "--kube-api-burst=500")
        self.start(name, *client, "--secure-port=0", "--leader-elect=false", *flags)

    def send_all(self, method: str, requests: Iterable[tuple[str, Any]]) -> None:
        """Sends each body to its path, all on one connection. Every request has to succeed."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        context = ssl.create_default_context(cafile=str(self.ca_file))
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=context)) as connection:
            for path, body in requests:
                connection.request(method, path, json.dumps(body).encode(), {"authorization": f"Bearer {ADMIN}", "content-type": kind})
                answer = connection.getresponse()
                text = answer.read().decode()
                assert answer.status < 300, f"{method} {path} {json.dumps(body)}: {text}"

    def freeze(self, frozen: bool) -> None:
        self.server.send_signal(signal.SIGSTOP if frozen else signal.SIGCONT)


def pod(name: str, owner: tuple[str, str], limits: dict[str, str], **spec: Any) -> dict[str, Any]:
    reference = {"apiVersion": owner[0], "kind": owner[1], "name": name, "uid": name, "controller": True}
    container = {"name": "main", "image": "never-pulled", "resources": {"limits": limits}}
    metadata = {"name": name, "namespace": "default", "ownerReferences": [reference]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container], **spec}}


def is_unschedulable(one: dict[str, Any]) -> bool:
    return any(condition.get("reason") == "Unschedulable" for condition in one["status"].get("conditions", []))


def drain_reason(node: dict[str, Any]) -> str:
    annotations = node["metadata"].get("annotations", {})
    if node["spec"].get("unschedulable"):
        return annotations[DESCRIPTION]
    tainted = any(taint["key"] in (TAINT, "navarch.dev/cordoned") for taint in node["spec"].get("taints", []))
    return annotations.get("navarch.dev/reason", "no reason") if tainted else ""


class Kubernetes:
    """A `Scheduler`. Node names differ from machine ids, so that Navarch has to match by provider id."""

    page = "kubernetes.md"

    def __init__(self, programs: Programs, *flags: str) -> None:
        """`flags` are passed to the API server."""
        self.api, self.flags = ControlPlane(programs), flags

    def begin(self) -> dict[str, str]:
        return {"/etc/navarch/kubeconfig": str(self.api.serve(*self.flags))}

    def end(self) -> None:
        pass

    def join(self, machine: str, cordoned: bool) -> None:
        name, resources = f"gpu-{machine}", {"cpu": "8", "memory": "64Gi", "pods": "110", GPU: "8"}
        taints = [{"key": TAINT, "effect": "NoSchedule"}] if cordoned else []
        self.api.send("POST", NODES, {
            "apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": LABELS},
            "spec": {"providerID": f"fake:///zone/{machine}", "taints": taints},
            "status": {"capacity": resources, "allocatable": resources, "conditions": [{"type": "Ready", "status": "True"}]},
        })
        # Neither Pod may block the machine's termination. Navarch has to evict the second one.
        self.api.send("POST", PODS, pod(f"plugin-{machine}", ("apps/v1", "DaemonSet"), {}, nodeName=name))
        self.restore_services(machine)
        # The API server taints a new node as not ready. kube-controller-manager would remove that taint.
        self.api.send("PATCH", f"{NODES}/{name}", {"spec": {"taints": taints}})

    def power_off(self, machine: str) -> None:
        assert not self.api.send("GET", f"{PODS}/dns-{machine}"), f"{machine} was terminated before its Pod was evicted"

    def restore_services(self, machine: str) -> None:
        assert not self.api.send("GET", f"{PODS}/dns-{machine}"), f"the Pod on {machine} was not evicted"
        self.api.send("POST", PODS, pod(f"dns-{machine}", ("apps/v1", "ReplicaSet"), {}, nodeName=f"gpu-{machine}"))

    def submit(self, job: str) -> None:
        self.api.send("POST", PODS, pod(job, ("batch/v1", "Job"), {GPU: "8"}, nodeSelector=LABELS, restartPolicy="Never"))

    def running(self) -> dict[str, str]:
        """Maps each running job to its machine. Also starts bound Pods and deletes evicted Pods, as a kubelet would."""
        jobs = {}
        for one in self.api.send("GET", f"{PODS}?fieldSelector=spec.nodeName!=,status.phase!=Succeeded")["items"]:
            name, owner = one["metadata"]["name"], one["metadata"]["ownerReferences"][0]["kind"]
            if "deletionTimestamp" in one["metadata"]:
                assert owner == "ReplicaSet", f"Pod {name} of a {owner} was evicted"
                self.api.send("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
            elif one["status"]["phase"] == "Pending":
                self.api.send("PATCH", f"{PODS}/{name}/status", {"status": {"phase": "Running"}})
            if owner == "Job":
                jobs[name] = one["spec"]["nodeName"].removeprefix("gpu-")
        return jobs

    def finish(self, job: str) -> None:
        self.api.send("PATCH", f"{PODS}/{job}/status", {"status": {"phase": "Succeeded"}})

    def succeeded(self) -> set[str]:
        pods = self.api.send("GET", f"{PODS}?fieldSelector=status.phase=Succeeded")["items"]
        return {one["metadata"]["name"] for one in pods}

    def drains(self) -> dict[str, str]:
        return {one["metadata"]["name"].removeprefix("gpu-"): drain_reason(one) for one in self.api.send("GET", NODES)["items"]}

    def drain(self, machine: str, reason: str) -> None:
        patch = {"metadata": {"annotations": {DESCRIPTION: reason}}, "spec": {"unschedulable": True}}
        self.api.send("PATCH", f"{NODES}/gpu-{machine}", patch)

    def resume(self, machine: str) -> None:
        self.api.send("PATCH", f"{NODES}/gpu-{machine}", {"spec": {"unschedulable": None, "taints": None}})

    def shows_fault(self, machine: str) -> bool:
        node = self.api.send("GET", f"{NODES}/gpu-{machine}")
        conditions = {one["type"]: one["status"] for one in node["status"]["conditions"]}
        return "XID 79" in drain_reason(node) and conditions == {"Ready": "True", "NavarchHealthy": "False"}

    def freeze(self, frozen: bool) -> None:
        self.api.freeze(frozen)
