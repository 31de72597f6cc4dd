"""Runs the join scripts of the Slurm and Kubernetes guides as they are printed, from the user data that a provider receives.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/join.py [SCENARIO...]

Each machine is a container with Debian's Slurm and the agent's binary. slurmd, the kubelet and their clusters are real, and
join_stand_ins.py passes their options on. Everything runs in private namespaces, without a route to any other host. Requires root.
"""

from __future__ import annotations

import base64
import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import hosts
import private_cluster
import scheduler_slurm
import yaml
from cloud_mock import Mock, Request
from programs import PROGRAM, Programs, Replica, free_port, frozen, wait_for
from scheduler_fleet import POOL, documented_pool
from scheduler_kubernetes import GPU, NODES, PODS, TAINT, pod

import cluster
from cluster import HOME, NODE, PAUSE, ROOT

SECRET = "a-bootstrap-token"
CONTAINER = f"""set -e
mount -t tmpfs tmpfs "$1" && cd "$1" && mkdir upper work root
mount -t overlay -o lowerdir={ROOT}/target/peers/slurm,upperdir=upper,workdir=work overlay root && cd root
hostname "$2"
echo "{scheduler_slurm.NETWORK}.1 $2" >etc/hosts
touch usr/bin/navarch && mount --bind -o ro {os.path.abspath(PROGRAM)} usr/bin/navarch
mount --bind "$3" s && mount --rbind /dev dev && mount -t proc proc proc
for name in cloud-init systemctl aws kubeadm; do install {ROOT}/tests/peers/join_stand_ins.py usr/bin/$name; done
for name in sed find setsid; do install {HOME}/bin/busybox usr/bin/$name; done
install "$(command -v flock)" "$(command -v sh)" usr/bin
exec chroot . sh -c 'echo ready; sleep 900'
"""


def documented_script(page: str) -> str:
    return re.findall(r"## Join machines.*?```sh\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)[0]


class Container:
    def __init__(self, programs: Programs, machine: str) -> None:
        name, shared = f"gpu-{machine}", programs.folder / "slurm"
        for folder in (programs.folder / name, shared):
            folder.mkdir(exist_ok=True)
        unshare = ["unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child"]
        parent = programs.start(name, [*unshare, "sh", "-c", CONTAINER, "sh", str(programs.folder / name), name, str(shared)]).pid
        wait_for("the container", lambda: "ready\n" in (programs.folder / f"{name}.log").read_text())
        pid = Path(f"/proc/{parent}/task/{parent}/children").read_text().strip()
        answers = {"token": (200, "token"), "instance-id": (200, machine)}
        metadata = Mock(lambda request: answers.get(request.path.rpartition("/")[2], (404, "")))
        self.root = Path(f"/proc/{pid}/root")
        self.enter = ["nsenter", "--target", pid, "--mount", "--uts", "--pid", "--root", "--wd", "/usr/bin/env", "-i"]
        self.enter += ["PATH=/usr/sbin:/usr/bin", f"INSTANCE_ID={machine}", f"METADATA_URL={metadata.url}"]

    def boot(self, user_data: str, status: int = 0) -> None:
        assert user_data.startswith("#cloud-config\n")
        done = self.run("cloud-init", "init", stdin=json.dumps(yaml.safe_load(user_data)))
        assert done.returncode == status and SECRET not in done.stdout + done.stderr, (done, self.run("cat", "/var/log/navarch-join.log"))

    def run(self, *command: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.enter, *command], input=stdin, capture_output=True, text=True, check=False, timeout=90)


def user_data_of(request: Request) -> str:
    if request.fields.get("Action") == "RunInstances" and "DryRun" not in request.fields:
        return base64.b64decode(request.fields["UserData"]).decode()
    body = json.loads(request.body) if request.body.startswith(b"{") else {}
    items = {one["key"]: one["value"] for one in body.get("metadata", {}).get("items", [])}
    return body.get("user_data") or items.get("user-data", "")


class Fleet(Replica):
    """A replica whose provider `cloud` is the fake cloud in a dialect, unless its settings are given."""

    def __init__(self, programs: Programs, provider: str | dict[str, Any]) -> None:
        if isinstance(provider, str):
            url = programs.fake_cloud(provider)
            self.cloud = Mock(lambda request: request.forward(url))
            google = {"project": "p", "zone": "us-central1-a", "credentials": "instance", "metadata_url": url}
            provider = {"type": provider, "url": self.cloud.url} | (google if provider == "gcp" else {"region": "us-east-1"})
        super().__init__(programs, yaml.safe_dump({"providers": {"cloud": provider}}), free_port())
        wait_for("the configuration", lambda: "cloud" in self.call("config get").stdout)

    def apply(self, pool: dict[str, Any], script: str = "") -> str:
        (self.programs.folder / "join.sh").write_bytes(script.encode())
        (file := self.programs.folder / "navarch.yaml").write_text(yaml.safe_dump({"pools": {POOL: pool}}))
        done = self.call(f"apply -f {file} --pool {POOL}")
        assert done.returncode == 0, done
        return done.stdout + done.stderr

    def shows(self, line: str, text: str) -> None:
        wait_for(f"{text!r} in `{line}`", lambda: text in " ".join(self.call(line).stdout.split()), lambda: self.call(line).stdout + self.why())

    def why(self) -> str:
        return self.explain(POOL)

    def launches(self) -> list[str]:
        return list(filter(None, map(user_data_of, self.cloud.requests)))

    def launched(self) -> tuple[str, Container]:
        (machine,) = wait_for("a launch", lambda: self.machines(POOL, "pending-registration"), self.why)
        return machine, Container(self.programs, machine)

    def assert_is_repairable(self, machine: str) -> None:
        node = json.dumps(self.query(f"get {machine}"))
        assert all(action in node for action in ("reset-gpu", "reboot", "upgrade-agent")), node
        assert len(self.launches()) == 1, self.why()


def slurm_on_aws(programs: Programs) -> None:
    slurm, script = scheduler_slurm.Slurm(programs), documented_script("slurm.md")
    assert yaml.safe_load((ROOT / "deploy/examples/production.yaml").read_text())["pools"][POOL]["join_script_text"] == script
    pool, fleet = documented_pool(slurm.page, slurm.begin()), Fleet(programs, "aws")
    slurm.submit("job")
    fleet.apply(pool, script)
    machine, container = fleet.launched()
    # The replica would lift the drain before the test has seen it.
    with frozen(fleet.process):
        container.boot(fleet.launches()[0])
        assert wait_for("the node", slurm.drains) == {machine: "navarch: joining"}
    assert f"InstanceId={machine}" in slurm.command("scontrol", "show", "node", f"gpu-{machine}")
    assert (container.root / "run/slurmd.enabled").exists(), "slurmd would not start after a reboot"
    assert wait_for("the job", slurm.running, fleet.why) == {"job": machine}
    fleet.assert_is_repairable(machine)


class EmptyCluster(private_cluster.PrivateCluster):
    """A cluster whose node starts only with `join`."""

    def node(self, **settings: Any) -> None:
        self.settings = settings

    def join(self, options: str) -> None:
        super().node(*shlex.split(options), **self.settings)
        self.kubelet = self.programs.started[-1]

    def images(self) -> None:
        self.import_pause_image()


def kubernetes_on_gcp(programs: Programs) -> None:
    api = EmptyCluster(programs)
    api.begin()
    wait_for("the service account", lambda: api.send("GET", "/api/v1/namespaces/default/serviceaccounts/default"))
    job = pod("job", ("batch/v1", "Job"), {GPU: "8"}, nodeSelector={"pool": POOL})
    job["spec"]["containers"][0]["image"] = PAUSE
    api.send("POST", PODS, job | {"metadata": {"name": "job"}})
    fleet = Fleet(programs, "gcp")
    fleet.apply(documented_pool("kubernetes.md", {"/etc/navarch/kubeconfig": str(api.admin_file)}), documented_script("kubernetes.md"))
    machine, container = fleet.launched()
    try:
        with frozen(fleet.process):
            container.boot(fleet.launches()[0])
            api.join((container.root / "run/kubelet-options").read_text())
            # A device plugin would report the GPUs.
            node = api.send("PATCH", f"{NODES}/{NODE}/status", {"status": {"capacity": {GPU: "8"}}})
        assert node["metadata"]["labels"]["navarch.dev/instance"] == machine
        assert node["spec"]["taints"] == [{"key": TAINT, "effect": "NoSchedule"}]
        wait_for("the Pod", lambda: api.send("GET", f"{PODS}/job")["status"]["phase"] == "Running", fleet.why)
        fleet.assert_is_repairable(machine)
    finally:
        if api.containerd.exists():
            api.end()


def failure_on_lambda(programs: Programs) -> None:
    slurm, failure = scheduler_slurm.Slurm(programs), "the join script exited with status 7"
    pool, fleet = documented_pool(slurm.page, slurm.begin()) | {"ssh_keys": ["mine"]}, Fleet(programs, "lambda")
    script = f"\ufeff#!/bin/sh\r\necho {SECRET} >&2\r\nexit 7\r\n"
    slurm.submit("job")
    fleet.apply(pool, script)
    machine, container = fleet.launched()
    container.boot(fleet.launches()[0], status=7)
    for file in (container.root / "etc/navarch/join-script", container.root / "var/log/navarch-join.log"):
        assert SECRET in file.read_text() and file.stat().st_mode & 0o077 == 0, file
    fleet.shows(f"explain node {machine}", failure)
    fleet.shows("status", failure)
    assert len(fleet.launches()) == 1, fleet.why()
    fleet.apply(pool | {"scheduler": pool["scheduler"] | {"join_timeout": "5s"}}, script)
    fleet.shows(f"explain pool {POOL}", "failed soon after launch")
    fleet.shows(f"explain instance {machine}", failure)
    assert SECRET not in fleet.why() + fleet.call("events --since 0").stdout + (programs.folder / "replica.log").read_text()


def static_host(programs: Programs) -> None:
    container = Container(programs, "host")
    Path("/run/sshd").mkdir()
    host = hosts.Host(programs, "sshd", f'exec {shlex.join(container.enter)} sh -c "$SSH_ORIGINAL_COMMAND"')
    fleet = Fleet(programs, hosts.fleet(programs.folder, [host])["providers"]["own"] | {"wipe_command": "true"})
    script = """echo "$NAVARCH_NODE_ID $NAVARCH_POOL $NAVARCH_PROVIDER" >/run/joined\necho 'rm /run/joined' >>"$NAVARCH_CLAIM/stop"\n"""
    fleet.apply({"provider": "cloud", "instance_type": "h100-8x", "max_nodes": 1, "join_script_text": script})
    fleet.scale(POOL, 1)
    (machine,) = wait_for("the host", lambda: fleet.machines(POOL, "running"), fleet.why)
    assert wait_for("the script", lambda: hosts.lines(container.root / "run/joined")) == [f"{machine} {POOL} cloud"]
    fleet.scale(POOL, 0)
    wait_for("the release", lambda: fleet.machines(POOL, "terminated"), fleet.why)
    assert not [*container.root.glob("etc/navarch/join*"), *container.root.glob("run/joined")]


def held_launches(programs: Programs) -> None:
    own, other = ("h100-8x", "gb200-4x") if os.uname().machine == "x86_64" else ("gb200-4x", "h100-8x")
    fleet, pool = Fleet(programs, "aws"), {"provider": "cloud", "instance_type": own, "min_nodes": 1, "max_nodes": 1}
    for keys, remedy in (
        ({"instance_type": other}, "set `agent_package`"),
        ({"join_script_text": "true\n" * 2000}, "shorten the join script"),
        ({"user_data_text": "true\n" * 4000}, "shorten the user data"),
        ({"setup_commands": ["true"], "ssh_private_key_path": "/none"}, "needs a copy of the key"),
    ):
        assert remedy in fleet.apply(pool | keys), keys
        for line in ("status", f"explain pool {POOL}", "provider check cloud"):
            fleet.shows(line, remedy)
        assert fleet.call("provider check cloud").returncode == 1
        assert not fleet.launches()
    fleet.apply(pool | {"instance_type": "x99.unknown"})
    wait_for("the launch of an unknown architecture", fleet.launches, fleet.why)


SCENARIOS = {one.__name__: one for one in (held_launches, slurm_on_aws, kubernetes_on_gcp, failure_on_lambda, static_host)}


def main() -> None:
    if reason := cluster.missing(needs_docker=False) or scheduler_slurm.missing() or ("" if hosts.SSHD else "missing sshd"):
        print(f"SKIPPED: join scripts: {reason}")
    elif len(sys.argv) != 2:
        for name in sys.argv[1:] or SCENARIOS:
            subprocess.run([sys.executable, __file__, name], check=True)
    else:
        private_cluster.enter()
        # The folder and all processes disappear with the namespaces.
        programs = Programs(Path("/var/lib/join"))
        programs.folder.mkdir()
        with programs.logs_on_failure("*.log", "slurm/*.log"):
            SCENARIOS[sys.argv[1]](programs)
        print(f"{sys.argv[1].replace('_', ' ')}: ok", flush=True)


if __name__ == "__main__":
    main()
