"""Uses the fleet of `navarch dev` as an operator would: configuration as code, bulk actions and injected faults.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/operator_day.py
"""

from __future__ import annotations

import json
import os
import pty
import re
import subprocess
import termios
from concurrent.futures import ThreadPoolExecutor

import yaml
from dev_group import ROOT, TOKEN, DevGroup, default_fleet
from programs import LIMIT, PROGRAM, Programs, free_dev_port, wait_for


def configuration_applies_unchanged_and_rolls_back(group: DevGroup) -> None:
    before = group.expect("config get")
    group.expect("apply -f -", "no changes", stdin=before)
    fleet = yaml.safe_load(before)
    fewer_checks = fleet | {"server": fleet.get("server", {}) | {"enabled_health_checks": ["xid"]}}
    group.expect("apply -f - --dry-run", "running agents keep", stdin=json.dumps(fewer_checks))
    fleet["pools"]["new"] = {"provider": "fake", "instance_type": "h100-8x", "max_nodes": 2, "health": {"unhealthy_after": 3}}
    group.expect("apply -f - --dry-run", "0 to 2 machines of type h100-8x; about $0 to $", stdin=json.dumps(fleet))
    for _ in range(2):
        response = group.call("OperatorService/ApplyFleet", {"yaml": json.dumps(fleet), "reason": "ticket-7"}, "repeated")
        assert response["changes"] == ["pools.new: added"], response
    assert group.expect("config history").count("ticket-7") == 1 and "ticket-7" in group.page("/ui/config")
    assert group.expect("config get --revision 1") == before
    group.expect("config rollback 99", "no revision 99", 3)
    group.expect("config rollback", "pools.new: removed")
    assert group.expect("config get") == before


def pool_operators_change_only_their_pools_even_at_the_same_time(group: DevGroup) -> None:
    fleet = yaml.safe_load(group.expect("config get"))
    fleet["pools"]["batch"]["user_data_text"] = "password=hunter2\n"
    group.expect("apply -f -", stdin=json.dumps(fleet))
    tokens = {pool: group.token(f"{pool} --role operator --pool {pool}") for pool in fleet["pools"]}

    def grow(pool: str) -> None:
        own = yaml.safe_load(group.expect("config get", token=tokens[pool]))
        assert list(own) == ["pools"] and list(own["pools"]) == [pool] and "hunter2" not in str(own), own
        own["pools"][pool]["max_nodes"] = fleet["pools"][pool]["max_nodes"] = 50
        group.expect(f"apply -f - --pool {pool}", "1 change applied", stdin=json.dumps(own), token=tokens[pool])

    with ThreadPoolExecutor() as threads:
        list(threads.map(grow, tokens))
    assert yaml.safe_load(group.expect("config get")) == fleet
    for line in ("apply -f -", "apply -f - --pool serving", "config rollback 1", "config get --revision 1"):
        group.expect(line, code=6, stdin=json.dumps(fleet), token=tokens["batch"])
    for key, value in {"budget": None, "image": "other", "scheduler": {"partition": "training"}}.items():
        changed = json.dumps({"pools": {"batch": fleet["pools"]["batch"] | {key: value}}})
        group.expect("apply -f - --pool batch", key, 6, changed, tokens["batch"])
    assert "not visible to you" in group.page("/ui/replicas", token=tokens["batch"])
    assert "training" not in group.page("/ui/nodes", token=tokens["batch"])


def drained_pool_is_one_entry_and_a_review_changes_nothing(group: DevGroup) -> None:
    review = group.page("/ui/nodes?pool=serving", "action=drain&do=matching")
    nodes = "".join(f"&node={one}" for one in re.findall('name="node" value="([^"]*)"', review))
    assert "Drain: 10 nodes" in review and not group.expect("list --status draining -o name")
    assert "not allowed" in group.page("/ui/nodes", f"action=drain&do=confirm&reason=x{nodes}", group.token("viewer --role viewer"))
    group.page("/ui/nodes", f"action=drain&do=confirm&reason=x{nodes}")
    wait_for("one entry", lambda: re.search("10 nodes are out of service.*are drained.*they cost", group.page("/ui/")), lambda: group.page("/ui/"))
    group.page("/ui/nodes", f"action=uncordon&do=confirm&reason=x{nodes}")
    group.wait("status", "30 of 32 in service")


def output_matches_the_state(group: DevGroup) -> None:
    assert "retention" not in group.expect("status") and "retention" in group.expect("status -o wide")
    assert "Out of service" not in group.expect("status"), "spares are no problem"
    group.expect("top --once", "18 of 18")
    assert "/ui/" in group.page("/")
    assert json.loads(group.expect("status -o json"))["cluster_id"][:8] in group.page("/ui/")
    fleet = yaml.safe_load(group.expect("config get --pool training"))
    smaller = {"pools": {"training": fleet["pools"]["training"] | {"min_nodes": 1, "max_nodes": 5}}}
    group.expect("apply -f - --pool training --dry-run", "scale down from 18 to 5", stdin=json.dumps(smaller))
    fleet["pools"]["training"]["budget"] = {"dollars_a_month": 1, "then": "hold"}
    group.expect("apply -f - --pool training", stdin=json.dumps(fleet))
    wait_for("the spent budget", lambda: "budget" in group.run("pool scale training --nodes 30 --dry-run").stderr)
    group.expect("config rollback")
    group.call("ControlPlaneService/RegisterNode", {"nodeId": "odd", "metadata": {"labels": {"path": "~/a,"}}})
    assert group.expect("list -l path=~/a, -o name") == "odd"
    group.expect("list -l path=~/b", "cannot read", 2)
    assert "sending heartbeats" not in group.expect("explain node odd -o wide")
    group.expect("explain odd", "node/odd")
    group.expect("explain training", "pool/training")
    group.expect("explain nothing", "no node, pool, instance or job is named", 3)
    group.expect("node delete odd", "deleted")


def context_file_names_a_token_file_and_may_not_be_silently_empty(group: DevGroup) -> None:
    context = group.folder / "navarch/context.yaml"
    context.parent.mkdir()
    context.touch()
    group.expect("token whoami", "is empty")
    (group.folder / "token").write_text(TOKEN)
    context.write_text(f"token_file: {group.folder}/token")
    group.expect("token whoami", "admin", token="")


def top_quits_on_q_and_restores_the_terminal(group: DevGroup) -> None:
    keyboard, terminal = pty.openpty()
    termios.tcsetwinsize(terminal, (50, 120))
    top = group.programs.spawn("top", ["setsid", "--ctty", PROGRAM, "top"], os.environ | group.environment(TOKEN), stdin=terminal, stdout=terminal)
    with group.programs.logs_on_failure("top.log"):
        wait_for("unbuffered input", lambda: not termios.tcgetattr(terminal)[3] & termios.ICANON)
        os.write(keyboard, b"q")
        assert top.wait(LIMIT) == 0 and termios.tcgetattr(terminal)[3] & termios.ICANON


def injected_faults_end_as_the_quick_start_says(group: DevGroup) -> None:
    def first(pool: str) -> str:
        return group.expect(f"list --pool {pool} -o name").split()[0]

    faults = {"xid": "reset-gpu", f"dead-port {first('serving')}": "reboot", f"spot-notice {first('batch')}": "terminate"}
    steps = {group.expect(f"dev inject {fault} -o name"): step for fault, step in faults.items()}
    for node, step in steps.items():
        line = f"operation list --all --node {node}"
        group.wait(line, "succeeded")
        assert any(one["name"] == step for one in json.loads(group.expect(f"{line} -o json"))[0]["steps"])
    assert '<b class="bad">95</b>' in group.page(f"/ui/node?id={next(iter(steps))}")
    group.wait("events --since 0", "spare-activated")
    assert "/ui/node?id=" not in group.page("/ui/nodes?q=spare&state=active")
    rack = group.expect("dev inject dark-rack -o name").split()
    group.wait("breaker list", "spine-1/rack")
    group.wait("list --pool training", "silent")
    assert "nothing is wrong" not in group.expect(f"explain node {rack[0]}")
    assert sorted(group.expect("dev inject power-on -o name").split()) == sorted(rack)
    killed = group.expect("dev inject kill-leader -o name")
    group.wait("status -o wide", "3 of 3 reachable")
    assert re.search(f"{killed} .*(signal|killed)", (group.folder / "dev.log").read_text())


def secured_group_deploys_with_the_commands_of_the_manual(programs: Programs) -> None:
    script = re.findall(r"## On one machine.*?```sh\n(.*?)```", (ROOT / "docs/deploy.md").read_text(), re.DOTALL)[0]
    port = free_dev_port()
    for number, written in enumerate(("50051", "50061", "50071")):
        script = script.replace(f"127.0.0.1:{written}", f"127.0.0.{number + 1}:{port}")
    path = f"{os.path.dirname(os.path.abspath(PROGRAM))}:{os.environ['PATH']}"
    check = "until navarch list -o name | grep gpu-1; do sleep 0.3; done; unset NAVARCH_TOKEN_FILE; navarch list || echo refused $?"
    command = ["timeout", str(LIMIT), "bash", "-ec", f"trap 'kill $(jobs -p); wait' EXIT\n{script}{check}"]
    done = subprocess.run(command, cwd=programs.folder, env={"PATH": path, "HOME": str(programs.folder)}, capture_output=True, text=True, check=False)
    assert "refused 6" in done.stdout and "Leader" in done.stdout and "Security" not in done.stdout, done


def main() -> None:
    with Programs.temporary() as programs:
        secured_group_deploys_with_the_commands_of_the_manual(programs)
        group = default_fleet(programs)
        for check in (
            configuration_applies_unchanged_and_rolls_back, pool_operators_change_only_their_pools_even_at_the_same_time,
            drained_pool_is_one_entry_and_a_review_changes_nothing, output_matches_the_state,
            context_file_names_a_token_file_and_may_not_be_silently_empty, top_quits_on_q_and_restores_the_terminal,
            injected_faults_end_as_the_quick_start_says,
        ):
            check(group)
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)


if __name__ == "__main__":
    main()
