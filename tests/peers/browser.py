"""Tests the web UI in a real Chromium against three real replicas.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/browser.py [FOLDER]

FOLDER receives screenshots of rare states, on a desktop and on a phone. screenshots.py covers the usual ones.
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
import urllib.parse
import urllib.request
from typing import Any

from chromium import ENTER, RIGHT, Browser
from dev_group import DevGroup, default_fleet
from programs import PROGRAM, Programs, free_dev_port, wait_for

TOKEN = "a-token-of-operators"
XID_79 = {"eventType": "HEALTH_EVENT_TYPE_XID", "gpuIndex": 0, "metrics": {"xid_code": "79"}, "message": "GPU has fallen off the bus."}
# A node ID that attempts HTML injection, and a reason that also overrides the text direction, which a new ID cannot.
HOSTILE_ID = "<img src=x onerror=alert(1)> &"
HOSTILE_REASON = HOSTILE_ID.replace(" &", "\u202e&")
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
    assert HOSTILE_ID in names, names
    browser.run("[...document.querySelectorAll('.sq a')].find(one => one.textContent.startsWith('<img')).click()")
    wait_for("its page", lambda: HOSTILE_ID in browser.run("return document.querySelector('h1').textContent"))
    assert browser.run("return document.querySelectorAll('main img').length") == 0


def ui_works_with_keyboard_only(browser: Browser, group: Group) -> None:
    """An operator can find and drain a node without a mouse."""
    node = group.nodes()[3]
    group.navarch("cordon", node, "--reason", f"odd noise {HOSTILE_REASON}")
    browser.go(group.url(0, "/ui/"))
    wait_for("the cordon on the page", lambda: f"{node} is cordoned" in browser.text("#wants"))
    browser.press("/" + node + ENTER)
    wait_for("the node's page", lambda: f"odd noise {HOSTILE_ID}" in browser.run("return document.querySelector('#head').textContent"))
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
            press_enter_in_each_field(browser, ["#act", "#report-fault"])
            browser.click("#repairs [href$=replace]")
            press_enter_in_each_field(browser, ["#repair"])
        browser.go(group.url(1, f"/ui/node?id={broken}"))
        browser.focus("#act [name=reason]")
        browser.press("by accident")
        browser.click("[value=clear-faults]")
        wait_for("the confirmation", lambda: "XID 79" in browser.text("#confirm"), browser.text)
        press_enter_in_each_field(browser, ["#confirm"])
        browser.go(group.url(1, "/ui/pool?name=training"))
        press_enter_in_each_field(browser, ["#scale", "#pause-pool"])
    browser.devtools("Emulation.setScriptExecutionDisabled", value=False)
    assert "by accident" not in group.navarch("events", "--since", "0")


def clearing_a_fault_needs_confirmation(browser: Browser, group: Group) -> None:
    """The fault occurs after the page was rendered, while the operator is typing. The uncordon keeps it."""
    node = group.nodes()[9]
    group.navarch("cordon", node, "--reason", "new cables")
    browser.go(group.url(1, f"/ui/node?id={node}"))
    wait_for("the cordon", lambda: "cordoned" in browser.text("#state"), browser.text)
    browser.focus("#act [name=reason]")
    browser.press("cables are done")
    group.report_xid_79(node)
    wait_for("the fault beside the form", lambda: "XID 79" in browser.text("#state"), browser.text)
    browser.click("[value=uncordon]")
    wait_for("the end of the cordon", lambda: "new cables" not in browser.text("#state"), browser.text)
    browser.go(group.url(1, f"/ui/node?id={node}"))
    assert "XID 79" in browser.text("#state"), browser.text()
    browser.focus("#act [name=reason]")
    browser.press("ticket 4417")
    browser.click("[value=clear-faults]")
    wait_for("the confirmation", lambda: "XID 79" in browser.text("#confirm"), browser.text)
    assert "ticket 4417" not in group.navarch("events", "--subject", node)
    save_screenshot(browser, "confirmation")
    browser.click("[name=confirmed]")
    browser.click("[value=clear-faults]")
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


def accessibility_violations(browser: Browser) -> list[str]:
    import axe_core_python

    browser.run((pathlib.Path(axe_core_python.__file__).parent / "axe.min.js").read_text())
    body = {"script": "const done = arguments[0]; axe.run().then(found => done(found.violations))", "args": []}
    return [f"{one['id']}: {one['nodes'][0]['html'][:160]}" for one in browser.send("POST", "/execute/async", body)]


def ui_passes_accessibility_checks(browser: Browser, group: Group) -> None:
    """Checks WCAG 2 rules with axe-core: contrast, landmarks and accessible names."""
    node, violations = group.nodes()[0], []
    for scheme in ("light", "dark"):
        browser.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        for path in ("/ui/", f"/ui/node?id={node}", "/ui/pool?name=training", "/ui/journal", "/ui/replicas", "/ui/sign-in",
                     "/ui/reliability?by=node", "/ui/nodes", "/ui/operations", "/ui/config"):
            browser.go(group.url(1, path))
            violations += [f"{scheme} {path}: {one}" for one in accessibility_violations(browser)]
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


def sign_in(browser: Browser, group: DevGroup, token: str) -> None:
    browser.go(f"{group.url}/ui/sign-in")
    browser.click("[name=token]")
    browser.press(token + ENTER)
    wait_for("the fleet", lambda: browser.text("#machines"), browser.text)


def check_layout(browser: Browser, name: str) -> None:
    """The current page must be accessible, and fit a phone without hiding a button or a text."""
    violations = accessibility_violations(browser)
    assert not violations, f"{name}: {violations}"
    save_screenshot(browser, name)
    browser.devtools("Emulation.setDeviceMetricsOverride", width=390, height=760, deviceScaleFactor=1, mobile=True)
    wide = "return [...document.querySelectorAll('main :is(p, h1, h3, dd, a, button, summary)')].filter(one => one.getBoundingClientRect().right > 390)"
    cut = browser.run(wide + ".map(one => one.outerHTML)")
    assert not cut, f"{name}: {cut}"
    browser.devtools("Emulation.clearDeviceMetricsOverride")


def problem(browser: Browser, group: DevGroup, subject: str) -> str:
    """Opens the fleet page, waits for the problem of a subject, and returns its selector."""
    selector = f"#problems li:has(h3 a[href$='{subject}'])"

    def is_listed() -> str:
        browser.go(f"{group.url}/ui/")
        return browser.text(selector)

    wait_for(f"the problem of {subject}", is_listed, browser.text)
    return selector


def start_own_machines(group: DevGroup) -> None:
    """Adds a pool that Navarch repairs, one that it only observes, and turns off the repairs of `batch`."""
    fleet = json.loads(group.expect("config get -o json"))
    health = {"auto_replace": True, "replace_per_hour_percent": 100}
    fleet["pools"] |= {"racks": {"external": {}, "mode": "repair", "health": health}, "watched": {"external": {}}}
    fleet["pools"]["batch"]["health"] = {"auto_replace": False}
    group.expect("apply -f -", stdin=json.dumps(fleet))
    for name, pool in (("gpu-1", "racks"), ("gpu-2", "racks"), ("gpu-3", "racks"), ("gpu-4", "racks"), ("gpu-9", "watched")):
        agent = [PROGRAM, "agent", "--server", group.url, "--node-id", name, "--fake-gpus", "2", "--pool", pool, "--diagnostic", "reset-gpu=/bin/true"]
        group.programs.start(name, agent, NAVARCH_AGENT_TOKEN=TOKEN)
    group.wait("status", "35 of 37 in service")


def report_xid(group: DevGroup, node: str, code: int) -> None:
    event = XID_79 | {"metrics": {"xid_code": str(code)}, "message": f"XID {code} <b>in a test</b>"}
    group.call("ControlPlaneService/ReportHealth", {"nodeId": node, "events": [event]})


def healthy_fleet_shows_no_problems_and_observe_mode_offers_no_action(browser: Browser, group: DevGroup) -> None:
    sign_in(browser, group, TOKEN)
    assert browser.text("h1") == "No problems" and browser.run("return document.querySelector('#problems').hidden"), browser.text()
    check_layout(browser, "fleet-healthy")
    browser.go(f"{group.url}/ui/node?id=gpu-2")
    assert browser.text("#acts").split("\n")[1:] == ["Cordon", "Drain", "Reset the GPUs…", "Hand over…"], browser.text("#acts")
    check_layout(browser, "node-healthy")
    report_xid(group, "gpu-9", 79)
    browser.go(f"{group.url}/ui/node?id=gpu-9")
    wait_for("the remedy", lambda: "pools.watched.mode: repair" in browser.text("#state"), browser.text)
    assert browser.run("return [...document.querySelectorAll('main :is(button[name], .button)')].map(one => one.innerText)") == ["Clear faults…", "Report the fault"]
    assert browser.text().count("in a test") == browser.text("#head").count("mode: repair") == 1, browser.text()
    check_layout(browser, "node-observed")


def recurring_fault_leads_to_a_ticket_with_its_history(browser: Browser, group: DevGroup) -> None:
    report_xid(group, "gpu-1", 48)
    group.wait("operation list --all --node gpu-1", "succeeded")
    report_xid(group, "gpu-1", 48)
    browser.click(f"{problem(browser, group, '=gpu-1')} .button")
    browser.click("#ticket summary")
    assert "1 earlier fault; not fixed by reset-gpu" in browser.text("#ticket pre"), browser.text()
    check_layout(browser, "ticket")
    download = "const done = arguments[0]; fetch(document.querySelector('[download]').href).then(async one => done([one.headers.get('content-disposition'), one.headers.get('content-type'), await one.text()]))"
    disposition, kind, text = browser.send("POST", "/execute/async", {"script": download, "args": []})
    incident = group.expect("incident list --open --node gpu-1 -o name")
    assert (disposition, kind) == (f'attachment; filename="{incident}.txt"', "text/plain; charset=utf-8")
    assert text.strip() == group.expect(f"incident export {incident}"), text


def problems_come_first_and_say_each_fault_once(browser: Browser, group: DevGroup) -> None:
    count, *_, path = group.expect("dev inject dark-rack").partition(" lost power")[0].split()
    selector, silent = problem(browser, group, path.partition("/")[2]), f"not counting {count} silent nodes"
    assert "critical" in browser.text(f"{selector} .pill") and not browser.text("#banners"), browser.text()
    assert browser.text().count("XID 48 <b>") == 1 and "gpu-1" not in browser.text("#wants"), browser.text()
    box = "const [list, nodes] = ['#problems', '#machines'].map(one => document.querySelector(one).getBoundingClientRect());"
    assert browser.run(box + "return list.bottom <= nodes.top && list.width >= nodes.width")
    check_layout(browser, "fleet-in-trouble")
    browser.click(f"{selector} .button")
    wait_for("the dark rack", lambda: browser.run("return document.querySelectorAll('#machines .pool:has(a.s)').length") == 1, browser.text)
    assert path in browser.text("#machines .pool:has(a.s) h3")
    check_layout(browser, "fleet-by-rack")
    group.wait("reliability", silent)
    browser.go(f"{group.url}/ui/reliability?hours=1")
    assert silent in browser.text("h1") and browser.run("return document.querySelector('#charts .unobserved')")
    check_layout(browser, "reliability")


def pool_token_acknowledges_only_its_own_problems(browser: Browser, group: DevGroup) -> None:
    token, reason = group.token("team --role operator --pool racks"), "<img src=x onerror=alert(3)> RMA 4711"
    keys = {one["subject"]: one["key"] for one in json.loads(group.expect("status -o json"))["problems"]}
    others = [key for subject, key in keys.items() if subject != "node/gpu-1"]
    assert len(others) >= 2, keys
    for key in others:
        assert "Request failed" in group.page(f"/ui/problem?id={urllib.parse.quote(key)}", "do=acknowledge&reason=x", token)
    assert "acknowledged" not in group.expect("status")
    sign_in(browser, group, token)
    selector = problem(browser, group, "=gpu-1")
    assert "gpu-9" not in browser.text()
    browser.click(f"{selector} summary")
    browser.focus(f"{selector} [name=reason]")
    browser.press(reason + ENTER)
    browser.click(f"{selector} option[value='168']")
    check_layout(browser, "acknowledge")
    browser.click(f"{selector} [value=acknowledge]")
    wait_for("the acknowledgment", lambda: f"expires in 7 days: {reason}" in browser.text(selector), browser.text)
    assert browser.text("h1") == "One problem is acknowledged" and not browser.run("return document.querySelector('main img')")
    group.expect("status", f"by token:team: {reason}")
    sign_in(browser, group, group.token("reader --role viewer"))
    assert not browser.run("return document.querySelector('#problems summary')"), "a viewer is offered an acknowledgment"
    sign_in(browser, group, TOKEN)
    check_layout(browser, "fleet-acknowledged")
    browser.click(f"{selector} summary")
    browser.focus(f"{selector} [name=reason]")
    browser.press("wrong node")
    browser.click(f"{selector} [value=undo]")
    wait_for("the end of the acknowledgment", lambda: "Acknowledged" not in browser.text(selector), browser.text)


def remedy_button_previews_the_repair(browser: Browser, group: DevGroup) -> None:
    node = group.expect("list --pool batch -o name").split()[0]
    report_xid(group, node, 79)
    selector = problem(browser, group, f"={node}")
    assert browser.text(f"{selector} .button") == "Reboot…", browser.text(selector)
    browser.go(f"{group.url}/ui/node?id={node}")
    assert browser.text("#repairs .main") == "Reboot…", browser.text("#acts")
    check_layout(browser, "node-broken")
    browser.click(f"{problem(browser, group, f'={node}')} .button")
    assert "would wait up to" in browser.text("#repair") and not group.expect(f"operation list --node {node} -o name"), browser.text()
    check_layout(browser, "repair")
    browser.focus("#repair [name=reason]")
    browser.press("off the bus")
    browser.click("[name=sure]")
    browser.click("[value=reboot]")
    group.wait(f"operation list --all --node {node}", "operator")


def reported_fault_leads_to_the_table_of_losses(browser: Browser, group: DevGroup) -> None:
    reason = "<img src=x onerror=alert(4)> wrong values"
    browser.go(f"{group.url}/ui/node?id=gpu-4")
    browser.focus("#report [name=reason]")
    browser.press(reason + ENTER)
    browser.click("#report [name=gpu] option[value='1']")
    browser.click("#report [name=sure]")
    browser.click("[value=report]")
    wait_for("the fault", lambda: f"GPU 1 was reported as faulty: {reason}" in browser.text("#state"), browser.text)
    assert "reported" in browser.text("#record") and not browser.run("return document.querySelector('main img')"), browser.text()
    assert browser.text("#gpus .hot th") == "1", browser.text("#gpus")
    check_layout(browser, "node-reported")
    for group_by in ("node", "gpu", "rack"):
        browser.go(f"{group.url}/ui/reliability?hours=1&by={group_by}")
        assert "reported" in browser.text("#rows"), browser.text()
        check_layout(browser, f"reliability-by-{group_by}")
    sign_in(browser, group, group.token("guest --role viewer"))
    browser.go(f"{group.url}/ui/node?id=gpu-4")
    assert browser.text("#record") and not browser.run("return document.querySelector('#report')"), "a viewer is offered a report"


def save_screenshot(browser: Browser, name: str) -> None:
    """Saves a screenshot of the current page, if screenshots were requested."""
    if len(sys.argv) > 1:
        folder = pathlib.Path(sys.argv[1])
        folder.mkdir(parents=True, exist_ok=True)
        browser.picture(folder / f"{name}-phone.png", 390, "dark")
        browser.picture(folder / f"{name}.png", 1400, "light")
        browser.devtools("Emulation.clearDeviceMetricsOverride")


def on_call() -> None:
    with Programs.temporary("navarch-on-call-") as programs, contextlib.ExitStack() as stack, programs.logs_on_failure():
        group, browser = default_fleet(programs), Browser(programs)
        stack.callback(browser.send, "DELETE", "")
        start_own_machines(group)
        checks = [
            healthy_fleet_shows_no_problems_and_observe_mode_offers_no_action, recurring_fault_leads_to_a_ticket_with_its_history,
            remedy_button_previews_the_repair, problems_come_first_and_say_each_fault_once, pool_token_acknowledges_only_its_own_problems,
            reported_fault_leads_to_the_table_of_losses,
        ]
        for check in checks:
            check(browser, group)
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)
        errors = browser.errors()
        assert not errors, errors


def main() -> None:
    absent = [one for one in ("chromium", "chromedriver") if shutil.which(one) is None]
    if absent:
        print(f"SKIPPED: web UI browser tests: no {', '.join(absent)} (Debian's packages chromium and chromium-driver)")
        return
    on_call()
    with Programs.temporary("navarch-browser-") as programs, contextlib.ExitStack() as stack, programs.logs_on_failure():
        group, browser = Group(programs), Browser(programs)
        stack.callback(browser.send, "DELETE", "")
        checks = [
            sign_in_requires_valid_token, node_ids_are_escaped, ui_works_with_keyboard_only, ui_updates_live, provider_errors_are_escaped,
            enter_in_a_field_changes_nothing, clearing_a_fault_needs_confirmation, ui_passes_accessibility_checks,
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
