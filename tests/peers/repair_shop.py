"""Takes a machine from a reported fault to a job, with the commands of docs/send-back.md, on a real Slurm and a real Kubernetes.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/repair_shop.py [SCHEDULER...]

The management controller is OpenStack's Redfish emulator. NVML, the repairs and the test's program are stand-ins.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
import time
import uuid
from collections.abc import Callable
from typing import Any

import yaml
from existing_slurm import write_script
from programs import PROGRAM, kill, wait_for
from redfish import HOST, PASSWORD, Bmc
from scheduler_fleet import Group, Scheduler, Testbed, testbed
from scheduler_kubernetes import LABELS, Kubernetes
from scheduler_slurm import ISOLATED, JOB, Slurm
from schedulers import MISSING

from cluster import ROOT

GUIDE = (ROOT / "docs/send-back.md").read_text()
MACHINES, FAULTY, GPU = ("01", "02", "03"), "02", 2
NODE = f"gpu-{FAULTY}"
# The serial numbers that the stand-in for NVML gives the faulty GPU and its successor.
OLD_SERIAL, NEW_SERIAL = "1654000000022", "1654000000992"
WAITING = "waiting"


def guide_pool() -> dict[str, Any]:
    (text,) = re.findall(r"```yaml\n(.*?)```", GUIDE, re.DOTALL)
    return yaml.safe_load(text)["pools"]["gpus"]


class Shop:
    """Three machines of an external pool. The test fails on the faulty one for as long as it has the file `broken`."""

    def __init__(self, bed: Testbed, scheduler: Scheduler, pool: dict[str, Any]) -> None:
        self.bed, self.scheduler, self.folder = bed, scheduler, bed.programs.folder
        self.group = bed.start_group()
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        self.broken = self.folder / FAULTY / "broken"
        self.repairs: list[str] = []
        self.bmc: Bmc | None = None
        subprocess.run(["cc", "-shared", "-fPIC", "-o", self.folder / "libnvidia-ml.so.1", ROOT / "tests/group/nvml/library.c"], check=True)
        for machine in MACHINES:
            home = self.folder / machine
            (home / "proc/sys/kernel/random").mkdir(parents=True)
            (home / "gpus").write_text("".join(f"part {gpu} {int(machine)}\n" for gpu in range(3)))
            write_script(home / "burn-in", f"[ ! -e {home}/broken ]")
            scheduler.join(machine, cordoned=False)
            self.boot(machine)
        self.group.apply_pools({"gpus": pool})
        self.wait("the first test of every node", lambda: len(self.first_passes()) == len(MACHINES) and not any(scheduler.drains().values()))

    def first_passes(self) -> set[str]:
        sweeps = (self.group.query("check", "status", name) for name in self.group.run("-o", "name", "check", "list").split())
        return {node["node_id"] for sweep in sweeps for node in sweep["nodes"] if "passed" in node["verdict"].lower()}

    def boot(self, machine: str) -> None:
        home = self.folder / machine
        if machine in self.agents:
            kill(self.agents[machine])
        (home / "proc/sys/kernel/random/boot_id").write_text(str(uuid.uuid4()))
        (home / "kmsg").write_text("")
        command = [PROGRAM, "agent", "--server", self.group.servers, "--node-id", f"gpu-{machine}", "--state-dir", f"{home}/state"]
        command += ["--kmsg", f"{home}/kmsg", "--proc-dir", f"{home}/proc", "--sys-dir", f"{home}/proc", f"--diagnostic=burn-in={home}/burn-in"]
        command += [f"--diagnostic={repair}=/usr/bin/touch {home}/{repair}" for repair in ("reset-gpu", "reboot")]
        name = f"gpu-{machine}-{len(self.bed.programs.started)}"
        self.agents[machine] = self.bed.programs.start(name, command, LD_LIBRARY_PATH=str(self.folder), NAVARCH_TEST_GPUS=f"{home}/gpus")

    def step(self) -> None:
        """Performs the repairs that were requested, and checks that the broken machine has no job."""
        if self.bmc and len(self.bmc.resets()) > self.repairs.count("restart"):
            (self.folder / FAULTY / "restart").touch()
        for repair in ("reset-gpu", "reboot", "restart"):
            for request in self.folder.glob(f"*/{repair}"):
                assert request.parent.name == FAULTY, request
                request.unlink()
                self.repairs.append(repair)
                if repair != "reset-gpu":
                    self.boot(FAULTY)
        assert WAITING not in self.scheduler.running() or not self.broken.exists(), "a job runs on the broken machine"

    def wait(self, what: str, condition: Callable[[], Any]) -> None:
        def poll() -> Any:
            self.step()
            return condition()

        wait_for(what, poll, lambda: self.group.call("explain", "node", NODE).stdout + self.group.call("check", "status").stdout, limit=240)
        self.bed.log(f"ok: {what}")

    def follow(self, heading: str) -> list[str]:
        """Runs the commands of a section of the guide, and returns their outputs."""
        section = GUIDE.split(f"## {heading}\n")[1].split("\n## ")[0]
        return [self.group.run(*shlex.split(line)) for line in re.findall(r"^\$ navarch (.*)", section, re.MULTILINE)]

    def report(self) -> None:
        self.broken.touch()
        (answer,) = self.follow("Report a fault")
        assert "inc-1" in answer and "reset-gpu and tested" in answer, answer
        self.wait("the drain", lambda: "wrong values" in self.scheduler.drains()[FAULTY])

    def incident(self) -> dict[str, Any]:
        return self.group.query("incident", "get", "inc-1")

    def tests(self) -> list[str]:
        return [one["result"] for one in self.incident()["tests"]]

    def fix(self) -> None:
        """Removes the fault, after which the job that has waited must be the result of a passed test."""
        self.broken.unlink()
        self.wait("the job", lambda: self.scheduler.running().get(WAITING) == FAULTY)
        assert self.tests()[-1] == "passed", self.incident()
        self.wait("the incident's end", lambda: self.incident()["resolution"] == "repaired")
        assert self.group.run("-o", "name", "incident", "list").split() == ["inc-1"]


def stays_at_the_vendor(shop: Shop) -> None:
    ticket, *_ = shop.follow("Send it")
    assert OLD_SERIAL in ticket and "computes wrong values" in ticket, ticket
    for table in shop.follow("Choose the machines to send back"):
        assert all(word in table.splitlines()[1] for word in (NODE, OLD_SERIAL, "RMA-4711")), table
    for _ in range(2):
        shop.boot(FAULTY)
        until = time.monotonic() + 20
        shop.wait("a boot at the vendor", lambda until=until: time.monotonic() > until)
    assert shop.scheduler.drains()[FAULTY] and len(shop.tests()) == len(shop.repairs) == 3, shop.incident()


def on_slurm(bed: Testbed) -> None:
    slurm, pool = Slurm(bed.programs), guide_pool()
    pool["scheduler"]["slurm"] = bed.start_scheduler(slurm)["notifier"]["slurm"]
    bmc = Bmc(bed.programs, "bmc", HOST, power="On")
    os.environ["BMC_PASSWORD"] = PASSWORD
    pool["external"]["partition"] = "train"
    pool["external"]["bmcs"][0] |= bmc.keys()
    shop = Shop(bed, slurm, pool)
    shop.bmc = bmc
    shop.report()
    slurm.command("sbatch", "--quiet", "--gpus=8", "-w", NODE, "-J", WAITING, "--output=/dev/null", "--wrap", JOB.format(WAITING))
    shop.wait("the reboot", lambda: "reboot" in shop.repairs)
    shop.group.kill_leader()
    shop.wait("the end of the repairs", lambda: "needs-replacement" in shop.group.call("-o", "json", "status").stdout)
    assert (shop.repairs, shop.tests()) == (["reset-gpu", "reboot", "restart"], ["failed"] * 3), shop.incident()
    stays_at_the_vendor(shop)

    with (shop.folder / FAULTY / "gpus").open("a") as gpus:
        gpus.write(f"part {GPU} 99\n")
    shop.boot(FAULTY)
    shop.wait("the new GPU", lambda: shop.incident()["parts"])
    shop.group.kill_leader()
    shop.wait("the failed test and the next repair", lambda: len(shop.repairs) == 4)
    ticket = shop.group.run("incident", "export", "inc-1")
    assert re.search(f"Since exchanged for:? +{NEW_SERIAL}", ticket), ticket
    shop.fix()
    assert shop.tests() == ["failed"] * 4 + ["passed"], shop.incident()
    (history,) = shop.follow("Take it in again")
    assert f"GPU {GPU} was exchanged: {OLD_SERIAL} is now {NEW_SERIAL}" in history, history


def on_kubernetes(bed: Testbed) -> None:
    kubernetes, pool, switch = Kubernetes(bed.programs), guide_pool(), bed.programs.folder / "switch"
    pool["scheduler"] = bed.start_scheduler(kubernetes)["notifier"]
    pool["external"] = {"node_selector": LABELS, "restart": "command"}
    write_script(switch, f"touch {bed.programs.folder}/${{1#gpu-}}/restart")
    Group.restart_command = (str(switch),)
    shop = Shop(bed, kubernetes, pool)
    shop.report()
    # No node is left for a control run.
    for job in ("first", "second"):
        kubernetes.submit(job)
    shop.wait("the jobs on the other nodes", lambda: len(kubernetes.running()) == 2)
    kubernetes.submit(WAITING)
    shop.wait("the reboot", lambda: "reboot" in shop.repairs)
    shop.group.kill_leader()
    shop.wait("the power cycle", lambda: "restart" in shop.repairs)
    shop.fix()
    assert (shop.repairs, shop.tests()) == (["reset-gpu", "reboot", "restart"], ["failed", "failed", "passed"]), shop.incident()


STORIES: dict[str, Callable[[Testbed], None]] = {"slurm": on_slurm, "kubernetes": on_kubernetes}


def main() -> None:
    match sys.argv[1:]:
        case ["--play", name]:
            with testbed(name) as bed:
                STORIES[name](bed)
        case names:
            for name in names or STORIES:
                if reason := MISSING[name]():
                    print(f"SKIPPED: {name}: {reason}", flush=True)
                else:
                    subprocess.run([*(ISOLATED if name == "slurm" else ()), sys.executable, __file__, "--play", name], check=True)


if __name__ == "__main__":
    main()
