"""Tests that drains keep waiting for their jobs during a rolling upgrade and a rollback, and that refused terminations are neither lost nor repeated.

The agents are of both builds. The argument is the release's binary.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/upgrade_drains.py "$(tests/released/build.sh 0.5.1)"
"""

from __future__ import annotations

import functools
import json
import sys
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import scheduler_kubernetes
from programs import PROGRAM, wait_for
from scheduler_fleet import REPLICAS, Group, Machines, Testbed, testbed
from scheduler_story import Story


def upgrades(group: Group, release: str, wait: Callable[[str, Callable[[], Any]], Any]) -> Iterator[str]:
    """Upgrades the replicas, rolls them back, upgrades them again and raises the level. Yields after each of these."""
    for build, when in ((PROGRAM, "after the upgrade"), (release, "after the rollback"), (PROGRAM, "after the second upgrade")):
        group.build = build
        for name in REPLICAS:
            group.processes[name].terminate()
            group.processes[name].wait()
            group.kills += 1
            group.processes[name] = group.start(name)
            wait(f"{name} {when}", functools.partial(group.serves, name))
        yield when
    wait("the new feature level", lambda: group.call("replica", "level", "--raise").returncode == 0)
    yield "at the new feature level"


def refuse_requests(group: Group, refuses: bool) -> None:
    plan = json.dumps({"faults": [{"kind": "rate_limited"}] if refuses else []}).encode()
    urllib.request.urlopen(urllib.request.Request(f"{group.cloud}/v1/faults", plan, {"content-type": "application/json"}, method="PUT")).close()


def terminate(bed: Testbed, release: str) -> None:
    group = bed.start_group(build=release)
    machines = Machines(group)
    machines.builds = [release, PROGRAM]
    wait_for("the release's feature level", lambda: int(group.query("replica", "level")["level"]) == 4)
    group.apply({"provider": "cloud", "instance_type": "h100-8x", "max_nodes": 3})
    group.scale(3, "1h")

    def has_booted() -> bool:
        machines.follow_cloud()
        return len(group.nodes("active")) == 3

    def instances(state: str) -> list[str]:
        return sorted(group.run("-o", "name", "instance", "list", "--state", state).split())

    wait_for("three machines", has_booted)
    refuse_requests(group, True)
    group.scale(1, "1h")
    wait_for("two terminations", lambda: len(instances("terminating")) == 2)
    pending = instances("terminating")
    for when in upgrades(group, release, wait_for):
        assert instances("terminating") == pending, when
        bed.log(f"two terminations are pending {when}")
    refuse_requests(group, False)
    wait_for("the end of the terminations", lambda: instances("terminated") == pending)
    assert (len(group.ledger("created")), len(group.ledger("terminated")), len(instances("running"))) == (3, 2, 1)
    bed.log("ok: each machine was terminated once")


def play(bed: Testbed, release: str) -> None:
    kubernetes = scheduler_kubernetes.Kubernetes(bed.programs)
    pool = bed.start_scheduler(kubernetes)
    del pool["autoscaling"], pool["workload"]["fatal_deadline"]
    group = bed.start_group(build=release)
    # Each step of a story checks that no job has been ended.
    story = Story(bed.name, group, kubernetes, 3, 3)
    story.machines.builds = [release, PROGRAM]

    story.wait("the release's feature level", lambda: int(group.query("replica", "level")["level"]) == 4)
    group.apply(pool | {"min_nodes": 2, "health": {"repair": ["replace"], "replace_at_once_percent": 100}})
    group.scale(3, "1h")
    for job in story.jobs:
        kubernetes.submit(job)
    story.wait("a job on each machine", lambda: len(story.placed) == len(group.nodes("active")) == 3)
    drained, broken, rolled = sorted(story.machines.agents)
    story.drain(drained, "new fan")
    story.machines.log_xid(broken, 54, "Auxiliary power is not connected to the GPU board")
    group.run("rollout", "start", "--action", "replace", rolled, "--max-unavailable", "3", "--yes")

    def check(when: str) -> None:
        story.wait(f"three drains {when}", lambda: len(story.awaited_jobs()) == 3)
        story.watch()
        assert not any(group.node(machine)["drained"] for machine in story.placed.values()), when
        story.log(f"three drains wait for their jobs {when}")

    check("on the release")
    for when in upgrades(group, release, story.wait):
        check(when)

    for job in story.jobs:
        story.finish(job)
    story.wait("the end of the drains", lambda: group.node(drained)["drained"] and not {broken, rolled} & story.machines.agents.keys())
    story.log("ok: the drains ended after their jobs")


if __name__ == "__main__":
    with testbed("terminations") as testing:
        terminate(testing, sys.argv[1])
    if reason := scheduler_kubernetes.missing():
        print(f"SKIPPED: {reason}")
    else:
        with testbed("upgrade") as testing:
            play(testing, sys.argv[1])
