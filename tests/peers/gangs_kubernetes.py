"""Checks the demand of multi-node jobs, and the stop for unused machines, against a real Kubernetes API server.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/gangs_kubernetes.py [CHECK...]

Volcano, KAI, the coscheduling plugin and Kueue do not run. The test writes their objects and Pod conditions.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

from programs import wait_for
from scheduler_fleet import POOL, Machines, Testbed, testbed
from scheduler_kubernetes import GPU, PODS, RBAC, Kubernetes, manifest, missing, pod

VOLCANO, KAI, COSCHEDULING = "scheduling.volcano.sh/v1beta1", "scheduling.run.ai/v2alpha2", "scheduling.x-k8s.io/v1alpha1"
KUEUE = "kueue.x-k8s.io/v1beta1"
KINDS = {VOLCANO: "PodGroup", KAI: "PodGroup", COSCHEDULING: "PodGroup", KUEUE: "Workload", "batch/v1": "Job"}
# Where each scheduler names a Pod's group, and its reason for a member that has a node while the gang is incomplete.
MARKS = {
    VOLCANO: ("annotations", "scheduling.k8s.io/group-name", "Schedulable"),
    KAI: ("annotations", "pod-group-name", "Unschedulable"),
    COSCHEDULING: ("labels", "scheduling.x-k8s.io/pod-group", ""),
}
OWNER = ("batch/v1", "Job")


def collection(version: str) -> str:
    return f"/apis/{version}/namespaces/default/{KINDS[version].lower()}s"


class Checks:
    def __init__(self, bed: Testbed) -> None:
        self.kubernetes = Kubernetes(bed.programs)
        pool, self.api = bed.start_scheduler(self.kubernetes), self.kubernetes.api
        for version in (*MARKS, KUEUE):
            self.define(version)
        self.group = bed.start_group()
        self.group.apply(pool | {"min_nodes": 0, "max_nodes": 3})
        self.machines = Machines(self.group, self.kubernetes)

    def define(self, version: str) -> None:
        (group, name), plural = version.split("/"), f"{KINDS[version].lower()}s"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        versions = [{"name": name, "served": True, "storage": True, "schema": schema}]
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": KINDS[version], "plural": plural}, "versions": versions}
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
        self.api.send_all("POST", [("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)])
        wait_for(f"the API {version}", lambda: self.api.send("GET", collection(version)))

    def create(self, version: str, name: str, **fields: Any) -> None:
        self.api.send_all("POST", [(collection(version), {"apiVersion": version, "kind": KINDS[version], "metadata": {"name": name}, **fields})])

    def submit(self, version: str, name: str, pods: int) -> None:
        """Creates a gang for which its scheduler has found all nodes but one."""
        field, key, reason = MARKS[version]
        members = [pod(f"{name}-{index}", OWNER, {GPU: "8"}, schedulerName="gangs") for index in range(pods)]
        for member in members:
            member["metadata"][field] = {key: name}
        self.api.send_all("POST", ((PODS, member) for member in members))
        self.api.send_all("PATCH", (
            (f"{PODS}/{name}-{index}/status", {"status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": one}]}})
            for index, one in enumerate(["Unschedulable"] + [reason] * (pods - 1)) if one
        ))

    def until(self, what: str, condition: Callable[[], Any]) -> None:
        def holds() -> Any:
            self.machines.follow_cloud()
            self.kubernetes.running()
            return condition()

        wait_for(what, holds)

    def shows(self, topic: str, text: str) -> None:
        self.until(f"`{text}` under `{topic}`", lambda: text in "\n".join(self.group.findings(topic)))

    def cancel(self) -> None:
        self.api.send("DELETE", f"{PODS}?fieldSelector=spec.schedulerName=gangs")
        self.until("an empty pool", lambda: not self.machines.agents)

    def waiting(self) -> None:
        """Work that launches nothing is named, with the size from its PodGroup."""
        template = {"spec": pod("", OWNER, {GPU: "8"}, restartPolicy="Never")["spec"]}
        self.create("batch/v1", "paused", spec={"suspend": True, "template": template})
        self.create(KUEUE, "queued", spec={"podSets": [{"template": template}]})
        self.create(VOLCANO, "early", spec={"minMember": 2, "minResources": {GPU: "16"}}, status={"phase": "Pending"})
        for size, version in enumerate(MARKS, start=4):
            self.create(version, f"large-{size}", spec={"minMember": size})
            self.submit(version, f"large-{size}", 7)
            self.shows("not counted", f"Pod group default/large-{size} is waiting for room for a gang of {size} Pods")
        self.shows("not counted", "Job default/paused is waiting for its resumption")
        self.shows("not counted", "Workload default/queued is waiting for admission by Kueue")
        self.shows("not counted", "Pod group default/early is waiting for its Pods")
        assert not self.group.ledger("created")
        # Deleting the Pods one by one leaves smaller gangs for a moment.
        self.group.run("pool", "pause", POOL)
        self.cancel()
        self.until("an empty queue", lambda: "large" not in "".join(self.group.findings("not counted")))
        self.shows("demand", "no jobs are waiting for machines")
        self.group.run("pool", "resume", POOL)

    def unused(self) -> None:
        """Each kind of gang gets all its machines without the optional permissions. After three that never start, the pool backs off."""
        rules = [rule for rule in manifest()["ClusterRole"]["rules"] if rule["apiGroups"] == [""]]
        self.api.send("PATCH", f"{RBAC}/clusterroles/navarch-scheduler", {"rules": rules})
        for index, version in enumerate(MARKS):
            self.group.kill_leader()
            self.submit(version, f"train-{index}", 2)
            self.until("both machines", lambda: len(self.group.nodes("active")) == 2)
            self.cancel()
        self.shows("backoff", "3 attempts in a row were released unused")
        self.group.kill_leader()
        self.submit(VOLCANO, "again", 2)
        self.shows("not counted", "default/again is waiting for the end of the pool's backoff")
        assert "released them unused" in self.group.call("status").stdout
        assert len(self.group.ledger("created")) == 6
        self.group.run("pool", "retry", POOL)
        self.until("both machines", lambda: len(self.group.nodes("active")) == 2)
        assert "released them unused" not in self.group.call("status").stdout


def main() -> None:
    if reason := missing():
        print(f"SKIPPED: gangs on Kubernetes: {reason}")
        return
    with testbed("gangs on Kubernetes") as bed:
        checks = Checks(bed)
        for name in sys.argv[1:] or ("waiting", "unused"):
            getattr(checks, name)()
            bed.log(f"{name} passed")


if __name__ == "__main__":
    main()
