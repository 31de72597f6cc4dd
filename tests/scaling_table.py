#!/usr/bin/env python3
"""Prints the table of docs/autoscaling.md: what each strategy pays and serves on the second half of a trace.

Usage: tests/scaling_table.py NAVARCH TRACE.csv
"""

import bisect
import csv
import json
import math
import subprocess
import sys
import tempfile
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PER_NODE = 25
BOOT_SECONDS = 480
WARM_UP_SECONDS = 900
# The defaults of https://kubernetes.io/docs/concepts/workloads/autoscaling/horizontal-pod-autoscale/
SYNC_SECONDS = 15
TOLERANCE = 0.1
STABILIZATION_SECONDS = 300
STRATEGIES = [
    "{type: reactive}",
    "{type: reactive, scale_down_at: 55}",
    "{type: predictive}",
    "{type: predictive}, scale_down_cooldown: 20m",
]

Trace = list[tuple[float, float]]
# The machine-hours paid, those of the work, and the unserved percentage.
Result = tuple[float, float, float]


def second_half(path: str) -> Trace:
    with open(path, encoding="utf-8-sig", newline="") as file:
        rows = [(float(row["seconds"]), float(row["requests_per_second"])) for row in csv.DictReader(file)]
    rows = rows[len(rows) // 2 :]
    return [(seconds - rows[0][0], rate) for seconds, rate in rows]


def first_size(trace: Trace) -> int:
    return max(1, math.ceil(trace[0][1] / PER_NODE / 0.7))


def simulate(navarch: str, trace: Trace, strategy: str) -> Result:
    with tempfile.TemporaryDirectory() as folder:
        rows = "".join(f"{seconds},{rate}\n" for seconds, rate in trace)
        Path(folder, "load.csv").write_text("seconds,requests_per_second\n" + rows)
        scenario = Path(folder, "scenario.yaml")
        scenario.write_text(f"""
name: serving
duration: {WARM_UP_SECONDS + int(trace[-1][0])}s
config:
  providers: {{cloud: {{type: fake}}}}
  pools:
    serving: {{provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 1000, autoscaling: {strategy}}}
clouds: {{cloud: {{boot_delay: {BOOT_SECONDS}s}}}}
timeline:
  - {{at: 0s, scale: {{pool: serving, nodes: {first_size(trace)}, hold: {WARM_UP_SECONDS}s}}}}
  - {{at: {WARM_UP_SECONDS}s, work: {{pool: serving, trace: load.csv, per_node: {PER_NODE}}}}}
assertions: [{{nothing_bought_twice: true}}]
""")
        output = subprocess.check_output([navarch, "sim", "run", str(scenario), "-o", "json"])
    totals = json.loads(output)["work"]["serving"]
    return totals["paid_machine_hours"], totals["work_machine_hours"], totals["unserved_percent"]


def work_at(trace: Trace, seconds: float) -> float:
    index = min(bisect.bisect_right(trace, (seconds, math.inf)), len(trace) - 1)
    (start, before), (end, after) = trace[index - 1], trace[index]
    return (before + (after - before) * (seconds - start) / (end - start)) / PER_NODE


def recommend(load: float, serving: int, size: int, target: float) -> int:
    """Applies the HPA's rule. For a scale-up, replicas that are not ready count as idle."""
    if load / size / target > 1 + TOLERANCE or load / serving / target < 1 - TOLERANCE:
        return max(1, math.ceil(load / target))
    return size


def baseline(trace: Trace, target: float) -> Result:
    serving = first_size(trace)
    booting: deque[int] = deque()
    recent: deque[int] = deque(maxlen=STABILIZATION_SECONDS // SYNC_SECONDS)
    paid = total = unserved = 0.0
    for now in range(0, int(trace[-1][0]), SYNC_SECONDS):
        while booting and booting[0] <= now:
            booting.popleft()
            serving += 1
        work, size = work_at(trace, now), serving + len(booting)
        paid, total, unserved = paid + size, total + work, unserved + max(0.0, work - serving)
        recent.append(recommend(min(work, serving), serving, size, target))
        booting.extend([now + BOOT_SECONDS] * (min(recent[-1], max(2 * size, size + 4)) - size))
        for _ in range(size - max(recent)):
            if booting:
                booting.pop()
            else:
                serving -= 1
    hours = SYNC_SECONDS / 3600
    return paid * hours, total * hours, 100 * unserved / total


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    navarch, trace = sys.argv[1], second_half(sys.argv[2])
    with ThreadPoolExecutor(2) as pool:
        results = list(pool.map(lambda strategy: simulate(navarch, trace, strategy), STRATEGIES))
    baselines = [(baseline(trace, percent / 100), percent) for percent in range(30, 91)]
    print(f"| `autoscaling` | Machine-hours paid for {results[0][1]:,.0f} of work | Unserved work | The HPA pays, at its best target with no more unserved |")
    print("|---|---|---|---|")
    for strategy, (paid, _, unserved) in zip(STRATEGIES, results):
        as_good = [(one[0], percent) for one, percent in baselines if one[2] <= unserved]
        best = "{:,.0f} (target {}%)".format(*min(as_good)) if as_good else "no target serves as much"
        print(f"| `{strategy}` | {paid:,.0f} | {unserved:.3f}% | {best} |")


if __name__ == "__main__":
    main()
