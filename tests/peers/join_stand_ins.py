#!/usr/bin/python3
"""Stands in for `cloud-init`, `systemctl`, `aws` and `kubeadm` in the containers of join.py. The name of its file selects the program."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import string
import subprocess
import sys
from pathlib import Path

JOIN_CONFIGURATION = "kind: JoinConfiguration\n"


def environment_file(path: str) -> dict[str, str]:
    """Source: `EnvironmentFile` in systemd.exec(5)."""
    pairs = re.findall(r"^(\w+)=(.*)", Path(path).read_text(), re.MULTILINE)
    return {name: "".join(shlex.split(value)) if value.startswith(('"', "'")) else value for name, value in pairs}


def cloud_init(*arguments: str) -> None:
    if arguments == ("query", "instance_id"):
        print(os.environ["INSTANCE_ID"])
        return
    assert arguments == ("init",), arguments
    config = json.load(sys.stdin)
    for file in config["write_files"]:
        path = Path(file["path"])
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(file["content"])
        path.chmod(int(file["permissions"], 8))
    os.execlp("sh", "sh", "-c", "\n".join(map(shlex.join, config["runcmd"])))


def start(name: str, unit: dict[str, str]) -> int:
    """Runs a service as its user, and returns its PID. Source: "Command lines" in systemd.service(5)."""
    variables, command = environment_file(unit["EnvironmentFile"].lstrip("-")), []
    for word in unit["ExecStart"].split():
        value = string.Template(word).substitute(variables)
        command += shlex.split(value) if re.fullmatch(r"\$\w+", word) else [value]
    user = unit.get("User", "root")
    if name == "navarch-agent":
        subprocess.run(["install", "-d", "-o", user, f"/var/lib/{unit['StateDirectory']}"], check=True)
        command += ["--fake-gpus", "8"]
    if "--notices" in command:
        command += ["--metadata-url", os.environ["METADATA_URL"]]
    # With `--systemd`, slurmd would report its readiness to the real systemd.
    command = ["-D" if word == "--systemd" else word for word in command]
    with Path(f"/s/{os.uname().nodename}-{name}.log").open("w") as log:
        variables |= {"PATH": os.environ["PATH"], "SLURM_CONF": "/s/slurm.conf"}
        return subprocess.Popen(command, env=variables, user=user, stdout=log, stderr=log, cwd="/", start_new_session=True).pid


def systemctl(verb: str, *arguments: str) -> None:
    assert verb in ("daemon-reload", "enable", "disable", "restart", "clean"), verb
    for name in (one for one in arguments if not one.startswith("-")):
        file, pid = name if "." in name else f"{name}.service", Path(f"/run/{name}.pid")
        (path,) = (one for folder in ("/etc", "/usr/lib") for one in Path(folder, "systemd/system").glob(file))
        if verb == "enable":
            Path(f"/run/{name}.enabled").touch()
        elif verb == "restart":
            pid.write_text(str(start(name, dict(re.findall(r"^(\w+)=(.*)", path.read_text(), re.MULTILINE)))))
        elif verb == "disable" and pid.exists():
            os.kill(int(pid.read_text()), signal.SIGTERM)


def aws(*arguments: str) -> None:
    assert arguments[:2] == ("ssm", "get-parameter"), arguments
    print(JOIN_CONFIGURATION, end="")


def kubeadm(*arguments: str) -> None:
    """Leaves the options with which the test starts the kubelet. kubeadm's drop-in for `kubelet.service` reads the same variable."""
    assert arguments[:2] == ("join", "--config"), arguments
    (file,) = map(Path, arguments[2:])
    assert file.read_text() == JOIN_CONFIGURATION and file.stat().st_mode & 0o077 == 0, file
    Path("/run/kubelet-options").write_text(environment_file("/etc/default/kubelet")["KUBELET_EXTRA_ARGS"])


if __name__ == "__main__":
    {"cloud-init": cloud_init, "systemctl": systemctl, "aws": aws, "kubeadm": kubeadm}[Path(sys.argv[0]).name](*sys.argv[1:])
