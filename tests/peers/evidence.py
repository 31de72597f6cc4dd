"""Checks evidence, tickets and expected drivers, with real agents, the repair helper, and moto as EC2 and S3.

NVML is a stub, and a script stands in for nvidia-bug-report.sh.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/evidence.py [CHECK...]
"""

from __future__ import annotations

import base64
import datetime
import gzip
import hashlib
import io
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import threading
from typing import Any

import boto3
import yaml
from programs import (
    PROGRAM,
    SECRET,
    Programs,
    Replica,
    free_port,
    is_open,
    kill,
    wait_for,
)
from scheduler_fleet import POOL, Group

from cluster import ROOT

XID = "NVRM: Xid (PCI:0000:12:00): 79, pid=7, name=ann-llama, GPU has fallen off the bus."
REPORT = "echo first section | gzip >nvidia-bug-report.log.gz"
TIMEOUT = 20
UPLOAD = """import os, sys, boto3
assert "NAVARCH_AGENT_TOKEN" not in os.environ
key = os.path.basename(sys.argv[2])
boto3.client("s3", endpoint_url=sys.argv[1]).upload_file(sys.argv[2], "evidence", key)
print(f"upload: {sys.argv[2]} to s3://evidence/{key}")
"""


class Machine:
    """The files of a machine with three GPUs."""

    def __init__(self, programs: Programs, node: str) -> None:
        self.programs, self.node, self.folder = programs, node, programs.folder / node
        self.folder.mkdir()
        self.gpus, self.kmsg = self.folder / "gpus", self.folder / "kmsg"
        self.kmsg.write_text("pcieport 0000:00:01.0: AER: Corrected error received\n")
        library = [str(ROOT / "tests/group/nvml/library.c"), "-o", str(self.folder / "libnvidia-ml.so.1")]
        subprocess.run(["cc", "-shared", "-fPIC", *library], check=True)

    def script(self, name: str, text: str) -> pathlib.Path:
        path = self.folder / name
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)
        return path

    def start(self, servers: str, *flags: str, **environment: str) -> subprocess.Popen[bytes]:
        command = [PROGRAM, "agent", "--server", servers, "--node-id", self.node, "--pool", POOL, "--sys-dir", "none"]
        command += ["--kmsg", str(self.kmsg), "--state-dir", str(self.folder / "state"), *flags]
        agent = self.programs.start(self.node, command, LD_LIBRARY_PATH=str(self.folder), NAVARCH_TEST_GPUS=str(self.gpus), **environment)
        wait_for("the registration", lambda: "registered" in (self.programs.folder / f"{self.node}.log").read_text())
        return agent

    def fail(self) -> None:
        with self.kmsg.open("a") as log:
            log.write(f"{XID}\n")

    def helper(self) -> pathlib.Path:
        """Serves one request with the real helper, as navarch-repair.socket does."""
        path, listener = self.folder / "helper", socket.socket(socket.AF_UNIX)
        listener.bind(str(path))
        listener.listen()

        def serve() -> None:
            with listener, listener.accept()[0] as stream:
                environment = {"PATH": f"{self.folder}:{os.defpath}", "TMPDIR": str(self.folder)}
                self.programs.spawn("helper", [str(ROOT / "deploy/systemd/navarch-repair")], environment, stream.fileno(), stream.fileno())

        threading.Thread(target=serve, daemon=True).start()
        return path


def start_group(programs: Programs, mode: str = "repair") -> Group:
    group = Group(programs, programs.fake_cloud("http"))
    health = {"auto_replace": True, "repair": ["reboot", "replace"]}
    pool = {"provider": "cloud", "instance_type": "h100-8x", "max_nodes": 1, "mode": mode, "health": health}
    file = pathlib.Path(group.file("navarch", "r1", {POOL: pool}))
    config = yaml.safe_load(file.read_text())
    config["server"]["evidence_timeout"] = f"{TIMEOUT}s"
    file.write_text(yaml.safe_dump(config))
    group.run("apply", "-f", str(file))
    return group


def evidence_with(group: Group, field: str) -> dict[str, Any]:
    def found() -> list[dict[str, Any]]:
        return [one["evidence"] for one in group.query("incident", "list") if one["evidence"] and one["evidence"][field]]

    return wait_for(f"evidence with `{field}`", found, group.explain)[0]


def check_archive(data: bytes, evidence: dict[str, Any]) -> None:
    assert hashlib.sha256(data).hexdigest() == evidence["sha256"], evidence
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        files = {member.name: archive.extractfile(member).read() for member in archive}
    assert XID.encode() in files["kernel.log"] and b"AER: Corrected" in files["kernel.log"], files
    assert b"GPU 2: " in files["readings.txt"], files
    assert gzip.decompress(files["nvidia-bug-report.log.gz"]) == b"first section\n", files


def seconds(time: str) -> float:
    return datetime.datetime.fromisoformat(time).timestamp()


def hung_collector_and_upload_delay_a_reboot_only_until_the_timeout(programs: Programs) -> None:
    group, machine = start_group(programs), Machine(programs, "n1")
    collector = machine.script("collect", f"trap '' TERM; {REPORT}; sleep 600")
    reboot, upload = machine.script("reboot", 'touch "$0.done"'), machine.script("upload", "sleep 600")
    machine.start(group.servers, f"--diagnostic=collect={collector}", f"--diagnostic=reboot={reboot}", f"--evidence-upload={upload}")
    machine.fail()
    deadline = evidence_with(group, "summary")["deadline"]
    group.kill_leader()
    wait_for("the reboot", (machine.folder / "reboot.done").exists, group.explain)
    evidence = evidence_with(group, "sha256")
    assert evidence["deadline"] == deadline and round(seconds(deadline) - seconds(evidence["requested_at"])) == TIMEOUT, evidence
    assert "did not finish" in evidence["error"] and not evidence["finished"], evidence
    check_archive(pathlib.Path(evidence["location"]).read_bytes(), evidence)
    (command,) = group.query("command", "list", "n1")
    assert seconds(command["issued_at"]) >= seconds(deadline), command
    print(f"the reboot was issued {seconds(command['issued_at']) - seconds(deadline):.1f} s after the timeout")
    assert not group.findings("evidence")


def observed_node_gets_a_ticket_and_a_partial_report_from_the_helper(programs: Programs) -> None:
    group, machine = start_group(programs, "observe"), Machine(programs, "n1")
    machine.script("nvidia-bug-report.sh", f"trap '' TERM; {REPORT}; sleep 600")
    machine.start(group.servers, f"--diagnostic=collect={machine.helper()}", "--label=ticket.PhysicalHostName=rack7-3", "--evidence-upload=/bin/false")
    assert [gpu["serial_number"] for gpu in group.node("n1")["gpus"]] == ["1654000000000", "", "1654000000002"]
    machine.fail()
    evidence_with(group, "summary")
    machine.gpus.write_text("lost 2\n")
    evidence = evidence_with(group, "finished")
    assert "did not finish" in evidence["error"] and "upload command failed" in evidence["error"], evidence
    check_archive(pathlib.Path(evidence["location"]).read_bytes(), evidence)
    group.run("incident", "annotate", "inc-1", "--note", "it was the job ann-llama")
    for form in ("table", "json"):
        ticket = group.run("incident", "export", "inc-1", "-o", form)
        facts = ("1654000000002", "692-TEST", "G520.TEST", "550.54.15", "rack7-3", "fallen off the bus", evidence["sha256"])
        assert all(fact in ticket for fact in facts) and "ann-llama" not in ticket, ticket
    assert group.query("command", "list", "n1") == []


def archive_and_hash_survive_the_termination(programs: Programs) -> None:
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    programs.start("moto", [str(pathlib.Path(sys.executable).parent / "moto_server"), "-p", str(port)])
    wait_for("moto", lambda: is_open(port))
    ec2, s3 = (boto3.Session("id", SECRET, region_name="us-east-1").client(name, endpoint_url=url) for name in ("ec2", "s3"))
    s3.create_bucket(Bucket="evidence")
    provider = {"type": "aws", "region": "us-east-1", "url": url, "image": ec2.describe_images()["Images"][0]["ImageId"]}
    pool = {"provider": "aws", "instance_type": "g5.xlarge", "min_nodes": 1, "max_nodes": 1, "health": {"auto_replace": True, "unhealthy_after": 1}}
    sections = yaml.safe_dump({"providers": {"aws": provider}, "pools": {POOL: pool}})
    replica = Replica(programs, sections, free_port(), more="heartbeat_timeout: 90s")
    (node,) = wait_for("a machine", lambda: replica.machines(POOL, "pending-registration"), lambda: replica.explain(POOL))
    user_data = base64.b64decode(ec2.describe_instance_attribute(InstanceId=node, Attribute="userData")["UserData"]["Value"])
    token = re.search(r'NAVARCH_AGENT_TOKEN=\\"(.+?)\\"', user_data.decode())[1]
    machine = Machine(programs, node)
    (machine.folder / "upload.py").write_text(UPLOAD)
    collector = machine.script("collect", f'until [ -e "$0.go" ]; do sleep 0.1; done; {REPORT}')
    flags = (f"--diagnostic=collect={collector}", f"--evidence-upload={sys.executable} {machine.folder}/upload.py {url}")
    agent = machine.start(replica.address, *flags, NAVARCH_AGENT_TOKEN=token, AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY=SECRET)
    machine.fail()

    def state() -> str:
        return ec2.describe_instances(InstanceIds=[node])["Reservations"][0]["Instances"][0]["State"]["Name"]

    wait_for("the wait for evidence", lambda: "collect the evidence" in str(replica.query("operation list")), lambda: replica.explain(POOL))
    assert state() == "running"
    (machine.folder / "collect.go").touch()
    wait_for("the termination", lambda: state() == "terminated", lambda: replica.explain(POOL))
    kill(agent)
    shutil.rmtree(machine.folder)
    logged = ("XID 79", "step=drain", "step=terminate")
    wait_for("the leader's log lines", lambda: all(text in (programs.folder / "replica.log").read_text() for text in logged))
    ticket = replica.query("incident export inc-1")
    evidence = ticket["evidence"]
    assert ticket["machine"]["id"] == node and evidence["uploaded"] and not evidence["error"], ticket
    check_archive(s3.get_object(Bucket="evidence", Key=evidence["location"].removeprefix("s3://evidence/"))["Body"].read(), evidence)


def kernel_log_and_readings_outlive_a_machine_without_an_upload(programs: Programs) -> None:
    group, machine = start_group(programs), Machine(programs, "n1")
    lines = [f"NVRM: GPU0 RPC history entry {number}" for number in range(30)]
    machine.kmsg.write_text("".join(f"{line}\n" for line in lines))
    agent = machine.start(group.servers, "--diagnostic=collect=/bin/true")
    assert "--evidence-upload" in group.findings("evidence")[0]
    machine.fail()
    evidence_with(group, "finished")
    kill(agent)
    shutil.rmtree(machine.folder)
    for verb in ("get", "export"):
        text = group.run("incident", verb, "inc-1")
        assert all(fact in text for fact in (*lines, "fallen off the bus", "GPU 0: ", "GPU 2: ")), text


def rollout_fails_until_its_program_installs_the_expected_driver(programs: Programs) -> None:
    group, machine = start_group(programs), Machine(programs, "n1")
    machine.start(group.servers, f"--diagnostic=upgrade={machine.script('upgrade', 'true')}")
    assert not group.findings("evidence")
    group.run("rollout", "start", "n1", "--action", "run:upgrade", "--expect-driver", "580.*", "--yes")
    wait_for("the failure", lambda: "is 550.54.15, but 580.* is expected" in group.rollout()["nodes"][0]["message"], group.explain)
    machine.script("upgrade", f"echo driver 0 580 >{machine.gpus}")
    group.run("rollout", "resume", "ro-1")
    wait_for("the success", lambda: group.rollout()["state"] == "succeeded", group.explain)


def main() -> None:
    for check in (
        hung_collector_and_upload_delay_a_reboot_only_until_the_timeout,
        observed_node_gets_a_ticket_and_a_partial_report_from_the_helper,
        archive_and_hash_survive_the_termination,
        kernel_log_and_readings_outlive_a_machine_without_an_upload,
        rollout_fails_until_its_program_installs_the_expected_driver,
    ):
        if any(part in check.__name__ for part in sys.argv[1:] or [""]):
            with Programs.temporary("navarch-evidence-") as programs, programs.logs_on_failure():
                check(programs)
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)


if __name__ == "__main__":
    main()
