"""Checks the power control of `static` hosts against sushy-tools, OpenStack's Redfish emulator, with TLS and a password.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/redfish.py

The host is a real sshd on loopback, which runs only while the emulator shows the host as powered on.
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
import pathlib
import re
import ssl
import sys
import urllib.request
from typing import Any

import bcrypt
import hosts
import yaml
from programs import PROGRAM, Programs, Replica, free_port, is_open, kill, wait_for

from cluster import run

SYSTEMS, BOARD, HOST, PASSWORD = "/redfish/v1/Systems", "HGX_Baseboard_0", "System_0", "a-password"


class Bmc:
    """An emulator whose systems all have the state `power` at first."""

    def __init__(self, programs: Programs, name: str, *systems: str, power: str = "Off") -> None:
        port, folder = free_port(), programs.folder / name
        self.url, self.certificate, self.log = f"https://127.0.0.1:{port}", folder / "cert", folder.with_suffix(".log")
        folder.mkdir()
        subject = ("-subj", "/CN=bmc", "-addext", "subjectAltName=IP:127.0.0.1")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, "-keyout", "key", "-out", "cert", cwd=folder)
        (folder / "users").write_bytes(b"navarch:" + bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)))
        settings = {
            "LISTEN_IP": "127.0.0.1", "LISTEN_PORT": port, "SSL_CERT": str(self.certificate), "SSL_KEY": f"{folder}/key",
            "AUTH_FILE": f"{folder}/users", "STATE_DIR": str(folder),
            "FAKE_SYSTEMS": [{"uuid": one, "name": one, "power_state": power, "nics": []} for one in systems],
        }
        (folder / "config").write_text("".join(f"SUSHY_EMULATOR_{key} = {value!r}\n" for key, value in settings.items()))
        emulator = str(pathlib.Path(sys.executable).with_name("sushy-emulator"))
        programs.start(name, [emulator, "--fake", "--config", f"{folder}/config"], TMPDIR=str(folder))
        wait_for("the emulator", lambda: is_open(port))

    def keys(self, path: str = "") -> dict[str, str]:
        """Returns the configuration keys of a host with this BMC."""
        fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(self.certificate.read_text())).digest().hex(":")
        return {"bmc_url": self.url + path, "bmc_user": "navarch", "bmc_password_env": "BMC_PASSWORD", "bmc_fingerprint": fingerprint}

    def power(self, system: str) -> str:
        headers = {"authorization": "Basic " + base64.b64encode(f"navarch:{PASSWORD}".encode()).decode()}
        request = urllib.request.Request(f"{self.url}{SYSTEMS}/{system}", headers=headers)
        with urllib.request.urlopen(request, context=ssl.create_default_context(cafile=self.certificate)) as answer:
            return json.load(answer)["PowerState"]

    def resets(self) -> list[tuple[str, str]]:
        """Returns the system and the HTTP status of each reset request."""
        return re.findall(rf'POST {SYSTEMS}/(\w+)/Actions/ComputerSystem.Reset .*" (\d+)', self.log.read_text())


def apply(replica: Replica, config: dict[str, Any], host: hosts.Host, keys: dict[str, Any]) -> None:
    config["providers"]["own"]["hosts"] = [{"address": "127.0.0.1", "ssh_port": host.port, "instance_type": "h100-8x", **keys}]
    (file := replica.programs.folder / "navarch.yaml").write_text(yaml.safe_dump(config))
    done = replica.call(f"apply -f {file}")
    assert done.returncode == 0, done


def check(programs: Programs, host: hosts.Host) -> None:
    hgx, blades = Bmc(programs, "hgx", BOARD, HOST), Bmc(programs, "blades", "Blade_1", "Blade_2")
    config = hosts.fleet(programs.folder, [host])
    config["server"] = {"heartbeat_interval": "1s", "heartbeat_timeout": "10s", "breaker": {"open_above_percent": 100}}
    os.environ["BMC_PASSWORD"] = PASSWORD
    replica = Replica(programs, "", free_port())
    wait_for("the configuration", lambda: "fleet-spec-applied" in replica.call("events --since 0").stdout)
    for keys, expected in (
        (hgx.keys() | {"bmc_user": "another"}, "returned 401"),
        (hgx.keys() | {"bmc_fingerprint": None}, "set the host's `bmc_fingerprint`"),
        (blades.keys() | {"bmc_url": hgx.url}, "update the host's `bmc_fingerprint`"),
        (hgx.keys(f"{SYSTEMS}/{BOARD}"), "is the GPU board"),
        (blades.keys(), f"{SYSTEMS}/Blade_1, {SYSTEMS}/Blade_2"),
        (blades.keys(f"{SYSTEMS}/Blade_2"), "1 of 1 BMCs"),
        (hgx.keys("/redfish/v1/"), "1 of 1 BMCs"),
        (hgx.keys(), "1 of 1 BMCs"),
    ):
        apply(replica, config, host, keys)
        output = replica.call("-o json provider check own").stdout
        assert expected in output, (keys, output)
    assert not hgx.resets() and not blades.resets()
    print("provider check: ok", flush=True)

    def why() -> str:
        return replica.explain(hosts.POOL)

    # If every node were silent, Navarch would suspect its own network and wait.
    programs.start("other", [PROGRAM, "agent", "--server", replica.address, "--node-id", "other", "--fake-gpus", "8"])
    replica.scale(hosts.POOL, 1)
    wait_for("power", lambda: hgx.power(HOST) == "On", why)
    host.start(programs)
    wait_for("the machine", lambda: replica.machines(hosts.POOL, "running"), why)
    assert hgx.resets() == [(HOST, "204")], hgx.resets()
    print("a launch powers the host on: ok", flush=True)

    kill(host.sshd)
    host.kill_agent()
    wait_for("the restart", lambda: len(hgx.resets()) > 1, why)
    wait_for("power", lambda: hgx.power(HOST) == "On", why)
    assert hgx.resets() == [(HOST, "204")] * 2 and hgx.power(BOARD) == "Off", hgx.resets()
    print("a lost host is restarted: ok", flush=True)


def main() -> None:
    if not hosts.SSHD:
        print("SKIPPED: Redfish: missing sshd; tests/peers/install.sh installs it")
        return
    with Programs.temporary("navarch-redfish-") as programs, programs.logs_on_failure():
        host = hosts.Host(programs, "host", 'exec sh -c "$SSH_ORIGINAL_COMMAND"')
        kill(host.sshd)
        try:
            check(programs, host)
        finally:
            host.kill_agent()


if __name__ == "__main__":
    main()
