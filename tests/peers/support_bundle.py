"""Plants secrets in a group, and checks that its support bundle is useful and has none, with and without a leader.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/support_bundle.py
"""

from __future__ import annotations

import json
import os
import pathlib
from typing import Any

import yaml
from cloud_mock import Mock
from programs import PROGRAM, Programs, kill, wait_for
from scheduler_fleet import Group


def secret(place: str) -> str:
    """Returns a secret that looks like an ordinary word, so that its form cannot reveal it."""
    return f"planted{place}".ljust(12, "x")


def configure(group: Group, url: str, revision: str) -> None:
    def planted(place: str) -> str:
        return secret(place + revision)

    webhook = {f"{name}_url": f"{url}/{planted('path')}?key={planted('query')}" for name in ("cordon", "uncordon", "drain", "drain_status")}
    webhook["headers"] = {"X-Site": planted("header"), "X-Other": "${HOOK}"}
    pool = {"provider": "cloud", "instance_type": "h100-8x", "max_nodes": 1}
    file = pathlib.Path(group.file("navarch", "r1", {
        "hooked": pool | {"notifier": {"type": "webhook", "webhook": webhook}, "labels": {"key": planted("label")}},
        "booted": pool | {"provider": "echo", "min_nodes": 1, "user_data_text": f"#!/bin/sh\njoin {planted('data')}"},
        "joined": pool | {"join_script_text": f"join {planted('script')}"},
        "ssh": pool | {"setup_commands": [f"join {planted('setup')}"], "ssh_private_key_path": "/none"},
    }))
    config = yaml.safe_load(file.read_text())
    config["providers"]["echo"] = {"type": "http", "url": f"{url}/{planted('cloud')}", "token_env": "CLOUD"}
    config["server"]["notifications"] = {"url": f"{url}/{planted('alert')}", "template": json.dumps({"key": planted("body"), "text": "{{text}}"})}
    file.write_text(yaml.safe_dump(config))
    group.run("apply", "--force", "-f", str(file))


def plant(programs: Programs, group: Group) -> str:
    """Causes errors that quote secrets. Returns a token that the group has created."""
    echo = Mock(lambda one: (403, f"refused {[value for value in one.headers.values() if 'planted' in value]} at {one.target}"))
    for revision in ("a", "b"):
        configure(group, echo.url, revision)
    program = programs.folder / "upgrade"
    program.write_text(f"#!/bin/sh\necho {secret('output')}; echo cannot use {secret('error')} >&2; exit 1\n")
    program.chmod(0o755)
    for node, flag in (("n1", "--pool=hooked"), ("n2", f"--label=key={secret('node')}")):
        programs.start(node, [PROGRAM, "agent", "--server", group.servers, "--node-id", node, "--fake-gpus=1", f"--diagnostic=upgrade={program}", flag])
    wait_for("the nodes", lambda: len(group.nodes("active")) == 2)
    token = group.query("token", "create", "team", "--role", "operator", "--pool", "hooked")["token"]
    group.run("command", "send", "n2", "run-diagnostic", "name=upgrade", f"key={secret('param')}")
    group.run("rollout", "start", "n2", "--action", "run:upgrade", "--yes", "--reason", f"{token} https://ann:{secret('user')}@mirror.example")
    group.call("drain", "n1")

    def quoted() -> str:
        return json.dumps([group.query("events", "--since", "0"), group.call("status", "-o", "json").stdout])

    places = ("error", "user", "clouda")
    wait_for("secrets in messages", lambda: all(secret(place) in quoted() for place in places), quoted)
    wait_for("the webhook's answer", lambda: "refused the drain: 403" in quoted(), quoted)
    for place in ("pathb", "headerb", "hook"):
        assert secret(place) not in quoted(), "events and problems hide the path and the headers of a webhook"
    wait_for("the provider's problem", lambda: "403 Forbidden" in str(json.loads(group.call("status", "-o", "json").stdout)["problems"]), quoted)
    return token


def bundle(group: Group, file: pathlib.Path, token: str) -> dict[str, Any]:
    group.run("support-bundle", str(file))
    text = file.read_text()
    leaks = [line for line in text.splitlines() if "planted" in line or token[-20:] in line]
    assert not leaks, leaks
    assert file.stat().st_mode & 0o777 == 0o600
    found = json.loads(text)
    for data in found["replicas"].values():
        assert data["version"] and len(data["group"]["replicas"]) == 3 and data["level"]["level"] >= 3, data
        assert {pool["name"] for pool in data["configuration"]["pools"]} == {"hooked", "booted", "joined", "ssh"}
        assert {node["node_id"] for node in data["nodes"]} == {"n1", "n2"}
        for section in (data["operations"], data["events"]):
            assert "run failed: exit status: 1" in str(section), section
        assert "403 Forbidden" in str(data["status"]["problems"])
        assert any(line.startswith("navarch_") for line in data["metrics"])
    return found


def main() -> None:
    os.environ.update(NAVARCH_AUTH_TOKEN=secret("admin") * 3, NAVARCH_AGENT_TOKEN=secret("agent") * 3, HOOK=secret("hook"), CLOUD=secret("key"))
    with Programs.temporary("navarch-bundle-") as programs, programs.logs_on_failure():
        group = Group(programs, programs.fake_cloud("http"))
        token, file = plant(programs, group), programs.folder / "whole.json"
        (programs.folder / "token").write_text(token)
        refusal = group.call("--token-file", str(programs.folder / "token"), "support-bundle", str(file)).stderr
        assert "limited" in refusal and not file.exists(), refusal
        whole = bundle(group, file, token)
        assert len(whole["replicas"]) == 3 and not whole["missing"], whole["missing"]
        assert "exists" in group.call("support-bundle", str(file)).stderr
        leader = group.leader()
        stopped = [leader, next(name for name in group.processes if name != leader)]
        kill(*(group.processes[name] for name in stopped))
        partial = bundle(group, programs.folder / "partial.json", token)
        missing = str(partial["missing"])
        assert len(partial["replicas"]) == 1 and "no leader" in missing and all(f"replica {name}" in missing for name in stopped), missing
    print("support bundle: ok")


if __name__ == "__main__":
    main()
