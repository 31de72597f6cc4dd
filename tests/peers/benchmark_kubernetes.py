"""Measures Navarch's load on the API server of a large cluster at rest, and its delay from an unschedulable Pod to a launch.

    NAVARCH=target/dist/navarch target/peers/bin/python tests/peers/benchmark_kubernetes.py

The large cluster consists of nodes that are not Navarch's. The pool has the default `autoscale_interval` and a cooldown of 1 second.

With `--members 500 5000`, it instead counts the requests while that many healthy nodes join an external pool, and afterward.
"""

from __future__ import annotations

import argparse
import collections
import datetime
import json
import pathlib
import random
import statistics
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import yaml
from programs import LIMIT, Programs, Replica, free_port, wait_for
from scheduler_fleet import Machines, Testbed, testbed
from scheduler_kubernetes import (
    ACCOUNTS,
    NODES,
    PODS,
    ControlPlane,
    Kubernetes,
    is_unschedulable,
    missing,
    pod,
)

NAMESPACE = "services"
AUDIT_POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{
    "level": "Metadata", "users": ["system:serviceaccount:default:navarch-scheduler"], "omitStages": ["ResponseStarted", "ResponseComplete"],
}]}


def requests(audit_log: pathlib.Path) -> collections.Counter[str]:
    entries = map(json.loads, audit_log.read_text().split("\n")[:-1])
    return collections.Counter(f"{one['verb']} {one.get('objectRef', {}).get('resource', one['requestURI'])}" for one in entries)


def measure_members(programs: Programs, sizes: list[int], seconds: int) -> None:
    """Nodes register through the API. Their heartbeat interval outlasts the benchmark, so they need no agents."""
    api, policy, audit_log = ControlPlane(programs), programs.folder / "audit-policy.yaml", programs.folder / "audit.json"
    policy.write_text(yaml.safe_dump(AUDIT_POLICY))
    kubeconfig = api.serve(f"--audit-policy-file={policy}", f"--audit-log-path={audit_log}", "--disable-admission-plugins=TaintNodesByCondition")
    scheduler = {"type": "kubernetes", "kubernetes": {"kubeconfig": str(kubeconfig)}}
    pool = {"mode": "repair", "scheduler": scheduler, "external": {"node_selector": {"gpu": "yes"}}}
    replica, file = Replica(programs, "", free_port()), programs.folder / "fleet.yaml"
    file.write_text(yaml.safe_dump({"server": {"heartbeat_interval": "20m", "heartbeat_timeout": "1h"}, "pools": {"gpus": pool}}))
    wait_for("the pool", lambda: replica.query(f"apply -f {file}"))

    def register(name: str) -> None:
        url, body = f"http://{replica.address}/navarch.ControlPlaneService/RegisterNode", json.dumps({"node_id": name}).encode()
        urllib.request.urlopen(urllib.request.Request(url, body, {"content-type": "application/json"})).close()

    for first, size in zip([0, *sizes], sizes, strict=False):
        names, status = [f"gpu-{number}" for number in range(first, size)], {"conditions": [{"type": "Ready", "status": "True"}]}
        before, started = requests(audit_log), time.monotonic()
        api.send_all("POST", ((NODES, {"metadata": {"name": name, "labels": {"gpu": "yes"}}, "status": status}) for name in names))
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(register, names))
        wait_for(f"{size} members", lambda size=size: len(replica.query("list --pool gpus --status active") or []) == size)
        joined = requests(audit_log)
        print(f"{len(names)} nodes joined in {time.monotonic() - started:.0f} s: {dict(joined - before)}", flush=True)
        time.sleep(seconds)
        during = requests(audit_log) - joined
        print(f"{size} healthy nodes: {during.total() / seconds:.2f} requests per second over {seconds} s: {dict(during)}", flush=True)


class Benchmark:
    def __init__(self, bed: Testbed, arguments: argparse.Namespace) -> None:
        self.log, self.audit_log = bed.log, bed.programs.folder / "audit.json"
        policy = bed.programs.folder / "audit-policy.yaml"
        policy.write_text(yaml.safe_dump(AUDIT_POLICY))
        self.kubernetes = Kubernetes(bed.programs, f"--audit-policy-file={policy}", f"--audit-log-path={self.audit_log}")
        pool = bed.start_scheduler(self.kubernetes)
        self.fill_cluster(arguments.nodes, arguments.pods)
        self.group = bed.start_group(autoscale_interval=None)
        self.group.apply(pool | {"max_nodes": arguments.launches + 1})
        self.machines = Machines(self.group, self.kubernetes)
        # The pool learns its shape from this machine.
        self.launch("first")

    def fill_cluster(self, nodes: int, pods: int) -> None:
        api, resources = self.kubernetes.api, {"cpu": "64", "memory": "256Gi", "pods": "110"}
        status = {"capacity": resources, "allocatable": resources, "conditions": [{"type": "Ready", "status": "True"}]}
        api.send("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
        api.send("POST", ACCOUNTS.replace("default", NAMESPACE), {"metadata": {"name": "default"}})
        api.send_all("POST", ((NODES, {"metadata": {"name": f"cpu-{number}"}, "status": status}) for number in range(nodes)))
        services = [pod(f"web-{number}", ("apps/v1", "ReplicaSet"), {"cpu": "1"}, nodeName=f"cpu-{number % nodes}") for number in range(pods)]
        for one in services:
            one["metadata"]["namespace"] = NAMESPACE
        api.send_all("POST", ((PODS.replace("default", NAMESPACE), one) for one in services))
        self.log(f"{nodes} nodes and {pods} Pods")

    def launch(self, job: str) -> float:
        """Starts a job on a new machine. Returns the seconds from the scheduler's refusal until the cloud received the request."""
        before, deadline = len(self.group.ledger("created")), time.monotonic() + LIMIT
        self.kubernetes.submit(job)
        # `wait_for` polls too slowly for this measurement.
        while not is_unschedulable(self.kubernetes.api.send("GET", f"{PODS}/{job}")):
            assert time.monotonic() < deadline, f"the scheduler has not considered {job}"
            time.sleep(0.01)
        refused = time.time()
        (entry,) = wait_for(f"the launch for {job}", lambda: self.group.ledger("created")[before:])

        def is_running() -> bool:
            self.machines.follow_cloud()
            return job in self.kubernetes.running() and "no jobs are waiting" in "".join(self.group.findings("demand"))

        wait_for(f"the start of {job}", is_running)
        return datetime.datetime.fromisoformat(entry["at"]).timestamp() - refused

    def measure_rest(self, seconds: int) -> None:
        before = requests(self.audit_log)
        time.sleep(seconds)
        during = requests(self.audit_log) - before
        self.log(f"until the rest: {dict(before)}")
        self.log(f"at rest: {during.total() / seconds:.2f} requests per second over {seconds} s: {dict(during)}")

    def measure_delay(self, launches: int) -> None:
        delays, draw = [], random.Random(1)
        for number in range(launches):
            # The pause outlasts the cooldown, and varies the phase of Navarch's timers.
            time.sleep(draw.uniform(2, 6))
            delays.append(self.launch(f"job-{number}"))
        spread = f"{min(delays):.2f} to {max(delays):.2f} s in {launches} launches"
        self.log(f"from unschedulable to launch: median {statistics.median(delays):.2f} s, {spread}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in (("nodes", 500), ("pods", 5000), ("rest-seconds", 60), ("launches", 9)):
        parser.add_argument(f"--{name}", type=int, default=default, help="default: %(default)s")
    parser.add_argument("--members", type=int, nargs="+", help="ascending sizes of an external pool")
    arguments = parser.parse_args()
    if reason := missing():
        print(f"SKIPPED: Kubernetes benchmark: {reason}")
        return
    if arguments.members:
        with Programs.temporary() as programs, programs.logs_on_failure("replica.log"):
            measure_members(programs, arguments.members, arguments.rest_seconds)
        return
    with testbed("Kubernetes benchmark") as bed:
        benchmark = Benchmark(bed, arguments)
        benchmark.measure_rest(arguments.rest_seconds)
        benchmark.measure_delay(arguments.launches)


if __name__ == "__main__":
    main()
