"""Tests that drains keep waiting for their jobs during a rolling upgrade and a rollback.

The agents are of both builds. The argument is the release's binary.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/upgrade_drains.py "$(tests/released/build.sh 0.5.1)"
"""

from __future__ import annotations

import sys

import scheduler_kubernetes
from programs import PROGRAM
from scheduler_fleet import REPLICAS, Testbed, testbed
from scheduler_story import Story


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
    for build, when in ((PROGRAM, "after the upgrade"), (release, "after the rollback"), (PROGRAM, "after the second upgrade")):
        group.build = build
        for name in REPLICAS:
            group.processes[name].terminate()
            group.processes[name].wait()
            group.kills += 1
            group.processes[name] = group.start(name)
            story.wait(f"{name} {when}", lambda one=name: group.serves(one))
        check(when)

    for job in story.jobs:
        story.finish(job)
    story.wait("the end of the drains", lambda: group.node(drained)["drained"] and not {broken, rolled} & story.machines.agents.keys())
    story.log("ok: the drains ended after their jobs")


if __name__ == "__main__":
    if reason := scheduler_kubernetes.missing():
        print(f"SKIPPED: {reason}")
    else:
        with testbed("upgrade") as testing:
            play(testing, sys.argv[1])
