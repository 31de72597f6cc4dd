"""Tests that a pool scales with the job queue of a real Slurm and a real Kubernetes, concurrently.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/schedulers.py [--short] [SCHEDULER...]

The pool's configuration comes from docs/slurm.md or docs/kubernetes.md. The scenario is in scheduler_story.py.
"""

from __future__ import annotations

import argparse
import subprocess
import sys

import scheduler_kubernetes
import scheduler_slurm
from scheduler_fleet import Testbed, testbed
from scheduler_story import Story

MISSING = {"slurm": scheduler_slurm.missing, "kubernetes": scheduler_kubernetes.missing}
SCHEDULERS = {"slurm": scheduler_slurm.Slurm, "kubernetes": scheduler_kubernetes.Kubernetes}


def play(bed: Testbed, short: bool) -> None:
    scheduler = SCHEDULERS[bed.name](bed.programs)
    pool = bed.start_scheduler(scheduler)
    jobs, size = (12, 5) if short else (40, pool["max_nodes"])
    group = bed.start_group()
    pool |= {"max_nodes": size}
    # The agents can reboot, but the story needs faulty machines replaced. The default budget allows one machine at a time.
    replacing = {**pool, "health": {"repair": ["replace"], "replace_at_once_percent": 100}}
    group.apply(replacing)
    story = Story(bed.name, group, scheduler, jobs, size)
    story.play()
    if not short:
        # The story's replacement used up the default hourly budget, which would hold the restart too.
        group.apply({**pool, "health": {"auto_replace": True, "replace_per_hour_percent": 100}})
        story.job_outlives_its_agent()
        story.spare_is_activated(replacing)


def run_concurrently(script: str, names: list[str], flags: list[str]) -> None:
    """Runs `script --play NAME` for each scheduler that is installed, and waits for all of them."""
    stories = {}
    for name in names:
        if reason := MISSING[name]():
            print(f"SKIPPED: {name}: {reason}", flush=True)
            continue
        isolated = scheduler_slurm.ISOLATED if name == "slurm" else ()
        stories[name] = subprocess.Popen([*isolated, sys.executable, script, "--play", name, *flags])
    failed = [name for name, story in stories.items() if story.wait() != 0]
    if failed:
        raise SystemExit(f"FAILED: {', '.join(failed)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCHEDULER", help=f"{', '.join(MISSING)}; default: all")
    parser.add_argument("--short", action="store_true", help="12 jobs on 5 machines instead of 40 on 8, no lost agent and no spare")
    parser.add_argument("--play", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - MISSING.keys():
        parser.error(f"unknown scheduler {', '.join(unknown)}; choose from {', '.join(MISSING)}")
    if arguments.play:
        with testbed(arguments.play) as bed:
            play(bed, arguments.short)
    else:
        run_concurrently(__file__, arguments.names or list(MISSING), ["--short"] if arguments.short else [])


if __name__ == "__main__":
    main()
