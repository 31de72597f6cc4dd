#!/usr/bin/env python3
"""Checks that a build is compatible with the data and interfaces of earlier releases, as recorded by `make.py`.

    tests/released/check.py target/debug/navarch [RELEASE...]

Each stored replica is started alone. Without a leader its state cannot change, so its responses must match the recorded ones.
Then the whole group is started, and then a group restored from the snapshot. If the release's folder records verbs, flags,
metrics, configuration files and scenarios, they must still work. Prints one line per check, and exits with 1 if any failed.
"""

import argparse
import json
import sys
import tempfile
from collections.abc import Iterator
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
    first_line,
    group,
    records,
    report,
    series,
    unpack,
)

HERE = Path(__file__).resolve().parent
# Fields of active records that do not change as time passes.
STABLE_FIELDS = {
    "nodes": ["status", "healthStatus"],
    "instances": ["state", "providerRef"],
    "pools": ["minNodes", "maxNodes", "paused"],
    "tokens": ["name", "role", "pools", "nodes"],
    "events": ["time", "actor", "subject", "kind", "reason", "changes"],
}
GONE = ("TERMINATED", "FAILED")
PATHS = ["/healthz", "/readyz", "/metrics", "/v1/events?since=0"]


def differences(recorded: Any, now: Any, where: str) -> Iterator[str]:
    """Yields differences from the recorded value. New fields are allowed, and the wire format omits default values."""
    if isinstance(recorded, dict):
        for key, value in recorded.items():
            yield from differences(value, (now or {}).get(key), f"{where} {key}")
    elif isinstance(recorded, list) and len(recorded) == len(now or []):
        for one, other in zip(recorded, now or []):
            yield from differences(one, other, where)
    elif now is None and (not recorded or str(recorded) == "0" or str(recorded).endswith(("_UNKNOWN", "_UNSPECIFIED"))):
        pass
    elif where.endswith(" coveredGpuSeconds") and int(now or 0) >= int(recorded):
        pass  # Releases before 0.4.0 left out the spare activations that were still in progress.
    elif recorded != now:
        yield f"{where}: was {recorded!r}, is {now!r}"


def compare(recorded: dict[str, list[dict[str, Any]]], frozen: bool, port: int = PORT) -> list[str]:
    """Returns the differences between a running replica's responses and the recorded ones."""
    problems: list[str] = []
    for name, (method, keys) in LISTS.items():
        if name not in recorded or not (frozen or name in STABLE_FIELDS):
            continue
        request = {"nodeId": recorded["commands"][0]["nodeId"]} if name == "commands" else {}
        answer = records(call(port, method, request, frozen))
        now = {tuple(record.get(key, "") for key in keys): record for record in answer}
        for record in recorded[name]:
            identity = tuple(record[key] for key in keys)
            where = f"{name} {'/'.join(identity)}"
            if not frozen:
                if str(record.get("status", record.get("state", ""))).endswith(GONE):
                    continue
                record = {key: record[key] for key in STABLE_FIELDS[name]}
            if identity in now:
                problems += differences(record, now[identity], where)
            else:
                problems.append(f"{where}: is missing")
    return problems


class Release:
    """A release's recorded files, and the build that must be compatible with them."""

    def __init__(self, folder: Path, binary: Path) -> None:
        self.folder, self.binary, self.failed = folder, binary, 0
        self.has_interfaces = (folder / "verbs.txt").exists()

    def print_result(self, what: str, problems: list[str]) -> None:
        self.failed += bool(problems)
        word = "FAILED" if problems else "ok"
        print(f"{word:8} {self.folder.name}: {what}", *problems[:20], sep="\n    ", flush=True)

    def check(self) -> None:
        if self.has_interfaces:
            self.print_result("verbs and flags", list(verbs.broken(self.binary, self.lines("verbs.txt"))))
            self.print_result("configuration files", self.refused("examples", "config"))
            self.print_result("scenarios", self.refused("scenarios", "sim"))
        with tempfile.TemporaryDirectory(prefix="navarch-check-") as scratch:
            data, restored = Path(scratch, "data"), Path(scratch, "restored")
            unpack(self.folder / "data.tar.gz", data)
            for replica, port in REPLICAS.items():
                recorded = json.loads((data / f"{replica}.json").read_text())
                with Running(self.binary, *alone(data, replica)) as running:
                    problems = running.wait_until_ok(lambda recorded=recorded, port=port: compare(recorded, True, port))
                self.print_result(f"the stored replica {replica}", problems)
            recorded = json.loads((data / "r1.json").read_text())
            with Running(self.binary, *group(data)) as running:
                self.print_result("the stored group", running.wait_until_ok(lambda: compare(recorded, False)))
                self.print_result(
                    "the configuration is unchanged", running.wait_until_ok(lambda: self.changes(data))
                )
                if self.has_interfaces:
                    node = recorded["commands"][0]["nodeId"]
                    refused = running.wait_until_ok(self.hold_pools)
                    self.print_result("metrics", refused or running.wait_until_ok(lambda: self.missing_series(node)))
                    silent = running.wait_until_ok(lambda: [path for path in PATHS if not first_line(PORT, path)])
                    self.print_result("paths", silent)
            target: list[str | Path] = ["--config", data / "r1.yaml", "--data-dir", restored]
            snapshot = self.folder / "fleet.snapshot"
            done = verbs.run(self.binary, "snapshot", "restore", *target, "--yes-take-over", snapshot)
            if done.returncode != 0:
                return self.print_result("the snapshot", [done.stderr])
            with Running(self.binary, "server", *target) as running:
                self.print_result("the snapshot", running.wait_until_ok(lambda: compare(recorded, False)))

    def lines(self, name: str) -> set[str]:
        return set((self.folder / name).read_text().splitlines())

    def refused(self, folder: str, verb: str) -> list[str]:
        """Returns the errors for the files in a directory that the build rejects."""
        files = sorted((self.folder / folder).glob("*.yaml"))
        runs = (verbs.run(self.binary, verb, "validate", file) for file in files)
        return [done.stderr for done in runs if done.returncode != 0]

    def changes(self, data: Path) -> list[str]:
        """Returns the changes that reapplying the fleet's original configuration would make, after the changelog's upgrade steps."""
        upgraded, predictive = data / "upgraded.yaml", '- type: "predictive"\n'
        text = (data / "r1.yaml").read_text()
        # This folder was recorded by a build that already had the new default.
        step = "" if self.folder.name == "no-snapshot" else "          scale_down: false\n"
        upgraded.write_text(text.replace(predictive, predictive + step))
        call_here = ["--server", f"127.0.0.1:{PORT}", "--output", "json"]
        done = verbs.run(self.binary, *call_here, "apply", "--dry-run", "-f", upgraded)
        return [done.stderr] if done.returncode != 0 else list(json.loads(done.stdout)["changes"])

    def hold_pools(self) -> list[str]:
        """Overrides a breaker and causes a capacity shortage, because some metrics exist only then. Returns any errors."""
        exhaust_capacity()
        lines = ["breaker override pool nightly --open --for 1h --reason check", "pool scale training --nodes 6 --hold 1h"]
        runs = (verbs.run(self.binary, "--server", f"127.0.0.1:{PORT}", *line.split()) for line in lines)
        return [done.stderr for done in runs if done.returncode != 0]

    def missing_series(self, node: str) -> list[str]:
        """Returns the metrics that were removed or have lost a label."""
        # Some metrics appear only after a shadow rule matches.
        report(node, "HEALTH_EVENT_TYPE_THERMAL", temperature="95")
        now = {name: set(labels) for name, *labels in map(str.split, series(list(REPLICAS.values())))}
        before = map(str.split, self.lines("series.txt"))
        return [
            " ".join([name, *labels])
            for name, *labels in before
            if name not in now or not set(labels) <= now[name]
        ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("binary", type=Path, help="the binary to check")
    parser.add_argument("releases", nargs="*", help="release directories to check (default: all)")
    arguments = parser.parse_args()
    names = arguments.releases or sorted(path.parent.name for path in HERE.glob("*/data.tar.gz"))
    if not names:
        sys.exit(f"no release has data.tar.gz in {HERE}")
    releases = [Release(HERE / name, arguments.binary.resolve()) for name in names]
    for release in releases:
        release.check()
    sys.exit(any(release.failed for release in releases))


if __name__ == "__main__":
    main()
