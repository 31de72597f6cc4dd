"""Tests the web UI in a real Chromium against three real replicas.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/browser.py [FOLDER]

FOLDER receives screenshots of rare states. screenshots.py covers the usual ones.
"""

from __future__ import annotations

import contextlib
import http.server
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from typing import Any

from chromium import ENTER, RIGHT, Browser
from programs import PROGRAM, Programs, free_dev_port, wait_for

TOKEN = "a-token-of-operators"
XID_79 = {"eventType": "HEALTH_EVENT_TYPE_XID", "gpuIndex": 0, "metrics": {"xid_code": "79"}, "message": "GPU has fallen off the bus."}
# A node ID that attempts HTML injection and overrides the text direction.
HOSTILE_ID = "<img src=x onerror=alert(1)>\u202e&"
SHOWN = HOSTILE_ID.replace("\u202e", " ")
# A provider error with HTML and terminal escapes. It closes the bidi isolate (U+2069), then reverses the text direction.
REFUSAL = "<img src=x onerror=alert(2)></bdi>&amp;\x1b[2J\x07\x00\r\n\u2069\u202e sold out"
# Long timings keep the leader stable while Chromium loads the CPUs. auto_replace is off, so that a broken node stays available.
FLEET = """server: {heartbeat_interval: 5s, health_check_interval: 10s, autoscale_interval: 5s}
cluster:
  replica: r1
  data_dir: dev
  timings: {heartbeat: 250ms, election_min: 1s, election_max: 2s}
providers:
  fake: {type: fake}
  refusing: {type: http, url: "http://127.0.0.1:PORT"}
pools:
  training: {provider: fake, instance_type: h100-8x, region: local, min_nodes: 16, max_nodes: 24, health: {auto_replace: false}}
  held: {provider: refusing, instance_type: h100-8x, region: local, min_nodes: 0, max_nodes: 2}
"""
# Script that returns the Latin words that the page renders right to left.
BACKWARDS = """
const texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT), found = [];
const box = at => {
  const letter = new Range();
  letter.setStart(texts.currentNode, at);
  letter.setEnd(texts.currentNode, at + 1);
  return letter.getBoundingClientRect();
};
while (texts.nextNode()) for (const word of texts.currentNode.data.matchAll(/[a-z]{2,}/gi)) {
  const [first, second] = [box(word.index), box(word.index + 1)];
  if (first.top === second.top && second.left < first.left) found.push(word[0]);
}
return found;
"""


class RefusingProvider(http.server.BaseHTTPRequestHandler):
    """A provider that has no instances and rejects every launch with REFUSAL."""

    def do_GET(self) -> None:
        self.answer(200, [] if "instance-types" in self.path else {"instances": [], "next_page_token": ""})

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.answer(403, {"error": {"code": "quota_exceeded", "message": REFUSAL}})

    def answer(self, status: int, body: Any) -> None:
        self.send_response_only(status)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


class Group:
    """Three replicas, a fake cloud with its agents, and a provider that rejects launches."""

    def __init__(self, programs: Programs) -> None:
        provider = http.server.ThreadingHTTPServer(("127.0.0.1", 0), RefusingProvider)
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        file = programs.folder / "fleet.yaml"
        file.write_text(FLEET.replace("PORT", str(provider.server_port)))
        self.port = free_dev_port()
        command = [PROGRAM, "dev", "--port", str(self.port), "--data-dir", str(programs.folder / "dev"), "--restart-after", "0"]
        self.token = {"NAVARCH_AUTH_TOKEN": TOKEN}
        self.process = programs.start("dev", [*command, "--config", str(file)], **self.token)
        wait_for("16 nodes", lambda: len(self.nodes()) >= 16)
        agent = [PROGRAM, "agent", "--server", f"127.0.0.1:{self.port}", "--node-id", HOSTILE_ID, "--fake-gpus", "1"]
        programs.start("agent", agent, NAVARCH_AGENT_TOKEN=TOKEN, **self.token)
        wait_for("the node with the hostile ID", lambda: HOSTILE_ID in self.nodes())

    def url(self, replica: int, path: str) -> str:
        return f"http://127.0.0.1:{self.port + replica}{path}"

    def navarch(self, *line: str) -> str:
        command = [PROGRAM, "--server", f"127.0.0.1:{self.port}", *line]
        done = subprocess.run(command, capture_output=True, text=True, check=False, env={**os.environ, **self.token})
        return done.stdout

    def nodes(self) -> list[str]:
        listed = self.navarch("-o", "json", "node", "list")
        return [one["nodeId"] if "nodeId" in one else one["node_id"] for one in json.loads(listed)] if listed.strip() else []

    def report_xid_79(self, node: str) -> None:
        body = json.dumps({"nodeId": node, "events": [XID_79]}).encode()
        headers = {"content-type": "application/json", "authorization": f"Bearer {TOKEN}"}
        request = urllib.request.Request(self.url(0, "/navarch.ControlPlaneService/ReportHealth"), body, headers)
        urllib.request.urlopen(request, timeout=60).close()

    def kill(self, name: str) -> None:
        """Kills a replica, which is a child process of `navarch dev`."""
        children = subprocess.run(["pgrep", "-P", str(self.process.pid), "-f", f"{name}.yaml"], capture_output=True, text=True, check=False)
        for process in children.stdout.split():
            os.kill(int(process), signal.SIGKILL)


def open_signed_in(browser: Browser, url: str) -> None:
    """Opens a page, and signs in again if the session belongs to another replica."""
    browser.go(url)
    if "sign-in" in browser.run("return location.pathname"):
        browser.click("[name=token]")
        browser.press(TOKEN + ENTER)


def sign_in_requires_valid_token(browser: Browser, group: Group) -> None:
    """Pages require a token. A wrong token is rejected, and a valid one is accepted."""
    browser.go(group.url(0, "/ui/"))
    assert "/ui/sign-in" in browser.run("return location.pathname"), "a page was served without a token"
    browser.click("[name=token]")
    browser.press("wrong" + ENTER)
    wait_for("the refusal", lambda: "not valid for this cluster" in browser.text())
    browser.click("[name=token]")
    browser.press(TOKEN + ENTER)
    wait_for("the fleet", lambda: "17" in browser.text("#head") and "operator" in browser.text(".who"), browser.text)


def node_ids_are_escaped(browser: Browser, group: Group) -> None:
    """A node ID must not be able to inject HTML into an operator's session."""
    assert browser.run("return document.querySelectorAll('main img').length") == 0
    names = browser.run("return [...document.querySelectorAll('.sq bdi')].map(one => one.textContent)")
    assert SHOWN in names, names
    browser.run("[...document.querySelectorAll('.sq a')].find(one => one.textContent.startsWith('<img')).click()")
    wait_for("its page", lambda: SHOWN in browser.run("return document.querySelector('h1').textContent"))
    assert browser.run("return document.querySelectorAll('main img').length") == 0


def ui_works_with_keyboard_only(browser: Browser, group: Group) -> None:
    """An operator can find and drain a node without a mouse."""
    node = group.nodes()[3]
    group.navarch("cordon", node, "--reason", f"odd noise {HOSTILE_ID}")
    browser.go(group.url(0, "/ui/"))
    wait_for("the cordon on the page", lambda: f"{node} is cordoned" in browser.text("#wants"))
    browser.press("/" + node + ENTER)
    wait_for("the node's page", lambda: f"odd noise {SHOWN}" in browser.run("return document.querySelector('#head').textContent"))
    assert browser.run("return document.querySelectorAll('main img').length") == 0, "the reason was not escaped"
    browser.tab_to("[name=reason]")
    browser.press("moved to rack 7")
    browser.tab_to("[value=drain]")
    # Filling in a form takes longer than the page's refresh interval.
    updates = "return performance.getEntriesByName(location.href, 'resource').length"
    before = browser.run(updates)
    wait_for("two updates", lambda: browser.run(updates) >= before + 2)
    kept = browser.run("return [document.querySelector('[name=reason]').value, document.activeElement.value]")
    assert kept == ["moved to rack 7", "drain"], f"a refresh lost the reason or the focus: {kept}"
    browser.press(ENTER)
    wait_for("the drain", lambda: "drain" in browser.text("#head .title"))
    assert "moved to rack 7" in group.navarch("events", "--subject", node)
    browser.go(group.url(0, "/ui/"))
    browser.run("document.querySelector('.sq a').focus()")
    browser.press(RIGHT)
    squares = "const all = [...document.querySelectorAll('.sq a')]; return all.indexOf(document.activeElement)"
    assert browser.run(squares) == 1, "the arrow key did not focus the next square"


def press_enter_in_each_field(browser: Browser, forms: list[str]) -> None:
    """Fills in each form so that it is valid, and presses Enter in each field. The form must not be submitted."""
    browser.run("document.body.dataset.mark = 'same page'")
    for form in forms:
        browser.focus(f"{form} [name=reason]")
        browser.press("by accident")
        fields = browser.run("return [...document.querySelectorAll(arguments[0])].map(one => one.name)", f"{form} input:not([type=hidden])")
        for name in fields:
            browser.click(f"{form} [name={name}]")
        assert browser.run("return document.querySelector(arguments[0]).checkValidity()", form), f"{form} is not filled in"
        for name in fields:
            browser.focus(f"{form} [name={name}]")
            browser.press(ENTER)
            # A request that is not sent gives no event to wait for.
            time.sleep(0.5)
            assert browser.run("return document.body.dataset.mark") == "same page", f"Enter in {form} [name={name}] sent the form"


def enter_in_a_field_changes_nothing(browser: Browser, group: Group) -> None:
    """Covers each form that changes something, with and without JavaScript."""
    broken, healthy = group.nodes()[7:9]
    group.report_xid_79(broken)
    for without_script in (False, True):
        browser.devtools("Emulation.setScriptExecutionDisabled", value=without_script)
        for node in (healthy, broken):
            browser.go(group.url(1, f"/ui/node?id={node}"))
            press_enter_in_each_field(browser, ["#act"])
            browser.click("#acts summary")
            press_enter_in_each_field(browser, ["#replace"])
        browser.click("[value=uncordon]")
        wait_for("the confirmation", lambda: "XID 79" in browser.text("#confirm"), browser.text)
        press_enter_in_each_field(browser, ["#confirm"])
        browser.go(group.url(1, "/ui/pool?name=training"))
        press_enter_in_each_field(browser, ["#scale", "#pause-pool"])
    browser.devtools("Emulation.setScriptExecutionDisabled", value=False)
    assert "by accident" not in group.navarch("events", "--since", "0")


def uncordon_after_fault_needs_confirmation(browser: Browser, group: Group) -> None:
    """The fault occurs after the page was rendered, while the operator is typing."""
    node = group.nodes()[9]
    group.navarch("cordon", node, "--reason", "new cables")
    browser.go(group.url(1, f"/ui/node?id={node}"))
    wait_for("the cordon", lambda: "cordoned" in browser.text("#state"), browser.text)
    browser.focus("#act [name=reason]")
    browser.press("ticket 4417")
    group.report_xid_79(node)
    wait_for("the fault beside the form", lambda: "XID 79" in browser.text("#state"), browser.text)
    browser.click("[value=uncordon]")
    wait_for("the confirmation", lambda: "XID 79" in browser.text("#confirm"), browser.text)
    assert "ticket 4417" not in group.navarch("events", "--subject", node)
    save_screenshot(browser, "confirmation")
    browser.click("[name=confirmed]")
    browser.click("[value=uncordon]")
    wait_for("the cleared verdict", lambda: "(fatal-xid) was cleared by operator" in browser.text("#state"), browser.text)
    assert "ticket 4417" in group.navarch("events", "--subject", node)
    save_screenshot(browser, "node-uncordoned")


def ui_updates_live(browser: Browser, group: Group) -> None:
    """An open page shows changes without a reload."""
    node = group.nodes()[5]
    state = f"return document.querySelector('[href=\"node?id={node}\"]')?.className"
    open_signed_in(browser, group.url(1, "/ui/"))
    wait_for("the second replica's page", lambda: browser.run(state) in list("abcd"))
    group.navarch("cordon", node, "--reason", "seen elsewhere")
    wait_for("the square's change", lambda: browser.run(state) == "k")


def provider_errors_are_escaped(browser: Browser, group: Group) -> None:
    """A provider's error message must not inject HTML or reverse the text that follows it."""
    group.navarch("pool", "scale", "held", "--nodes", "1")
    wait_for("the refusal", lambda: "sold out" in group.navarch("events"))
    backwards = {}
    for path in ("/ui/", "/ui/pool?name=held", "/ui/journal"):
        browser.go(group.url(1, path))
        wait_for(f"the refusal on {path}", lambda: REFUSAL.partition("\x1b")[0] in browser.text(), browser.text)
        assert browser.run("return document.querySelectorAll('main img').length") == 0, path
        assert not set("\x1b\x07\x00\r") & set(browser.run("return document.body.textContent")), path
        backwards[path] = browser.run(BACKWARDS)
    assert not any(backwards.values()), f"drawn from right to left: {backwards}"


def ui_passes_accessibility_checks(browser: Browser, group: Group) -> None:
    """Checks WCAG 2 rules with axe-core: contrast, landmarks and accessible names."""
    import axe_core_python

    script = (pathlib.Path(axe_core_python.__file__).parent / "axe.min.js").read_text()
    node, violations = group.nodes()[0], []
    for scheme in ("light", "dark"):
        browser.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        for path in ("/ui/", f"/ui/node?id={node}", "/ui/pool?name=training", "/ui/journal", "/ui/replicas", "/ui/sign-in",
                     "/ui/nodes", "/ui/operations", "/ui/config"):
            browser.go(group.url(1, path))
            browser.run(script)
            body = {"script": "const done = arguments[0]; axe.run().then(found => done(found.violations))", "args": []}
            found = browser.send("POST", "/execute/async", body)
            violations += [f"{scheme} {path}: {one['id']}: {one['nodes'][0]['html'][:160]}" for one in found]
    assert not violations, "\n".join(violations)


def button_pauses_and_resumes_the_fleet(browser: Browser, group: Group) -> None:
    def submit(action: str) -> None:
        browser.go(group.url(0, "/ui/"))
        browser.click("#fleet-pause summary")
        browser.focus("#pause-fleet [name=reason]")
        browser.press("<i>storm</i>")
        if action == "pause":
            browser.click("#pause-fleet option[value='4']")
        save_screenshot(browser, f"fleet-{action}")
        browser.click(f"#pause-fleet [value={action}]")

    submit("pause")
    wait_for("the banner", lambda: "The fleet is paused" in browser.text("#banners"), browser.text)
    browser.go(group.url(0, "/ui/nodes"))
    assert "<i>storm</i>" in browser.text("#banners") and "expires on" in browser.text("#banners"), browser.text("#banners")
    assert "paused with the fleet" in group.navarch("pool", "list")
    submit("resume")
    wait_for("the end of the pause", lambda: "Pause the fleet" in browser.text("#fleet-pause"), browser.text)
    assert "paused" not in browser.text("#banners") and "fleet-resumed" in group.navarch("audit")


def ui_survives_leader_loss(browser: Browser, group: Group) -> None:
    """The remaining replicas keep serving the web UI after the leader is killed."""
    node = group.nodes()[3]
    browser.go(group.url(1, "/ui/"))
    group.kill("r1")
    wait_for("another leader", lambda: "is the leader of" in browser.text("#head") and "r1 is the leader" not in browser.text("#head"))
    line = "r1 is unreachable; no further replica may fail"
    for name, path in (("fleet", "/ui/"), ("replicas", "/ui/replicas")):
        for replica in (2, 1):
            open_signed_in(browser, group.url(replica, path))
            wait_for(f"the redundancy on {path}", lambda: line in browser.text("#head"), browser.text)
        save_screenshot(browser, f"{name}-one-down")
    group.kill("r3")
    wait_for("the banner", lambda: "No leader" in browser.text("#banners"))
    browser.go(group.url(1, f"/ui/node?id={node}"))
    assert browser.run("return document.querySelector('#acts fieldset').disabled"), "actions are enabled without a leader"


def save_screenshot(browser: Browser, name: str) -> None:
    """Saves a screenshot of the current page, if screenshots were requested."""
    if len(sys.argv) > 1:
        folder = pathlib.Path(sys.argv[1])
        folder.mkdir(parents=True, exist_ok=True)
        browser.picture(folder / f"{name}.png", 1400, "light")
        browser.devtools("Emulation.clearDeviceMetricsOverride")


def main() -> None:
    absent = [one for one in ("chromium", "chromedriver") if shutil.which(one) is None]
    if absent:
        print(f"SKIPPED: web UI browser tests: no {', '.join(absent)} (Debian's packages chromium and chromium-driver)")
        return
    with Programs.temporary("navarch-browser-") as programs, contextlib.ExitStack() as stack, programs.logs_on_failure():
        group, browser = Group(programs), Browser(programs)
        stack.callback(browser.send, "DELETE", "")
        checks = [
            sign_in_requires_valid_token, node_ids_are_escaped, ui_works_with_keyboard_only, ui_updates_live, provider_errors_are_escaped,
            enter_in_a_field_changes_nothing, uncordon_after_fault_needs_confirmation, ui_passes_accessibility_checks,
            button_pauses_and_resumes_the_fleet,
        ]
        for check in checks:
            check(browser, group)
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)
        ui_survives_leader_loss(browser, group)
        print("ui survives leader loss: ok", flush=True)
        errors = browser.errors()
        assert not errors, errors


if __name__ == "__main__":
    main()
