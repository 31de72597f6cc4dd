"""Checks that commands accept host names and addresses, and expand host lists as `scontrol show hostnames` does.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/host_names.py
"""

from __future__ import annotations

import json
import pathlib
import random
import subprocess
import urllib.request

from programs import PROGRAM, Programs, Replica, free_port, wait_for

SLURM = str(pathlib.Path(__file__).with_name("slurm.sh"))
VALID = ["n[8-010]", "n[098-101]", "r[1-2]n[1-2]-ib", "a[1-2]b[1-2]c[1-2]", "a b,,c\nd", "[1-2]", "n[1-2][1-2]", "n0[9-10]", "n[1,1]", "x[1-2].y.org"]
INVALID = ["n[1,]", "n[]", "n[1", "n[3-1]", "n[1-3:2]", "n[1-2-3]", "n[a-b]"]


def run(replica: Replica, *words: str, code: int = 0) -> str:
    """Returns the output of a command, or its error if `code` says that it must fail."""
    command = [PROGRAM, "--server", replica.address, *words]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == code, f"{words} exited with {done.returncode}: {done.stdout}{done.stderr}"
    return done.stderr if code else done.stdout


def register(replica: Replica, node: str, host: str, address: str = "") -> None:
    labels = {"navarch.repair": "reboot", "navarch.agent": "test"}
    body = json.dumps({"nodeId": node, "metadata": {"hostname": host, "internalIp": address, "bootId": "1", "labels": labels}}).encode()
    url = f"http://{replica.address}/navarch.ControlPlaneService/RegisterNode"
    urllib.request.urlopen(urllib.request.Request(url, body, {"content-type": "application/json"}), timeout=60).close()


def bad_names_change_nothing(replica: Replica) -> None:
    before = replica.query("audit --by operator")
    assert before is not None
    for names, code, text in [
        (["gpu-[01-04]"], 3, "host name or address gpu-04"),
        (["gpu-01", "gpu-1"], 3, "host name or address gpu-1"),
        (["id-1", "twin"], 2, "matches 2 nodes (odd[1], other)"),
        (["gpu-[01-10000]"], 3, "9987 more"),
        (["gpu-[01-10001]"], 2, "more than 10000"),
        (["gpu-[01-6000]", "n[1-6000]"], 2, "more than 10000"),
        (["n[1-9999][1-9999][1-99999999999999]"], 2, "more than 10000"),
        ([","], 2, "names no node"),
    ]:
        for verb in ("cordon", "drain", "node repair --action reboot --yes", "rollout start --action reboot --yes", "check run --pool a"):
            flag = "--node=" if verb.startswith("check") else ""
            error = run(replica, *verb.split(), *(flag + name for name in names), code=code)
            assert text in error, (verb, names, error)
    assert "ambiguous" in run(replica, "node", "delete", "twin", code=2)
    assert "takes one node" in run(replica, "events", "--subject", "gpu-[01-02]", code=2)
    assert replica.query("audit --by operator") == before


def commands_accept_names(replica: Replica) -> None:
    for verb in ("rollout start --action reboot --dry-run", "node repair --action reboot --dry-run", "cordon", "drain --yes", "uncordon"):
        listed = run(replica, *verb.split(), "gpu-[01-02]", "192.0.2.1", "odd[1]", "-o", "name").split()
        assert sorted(listed) == ["id-1", "id-2", "odd[1]"], (verb, listed)
    run(replica, "node", "repair", "gpu-03", "--action", "reboot")
    for name in ("gpu-03", "GPU-03.example.org", "192.0.2.3"):
        for line in ("get {}", "explain node {}", "events --subject {}", "events --subject node/{}", "operation list --all --node {}",
                     "command send {} cordon", "command list {}"):
            output = run(replica, *line.format(name).split(), "-o", "json")
            assert "id-3" in output and "id-2" not in output, (line, name, output)
    assert run(replica, "node", "delete", "gpu-02", "-o", "name").split() == ["id-2"]
    assert "1 of 2 failed" in run(replica, "cordon", "id-2", "id-1", code=3)


def random_list(dice: random.Random) -> str:
    def numbers() -> str:
        first = dice.choice([0, 1, 8, 9, 99])
        return f"{first:0{dice.randint(1, 3)}}" + dice.choice(["", f"-{first + dice.randint(0, 2):0{dice.randint(1, 3)}}"])

    def part() -> str:
        return f"{dice.choice(['n', 'n0', 'r[1-2]n'])}[{','.join(numbers() for _ in range(dice.randint(1, 2)))}]{dice.choice(['', '-ib'])}"

    return ",".join(part() for _ in range(dice.randint(1, 2)))


def lists_expand_as_in_slurm(replica: Replica) -> None:
    folder, dice = replica.programs.folder / "slurm", random.Random(1)
    folder.mkdir()
    subprocess.run([SLURM, "start", folder, "127.0.0.1"], check=True)
    try:
        for text in VALID + INVALID + [random_list(dice) for _ in range(40)]:
            shown = subprocess.run([SLURM, "run", folder, "scontrol", "show", "hostnames", text], capture_output=True, text=True, check=False)
            assert ("Invalid hostlist" in shown.stdout + shown.stderr) == (text in INVALID), shown
            if text in INVALID:
                run(replica, "cordon", text, code=2)
                continue
            hosts = sorted(set(shown.stdout.split()))
            for host in hosts:
                register(replica, f"of-{host}", host)
            assert sorted(run(replica, "cordon", text, "-o", "name").split()) == [f"of-{host}" for host in hosts], text
    finally:
        subprocess.run([SLURM, "stop", folder], check=True)


def main() -> None:
    checks = [bad_names_change_nothing, commands_accept_names, lists_expand_as_in_slurm]
    if missing := subprocess.run([SLURM, "missing"], capture_output=True, text=True, check=True).stdout:
        print(missing, end="")
        checks.pop()
    with Programs.temporary() as programs, programs.logs_on_failure():
        replica = Replica(programs, "", free_port(), more="heartbeat_timeout: 30m")
        wait_for("operations", lambda: (replica.query("status") or {}).get("level", 0) >= 2)
        for number in (1, 2, 3):
            register(replica, f"id-{number}", f"gpu-0{number}.example.org", f"192.0.2.{number}")
        register(replica, "odd[1]", "twin.east")
        register(replica, "other", "twin.west")
        for check in checks:
            check(replica)
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)


if __name__ == "__main__":
    main()
