#!/usr/bin/env python3
"""An active check that measures one TCP connection between two nodes. It needs only Python.

Each node in turn sends a message, and the other verifies it. The result is the rate of the slower direction.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import socket
import sys
import time
from typing import NoReturn

FAILED, TRY_LATER, MISCONFIGURED = 1, 75, 78
GREETING = b"navarch tcp-exchange 1\n"
BLOCK = hashlib.shake_128(GREETING).digest(1 << 20)


def end(code: int, reason: str) -> NoReturn:
    print(reason, file=sys.stderr)
    sys.exit(code)


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        end(MISCONFIGURED, f"{message}; see {self.prog} --help")


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError
    return int(text)


def receive(connection: socket.socket, count: int) -> bytearray:
    data = bytearray(count)
    rest = memoryview(data)
    while rest:
        received = connection.recv_into(rest)
        if not received:
            raise ConnectionError("the partner closed the connection")
        rest = rest[received:]
    return data


def listen(port: int) -> socket.socket:
    try:
        if socket.has_dualstack_ipv6():
            return socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True)
        return socket.create_server(("", port))
    except OSError as error:
        end(TRY_LATER, f"cannot listen on port {port}: {error}; set another `port` for the check")


def meet(rank: int, peers: list[str], port: int, wait: int) -> socket.socket:
    """Returns a connection to the partner, which may start later than this program."""
    until, problem = time.monotonic() + wait, "no connection"
    listener = listen(port) if rank == 0 else None
    while (left := until - time.monotonic()) > 0:
        connection = None
        try:
            if listener:
                listener.settimeout(left)
                connection = listener.accept()[0]
            else:
                connection = socket.create_connection((peers[0], port), timeout=left)
            connection.settimeout(min(left, 15))
            connection.sendall(GREETING)
            if receive(connection, len(GREETING)) == GREETING:
                return connection
            problem = "another program responded"
        except OSError as error:
            problem = str(error)
        if connection:
            connection.close()
        time.sleep(0.1)
    end(TRY_LATER, f"the partner {peers[1 - rank]} did not appear on port {port} within {wait} s: {problem}")


def blocks(size: int) -> list[int]:
    return [min(len(BLOCK), size - start) for start in range(0, size, len(BLOCK))]


def send_message(connection: socket.socket, size: int) -> float:
    """Returns the seconds until the partner has confirmed the message."""
    started = time.perf_counter()
    for length in blocks(size):
        connection.sendall(BLOCK[:length])
    receive(connection, 1)
    return time.perf_counter() - started


def verify_message(connection: socket.socket, size: int) -> int:
    """Returns the number of blocks that differ from those that were sent."""
    wrong = sum(receive(connection, length) != BLOCK[:length] for length in blocks(size))
    connection.sendall(b".")
    return wrong


def exchange(connection: socket.socket, *numbers: int) -> list[int]:
    """Sends numbers, and returns the partner's."""
    connection.sendall(b"".join(number.to_bytes(8, "big") for number in numbers))
    return [int.from_bytes(receive(connection, 8), "big") for _ in numbers]


def measure(connection: socket.socket, rank: int, size: int, repeat: int) -> dict[str, float]:
    if exchange(connection, size, repeat) != [size, repeat]:
        end(MISCONFIGURED, "the partner has another --size or --repeat; use the same on all nodes")
    seconds, wrong = [], 0
    for turn in range(2 * repeat):
        if turn % 2 == rank:
            seconds.append(send_message(connection, size))
        else:
            wrong += verify_message(connection, size)
    # Other work on the machine can only slow a message down, so the fastest one is closest to the link's rate.
    nanoseconds = round(min(seconds) * 1e9)
    other_nanoseconds, other_wrong = exchange(connection, nanoseconds, wrong)
    return {"busbw": size / max(nanoseconds, other_nanoseconds), "wrong": wrong + other_wrong, "size": size}


def main() -> None:
    parser = Parser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--size", type=positive, default=256 << 20, help="bytes per message")
    parser.add_argument("--repeat", type=positive, default=5, help="messages in each direction")
    parser.add_argument("--wait", type=positive, default=60, help="seconds to wait for the partner; less than the check's timeout")
    arguments = parser.parse_args()
    try:
        rank, port, peers = int(os.environ["NAVARCH_RANK"]), int(os.environ["NAVARCH_PORT"]), os.environ["NAVARCH_PEERS"].split(",")
    except (KeyError, ValueError):
        end(MISCONFIGURED, "NAVARCH_RANK, NAVARCH_PEERS or NAVARCH_PORT is missing or invalid; start this with `navarch check run`")
    if len(peers) != 2:
        end(MISCONFIGURED, f"this program needs 2 nodes, not {len(peers)}; set `nodes: 2` for the check")
    with meet(rank, peers, port, arguments.wait) as connection:
        # From here on, the check's timeout applies.
        connection.settimeout(None)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            result = measure(connection, rank, arguments.size, arguments.repeat)
        except OSError as error:
            end(FAILED, f"the connection to {peers[1 - rank]} failed: {error}")
    print(json.dumps(result))
    sys.exit(FAILED if result["wrong"] else 0)


if __name__ == "__main__":
    main()
