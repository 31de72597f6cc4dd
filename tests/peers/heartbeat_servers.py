"""What the peers of heartbeat_cost.py have in common: three server processes, their certificate and connections to them."""

from __future__ import annotations

import abc
import asyncio
import asyncio.sslproto
import contextlib
import http.client
import json
import os
import pathlib
import socket
import ssl
import subprocess
from collections.abc import Awaitable, Callable
from typing import Any

from programs import Programs, free_port

HOST = "127.0.0.1"
SERVERS = 3
READ_SIZE = 4096

# Sends one heartbeat and waits for its acknowledgement.
Heartbeat = Callable[[], Awaitable[None]]

# By default, asyncio allocates 256 KiB for each TLS connection.
asyncio.sslproto.SSLProtocol.max_size = READ_SIZE


class PeerError(Exception):
    """A server refused a request, or is not in the expected state."""


class Servers(abc.ABC):
    """Three servers on loopback, which keep a silent node for at least `ttl` seconds."""

    def __init__(self, folder: pathlib.Path, ttl: int) -> None:
        self.folder, self.ttl, self.programs = folder, ttl, Programs(folder)
        self.api_ports = self.choose_ports()
        self.certificate, self.key = str(folder / "certificate.pem"), str(folder / "key.pem")
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=benchmark"]
        command += ["-addext", f"subjectAltName=IP:{HOST}", "-keyout", self.key, "-out", self.certificate]
        subprocess.run(command, capture_output=True, check=True)
        self.node_tls = ssl.create_default_context(cafile=self.certificate)

    @abc.abstractmethod
    def start(self) -> str:
        """Starts the servers, waits until they accept nodes, and returns their version."""

    @abc.abstractmethod
    async def register(self, node: int) -> Heartbeat:
        """Connects and registers a node."""

    @abc.abstractmethod
    def live_nodes(self) -> int:
        """Returns the number of nodes that the servers consider alive."""

    @abc.abstractmethod
    def raft_index(self) -> int:
        """Returns the index of the last committed entry."""

    def choose_ports(self) -> list[int]:
        """Returns an unused port for each server."""
        return sorted(free_port() for _ in range(SERVERS))

    def spawn(self, arguments: list[str]) -> None:
        """Starts a server that is killed when the calling thread exits. It inherits no settings from the environment."""
        command = ["setpriv", "--pdeathsig", "KILL", *arguments]
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        self.programs.spawn(str(len(self.programs.started)), command, environment)

    def end(self) -> None:
        self.programs.kill()

    def logs(self) -> str:
        paths = sorted(self.folder.glob("*.log"))
        return "\n".join(f"server {path.stem}: {line}" for path in paths for line in path.read_text().splitlines()[-5:])

    def require_running(self) -> None:
        if any(process.poll() is not None for process in self.programs.started):
            raise PeerError("a server has exited")

    def stat(self, field: int) -> int:
        """Returns the sum over the servers of a field of /proc/PID/stat, numbered as in proc(5)."""
        self.require_running()
        lines = (pathlib.Path(f"/proc/{process.pid}/stat").read_text() for process in self.programs.started)
        return sum(int(line.rpartition(")")[2].split()[field - 3]) for line in lines)

    def cpu_seconds(self) -> float:
        return (self.stat(14) + self.stat(15)) / os.sysconf("SC_CLK_TCK")

    def resident_bytes(self) -> int:
        return self.stat(24) * os.sysconf("SC_PAGE_SIZE")

    def api(self, path: str, method: str = "GET", server: int = 0) -> Any:
        context = ssl.create_default_context(cafile=self.certificate)
        with contextlib.closing(http.client.HTTPSConnection(HOST, self.api_ports[server], timeout=60, context=context)) as connection:
            connection.request(method, path)
            response = connection.getresponse()
            if response.status != http.HTTPStatus.OK:
                raise PeerError(f"{path}: status {response.status}: {response.read().decode()}")
            return json.load(response)

    def all_answer(self, path: str, condition: Callable[[Any], bool] = bool) -> bool:
        self.require_running()
        try:
            return all(condition(self.api(path, server=server)) for server in range(SERVERS))
        except (OSError, PeerError):
            return False

    async def connect(self, port: int, preamble: bytes = b"") -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Opens a TLS connection, with `preamble` in clear text before the handshake."""
        loop = asyncio.get_running_loop()
        plain = socket.socket(proto=socket.IPPROTO_TCP)
        plain.setblocking(False)
        # The socket is not bound first, so connections to different servers can share a source port.
        await loop.sock_connect(plain, (HOST, port))
        await loop.sock_sendall(plain, preamble)
        return await asyncio.open_connection(sock=plain, ssl=self.node_tls, server_hostname=HOST)


async def receive(reader: asyncio.StreamReader) -> bytes:
    data = await reader.read(READ_SIZE)
    if not data:
        raise PeerError("the server closed the connection")
    return data
