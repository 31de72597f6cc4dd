"""Sends the calls of the Go CLI and daemon from another network namespace, with the settings of docs/coming-from-navarch-go.md. Requires root.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/go_programs.py

Both programs use the Connect protocol with binary messages over HTTP/1.1. curl stands in for them.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

from programs import PROGRAM, Programs, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[2]
REPLICA, MACHINE, PORT = "10.0.0.1", "10.0.0.2", 50051
REMOTE = ["ip", "netns", "exec", "machine"]
CORDON, DRAIN, UNCORDON = 1, 2, 5
# Field 1 of each of these requests is the node's ID.
NODE = b"\x0a\x05gpu-1"
DAEMON_CALLS = [(method, NODE) for method in ("RegisterNode", "SendHeartbeat", "ReportHealth", "GetNodeCommands")]
CLI_CALLS = [("ListNodes", b""), ("GetNode", NODE), *(("IssueCommand", NODE + bytes([0x10, kind])) for kind in (CORDON, UNCORDON, DRAIN))]
# A file of the Go implementation has no `cluster` block, and no key for tokens or TLS.
CONFIGURATION = f'server:\n  address: ":{PORT}"\n  heartbeat_interval: 30s\nproviders:\n  fake: {{type: fake}}\n'
REFUSALS = {"unauthenticated", "permission_denied"}


def documented_environments() -> list[dict[str, str]]:
    section = (ROOT / "docs/coming-from-navarch-go.md").read_text().split("## Call from another machine\n")[1].split("\n## ")[0]
    return [dict(line.split("=") for line in block.splitlines()) for block in re.findall(r"```sh\n(.*?)```", section, re.DOTALL)]


def call(method: str, message: bytes, token: str = "", is_remote: bool = True) -> tuple[str, bytes]:
    """Returns `ok` or the error's code, and the body of the response."""
    headers = ["content-type: application/proto", "connect-protocol-version: 1", "connect-timeout-ms: 30000"]
    headers += [f"authorization: Bearer {token}"] if token else []
    command = ["curl", "--silent", "--noproxy", "*", "--http1.1", "--data-binary", "@-", "--write-out", "%{http_code}"]
    command += [argument for header in headers for argument in ("--header", header)]
    command += [f"http://{REPLICA if is_remote else '127.0.0.1'}:{PORT}/navarch.ControlPlaneService/{method}"]
    output = subprocess.run([*REMOTE, *command] if is_remote else command, input=message, capture_output=True, check=False).stdout
    body, status = output[:-3], output[-3:]
    if status == b"000":
        return "no connection", b""
    return "ok" if status == b"200" else json.loads(body)["code"], body


def codes(calls: list[tuple[str, bytes]], token: str = "", is_remote: bool = True) -> set[str]:
    return {call(method, message, token, is_remote)[0] for method, message in calls}


@contextlib.contextmanager
def replica(environment: dict[str, str]) -> Iterator[None]:
    """Starts a new group with the page's command."""
    with Programs.temporary() as programs, programs.logs_on_failure():
        (file := programs.folder / "navarch.yaml").write_text(CONFIGURATION)
        programs.spawn("replica", [PROGRAM, "server", "--config", str(file), "--data-dir", f"{programs.folder}/data", "--bootstrap"], environment)
        wait_for("the replica", lambda: call("ListNodes", b"", environment.get("NAVARCH_AUTH_TOKEN", ""), is_remote=False)[0] == "ok")
        yield


def without_settings_only_the_replicas_machine_is_served() -> None:
    with replica({}):
        assert codes(DAEMON_CALLS + CLI_CALLS) <= REFUSALS
        assert b"gpu-1" not in call("ListNodes", b"", is_remote=False)[1]
        assert codes(DAEMON_CALLS + CLI_CALLS, is_remote=False) == {"ok"}


def first_environment_serves_both_programs(environment: dict[str, str]) -> None:
    with replica(environment):
        assert codes(DAEMON_CALLS + CLI_CALLS) == {"ok"}
        assert b"gpu-1" in call("ListNodes", b"")[1]


def second_environment_serves_only_a_daemon_with_the_token(environment: dict[str, str]) -> None:
    token = environment["NAVARCH_AGENT_TOKEN"]
    with replica(environment):
        assert codes(DAEMON_CALLS + CLI_CALLS) == {"unauthenticated"}
        # A daemon registers again after each restart.
        assert codes(DAEMON_CALLS * 2, token) == {"ok"}
        assert codes(CLI_CALLS, token) == {"permission_denied"}
        command = [*REMOTE, PROGRAM, "--server", f"http://{REPLICA}:{PORT}", "list", "-o", "name"]
        admin = {"PATH": os.environ["PATH"], "NAVARCH_AUTH_TOKEN": environment["NAVARCH_AUTH_TOKEN"]}
        assert subprocess.check_output(command, env=admin) == b"gpu-1\n"
    with replica({name: value for name, value in environment.items() if name.endswith("_TOKEN")}):
        assert codes(DAEMON_CALLS, token) <= REFUSALS


def main() -> None:
    if os.geteuid() != 0:
        print("SKIPPED: Go programs on another machine: requires root")
        return
    if os.getpid() != 1:
        os.execvp("unshare", ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable, *sys.argv])
    for line in (
        "mount -t tmpfs run /run", "ip link set lo up", "ip netns add machine", "ip link add port up type veth peer name eth0 netns machine",
        f"ip address add {REPLICA}/24 dev port", f"ip -n machine address add {MACHINE}/24 dev eth0", "ip -n machine link set eth0 up",
    ):
        subprocess.run(line.split(), check=True)
    for_both, for_daemon = documented_environments()
    without_settings_only_the_replicas_machine_is_served()
    first_environment_serves_both_programs(for_both)
    second_environment_serves_only_a_daemon_with_the_token(for_daemon)
    print("ok: the Go programs are served from another machine with the documented settings, and refused without them")


if __name__ == "__main__":
    main()
