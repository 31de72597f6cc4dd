"""A virtual machine under QEMU's software emulation, and the provider that launches it. Use them only in a private network namespace."""

from __future__ import annotations

import http.server
import json
import pathlib
import socket
import sys
import threading
from typing import Any

from programs import Programs, free_port

IMAGE = pathlib.Path(sys.prefix) / "vm"
# QEMU's user network connects this address to the namespace's loopback interface.
HOST = "10.0.2.2"
# Emulation is slow on a busy machine.
LIMIT = 900.0


class Cloud(http.server.ThreadingHTTPServer):
    """An adapter with room for one machine. It also serves the files in `folder`, including those of cloud-init's NoCloud data source."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(("127.0.0.1", free_port()), lambda *arguments: CloudHandler(*arguments, directory=str(folder)))
        folder.mkdir()
        self.folder, self.guest_url = folder, f"http://{HOST}:{self.server_port}"
        self.machine: dict[str, Any] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()


class CloudHandler(http.server.SimpleHTTPRequestHandler):
    server: Cloud

    def reply(self, status: int, body: object) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self) -> None:
        machine, path = self.server.machine, self.path.split("?")[0]
        if path == "/v1/instance-types":
            self.reply(200, [{"name": "qemu", "gpu_count": 3, "available": True}])
        elif path == "/v1/instances":
            self.reply(200, {"instances": [machine] if machine else []})
        elif path == f"/v1/instances/{machine.get('id')}":
            self.reply(200, machine)
        else:
            super().do_GET()

    def do_POST(self) -> None:
        if self.path != "/v1/instances":
            self.send_error(404)
            return
        cloud, request = self.server, json.loads(self.rfile.read(int(self.headers["content-length"])))
        if not cloud.machine:
            (cloud.folder / "user-data").write_text(request.pop("user_data"))
            (cloud.folder / "meta-data").write_text(json.dumps({"instance-id": request["name"], "local-hostname": "guest"}))
            cloud.machine = request | {"id": request["name"], "state": "running", "gpu_count": 3}
        if cloud.machine["id"] == request["name"]:
            self.reply(200, cloud.machine)
        else:
            self.reply(503, {"error": {"code": "insufficient_capacity", "message": "there is only one machine"}})

    def log_message(self, *_: object) -> None:
        pass


class Guest:
    """Boots the image of guest_image.sh, with an empty NVMe drive and a BMC that has the sensor records `sensors`."""

    def __init__(self, programs: Programs, cloud: Cloud, sensors: bytes) -> None:
        self.port, drive, records = free_port(), programs.folder / "drive", programs.folder / "sensors"
        records.write_bytes(sensors)
        with drive.open("wb") as file:
            file.truncate(512 << 20)
        options = f"""-accel tcg -machine q35 -smp 1 -m 2G -nodefaults -display none -serial file:{programs.folder}/console.log
            -L {IMAGE}/usr/share/qemu -L {IMAGE}/usr/share/seabios -kernel {IMAGE}/kernel -initrd {IMAGE}/initrd
            -drive file={IMAGE}/disk,format=raw,if=virtio,snapshot=on
            -drive file={drive},format=raw,if=none,id=drive,cache=unsafe -device nvme,drive=drive,serial=1
            -device ipmi-bmc-sim,id=bmc,sdrfile={records} -device isa-ipmi-kcs,bmc=bmc
            -netdev user,id=net,ipv6=off,hostfwd=tcp:127.0.0.1:{self.port}-:23 -device virtio-net-pci,netdev=net,romfile="""
        kernel = f"console=ttyS0 quiet no_timer_check mitigations=off cryptomgr.notests net.ifnames=0 ds=nocloud-net;s={cloud.guest_url}/"
        command = [f"{IMAGE}/usr/bin/qemu-system-x86_64", *options.split(), "-append", kernel]
        libraries = f"{IMAGE}/usr/lib/x86_64-linux-gnu"
        self.process = programs.start("qemu", command, LD_LIBRARY_PATH=f"{libraries}:{IMAGE}/lib/x86_64-linux-gnu", QEMU_MODULE_DIR=f"{libraries}/qemu")

    def run(self, script: str) -> str:
        """Runs shell commands as root in the guest, and returns their output. All must succeed."""
        with socket.create_connection(("127.0.0.1", self.port), LIMIT) as shell:
            shell.sendall(f'(set -e\n{script}\n) </dev/null; echo "exit $?"; exit\n'.encode())
            output = shell.makefile(errors="replace").read()
        assert output.endswith("exit 0\n"), f"{script}\n{output}"
        return output.removesuffix("exit 0\n").strip()
