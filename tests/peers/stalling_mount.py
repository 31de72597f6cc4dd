"""An empty FUSE file system that can stop responding. Source of the formats: the kernel's `include/uapi/linux/fuse.h`."""

from __future__ import annotations

import ctypes
import errno
import os
import pathlib
import struct
import threading

INIT, STATFS = 26, 17
ANSWERS = {
    INIT: struct.pack("IIIIHHI", 7, 22, 0, 0, 0, 0, 4096),
    STATFS: struct.pack("5Q3I28x", 100, 100, 100, 100, 100, 4096, 255, 4096),
}


class StallingMount:
    """Responds while `responds` is set, with `error` if that is not 0. Raises OSError if the machine has no FUSE."""

    def __init__(self, point: pathlib.Path) -> None:
        point.mkdir()
        self.device = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={self.device},rootmode=40000,user_id=0,group_id=0,allow_other"
        if ctypes.CDLL(None, use_errno=True).mount(b"stalling", bytes(point), b"fuse", 0, options.encode()) != 0:
            raise OSError(ctypes.get_errno(), "cannot mount a FUSE file system")
        self.error = 0
        self.responds = threading.Event()
        self.responds.set()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            _, operation, request = struct.unpack_from("IIQ", os.read(self.device, 1 << 17))
            self.responds.wait()
            body = b"" if self.error else ANSWERS.get(operation, b"")
            os.write(self.device, struct.pack("IiQ", 16 + len(body), 0 if body else -(self.error or errno.ENOSYS), request) + body)
