"""A small WebDriver client for the tests of the web UI."""

from __future__ import annotations

import base64
import json
import pathlib
import shutil
import urllib.error
import urllib.request
from typing import Any

from programs import Programs, free_port, is_open, wait_for

# WebDriver's element identifier and key codes. Source: W3C, "WebDriver", sections 12 and 17.4.2.
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
TAB, ENTER, RIGHT = "\ue004", "\ue007", "\ue014"
ARGUMENTS = [
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--no-proxy-server",
    "--disable-background-networking", "--disable-component-update", "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1",
]


class Browser:
    """Chromium, controlled through WebDriver."""

    def __init__(self, programs: Programs) -> None:
        port = free_port()
        programs.start("chromedriver", ["chromedriver", f"--port={port}"])
        wait_for("chromedriver", lambda: is_open(port))
        self.url = f"http://127.0.0.1:{port}/session"
        wanted = {
            "goog:chromeOptions": {"args": ARGUMENTS, "binary": shutil.which("chromium")},
            "goog:loggingPrefs": {"browser": "ALL"},
        }
        answer = self.send("POST", "", {"capabilities": {"alwaysMatch": wanted}})
        self.url += f"/{answer['sessionId']}"

    def send(self, method: str, path: str, body: Any = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"content-type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return json.loads(answer.read())["value"]
        except urllib.error.HTTPError as error:
            raise SystemExit(f"FAILED: {method} {path}: {error.read().decode()[:600]}") from error

    def go(self, url: str) -> None:
        self.send("POST", "/url", {"url": url})

    def run(self, script: str, *values: Any) -> Any:
        return self.send("POST", "/execute/sync", {"script": script, "args": list(values)})

    def text(self, selector: str = "body") -> str:
        return str(self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector))

    def click(self, selector: str) -> None:
        """Finds an element and clicks it. These are two calls, so live updates must not replace it between them."""
        parts = "document.querySelectorAll('[data-live]')"
        self.run(f"{parts}.forEach(part => part.replaceWith = () => {{}})")
        element = self.send("POST", "/element", {"using": "css selector", "value": selector})[ELEMENT]
        self.send("POST", f"/element/{element}/click", {})
        self.run(f"{parts}.forEach(part => delete part.replaceWith)")

    def focus(self, selector: str) -> None:
        self.run("document.querySelector(arguments[0]).focus()", selector)

    def press(self, keys: str) -> None:
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.send("POST", "/actions", {"actions": [{"type": "key", "id": "keys", "actions": strokes}]})

    def tab_to(self, selector: str) -> None:
        for _ in range(30):
            self.press(TAB)
            if self.run("return document.activeElement.matches(arguments[0])", selector):
                return
        raise SystemExit(f"FAILED: the tab key does not reach {selector}\n{self.text()}")

    def errors(self) -> list[str]:
        """Returns browser log messages, such as CSP and script errors, excluding network errors."""
        log = self.send("POST", "/se/log", {"type": "browser"})
        return [one["message"] for one in log if "ERR_" not in one["message"] and "status of" not in one["message"]]

    def picture(self, file: pathlib.Path, width: int, scheme: str) -> None:
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        size = {"width": width, "height": 760, "deviceScaleFactor": 1, "mobile": width < 700}
        self.devtools("Emulation.setDeviceMetricsOverride", **size)
        answer = self.devtools("Page.captureScreenshot", captureBeyondViewport=True)
        file.write_bytes(base64.b64decode(answer["data"]))

    def devtools(self, command: str, **parameters: Any) -> Any:
        return self.send("POST", "/goog/cdp/execute", {"cmd": command, "params": parameters})
