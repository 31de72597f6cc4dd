"""Tests that three replicas claim and release `static` hosts correctly while leaders crash and SSH responses are lost.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/hosts.py [--duration 10m]

Each host is a real sshd on loopback that runs a real agent. In each round, a pool scales from 0 to 4, one machine is killed
and replaced, and the pool scales to 0. Leaders crash at the crash points of `navarch-chaos steps`, which cannot drive this
provider. The hosts keep a ledger: each launch request must claim exactly one host, and each claim must be released.
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import getpass
import json
import os
import pathlib
import platform
import random
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import yaml
from programs import PROGRAM, Programs, free_port, is_open, wait_for

UNPACKED = pathlib.Path(__file__).resolve().parents[2] / "target/peers/openssh/usr"
SSHD = shutil.which("sshd", path=f"/usr/sbin:{UNPACKED}/sbin")
REPLICAS = ("r1", "r2", "r3")
POOL = "racks"
# There are more hosts than machines, so that a request could wrongly claim a second host.
MACHINES, HOSTS = 4, 6
# Timeout in seconds for one phase of a round, during which a dozen leaders may crash.
LIMIT = 300

# sshd runs this wrapper for every command. The command always takes effect, but 30% of the responses to changes and 5% of the
# others are lost: either the connection closes or the last line is dropped.
LOSSY = """
script=$(cat)
answer=$(printf '%s\\n' "$script" | sh -c "$SSH_ORIGINAL_COMMAND") || exit
action=$(printf '%s\\n' "$script" | sed -n '1s/^action=[^a-z]*\\([a-z]*\\).*/\\1/p')
if [ "$action" = look ]; then percent=5; else percent=30; fi
draw=$(($(od -An -N2 -tu2 /dev/urandom) % 100))
if [ "$draw" -ge "$percent" ]; then printf '%s\\n' "$answer"; exit; fi
echo "$action" >>"$HOME/lost"
if [ $((draw % 2)) = 0 ]; then kill -9 "$PPID"; else printf '%s\\n' "$answer" | sed '$d'; fi
"""
USER_DATA = f"""#!/bin/sh
echo "claimed $(head -n 1 "$NAVARCH_CLAIM/claim")" >>"$HOME/ledger"
export NAVARCH_AGENT_TOKEN='${{NAVARCH_JOIN}}'
exec {shlex.quote(os.path.abspath(PROGRAM))} agent --server '${{NAVARCH_SERVER}}' --node-id '${{NAVARCH_NODE_ID}}' \\
    --state-dir "$NAVARCH_CLAIM/agent" --fake-gpus 8 >>"$HOME/agent.log" 2>&1
"""
WIPE = 'rm -rf agent && echo "ended $(head -n 1 claim)" >>"$HOME/ledger"'


def lines(file: pathlib.Path) -> list[str]:
    try:
        return file.read_text().splitlines()
    except FileNotFoundError:
        return []


def make_key(file: pathlib.Path) -> str:
    """Returns the public key."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", file], check=True)
    return file.with_suffix(".pub").read_text()


class Host:
    """An sshd with a separate claims directory and ledger."""

    def __init__(self, programs: Programs, name: str, wrapper: str = LOSSY) -> None:
        self.name, self.folder, self.port = name, programs.folder / name, free_port()
        self.claims = self.folder / "claims"
        self.folder.mkdir()
        self.known_as = f"[127.0.0.1]:{self.port} {make_key(self.folder / 'key')}"
        (self.folder / "wrapper").write_text(wrapper)
        # The default key exchange would take most of the run's processor time.
        (self.folder / "config").write_text(
            f"ListenAddress 127.0.0.1:{self.port}\nHostKey {self.folder}/key\nAuthorizedKeysFile {programs.folder}/key.pub\n"
            "PidFile none\nStrictModes no\nUsePAM no\nAuthenticationMethods publickey\nKexAlgorithms curve25519-sha256\n"
            f"SetEnv NAVARCH_CLAIMS={self.claims} HOME={self.folder}\nForceCommand exec sh {self.folder}/wrapper\n"
        )
        self.start(programs)

    def start(self, programs: Programs) -> None:
        libraries = f"{UNPACKED}/lib/{platform.machine()}-linux-gnu"
        self.sshd = programs.start(self.name, [str(SSHD), "-D", "-e", "-f", str(self.folder / "config")], LD_LIBRARY_PATH=libraries)
        wait_for(f"the sshd of {self.name}", lambda: is_open(self.port))

    def owner(self) -> str:
        """Returns the ID of the launch request that claimed the host, or an empty string if the host is free."""
        return next(iter(lines(self.claims / "claim")), "")

    def kill_agent(self) -> None:
        for line in lines(self.claims / "running"):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(int(line.split()[1]), signal.SIGKILL)
        # The process group ID may be reused.
        (self.claims / "running").unlink(missing_ok=True)

    def requests(self) -> list[str]:
        return [line.split()[1] for line in lines(self.folder / "ledger") if line.startswith("claimed ")]

    def violations(self) -> list[str]:
        """Returns this host's invariant violations. The pool must be empty."""
        found = [f"{self.name} still has {left}" for left in ("claim", "running", "agent") if (self.claims / left).exists()]
        ledger = lines(self.folder / "ledger")
        if ledger != [f"{what} {request}" for request in self.requests() for what in ("claimed", "ended")]:
            found.append(f"on {self.name}, claims and releases do not alternate: {ledger}")
        if unmatched := {one.name for one in self.claims.glob("ended/*")} ^ set(self.requests()):
            found.append(f"the ledger and the ended claims of {self.name} differ by {sorted(unmatched)}")
        return found


class CrashPoints:
    """The directory where replicas record the crash points they pass, and read the armed ones (src/store/leader/crash_point.rs)."""

    def __init__(self, folder: pathlib.Path) -> None:
        folder.mkdir()
        self.folder = folder
        self.armed: set[str] = set()
        self.crashes: collections.Counter[str] = collections.Counter()

    def seen(self) -> set[str]:
        return {one.stem for one in self.folder.glob("*.seen")}

    def arm(self, times: int) -> None:
        """Keeps each crash point armed until `times` leaders have crashed there."""
        taken = {point for point in self.armed if not (self.folder / f"{point}.armed").exists()}
        self.crashes.update(taken)
        self.armed -= taken
        for point in self.seen() - self.armed:
            if self.crashes[point] < times:
                (self.folder / f"{point}.armed").touch()
                self.armed.add(point)


def fleet(folder: pathlib.Path, hosts: list[Host]) -> dict[str, Any]:
    """Returns the configuration of one pool of these hosts, with short timeouts and limits that never delay a replacement."""
    make_key(folder / "key")
    (folder / "known_hosts").write_text("".join(host.known_as for host in hosts))
    (folder / "user_data").write_text(USER_DATA)
    return {
        "instance_manager": {
            "stale_check_interval": "1s", "min_ready_time": "1s", "launch_backoff": "100ms", "registration_timeout": "90s",
            "orphan_sweep_interval": "10s", "orphan_min_age": "10s",
        },
        "providers": {"own": {
            "type": "static", "ssh_user": getpass.getuser(), "ssh_private_key_path": str(folder / "key"),
            "ssh_known_hosts_path": str(folder / "known_hosts"), "wipe_command": WIPE, "launches_per_minute": 60000,
            "hosts": [{"address": "127.0.0.1", "ssh_port": host.port, "instance_type": "h100-8x"} for host in hosts],
        }},
        "pools": {POOL: {
            "provider": "own", "instance_type": "h100-8x", "min_nodes": 0, "max_nodes": HOSTS,
            "user_data_file": str(folder / "user_data"), "max_repurchases_per_hour": 100000,
            "health": {"unhealthy_after": 2, "auto_replace": True, "replace_at_once_percent": 100, "replace_per_hour_percent": 10000},
        }},
    }


class Group:
    """Three replicas. During `wait_for`, a leader crashes at each crash point once per round and is restarted."""

    def __init__(self, programs: Programs, sections: dict[str, Any]) -> None:
        self.programs, self.points = programs, CrashPoints(programs.folder / "crash-points")
        self.round = self.deaths = 0
        # A unique loopback address prevents other processes from taking a crashed replica's ports.
        high, middle, low = os.getpid().to_bytes(3, "big")
        host = f"127.{high + 1}.{middle}.{low}"
        addresses = {name: f"{host}:{18051 + index}" for index, name in enumerate(REPLICAS)}
        peers = {name: f"{host}:{18061 + index}" for index, name in enumerate(REPLICAS)}
        self.servers = ",".join(addresses.values())
        subprocess.run([PROGRAM, "tls", "init", "--hosts", host, programs.folder / "tls"], capture_output=True, check=True)
        for name in REPLICAS:
            server = {
                "address": addresses[name], "heartbeat_interval": "1s", "heartbeat_timeout": "5s", "autoscale_interval": "1s",
                "breaker": {"open_above_percent": 100, "window": "60s"},
            }
            cluster = {
                "replica": name, "data_dir": name, "peer_address": peers[name], "join_key": str(programs.folder / "tls/join.key"),
                "initial_replicas": [{"name": one, "address": address} for one, address in peers.items()],
                # On a busy machine, the default timings would change leaders faster than hosts respond.
                "timings": {"heartbeat": "250ms", "election_min": "1s", "election_max": "2s"},
            }
            (programs.folder / f"{name}.yaml").write_text(yaml.safe_dump({"server": server, "cluster": cluster, **sections}))
        self.processes = {name: self.start(name) for name in REPLICAS}

    def start(self, name: str) -> subprocess.Popen[bytes]:
        command = [PROGRAM, "server", "--config", str(self.programs.folder / f"{name}.yaml")]
        return self.programs.start(f"{name}-{self.deaths:04}", command, NAVARCH_CRASH_POINTS=str(self.points.folder))

    def call(self, line: str) -> str:
        """Runs a CLI command and returns its output, or an empty string if it fails."""
        command = [PROGRAM, "--server", self.servers, "--timeout", "2s", *line.split()]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.stdout if done.returncode == 0 else ""

    def records(self) -> dict[str, str] | None:
        """Returns the state of each live instance, or None if no leader responds."""
        listed = self.call(f"-o json instance list --pool {POOL}")
        if not listed:
            return None
        states = {one["instance_id"]: one["state"].removeprefix("INSTANCE_STATE_") for one in json.loads(listed)}
        return {request: state for request, state in states.items() if state not in ("TERMINATED", "FAILED")}

    def wait_for(self, what: str, condition: Callable[[], Any]) -> Any:
        until = time.monotonic() + LIMIT
        while time.monotonic() < until:
            self.points.arm(self.round)
            for name, process in self.processes.items():
                if process.poll() is not None:
                    assert process.returncode == -signal.SIGKILL, f"{name} exited unexpectedly with status {process.returncode}"
                    self.deaths += 1
                    self.processes[name] = self.start(name)
            if answer := condition():
                return answer
            time.sleep(0.5)
        why = "\n".join(self.call(line) for line in ("status", f"explain pool {POOL}", "instance list", "events"))
        raise SystemExit(f"FAILED: timed out after {LIMIT} s waiting for {what}\n{why}")

    def scale(self, nodes: int) -> None:
        self.wait_for(f"the target of {nodes}", lambda: self.call(f"-o json pool scale {POOL} --nodes {nodes}"))


def run_round(group: Group, hosts: list[Host]) -> None:
    """Scales from 0 to 4 machines, kills one and waits for its replacement, then scales to 0."""

    def is_settled(count: int, without: str = "") -> bool:
        owners = [owner for host in hosts if (owner := host.owner())]
        if len(owners) != count or len(set(owners)) != count or without in owners:
            return False
        return group.records() == dict.fromkeys(owners, "RUNNING")

    group.round += 1
    group.scale(MACHINES)
    group.wait_for("four machines", lambda: is_settled(MACHINES))
    victim = random.choice([host for host in hosts if host.owner()])
    killed = victim.owner()
    victim.kill_agent()
    group.wait_for(f"the replacement of {killed}", lambda: is_settled(MACHINES, without=killed))
    group.scale(0)
    group.wait_for("release of all claims", lambda: is_settled(0))


def verify(group: Group, hosts: list[Host]) -> None:
    claims = collections.defaultdict(list)
    for host in hosts:
        for request in host.requests():
            claims[request].append(host.name)
    lost = collections.Counter(action for host in hosts for action in lines(host.folder / "lost"))
    seen, crashes = group.points.seen(), group.points.crashes
    print(f"{group.round} rounds: {len(claims)} launch requests made {sum(map(len, claims.values()))} claims")
    print(f"{group.deaths} leaders died at {len(crashes)} of {len(seen)} crash points")
    print(f"not passed again: {', '.join(sorted(seen - crashes.keys())) or 'none'}")
    print(f"answers lost: {lost['claim']} to claims, {lost['release']} to releases, {lost['look']} to polls")
    violations = [f"{request} claimed {' and '.join(names)}" for request, names in claims.items() if len(names) > 1]
    violations += [violation for host in hosts for violation in host.violations()]
    if not (crashes and lost["claim"] and lost["release"]):
        violations.append("no leader died, or no answer to a claim or to a release was lost; give a longer --duration")
    if violations:
        raise SystemExit("\n".join(f"FAILED: {violation}" for violation in violations))
    print("each launch request claimed exactly one host, and each claim was released: ok")


def missing() -> str:
    """Returns the reason why this test cannot run here, or an empty string."""
    if SSHD is None or (os.geteuid() == 0 and not os.path.isdir("/run/sshd")):
        return "missing sshd or /run/sshd; tests/peers/install.sh installs them"
    absent = [one for one in ("ssh", "ssh-keygen", "timeout", "setsid", "flock") if shutil.which(one) is None]
    return f"missing {', '.join(absent)}" if absent else ""


def seconds(text: str) -> int:
    found = re.fullmatch(r"(\d+)([smh])", text)
    if not found:
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration like 90s, 10m or 1h")
    return int(found[1]) * {"s": 1, "m": 60, "h": 3600}[found[2]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--duration", type=seconds, default="10m", help="no round begins after this time (default: 10m)")
    duration = parser.parse_args().duration
    if reason := missing():
        print(f"SKIPPED: static hosts under faults: {reason}")
        return
    # Agents run in separate sessions, so they would outlive a run that exits without cleanup.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    programs = Programs(pathlib.Path(tempfile.mkdtemp(prefix="navarch-hosts-")))
    hosts: list[Host] = []
    try:
        hosts += [Host(programs, f"host-{number}") for number in range(HOSTS)]
        group, begun = Group(programs, fleet(programs.folder, hosts)), time.monotonic()
        while time.monotonic() - begun < duration:
            run_round(group, hosts)
            print(f"round {group.round} ended after {time.monotonic() - begun:.0f} s and {group.deaths} dead leaders", flush=True)
        verify(group, hosts)
    except BaseException:
        print(f"logs and ledgers are kept in {programs.folder}", file=sys.stderr)
        raise
    finally:
        try:
            programs.end()
        finally:
            for host in hosts:
                host.kill_agent()
    shutil.rmtree(programs.folder)


if __name__ == "__main__":
    main()
