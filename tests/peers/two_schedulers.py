"""Tests a fleet with one pool on a real Slurm and another on a real Kubernetes.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/two_schedulers.py
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import scheduler_kubernetes
import scheduler_slurm
from programs import wait_for
from scheduler_fleet import Machines, Scheduler, Testbed, testbed
from scheduler_kubernetes import LABELS, NODES, Kubernetes
from scheduler_slurm import Slurm

BATCH, INFERENCE = "batch", "inference"
# Why each pool's scheduler cannot use a broken node.
REASONS = {BATCH: "gres/gpu count reported lower than configured", INFERENCE: "cni plugin not initialized"}


class FaultyKubernetes(Kubernetes):
    """While `is_broken`, the nodes that join stay NotReady."""

    is_broken = False

    def join(self, machine: str, cordoned: bool) -> None:
        if not self.is_broken:
            super().join(machine, cordoned)
            return
        condition = {"type": "Ready", "status": "False", "reason": "KubeletNotReady", "message": REASONS[INFERENCE]}
        self.api.send("POST", NODES, {
            "metadata": {"name": f"gpu-{machine}", "labels": LABELS},
            "spec": {"providerID": f"fake:///zone/{machine}"}, "status": {"conditions": [condition]},
        })


class MixedFleet:
    def __init__(self, bed: Testbed) -> None:
        self.log = bed.log
        self.slurm, self.kubernetes = Slurm(bed.programs), FaultyKubernetes(bed.programs)
        self.schedulers: dict[str, Scheduler] = {BATCH: self.slurm, INFERENCE: self.kubernetes}
        self.pools = {pool: bed.start_scheduler(scheduler) for pool, scheduler in self.schedulers.items()}
        self.pools[INFERENCE]["topology"] = {"node_labels": True}
        self.group = bed.start_group()
        self.group.apply_pools(self.pools)
        self.machines = {pool: Machines(self.group, scheduler, pool=pool) for pool, scheduler in self.schedulers.items()}
        self.jobs = dict.fromkeys(self.pools, 0)

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def holds() -> Any:
            for machines in self.machines.values():
                machines.follow_cloud()
            return condition()

        return wait_for(what, holds, lambda: "".join(self.group.run("explain", "pool", pool) for pool in self.pools))

    def submit(self, pool: str) -> str:
        self.jobs[pool] += 1
        job = f"{pool}-{self.jobs[pool]}"
        self.schedulers[pool].submit(job)
        return job

    def run_job(self, pool: str) -> None:
        """Starts one more job, and checks that each pool has exactly one machine for each of its jobs."""
        job = self.submit(pool)
        self.wait(f"the start of {job}", lambda: job in self.schedulers[pool].running())
        launches = self.group.ledger("created")
        assert len(launches) == sum(self.jobs.values()), launches
        assert launches[-1]["live_by_pool"] == {name: jobs for name, jobs in self.jobs.items() if jobs}, launches

    def pools_follow_their_queues(self) -> None:
        for pool in self.pools:
            self.run_job(pool)
        # The agents do not state their provider or instance type.
        assert [node["instance_type"] for node in self.group.query("list", "--provider", "cloud")] == ["h100-8x"] * 2
        self.log("each pool launched a machine only for its own job")

    def topology_is_read_and_published(self) -> None:
        (machine,) = self.machines[INFERENCE].agents
        node, tier = f"{NODES}/gpu-{machine}", "fabric.topograph.run/tier-"

        def relabel(labels: dict[str, str | None], expected: dict[str, str]) -> None:
            def published() -> dict[str, str]:
                found = self.kubernetes.api.send("GET", node)["metadata"]["labels"]
                return {key.removeprefix("navarch.dev/"): value for key, value in found.items() if key.startswith("navarch.dev/")}

            self.kubernetes.api.send("PATCH", node, {"metadata": {"labels": labels}})
            self.wait(f"the labels {expected}", lambda: published() == expected)

        theirs = {f"{tier}0": "leaf", f"{tier}1": "spine", "nvidia.com/gpu.clique": "4f1d.7", "navarch.dev/nvlink-domain": "theirs"}
        relabel(theirs, {"tier-0": "spine.leaf", "tier-1": "spine", "nvlink-domain": "theirs"})
        relabel({f"{tier}1": None, "navarch.dev/nvlink-domain": None}, {"tier-0": "leaf", "nvlink-domain": "4f1d.7"})
        self.log("a location was read from Topograph's labels and published, and another tool's label was kept")

    def pool_grows_while_the_other_is_frozen(self, pool: str, other: str) -> None:
        def is_held(name: str) -> bool:
            return bool(self.group.query("pool", "get", name)["scale_down_held"])

        self.schedulers[other].freeze(True)
        try:
            self.wait(f"the report that the scheduler of {other} does not respond", lambda: is_held(other))
            self.run_job(pool)
            assert is_held(other) and not is_held(pool), self.group.run("status")
        finally:
            self.schedulers[other].freeze(False)
        self.wait(f"a response from the scheduler of {other}", lambda: not is_held(other))
        self.log(f"{pool} grew while the scheduler of {other} was frozen")

    def terminated(self) -> set[str]:
        return {entry["instance_id"] for entry in self.group.ledger("terminated")}

    def boot_broken_machine(self, pool: str) -> str:
        """Returns the machine when its scheduler has a node for it. Its replacement will not boot."""
        machines, working = self.machines[pool], set(self.machines[pool].agents)
        self.submit(pool)
        (machine,) = self.wait(f"a new machine in {pool}", lambda: machines.agents.keys() - working)
        machines.booting = False
        self.wait(f"the node of {machine}", lambda: machine in self.schedulers[pool].drains().keys() | self.terminated())
        return machine

    def has_failed_launch(self, pool: str) -> bool:
        return REASONS[pool] in self.group.run("events", "--kind", "launch-backoff", "--subject", f"pool/{pool}", "--since", "0")

    def unusable_machines_are_failed_launches(self) -> None:
        # The Slurm node declares one GPU more than it has.
        self.slurm.node_settings, self.kubernetes.is_broken = "Gres=gpu:h100:9", True
        broken = {self.boot_broken_machine(pool) for pool in self.pools}
        # The limit is set only now, so that a slow host cannot exceed it before the schedulers have a reason.
        for pool in self.pools.values():
            pool["workload"]["join_timeout"] = "10s"
        self.group.apply_pools(self.pools)
        self.wait("a failed launch in each pool, with the scheduler's reason", lambda: all(map(self.has_failed_launch, self.pools)))
        self.wait("the termination of the broken machines", lambda: self.terminated() >= broken)
        assert self.terminated() == broken, f"{self.terminated()} were terminated, but only {broken} were broken"
        self.log("ok: in each pool, a machine that did not join was terminated as a failed launch, with the scheduler's reason")


def main() -> None:
    if reason := scheduler_slurm.missing() or scheduler_kubernetes.missing():
        print(f"SKIPPED: two schedulers: {reason}")
        return
    scheduler_slurm.isolate()
    with testbed("two schedulers") as bed:
        fleet = MixedFleet(bed)
        fleet.pools_follow_their_queues()
        fleet.topology_is_read_and_published()
        fleet.pool_grows_while_the_other_is_frozen(INFERENCE, BATCH)
        fleet.pool_grows_while_the_other_is_frozen(BATCH, INFERENCE)
        fleet.unusable_machines_are_failed_launches()


if __name__ == "__main__":
    main()
