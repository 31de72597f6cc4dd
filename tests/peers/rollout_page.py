"""Runs the commands of docs/maintenance.md against real agents, and checks the effect of each."""

from __future__ import annotations

import datetime
import os
import re
import shlex
from typing import Any

import yaml
from programs import PROGRAM
from rollout_fleet import Fleet
from scheduler_fleet import POOL, REPLICAS

from cluster import ROOT

DRIVER, IMAGE, AGENTS = "Upgrade a driver", "Change an image", "Upgrade the agents"
BY_HAND, CLOUD = "Work on one machine by hand", "Prepare for a cloud's maintenance"
DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")


def blocks(section: str, language: str) -> list[str]:
    page = (ROOT / "docs/maintenance.md").read_text()
    found = re.search(rf"^## {re.escape(section)}\n(.*?)(?=^## |\Z)", page, re.DOTALL | re.MULTILINE)
    assert found, f"docs/maintenance.md has no section {section}"
    return re.findall(rf"```{language}\n(.*?)```", found[1], re.DOTALL)


def two_days(offset: int) -> str:
    """Names two days in a row, so that a window that begins today stays open at midnight."""
    first = datetime.datetime.now(datetime.UTC).weekday() + offset
    return f"[{DAYS[first % 7]}, {DAYS[(first + 1) % 7]}]"


class Page:
    """Plays the sections one after the other on one pool."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.unplayed = {
            section: [line.removeprefix("$ ") for block in blocks(section, "console") for line in block.splitlines() if line.startswith("$")]
            for section in (DRIVER, IMAGE, AGENTS, BY_HAND, CLOUD)
        }
        (text,) = blocks(IMAGE, "yaml")
        # The last section needs machines in several zones.
        self.pool: dict[str, Any] = {**yaml.safe_load(text)["pools"][POOL], "zones": ["a", "b"]}
        self.machines = fleet.start_real({**self.pool, "image": "the-previous-image"})
        self.group = fleet.group

    def play(self) -> None:
        self.upgrade_a_driver()
        self.work_by_hand()
        self.change_an_image()
        self.upgrade_the_agents()
        self.prepare_for_maintenance()
        assert not any(self.unplayed.values()), f"commands that were not played: {self.unplayed}"
        self.fleet.log("ok: every command of docs/maintenance.md was played")

    def take(self, section: str) -> str:
        assert self.unplayed[section], f"the section {section} has fewer commands than the test expects"
        return self.unplayed[section].pop(0)

    def run(self, line: str, placeholders: dict[str, str] | None = None) -> str:
        """Runs a command while the machines work, and returns its output."""
        for documented, here in (placeholders or {}).items():
            assert documented in line, f"`{line}` no longer has {documented}"
            line = line.replace(documented, here)
        program, *arguments = shlex.split(line)
        assert program == "navarch", line
        folder = self.group.programs.folder
        command = ["env", f"--chdir={folder}", os.path.abspath(PROGRAM), *arguments]
        process = self.group.programs.start("command", command, NAVARCH_SERVER=self.group.servers)

        def has_ended() -> bool:
            self.fleet.complete_programs()
            return process.poll() is not None

        self.fleet.wait(f"the end of `{line}`", has_ended)
        output = (folder / "command.log").read_text()
        assert process.returncode == 0, f"`{line}` exited with {process.returncode}:\n{output}"
        return output

    def run_without_effect(self, line: str) -> str:
        before = len(self.fleet.events())
        output = self.run(line)
        changes = [event for event in self.fleet.events()[before:] if event["actor"] == "operator"]
        assert not changes, f"`{line}` changed something: {changes}"
        return output

    def boot_ids(self) -> dict[str, str]:
        return {machine: self.group.node(machine)["metadata"]["boot_id"] for machine in self.machines.agents}

    def upgrade_a_driver(self) -> None:
        fleet, boots = self.fleet, self.boot_ids()
        plan = self.run_without_effect(self.take(DRIVER))
        assert all(machine in plan for machine in fleet.originals) and "$" in plan, f"the plan lacks a node or the cost:\n{plan}"
        self.run(self.take(DRIVER))
        self.run(self.take(DRIVER))
        assert self.machines.history() == {machine: ["upgrade-driver", "reboot"] for machine in fleet.originals}, self.machines.history()
        assert not set(boots.values()) & set(self.boot_ids().values()), "a node did not register after its reboot"
        assert fleet.is_whole() and not fleet.machine_ids("terminated")
        assert fleet.replay().most_out_of_service <= 2, fleet.replay()
        fleet.log(f"{DRIVER}: {fleet.size} machines ran the program and rebooted, once each")

    def work_by_hand(self) -> None:
        fleet, machine = self.fleet, min(self.machines.agents)
        node, history, before = {"NODE": machine}, self.machines.history(), len(fleet.events())
        self.run(self.take(BY_HAND), node)
        assert self.group.node(machine)["drained"] and self.group.nodes("active") == fleet.originals - {machine}
        # Outside maintenance, this fault would start a repair at once.
        self.machines.lose_gpu(machine)
        fleet.wait("the fault", lambda: self.group.node(machine)["conditions"])
        fleet.watch()
        steps = [event for event in fleet.events()[before:] if event["kind"] == "operation-step-started"]
        assert not steps and self.machines.history() == history, f"a node in maintenance was repaired: {steps}"
        shown = self.run(self.take(BY_HAND), node)
        assert "XID 79" in shown, shown
        fleet.wait("the reboot", self.machines.runs)
        # The next boot has an empty kernel log.
        (self.machines.folder / f"{machine}.kmsg").write_text("")
        fleet.complete_programs()
        fleet.wait("the node's return to service", fleet.is_whole)
        assert self.machines.history()[machine] == [*history[machine], "reboot"], self.machines.history()
        assert set(fleet.machine_ids("created")) == self.group.nodes("active") == fleet.originals
        fleet.log(f"{BY_HAND}: the node was left alone despite a fault, and was repaired after its uncordon")

    def change_an_image(self) -> None:
        fleet = self.fleet
        self.group.file("navarch", REPLICAS[0], {POOL: self.pool})
        for output in (self.run_without_effect(self.take(IMAGE)), self.run(self.take(IMAGE))):
            assert re.search(rf"\b{fleet.size} [^\n]*drift", output), f"`apply` does not count the drifted machines:\n{output}"
        assert self.group.query("pool", "get", POOL)["drifted"] == fleet.size
        self.run(self.take(IMAGE))
        images = [entry["change"]["body"]["image"] for entry in self.group.ledger("created")]
        assert images == ["the-previous-image"] * fleet.size + [self.pool["image"]] * fleet.size, images
        assert sorted(fleet.machine_ids("terminated")) == sorted(fleet.originals)
        assert fleet.live_range(fleet.size) == (fleet.size, fleet.size + 1), fleet.live_range(fleet.size)
        assert fleet.is_whole() and self.group.query("pool", "get", POOL)["drifted"] == 0
        fleet.log(f"{IMAGE}: {fleet.size} machines were replaced, with one extra machine at a time")

    def upgrade_the_agents(self) -> None:
        machines, boots = self.group.nodes("active"), self.boot_ids()
        self.run(self.take(AGENTS))
        history = self.machines.history()
        assert all(history.get(machine) == ["upgrade-agent"] * 2 for machine in machines), history
        assert self.fleet.is_whole() and self.boot_ids() == boots
        assert all(self.group.node(machine)["metadata"]["labels"]["navarch.agent"] for machine in machines)
        self.fleet.log(f"{AGENTS}: each agent was restarted once, and ran the program again")

    def prepare_for_maintenance(self) -> None:
        fleet, start, listing = self.fleet, self.take(CLOUD), self.take(CLOUD)
        zones = {entry["instance_id"]: entry["change"]["machine"]["zone"] for entry in self.group.ledger("created")}
        machines, launches, ended = self.group.nodes("active"), len(zones), len(fleet.machine_ids("terminated"))
        zone = zones[min(machines)]
        affected = {machine for machine in machines if zones[machine] == zone}
        assert affected != machines, f"all machines are in one zone: {zones}"

        self.run(start, {"ZONE": zone, "[sat, sun]": two_days(3)})
        fleet.watch()
        waiting, listed = self.group.rollout(), self.run(listing)
        assert re.search(rf"{waiting['id']} .*window", listed), listed
        assert len(fleet.machine_ids("created")) == launches and fleet.is_whole(), "the rollout started outside its window"
        self.group.run("rollout", "cancel", waiting["id"])

        self.run(start, {"ZONE": zone, "[sat, sun]": two_days(0)})
        fleet.finish_rollout()
        assert sorted(fleet.machine_ids("terminated")[ended:]) == sorted(affected)
        assert len(fleet.machine_ids("created")) == launches + len(affected)
        assert fleet.live_range(launches) == (fleet.size, fleet.size + 1), fleet.live_range(launches)
        fleet.log(f"{CLOUD}: nothing happened outside the window; in it, the zone's {len(affected)} machines were replaced")
