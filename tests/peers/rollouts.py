"""Tests rollouts with three replicas and the fake cloud.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/rollouts.py [--short] [SCENARIO...]

The verdicts come from the cloud's ledger, the event log and the programs that ran, not from a rollout's own counters.
"""

from __future__ import annotations

import argparse
import datetime
import functools
import http.server
import json
import os
import pty
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from programs import LIMIT, Programs
from rollout_fleet import INSTANCE_TYPE, Fleet
from rollout_page import Page
from scheduler_fleet import POOL, print_logs

MAX_UNAVAILABLE = 4
# The scenarios mostly wait.
AT_ONCE = 4
NO_BUDGET = {"replace_at_once_percent": 100, "replace_per_hour_percent": 100}


def replace_all(fleet: Fleet, limit: int, kills: int) -> tuple[int, int]:
    """Replaces every machine, and kills leaders at even intervals. Returns the fewest and the most machines in the cloud."""
    group, size = fleet.group, fleet.size
    fleet.start_rollout("--action", "replace", "--max-unavailable", str(limit))
    # The kills alternate between a launch and a termination, and leave the last nodes to the last leader.
    due = {(size - limit) * number // (kills + 1): number % 2 for number in range(1, kills + 1)}
    for count in range(1, size + 1):
        fleet.wait(f"launch or termination {count}", functools.partial(has_progressed, fleet, count, due.get(count, 0)))
        if count in due:
            assert group.rollout()["state"] == "running", "the rollout ended before the leader was killed"
            group.kill_leader()
    fleet.finish_rollout()

    created, replay = group.ledger("created"), fleet.replay()
    assert len(created) == len({entry["idempotency_key"] for entry in created}) == 2 * size, f"{len(created)} launches"
    assert sorted(fleet.machine_ids("terminated")) == sorted(fleet.originals), fleet.machine_ids("terminated")
    assert group.nodes("active") == set(fleet.machine_ids("created")) - fleet.originals
    assert sorted(node for node, _ in replay.turns) == sorted(fleet.originals), replay.turns
    assert replay.most_out_of_service == limit, f"{replay.most_out_of_service} nodes were out of service; the limit is {limit}"
    alarms = [event for event in fleet.events() if event["kind"].startswith(("breaker-", "gpu-"))]
    assert not alarms and not group.query("gpu", "list"), f"a breaker opened or a GPU was quarantined: {alarms}"
    assert group.kills == kills
    fewest, most = fleet.live_range(size)
    fleet.log(f"{size} machines terminated and {len(created) - size} launched, {kills} leaders killed, "
              f"at most {replay.most_out_of_service} out of service, {fewest} to {most} machines in the cloud")
    return fewest, most


def has_progressed(fleet: Fleet, count: int, by_launches: int) -> bool:
    if by_launches:
        return len(fleet.group.ledger("created")) >= fleet.size + count
    return len(fleet.group.ledger("terminated")) >= count


def leader_kills(fleet: Fleet, size: int) -> None:
    fleet.start_simulated({"min_nodes": size, "max_nodes": size + 2 * MAX_UNAVAILABLE})
    fewest, most = replace_all(fleet, MAX_UNAVAILABLE, kills=2 + size // 18)
    assert (fewest, most) == (size, size + MAX_UNAVAILABLE), "with room for them, the replacements are launched first"


def full_reservation(fleet: Fleet, size: int) -> None:
    fleet.start_simulated({"min_nodes": size, "max_nodes": size}, "--capacity", f"{INSTANCE_TYPE}={size}")
    refused = fleet.group.call("rollout", "start", "--pool", POOL, "--action", "replace", "--max-surge", "1", "--yes")
    assert refused.returncode != 0 and "max_nodes" in refused.stderr, refused
    assert not any(event["kind"] == "rollout-started" for event in fleet.events())
    fewest, _ = replace_all(fleet, MAX_UNAVAILABLE, kills=2 + size // 18)
    assert fewest == size - MAX_UNAVAILABLE, fewest


def full_cloud(fleet: Fleet, _: int) -> None:
    """`max_nodes` has room, so only the cloud's refusal shows that a machine has to be terminated first."""
    size, limit = 5, 2
    fleet.start_simulated({"min_nodes": size, "max_nodes": 2 * size, "health": NO_BUDGET}, "--capacity", f"{INSTANCE_TYPE}={size}")
    fewest, _ = replace_all(fleet, limit, kills=1)
    assert fewest == size - limit, fewest


class Metadata(http.server.ThreadingHTTPServer):
    """The metadata service of AWS, with each machine's ID as the first part of the path."""

    class Handler(http.server.BaseHTTPRequestHandler):
        server: Metadata

        def answer(self, text: str | None) -> None:
            self.send_response(404 if text is None else 200)
            self.end_headers()
            self.wfile.write((text or "").encode())

        def do_PUT(self) -> None:
            self.answer("token")

        def do_GET(self) -> None:
            self.answer(self.server.notices.get(self.path))

        def log_message(self, *_: object) -> None:
            pass

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.notices: dict[str, str] = {}
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reclaim(self, machine: str) -> None:
        at = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=2)
        notice = {"action": "terminate", "time": f"{at:%Y-%m-%dT%H:%M:%SZ}"}
        self.notices[f"/{machine}/latest/meta-data/spot/instance-action"] = json.dumps(notice)


def faults(fleet: Fleet, _: int) -> None:
    """A GPU fault and a spot notice hit two waiting nodes while the rollout is at its limit of two."""
    metadata, limit = Metadata(), 2
    health = {"auto_replace": True, "repair": ["replace"], "unhealthy_after": 1, **NO_BUDGET}
    machines = fleet.start_real({"min_nodes": 7, "max_nodes": 10, "health": health}, metadata.url)
    group = fleet.group
    fleet.start_rollout("--action", "run:upgrade-driver", "--max-unavailable", str(limit))
    (canary,) = fleet.wait("the canary's program", machines.runs)
    canary.end()
    fleet.wait("two more programs", lambda: len(machines.runs()) == limit)
    started = {canary.machine, *(run.machine for run in machines.runs())}
    broken, reclaimed, *waiting = sorted(fleet.originals - started)

    # The pool lacks these two nodes for as long as their replacements do not boot.
    machines.booting = False
    machines.lose_gpu(broken)
    metadata.reclaim(reclaimed)
    fleet.wait("both replacements' launches", lambda: len(group.ledger("created")) == fleet.size + 2)
    fleet.wait("the reclaimed node's drain", lambda: group.node(reclaimed)["drained"] or reclaimed not in machines.agents)
    assert group.nodes("active") == {canary.machine, *waiting} and len(machines.runs()) == limit
    fleet.log("the fault and the notice were handled while the rollout was at its limit")

    fleet.complete_programs()
    fleet.wait("the return of both upgraded nodes", lambda: started <= group.nodes("active"))
    fleet.watch()
    assert {node for node, _ in fleet.replay().turns} == started, "a node started while the fault and the notice used up the limit"
    fleet.log(f"no further node started: {group.rollout()['message']}")

    machines.booting = True
    fleet.finish_rollout()
    assert machines.history() == {machine: ["upgrade-driver"] for machine in (*started, *waiting)}, machines.history()
    assert sorted(fleet.machine_ids("terminated")) == [broken, reclaimed] and len(group.ledger("created")) == fleet.size + 2
    assert max(unavailable for _, unavailable in fleet.replay().turns) == limit, fleet.replay().turns
    fleet.log("both machines were replaced, and the rollout completed on the others")


def drain(fleet: Fleet, nodes: list[str], answer: str | None) -> subprocess.CompletedProcess[str]:
    """Runs `navarch drain`. Standard input is a terminal on which `answer` is typed, or is empty if there is no answer."""
    keyboard, terminal = pty.openpty()
    environment = {name: value for name, value in os.environ.items() if name != "NAVARCH_YES"}
    try:
        os.write(keyboard, (answer or "").encode())
        stdin = subprocess.DEVNULL if answer is None else terminal
        command = fleet.group.command("drain", *nodes)
        return subprocess.run(command, stdin=stdin, env=environment, capture_output=True, text=True, timeout=LIMIT, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)


def confirmation(fleet: Fleet, _: int) -> None:
    fleet.start_simulated({"min_nodes": 5, "max_nodes": 5})
    nodes, before = sorted(fleet.originals), len(fleet.events())
    # The last answer is Ctrl-D.
    for answer in ("no\n", "y\n", "\n", "\x04"):
        done = drain(fleet, nodes[:2], answer)
        assert done.returncode != 0 and all(text in done.stderr for text in ("Type yes", *nodes[:2])), (answer, done)
    changes = [event for event in fleet.events()[before:] if event["actor"] == "operator"]
    assert not changes and fleet.is_whole(), changes
    # One node needs no confirmation, so its answer must stay unread.
    for selected, answer, asks in ((nodes[:2], "yes\n", True), (nodes[2:4], None, False), (nodes[4:], "no\n", False)):
        done = drain(fleet, selected, answer)
        assert done.returncode == 0 and ("Type yes" in done.stderr) == asks, (answer, done)
        assert fleet.group.nodes("active") == {node for node in nodes if node > selected[-1]}
    fleet.log("a drain of several nodes needs `yes` on a terminal, and no answer elsewhere")


SCENARIOS = {
    "page": lambda fleet, _: Page(fleet).play(),
    "full-reservation": full_reservation,
    "leader-kills": leader_kills,
    "full-cloud": full_cloud,
    "faults": faults,
    "confirmation": confirmation,
}


def play(name: str, size: int) -> None:
    with Programs.temporary("navarch-rollouts-") as programs:
        fleet = Fleet(name, programs)
        try:
            SCENARIOS[name](fleet, size)
            fleet.log("passed")
        except BaseException:
            print_logs(name, fleet.programs.folder, getattr(fleet, "group", None))
            raise
        finally:
            # The last replica would wait for a successor before it exits.
            programs.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"{', '.join(SCENARIOS)}; default: all")
    parser.add_argument("--short", action="store_true", help="replace 20 machines instead of 72")
    parser.add_argument("--play", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - SCENARIOS.keys():
        parser.error(f"unknown scenario {', '.join(unknown)}; choose from {', '.join(SCENARIOS)}")
    if arguments.play:
        play(arguments.play, 20 if arguments.short else 72)
        return
    # Each scenario needs a process of its own, because the process ID determines the replicas' addresses.
    names, command = arguments.names or list(SCENARIOS), [sys.executable, __file__, *(["--short"] if arguments.short else [])]
    with ThreadPoolExecutor(AT_ONCE) as pool:
        statuses = list(pool.map(lambda name: subprocess.call([*command, "--play", name]), names))
    if failed := [name for name, status in zip(names, statuses, strict=True) if status != 0]:
        raise SystemExit(f"FAILED: {', '.join(failed)}")


if __name__ == "__main__":
    main()
