"""Installs the Helm chart in a real single-node cluster, with only the chart's permissions, and breaks the node's GPUs.

NVML, nvidia-smi, the device plugin, the GPU Operator, Karpenter and systemd are stand-ins. Requires root and containerd.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/existing_kubernetes.py [PART...]
"""

from __future__ import annotations

import base64
import json
import os
import shutil
import subprocess
import sys
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import helm
import private_cluster
import programs
from helm import Tree
from private_cluster import BOOT_ID, REBOOTS, PrivateCluster
from programs import PROGRAM, Programs, wait_for

from cluster import IMAGE, NODE, PAUSE, ROOT, missing, run

HERE = Path(__file__).resolve().parent
GPUS, DRIVER, DRIVER_READY = Path("/run/gpus"), Path("/run/nvidia/driver"), Path("/run/nvidia/validations/.driver-ctr-ready")
STATE, IS_OPEN, RESETS = GPUS / "state", GPUS / "state.open", GPUS / "resets"
OWN, NODE_PATH, JOBS = "/api/v1/namespaces/navarch", f"/api/v1/nodes/{NODE}", "/apis/batch/v1/namespaces/default/jobs"
PLUGIN, CLIENT = "nvidia.com/gpu.deploy.device-plugin", "nvidia.com/gpu.deploy.client"
AS_LAUNCHED = {"labels": {"nvidia.com/gpu.present": "true", PLUGIN: "true"}, "finalizers": ["karpenter.sh/termination"]}
XID = "xid 2 95\n"
# Apart from the image and the owner, these values only fit the release onto one small node and shorten the waits.
VALUES = {
    "image": dict(zip(("repository", "tag"), IMAGE.split(":"), strict=True)),
    "separateNodes": False, "tolerations": [{"operator": "Exists"}], "resources": {"requests": {"cpu": "300m", "memory": "100Mi"}},
    "agent": {"kernelLog": "/run/gpus/kmsg", "sysDir": "/run/gpus/sys", "extraArgs": ["--proc-dir=/run/host/proc"]},
    "config": {
        "cluster": {"timings": {"heartbeat": "400ms", "election_min": "1s", "election_max": "2s"}},
        "server": {"heartbeat_interval": "2s", "heartbeat_timeout": "30s", "health_check_interval": "2s"},
        "pools": {"gpus": {"external": {"replace": "karpenter"}}},
    },
}


def build_driver(folder: Path) -> None:
    for name in ("usr/lib64", "usr/bin"):
        (folder / name).mkdir(parents=True)
    compiler = ["cc", "-Wall", "-Werror", str(HERE / "nvidia_smi.c"), "-o"]
    library = ["-DLIBRARY", "-shared", "-fPIC", "-Wl,-soname,libnvidia-ml.so.1", str(ROOT / "tests/group/nvml/library.c")]
    run(*compiler, str(folder / "usr/lib64/libnvidia-ml.so.1"), *library)
    run(*compiler, str(folder / "usr/bin/nvidia-smi"), "-ldl")


class Site:
    """The cluster with its GPU node, and the release."""

    def __init__(self, cluster: PrivateCluster, helm_program: Path) -> None:
        self.cluster, self.send, self.folder, self.helm_program = cluster, cluster.send, cluster.folder, helm_program
        self.mode = ""
        self.environment: dict[str, str] = {}

    def add_gpus(self) -> None:
        for folder in (GPUS / "sys", DRIVER, DRIVER_READY.parent):
            folder.mkdir(parents=True)
        for file in (STATE, RESETS, GPUS / "kmsg"):
            file.touch()
        run("mount", "-t", "tmpfs", "tmpfs", "/sys/bus")
        for gpu in range(3):
            (device := Path(f"/sys/bus/pci/devices/0000:1{gpu}:00.0")).mkdir(parents=True)
            (device / "vendor").write_text("0x10de\n")
            (device / "class").write_text("0x030200\n")
        build_driver(self.folder / "driver")
        self.start_driver()
        self.send("PATCH", NODE_PATH, {"metadata": AS_LAUNCHED})
        # Like the GPU Operator's DaemonSet, this one does not tolerate Navarch's taint.
        spec = self.pod_spec("chroot", "/host", sys.executable, str(HERE / "device_plugin.py")) | {"nodeSelector": {PLUGIN: "true"}}
        labels = {"app": "nvidia-device-plugin-daemonset"}
        daemons = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}}
        self.send("POST", "/apis/apps/v1/namespaces/kube-system/daemonsets", {"metadata": {"name": labels["app"]}, "spec": daemons})
        self.finish(self.start_job())
        self.untouched = self.marks()

    def start_driver(self) -> None:
        run("mount", "--bind", str(self.folder / "driver"), str(DRIVER))
        DRIVER_READY.touch()

    @staticmethod
    def pod_spec(*command: str, **more: Any) -> Tree:
        mount = {"name": "host", "mountPath": "/host", "mountPropagation": "HostToContainer"}
        container = {"name": "main", "image": PAUSE, "command": ["/busybox", *command], "volumeMounts": [mount], **more}
        return {"containers": [container], "volumes": [{"name": "host", "hostPath": {"path": "/"}}], "terminationGracePeriodSeconds": 5}

    def start_job(self) -> str:
        """Starts a Job that uses all GPUs until `finish` is called, and returns its name."""
        name = f"job-{uuid.uuid4().hex[:6]}"
        script = f": >/host/run/{name}; while [ -e /host/run/{name} ]; do /busybox sleep 0.5; done"
        spec = self.pod_spec("sh", "-c", script, resources={"limits": {"nvidia.com/gpu": 3}}) | {"restartPolicy": "Never"}
        self.send("POST", JOBS, {"metadata": {"name": name}, "spec": {"backoffLimit": 0, "template": {"spec": spec}}})
        self.wait("a running Job", Path("/run", name).exists)
        return name

    def finish(self, job: str) -> None:
        Path("/run", job).unlink()
        self.wait("the Job's success", lambda: self.send("GET", f"{JOBS}/{job}")["status"].get("succeeded"))

    def helm(self, *arguments: str, fails: bool = False) -> str:
        command = [str(self.helm_program), "--namespace=navarch", f"--kubeconfig={self.cluster.admin_file}", *arguments]
        return helm.run(*command, stdin=json.dumps(VALUES), env={"HOME": str(self.folder)}, fails=fails, limit=600)

    def upgrade(self, *arguments: str, fails: bool = False) -> str:
        return self.helm("upgrade", "navarch", helm.CHART, "--reuse-values", "--wait", *arguments, fails=fails)

    def use(self, mode: str) -> None:
        """Installs the chart in this mode, or upgrades it."""
        private_cluster.require_private()
        if not self.mode:
            chosen = [] if mode == "observe" else [f"--set=mode={mode}"]
            self.helm("install", "navarch", helm.CHART, "--create-namespace", "--values=-", *chosen)
            self.wait("the replicas", lambda: self.send("GET", "/apis/apps/v1/namespaces/navarch/statefulsets/navarch")["status"].get("readyReplicas") == 3)
            secrets = self.secrets()
            (self.folder / "ca.pem").write_bytes(base64.b64decode(secrets["agent"]["ca.pem"]))
            servers = ",".join(f"https://navarch-{one}.navarch-peers.navarch.svc:50051" for one in range(3))
            self.environment = {"NAVARCH_SERVER": servers, "NAVARCH_AUTH_TOKEN": base64.b64decode(secrets["tokens"]["NAVARCH_AUTH_TOKEN"]).decode()}
        elif mode != self.mode:
            self.upgrade(f"--set=mode={mode}")
        self.mode = mode
        assert self.query("pool get gpus")["mode"] == mode

    def secrets(self) -> Tree:
        return {name: self.send("GET", f"{OWN}/secrets/navarch-{name}")["data"] for name in ("tls", "tokens", "agent")}

    def pods(self, name: str) -> list[Tree]:
        return self.send("GET", f"{OWN}/pods?labelSelector=app.kubernetes.io/name={name}")["items"]

    def cli(self, line: str) -> subprocess.CompletedProcess[str]:
        command = [PROGRAM, f"--ca-file={self.folder}/ca.pem", "--timeout=30s", *line.split()]
        return subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)

    def query(self, line: str) -> Any:
        return json.loads(self.cli(f"{line} -o json").stdout or "{}")

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        return wait_for(what, lambda: condition() or time.sleep(0.5))

    def wait_for_service(self) -> None:
        def is_active() -> bool:
            node = self.query(f"get {NODE}")
            return (node.get("state"), node.get("health_status"), len(node.get("gpus", []))) == ("active", "HEALTH_STATUS_HEALTHY", 3)

        self.wait("a healthy node", is_active)
        self.wait("a Node without a trace of Navarch", lambda: self.marks() == self.untouched)

    def wait_for_step(self, name: str) -> None:
        def running() -> list[str]:
            return [step["name"] for one in self.query("operation list") for step in one["steps"] if step["state"] == "running"]

        self.wait(f"the step {name}", lambda: name in running())

    def marks(self) -> Tree:
        node = self.send("GET", NODE_PATH)
        conditions = sorted(one["type"] for one in node["status"]["conditions"])
        return {"labels": node["metadata"]["labels"], "annotations": node["metadata"].get("annotations"), "conditions": conditions, **node["spec"]}

    def kill_leader(self) -> None:
        def healthy_leader() -> Tree | None:
            leader = self.query("status").get("leader")
            ready = {one["metadata"]["name"]: one for one in self.pods("navarch") if one["status"]["containerStatuses"][0]["ready"]}
            return ready.get(leader) if len(ready) == 3 else None

        before = self.restarts()
        self.cluster.kill_container(self.wait("three replicas with a leader", healthy_leader))
        self.wait("the killed replica", lambda: self.restarts() > before)
        self.wait("a new leader", healthy_leader)

    def restarts(self) -> int:
        return sum(one["status"]["containerStatuses"][0]["restartCount"] for one in self.pods("navarch"))

    def describe(self) -> str:
        events = [f"{one['involvedObject']['name']}: {one['message']}" for one in self.send("GET", "/api/v1/events?fieldSelector=type=Warning")["items"]]
        shown = [self.cli(line).stdout for line in ("status", f"explain node {NODE}", "operation list --all", "events") if self.environment]
        return "\n".join([*events[-20:], json.dumps(self.send("GET", NODE_PATH) and self.marks()), *shown])


def observe(site: Site) -> None:
    """By default, an XID is reported, and Navarch does not even attempt a write."""
    site.use("observe")
    site.wait_for_service()
    assert not site.pods("navarch-agent")[0]["spec"].get("hostPID")
    job = site.start_job()
    STATE.write_text(XID)
    site.wait("the XID", lambda: "XID 95" in site.cli(f"explain node {NODE}").stdout)
    site.kill_leader()
    # This is longer than `fatal_deadline`, after which a repair would end the Job.
    time.sleep(35)
    site.finish(job)
    assert [step["name"] for one in site.query("operation list") for step in one["steps"]] == ["drain", "reset-gpu", "verify"]
    requests = site.cluster.audit()
    assert {("watch", "nodes", 200), ("watch", "pods", 200)} <= set(requests), requests
    assert [one for one in requests if one[0] not in ("get", "list", "watch")] == [("create", "secrets", 201)] * 3, requests
    assert site.marks() == site.untouched and not RESETS.read_text()


def cordon(site: Site) -> None:
    """An upgrade changes the mode without restarting a replica. Going back to observe removes the taint."""
    site.use(site.mode or "cordon")
    before = site.secrets(), [one["metadata"]["uid"] for one in site.pods("navarch")]
    assert "navarch-validate" in site.upgrade("--set=config.server.misspelled=1", fails=True)
    site.use("cordon")
    STATE.write_text(XID)
    site.wait("the taint and the condition", lambda: "taints" in site.marks() and "NavarchHealthy" in site.marks()["conditions"])
    site.use("observe")
    site.wait("a Node without a trace of Navarch", lambda: site.marks() == site.untouched)
    assert before == (site.secrets(), [one["metadata"]["uid"] for one in site.pods("navarch")]) and not RESETS.read_text()


def repair(site: Site) -> None:
    """An XID leads to one reset, after which a Job gets all GPUs."""
    site.use(site.mode or "repair")
    if not STATE.read_text():
        site.wait_for_service()
        STATE.write_text(XID)
    if site.mode != "repair":
        # In a large cluster, the pool has its new mode long before the last agent does.
        site.upgrade("--set=rbac.scheduler=true")
        (file := site.folder / "fleet.yaml").write_text(site.send("GET", f"{OWN}/configmaps/navarch")["data"]["fleet.yaml"].replace(site.mode, "repair"))
        site.cli(f"apply {file}").check_returncode()
        site.wait("the old agent's refusal", lambda: "are allowed on this node" in json.dumps(site.query(f"command list {NODE}")))
        site.upgrade("--set=mode=repair,rbac.scheduler=false")
        site.mode = "repair"
    site.wait("the reset", RESETS.read_text)
    site.wait_for_step("verify")
    site.kill_leader()
    site.wait_for_service()
    site.finish(site.start_job())
    assert (RESETS.read_text(), REBOOTS.read_text()) == ("x", "")


def driver(site: Site) -> None:
    """The agent releases the driver for an upgrade, with and without the GPU Operator's label for clients."""
    site.use("repair")
    site.wait_for_service()
    operations = len(site.query("operation list --all"))

    def label(name: str, value: str | None) -> None:
        site.send("PATCH", NODE_PATH, {"metadata": {"labels": {name: value}}})

    assert IS_OPEN.exists()
    DRIVER_READY.unlink()
    site.wait("the release of the driver", lambda: not IS_OPEN.exists())
    site.wait("a warning instead of a fault", lambda: site.query(f"get {NODE}").get("state") == "degraded")
    label("nvidia.com/gpu-driver-upgrade-state", "pod-restart-required")
    label(CLIENT, "paused-for-driver-upgrade")
    site.wait("the end of the agent", lambda: not site.pods("navarch-agent"))
    run("umount", str(DRIVER))
    label(CLIENT, "true")
    site.wait("the agent", lambda: [one for one in site.pods("navarch-agent") if one["status"]["phase"] == "Running"])
    assert "taints" not in site.marks()
    site.start_driver()
    site.wait("the new driver", IS_OPEN.exists)
    label(CLIENT, None)
    label("nvidia.com/gpu-driver-upgrade-state", None)
    site.wait_for_service()
    assert len(site.query("operation list --all")) == operations


def hand_over(site: Site) -> None:
    """A fault that stays gets one reset, one reboot and one hand-over, although the leader is killed in each step."""
    site.use("repair")
    site.wait_for_service()
    RESETS.write_text("")
    for name in ("broken", "slow"):
        (GPUS / name).touch()
    # A process on another GPU keeps the drain from ending.
    STATE.write_text("busy 0 1\n")
    job = site.start_job()
    STATE.write_text("busy 0 1\nrecovery 1 1\n")
    site.wait_for_step("drain")
    site.kill_leader()
    STATE.write_text("recovery 1 1\n")
    Path("/run", job).unlink()
    site.wait("the reset", RESETS.read_text)
    site.kill_leader()
    assert site.marks()["annotations"]["karpenter.sh/do-not-disrupt"] == "true"
    (GPUS / "slow").unlink()
    site.wait("the end of the reset", IS_OPEN.exists)
    site.kill_leader()
    site.wait("the wait for the replicas", lambda: "needed for Navarch's majority" in json.dumps(site.query("operation list")))
    assert not REBOOTS.read_text()
    show_replicas = hide_replicas(site)
    site.wait("the signal to systemd", REBOOTS.read_text)
    site.kill_leader()
    allow_deletion = deny_deletion(site)
    BOOT_ID.write_text(str(uuid.uuid4()))
    site.cluster.kill_container(site.pods("navarch-agent")[0])
    site.wait("the first attempt to hand over", lambda: ("delete", "nodes", 422) in site.cluster.audit())
    site.kill_leader()
    allow_deletion()
    site.wait_for_step("await-owner")
    site.kill_leader()
    assert site.send("GET", NODE_PATH)["metadata"]["deletionTimestamp"]
    show_replicas()
    replace_machine(site)
    site.wait_for_service()
    site.finish(site.start_job())
    deletions = [code for verb, resource, code in site.cluster.audit() if (verb, resource) == ("delete", "nodes") and code != 422]
    assert (RESETS.read_text(), REBOOTS.read_text(), deletions, site.query("operation list")) == ("x", "x", [200], [])


def hide_replicas(site: Site) -> Callable[[], None]:
    """The cluster's only node runs all replicas. Under another owner, Navarch does not recognize their Pods, as if they ran elsewhere."""
    owners = {one["metadata"]["name"]: one["metadata"]["ownerReferences"] for one in site.pods("navarch")}
    uid = site.send("POST", f"{OWN}/configmaps", {"metadata": {"name": "elsewhere"}})["metadata"]["uid"]
    disposable = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "true"}

    def assign(references: Any) -> None:
        for name, own in owners.items():
            site.send("PATCH", f"{OWN}/pods/{name}", {"metadata": {"ownerReferences": references or own, "annotations": disposable}})

    assign([{"apiVersion": "v1", "kind": "ConfigMap", "name": "elsewhere", "uid": uid, "controller": True}])
    return lambda: assign(None)


def deny_deletion(site: Site) -> Callable[[], Any]:
    """Keeps the operation in the step `hand-over` until the returned function is called."""
    path, metadata = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic", {"metadata": {"name": "keep"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["nodes"]}
    site.send("POST", f"{path}ies", {**metadata, "spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]}})
    site.send("POST", f"{path}ybindings", {**metadata, "spec": {"policyName": "keep", "validationActions": ["Deny"]}})

    def is_denied() -> bool:
        try:
            site.send("DELETE", f"{NODE_PATH}?dryRun=All")
        except OSError:
            return True
        return False

    site.wait("the admission policy", is_denied)
    return lambda: site.send("DELETE", f"{path}ybindings/keep")


def replace_machine(site: Site) -> None:
    """Plays the owner. The new machine has the same name, good GPUs and an empty disk."""
    site.send("PATCH", NODE_PATH, {"metadata": {"labels": dict.fromkeys(AS_LAUNCHED["labels"])}})
    site.wait("the end of the agent", lambda: not site.pods("navarch-agent"))
    programs.kill(site.cluster.kubelet)
    site.send("PATCH", NODE_PATH, {"metadata": {"finalizers": None}})
    shutil.rmtree("/var/lib/navarch-agent")
    (GPUS / "broken").unlink()
    STATE.write_text("machine 0 1\n")
    BOOT_ID.write_text(str(uuid.uuid4()))
    site.cluster.start_kubelet_again()
    site.wait("the new Node", lambda: site.send("PATCH", NODE_PATH, {"metadata": AS_LAUNCHED}))


def remove(site: Site) -> None:
    """The README's steps leave only Secrets and volumes. A new installation uses them, and applies its own mode."""
    site.use("repair")
    site.wait_for_service()
    site.cli(f"cordon {NODE} --reason test").check_returncode()
    site.wait("the taint", lambda: "taints" in site.marks())
    secrets = site.secrets()
    site.use("observe")
    site.cli(f"uncordon {NODE}").check_returncode()
    site.wait("a Node without a trace of Navarch", lambda: site.marks() == site.untouched)
    site.helm("uninstall", "navarch", "--wait")
    site.wait("the end of all Pods", lambda: not site.send("GET", f"{OWN}/pods")["items"])
    for kind in ("clusterroles", "clusterrolebindings", "roles", "rolebindings"):
        assert "navarch" not in json.dumps(site.send("GET", f"/apis/rbac.authorization.k8s.io/v1/{kind}")), kind
    site.mode = ""
    site.use("cordon")
    site.wait_for_service()
    assert site.secrets() == secrets and len(site.query("config history")) > 2


def check_reboot_refusal() -> None:
    """In a nested PID namespace, process 1 is a shell."""
    script = 'trap "exit 9" 39; "$0" agent repair reboot; exit $?'
    done = subprocess.run([*private_cluster.UNSHARE, "sh", "-c", script, PROGRAM], capture_output=True, text=True, check=False)
    assert done.returncode == 78 and '"sh", not systemd' in done.stderr and not REBOOTS.read_text(), done


PARTS = {part.__name__: part for part in (observe, cordon, repair, driver, hand_over, remove)}


def main() -> None:
    names = sys.argv[1:] or list(PARTS)
    if set(names) - set(PARTS):
        raise SystemExit(f"the parts are: {' '.join(PARTS)}")
    reason = missing(needs_docker=False)
    if not reason and subprocess.run([*private_cluster.UNSHARE, "true"], check=False).returncode:
        reason = "this machine allows no namespaces"
    if reason or not (helm_program := helm.install()):
        print(f"SKIPPED: the Helm chart in a real cluster: {reason or 'cannot install Helm'}")
        return
    private_cluster.enter()
    check_reboot_refusal()
    programs.LIMIT = 240
    os.mkdir(folder := Path("/var/lib/cluster"))
    site = Site(PrivateCluster(Programs(folder)), helm_program)
    try:
        with site.cluster.programs.logs_on_failure("kubelet.log", "pod-logs/*/*/*.log"):
            site.cluster.begin()
            site.add_gpus()
            for name in filter(names.__contains__, PARTS):
                PARTS[name](site)
                assert not (denied := [one for one in site.cluster.audit() if one[2] == 403]), denied
                print(f"{name}: ok", flush=True)
    except BaseException:
        print(site.describe(), file=sys.stderr)
        raise
    finally:
        site.cluster.end()


if __name__ == "__main__":
    main()
