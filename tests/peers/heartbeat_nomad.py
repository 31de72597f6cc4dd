"""Nomad servers and simulated clients for heartbeat_cost.py.

The protocol follows these files of hashicorp/nomad v1.11.3: helper/pool/conn.go and nomad/rpc.go for connections, and
client/client.go, nomad/node_endpoint.go and nomad/structs/node.go for requests.

A real client costs the servers more: it multiplexes its connection with yamux, which sends pings, keeps a blocking query for its
allocations open, and registers many more attributes. On the other hand, Nomad by default lengthens the interval as a cluster
grows, to receive at most 50 heartbeats per second. Here the interval is fixed.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import json
import os
import pathlib
import shutil
import subprocess
import uuid
from typing import Any

import msgpack
from heartbeat_servers import (
    HOST,
    READ_SIZE,
    SERVERS,
    Heartbeat,
    PeerError,
    Servers,
    receive,
)
from programs import wait_for

VERSION = "1.11.3"
REGISTRATION_RETRIES = 20
# The first byte of a connection selects its protocol, and so does the first byte inside TLS.
SELECT_TLS, SELECT_RPC = b"\x04", b"\x01"


def install() -> str:
    """Returns conda-forge's Nomad, which is kept in the cache of tests/cache.sh."""
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "navarch"
    cache.mkdir(parents=True, exist_ok=True)
    prefix = cache / f"nomad-{VERSION}"
    with (cache / "nomad.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / "installed").exists():
            shutil.rmtree(prefix, ignore_errors=True)
            create = ["micromamba", "create", "--yes", "--quiet", "--prefix", str(prefix), "--channel", "conda-forge", f"nomad=={VERSION}"]
            if subprocess.run(["setpriv", "--pdeathsig", "KILL", *create], stdout=subprocess.DEVNULL, check=False).returncode != 0:
                raise PeerError(f"cannot install Nomad {VERSION}, which needs micromamba")
            (prefix / "installed").touch()
    return str(prefix / "bin/nomad")


class Nomad(Servers):
    def __init__(self, folder: pathlib.Path, ttl: int) -> None:
        super().__init__(folder, ttl)
        self.rpc_ports, self.gossip_ports = self.choose_ports(), self.choose_ports()
        # The RPC port requires a client certificate.
        self.node_tls.load_cert_chain(self.certificate, self.key)

    def configuration(self, server: int) -> dict[str, Any]:
        ports = {"http": self.api_ports[server], "rpc": self.rpc_ports[server], "serf": self.gossip_ports[server]}
        return {
            "name": f"server-{server}",
            "data_dir": str(self.folder / f"server-{server}"),
            "bind_addr": HOST,
            "ports": ports,
            "advertise": {name: f"{HOST}:{port}" for name, port in ports.items()},
            "disable_update_check": True,
            # Nomad polls Consul for its version even with these features off, so it gets a socket that does not exist.
            "consul": {
                "address": f"unix://{self.folder}/no-consul",
                "auto_advertise": False,
                "server_auto_join": False,
                "client_auto_join": False,
            },
            # Registration saturates two cores. With Nomad's default timeouts, that fails handshakes and costs the leader.
            "limits": {"rpc_max_conns_per_client": 0, "rpc_handshake_timeout": "60s"},
            "tls": {"http": True, "rpc": True, "ca_file": self.certificate, "cert_file": self.certificate, "key_file": self.key},
            "server": {
                "enabled": True,
                "bootstrap_expect": SERVERS,
                "server_join": {"retry_join": [f"{HOST}:{self.gossip_ports[0]}"], "retry_interval": "1s"},
                "raft_multiplier": 10,
                "min_heartbeat_ttl": f"{self.ttl}s",
                "max_heartbeats_per_second": 1_000_000,
            },
        }

    def start(self) -> str:
        program = install()
        for server in range(SERVERS):
            file = self.folder / f"server-{server}.json"
            file.write_text(json.dumps(self.configuration(server)))
            self.spawn([program, "agent", "-config", str(file)])
        # The first leader creates the key that signs the identities of nodes.
        wait_for("Nomad's signing key", lambda: self.all_answer("/.well-known/jwks.json", lambda found: bool(found["keys"])), self.logs)
        return str(self.api("/v1/agent/self")["member"]["Tags"]["build"])

    async def register(self, node: int) -> Heartbeat:
        client = Client(*await self.connect(self.rpc_ports[node % SERVERS], SELECT_TLS))
        await client.register(f"node-{node}")
        return client.heartbeat

    def live_nodes(self) -> int:
        return sum(node["Status"] == "ready" for node in self.api("/v1/nodes"))

    def raft_index(self) -> int:
        return int(self.api("/v1/agent/self")["stats"]["raft"]["commit_index"])


class Client:
    """One node. Each request and each response is two MessagePack maps: a header and a body."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer
        self.unpacker = msgpack.Unpacker(read_size=READ_SIZE)
        self.id, self.identity, self.sequence = str(uuid.uuid4()), "", 0
        writer.write(SELECT_RPC)

    async def read(self) -> Any:
        while True:
            try:
                return self.unpacker.unpack()
            except msgpack.OutOfData:
                self.unpacker.feed(await receive(self.reader))

    async def call(self, method: str, arguments: dict[str, Any]) -> Any:
        self.sequence += 1
        request = {"Region": "global", "AuthToken": self.identity, **arguments}
        self.writer.write(msgpack.packb({"ServiceMethod": method, "Seq": self.sequence}) + msgpack.packb(request))
        header, response = await self.read(), await self.read()
        if header["Error"]:
            raise PeerError(f"{method}: {header['Error']}")
        return response

    async def call_with_retries(self, method: str, arguments: dict[str, Any]) -> Any:
        """A saturated server refuses some registrations. A real client tries again too (`retryRegisterNode`)."""
        for _ in range(REGISTRATION_RETRIES):
            with contextlib.suppress(PeerError):
                return await self.call(method, arguments)
            await asyncio.sleep(1)
        return await self.call(method, arguments)

    async def register(self, name: str) -> None:
        node = {
            "ID": self.id,
            "SecretID": str(uuid.uuid4()),
            "Name": name,
            "Datacenter": "dc1",
            "NodePool": "default",
            # A real client becomes ready with its first heartbeat. That Raft write would fall into the measurement.
            "Status": "ready",
            "Attributes": {"kernel.name": "linux", "nomad.version": VERSION},
            "NodeResources": {"Cpu": {"CpuShares": 64_000}, "Memory": {"MemoryMB": 1 << 20}, "Disk": {"DiskMB": 1 << 20}},
        }
        # Heartbeats carry this identity, as a real client's do. With the secret instead, each would have a new identity signed.
        self.identity = (await self.call_with_retries("Node.Register", {"Node": node}))["SignedIdentity"]
        if not self.identity:
            raise PeerError("Node.Register returned no identity")

    async def heartbeat(self) -> None:
        response = await self.call("Node.UpdateStatus", {"NodeID": self.id, "Status": "ready"})
        if response["Index"] or response["SignedIdentity"]:
            raise PeerError("a heartbeat caused a Raft write or a new identity")
