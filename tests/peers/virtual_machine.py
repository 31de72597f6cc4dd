#!/usr/bin/env python3
"""Boots the default user data in a virtual machine with real cloud-init and systemd, and takes that machine through faults, a reset, an
upgrade, the Debian package and a reboot. NVIDIA's library, driver and nvidia-smi are stand-ins. The network has only a loopback interface."""

from __future__ import annotations

import hashlib
import json
import os
import pathlib
import platform
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True  # Keep __pycache__ out of the source tree.

from guest import HOST, IMAGE, LIMIT, Cloud, Guest
from programs import PROGRAM, Programs, kill

ROOT = pathlib.Path(__file__).resolve().parents[2]
NAMESPACES = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
SOURCES = {"gpus", "gpu-events", "kernel-log", "mounts", "nvme", "bmc"}
MOUNTS = ["/home", "/home/shared", "/tmp", "/tmp/scratch"]
# The compact record of a power supply's sensor (IPMI 2.0, table 43-2). QEMU has no readings for full records.
SENSORS = bytes([1, 0, 0x51, 2, 31, 0x20, 0, 1, 10, 1, 0x67, 0x40, 8, 0x6F, *[3, 0] * 3, 0xC0, *bytes(10), 0xC4]) + b"PSU1"
CONFIG = """
cluster: {{replica: r1, data_dir: data, peer_address: '127.0.0.1:50052', advertise_address: '{host}:50051', join_key: tls/join.key,
  tls: {{ca: tls/ca.pem, cert: tls/127.0.0.1.pem, key: tls/127.0.0.1-key.pem}}}}
server: {{address: ':50051', tls: {{cert: tls/{host}.pem, key: tls/{host}-key.pem}},
  heartbeat_interval: 5s, heartbeat_timeout: 15m, health_check_interval: 5s, autoscale_interval: 1s}}
providers: {{qemu: {{type: http, url: 'http://127.0.0.1:{port}'}}}}
pools:
  training:
    provider: qemu
    instance_type: qemu
    min_nodes: 1
    max_nodes: 1
    user_data: agent
    join_script_text: "#!/bin/sh\\necho $NAVARCH_NODE_ID >>/root/joined"
    health: {{repair: [reset-gpu, reboot], release_after: 1s, expect: {{mounts: {mounts}}}, checks: {{read-only: {{hold_for: 0s}}}}}}
"""
MOUNT = """mount /dev/nvme0n1 /home
for point in /home/shared /tmp /tmp/scratch; do mkdir -p $point && mount -t tmpfs -o size=8m tmpfs $point; done"""
# Adds what the image of a GPU machine would have. AES is slow under emulation, so curl gets another cipher.
PREPARE = """[ ! -e /usr/bin/nvidia-smi ] || exit 0
curl -fsS {0}/nvml -o /usr/lib/libnvidia-ml.so.1 {0}/nvidia-smi -o /usr/bin/nvidia-smi {0}/guest_driver.ko -o /root/driver.ko
chmod 755 /usr/bin/nvidia-smi
echo tls13-ciphers=TLS_CHACHA20_POLY1305_SHA256 >/root/.curlrc
mkfs.xfs -q /dev/nvme0n1"""
LOAD_DRIVER = "insmod /root/driver.ko; mknod -m 666 /dev/nvidia-uvm c $(sed -n 's/ nvidia-uvm//p' /proc/devices) 0"
AGENT_PID = "$(systemctl show --property MainPID --value navarch-agent)"
DROP_IN = "/run/systemd/system/navarch-agent.service.d"


class Site:
    """A replica with TLS and tokens, and the machine of its only pool."""

    def __init__(self, programs: Programs) -> None:
        self.programs, self.folder, self.binary = programs, programs.folder, programs.folder / "navarch"
        self.cloud = Cloud(self.folder / "cloud")
        self.publish_stand_ins()
        subprocess.run(["strip", "-o", self.binary, PROGRAM], check=True)
        self.cli(f"tls init {self.folder}/tls --hosts {HOST},127.0.0.1")
        os.environ.update(NAVARCH_SERVER=f"https://{HOST}:50051", NAVARCH_CA_FILE=f"{self.folder}/tls/ca.pem", XDG_CONFIG_HOME=f"{self.folder}/config")
        os.environ.update(NAVARCH_AUTH_TOKEN="a-token-of-operators", NAVARCH_AGENT_TOKEN="a-token-of-all-agents")
        (self.folder / "replica.yaml").write_text(CONFIG.format(host=HOST, port=self.cloud.server_port, mounts=MOUNTS))
        self.start_replica("--bootstrap")
        self.wait("the launch", lambda: self.cloud.machine)
        self.name = self.cloud.machine["id"]
        self.guest = Guest(programs, self.cloud, SENSORS)

    def publish_stand_ins(self) -> None:
        files = self.cloud.folder
        subprocess.run(["cc", "-shared", "-fPIC", ROOT / "tests/group/nvml/library.c", "-o", files / "nvml"], check=True)
        shutil.copy(IMAGE / "guest_driver.ko", files)
        (files / "nvidia-smi").write_text('#!/bin/sh\necho "nvidia-smi $*" >/dev/nvidia-uvm\n')
        (files / "vendor-data").write_text("#cloud-config\n" + json.dumps({"bootcmd": [f"({PREPARE.format(self.cloud.guest_url)})", MOUNT]}))

    def start_replica(self, *flags: str) -> None:
        self.replica = self.programs.start("replica", [str(self.binary), "server", "--config", f"{self.folder}/replica.yaml", *flags])
        self.wait("the replica", lambda: self.cli("pool list -o name", check=False))

    def cli(self, line: str, check: bool = True) -> str:
        done = subprocess.run([self.binary, *line.split()], capture_output=True, text=True, check=False, timeout=LIMIT)
        assert done.returncode == 0 or not check, done
        return done.stdout

    def query(self, line: str) -> Any:
        return json.loads(self.cli(f"{line} -o json"))

    def node(self) -> Any:
        return self.query(f"get {self.name}")

    def wait(self, what: str, condition: Callable[[], Any]) -> None:
        until = time.monotonic() + LIMIT
        while not condition():
            assert all(process.poll() is None for process in self.programs.started), f"a process exited during the wait for {what}"
            assert time.monotonic() < until, f"timed out waiting for {what}"
            time.sleep(2)

    def wait_for_service(self) -> None:
        self.wait("the node to be in service", lambda: self.query("list --status active") and not self.query("operation list"))

    def wait_for_repair(self, step: str) -> None:
        def steps() -> list[tuple[str, str]]:
            return [(one["name"], one["state"]) for operation in self.query("operation list --all")[:1] for one in operation["steps"]]

        self.wait(f"the repair {step}", lambda: steps() == [(name, "succeeded") for name in ("drain", step, "verify")])
        self.wait_for_service()

    def wait_for_mounts(self, rule: str, points: list[str]) -> None:
        self.wait(f"{rule} at {points}", lambda: sorted(one["component"] for one in self.node()["conditions"] if one["rule"] == rule) == points)

    def coverage(self) -> dict[str, str]:
        return {one["source"]: one["state"] for one in self.node()["coverage"]}

    def hidden(self) -> set[str]:
        """Returns what root sees on the machine, and the running agent does not."""
        run = self.guest.run
        outside = {one["source"]: one["state"] for one in json.loads(run("navarch agent check -o json 2>/dev/null || true"))["coverage"]}
        expected = outside | dict.fromkeys(SOURCES, "watched")
        self.wait("a report of every source", lambda: expected.keys() <= self.coverage().keys())
        hidden = {source for source, _ in expected.items() - self.coverage().items()}
        pid = run(f"echo {AGENT_PID}")
        probes = {point: f"stat -c %d:%i {point}" for point in MOUNTS} | {"host name": "readlink /proc/self/ns/uts", "device": "head -c 0 /dev/nvidia-uvm"}
        enter = f"echo 0 >/sys/fs/cgroup/system.slice/navarch-agent.service/cgroup.procs; nsenter --target {pid} --mount --uts"
        return hidden | {name for name, probe in probes.items() if run(probe) != run(f"{enter} {probe} || true")}

    def expect_nothing_hidden(self) -> None:
        hidden = self.hidden()
        assert not hidden, f"the unit hides {sorted(hidden)}"

    def explain(self) -> None:
        for line in (f"explain node {self.name}", "events"):
            print(self.cli(line, check=False))
        print(self.guest.run("tail -n 20 /var/log/cloud-init-output.log; journalctl --lines 40 --unit 'navarch*'"))


def default_user_data_registers_the_machine(site: Site) -> None:
    site.wait("the registration", lambda: site.query("list"))
    assert "DataSourceNoCloud" in site.guest.run("cloud-init status --wait --long")
    assert [one["provider_ref"] for one in site.query("instance list --state running")] == [site.name]
    assert site.guest.run(f"ps -o uid= {AGENT_PID}") != "0"


def unit_hides_nothing_even_of_a_driver_that_loads_later(site: Site) -> None:
    site.guest.run(LOAD_DRIVER)
    site.expect_nothing_hidden()
    site.wait_for_service()


def xid_in_the_kernel_log_leads_to_a_reset(site: Site) -> None:
    # The first line comes from a process. If it counted, the repair would be a reboot.
    site.guest.run("echo 'NVRM: Xid (PCI:0000:11:00): 79, pid=7' >/dev/kmsg; echo 'Xid (PCI:0000:12:00): 95, pid=7' >/dev/nvidia-uvm")
    site.wait_for_repair("reset-gpu")
    assert site.guest.run("dmesg").count("nvidia-smi --gpu-reset") == 1


def rollout_upgrades_the_agent_to_the_binary_of_the_replica(site: Site) -> None:
    kill(site.replica)
    site.programs.started.remove(site.replica)
    with site.binary.open("ab") as file:
        file.write(b"another build")
    site.start_replica()
    site.cli("rollout start --pool training --action run:upgrade-agent --yes --watch")
    assert site.guest.run(f"md5sum /proc/{AGENT_PID}/exe").startswith(hashlib.md5(site.binary.read_bytes()).hexdigest())
    assert [node["provider"] for node in site.query(f"list --label navarch.instance={site.name}")] == ["qemu"]
    site.wait_for_service()


def drop_in_that_hides_sources_is_detected(site: Site) -> None:
    # With the dynamic user of 0.3.0, the next step also shows that the agent's state survives the upgrade of that unit.
    settings = "User= DynamicUser=yes ProtectHome=yes ProtectHostname=yes ProtectKernelLogs=yes SupplementaryGroups= DeviceAllow="
    site.guest.run(f"""mkdir {DROP_IN}; printf '%s\\n' '[Service]' {settings} >{DROP_IN}/hide.conf
        systemctl daemon-reload; systemctl restart navarch-agent""")
    site.wait("the blind spots", lambda: {("kernel-log", "unreadable"), ("bmc", "unreadable")} <= site.coverage().items())
    hidden = site.hidden()
    assert hidden >= {"kernel-log", "bmc", "host name", "device", *MOUNTS}, hidden
    assert not site.query("operation list")


def debian_package_takes_over_and_hides_nothing(site: Site) -> None:
    build = [ROOT / "deploy/debian.sh", "--binary", site.binary, "--out", site.cloud.folder]
    package = subprocess.check_output(build, env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none", "CARGO_NET_OFFLINE": "true"}, text=True)
    site.guest.run(f"""curl -fsS {site.cloud.guest_url}/{os.path.basename(package.strip())} -o /var/cache/navarch.deb
        systemctl disable navarch-agent navarch-repair.socket; systemctl stop navarch-repair.socket
        rm -r {DROP_IN} /etc/systemd/system/navarch* /usr/lib/navarch /usr/bin/navarch
        userdel navarch-node; groupdel navarch-repair
        apt-get install --yes /var/cache/navarch.deb
        systemctl enable --now navarch-repair.socket navarch-agent; systemctl restart navarch-agent""")
    site.wait("the end of the blind spots", lambda: "unreadable" not in site.coverage().values())
    site.expect_nothing_hidden()
    site.wait_for_service()


def missing_and_full_mounts_hold_the_node(site: Site) -> None:
    # A sandbox that is set up now must not make these folders look mounted.
    site.guest.run("umount --recursive /home /tmp; systemctl restart navarch-agent")
    site.wait_for_mounts("mount-missing", MOUNTS)
    assert not site.query("list --status active")
    site.guest.run(f"{MOUNT}\nfor point in {' '.join(MOUNTS[1:])}; do fallocate --length 8m $point/full; done")
    site.wait_for_mounts("disk-full", MOUNTS[1:])
    site.guest.run("rm " + " ".join(f"{point}/full" for point in MOUNTS[1:]))
    site.wait_for_service()


def file_system_that_shuts_down_leads_to_a_reboot(site: Site) -> None:
    boot = site.guest.run("cat /proc/sys/kernel/random/boot_id")
    # The agent must start on the broken machine, and one check must find the fault without the kernel log.
    site.guest.run("systemctl stop navarch-agent; xfs_io -x -c shutdown /home; touch /run/empty")
    output = site.guest.run("runuser -u navarch-node -- navarch agent check --kmsg /run/empty || echo status $?")
    assert "has shut down" in output and output.endswith("status 2"), output
    site.guest.run("systemctl start navarch-agent")
    site.wait_for_repair("reboot")
    assert site.guest.run(f"cat /proc/sys/kernel/random/boot_id; touch /home/works; {LOAD_DRIVER}") != boot
    site.expect_nothing_hidden()


def join_script_ran_once(site: Site) -> None:
    assert site.guest.run("cloud-init status --wait >/dev/null; cat /root/joined") == site.name


STEPS = [
    default_user_data_registers_the_machine,
    unit_hides_nothing_even_of_a_driver_that_loads_later,
    xid_in_the_kernel_log_leads_to_a_reset,
    rollout_upgrades_the_agent_to_the_binary_of_the_replica,
    drop_in_that_hides_sources_is_detected,
    debian_package_takes_over_and_hides_nothing,
    missing_and_full_mounts_hold_the_node,
    file_system_that_shuts_down_leads_to_a_reboot,
    join_script_ran_once,
]


def check() -> None:
    for line in ("link set lo up", f"address add {HOST}/32 dev lo"):
        subprocess.run(["ip", *line.split()], check=True)
    with Programs.temporary() as programs, programs.logs_on_failure():
        site = Site(programs)
        for step in STEPS:
            try:
                step(site)
            except Exception:
                site.explain()
                raise
            print(f"ok       {step.__name__.replace('_', ' ')}", flush=True)


def main() -> None:
    if sys.argv[1:] == ["--in-namespaces"]:
        check()
    elif os.getuid() != 0 or platform.machine() != "x86_64" or subprocess.run([*NAMESPACES, "true"], check=False).returncode != 0:
        print("SKIPPED: the virtual machine requires root, namespaces and x86-64")
    elif not (IMAGE / "disk").exists():
        print("SKIPPED: the image of the virtual machine is missing; run tests/peers/install.sh vm")
    else:
        sys.exit(subprocess.run([*NAMESPACES, sys.executable, __file__, "--in-namespaces"], check=False).returncode)


if __name__ == "__main__":
    main()
