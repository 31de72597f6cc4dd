"""Starts, queries and stops a Navarch binary. Used by `make.py` and `check.py`."""

import json
import re
import signal
import subprocess
import tarfile
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

# Ports of the recorded group. They are fixed, because they are stored in its log. They are below the ephemeral range
# and the ranges that other tests use.
PORT = 19051
REPLICAS = {"r1": PORT, "r2": PORT + 1, "r3": PORT + 2}
CLOUD = PORT + 50
# Generous timeout for a group to start and return the expected responses.
TIMEOUT_S = 60

# The recorded lists. Each has its API method and the key fields of its records.
LISTS = {
    "nodes": ("ControlPlaneService/ListNodes", ["nodeId"]),
    "instances": ("ControlPlaneService/ListInstances", ["instanceId"]),
    "pools": ("OperatorService/ListPools", ["name"]),
    "events": ("OperatorService/ListEvents", ["index"]),
    "breakers": ("OperatorService/ListBreakers", ["scope", "name"]),
    "gpus": ("OperatorService/ListGivenUpGpus", ["uuid"]),
    "tokens": ("OperatorService/ListTokens", ["id"]),
    "commands": ("OperatorService/ListCommands", ["commandId"]),
    "operations": ("OperatorService/ListOperations", ["id"]),
    "rollouts": ("OperatorService/ListRollouts", ["id"]),
    "revisions": ("OperatorService/ListConfigRevisions", ["revision"]),
    "incidents": ("OperatorService/ListIncidents", ["id"]),
}

DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def http(port: int, path: str, method: str = "GET", body: Any = None, stale: bool = False) -> str:
    """Sends a request to a local port, with an optional JSON body, and returns the response body."""
    data = None if body is None else json.dumps(body).encode()
    consistency = "stale" if stale else "linearizable"
    headers = {"content-type": "application/json", "navarch-consistency": consistency}
    url = f"http://127.0.0.1:{port}{path}"
    request = urllib.request.Request(url, data, headers, method=method)
    with DIRECT.open(request, timeout=5) as answer:
        return str(answer.read(), "utf-8")


def first_line(port: int, path: str) -> bytes:
    """Returns the first line of a response, which may be an endless stream."""
    with DIRECT.open(f"http://127.0.0.1:{port}{path}", timeout=5) as answer:
        return bytes(answer.readline())


def call(port: int, method: str, request: dict[str, Any], stale: bool = False) -> dict[str, Any]:
    """Calls a method, like `OperatorService/ListPools`, in JSON."""
    answer: dict[str, Any] = json.loads(http(port, f"/navarch.{method}", "POST", request, stale))
    return answer


def report(node: str, kind: str, **metrics: str) -> None:
    """Reports an event as the agent of a node does."""
    event = {"eventType": kind, "gpuIndex": 2, "metrics": metrics, "message": "as the driver says"}
    call(PORT, "ControlPlaneService/ReportHealth", {"nodeId": node, "events": [event]})


def exhaust_capacity() -> None:
    """Makes the fake cloud reject every launch for lack of capacity."""
    http(CLOUD, "/v1/faults", "PUT", {"seed": 1, "faults": [{"kind": "no_capacity", "rate": 1}]})


def records(answer: dict[str, Any]) -> list[dict[str, Any]]:
    """Returns the only list in a response. An empty list is omitted on the wire."""
    return next((value for value in answer.values() if isinstance(value, list)), [])


class Running:
    """A Navarch process that is stopped when the `with` block exits."""

    def __init__(self, binary: Path, *arguments: str | Path) -> None:
        # The log file stays open for the lifetime of the process.
        self.log = tempfile.TemporaryFile("w+")  # noqa: SIM115
        command = [str(binary), *map(str, arguments)]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    # `Self` needs Python 3.11.
    def __enter__(self) -> "Running":  # noqa: PYI034
        return self

    def __exit__(self, *_: object) -> None:
        self.process.send_signal(signal.SIGINT)
        self.process.wait(60)
        self.log.close()

    def wait_until_ok(self, check: Callable[[], list[str]]) -> list[str]:
        """Polls until the check reports no problems. Returns the remaining problems on timeout, or if the process
        exits.
        """
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                left = check()
            except OSError as error:
                left = [f"no answer: {error}"]
            if self.process.poll() is not None:
                self.log.seek(0)
                return [f"the process exited with code {self.process.returncode}: {self.log.read()[-2000:]}"]
            if not left or time.monotonic() > deadline:
                return left
            time.sleep(0.2)


def pack(data: Path, archive: Path) -> None:
    """Archives the directory of a stopped `navarch dev`, without logs, locks, PIDs and credentials."""
    for path in data.glob("r?.yaml"):
        # Certificates expire, and keys do not belong in a repository. `navarch dev` makes new ones.
        plain = re.sub(r"\n  tls:(\n    .*)+|\n  join_key: .*", "", path.read_text())
        path.write_text(plain.replace(str(data), "."))

    def kept(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
        member.uid = member.gid = 0
        member.uname = member.gname = "root"
        return None if member.name.endswith((".log", "/pid", "/lock", "/tls", "/admin.token")) else member

    with tarfile.open(archive, "w:gz") as tar:
        tar.add(data, ".", filter=kept)


def unpack(archive: Path, data: Path) -> None:
    """Extracts an archive created by `pack`."""
    with tarfile.open(archive) as tar:
        tar.extractall(data, filter="data")


def alone(data: Path, replica: str) -> list[str | Path]:
    """Returns arguments that start one stored replica. Without a leader, its state cannot change."""
    return ["server", "--config", data / f"{replica}.yaml", "--data-dir", data / replica]


def group(data: Path) -> list[str | Path]:
    """Returns arguments that start the whole stored group and its fake cloud."""
    return ["dev", "--port", str(PORT), "--config", data / "fleet.yaml", "--data-dir", data]


def series(ports: list[int]) -> set[str]:
    """Returns one line per metric, with its label names. Only the leader exports all metrics."""
    lines = "".join(http(port, "/metrics") for port in ports).splitlines()
    samples = (re.match(r"(navarch\w*)(?:\{(.*)\})? ", line) for line in lines)
    labels = re.compile(r'(\w+)="(?:[^"\\]|\\.)*"')
    return {" ".join([found[1], *labels.findall(found[2] or "")]) for found in samples if found}
