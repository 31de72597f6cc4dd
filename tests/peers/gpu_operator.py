"""Tests GPU resets and device plugin restarts against the real DaemonSet controller and scheduler of Kubernetes.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/gpu_operator.py

The kubelets, NVIDIA's daemons and the repairs are stand-ins. As by default, no DaemonSet tolerates Navarch's taint.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable
from typing import Any

from programs import PROGRAM, Programs, Replica, free_port, kill, wait_for
from scheduler_kubernetes import (
    GPU,
    NODES,
    PODS,
    RBAC,
    ControlPlane,
    drain_reason,
    manifest,
    missing,
    pod,
)

DEPLOY = "nvidia.com/gpu.deploy."
# Node `operator` has the GPU Operator, with DCGM turned off. Node `plain` has only the device plugin's chart.
LABELS = {
    "operator": {f"{DEPLOY}device-plugin": "true", f"{DEPLOY}dcgm-exporter": "true", f"{DEPLOY}dcgm": "false"},
    "plain": {"plain": "true"},
}
DAEMONS = {"nvidia-device-plugin-daemonset": f"{DEPLOY}device-plugin", "nvidia-dcgm-exporter": f"{DEPLOY}dcgm-exporter", "nvdp-nvidia-device-plugin": "plain"}
REPAIR = """#!/bin/sh
cd "$(dirname "$0")"
if [ "$2" = reset-gpu ] && [ -s "$1.open" ]; then echo refused >>"$1.repairs"; echo 'GPU 0: In use by another client'; exit 255; fi
echo "$2" >>"$1.repairs"
"""


class Site:
    def __init__(self, programs: Programs) -> None:
        self.folder, self.api = programs.folder, ControlPlane(programs)
        self.withholding: set[str] = set()
        """The UIDs of the Pods that have seen an XID."""
        self.pods_exit = True
        notifier = {"type": "kubernetes", "kubernetes": {"kubeconfig": str(self.api.serve("--disable-admission-plugins=TaintNodesByCondition"))}}
        self.api.start_component("kube-controller-manager", "--controllers=daemonset", f"--flex-volume-plugin-dir={self.folder}/plugins")
        for name, label in DAEMONS.items():
            spec = {"nodeSelector": {label: "true"}, "terminationGracePeriodSeconds": 600, "containers": [{"name": "main", "image": "never-pulled"}]}
            daemons = {"selector": {"matchLabels": {"app": name}}, "template": {"metadata": {"labels": {"app": name}}, "spec": spec}}
            self.api.send("POST", "/apis/apps/v1/namespaces/default/daemonsets", {"metadata": {"name": name}, "spec": daemons})
        pools = {"gpus": {"external": {}, "mode": "repair", "notifier": notifier}}
        self.replica = Replica(programs, f"pools: {json.dumps(pools)}", free_port(), more="health_check_interval: 2s")
        (self.folder / "repair").write_text(REPAIR)
        (self.folder / "repair").chmod(0o755)
        wait_for("the pool", lambda: self.replica.query("pool get gpus"))
        for node, labels in LABELS.items():
            resources = {"cpu": "8", "pods": "110", GPU: "8"}
            status = {"capacity": resources, "allocatable": resources, "conditions": [{"type": "Ready", "status": "True"}]}
            self.api.send("POST", NODES, {"metadata": {"name": node, "labels": labels}, "status": status})
            for suffix in ("kmsg", "repairs"):
                (self.folder / f"{node}.{suffix}").touch()
            self.replica.agents[node] = programs.start(node, [
                PROGRAM, "agent", "--server", self.replica.address, "--node-id", node, "--pool", "gpus", "--fake-gpus", "8",
                "--kmsg", f"{self.folder}/{node}.kmsg", "--state-dir", f"{self.folder}/{node}",
                *(f"--diagnostic={action}={self.folder}/repair {node} {action}" for action in ("reset-gpu", "reboot")),
            ])
        self.wait("both nodes are in service", lambda: all(map(self.is_in_service, LABELS)))

    def node(self, node: str) -> Any:
        return self.api.send("GET", f"{NODES}/{node}")

    def pods(self, node: str) -> list[Any]:
        return self.api.send("GET", f"{PODS}?fieldSelector=spec.nodeName={node}")["items"]

    def play_kubelet(self, node: str) -> None:
        pods, gpus = self.pods(node), 0
        for one in pods:
            metadata = one["metadata"]
            if "deletionTimestamp" in metadata:
                if self.pods_exit:
                    self.api.send("DELETE", f"{PODS}/{metadata['name']}?gracePeriodSeconds=0")
            elif one["status"]["phase"] == "Pending":
                self.api.send("PATCH", f"{PODS}/{metadata['name']}/status", {"status": {"phase": "Running"}})
            elif "device-plugin" in metadata["name"]:
                gpus = 7 if metadata["uid"] in self.withholding else 8
        self.api.send("PATCH", f"{NODES}/{node}/status", {"status": {"allocatable": {GPU: str(gpus)}}})

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        def poll() -> object:
            for node in LABELS:
                self.play_kubelet(node)
            return condition()

        wait_for(what, poll, lambda: self.cli("status") + self.cli("operation list --all") + json.dumps([self.node(one)["metadata"]["labels"] for one in LABELS]))
        print(f"ok       {what}", flush=True)

    def cli(self, line: str) -> str:
        return subprocess.run([PROGRAM, "--server", self.replica.address, *line.split()], stdout=subprocess.PIPE, text=True, check=False).stdout

    def xid(self, node: str, code: int, gpu: int = 2) -> None:
        with (self.folder / f"{node}.kmsg").open("a") as log:
            log.write(f"NVRM: Xid (PCI:0000:0{gpu}:00): {code}, pid=1, name=python, GPU error\n")
        self.withholding |= {one["metadata"]["uid"] for one in self.pods(node)}

    def repairs(self, node: str) -> list[str]:
        return (self.folder / f"{node}.repairs").read_text().split()

    def is_in_service(self, node: str) -> bool:
        one = self.node(node)
        is_usable = one["status"]["allocatable"][GPU] == "8" and not drain_reason(one) and one["metadata"]["labels"] == LABELS[node]
        return is_usable and node in self.cli("list --status active -o name")

    def is_paused(self) -> bool:
        return self.node("operator")["metadata"]["labels"][f"{DEPLOY}device-plugin"] != "true"


def reset_waits_for_the_daemons_and_ends_with_all_gpus(site: Site) -> None:
    site.pods_exit = False
    site.xid("operator", 119)
    site.wait("the reset waits for a daemon", lambda: "keeps the GPUs open" in site.cli("operation list -o json"))
    site.cli("pool pause gpus --reason test")
    site.wait("a pause restores the labels", lambda: not site.is_paused())
    site.cli("pool resume gpus")
    site.wait("the daemons are paused again", site.is_paused)
    assert not site.repairs("operator")
    site.pods_exit = True
    site.xid("plain", 119)
    site.wait("both nodes are repaired", lambda: all(site.repairs(node) == ["reset-gpu"] and site.is_in_service(node) for node in LABELS))
    assert site.cli("operation list --all").count("succeeded") >= len(LABELS)


def plugin_restarts_beside_a_job_once_navarch_has_the_permission(site: Site) -> None:
    rules, role = manifest()["ClusterRole"]["rules"], f"{RBAC}/clusterroles/navarch-scheduler"
    site.api.send("PATCH", role, {"rules": [rule | {"verbs": [verb.replace("delete", "get") for verb in rule["verbs"]]} for rule in rules]})
    site.api.send("POST", PODS, pod("job", ("batch/v1", "Job"), {GPU: "1"}, nodeName="plain"))
    site.xid("plain", 94)
    site.wait("the missing permission is reported", lambda: "cannot restart the device plugin" in site.cli("status -o json"))
    site.api.send("PATCH", role, {"rules": rules})
    site.wait("the GPU is offered again", lambda: site.is_in_service("plain"))
    assert site.repairs("plain") == ["reset-gpu"] and site.api.send("DELETE", f"{PODS}/job?gracePeriodSeconds=0")


def refused_reset_leads_to_a_reboot(site: Site) -> None:
    (site.folder / "plain.open").write_text("the device plugin")
    site.xid("plain", 119, gpu=3)
    site.wait("the reset is refused three times", lambda: site.repairs("plain")[1:4] == ["refused"] * 3)
    site.wait("the node is rebooted", lambda: site.repairs("plain")[4:] == ["reboot"])


def deleted_node_gets_its_labels_back_except_one_that_an_administrator_set(site: Site) -> None:
    site.pods_exit = False
    site.cli("node repair operator --action reset-gpu")
    site.wait("the daemons are paused", site.is_paused)
    changed = {f"{DEPLOY}dcgm-exporter": "false"}
    site.api.send("PATCH", f"{NODES}/operator", {"metadata": {"labels": changed}})
    kill(site.replica.agents["operator"])
    site.cli("node delete operator")
    site.wait("the labels are restored", lambda: site.node("operator")["metadata"]["labels"] == LABELS["operator"] | changed)


def main() -> None:
    if reason := missing():
        print(f"SKIPPED: GPU Operator: {reason}")
        return
    with Programs.temporary() as programs, programs.logs_on_failure("replica.log"):
        site = Site(programs)
        reset_waits_for_the_daemons_and_ends_with_all_gpus(site)
        plugin_restarts_beside_a_job_once_navarch_has_the_permission(site)
        refused_reset_leads_to_a_reboot(site)
        deleted_node_gets_its_labels_back_except_one_that_an_administrator_set(site)


if __name__ == "__main__":
    main()
