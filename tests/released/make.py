#!/usr/bin/env python3
"""Records a release's stored data and interfaces, for compatibility checks of later builds.

    tests/released/make.py target/dist/navarch NAME

Run it in a checkout of the release, with the binary built there. It creates `tests/released/NAME`, which `check.py` and
`src/fleet/tests/fleet/replay.rs` read. Requires buf, which `tests/peers/install.sh` installs.

The script drives a group until it has every kind of record, and stops it. It then starts each replica alone and records
its responses. Without a leader, a replica's state cannot change.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

import verbs
from running import (
    LISTS,
    PORT,
    REPLICAS,
    Running,
    alone,
    call,
    exhaust_capacity,
    group,
    pack,
    records,
    report,
    series,
)

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
BUF = ROOT / "target/peers/bin/buf"

# Nodes that no provider launched. They register but never send heartbeats.
UNMANAGED = [f"own-{number}" for number in range(6)]
# Number of polls, one second apart, that must see the same last event. This exceeds the controllers' intervals.
STABLE_POLLS = 6
# The Cargo.toml entry that makes `cargo test` run the release's embedding example.
TARGET = """
[[test]]
name = "embedded-{1}"
path = "tests/released/{0}/embedded/main.rs"
harness = false
"""
XID = "HEALTH_EVENT_TYPE_XID"


def buf(*arguments: str | Path) -> str:
    """Runs buf and returns its output."""
    return subprocess.run([BUF, *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


class Fleet:
    """A running group, and the CLI used to operate it."""

    def __init__(self, binary: Path, running: Running) -> None:
        self.binary, self.running = binary, running

    def run(self, *arguments: str | Path) -> Any:
        """Runs a CLI command and returns its JSON output."""
        done = verbs.run(self.binary, "--server", f"127.0.0.1:{PORT}", "--output", "json", *arguments)
        if done.returncode != 0:
            raise OSError(f"{' '.join(map(str, arguments))}: {done.stderr}")
        return json.loads(done.stdout)

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        """Waits until the condition is true, or exits on timeout."""
        left = self.running.wait_until_ok(lambda: [] if condition() else [what])
        if left:
            sys.exit(f"timed out waiting for: {what}; {left}")
        print(what, flush=True)

    def events(self, kind: str) -> int:
        """Returns the number of events of this kind in the event log."""
        return sum(event["kind"] == kind for event in self.run("events"))

    def sizes(self) -> dict[str, int]:
        """Returns the number of running instances in each pool."""
        return {pool["name"]: pool["running"] for pool in self.run("pool", "list")}


def register_unmanaged(node: str, pool: str) -> None:
    gpus = [{"index": index, "uuid": f"GPU-{node}-{index}", "name": "H100"} for index in range(8)]
    request = {
        "nodeId": node,
        "provider": "racks",
        "region": "cellar",
        "zone": "left",
        "instanceType": "h100-8x",
        "gpus": gpus,
        "metadata": {"hostname": node, "labels": {"pool": pool}},
    }
    call(PORT, "ControlPlaneService/RegisterNode", request)


def create_tokens(fleet: Fleet) -> None:
    """Creates one token of each kind. The secrets are discarded."""
    fleet.run("token", "create", "on-call", "--role", "admin", "--expires", "never")
    fleet.run("token", "create", "research", "--role", "operator", "--pool", "training")
    fleet.run("token", "create", "racks", "--role", "join", "--nodes", "own-*", "--uses", "5")
    fleet.run("token", "create", "dashboard", "--role", "viewer")
    fleet.run("token", "rotate", "research")
    fleet.run("token", "revoke", "dashboard", "--reason", "leaked")


def populate(fleet: Fleet) -> None:
    """Drives the fleet until it has every kind of record."""
    fleet.wait("pools at minimum, plus a spare", lambda: fleet.sizes() == {"training": 3, "batch": 1, "nightly": 0, "racks": 0})
    create_tokens(fleet)
    for node in UNMANAGED:
        register_unmanaged(node, "own")
    register_unmanaged("rack-0", "racks")
    report("rack-0", XID, xid_code="79")
    fleet.run("cordon", UNMANAGED[1], "--reason", "fan noise")
    fleet.run("drain", UNMANAGED[2], "--reason", "kernel")
    fleet.run("command", "send", UNMANAGED[0], "run-diagnostic", "name=dcgm")
    for _ in range(3):
        report(UNMANAGED[3], XID, xid_code="63")
    report(UNMANAGED[0], "HEALTH_EVENT_TYPE_THERMAL", temperature="95")
    failed = {"checkName": "nvml", "status": "HEALTH_STATUS_UNHEALTHY", "message": "no GPU answers"}
    call(PORT, "ControlPlaneService/ReportHealth", {"nodeId": UNMANAGED[4], "results": [failed]})
    fleet.wait("nodes fall silent", lambda: fleet.events("breaker-opened") >= 2)
    fleet.run("breaker", "override", "pool", "nightly", "--open", "--for", "24h", "--reason", "network")
    fleet.run("pool", "pause", "nightly", "--reason", "network")

    fleet.run("pool", "report", "batch", "--pending-jobs", "20", "--queue-depth", "25")
    fleet.wait("a queue is worked on", lambda: fleet.sizes()["batch"] == 3)
    unhealthy = next(node["node_id"] for node in fleet.run("list") if node["pool"] == "batch")
    report(unhealthy, XID, xid_code="79")
    fleet.wait("a machine is replaced", lambda: fleet.events("node-terminated") == 1)

    incident = call(PORT, LISTS["incidents"][0], {"subject": unhealthy})["incidents"][0]["id"]
    fleet.run("incident", "annotate", incident, "--ticket", "RMA-1", "--note", "sent to the vendor")
    fleet.run("pause", "--for", "1h", "--reason", "network")
    fleet.run("resume")

    exhaust_capacity()
    fleet.run("pool", "scale", "training", "--nodes", "3", "--hold", "24h")
    fleet.wait("the spare is activated", lambda: fleet.events("spare-activated") == 1)
    fleet.wait("a provider is out of capacity", lambda: fleet.events("capacity-backoff") >= 1)

    # Without capacity, the rollout's first operation keeps waiting for its replacement.
    fleet.run("rollout", "start", "--pool", "batch", "--action", "replace", "--max-surge", "1", "--yes")
    fleet.wait("a rollout is in progress", lambda: any(one["cause"] == "planned" for one in fleet.run("operation", "list")))


def settle(fleet: Fleet) -> None:
    """Waits until no new events appear, which means that the state has settled."""
    seen: list[str] = []

    def is_settled() -> bool:
        seen.append(fleet.run("events")[-1]["index"])
        time.sleep(1)
        return len(seen) > STABLE_POLLS and len(set(seen[-STABLE_POLLS:])) == 1

    fleet.wait("the event log is idle", is_settled)


def record_responses(data: Path, binary: Path, name: str, snapshot: Path | None) -> None:
    """Records the responses of a replica that runs alone, including fields with default values."""
    port = REPLICAS[name]
    with Running(binary, *alone(data, name)) as replica:
        nodes = LISTS["nodes"][0]
        left = replica.wait_until_ok(lambda: [] if call(port, nodes, {}, stale=True) else ["no nodes"])
        if left:
            sys.exit(f"the stored replica {name} does not answer: {left}")
        recorded = {}
        for what, (method, _) in LISTS.items():
            request = json.dumps({"nodeId": UNMANAGED[0]} if what == "commands" else {})
            url = f"http://127.0.0.1:{port}/navarch.{method}"
            stale = ["--header", "navarch-consistency: stale"]
            answer = buf(
                "curl", "--emit-defaults", "--schema", ROOT / "proto", *stale, "--data", request, url
            )
            recorded[what] = records(json.loads(answer))
        if snapshot:
            Fleet(binary, replica).run("snapshot", "save", "--stale", snapshot)
    (data / f"{name}.json").write_text(json.dumps(recorded, indent=1))


def write_lines(path: Path, lines: set[str]) -> None:
    path.write_text("".join(f"{line}\n" for line in sorted(lines)))


def record_embedding_example(folder: Path) -> None:
    """Copies the embedding example, unless an earlier release has the same one. Each copy is one more binary to link."""

    def read(program: Path) -> dict[str, str]:
        return {file.name: file.read_text() for file in program.iterdir()}

    example = ROOT / "examples/embedded"
    if any(read(recorded) == read(example) for recorded in HERE.glob("*/embedded")):
        return
    shutil.copytree(example, folder / "embedded")


def make(binary: Path, folder: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="navarch-make-") as scratch:
        data = Path(scratch, "data")
        data.mkdir()
        for name in ("fleet.yaml", "policy.yaml"):
            shutil.copy(HERE / name, data)
        with Running(binary, *group(data)) as running:
            fleet = Fleet(binary, running)
            populate(fleet)
            settle(fleet)
            write_lines(folder / "series.txt", series(list(REPLICAS.values())))
        for name in REPLICAS:
            record_responses(data, binary, name, folder / "fleet.snapshot" if name == "r1" else None)
        pack(data, folder / "data.tar.gz")
    (folder / "commit.txt").write_bytes(subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT))
    write_lines(folder / "verbs.txt", set(verbs.listed(binary)))
    for name in ("deploy/examples", "deploy/scenarios"):
        shutil.copytree(ROOT / name, folder / Path(name).name)
    record_embedding_example(folder)
    buf("build", ROOT / "proto", "--exclude-source-info", "--output", folder / "proto.binpb.gz")
    for recorder in ("record_log", "record_swarm"):
        subprocess.run(["cargo", "run", "--quiet", "--example", recorder, "--", folder], check=True, cwd=ROOT)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("binary", type=Path, help="the release's binary")
    parser.add_argument("name", help="directory name: the release's version")
    arguments = parser.parse_args()
    folder = HERE / arguments.name
    if folder.exists():
        sys.exit(f"{folder} already exists; a release's recorded data must not change")
    if not BUF.exists():
        sys.exit(f"{BUF} is missing; run tests/peers/install.sh")
    folder.mkdir()
    try:
        make(arguments.binary.resolve(), folder)
    except BaseException:
        shutil.rmtree(folder)
        raise
    print(f"{folder} was created; try it: tests/released/check.py {arguments.binary} {arguments.name}")
    if (folder / "embedded").exists():
        print(f"add to Cargo.toml:\n{TARGET.format(arguments.name, arguments.name.replace('.', '-'))}")


if __name__ == "__main__":
    main()
