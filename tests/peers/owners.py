"""Tests hand-overs, removed Nodes, driver upgrades and Events on a real API server, with the permissions of the manifest.

The test acts as the kubelets, Karpenter, HyperPod, GKE and the GPU Operator. moto is the Auto Scaling group.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/owners.py [CHECK...]
"""

from __future__ import annotations

import contextlib
import http.server
import json
import pathlib
import shutil
import subprocess
import sys
import threading
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import boto3
from programs import PROGRAM, SECRET, Programs, free_port, is_open, kill, wait_for
from scheduler_kubernetes import (
    GPU,
    NODES,
    RBAC,
    TAINT,
    ControlPlane,
    manifest,
    missing,
)

from cluster import ADMIN

FINALIZER = "karpenter.sh/termination"
DO_NOT_DISRUPT, NO_SCALE_DOWN = "karpenter.sh/do-not-disrupt", "cluster-autoscaler.kubernetes.io/scale-down-disabled"
GKE_FAULT, GKE_STATUS = "cloud.google.com/fault-behavior", "cloud.google.com/report-and-replace-status"
HYPERPOD = "sagemaker.amazonaws.com/node-health-status"
UPGRADE, CLIENT = "nvidia.com/gpu-driver-upgrade-state", "nvidia.com/gpu.deploy.client"
AUDIT_POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{
    "level": "Request", "users": ["system:serviceaccount:default:navarch-scheduler"], "verbs": ["patch", "delete"], "omitStages": ["RequestReceived"],
}]}


class Bed:
    """An API server, one replica, and an agent for each Node."""

    def __init__(self, programs: Programs) -> None:
        self.programs, self.folder, self.api = programs, programs.folder, ControlPlane(programs)
        (self.folder / "policy.json").write_text(json.dumps(AUDIT_POLICY))
        kubeconfig = self.api.serve(f"--audit-policy-file={self.folder}/policy.json", f"--audit-log-path={self.folder}/audit.json")
        self.address, self.moto = f"127.0.0.1:{free_port()}", free_port()
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        self.config: dict[str, Any] = {
            "server": {
                "address": self.address, "heartbeat_interval": "1s", "heartbeat_timeout": "8s", "health_check_interval": "1s",
                "notifier": {"type": "kubernetes", "kubernetes": {"kubeconfig": str(kubeconfig)}}, "standalone_repair": ["reboot"],
            },
            "cluster": {"replica": "r1", "peer_address": f"127.0.0.1:{free_port()}", "data_dir": "data"},
            "pools": {},
        }
        self.start_replica("--bootstrap")
        self.join("healthy")

    def file(self) -> str:
        (self.folder / "navarch.yaml").write_text(json.dumps(self.config))
        return str(self.folder / "navarch.yaml")

    def start_replica(self, *flags: str) -> None:
        aws = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.moto}"}
        environment = aws | {"HOME": str(self.folder), "NAVARCH_CRASH_POINTS": str(self.folder), "OWNER_TOKEN": SECRET}
        self.replica = self.programs.spawn("replica", [PROGRAM, "server", "--config", self.file(), *flags], environment)
        wait_for("the replica", lambda: "fleet-spec-applied" in self.text("events --since 0"))

    @contextlib.contextmanager
    def leader_killed(self, moment: str, trigger: Callable[[], object]) -> Iterator[None]:
        """Runs the block while the leader is down. It dies just before or after the request that `trigger` causes."""
        (self.folder / f"hand-overs.request.{moment}.armed").touch()
        trigger()
        self.wait("the leader's crash", lambda: self.replica.poll() is not None)
        yield
        self.start_replica()

    def call(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([PROGRAM, "--server", self.address, *line.split()], capture_output=True, text=True, check=False)

    def text(self, line: str) -> str:
        return " ".join(self.call(line).stdout.split())

    def run(self, line: str) -> str:
        done = self.call(line)
        assert done.returncode == 0, f"navarch {line}: {done.stdout}{done.stderr}"
        return done.stdout

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        return wait_for(what, condition, lambda: "\n".join(self.call(one).stdout[-4000:] for one in ("status", "operation list", "events --since 0")))

    def shows(self, line: str, text: str) -> None:
        self.wait(f"{text!r} in `{line}`", lambda: text in self.text(line))

    def add_pool(self, name: str, **external: Any) -> None:
        self.config["pools"][name] = {"mode": "repair", "external": external, "health": {"repair": ["replace"], "unhealthy_after": 1}}
        self.run(f"apply -f {self.file()}")

    def join(self, name: str, provider_id: str = "", **metadata: Any) -> None:
        """Adds a machine. It is in the pool of the same name, if there is one."""
        resources = {"cpu": "8", "pods": "110", GPU: "8"}
        status = {"capacity": resources, "allocatable": resources, "conditions": [{"type": "Ready", "status": "True"}]}
        self.api.send("POST", NODES, {"metadata": {"name": name, **metadata}, "spec": {"providerID": provider_id}, "status": status})
        self.patch(name, {"taints": []})
        self.boot(name)
        self.wait(f"the agent of {name}", lambda: name in self.nodes())

    def boot(self, name: str) -> None:
        if name in self.agents:
            kill(self.agents[name])
        home = self.folder / name
        (home / "sys/kernel/random").mkdir(parents=True, exist_ok=True)
        (home / "sys/kernel/random/boot_id").write_text(str(uuid.uuid4()))
        (home / "kmsg").write_text("")
        flags = f"--node-id {name} --fake-gpus 8 --kmsg {home}/kmsg --proc-dir {home} --state-dir {home}/state".split()
        flags += ["--pool", name] if name in self.config["pools"] else ["--diagnostic", f"reboot=/usr/bin/touch {home}/rebooted"]
        self.agents[name] = self.programs.start(f"agent-{name}", [PROGRAM, "agent", "--server", self.address, *flags])

    def fail(self, name: str) -> None:
        with (self.folder / name / "kmsg").open("a") as log:
            log.write("NVRM: Xid (PCI:0000:02:00): 79, pid=4242, name=python, GPU has fallen off the bus.\n")

    def remove(self, name: str) -> None:
        kill(self.agents.pop(name))
        shutil.rmtree(self.folder / name)
        self.patch(name, finalizers=[])
        self.api.send("DELETE", f"{NODES}/{name}")

    def patch(self, name: str, spec: dict[str, Any] | None = None, **metadata: Any) -> None:
        self.api.send("PATCH", f"{NODES}/{name}", {"metadata": metadata, "spec": spec or {}})

    def nodes(self) -> set[str]:
        return set(self.run("-o name list").split())

    def marks(self, name: str) -> dict[str, str]:
        """Returns a Node's labels, annotations, taints and conditions, except `Ready`."""
        node = self.api.send("GET", f"{NODES}/{name}")
        taints = {one["key"]: one["effect"] for one in node["spec"].get("taints", [])}
        conditions = {one["type"]: one["status"] for one in node["status"]["conditions"] if one["type"] != "Ready"}
        return node["metadata"].get("labels", {}) | node["metadata"].get("annotations", {}) | taints | conditions

    def ends_with(self, name: str, marks: dict[str, str]) -> None:
        self.wait(f"{name} to have only {marks}", lambda: self.marks(name) == marks)
        assert self.operations(name)[-1]["state"] == "succeeded", self.operations(name)

    def operations(self, name: str) -> list[dict[str, Any]]:
        listed = json.loads(self.run("-o json operation list --all"))
        return sorted((one for one in listed if one["node_id"] == name), key=lambda one: int(one["id"][3:]))

    def awaits_owner(self, name: str) -> None:
        self.wait(f"the hand-over of {name}", lambda: any(one.get("step") == "await-owner" for one in self.operations(name)))
        self.wait("the end of the protection", lambda: DO_NOT_DISRUPT not in self.marks(name))

    def writes(self, name: str, verb: str) -> list[Any]:
        """Returns the bodies of Navarch's successful requests for a Node, from the audit log."""
        entries = map(json.loads, (self.folder / "audit.json").read_text().split("\n")[:-1])
        own = (one for one in entries if (one["objectRef"]["name"], one["verb"]) == (name, verb))
        return [one["requestObject"] for one in own if one["responseStatus"]["code"] < 300]

    def await_poll(self) -> None:
        """Returns when Navarch has seen all earlier changes of Nodes."""
        reason = str(uuid.uuid4())
        self.patch("healthy", {"unschedulable": True}, annotations={"kubernetes.io/description": reason})
        self.shows("get healthy", reason)
        self.patch("healthy", {"unschedulable": False})


def repair_is_protected_and_has_events(bed: Bed) -> None:
    name = "repaired"
    bed.join(name, finalizers=[FINALIZER], annotations={NO_SCALE_DOWN: "true"})
    bed.fail(name)
    bed.wait("the reboot", (bed.folder / name / "rebooted").exists)
    first = next(one for one in bed.writes(name, "patch") if "status" not in one)
    assert first["spec"]["taints"][0]["key"] == TAINT and first["metadata"]["annotations"].get(DO_NOT_DISRUPT) == "true", first
    conditions = [{"type": "Ready", "status": "True"}, {"type": "AcceleratedHardwareReady", "status": "False"}]
    bed.api.send("PATCH", f"{NODES}/{name}/status", {"status": {"conditions": conditions}})
    bed.shows("status", "NodeRepair")
    kill(bed.replica)
    bed.start_replica()
    bed.boot(name)
    bed.ends_with(name, {NO_SCALE_DOWN: "true", "AcceleratedHardwareReady": "False", "NavarchHealthy": "True"})
    uid = bed.api.send("GET", f"{NODES}/{name}")["metadata"]["uid"]

    def reasons() -> list[str]:
        return [one["reason"] for one in bed.api.send("GET", f"/apis/events.k8s.io/v1/events?fieldSelector=regarding.uid={uid}")["items"]]

    expected = ["NodeFault", "DrainStarted", "DrainSucceeded", "RebootStarted", "RebootSucceeded", "VerifySucceeded", "OperationSucceeded"]
    bed.wait("the Events", lambda: set(expected) <= set(reasons()))
    assert sorted(reasons()) == sorted(expected), reasons()
    if kubectl := shutil.which("kubectl"):
        command = [kubectl, "--kubeconfig", str(bed.api.kubeconfig("admin", ADMIN)), "--cache-dir", str(bed.folder), "describe", "node", name]
        described = subprocess.check_output(command, text=True)
        assert all(one in described for one in expected), described


def scale_down_is_no_outage(bed: Bed) -> None:
    names = {f"idle-{number}" for number in range(4)}
    for name in names:
        bed.join(name)
    bed.await_poll()
    kill(bed.replica)
    for name in names:
        bed.remove(name)
    bed.start_replica()
    bed.wait("the removal of the records", lambda: not names & bed.nodes())
    events = bed.run("events --since 0").splitlines()
    alarms = [one for one in events if "breaker" in one or ("idle-" in one and any(word in one for word in ("node-lost", "alert", "operation")))]
    assert not alarms, alarms


def driver_upgrade_is_no_loss_and_is_not_blocked(bed: Bed) -> None:
    name = "upgraded"
    bed.join(name)
    bed.join("crashed")
    bed.run(f"cordon {name} --reason cables")
    bed.wait("the taint", lambda: TAINT in bed.marks(name))
    bed.patch(name, {"unschedulable": True}, labels={UPGRADE: "pod-restart-required", CLIENT: "paused-for-driver-upgrade"})
    kill(bed.agents[name])
    bed.wait("room for the driver's Pod", lambda: TAINT not in bed.marks(name))
    kill(bed.agents["crashed"])
    bed.shows("events --since 0", "node-lost")
    assert [json.loads(bed.run(f"-o json get {one}")).get("lost", False) for one in (name, "crashed")] == [False, True]
    bed.patch(name, {"unschedulable": False}, labels={UPGRADE: "upgrade-done", CLIENT: "true"})
    bed.boot(name)
    bed.wait("the return of the taint", lambda: TAINT in bed.marks(name))
    assert not bed.operations(name)
    bed.remove("crashed")


def karpenter_needs_finalizer_and_permission(bed: Bed) -> None:
    name, role = "karpenter", f"{RBAC}/clusterroles/navarch-scheduler"
    rules = manifest()["ClusterRole"]["rules"]
    bed.add_pool(name, replace=name)
    bed.join(name)
    bed.api.send("PATCH", role, {"rules": [rule | {"verbs": [verb for verb in rule["verbs"] if verb != "delete"]} for rule in rules]})
    bed.fail(name)
    bed.shows(f"explain node {name}", "lacks the finalizer")
    bed.patch(name, finalizers=[FINALIZER])
    bed.shows(f"explain node {name}", "to grant the permission")
    with bed.leader_killed("after", lambda: bed.api.send("PATCH", role, {"rules": rules})):
        assert "deletionTimestamp" in bed.api.send("GET", f"{NODES}/{name}")["metadata"]
        bed.remove(name)
        bed.api.send("POST", NODES, {"metadata": {"name": name, "finalizers": [FINALIZER]}})
        patches = bed.writes(name, "patch")
    bed.wait("the removal of the record", lambda: name not in bed.nodes())
    assert (len(bed.writes(name, "delete")), bed.writes(name, "patch")) == (1, patches)
    assert [one["state"] for one in bed.operations(name)] == ["succeeded"]


def hyperpod_replacement_starts_clean(bed: Bed) -> None:
    name = "hyperpod"
    bed.add_pool(name, replace=name)
    bed.join(name, labels={HYPERPOD: "Schedulable"})
    with bed.leader_killed("before", lambda: bed.fail(name)):
        assert bed.marks(name)[HYPERPOD] == "Schedulable"
    bed.awaits_owner(name)
    assert bed.marks(name)[HYPERPOD] == "UnschedulablePendingReplacement"
    bed.remove(name)
    bed.join(name)
    bed.wait("the new node", lambda: name in bed.text("-o name list --status active").split())
    bed.ends_with(name, {})


def gke_is_asked_again_only_by_an_operator(bed: Bed) -> None:
    name = "gke"
    bed.add_pool(name, replace=name)
    bed.join(name)
    with bed.leader_killed("after", lambda: bed.fail(name)):
        assert bed.marks(name)[GKE_FAULT] == "XID"
        bed.patch(name, labels={GKE_FAULT: None, GKE_STATUS: "OperationFAILED"})
    bed.shows("status", "OperationFAILED")
    assert GKE_FAULT not in bed.marks(name)
    bed.run(f"node repair {name} --replace --yes")
    bed.wait("the second report", lambda: GKE_FAULT in bed.marks(name))
    bed.patch(name, labels={GKE_FAULT: None, GKE_STATUS: None})
    bed.boot(name)
    bed.ends_with(name, {})


def label_and_condition_end_with_the_repair(bed: Bed) -> None:
    bed.add_pool("label", replace="label", replace_label="example.com/state=broken")
    bed.add_pool("manual")
    for name, key, value in (("label", "example.com/state", "broken"), ("manual", "NavarchNeedsReplacement", "True")):
        bed.join(name, labels={"example.com/state": "good"})
        bed.fail(name)
        bed.awaits_owner(name)
        bed.wait(key, lambda name=name, key=key, value=value: bed.marks(name).get(key) == value)
    bed.shows("status", "node manual needs a replacement")
    for name in ("label", "manual"):
        bed.boot(name)
        bed.ends_with(name, {"example.com/state": "good"})


def webhook_repeats_its_idempotency_key(bed: Bed) -> None:
    name, received = "webhook", []

    class Owner(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            received.append((self.headers["idempotency-key"], self.headers["authorization"], body))
            self.send_response_only(503 if len(received) == 2 else 204)
            self.end_headers()

    server = http.server.HTTPServer(("127.0.0.1", 0), Owner)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    bed.add_pool(name, replace=name, replace_webhook={"url": f"http://127.0.0.1:{server.server_port}", "headers": {"Authorization": "${OWNER_TOKEN}"}})
    bed.join(name, "metal://7")
    with bed.leader_killed("after", lambda: bed.fail(name)):
        ((key, token, body),) = received
    bed.awaits_owner(name)
    assert (key, token, body["name"], body["provider_id"]) == (body["id"], SECRET, name, "metal://7") and "79" in body["faults"][0], received
    assert SECRET not in bed.run("config get")
    bed.boot(name)
    bed.ends_with(name, {})
    assert received == received[:1] * 3, received


def auto_scaling_group_replaces_one_instance(bed: Bed) -> None:
    name = "aws-group"
    bed.programs.start("moto", [str(pathlib.Path(sys.executable).parent / "moto_server"), "-p", str(bed.moto)])
    wait_for("moto", lambda: is_open(bed.moto))
    session = boto3.Session("id", SECRET, region_name="eu-west-1")
    groups, ec2 = (session.client(one, endpoint_url=f"http://127.0.0.1:{bed.moto}") for one in ("autoscaling", "ec2"))
    groups.create_launch_configuration(LaunchConfigurationName="gpus", ImageId="ami-12c6146b", InstanceType="p5.48xlarge")
    groups.create_auto_scaling_group(AutoScalingGroupName="gpus", LaunchConfigurationName="gpus", MinSize=0, MaxSize=2, DesiredCapacity=2,
                                     AvailabilityZones=["eu-west-1a"])

    def states() -> dict[str, str]:
        return {one["InstanceId"]: one["State"]["Name"] for some in ec2.describe_instances()["Reservations"] for one in some["Instances"]}

    faulty = min(states())
    bed.add_pool(name, replace=name)
    bed.join(name, f"aws:///eu-west-1a/{faulty}")
    with bed.leader_killed("after", lambda: bed.fail(name)):
        assert states()[faulty] == "terminated"
    bed.awaits_owner(name)
    kill(bed.agents[name])
    bed.wait("the removal of the record", lambda: name not in bed.nodes())
    assert sorted(states().values()) == ["running", "running", "terminated"], states()
    assert [one["state"] for one in bed.operations(name)] == ["succeeded"]


CHECKS = (
    scale_down_is_no_outage, repair_is_protected_and_has_events, driver_upgrade_is_no_loss_and_is_not_blocked,
    karpenter_needs_finalizer_and_permission, hyperpod_replacement_starts_clean, gke_is_asked_again_only_by_an_operator,
    label_and_condition_end_with_the_repair, webhook_repeats_its_idempotency_key, auto_scaling_group_replaces_one_instance,
)


def main() -> None:
    if reason := missing():
        print(f"SKIPPED: owners of machines: {reason}")
        return
    known = {check.__name__: check for check in CHECKS}
    with Programs.temporary() as programs, programs.logs_on_failure("replica.log"):
        bed = Bed(programs)
        for name in sys.argv[1:] or known:
            known[name](bed)
            print(f"{name.replace('_', ' ')}: ok", flush=True)
        assert bed.marks("healthy")["NavarchHealthy"] == "True"
        assert len(bed.writes("healthy", "patch")) == 1, "a healthy standalone node gets its condition once"


if __name__ == "__main__":
    main()
