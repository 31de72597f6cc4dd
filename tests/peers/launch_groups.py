"""Tests on a real Slurm that `sbatch -N4` gets all of its machines in one zone, or stops paying for three.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/launch_groups.py [SCENARIO...]

Zone a of the fake cloud has room for three machines, and zone b for eight. The cloud's ledger shows what was launched and paid for.
"""

from __future__ import annotations

import argparse
import datetime
import json
import re
import subprocess
import sys
import urllib.request
from collections.abc import Callable
from typing import Any

import scheduler_slurm
from programs import wait_for
from scheduler_fleet import Group, Machines, Testbed, testbed

TIMEOUT = 20
SCENARIOS = ("two-zones", "two-zones-kills", "one-zone", "one-zone-kills", "late-agent")


def seconds(entry: dict[str, Any]) -> float:
    return datetime.datetime.fromisoformat(entry["at"]).timestamp()


class Scenario:
    def __init__(self, bed: Testbed, zones: list[str], workload: dict[str, str]) -> None:
        self.bed, self.slurm = bed, scheduler_slurm.Slurm(bed.programs)
        pool = bed.start_scheduler(self.slurm)
        cloud = bed.programs.fake_cloud("http", "--capacity", "zone:a=3", "--capacity", "zone:b=8")
        self.group = bed.group = Group(bed.programs, cloud, autoscale_interval=None)
        self.machines = Machines(self.group, self.slurm)
        # Neither a cooldown nor the default `autoscale_interval` may delay a release or the next attempt.
        pool |= {"scale_up_cooldown": "1h", "scale_down_cooldown": "1h"}
        self.group.apply(pool | {"zones": zones, "single_zone": True, "workload": pool["workload"] | workload})

    def submit(self, job: str) -> None:
        script = scheduler_slurm.JOB.format(job)
        self.slurm.command("sbatch", "--quiet", "-N4", "--gpus-per-node=8", f"--job-name={job}", "--output=/dev/null", "--wrap", script)

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def poll() -> Any:
            self.machines.follow_cloud()
            return condition()

        answer = wait_for(what, poll)
        self.bed.log(what)
        return answer

    def reach(self, effect: str, count: int) -> None:
        """Waits until the ledger has `count` entries with this effect. The scenarios with kills then kill the leader."""
        self.wait(f"{count} {effect}", lambda: len(self.group.ledger(effect)) >= count)
        self.disturb()

    def disturb(self) -> None:
        if self.bed.name.endswith("kills"):
            self.group.kill_leader()

    def explains(self, pattern: str) -> None:
        self.bed.log(self.wait(f"`explain pool` shows {pattern}", lambda: re.search(pattern, "\n".join(self.group.findings("launch group")))).string)

    def zone(self, entry: dict[str, Any]) -> str:
        with urllib.request.urlopen(f"{self.group.cloud}/v1/instances/{entry['instance_id']}") as answer:
            return json.load(answer)["zone"]

    def check_ledger(self, launched: str, terminated: str) -> None:
        """Compares the zones of the machines, in the order of the ledger. A machine that was launched twice would add a letter."""
        created, ended = self.group.ledger("created"), self.group.ledger("terminated")
        assert ["".join(map(self.zone, entries)) for entries in (created, ended)] == [launched, terminated], (created, ended)
        assert len({one["idempotency_key"] for one in created}) == len(created), created


def two_zones(bed: Testbed) -> None:
    test = Scenario(bed, ["a", "b"], {})
    test.submit("train")
    test.reach("created", 1)
    test.wait("the release", lambda: "launch-group-changed" in test.group.run("events", "--since", "0"))
    test.disturb()
    test.reach("terminated", 1)
    test.reach("created", 4)
    test.wait("the job runs, and zone a is empty", lambda: test.slurm.running() and len(test.group.ledger("terminated")) >= 3)
    test.wait("the group has ended", lambda: not test.group.findings("launch group"))
    test.slurm.finish("train")
    test.wait("the job has succeeded", lambda: test.slurm.succeeded() == {"train"})
    test.check_ledger("aaabbbb", "aaa")
    # The refusal cannot precede the third launch, so this is an upper bound.
    third, fourth = test.group.ledger("created")[2:4]
    bed.log(f"zone b was asked {seconds(fourth) - seconds(third):.1f} s after zone a was full, with {test.group.kills} leader kills")


def one_zone(bed: Testbed) -> None:
    test = Scenario(bed, ["a"], {"gang_timeout": f"{TIMEOUT}s"})
    # The other jobs must not take turns at keeping the machines.
    for job in range(10):
        test.submit(f"train-{job}")
    for attempt in (1, 2):
        test.reach("created", 3 * attempt - 2)
        test.explains(rf"job 1 has 3 of 4 machines in a \(attempt {attempt}\); about \$.* per hour; times out in")
        test.disturb()
        test.explains("got 3 of 4 .* next attempt in")
        test.reach("terminated", 3 * attempt)
    assert "repeatedly failed to get all 4 machines for job 1" in test.group.call("status").stdout
    test.check_ledger("aaaaaa", "aaaaaa")
    created, ended = ([seconds(one) for one in test.group.ledger(effect)] for effect in ("created", "terminated"))
    assert created[3] - created[0] >= 2 * TIMEOUT, "the second attempt must wait for the timeout and the delay"
    bed.log(f"each machine was paid for {(sum(ended) - sum(created)) / 6:.0f} s on average, with {test.group.kills} leader kills")
    test.slurm.command("scancel", "--partition=train")
    test.wait("the problem has ended", lambda: "repeatedly" not in test.group.call("status").stdout)
    assert not test.group.findings("launch group")


def late_agent(bed: Testbed) -> None:
    """A released machine finishes booting while it shuts down. It must not become a standalone node, which would stay in Slurm."""
    test = Scenario(bed, ["a", "b"], {})
    test.machines.booting = False
    test.submit("train")
    test.wait("the release", lambda: test.group.run("events", "--since", "0").count("instance-terminated") >= 3)
    machine = test.group.ledger("terminated")[0]["instance_id"]
    test.machines.start_agent(machine)
    log = next(bed.programs.folder.glob(f"{machine}-*.log"))
    answer = wait_for("the registration's result", lambda: re.search("registered node|has just been terminated", log.read_text()))
    assert answer.group() == "has just been terminated", answer.string
    assert machine not in test.group.run("list")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"{', '.join(SCENARIOS)}; default: all")
    parser.add_argument("--play", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(SCENARIOS):
        parser.error(f"unknown scenario {', '.join(unknown)}; choose from {', '.join(SCENARIOS)}")
    if arguments.play:
        with testbed(arguments.play) as bed:
            {"two-zones": two_zones, "one-zone": one_zone, "late-agent": late_agent}[bed.name.removesuffix("-kills")](bed)
    elif reason := scheduler_slurm.missing():
        print(f"SKIPPED: slurm: {reason}")
    else:
        command = [*scheduler_slurm.ISOLATED, sys.executable, __file__, "--play"]
        if failed := [name for name in arguments.names or SCENARIOS if subprocess.run([*command, name], check=False).returncode]:
            raise SystemExit(f"FAILED: {', '.join(failed)}")


if __name__ == "__main__":
    main()
