"""Stands in for NVIDIA's device plugin, on the kubelet's real API (`k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1/api.proto`).

Like the original, it keeps the GPUs open, and withholds a GPU from its first XID until the plugin restarts.
"""

from __future__ import annotations

import fcntl
import os
import re
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

STATE = Path("/run/gpus/state")
SOCKET = Path("/var/lib/kubelet/device-plugins/nvidia.sock")


def field(number: int, value: bytes) -> bytes:
    """Encodes a protobuf field of fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(value)]) + value


def list_and_watch(_: bytes, context: grpc.ServicerContext) -> Iterator[bytes]:
    withheld, last = set(), b""
    while context.is_active():
        withheld.update(re.findall(rb"xid (\d)", STATE.read_bytes()))
        devices = b"".join(field(1, field(1, gpu) + field(2, b"Unhealthy" if gpu in withheld else b"Healthy")) for gpu in (b"0", b"1", b"2"))
        if devices != last:
            yield (last := devices)
        time.sleep(0.2)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    fcntl.flock(os.open(STATE, os.O_RDONLY), fcntl.LOCK_SH)
    methods = {
        "GetDevicePluginOptions": grpc.unary_unary_rpc_method_handler(lambda *_: b""),
        "Allocate": grpc.unary_unary_rpc_method_handler(lambda *_: field(1, b"")),
        "ListAndWatch": grpc.unary_stream_rpc_method_handler(list_and_watch),
    }
    server = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("v1beta1.DevicePlugin", methods)])
    server.add_insecure_port(f"unix:{SOCKET}")
    server.start()
    kubelet = grpc.insecure_channel(f"unix:{SOCKET.with_name('kubelet.sock')}", [("grpc.default_authority", "localhost")])
    kubelet.unary_unary("/v1beta1.Registration/Register")(field(1, b"v1beta1") + field(2, SOCKET.name.encode()) + field(3, b"nvidia.com/gpu"))
    # A kubelet that starts removes the sockets of all plugins.
    while SOCKET.exists():
        time.sleep(0.5)
    os._exit(1)


if __name__ == "__main__":
    main()
