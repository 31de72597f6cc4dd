"""The scenario that schedulers.py runs against every scheduler. Each job runs until the scenario finishes it."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from programs import wait_for
from scheduler_fleet import POOL, Group, Machines, Run, Scheduler

# A drain on one side has to show on the other side within this many seconds.
SEEN_WITHIN = 10.0
# Seconds to watch for something that must not happen. Scale-down runs at least every 5 seconds.
WATCH = 6.0


class Story:
    """Scales an empty cluster to `size` machines and back."""

    def __init__(self, name: str, group: Group, scheduler: Scheduler, jobs: int, size: int) -> None:
        self.name, self.group, self.scheduler, self.size = name, group, scheduler, size
        self.machines = Machines(group, scheduler)
        self.jobs = [f"train-{number:02}" for number in range(jobs)]
        # The machine of each job that has started.
        self.placed: dict[str, str] = {}
        self.finished: set[str] = set()
        # Maps each manually drained machine to its drain reason, which must be preserved.
        self.manual_drains: dict[str, str] = {}
        # The programs that were running at the last `step`, which has checked that their machines have no job.
        self.runs: list[Run] = []
        self.begun = time.monotonic()

    def play(self) -> None:
        self.grow()
        self.canary_fails()
        self.driver_is_upgraded()
        earlier = set(self.finished)
        ours, theirs, broken, busy = sorted(self.machines.agents)[:4]
        self.drain_from_both_sides(ours, theirs)
        self.replace_after_its_job(broken)
        self.empty_the_queue(busy)
        self.freeze_scheduler()
        self.shrink(ours, theirs, busy)
        self.audit([ours, theirs, broken], earlier)

    def log(self, text: str) -> None:
        print(f"{self.name}: {time.monotonic() - self.begun:3.0f} s: {text}", flush=True)

    def step(self) -> None:
        """Boots and powers off machines to match the cloud, and checks the invariants."""
        self.machines.follow_cloud()
        self.runs = self.machines.runs()
        running = self.scheduler.running()
        self.placed = {**running, **self.placed}
        for job, machine in self.unfinished().items():
            assert running.get(job) == machine, f"{job} was killed on {machine}"
            assert machine in self.machines.agents, f"{machine} was terminated while {job} ran"
        for run in self.runs:
            assert run.machine not in running.values(), f"{run.program} ran on {run.machine} while it had a job: {running}"
        drains = self.scheduler.drains() if self.manual_drains else {}
        for machine, reason in self.manual_drains.items():
            assert reason in drains.get(machine, ""), f"{machine} lost its manual drain ({reason}): {drains}"

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def holds() -> Any:
            self.step()
            return condition()

        return wait_for(what, holds)

    def watch(self) -> None:
        until = time.monotonic() + WATCH
        self.wait("the end of the watch", lambda: time.monotonic() > until)

    def timed(self, what: str, act: Callable[[], Any], seen: Callable[[], bool]) -> None:
        begun = time.monotonic()
        act()
        self.wait(what, seen)
        took = time.monotonic() - begun
        self.log(f"{what} after {took:.1f} s")
        assert took <= SEEN_WITHIN, f"{what} after {took:.1f} s; the limit is {SEEN_WITHIN:.0f} s"

    def unfinished(self) -> dict[str, str]:
        return {job: machine for job, machine in self.placed.items() if job not in self.finished}

    def job_on(self, machine: str) -> str:
        (job,) = (job for job, host in self.unfinished().items() if host == machine)
        return job

    def finish(self, job: str) -> None:
        self.finished.add(job)
        self.scheduler.finish(job)

    def drain(self, machine: str, reason: str) -> None:
        """Runs `navarch drain` in the background, because the simulated kubelets must keep deleting evicted Pods."""
        command = self.group.begin("drain", machine, "--reason", reason)
        self.wait("the end of navarch drain", lambda: command.poll() is not None)
        assert command.returncode == 0, f"navarch drain {machine} failed; see drain.log"
        self.wait("a drain that names its job", lambda: self.job_on(machine) in self.group.node(machine)["waits_for"])

    def only(self, *machines: str) -> bool:
        """Returns true if the cloud and the scheduler have exactly these machines."""
        return set(self.machines.agents) == set(machines) == set(self.scheduler.drains())

    def grow(self) -> None:
        assert self.only() and not self.group.ledger("created"), "the cluster is not empty"
        for job in self.jobs:
            self.scheduler.submit(job)
        wait_for("the first launch", lambda: self.group.ledger("created"))
        self.group.kill_leader()
        self.wait("a job on each machine", lambda: len(self.placed) == self.size and len(self.group.nodes("active")) == self.size)
        self.log(f"{len(self.jobs)} jobs submitted, leader killed, {self.size} machines joined and run jobs")

    def awaited_jobs(self) -> list[str]:
        """Returns the running jobs that a drain waits for."""
        waits = {node["node_id"]: node["waits_for"] for node in self.group.query("list")}
        return [job for job, machine in self.unfinished().items() if job in waits[machine]]

    def canary_fails(self) -> None:
        # The rollout ends with as many jobs in the queue as there are now.
        for number in range(self.size + 1):
            self.jobs.append(f"extra-{number:02}")
            self.scheduler.submit(self.jobs[-1])
        action = ("--action", "run:upgrade-driver", "--then", "reboot")
        self.group.run("rollout", "start", "--pool", POOL, *action, "--max-unavailable", str(self.size - 1), "--yes")
        (job,) = self.wait("a drain that names the canary's job", self.awaited_jobs)
        self.finish(job)
        self.wait("the program on the canary", lambda: self.runs)
        self.runs[0].end(1)
        self.wait("the pause of the rollout", lambda: self.group.rollout()["state"] == "paused")
        canary, (other_job, other) = self.placed[job], min(self.unfinished().items())
        self.finish(other_job)
        self.wait("a new job on another machine", lambda: other in self.unfinished().values())
        assert self.machines.history() == {canary: ["upgrade-driver"]} and not self.runs, (self.machines.history(), self.runs)
        drains = self.scheduler.drains()
        assert [machine for machine in drains if drains[machine]] == [canary], drains
        self.log("a failed canary stopped the rollout at one machine; the others take jobs")

    def driver_is_upgraded(self) -> None:
        """Resumes the rollout. A job finishes only when Navarch says that it waits for it."""
        (canary,) = self.machines.history()
        self.group.run("rollout", "resume", self.group.rollout()["id"])

        def has_ended() -> bool:
            for run in self.runs:
                self.machines.complete(run)
            for job in self.awaited_jobs():
                self.finish(job)
            return self.group.rollout()["state"] != "running"

        self.wait("the end of the rollout", has_ended)
        assert self.group.rollout()["state"] == "succeeded", self.group.rollout()
        expected = {machine: ["upgrade-driver"] * (1 + (machine == canary)) + ["reboot"] for machine in self.machines.agents}
        assert self.machines.history() == expected, self.machines.history()
        self.wait("a job on each upgraded machine", lambda: len(self.unfinished()) == self.size)
        for machine in self.machines.agents:
            self.scheduler.restore_services(machine)
        self.log(f"the resumed rollout upgraded and rebooted {self.size} machines, each after its job")

    def drain_from_both_sides(self, ours: str, theirs: str) -> None:
        group, scheduler = self.group, self.scheduler
        self.drain(ours, "a false alarm")
        self.timed("a drain that was ended in the scheduler is set again", lambda: scheduler.resume(ours), lambda: "set again" in scheduler.drains()[ours])
        self.timed("navarch uncordon is seen in the scheduler", lambda: group.begin("uncordon", ours), lambda: not scheduler.drains()[ours])
        # In the background, because the command returns only when Navarch has read the drain back.
        self.timed(
            "navarch drain is seen in the scheduler",
            lambda: group.begin("drain", ours, "--reason", "loud fan"),
            lambda: "loud fan" in scheduler.drains()[ours],
        )
        self.timed(
            "a drain in the scheduler is seen in Navarch",
            lambda: scheduler.drain(theirs, "new cables"),
            lambda: "new cables" in group.node(theirs)["cordoned_in_scheduler"],
        )
        self.manual_drains = {ours: "loud fan", theirs: "new cables"}
        # Neither of these commands may replace the administrator's reason or end that drain.
        self.drain(theirs, "a second opinion")
        group.run("uncordon", theirs)

    def replace_after_its_job(self, broken: str) -> None:
        job = self.job_on(broken)
        # The node has to stop taking jobs even while its replacement has to wait.
        self.group.run("pool", "pause", POOL)
        self.machines.lose_gpu(broken)
        self.wait("XID 79 in the scheduler", lambda: self.scheduler.shows_fault(broken))
        self.group.run("pool", "resume", POOL)
        self.wait("a drain that names its job", lambda: job in self.group.node(broken)["waits_for"])
        self.group.kill_leader()
        self.watch()
        self.finish(job)
        self.wait("the removal of the broken node", lambda: broken not in self.scheduler.drains())
        self.wait("a job on the replacement", lambda: len(self.unfinished()) == self.size)
        # One node is draining, and an administrator has cordoned another in the scheduler.
        self.wait("the replacement's agent", lambda: len(self.group.nodes("active")) == self.size - 2)
        self.log(f"XID 79, leader killed, machine replaced after {job}")

    def empty_the_queue(self, busy: str) -> None:
        """Finishes all jobs but the one on `busy`. A manual target keeps the idle machines for the next part."""
        self.group.scale(self.size, "1h")
        others = set(self.jobs) - {self.job_on(busy)}
        while self.finished != others:
            self.wait("the next job", lambda: others & self.unfinished().keys())
            for job in others & self.unfinished().keys():
                self.finish(job)
        self.wait("the end of the jobs", lambda: self.scheduler.succeeded() == others)
        self.log(f"{len(others)} jobs ended")

    def scale_down_hold_reason(self) -> str:
        why = self.group.query("pool", "get", POOL)["scale_down_held"]
        rows = [line for line in self.group.run("status").splitlines() if line.startswith(POOL)]
        return why if any(why in row for row in rows) else ""

    def freeze_scheduler(self) -> None:
        """The pool is above its target and has idle machines, which must be kept while the scheduler is unresponsive."""
        before = (self.group.ledger("terminated"), self.group.nodes("active"))
        self.scheduler.freeze(True)
        try:
            why = wait_for("the scale-down hold in navarch status", self.scale_down_hold_reason)
            self.group.scale(self.size - 1, "1s")
            time.sleep(WATCH)
            after = (self.group.ledger("terminated"), self.group.nodes("active"))
            assert after == before, f"a machine was drained or terminated while the scheduler was unresponsive: {after}"
            # An operator's scale-down would remove the machine that the operator has drained. The autoscaler must keep it.
            self.group.scale(self.size, "1s")
        finally:
            self.scheduler.freeze(False)
        self.log(f"unresponsive scheduler: nothing terminated, and status shows: {why}")

    def shrink(self, ours: str, theirs: str, busy: str) -> None:
        group, job = self.group, self.job_on(busy)
        self.wait("termination of the idle machines", lambda: self.only(ours, theirs, busy))
        assert not group.query("pool", "get", POOL)["scale_down_held"], "the scale-down hold was not cleared"
        self.log("idle machines terminated; the busy one and both manually drained ones remain")
        self.manual_drains = {}
        group.run("uncordon", ours)
        self.scheduler.resume(theirs)
        self.wait("termination of the resumed machines", lambda: self.only(busy))
        group.scale(0, "1h")
        self.wait("the last machine's drain", lambda: self.scheduler.drains()[busy])
        self.wait("a pool that names its last job", lambda: job in group.run("explain", "pool", POOL))
        group.scale(1, "1s")
        self.wait("the end of the last machine's drain", lambda: not self.scheduler.drains()[busy])
        self.log(f"a target of 0 waited for {job}")
        self.finish(job)
        self.wait("an empty pool and an empty cluster", self.only)

    def job_outlives_its_agent(self) -> None:
        """Starts and ends with an empty pool. Uses three machines, because a fleet of two waits longer for an unresponsive
        node.
        """
        group, job = self.group, "unattended"
        group.scale(3, "1h")
        self.scheduler.submit(job)
        self.wait("a job, and three nodes", lambda: job in self.unfinished() and len(group.nodes("active")) == 3)
        machine = self.placed[job]
        self.machines.agents[machine].kill()
        # Sleep first, because the heartbeat timeout would use up most of the wait's time limit.
        time.sleep(60)
        self.wait("the alert", lambda: "reports the node as alive" in group.run("events", "--kind", "alert-firing", "--since", "0"))
        self.wait("the cordon in the scheduler", lambda: self.scheduler.drains()[machine])
        group.kill_leader()
        self.watch()

        def is_restarted() -> bool:
            return "command-queued" in group.run("events", "--subject", f"node/{machine}", "--since", "0")

        assert not is_restarted(), group.run("explain", "node", machine)
        self.finish(job)
        self.wait("the restart of the idle machine", is_restarted)
        self.log("ok: a machine without its agent was restarted only after its job")
        group.scale(0, "1h")
        self.wait("an empty pool and an empty cluster", self.only)

    def spare_is_activated(self, pool: dict[str, Any]) -> None:
        """Begins with an empty pool. Machines join cordoned, as docs/spares.md advises."""
        self.machines.cordoned = True
        self.group.scale(1, "1h")
        self.group.apply({**pool, "spares": 1})
        for job in ("first", "second"):
            self.scheduler.submit(job)
        self.wait("a job and a spare", lambda: self.unfinished() and self.group.nodes("cordoned"))
        self.watch()
        assert len(self.unfinished()) == 1, f"the spare got a job: {self.unfinished()}"
        (working,), (spare,) = self.unfinished().values(), self.group.nodes("cordoned")
        self.wait("the spare's reason in the scheduler", lambda: "spare" in self.scheduler.drains().get(spare, ""))
        self.timed("XID 79 resumes the spare", lambda: self.machines.lose_gpu(working), lambda: not self.scheduler.drains()[spare])
        self.wait("a job on the spare", lambda: spare in self.unfinished().values())
        self.log("ok: the spare got a job only after the fault")

    def audit(self, drained: list[str], earlier: set[str]) -> None:
        """`earlier` are the jobs that had finished before the machines were drained."""
        assert self.scheduler.succeeded() == set(self.jobs), f"only these jobs succeeded: {self.scheduler.succeeded()}"
        for machine in drained:
            jobs = {job for job, host in self.placed.items() if host == machine} - earlier
            assert len(jobs) == 1, f"{machine} got a job after its drain: {self.placed}"
        created, ended = self.group.ledger("created"), self.group.ledger("terminated")
        assert len(created) == len({one["idempotency_key"] for one in created}) == self.size + 1, created
        assert sorted(one["instance_id"] for one in created) == sorted(one["instance_id"] for one in ended), ended
        assert max(one["live_by_pool"][POOL] for one in created) == self.size, created
        self.log(f"ok: {len(self.jobs)} jobs succeeded, none killed; {len(created)} machines, each launched once and terminated; "
                 f"no node left; {self.group.kills} leaders killed")
