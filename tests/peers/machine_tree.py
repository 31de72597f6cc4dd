"""A made-up machine for an agent: its /sys, its /proc, its kernel log and the state of its GPUs."""

from __future__ import annotations

import os
import pathlib
import shutil

ROOT_MOUNT = "22 1 259:1 / / ro,relatime - squashfs /dev/root ro\n"
DATA_MOUNT = "23 22 259:2 / /data ro,relatime - ext4 /dev/nvme0n1p2 rw\n"
AER = "RxErr {0}\nBadTLP 0\nTOTAL_ERR_{1} {0}"
COUNTERS = ("link_downed", "symbol_error", "link_error_recovery", "port_rcv_errors", "local_link_integrity_errors", "port_xmit_discards")
GPU = "0000:10:00.0"


def address(card: int) -> str:
    return f"0000:{0x50 + card:02x}:00.0"


class Tree:
    """Starts as a healthy machine with two ports, a GPU and a drive, whose counters of harmless errors are not zero."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        for name, text in {
            "proc/sys/kernel/random/boot_id": folder.name,
            "proc/sys/kernel/osrelease": "6.8.0",
            "proc/uptime": "9000.00 1.00",
            "proc/meminfo": "MemTotal: 100 kB\nMemAvailable: 50 kB\nHardwareCorrupted:     4 kB",
            "proc/self/mountinfo": ROOT_MOUNT + DATA_MOUNT,
            "sys/devices/system/edac/mc/mc0/ue_count": "0",
            "sys/devices/system/edac/mc/mc0/ce_count": "500",
            "sys/class/dmi/id/bios_version": "1.0",
            "gpus": "",
            "kmsg": "",
            "skew": "0",
            "check": "echo fine",
        }.items():
            self.write(name, text)
        self.card(0)
        self.card(1)
        self.device(GPU, "0x10de", "0x030200")
        self.drive(0)

    def write(self, name: str | pathlib.Path, text: str) -> None:
        """Replaces a file in one step, as a reader of sysfs never sees half a value."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        draft = self.folder / "draft"
        draft.write_text(f"{text}\n" if text else "")
        draft.replace(path)

    def link(self, name: str | pathlib.Path, target: pathlib.Path) -> None:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).symlink_to(target)

    def pci(self, slot: str) -> pathlib.Path:
        return self.folder / "sys/devices" / f"bridge-{slot}" / slot

    def device(self, slot: str, vendor: str, kind: str) -> pathlib.Path:
        path, speed = self.pci(slot), "32.0 GT/s PCIe"
        for name, text in {"vendor": vendor, "class": kind, "aer_dev_fatal": AER.format(1, "FATAL"), "aer_dev_correctable": AER.format(900, "COR")}.items():
            self.write(path / name, text)
        for prefix in ("current", "max", "../max"):
            self.write(path / f"{prefix}_link_width", "16")
            self.write(path / f"{prefix}_link_speed", speed)
        self.link(f"sys/bus/pci/devices/{slot}", path)
        return path

    def card(self, number: int, state: str = "4: ACTIVE", rate: int = 400, slot: str = "") -> None:
        device = self.device(slot or address(number), "0x15b3", "0x020700")
        card = device / "infiniband" / f"mlx5_{number}"
        self.link(card / "device", device)
        self.write(card / "fw_ver", "28.39")
        for name, text in {"state": state, "phys_state": "5: LinkUp", "rate": f"{rate} Gb/sec (4X NDR)", "link_layer": "InfiniBand"}.items():
            self.write(card / "ports/1" / name, text)
        for name in COUNTERS:
            self.write(card / "ports/1/counters" / name, "7")
        self.link(f"sys/class/infiniband/mlx5_{number}", card)

    def port(self, name: str, text: str, card: int = 1) -> None:
        self.write(f"sys/class/infiniband/mlx5_{card}/ports/1/{name}", text)

    def roce(self, interface: str) -> None:
        """Makes card 1 an Ethernet card."""
        self.port("link_layer", "Ethernet")
        (self.pci(address(1)) / "net" / interface).mkdir(parents=True)

    def drive(self, number: int, model: str = "Local", transport: str = "pcie") -> None:
        path = self.folder / f"sys/class/nvme/nvme{number}"
        for name, text in {"model": model, "transport": transport, "state": "live", "firmware_rev": "E1"}.items():
            self.write(path / name, text)

    def remove(self, name: str | pathlib.Path) -> None:
        path = self.folder / name
        if path.is_symlink():
            path.unlink()
        else:
            shutil.rmtree(path.rename(self.folder / "removed"))

    def hang(self, name: str) -> None:
        os.mkfifo(self.folder / "pipe")
        (self.folder / "pipe").replace(self.folder / name)

    def log(self, line: str) -> None:
        with (self.folder / "kmsg").open("a") as file:
            file.write(f"{line}\n")

    def gpus(self, *lines: str) -> None:
        """Sets the directives of tests/group/nvml/library.c. `*` stands for each GPU."""
        self.write("gpus", "\n".join(line.replace("*", str(gpu)) for line in lines for gpu in range(3)))

    def flags(self) -> list[str]:
        return ["--sys-dir", str(self.folder / "sys"), "--proc-dir", str(self.folder / "proc"), "--kmsg", str(self.folder / "kmsg")]
