"""A simulated BMC on loopback: OpenIPMI's ipmi_sim, and an ipmitool that is connected to it. Codes are those of the IPMI 2.0 specification."""

from __future__ import annotations

import dataclasses
import pathlib
import platform
import shlex
import subprocess

from programs import Programs, free_port, wait_for

HOME = pathlib.Path(__file__).resolve().parents[2] / "target/peers/ipmi/usr"
LIBRARIES = str(HOME / f"lib/{platform.machine()}-linux-gnu")
# Sensor types (table 42-3), and reading types (table 42-1).
TEMPERATURE, FAN, SUPPLY, POWER_UNIT, MEMORY = 1, 4, 8, 9, 12
THRESHOLD, PREDICTIVE, SEVERITY, PRESENCE, AVAILABILITY, REDUNDANCY, SPECIFIC = 1, 4, 7, 8, 10, 11, 0x6F
# The unit (table 43-15) and the multiplier of each type of threshold sensor.
UNITS = {TEMPERATURE: (1, 1), FAN: (18, 100), SUPPLY: (6, 10)}
LAN = """name "bmc"
set_working_mc 0x20
startlan 1
  addr 127.0.0.1 {port}
  priv_limit user
  allowed_auths_user md5
  guid 000102030405060708090a0b0c0d0e0f
endlan
user 2 true "reader" "test" user 10 md5
"""


@dataclasses.dataclass
class Sensor:
    """`value` is the raw reading, or the bits of a discrete sensor's states, or None for no reading. The lower thresholds are 10, 5 and 2."""

    name: str
    entity: tuple[int, int]
    kind: int
    reading_type: int
    value: int | None

    def record(self, number: int) -> bytes:
        """Returns a full sensor record (table 43-1)."""
        unit, multiplier = UNITS.get(self.kind, (0, 1))
        units = [0, unit, 0] if self.reading_type == THRESHOLD else [0xC0, 0, 0]
        body = bytes([0x20, 0, number, *self.entity, 0x67, 0x48, self.kind, self.reading_type, *bytes(6), *units, 0, multiplier, *bytes(22)])
        body += bytes([0xC0 | len(self.name)]) + self.name.encode()
        return bytes([number, 0, 0x51, 1, len(body)]) + body

    def commands(self, number: int) -> list[str]:
        """Returns the lines of ipmi_sim_cmd(5) that create the sensor."""
        lines, key = ["main_sdr_add 0x20 " + " ".join(map(hex, self.record(number)))], f"0x20 0 {number}"
        if self.value is None:
            return lines
        lines += [f"sensor_add {key} {self.kind} {self.reading_type}", f"sensor_set_event_support {key} enable scanning per-state" + f" {'1' * 15}" * 4]
        if self.reading_type == THRESHOLD:
            return [*lines, f"sensor_set_threshold {key} settable 000111 0 0 0 2 5 10", f"sensor_set_value {key} {self.value} 0"]
        return lines + [f"sensor_set_bit {key} {bit} {self.value >> bit & 1} 0" for bit in range(9)]


class Bmc:
    def __init__(self, programs: Programs, name: str, sensors: list[Sensor]) -> None:
        self.programs, self.folder, port = programs, programs.folder / f"bmc-{name}", free_port()
        self.folder.mkdir()
        (self.folder / "lan.conf").write_text(LAN.format(port=port))
        self.ipmitool = self.folder / "ipmitool"
        command = shlex.join(["/usr/bin/env", f"LD_LIBRARY_PATH={LIBRARIES}", str(HOME / "bin/ipmitool")])
        self.ipmitool.write_text(f'#!/bin/sh\nexec {command} -I lan -H 127.0.0.1 -p {port} -L USER -U reader -P test "$@"\n')
        self.ipmitool.chmod(0o755)
        self.start(sensors)

    def start(self, sensors: list[Sensor]) -> None:
        lines = ["mc_setbmc 0x20", "mc_add 0x20 0 no-device-sdrs 1 1 1 0x03 0 0"]
        lines += [line for number, sensor in enumerate(sensors, 1) for line in sensor.commands(number)]
        (self.folder / "commands").write_text("\n".join([*lines, "mc_enable 0x20", ""]))
        command = [HOME / "bin/ipmi_sim", "-c", self.folder / "lan.conf", "-f", self.folder / "commands", "-s", self.folder, "-n", "-p"]
        self.process = self.programs.start(self.folder.name, list(map(str, command)), LD_LIBRARY_PATH=LIBRARIES)
        wait_for("the simulated BMC", lambda: self.sdr("info"))

    def sdr(self, verb: str) -> str:
        return subprocess.run([self.ipmitool, "sdr", verb], capture_output=True, text=True, check=False).stdout
