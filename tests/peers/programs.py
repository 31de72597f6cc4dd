"""Shared helpers for the checks in this directory: child processes and a single-replica group."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from typing import IO, Any, Self

PROGRAM = os.environ.get("NAVARCH", "target/debug/navarch")
SECRET = "a-secret-access-key"
LIMIT = 90.0
RESERVATIONS: list[socket.socket] = []


def free_port() -> int:
    """Returns a port below those of outgoing connections, and reserves it in the same way as `tests/support/ports.rs`."""
    for port in random.sample(range(11000, 18000), 1000):
        reservation = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        try:
            reservation.bind(f"\0navarch-test-port-{port}")
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            reservation.close()
        else:
            RESERVATIONS.append(reservation)
            return port
    raise OSError("no port from 11000 to 17999 is free")


def free_dev_port() -> int:
    """Returns a port for `navarch dev`, which also uses the next ones. They are below those of outgoing connections."""
    candidates = range(20000 + os.getpid() % 9000, 30000)
    return next(port for port in candidates if not any(is_open(port + offset) for offset in (0, 1, 2, 50)))


class Programs:
    """The processes of a check, with their logs in `folder`. As a context manager, it stops them on exit."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.started: list[subprocess.Popen[bytes]] = []

    @classmethod
    @contextlib.contextmanager
    def temporary(cls, prefix: str = "navarch-") -> Iterator[Self]:
        """Uses a temporary folder, which is removed after the processes have stopped."""
        with tempfile.TemporaryDirectory(prefix=prefix) as folder, cls(pathlib.Path(folder)) as programs:
            yield programs

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.end()

    def start(self, name: str, arguments: list[str], **environment: str) -> subprocess.Popen[bytes]:
        """Starts a process that logs to NAME.log, and adds `environment` to the variables that it inherits."""
        return self.spawn(name, arguments, os.environ | environment)

    def spawn(
        self, name: str, arguments: list[str], environment: Mapping[str, str], stdin: int | None = None, stdout: IO[bytes] | int | None = None
    ) -> subprocess.Popen[bytes]:
        """Like `start`, but `environment` has all the variables, and standard input and output can be redirected."""
        # An agent without --state-dir must not find the state of another test.
        environment = {**environment, "XDG_STATE_HOME": str(self.folder / "state-home")}
        with (self.folder / f"{name}.log").open("wb") as log:
            process = subprocess.Popen(arguments, env=environment, stdin=stdin, stdout=log if stdout is None else stdout, stderr=log)
        self.started.append(process)
        return process

    def fake_cloud(self, dialect: str, *further: str, **environment: str) -> str:
        port = free_port()
        ledger = str(self.folder / f"{dialect}-{port}.jsonl")
        command = [PROGRAM, "fake-cloud", "--dialect", dialect, "--listen", f"127.0.0.1:{port}", "--ledger", ledger]
        self.start(f"{dialect}-{port}", [*command, "--boot-delay", "200ms", *further], **environment)
        wait_for(f"the fake {dialect}", lambda: is_open(port))
        return f"http://127.0.0.1:{port}"

    def end(self) -> None:
        """Stops the newest process first: kube-apiserver, for one, does not exit once its etcd is gone."""
        for process in reversed(self.started):
            process.terminate()
            try:
                process.wait(timeout=10)
            except subprocess.TimeoutExpired:
                kill(process)

    def kill(self) -> None:
        """Stops all processes at once, without a graceful shutdown."""
        kill(*self.started)

    @contextlib.contextmanager
    def logs_on_failure(self, *patterns: str) -> Iterator[None]:
        """Prints the end of each log if the block fails. `patterns` select files in the folder; the default is `*.log`."""
        try:
            yield
        except BaseException:
            # A process may not have logged the cause yet.
            time.sleep(0.2)
            for pattern in patterns or ("*.log",):
                for log in sorted(self.folder.glob(pattern)):
                    print(f"== {log.name}\n{log.read_text(errors='replace')[-3000:]}", file=sys.stderr)
            raise


def kill(*processes: subprocess.Popen[bytes]) -> None:
    """Sends SIGKILL to all the processes, and then waits for them."""
    for process in processes:
        process.kill()
    for process in processes:
        process.wait()


@contextlib.contextmanager
def frozen(*processes: subprocess.Popen[bytes]) -> Iterator[None]:
    for process in processes:
        process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for process in processes:
            process.send_signal(signal.SIGCONT)


def is_open(port: int) -> bool:
    with socket.socket() as one:
        return one.connect_ex(("127.0.0.1", port)) == 0


def wait_for(what: str, condition: Callable[[], Any], why: Callable[[], str] = str, limit: float = LIMIT) -> Any:
    until = time.monotonic() + limit
    while True:
        answer = condition()
        if answer:
            return answer
        if time.monotonic() > until:
            raise SystemExit(f"FAILED: timed out after {limit:.0f} s waiting for {what}\n{why()}")
        time.sleep(0.3)


class Replica:
    """A single-replica group with the given providers and pools."""

    def __init__(self, programs: Programs, sections: str, port: int, host: str = "127.0.0.1", more: str = "") -> None:
        """With another `host` than loopback, the replica has TLS and requires tokens."""
        self.programs, self.address = programs, f"{host}:{port}"
        self.flags, peers = ["--server", self.address], ""
        if host != "127.0.0.1":
            tls = programs.folder / "tls"
            subprocess.run([PROGRAM, "tls", "init", tls, "--hosts", f"{host},127.0.0.1"], capture_output=True, check=True)
            more += f"{', ' if more else ''}require_token: true, tls: {{cert: tls/{host}.pem, key: tls/{host}-key.pem}}"
            peers = "join_key: tls/join.key, tls: {ca: tls/ca.pem, cert: tls/127.0.0.1.pem, key: tls/127.0.0.1-key.pem}"
            self.flags = ["--server", f"https://{self.address}", "--ca-file", f"{tls}/ca.pem", "--token-file", f"{programs.folder}/data/admin.token"]
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        file = programs.folder / "replica.yaml"
        file.write_text(
            f"server: {{address: '{self.address}', heartbeat_interval: 1s, autoscale_interval: 1s, {more}}}\n"
            f"cluster: {{replica: r1, peer_address: '127.0.0.1:{free_port()}', data_dir: data, {peers}}}\n"
            f"instance_manager: {{stale_check_interval: 1s}}\n{sections}"
        )
        environment = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": SECRET, "LAMBDA_API_KEY": SECRET}
        self.process = programs.start("replica", [PROGRAM, "server", "--config", str(file), "--bootstrap"], **environment)

    def call(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([PROGRAM, *self.flags, *line.split()], capture_output=True, text=True, check=False)

    def query(self, line: str) -> Any:
        assert self.process.poll() is None, "the replica has exited"
        done = self.call(f"-o json {line}")
        return json.loads(done.stdout) if done.returncode == 0 and done.stdout.strip() else None

    def explain(self, pool: str) -> str:
        lines = [f"explain pool {pool}", f"instance list --pool {pool}", "events"]
        return "\n".join(self.call(line).stdout for line in lines)

    def scale(self, pool: str, nodes: int) -> None:
        wait_for(f"pool {pool}", lambda: self.query(f"pool scale {pool} --nodes {nodes}"))

    def machines(self, pool: str, state: str) -> list[str]:
        listed = self.query(f"instance list --pool {pool} --state {state}") or []
        return [one["provider_ref"] for one in listed]
