"""Follows a critical problem and a warning from a replica to mocks of PagerDuty and Slack, and acknowledges them. The alerts take both documented
routes: the webhook, and the shipped rules in a real Prometheus and Alertmanager.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/pager.py
"""

from __future__ import annotations

import json
import os
import pathlib
import re
import shutil
import subprocess
from typing import Any

import yaml
from cloud_mock import Answer, Mock, Request
from programs import PROGRAM, Programs, Replica, free_port, kill, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROMETHEUS = ROOT / "target/peers/prometheus/usr/bin/prometheus"
# Debian's Alertmanager reads its templates from /usr/share, so the unpacked folder is mounted there in a private namespace.
ALERTMANAGER = [
    *("unshare", "--map-root-user", "--mount", "sh", "-c"),
    'mount --bind "$0/share" /usr/share && exec "$0/bin/prometheus-alertmanager" "$@"',
    str(ROOT / "target/peers/alertmanager/usr"),
]
POOLS = "pools: {east: {external: {}, mode: repair}, west: {external: {}, mode: observe}}\n"
REASON = 'RMA "7" <!channel> ${PAGERDUTY_KEY}'


def start_monitoring(programs: Programs, replica: str, receiver: str) -> None:
    """Starts Prometheus and Alertmanager with the shipped files. Only the addresses and the intervals differ."""
    folder, alertmanager = programs.folder, f"127.0.0.1:{free_port()}"
    text = (ROOT / "deploy/monitoring/alertmanager.yaml").read_text().replace("/etc/alertmanager", str(folder))
    config = yaml.safe_load(text)
    config["receivers"][0]["pagerduty_configs"][0]["url"] = f"{receiver}/pagerduty"
    config["route"] |= {"group_wait": "1s", "group_interval": "1s"}
    (folder / "alertmanager.yaml").write_text(yaml.safe_dump(config))
    (folder / "pagerduty-key").write_text("key")
    (folder / "slack-url").write_text(f"{receiver}/slack")
    flags = [f"--config.file={folder}/alertmanager.yaml", f"--storage.path={folder}/silences", f"--web.listen-address={alertmanager}"]
    programs.start("alertmanager", [*ALERTMANAGER, *flags, "--cluster.listen-address="])
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(ROOT / "deploy/monitoring/alerts.yaml")],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [alertmanager]}]}]},
        "scrape_configs": [{"job_name": "navarch", "static_configs": [{"targets": [replica]}]}],
    }
    (folder / "prometheus.yaml").write_text(yaml.safe_dump(config))
    flags = [f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/series", f"--web.listen-address=127.0.0.1:{free_port()}"]
    programs.start("prometheus", [str(PROMETHEUS), *flags, "--rules.alert.resend-delay=5s"])


def refusal(event: dict[str, Any]) -> str | None:
    """Returns why PagerDuty refuses an event. Sources: reference/events-v2/openapiv3.json in PagerDuty/api-schema, and "Send an Alert Event" for the lengths."""
    action, key = event.get("event_action"), event.get("dedup_key", "")
    if action not in ("trigger", "acknowledge", "resolve") or not event.get("routing_key"):
        return "the action or the routing key is invalid"
    if len(key) > 255 or (action != "trigger" and not key):
        return f"the dedup_key has {len(key)} characters"
    if action != "trigger" and "payload" not in event:
        return None
    payload = event.get("payload", {})
    for field in ("summary", "source"):
        if not payload.get(field, "").strip():
            return f"the {field} is blank"
    if len(payload["summary"]) > 1024:
        return f"the summary has {len(payload['summary'])} characters"
    return None if payload.get("severity") in ("critical", "error", "warning", "info") else "the severity is invalid"


def receive(request: Request) -> Answer:
    if request.path == "/slack":
        return 200, '{"ok": true}'
    error = refusal(json.loads(request.body))
    return (400, json.dumps({"status": "invalid event", "errors": [error]})) if error else (202, '{"status": "success"}')


class Site:
    """A replica whose webhook has the manual's template for PagerDuty."""

    def __init__(self, programs: Programs) -> None:
        self.programs, self.port = programs, free_port()
        self.receiver = Mock(receive)
        blocks = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/on-call.md").read_text(), re.DOTALL)
        (webhook,) = [yaml.safe_load(block)["server"]["notifications"] for block in blocks if "routing_key" in block]
        webhook["url"] = f"{self.receiver.url}/webhook"
        (programs.folder / "backups").mkdir()
        self.settings = f"health_check_interval: 1s, backup: {{every: 1s, directory: {programs.folder}/backups}}, notifications: {json.dumps(webhook)}"
        self.start()

    def start(self) -> None:
        self.replica = Replica(self.programs, POOLS, self.port, more=self.settings)
        wait_for("the pools", lambda: self.replica.query("pool get west"))

    def call(self, *arguments: str, token: str = "") -> tuple[int, str]:
        environment = os.environ | ({"NAVARCH_AUTH_TOKEN": token} if token else {})
        done = subprocess.run([PROGRAM, "--server", self.replica.address, *arguments], env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    def acknowledge(self, problem: str, *flags: str, token: str = "") -> None:
        code, text = self.call("acknowledge", problem, "--reason", REASON, *flags, token=token)
        assert code == 0, text

    def problems(self) -> dict[str, dict[str, Any]]:
        return {one["subject"]: one for one in self.replica.query("status")["problems"]}

    def bodies(self, path: str) -> list[dict[str, Any]]:
        return [json.loads(one.body) for one in self.receiver.requests if one.path == path]

    def events(self, path: str, kind: str) -> list[str]:
        """Returns the action and the severity of each event about this kind of problem that PagerDuty has got. It must have accepted all."""
        refused = [(error, one) for one in self.bodies(path) if (error := refusal(one))]
        assert not refused, refused
        return [f"{one['event_action']} {one['payload']['severity']}" for one in self.bodies(path) if kind in json.dumps(one)]

    def messages(self, kind: str) -> list[str]:
        return [one["attachments"][0]["title"] for one in self.bodies("/slack") if kind in json.dumps(one)]

    def expect(self, kind: str, severity: str, *steps: str) -> None:
        """Waits until each receiver has got exactly these steps. Alertmanager sends no warning to PagerDuty."""
        events = [f"{step} {severity}" for step in steps]
        messages = [f"{'firing' if step == 'trigger' else 'resolved'} ({severity}): NeedsOperator" for step in steps]

        def received() -> list[list[str]]:
            return [self.events("/webhook", kind), self.events("/pagerduty", kind), self.messages(kind)]

        wait_for(f"{kind}: {steps}", lambda: received() == [events, events if severity == "critical" else [], messages], lambda: str(received()))


def critical_problem_pages_again_when_its_acknowledgment_expires(site: Site, token: str) -> None:
    site.expect("earlier-cluster", "critical", "trigger")
    code, text = site.call("acknowledge", "earlier-cluster", "--reason", "mine", token=token)
    assert code != 0 and not site.problems()["fleet"]["acknowledgment"], text
    site.acknowledge("earlier-cluster")
    site.expect("earlier-cluster", "critical", "trigger", "resolve")
    assert REASON in site.bodies("/webhook")[-1]["payload"]["summary"]
    site.acknowledge("earlier-cluster", "--for", "1s")
    site.expect("earlier-cluster", "critical", "trigger", "resolve", "trigger")
    assert site.call("resume")[0] == 0
    site.expect("earlier-cluster", "critical", "trigger", "resolve", "trigger", "resolve")


def break_node(site: Site, pool: str) -> None:
    node, folder = f"{pool}-1", site.programs.folder
    log = folder / f"{node}.kmsg"
    log.touch()
    flags = [f"--server={site.replica.address}", f"--node-id={node}", f"--pool={pool}", f"--kmsg={log}", f"--state-dir={folder / node}"]
    site.programs.start(node, [PROGRAM, "agent", *flags, "--fake-gpus=8"])
    wait_for(node, lambda: (site.replica.query(f"get {node}") or {}).get("health_status") == "HEALTH_STATUS_HEALTHY")
    log.write_text("NVRM: Xid (PCI:0000:03:00): 79, pid=1, name=train, GPU has fallen off the bus.\n")


def warning_does_not_page_and_stays_acknowledged_after_a_restart(site: Site, token: str) -> None:
    break_node(site, "east")
    site.expect("needs-replacement", "warning", "trigger")
    break_node(site, "west")
    site.expect("operation-stopped", "warning", "trigger")
    for name in ("west-1", site.problems()["node/west-1"]["key"], "nothing"):
        code, text = site.call("acknowledge", name, "--reason", "mine", token=token)
        assert code != 0 and "is neither the key of a problem nor a node" in text, text
    for flags, error in ((["--reason", " "], "has no reason"), (["--reason", "x", "--for", "91d"], "above the limit of 90")):
        code, text = site.call("acknowledge", "east-1", *flags)
        assert code != 0 and error in text, text
    site.acknowledge("east-1", "--for", "14d", token=token)
    site.acknowledge(site.problems()["node/west-1"]["key"])
    for kind in ("needs-replacement", "operation-stopped"):
        site.expect(kind, "warning", "trigger", "resolve")
    site.replica.process.terminate()
    site.replica.process.wait()
    site.start()
    assert site.call("acknowledge", "west-1", "--undo")[0] == 0
    site.expect("operation-stopped", "warning", "trigger", "resolve", "trigger")
    site.expect("needs-replacement", "warning", "trigger", "resolve")
    known = site.problems()["node/east-1"]["acknowledgment"]
    assert known["reason"] == REASON and "east-team" in known["actor"], known
    assert "problem-acknowledged" in site.call("audit", "-o", "json")[1]


def token_for_a_pool_cannot_acknowledge_a_shared_problem(site: Site, token: str) -> None:
    assert site.call("breaker", "override", "fleet", "--open", "--for", "1h", "--reason", "power work")[0] == 0
    code, text = site.call("acknowledge", "breaker/the fleet", "--reason", "mine", token=token)
    assert code != 0 and "use a token for all pools" in text, text


def main() -> None:
    if not PROMETHEUS.exists() or subprocess.run([*ALERTMANAGER, "--version"], capture_output=True, check=False).returncode:
        print("SKIPPED: this needs user namespaces, and `tests/peers/install.sh prometheus alertmanager`")
        return
    os.environ["PAGERDUTY_KEY"] = "key"
    with Programs.temporary("navarch-pager-") as programs, programs.logs_on_failure():
        site = Site(programs)
        # A replica that has lost its data and finds its backups has a critical problem at once.
        wait_for("a backup", lambda: (site.replica.query("status").get("backup") or {}).get("path"))
        kill(site.replica.process)
        shutil.rmtree(programs.folder / "data")
        site.start()
        start_monitoring(programs, site.replica.address, site.receiver.url)
        token = site.replica.query("token create east-team --role operator --pool east")["token"]
        critical_problem_pages_again_when_its_acknowledgment_expires(site, token)
        warning_does_not_page_and_stays_acknowledged_after_a_restart(site, token)
        token_for_a_pool_cannot_acknowledge_a_shared_problem(site, token)
    print("ok: only the critical problem paged, and each acknowledgment reached every receiver")


if __name__ == "__main__":
    main()
