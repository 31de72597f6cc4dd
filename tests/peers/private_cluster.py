"""A single-node Kubernetes cluster in private namespaces, with DNS, volumes, an audit log and GKE's quota rule.

Its process 1 stands in for systemd: it only counts the requests to reboot. A Pod with `hostPID` can reach no other process 1.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import threading
import uuid
from pathlib import Path
from typing import Any

import name_server
from programs import PROGRAM, Programs, kill, wait_for

from cluster import ADMIN, GATEWAY, HOME, IMAGE, PAUSE, ROOT, Cluster, run

NAMESPACES = ("pid", "net", "mnt", "uts", "ipc")
UNSHARE = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--net", "--uts", "--ipc"]
OUTSIDE = "NAVARCH_TEST_OUTER_NAMESPACES"
REBOOTS, BOOT_ID = Path("/run/reboots"), Path("/run/boot_id")
API_ADDRESS = "10.214.0.1"
# The kubelet sets these for the whole machine (`setupKernelTunables`), so it gets copies.
TUNABLES = ("vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops", "kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes")
# The Pod garbage collector is left out, because the replicas must survive the deletion of the only Node.
CONTROLLERS = "daemonset,statefulset,job,endpointslice,serviceaccount,root-ca-cert-publisher,resourcequota,persistentvolume-binder,garbagecollector"


def namespaces(process: int | str) -> set[str]:
    return {os.readlink(f"/proc/{process}/ns/{kind}") for kind in NAMESPACES}


def require_private(*processes: int | str) -> None:
    """Exits unless process 1 is this script, and it and `processes` share no namespace with the script's caller."""
    outer, own = set(os.environ[OUTSIDE].split()), namespaces("self")
    is_script = Path("/proc/1/cmdline").read_bytes() == Path("/proc/self/cmdline").read_bytes()
    if len(outer) != len(NAMESPACES) or outer & own or not is_script or any(namespaces(one) != own for one in (1, *processes)):
        raise SystemExit("FAILED: the test is not in private namespaces")


def enter() -> None:
    """Runs this script again in new namespaces, and returns only in the child of their process 1."""
    if os.getpid() != 1 or OUTSIDE not in os.environ:
        os.execvpe(UNSHARE[0], [*UNSHARE, sys.executable, *sys.argv], os.environ | {OUTSIDE: " ".join(namespaces("self"))})
    require_private()
    # The kubelet and containerd have fixed paths in these directories.
    for folder in ("/run", "/var/lib", "/var/log"):
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", folder)
    run("mount", "--make-rshared", "/")
    for name in TUNABLES:
        cover(f"/proc/sys/{name}", "0")
    cover("/proc/sys/kernel/random/boot_id", str(uuid.uuid4()))
    cover("/etc/resolv.conf", f"nameserver {GATEWAY}\n")
    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", API_ADDRESS, "dev", "lo")
    REBOOTS.touch()
    if not (child := os.fork()):
        return
    signal.signal(39, lambda *_: REBOOTS.write_text(REBOOTS.read_text() + "x"))
    Path("/proc/self/comm").write_text("systemd")
    while (ended := os.wait())[0] != child:
        pass
    os._exit(1 if ended[1] else 0)


def cover(path: str, text: str) -> None:
    """Replaces a file in this mount namespace with one of the same name in /run."""
    file, target = Path("/run", Path(path).name), Path(path).resolve()
    file.write_text(text)
    if target.is_relative_to("/run"):
        target.parent.mkdir(parents=True, exist_ok=True)
        target.touch()
    run("mount", "--bind", str(file), path)


def archive(files: dict[str, bytes]) -> bytes:
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
    return output.getvalue()


class PrivateCluster(Cluster):
    snapshotter = "overlayfs"

    def __init__(self, programs: Programs) -> None:
        super().__init__(programs)
        self.port, self.url = 443, f"https://{GATEWAY}"
        self.ctr = ["ctr", "--address", str(self.containerd), "--namespace", "k8s.io"]

    def begin(self) -> None:
        require_private()
        self.network()
        self.api_server("--bind-address=0.0.0.0", f"--advertise-address={GATEWAY}", "--allow-privileged", *self.policies())
        self.admin_file = self.kubeconfig("admin", ADMIN)
        common = [f"--kubeconfig={self.admin_file}", "--secure-port=0", "--leader-elect=false"]
        self.start("kube-scheduler", *common)
        self.start("kube-controller-manager", *common, f"--root-ca-file={self.ca_file}", f"--controllers={CONTROLLERS}", "--flex-volume-plugin-dir=/var/lib/volume-plugins")
        threading.Thread(target=name_server.serve, args=(GATEWAY, self.addresses), daemon=True).start()
        self.node(
            clusterDNS=[GATEWAY], clusterDomain="cluster.local", volumePluginDir="/var/lib/volume-plugins",
            makeIPTablesUtilChains=False, nodeStatusUpdateFrequency="2s",
            featureGates={"KubeletCrashLoopBackOffMax": True}, crashLoopBackOff={"maxContainerRestartPeriod": "2s"},
        )
        self.kubelet = self.programs.started[-1]
        # No Pod exists yet. For those that follow, "the host" is the namespaces of containerd.
        require_private(*(one.pid for one in self.programs.started))
        anywhere = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}}
        for number in range(3):
            (path := self.folder / f"disk-{number}").mkdir()
            spec = {"capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": str(path)}, "nodeAffinity": anywhere}
            self.send("POST", "/api/v1/persistentvolumes", {"metadata": {"name": path.name}, "spec": spec})

    def policies(self) -> list[str]:
        critical = {"scopeName": "PriorityClass", "operator": "In", "values": ["system-node-critical", "system-cluster-critical"]}
        version = {"apiVersion": "apiserver.config.k8s.io/v1"}
        quota = {**version, "kind": "ResourceQuotaConfiguration", "limitedResources": [{"resource": "pods", "matchScopes": [critical]}]}
        rule = {"level": "Metadata", "userGroups": ["system:serviceaccounts"], "omitStages": ["RequestReceived"]}
        files = {
            "admission-control-config-file": {**version, "kind": "AdmissionConfiguration", "plugins": [{"name": "ResourceQuota", "configuration": quota}]},
            "audit-policy-file": {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]},
        }
        for name, content in files.items():
            (self.folder / name).write_text(json.dumps(content))
        flags = [f"--audit-log-path={self.folder}/audit", "--disable-admission-plugins=TaintNodesByCondition"]
        return flags + [f"--{name}={self.folder / name}" for name in files]

    def audit(self) -> list[tuple[str, str, int]]:
        """Returns the verb, the resource and the status of every request of a service account, allowed or not."""
        events = map(json.loads, (self.folder / "audit").read_text().split("\n")[:-1])
        return [(one["verb"], one.get("objectRef", {}).get("resource", ""), one["responseStatus"]["code"]) for one in events]

    def images(self) -> None:
        """Imports what deploy/Dockerfile would build, without Docker."""
        run(str(ROOT / "deploy/image.sh"), "--binary", PROGRAM, "--context", str(self.folder / "image"))
        lines = dict(re.findall(r"^([A-Z]+) (.*)", (ROOT / "deploy/Dockerfile").read_text(), re.MULTILINE))
        config = {"Entrypoint": json.loads(lines["ENTRYPOINT"]), "Env": [lines["ENV"]], "User": lines["USER"], "WorkingDir": lines["WORKDIR"]}
        self.import_image(IMAGE, (self.folder / "image/rootfs.tar").read_bytes(), config)
        self.import_pause_image()
        shutil.rmtree(self.folder / "image")

    def import_pause_image(self) -> None:
        self.import_image(PAUSE, archive({"busybox": (HOME / "bin/busybox").read_bytes()}), {"Entrypoint": ["/busybox", "sleep", "1000000"]})

    def import_image(self, name: str, layer: bytes, config: dict[str, Any]) -> None:
        layers = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}
        image = {"os": "linux", "architecture": "arm64" if os.uname().machine == "aarch64" else "amd64", "config": config, "rootfs": layers}
        manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
        files = {"layer.tar": layer, "config.json": json.dumps(image).encode(), "manifest.json": json.dumps(manifest).encode()}
        run(*self.ctr, "images", "import", "-", input=archive(files))

    def addresses(self, labels: list[str]) -> list[str]:
        """Resolves the Pods of headless Services from their EndpointSlices."""
        if labels[3:] not in (["svc"], ["svc", "cluster", "local"]):
            return []
        host, service, namespace = labels[:3]
        path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices?labelSelector=kubernetes.io/service-name={service}&resourceVersion=0"
        endpoints = [one for part in (self.send("GET", path) or {}).get("items", []) for one in part["endpoints"] or []]
        return [one["addresses"][0] for one in endpoints if one.get("hostname") == host and one["conditions"]["ready"]]

    def kill_container(self, pod: dict[str, Any]) -> None:
        run(*self.ctr, "tasks", "kill", "--signal", "KILL", pod["status"]["containerStatuses"][0]["containerID"].split("/")[-1])

    def start_kubelet_again(self) -> None:
        self.kubelet = self.programs.start("kubelet", self.kubelet.args)

    def end(self) -> None:
        """Deletes the containers, because their control groups would outlive the namespaces."""
        if hasattr(self, "kubelet"):
            kill(self.kubelet)

            def is_empty() -> bool:
                tasks = subprocess.run([*self.ctr, "tasks", "list", "--quiet"], capture_output=True, text=True, check=True).stdout.split()
                subprocess.run([*self.ctr, "tasks", "delete", "--force", *tasks], capture_output=True, check=False)
                return not tasks

            wait_for("the end of all containers", is_empty)
