"""Runs a program with a stand-in for PyTorch, whose one GPU fails to start with $CUDA_ERROR. The folder $STORE replaces the TCP store."""

from __future__ import annotations

import datetime
import os
import pathlib
import runpy
import sys
import time
from types import SimpleNamespace


class Store:
    def __init__(self, *_address: object, timeout: datetime.timedelta, **_options: object) -> None:
        self.folder, self.timeout = pathlib.Path(os.environ["STORE"]), timeout

    def set(self, key: str, value: str) -> None:
        (self.folder / f"{key}.new").write_text(value)
        (self.folder / f"{key}.new").rename(self.folder / key)

    def wait(self, keys: list[str]) -> None:
        deadline = time.monotonic() + self.timeout.total_seconds()
        while not all((self.folder / key).exists() for key in keys):
            if time.monotonic() > deadline:
                raise RuntimeError("wait timeout")
            time.sleep(0.02)

    def get(self, key: str) -> bytes:
        self.wait([key])
        return (self.folder / key).read_bytes()


def set_device(_index: int) -> None:
    if os.environ["CUDA_ERROR"]:
        raise RuntimeError(f"CUDA error: {os.environ['CUDA_ERROR']}")


if __name__ == "__main__":
    distributed, cuda = SimpleNamespace(TCPStore=Store), SimpleNamespace(device_count=lambda: 1, set_device=set_device)
    torch = SimpleNamespace(distributed=distributed, cuda=cuda, float32=None, empty=lambda *_size, **_options: None)
    sys.modules.update({"torch": torch, "torch.distributed": distributed, "torch.multiprocessing": SimpleNamespace()})
    sys.argv.pop(0)
    runpy.run_path(sys.argv[0], run_name="__main__")
