"""Measures the CPU time and memory that three Nomad or etcd servers spend on heartbeats.

    target/peers/bin/python tests/peers/heartbeat_cost.py nomad --nodes 2000 --interval 30 --duration 60

Each simulated node has its own TLS connection. Nomad is installed on first use. The result is one line of JSON:

    version        of the servers
    cpu_seconds    of all servers during the measurement
    seconds        length of the measurement
    heartbeats     acknowledged during the measurement
    failed         always 0, because a heartbeat that is refused during the measurement, or times out, makes the run fail
    memory_bytes   growth of the resident memory of all servers since before the first node connected
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import json
import math
import pathlib
import resource
import signal
import sys
import tempfile
import time

from heartbeat_etcd import Etcd
from heartbeat_nomad import Nomad
from heartbeat_servers import Heartbeat, PeerError, Servers

PEERS = {"nomad": Nomad, "etcd": Etcd}
SETTLE_SECONDS = 10
REGISTRATION_TIMEOUT = 60
# With a limit, busy servers slow the set-up down instead of timing out handshakes.
CONCURRENT_REGISTRATIONS = 48
REGISTRATIONS_PER_SECOND = 200
SPARE_FILES = 100


class Fleet:
    """The simulated nodes."""

    def __init__(self, servers: Servers, nodes: int, interval: int) -> None:
        self.servers, self.nodes, self.interval = servers, nodes, interval
        self.registrations = asyncio.Semaphore(CONCURRENT_REGISTRATIONS)
        # The event loop holds only weak references to tasks.
        self.tasks: list[asyncio.Task[None]] = []
        self.heartbeats = self.refused = self.stopped = 0

    async def start(self) -> None:
        began = time.monotonic()
        # A whole number of intervals spreads the heartbeats evenly.
        ramp = self.interval * math.ceil(self.nodes / REGISTRATIONS_PER_SECOND / self.interval)
        await asyncio.gather(*(self.start_node(node, began + ramp * node / self.nodes) for node in range(self.nodes)))
        print(f"registered {self.nodes} nodes in {time.monotonic() - began:.1f} s", file=sys.stderr)

    async def start_node(self, node: int, phase: float) -> None:
        await asyncio.sleep(phase - time.monotonic())
        try:
            async with self.registrations, asyncio.timeout(REGISTRATION_TIMEOUT):
                heartbeat = await self.servers.register(node)
        except OSError as error:
            raise PeerError(f"cannot register node {node}: {error!r}") from error
        self.tasks.append(asyncio.create_task(self.keep_alive(heartbeat, phase)))

    async def keep_alive(self, heartbeat: Heartbeat, phase: float) -> None:
        """Sends heartbeats at whole intervals after `phase`, so that they stay evenly spread after a delay."""
        while True:
            await asyncio.sleep((phase - time.monotonic()) % self.interval)
            try:
                async with asyncio.timeout(self.servers.ttl):
                    await heartbeat()
                self.heartbeats += 1
            except PeerError as error:
                if not self.refused:
                    print(f"first refused heartbeat: {error}", file=sys.stderr)
                self.refused += 1
            except OSError:
                self.stopped += 1
                return


async def measure(servers: Servers, nodes: int, interval: int, duration: int) -> dict[str, float]:
    memory = servers.resident_bytes()
    fleet = Fleet(servers, nodes, interval)
    await fleet.start()
    await asyncio.sleep(SETTLE_SECONDS)
    index = await asyncio.to_thread(servers.raft_index)
    began, cpu, heartbeats, refused = time.monotonic(), servers.cpu_seconds(), fleet.heartbeats, fleet.refused
    await asyncio.sleep(duration)
    result = {
        "cpu_seconds": round(servers.cpu_seconds() - cpu, 3),
        "seconds": round(time.monotonic() - began, 3),
        "heartbeats": fleet.heartbeats - heartbeats,
        "failed": fleet.refused - refused,
        "memory_bytes": servers.resident_bytes() - memory,
    }
    print(f"Raft entries during the measurement: {await asyncio.to_thread(servers.raft_index) - index}", file=sys.stderr)
    alive = await asyncio.to_thread(servers.live_nodes)
    if alive != nodes:
        raise PeerError(f"only {alive} of {nodes} nodes are alive")
    # A late heartbeat makes an expired Nomad node ready again, so the count alone is not enough.
    if fleet.stopped:
        raise PeerError(f"{fleet.stopped} of {nodes} nodes stopped after a timeout or a broken connection")
    if result["failed"]:
        raise PeerError(f"{result['failed']} heartbeats were refused during the measurement")
    return result


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("peer", choices=PEERS)
    parser.add_argument("--nodes", type=positive, required=True)
    parser.add_argument("--interval", type=positive, required=True, metavar="SECONDS")
    parser.add_argument("--duration", type=positive, required=True, metavar="SECONDS")
    options = parser.parse_args()
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if options.nodes + SPARE_FILES > limit:
        raise SystemExit(f"FAILED: {options.nodes} nodes need {options.nodes + SPARE_FILES} open files, but the limit is {limit}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    # A full collection would pause all nodes, and their heartbeats would then arrive in a burst.
    gc.disable()
    with tempfile.TemporaryDirectory(prefix="heartbeat-cost-") as folder:
        servers = PEERS[options.peer](pathlib.Path(folder), max(3 * options.interval, 10))
        try:
            version = servers.start()
            result = asyncio.run(measure(servers, options.nodes, options.interval, options.duration))
        except (OSError, PeerError) as error:
            raise SystemExit(f"{servers.logs()}\nFAILED: {error}".lstrip()) from error
        finally:
            servers.end()
    print(json.dumps({"version": version, **result}))


if __name__ == "__main__":
    main()
