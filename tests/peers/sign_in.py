"""Signs in through oidc-provider-mock with the CLI and with Chromium, and starts a rollout in a fleet of 2,000 nodes.

That provider has no device grant, so a small server here provides one, with tokens that joserfc signs.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/sign_in.py
"""

from __future__ import annotations

import base64
import hashlib
import http.server
import json
import re
import shutil
import threading
import time
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from browser import XID_79
from chromium import ENTER, Browser
from dev_group import BIN, DevGroup
from joserfc import jwk, jwt
from programs import LIMIT, PROGRAM, Programs, free_port, is_open, wait_for

USERS = {"admin": ["staff", "gpu-admins"], "researcher": ["research"], "guest": ["sales"]}
RULES = "[{claim: groups, has: gpu-admins, role: admin}, {claim: groups, has: research, role: operator, pools: [training]}]"
KEY = jwk.ECKey.generate_key("P-256")


def id_token(issuer: str) -> str:
    claims = {"iss": issuer, "aud": "navarch", "sub": "job", "groups": ["research"], "iat": time.time(), "exp": time.time() + 600}
    return str(jwt.encode({"alg": "ES256"}, claims, KEY))


class DeviceIssuer(http.server.BaseHTTPRequestHandler):
    """RFC 8628, with the PKCE that Keycloak can require. The second poll is approved."""

    polls = 0
    challenge = ("", "")

    def issuer(self) -> str:
        return f"http://{self.headers['host']}" + "".join(re.findall(r"^/strict|^/public", self.path))

    def do_GET(self) -> None:
        url = self.issuer()
        metadata = {"issuer": url, "jwks_uri": f"{url}/keys", "token_endpoint": f"{url}/token", "device_authorization_endpoint": f"{url}/device"}
        self.answer({"keys": [KEY.as_dict(private=False)]} if self.path.endswith("/keys") else metadata)

    def do_POST(self) -> None:
        url, form = self.issuer(), dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["content-length"])).decode()))
        # Under /strict, the client must be named only once. Under /public, the first request must name it in the form.
        has_header, client = "authorization" in self.headers, form.pop("client_id", None)
        if client != (None if has_header and self.path != "/public/device" else "navarch"):
            self.answer({"error": "invalid_request"})
            return
        if self.path.endswith("/device"):
            DeviceIssuer.challenge = (form["code_challenge_method"], form["code_challenge"])
            self.answer({"device_code": "d1", "user_code": "WXYZ", "verification_uri": url, "interval": 1, "expires_in": 90})
            return
        digest = hashlib.sha256(form.pop("code_verifier").encode()).digest()
        assert self.challenge == ("S256", base64.urlsafe_b64encode(digest).decode().rstrip("="))
        assert form == {"grant_type": "urn:ietf:params:oauth:grant-type:device_code", "device_code": "d1"}
        DeviceIssuer.polls += 1
        self.answer({"id_token": id_token(url)} if self.polls > 1 else {"error": "authorization_pending"})

    def answer(self, body: Any) -> None:
        self.send_response_only(400 if "error" in body else 200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


def start(programs: Programs, device_url: str) -> DevGroup:
    port = free_port()
    users = [f"--user-claims={json.dumps({'sub': name, 'email': f'{name}@example.com', 'groups': groups})}" for name, groups in USERS.items()]
    programs.start("provider", [str(BIN / "oidc-provider-mock"), "--port", str(port), "--require-nonce", "true", *users])
    wait_for("the provider", lambda: is_open(port), (programs.folder / "provider.log").read_text)
    fleet = f"""server: {{heartbeat_timeout: 1h}}
identity:
  issuers:
    corp: {{url: 'http://127.0.0.1:{port}', audience: navarch, client_secret_env: OIDC_SECRET, rules: {RULES}}}
    ci: {{url: '{device_url}', audience: navarch, rules: {RULES}}}
    public: {{url: '{device_url}/public', audience: navarch, client_secret_env: OIDC_SECRET, rules: {RULES}}}
    strict: {{url: '{device_url}/strict', audience: navarch, client_secret_env: OIDC_SECRET, rules: {RULES}}}
"""
    group = DevGroup(programs, fleet, OIDC_SECRET="a secret")
    # The checks use r1, which then has to forward their calls.
    group.expect("replica transfer-leader --to r2")
    return group


def login(group: DevGroup, form: str) -> tuple[int, str]:
    process = group.programs.start("login", [PROGRAM, "login", "--issuer", "corp", "--port", "0"], **group.environment(""))
    log = (group.folder / "login.log").read_text
    url = wait_for("the link", lambda: re.findall(r"(http\S*authorize\S*)\n", log()), log)[0]
    urllib.request.urlopen(url, form.encode(), LIMIT).close()
    return process.wait(LIMIT), log()


def command_line(group: DevGroup, device_url: str) -> None:
    group.expect("login --port 0", "ci, corp", 1, token="")
    for form, code, part in (("sub=guest", 6, "no rule"), ("sub=researcher", 0, "operator of pool training"), ("sub=admin", 0, "admin of all")):
        result = login(group, form)
        assert result[0] == code and part in result[1], result
    assert [path.stat().st_mode & 0o777 for path in group.folder.glob("navarch/sessions/*")] == [0o600]
    group.expect(f"-s 127.0.0.1:{group.port + 1} list", "no bearer token", 6, token="")
    group.expect("token create made-in-a-session --role viewer", token="")
    group.expect("audit --by corp/admin@example.com", "made-in-a-session")
    assert "expires in" not in group.expect("status")
    group.expect("token revoke corp/admin@example.com")
    wait_for("the end of the session", lambda: "navarch login" in group.run("list", token="").stderr)
    group.expect("login --issuer corp --device", "no device_authorization_endpoint", 1, token="")
    for issuer in ("public", "strict", "ci"):
        group.expect(f"login --issuer {issuer} --device", "WXYZ", token="")
    group.expect("token list", code=6, token="")
    token = id_token(device_url)
    group.expect("login --issuer ci --jwt-file -", "user:ci/job", stdin=token, token="")
    group.expect("logout", "signed out", token="")
    group.expect("login --issuer ci --jwt-file -", "already used", 1, token, "")
    group.expect("apply -f -", "only an admin", 6, "server: {}", group.token("operator --role operator"))


def in_browser(group: DevGroup, browser: Browser) -> None:
    def register(number: int) -> None:
        labels = {"pool": "training", "navarch.agent": "0.5.0", "navarch.repair": "reboot", "rack": str(number // 20)}
        metadata = {"labels": labels, "bootId": "1", "internalIp": f"192.0.2.{number % 250}"}
        group.call("ControlPlaneService/RegisterNode", {"nodeId": f"gpu-{number}", "metadata": metadata, "gpus": [{"uuid": f"GPU-{number}"}]})

    def shows(part: str, selector: str = "body") -> None:
        wait_for(part, lambda: part in browser.text(selector), browser.text)

    with ThreadPoolExecutor(16) as threads:
        list(threads.map(register, range(2000)))
    group.call("ControlPlaneService/ReportHealth", {"nodeId": "gpu-1234", "events": [XID_79]})
    browser.go(f"{group.url}/ui/sso/callback?code=planted&state=x")
    shows("another browser")
    browser.go(f"{group.url}/ui/nodes")
    for user, part in (("guest", "no rule"), ("researcher", "2,000 nodes")):
        browser.click(".provider[href*=corp]")
        browser.click(f"button[value={user}]")
        shows(part)
    shows("gpu-1234", "tbody tr")
    browser.click("th a[href*='sort=node']")
    shows("gpu-0", "tbody tr")
    for search, part in (("192.0.2.234", "Eight nodes"), ("xid 79", "One node"), ("rack=61", "20 nodes")):
        browser.press(f"/{search}{ENTER}")
        shows(part, "#nodes h2")
    browser.click("[value=gpu-1234]")
    browser.click("option[value=uncordon]")
    browser.click("[value=selected]")
    shows("A node with a fault keeps it")
    browser.click(".choice a")
    browser.click("option[value=reboot]")
    browser.click("[value=matching]")
    shows("Reboot in a rollout: 20 nodes")
    browser.click("[name=reason]")
    browser.press("new firmware")
    browser.click("[value=confirm]")
    shows("Rollout ro-1: reboot")
    group.expect("rollout list -o json", "user:corp/researcher@example.com")
    sessions = group.expect("token list -o name").count("corp/researcher")
    browser.click(".who button")
    shows("Continue with corp")
    assert group.expect("token list -o name").count("corp/researcher") == sessions - 1


def main() -> None:
    device = http.server.ThreadingHTTPServer(("127.0.0.1", 0), DeviceIssuer)
    threading.Thread(target=device.serve_forever, daemon=True).start()
    device_url = f"http://127.0.0.1:{device.server_port}"
    with Programs.temporary() as programs:
        group = start(programs, device_url)
        command_line(group, device_url)
        print("sign-in with the CLI: ok", flush=True)
        if not shutil.which("chromedriver"):
            print("SKIPPED: sign-in in a browser: no chromedriver")
            return
        browser = Browser(programs)
        try:
            in_browser(group, browser)
        finally:
            browser.send("DELETE", "")
        print("sign-in and a rollout in Chromium: ok")


if __name__ == "__main__":
    main()
