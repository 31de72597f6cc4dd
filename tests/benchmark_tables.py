"""The measurements of tests/benchmarks.py, and the blocks of the manual that are made from their output."""

from __future__ import annotations

import json
import re
import statistics
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

COMMANDS = {
    "agents": "navarch-chaos agents --agents 18000 --ramp 1m --duration 1m",
    "peers": "navarch-chaos agents --agents 6000 --duration 30s --peers nomad,etcd",
    # The duration exceeds the heartbeat timeout, within which no node can be declared lost.
    "overload": "navarch-chaos agents --agents 36000 --ramp 1s --overload 40 --duration 100s",
    "writes": "navarch-chaos etcd --clients 1,64,256 --rounds 5 --duration 3s",
    "fleet": "navarch-chaos fleet --nodes 130000 --interval 10s --duration 60s",
    "idle": "navarch-chaos idle --duration 20s",
    "failover": "navarch-chaos availability --fault kill,pause,isolate,transfer --count 10 --etcd",
    "restarts": "tests/peers/restarts.py --measure 3",
    "agent": "tests/peers/agent_cost.py --seconds 120",
}
# The violation that does not keep a result from being published. Its table shows it, and docs/limits.md lists it under "Known bugs".
KNOWN_FAILURES = {"overload": "failed attempts and error responses"}
FAULTS = {"kill": "Leader killed", "isolate": "Leader isolated", "pause": "Leader frozen", "transfer": "Leadership transfer"}


@dataclass
class Results:
    """The output of each command, and the machine that ran them."""

    outputs: dict[str, str]
    machine: str

    def report(self, name: str) -> Any:
        return json.loads(self.outputs[name])

    def find(self, name: str, pattern: str) -> str:
        found = re.search(pattern, self.outputs[name])
        if not found:
            raise SystemExit(f"the output of `{COMMANDS[name]}` has nothing that matches {pattern!r}")
        return found[1]

    def agents(self, name: str, metric: str, system: str = "navarch") -> float:
        (series,) = [one for one in self.report(name)["series"] if one["name"] == system]
        return float(statistics.median(one[metric] for one in series["rounds"]))

    def writes(self, clients: int, value: Callable[[Any], float]) -> float:
        return statistics.median(value(one) for one in self.report("writes")["rounds"] if one["clients"] == clients)

    def downtime(self, system: str, fault: str, load: str) -> Any:
        (record,) = [one for one in self.report("failover")["measured"] if (one["system"], one["fault"], one["load"]) == (system, fault, load)]
        return record["first_write"]

    def restart(self, scheduler: str, failure: str) -> str:
        return f"{float(self.find('restarts', rf'{scheduler}: {failure}: .* median ([0-9.]+) s')):.0f} s"

    def cost(self, agents: int) -> tuple[float, float]:
        """Returns the cores and GiB of all replicas, scaled from the measured number of agents."""
        idle = sum(replica["resident_bytes"] for replica in self.report("idle")["replicas"])
        return agents * self.agents("agents", "cpu_ms") / 60_000, (idle + agents * self.agents("agents", "memory_kib") * 1024) / 2**30


def table(header: list[str], rows: Iterable[list[str]], *measurements: str) -> str:
    commands = "".join(f"$ {COMMANDS[name]}\n" for name in measurements)
    lines = [f"| {' | '.join(header)} |", "|" + "---|" * len(header), *(f"| {' | '.join(row)} |" for row in rows)]
    return (f"```console\n{commands}```\n\n" if commands else "") + "\n".join(lines)


def agents(results: Results) -> str:
    def row(name: str, system: str, label: str) -> list[str]:
        cpu, memory = (results.agents(name, metric, system) for metric in ("cpu_ms", "memory_kib"))
        return [label, f"{results.report(name)['agents']:,}", f"{cpu:.2f} ms", f"{memory:.0f} KiB", f"{results.agents(name, 'calls', system):.1f}"]

    rows = [row("agents", "navarch", "Navarch"), row("peers", "navarch", "Navarch"), row("peers", "nomad", "Nomad"), row("peers", "etcd", "etcd")]
    header = ["System", "Agents", "CPU time per agent per minute", "Memory per agent", "Calls per agent per minute"]
    delays = (
        f"With {results.report('agents')['agents']:,} agents, a command reaches its agent in {results.agents('agents', 'command_ms'):.0f} ms, "
        f"and a node accepts no work {results.agents('agents', 'xid_ms'):.0f} ms after its driver reports an XID (both p99)."
    )
    return f"{table(header, rows, 'agents', 'peers')}\n\n{delays}"


def overload(results: Results) -> str:
    columns = {
        "Until all have registered": ("admission_seconds", "{:.0f} s"),
        "Connections opened per agent": ("handshakes", "{:.1f}"),
        "Slowest `status`": ("status_ms", "{:,.0f} ms"),
        "Nodes declared lost": ("lost_nodes", "{:.0f}"),
        "Leader changes": ("leader_changes", "{:.0f}"),
        "Failed attempts in the 30 s after the duration": ("failed_calls", "{:,.0f}"),
    }
    return table(list(columns), [[form.format(results.agents("overload", metric)) for metric, form in columns.values()]], "overload")


def writes(results: Results) -> str:
    columns: dict[str, tuple[Callable[[Any], float], str]] = {
        "Writes": (lambda one: one["navarch"]["rate_per_s"], "{:,.0f}/s"),
        "Rate relative to etcd": (lambda one: one["rate_ratio"], "{:.2f}"),
        "p99": (lambda one: one["navarch"]["p99_ms"], "{:.1f} ms"),
        "p99 relative to etcd": (lambda one: one["p99_ratio"], "{:.2f}"),
        f"Connections to etcd {results.report('writes')['etcd_version']}": (lambda one: one["etcd_connections"], "{:.0f}"),
    }
    counts = [median["clients"] for median in results.report("writes")["medians"]]
    rows = [[str(clients), *(form.format(results.writes(clients, value)) for value, form in columns.values())] for clients in counts]
    return table(["Clients", *columns], rows, "writes")


def failover(results: Results) -> str:
    def cells(fault: str) -> list[str]:
        times = [results.downtime(system, fault, load) for load in ("idle", "loaded") for system in ("navarch", "etcd")]
        return [f"{one['p50_ms']:,.0f} ms, {one['max_ms']:,.0f} ms" for one in times]

    header = ["Fault", "Idle: median, max", "etcd", "Under load: median, max", "etcd"]
    return table(header, [[label, *cells(fault)] for fault, label in FAULTS.items()], "failover")


FAILURES = {"crash": "A GPU dies, and its job crashes", "hang": "A GPU dies, and its job hangs", "dead machine": "A machine dies"}


def restarts(results: Results) -> str:
    rows = [[text, results.restart("slurm", failure), results.restart("kubernetes", failure)] for failure, text in FAILURES.items()]
    return table(["Until the job runs on the spare, median", "Slurm, with a full queue", "Kubernetes, with DRA and emulated kubelets"], rows, "restarts")


def fleet(results: Results) -> str:
    report = results.report("fleet")
    leader, *followers = (replica["bytes_a_node"] for replica in report["replicas"])
    quiet, busy = report["writes"]["p99_ms"], report["writes_during_snapshots"]["p99_ms"]
    rows = [
        ["Heartbeats", f"{report['heartbeats_per_s']:,.0f}/s"],
        ["Their p99, from the scheduled send time", f"{report['heartbeat_p99_ms']:.0f} ms"],
        ["p99 of writes by 16 clients", f"{quiet:.0f} ms, and {busy:.0f} ms while a replica writes a snapshot"],
        ["Restart after `kill -9`, until ready", f"{statistics.median(replica['restart_s'] for replica in report['replicas']):.1f} s"],
        ["Memory per node", f"{leader:,} bytes on the leader, and {statistics.median(followers):,.0f} on a follower"],
    ]
    return table(["Metric", "Result"], rows, "fleet")


def processes(results: Results) -> str:
    replicas = results.report("idle")["replicas"]
    cpu, memory = (max(replica[field] for replica in replicas) for field in ("percent_of_a_core", "resident_bytes"))
    rows = [
        ["The busiest replica of an idle group, whose status is read every second", f"{cpu:.1f}%", f"{memory / 1e6:.0f} MB"],
        ["An agent with all built-in checks", results.find("agent", r"([0-9.]+%) of a core"), results.find("agent", r"at most ([0-9]+ MB)")],
    ]
    return table(["Process", "Share of a core", "Memory, with mapped files"], rows, "idle", "agent")


def sizes(results: Results) -> str:
    measured = results.report("agents")["agents"]

    def row(count: int) -> list[str]:
        cores, memory = results.cost(count)
        return [f"{count:,}", f"{cores:.2g}", f"{memory:.2g} GiB", "measured" if count == measured else "computed"]

    return table(["Agents", "Cores", "Memory", "Source"], map(row, (measured, 50_000, 200_000, 1_000_000)))


def headlines(results: Results) -> str:
    def rate(clients: int) -> str:
        ratio = results.writes(clients, lambda one: one["rate_ratio"])
        return f"{results.writes(clients, lambda one: one['navarch']['rate_per_s']):,.0f}/s, {ratio:.2f} times the rate of etcd"

    count = results.report("agents")["agents"]
    (cores, memory), (own, other) = results.cost(count), (results.downtime(system, "kill", "idle")["p50_ms"] for system in ("navarch", "etcd"))
    rows = [
        *(
            [f"{text}: until the job runs on a spare", f"{results.restart('slurm', failure)} in Slurm, {results.restart('kubernetes', failure)} in Kubernetes"]
            for failure, text in FAILURES.items()
        ),
        ["From killing the leader until the next acknowledged write", f"{own / 1e3:.2f} s (etcd: {other / 1e3:.2f} s)"],
        [f"{count:,} agents, each with its own TLS connection", f"{cores:.2g} cores and {memory:.2g} GiB for the three replicas together"],
        ["Durable writes, 64 clients", rate(64)],
        ["Durable writes, 1 client", rate(1)],
    ]
    return table(["Benchmark", "Result"], rows)


TABLES: dict[str, Callable[[Results], str]] = {
    "machine": lambda results: f"One machine with {results.machine} runs three replicas, the load generator and any system that is compared.",
    **{make.__name__: make for make in (agents, overload, writes, failover, restarts, fleet, processes, sizes, headlines)},
}
