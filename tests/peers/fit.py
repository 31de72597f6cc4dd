"""Compares the jobs for which Navarch launches machines with the jobs that a real scheduler places on them.

fit_kubernetes.py and fit_slurm.py run this scenario. It has no model of what fits: the scheduler decides.
"""

from __future__ import annotations

import argparse
import json
import re
import time
from collections.abc import Callable, Iterable
from typing import Any, Protocol

from programs import wait_for
from scheduler_fleet import POOL, Machines, Scheduler, Testbed

# Maps job names to their specifications, in the scheduler's format.
Jobs = dict[str, Any]
# Seconds to watch for a launch that must not happen. Navarch reads a scheduler at least every 4 seconds.
WATCH = 6.0


class Judge(Scheduler, Protocol):
    """A scheduler that accepts arbitrary jobs."""

    whole_machine: Any
    """The specification of a job that needs all GPUs of one machine, and something that only a joined node can show."""

    def classify(self, seed: int, count: int) -> tuple[Jobs, Jobs]:
        """Offers empty nodes to random jobs, and removes both again. Returns the jobs that started, and the others."""

    def enqueue(self, jobs: Jobs) -> None:
        """Submits jobs that run until `finish`, and waits until the scheduler has considered them."""

    def withdraw(self, jobs: Iterable[str]) -> None:
        """Cancels jobs."""

    def identify(self, job: str) -> str:
        """Returns the name by which Navarch reports a job."""

    def placements(self) -> dict[str, list[str]]:
        """Maps each running job to its machines."""

    def usable(self) -> set[str]:
        """Returns the machines whose nodes accept jobs."""


def parse_arguments(description: str | None, count: int) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1, help="default: %(default)s")
    parser.add_argument("--count", type=int, default=count, help="the number of random jobs; default: %(default)s")
    return parser.parse_args()


class Comparison:
    """Starts and ends with an empty pool."""

    def __init__(self, bed: Testbed, judge: Judge, size: int, arguments: argparse.Namespace) -> None:
        self.judge, self.size, self.log = judge, size, bed.log
        pool = bed.start_scheduler(judge)
        # Navarch is not running yet, so it cannot learn from the nodes that `classify` uses.
        self.fitting, self.unfit = judge.classify(arguments.seed, arguments.count)
        self.log(f"seed {arguments.seed}: the scheduler places {len(self.fitting)} of {arguments.count} jobs on empty nodes")
        assert min(len(self.fitting), len(self.unfit)) >= arguments.count / 4, "the random jobs are too one-sided"
        self.group = bed.start_group()
        self.group.apply(pool | {"max_nodes": size})
        self.machines = Machines(self.group, judge)
        self.placed: dict[str, list[str]] = {}

    def play(self) -> None:
        self.learn_shape()
        self.unfit_jobs_launch_nothing()
        self.fitting_jobs_count()
        self.fitting_jobs_run()

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def holds() -> Any:
            self.machines.follow_cloud()
            self.placed |= self.judge.placements()
            misjudged = {job: self.unfit[job] for job in self.unfit.keys() & self.placed.keys()}
            assert not misjudged, f"the scheduler placed jobs that it had refused on identical nodes: {json.dumps(misjudged)}"
            return condition()

        return wait_for(what, holds, self.report)

    def report(self) -> str:
        return self.group.run("explain", "pool", POOL)

    def launched(self) -> list[str]:
        return [entry["instance_id"] for entry in self.group.ledger("created")]

    def demand(self) -> str:
        return "".join(self.group.findings("demand"))

    def counted(self) -> int:
        """Returns the number of jobs that Navarch reports as waiting for machines."""
        found = re.search(r"(\d+) jobs? (?:is|are) waiting for \d+ node", self.demand())
        return int(found[1]) if found else 0

    def wait_until_empty(self) -> None:
        self.wait("an empty pool and an empty cluster", lambda: not self.machines.agents and not self.judge.drains())

    def learn_shape(self) -> None:
        self.machines.booting = False
        first, *others = jobs = [f"first-{number}" for number in range(3)]
        self.judge.enqueue(dict.fromkeys(jobs, self.judge.whole_machine))
        wait_for("the first launch", self.launched)
        time.sleep(WATCH)
        assert len(self.launched()) == 1, f"a pool of unknown shape launched {self.launched()}"
        self.judge.withdraw(others)
        self.machines.booting = True
        self.wait("a job on the first machine", lambda: first in self.placed and "1 node busy" in self.demand())
        # Navarch trusts a node's shape when the node has existed for `min_ready_time`.
        time.sleep(WATCH)
        self.judge.finish(first)
        self.wait_until_empty()
        self.group.kill_leader()
        assert len(self.launched()) == 1, self.launched()
        self.log(f"one machine launched for {len(jobs)} jobs of unknown fit; pool empty again; leader killed")

    def unfit_jobs_launch_nothing(self) -> None:
        """The launch for the sentinel, which is submitted last, shows that Navarch has read the other jobs."""
        self.machines.booting = False
        self.judge.enqueue(self.unfit)
        self.judge.enqueue({"sentinel": self.judge.whole_machine})
        wait_for("the launch for the sentinel", lambda: self.launched()[1:] and self.counted(), self.report)
        time.sleep(WATCH)
        if (extra := self.counted() - 1) > 0:
            job = self.find_counted(list(self.unfit))
            raise SystemExit(f"FAILED: {extra} jobs that do not fit count as demand, such as {job}: {json.dumps(self.unfit[job])}")
        assert len(self.launched()) == 2, f"jobs that do not fit caused a launch: {self.launched()}"
        assert "1 job is waiting for 1 node" in self.demand(), self.report()
        assert self.group.findings("not counted"), self.report()
        self.log(f"{len(self.unfit)} jobs that do not fit caused no launch")

    def find_counted(self, suspects: list[str]) -> str:
        """Bisects the queue for a job that counts in addition to the sentinel."""
        while len(suspects) > 1:
            removed, suspects = suspects[::2], suspects[1::2]
            self.judge.withdraw(removed)
            time.sleep(WATCH)
            if self.counted() == 1:
                self.judge.withdraw(suspects)
                self.judge.enqueue({job: self.unfit[job] for job in removed})
                suspects = removed
        return suspects[0]

    def describe_uncounted(self) -> str:
        """Withdraws the jobs that do not fit, so that Navarch names the others that it does not count."""
        before = self.demand()
        self.judge.withdraw(self.unfit)
        time.sleep(WATCH)
        findings = self.group.findings("not counted")
        specs = {self.judge.identify(job): json.dumps(spec) for job, spec in self.fitting.items()}
        named = (f"{text}\n    {spec}" for text in findings for name, spec in specs.items() if text.startswith(f"{name} "))
        return "\n".join([before, *named])

    def fitting_jobs_count(self) -> None:
        self.judge.enqueue(self.fitting)
        expected = len(self.fitting) + 1
        wait_for(f"a demand of {expected} jobs", lambda: self.counted() == expected, self.describe_uncounted)
        wait_for("a launch for each place in the pool", lambda: len(self.launched()) == 1 + self.size, self.report)
        self.log(f"all {len(self.fitting)} jobs that fit count, and so does the sentinel: {self.demand()}")

    def fitting_jobs_run(self) -> None:
        # Jobs finish within a second here. The manual target keeps the pool from following each of them.
        self.group.scale(self.size, "1h")
        self.machines.booting = True
        machines = set(self.launched()[1:])
        self.wait("a usable node for each machine", lambda: self.judge.usable() == machines)
        finished = {"first-0"}

        def have_all_run() -> bool:
            for job in self.placed.keys() - finished:
                self.judge.finish(job)
                finished.add(job)
            return finished >= {"sentinel", *self.fitting}

        self.wait("the start of every job that fits", have_all_run)
        self.group.scale(self.size, "1s")
        self.wait_until_empty()
        used = {machine for hosts in self.placed.values() for machine in hosts}
        assert used == set(self.launched()), f"launched {self.launched()}, but jobs ran on {used}"
        self.log(f"ok: {len(self.fitting)} of {len(self.fitting)} jobs that fit ran, and each of {len(used)} launched machines got a job; "
                 f"the pool is empty while {len(self.unfit)} other jobs wait")
