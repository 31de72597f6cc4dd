"""The fleet of rollouts.py, and the evidence by which its rollouts are judged."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from programs import Programs, wait_for
from scheduler_fleet import POOL, Group, Machines, addresses

INSTANCE_TYPE = "h100-8x"
# Seconds to watch for something that must not happen. A rollout that may start a node does so in less than one.
WATCH = 3.0


@dataclass
class Replay:
    """The state of the nodes according to the event log, and its worst moments since the first rollout started."""

    size: int
    status: dict[str, str] = field(default_factory=dict)
    in_turn: set[str] = field(default_factory=set)
    """The nodes that have an operation of a rollout."""
    most_out_of_service: int = 0
    turns: list[tuple[str, int]] = field(default_factory=list)
    """Each node that a rollout started, and how many nodes were unavailable with it."""

    def unavailable(self, also: set[str]) -> int:
        """Counts the nodes that accept no work or are in `also`, or the nodes that the pool lacks if those are more."""
        existing = {node for node, status in self.status.items() if status != "terminated"}
        serving = {node for node in existing if self.status[node] == "active"} - also
        return max(len(existing), self.size) - len(serving)

    def apply(self, event: dict[str, Any]) -> None:
        kind, _, node = event["subject"].partition("/")
        after = {change["field"]: change["after"] for change in event["changes"]}
        if kind != "node":
            return
        if "status" in after:
            self.status[node] = after["status"]
        if event["kind"] == "operation-created" and after["cause"] == "planned":
            self.in_turn.add(node)
            self.turns.append((node, self.unavailable(self.in_turn)))
        elif event["kind"] == "operation-finished":
            self.in_turn.discard(node)
        if self.turns:
            self.most_out_of_service = max(self.most_out_of_service, self.unavailable(set()))


class Fleet:
    """Three replicas, the fake cloud and one pool."""

    def __init__(self, name: str, programs: Programs) -> None:
        self.name, self.programs, self.begun = name, programs, time.monotonic()
        self.group: Group
        self.machines: Machines | None = None
        self.size = 0
        self.originals: set[str] = set()

    def start_simulated(self, pool: dict[str, Any], *cloud: str) -> None:
        """Starts a pool whose agents run inside the fake cloud."""
        agents = ("--agents-to", ",".join(addresses().values()), "--provider", "cloud")
        self.group = Group(self.programs, self.programs.fake_cloud("http", *agents, *cloud))
        self.fill(pool)

    def start_real(self, pool: dict[str, Any], metadata: str = "") -> Machines:
        """Starts a pool with a process of `navarch agent` for each machine."""
        self.group = Group(self.programs, self.programs.fake_cloud("http", "--shutdown-delay", "0s"))
        self.machines = Machines(self.group, metadata=metadata)
        self.fill(pool)
        return self.machines

    def fill(self, pool: dict[str, Any]) -> None:
        self.size = pool["min_nodes"]
        self.group.apply({"provider": "cloud", "instance_type": INSTANCE_TYPE, **pool})
        self.wait(f"{self.size} healthy nodes", self.is_whole)
        self.originals = self.group.nodes("active")

    def is_whole(self) -> bool:
        """Returns true if the pool has its size, and all its nodes are healthy and in service."""
        nodes = [node for node in self.group.query("list") if node["status"] != "NODE_STATUS_TERMINATED"]
        states = [(node["status"], node["health_status"]) for node in nodes]
        return states == [("NODE_STATUS_ACTIVE", "HEALTH_STATUS_HEALTHY")] * self.size

    def log(self, text: str) -> None:
        print(f"{self.name}: {time.monotonic() - self.begun:3.0f} s: {text}", flush=True)

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def holds() -> Any:
            if self.machines:
                self.machines.follow_cloud()
            return condition()

        return wait_for(what, holds)

    def watch(self) -> None:
        until = time.monotonic() + WATCH
        self.wait("the end of the watch", lambda: time.monotonic() > until)

    def complete_programs(self) -> None:
        for run in self.machines.runs() if self.machines else ():
            self.machines.complete(run)

    def start_rollout(self, *arguments: str) -> None:
        self.group.run("rollout", "start", "--pool", POOL, *arguments, "--yes")

    def finish_rollout(self) -> dict[str, Any]:
        """Lets all programs succeed until the newest rollout has succeeded and the pool is whole."""

        def has_ended() -> bool:
            self.complete_programs()
            return self.group.rollout()["state"] != "running"

        self.wait("the end of the rollout", has_ended)
        rollout = self.group.rollout()
        assert rollout["state"] == "succeeded", rollout
        self.wait("a whole pool", self.is_whole)
        return rollout

    def machine_ids(self, effect: str) -> list[str]:
        return [entry["instance_id"] for entry in self.group.ledger(effect)]

    def events(self) -> list[dict[str, Any]]:
        events = self.group.query("events", "--since", "0")
        assert [event["index"] for event in events] == list(range(1, len(events) + 1)), "the event log is incomplete"
        return events

    def replay(self) -> Replay:
        replay = Replay(self.size)
        for event in self.events():
            replay.apply(event)
        return replay

    def live_range(self, first_launch: int) -> tuple[int, int]:
        """Returns the fewest and the most machines that the cloud has had since it created this many."""
        since = self.group.ledger("created")[first_launch - 1]["seq"]
        entries = self.group.ledger("created") + self.group.ledger("terminated")
        live = [entry["live_by_pool"].get(POOL, 0) for entry in entries if entry["seq"] >= since]
        return min(live), max(live)
