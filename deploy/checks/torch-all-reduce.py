#!/usr/bin/env python3
"""An active check that measures PyTorch's all-reduce on one or two nodes. It needs no MPI.

It uses NCCL with one process per GPU, or gloo on a machine without GPUs.
"""

from __future__ import annotations

import argparse
import contextlib
import datetime
import fcntl
import json
import os
import socket
import sys
import time
from typing import NoReturn

FAILED, TRY_LATER, MISCONFIGURED = 1, 75, 78
# The request for an interface's IPv4 address, from netdevice(7).
SIOCGIFADDR = 0x8915
BYTES_PER_ELEMENT = 4
# Texts of cudaGetErrorString that only a broken GPU explains, as long as no kernel of this program has run.
HARDWARE_ERRORS = ("uncorrectable ECC", "uncorrectable NVLink", "hardware error", "hardware stack error", "unspecified launch failure")


def end(code: int, reason: str) -> NoReturn:
    print(reason, file=sys.stderr)
    sys.exit(code)


try:
    import torch
    import torch.distributed as dist
    import torch.multiprocessing
except (ImportError, OSError) as error:
    end(MISCONFIGURED, f"{sys.executable} cannot import PyTorch: {error}; name another Python in --diagnostic")


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        end(MISCONFIGURED, f"{message}; see {self.prog} --help")


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError
    return int(text)


def first_line(error: Exception) -> str:
    return str(error).strip().partition("\n")[0]


def read_settings() -> argparse.Namespace:
    parser = Parser(description=__doc__)
    parser.add_argument("--size", type=positive, help="bytes per message (default: 4 GiB with NCCL, 64 MiB with gloo)")
    parser.add_argument("--repeat", type=positive, default=10, help="number of messages (default: 10)")
    parser.add_argument("--wait", type=positive, default=120, help="seconds to wait for the partner (default: 120)")
    parser.add_argument("--gloo", action="store_true", help="use gloo even if the machine has GPUs")
    settings = parser.parse_args()
    try:
        settings.node, settings.port = int(os.environ["NAVARCH_RANK"]), int(os.environ["NAVARCH_PORT"])
        settings.peers = os.environ["NAVARCH_PEERS"].split(",")
    except (KeyError, ValueError):
        end(MISCONFIGURED, "NAVARCH_RANK, NAVARCH_PEERS or NAVARCH_PORT is missing or invalid; start this with `navarch check run`")
    settings.gpus = 0 if settings.gloo else torch.cuda.device_count()
    if not settings.gloo and not settings.gpus and os.path.exists("/dev/nvidia0"):
        end(MISCONFIGURED, "PyTorch sees none of this machine's GPUs; install a build with CUDA, or pass --gloo")
    settings.processes = max(settings.gpus, 1)
    if settings.processes * len(settings.peers) < 2:
        end(MISCONFIGURED, "an all-reduce needs two GPUs or two nodes; set `nodes: 2` for the check")
    settings.elements = max((settings.size or (4 << 30 if settings.gpus else 64 << 20)) // BYTES_PER_ELEMENT, 1)
    return settings


def choose_gloo_interface(partner: str, port: int) -> None:
    """Selects the interface that leads to the partner. By default, gloo uses the host name's address, which is often loopback."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe, contextlib.suppress(OSError):
        # Connecting a UDP socket sends nothing.
        probe.connect((partner, port))
        own = socket.inet_aton(probe.getsockname()[0])
        for _, name in socket.if_nameindex():
            with contextlib.suppress(OSError):
                if fcntl.ioctl(probe, SIOCGIFADDR, name.encode().ljust(40, b"\0"))[20:24] == own:
                    os.environ.setdefault("GLOO_SOCKET_IFNAME", name)


def open_store(settings: argparse.Namespace, listens: bool = False) -> dist.TCPStore:
    wait = datetime.timedelta(seconds=settings.wait)
    return dist.TCPStore(settings.peers[0], settings.port, is_master=listens, timeout=wait, wait_for_workers=False)


def meet(settings: argparse.Namespace) -> dist.TCPStore:
    """Waits for the partner, which may start later than this program. The first node serves the returned store."""
    own = f"{settings.gpus} GPUs and {settings.repeat} messages of {settings.elements * BYTES_PER_ELEMENT} bytes"
    try:
        store = open_store(settings, listens=settings.node == 0)
        store.set(f"node-{settings.node}", own)
        everyone = [store.get(f"node-{node}").decode() for node in range(len(settings.peers))]
    except (RuntimeError, OSError) as error:
        end(TRY_LATER, f"the nodes did not meet on {settings.peers[0]}, port {settings.port}: {first_line(error)}")
    if len(set(everyone)) > 1:
        end(MISCONFIGURED, f"the nodes differ: one has {everyone[0]}, and the other {everyone[1]}")
    return store


def measure(settings: argparse.Namespace, data: torch.Tensor) -> dict[str, float]:
    def synchronize() -> None:
        if data.is_cuda:
            torch.cuda.synchronize()

    ranks, seconds, wrong = dist.get_world_size(), [], 0
    for turn in range(settings.repeat):
        data.fill_(dist.get_rank() + turn)
        dist.all_reduce(torch.zeros(1, device=data.device))
        synchronize()
        started = time.perf_counter()
        dist.all_reduce(data)
        synchronize()
        seconds.append(time.perf_counter() - started)
        wrong += int(torch.count_nonzero(data != sum(range(ranks)) + ranks * turn))
    slowest, all_wrong = torch.tensor(seconds, device=data.device), torch.tensor([wrong], device=data.device)
    dist.all_reduce(slowest, dist.ReduceOp.MAX)
    dist.all_reduce(all_wrong)
    # The fastest message excludes the warm-up. The factor is that of all-reduce in doc/PERFORMANCE.md of NVIDIA/nccl-tests.
    size = settings.elements * BYTES_PER_ELEMENT
    return {"busbw": size / float(slowest.min()) * 2 * (ranks - 1) / ranks / 1e9, "wrong": int(all_wrong), "size": size}


def cannot_start(errors: list[str]) -> NoReturn:
    faults = [error for error in errors if any(text in error for text in HARDWARE_ERRORS)]
    end(FAILED if faults else TRY_LATER, (faults or errors)[0])


def start(process: int, rank: int, settings: argparse.Namespace) -> torch.Tensor:
    """Joins the process group and returns the message buffer. If one process cannot start, all end with the same status."""
    ranks, errors = len(settings.peers) * settings.processes, []
    try:
        if settings.gpus:
            torch.cuda.set_device(process)
        data = torch.empty(settings.elements, dtype=torch.float32, device="cuda" if settings.gpus else "cpu")
    except (RuntimeError, OSError, ValueError) as error:
        errors.append(f"rank {rank} cannot start: {first_line(error)}")
    try:
        store = open_store(settings)
        store.set(f"ready-{rank}", "".join(errors))
        errors.extend(filter(None, (store.get(f"ready-{other}").decode() for other in range(ranks))))
        if not errors:
            dist.init_process_group("nccl" if settings.gpus else "gloo", store=store, rank=rank, world_size=ranks)
    except (RuntimeError, OSError, ValueError) as error:
        errors.append(f"rank {rank} cannot start: {first_line(error)}")
    if errors:
        cannot_start(errors)
    return data


def work(process: int, settings: argparse.Namespace) -> None:
    rank = settings.node * settings.processes + process
    data = start(process, rank, settings)
    try:
        result = measure(settings, data)
    except RuntimeError as error:
        code = TRY_LATER if isinstance(error, torch.cuda.OutOfMemoryError) else FAILED
        end(code, f"the all-reduce failed on rank {rank}: {first_line(error)}")
    if process == 0:
        print(json.dumps(result), flush=True)
    dist.destroy_process_group()
    if process == 0 and result["wrong"]:
        sys.exit(FAILED)


def work_on_all_gpus(settings: argparse.Namespace) -> None:
    if settings.processes == 1:
        work(0, settings)
        return
    try:
        torch.multiprocessing.spawn(work, (settings,), settings.processes)
    except torch.multiprocessing.ProcessExitedException as error:
        end(TRY_LATER if error.exit_code == TRY_LATER else FAILED, str(error))


def main() -> None:
    settings = read_settings()
    if not settings.gpus:
        choose_gloo_interface(settings.peers[1 - settings.node], settings.port)
    store = meet(settings)
    try:
        work_on_all_gpus(settings)
    finally:
        # The first node's store must outlive the other node's use of it.
        with contextlib.suppress(RuntimeError, OSError):
            store.set(f"done-{settings.node}", "")
            if settings.node == 0:
                store.wait([f"done-{node}" for node in range(len(settings.peers))])


if __name__ == "__main__":
    main()
