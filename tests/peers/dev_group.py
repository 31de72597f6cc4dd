"""A running `navarch dev`, with a CLI and an HTTP client for it."""

from __future__ import annotations

import json
import os
import pathlib
import subprocess
import urllib.error
import urllib.request
from typing import Any

from programs import LIMIT, PROGRAM, Programs, free_dev_port, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[2]
BIN = ROOT / "target/peers/bin"
TOKEN = "a-token-of-operators"
# Long timings keep the leader stable while other checks load the CPUs.
CLUSTER = "cluster: {replica: r1, timings: {heartbeat: 250ms, election_min: 1s, election_max: 2s}}\n"


class DevGroup:
    def __init__(self, programs: Programs, fleet: str, *flags: str, **environment: str) -> None:
        self.programs, self.folder, self.port = programs, programs.folder, free_dev_port()
        self.url = f"http://127.0.0.1:{self.port}"
        (self.folder / "dev.yaml").write_text(CLUSTER + fleet)
        files = ["--data-dir", str(self.folder / "navarch-dev"), "--config", str(self.folder / "dev.yaml")]
        programs.start("dev", [PROGRAM, "dev", "--port", str(self.port), *files, *flags], NAVARCH_AUTH_TOKEN=TOKEN, **environment)
        wait_for("the group", lambda: self.run("config history -o name").stdout, (self.folder / "dev.log").read_text)

    def environment(self, token: str) -> dict[str, str]:
        return {"NAVARCH_SERVER": self.url, "NAVARCH_AUTH_TOKEN": token, "XDG_CONFIG_HOME": str(self.folder)}

    def run(self, line: str, stdin: str = "", token: str = TOKEN) -> subprocess.CompletedProcess[str]:
        command, environment = [os.path.abspath(PROGRAM), *line.split()], self.environment(token)
        return subprocess.run(command, input=stdin, env=environment, cwd=self.folder, capture_output=True, text=True, check=False, timeout=LIMIT)

    def expect(self, line: str, part: str = "", code: int = 0, stdin: str = "", token: str = TOKEN) -> str:
        """Checks a command's exit code and a part of its output, and returns its standard output."""
        done = self.run(line, stdin, token)
        assert done.returncode == code and part in done.stdout + done.stderr, f"expected {code} and {part!r}: {done}"
        return done.stdout.strip()

    def wait(self, line: str, part: str) -> None:
        wait_for(f"{part!r} in `{line}`", lambda: part in self.run(line).stdout, lambda: self.run(line).stdout)

    def token(self, arguments: str) -> str:
        token = self.expect(f"token create {arguments}")
        wait_for("the new token", lambda: self.run("token whoami", token=token).returncode == 0)
        return token

    def call(self, method: str, body: Any, request_id: str = "") -> Any:
        headers = {"content-type": "application/json", "authorization": f"Bearer {TOKEN}"}
        headers |= {"navarch-request-id": request_id} if request_id else {}
        request = urllib.request.Request(f"{self.url}/navarch.{method}", json.dumps(body).encode(), headers)
        with urllib.request.urlopen(request, timeout=LIMIT) as response:
            return json.load(response)

    def page(self, path: str, form: str | None = None, token: str = TOKEN) -> str:
        """Signs in, and returns a page or the response to its form."""
        opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
        opener.addheaders = [("origin", self.url)]
        opener.open(f"{self.url}/ui/sign-in", f"token={token}".encode(), LIMIT).close()
        try:
            return str(opener.open(self.url + path, form.encode() if form else None, LIMIT).read().decode())
        except urllib.error.HTTPError as error:
            return error.read().decode()


def default_fleet(programs: Programs) -> DevGroup:
    group = DevGroup(programs, (ROOT / "deploy/examples/dev.yaml").read_text())
    group.wait("status", "30 of 32 in service (2 spare)")
    return group
