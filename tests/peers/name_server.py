"""A name server for tests in a private network namespace. Source: RFC 1035, section 4.1."""

from __future__ import annotations

import socket
import struct
from collections.abc import Callable


def serve(address: str, find: Callable[[list[str]], list[str]]) -> None:
    """Answers queries forever. `find` returns the IPv4 addresses for the labels of a name."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind((address, 53))
        while True:
            query, client = server.recvfrom(512)
            end, labels = 12, []
            while length := query[end]:
                labels.append(query[end + 1:end + 1 + length].decode())
                end += 1 + length
            is_ipv4 = query[end + 2] == 1
            records = [struct.pack("!HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(one) for one in (find(labels) if is_ipv4 else [])]
            header = struct.pack("!5H", 0x8580, 1, len(records), 0, 0)
            server.sendto(b"".join([query[:2], header, query[12:end + 5], *records]), client)
