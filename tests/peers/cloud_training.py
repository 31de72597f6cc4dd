"""Launches pools for multi-node training on moto and on a fake Google Cloud, and judges every request by the cloud's model.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/cloud_training.py
"""

from __future__ import annotations

import json
import pathlib
import sys
import time
from collections import Counter
from typing import Any

from cloud_mock import (
    Answer,
    Mock,
    Request,
    check_ec2,
    check_google,
    check_value,
    ec2_error,
    google_document,
)
from clouds import REGION, Fleet, ec2
from programs import Programs, free_port, is_open, wait_for

BLOCK = "cr-0b10c"


def in_minutes(minutes: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + minutes * 60))


class Aws:
    """moto, with what it lacks: a Capacity Block of two machines in the second zone, a full zone, slow terminations, and a topology."""

    def __init__(self, url: str) -> None:
        self.url, self.block_end = url, in_minutes(600)
        self.in_block: list[str] = []
        self.given_up: list[str] = []
        self.shuts_down_slowly = False

    def respond(self, request: Request) -> Answer:
        fields = request.fields
        if fields["Action"] == "DescribeCapacityReservations":
            return 200, (
                f"<R><capacityReservationSet><item><capacityReservationId>{BLOCK}</capacityReservationId><state>active</state>"
                f"<availabilityZone>{REGION}b</availabilityZone><availableInstanceCount>{2 - len(self.in_block)}</availableInstanceCount>"
                f"<endDate>{self.block_end}</endDate><reservationType>capacity-block</reservationType></item></capacityReservationSet></R>"
            )
        if fields["Action"] == "DescribeInstanceTopology":
            nodes = "<networkNodeSet><item>nn-top</item><item>nn-near</item></networkNodeSet>"
            items = "".join(f"<item><instanceId>{one}</instanceId>{nodes}</item>" for one in check_ec2(fields)["InstanceIds"])
            if "NextToken" not in fields:
                return 200, "<R><instanceSet/><nextToken>more</nextToken></R>"
            return 200, f"<R><instanceSet>{items}</instanceSet></R>"
        is_launch = fields["Action"] == "RunInstances" and "DryRun" not in fields
        if is_launch and "cards" in fields.values() and fields["Placement.AvailabilityZone"] == f"{REGION}a":
            return ec2_error(500, "InsufficientInstanceCapacity")
        status, text = request.forward(self.url)
        if is_launch and status == 200:
            machine = text.split("<instanceId>")[1].split("<")[0]
            if BLOCK in fields.values():
                self.in_block.append(machine)
            elif "late" in fields.values() and not self.given_up:
                self.given_up.append(machine)
                ec2(self.url).terminate_instances(InstanceIds=[machine])
                return status, text.replace("<name>running<", "<name>pending<")
        for machine in self.in_block:
            text = text.replace(f"{machine}</instanceId>", f"{machine}</instanceId><capacityReservationId>{BLOCK}</capacityReservationId>")
        if fields.get("InstanceId.1") in self.given_up:
            text = text.replace("Client.UserInitiatedShutdown", "Server.InsufficientInstanceCapacity")
        return status, text.replace("<name>terminated<", "<name>shutting-down<") if self.shuts_down_slowly else text


def prepare_aws(cloud: Any, url: str) -> str:
    """Creates a network and a launch template, and returns the configuration."""
    images = [one["ImageId"] for one in cloud.describe_images()["Images"][:2]]
    network = cloud.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
    subnets = {
        zone: cloud.create_subnet(VpcId=network, CidrBlock=f"10.0.{number}.0/24", AvailabilityZone=zone)["Subnet"]["SubnetId"]
        for number, zone in enumerate(f"{REGION}{letter}" for letter in "abc")
    }
    group = cloud.create_security_group(GroupName="efa", Description="efa", VpcId=network)["GroupId"]
    card = {"SubnetId": subnets[f"{REGION}c"], "Groups": [group]}
    cards = [card | {"NetworkCardIndex": n, "DeviceIndex": n, "InterfaceType": "efa-only" if n else "interface"} for n in range(3)]
    data = {"ImageId": images[1], "NetworkInterfaces": cards, "Placement": {"GroupName": "of-template"}}
    cloud.create_launch_template(LaunchTemplateName="training", LaunchTemplateData=data)
    cloud.create_launch_template(LaunchTemplateName="plain", LaunchTemplateData={"ImageId": images[1]})
    return f"""providers:
  aws:
    {{type: aws, region: {REGION}, url: '{url}', image: {images[0]}, launches_per_minute: 600, subnets: {json.dumps(subnets)},
     security_groups: [{group}], prices: {{p5.48xlarge: {{on-demand: 55, capacity-block: 31}}}}}}
pools:
  template: {{provider: aws, instance_type: h100-8x, max_nodes: 1, launch_template: {{name: training, version: 1}}}}
  cards:
    {{provider: aws, instance_type: a100-8x, max_nodes: 6, launch_template: plain, efa: true, placement_group: own,
     budget: {{dollars_a_month: 9}}}}
  late: {{provider: aws, instance_type: a10-1x, max_nodes: 1, external_ip: false}}
  block:
    instance_type: h100-8x
    max_nodes: 5
    efa: false
    health: {{auto_replace: true}}
    providers: [{{name: aws, priority: 1, market: capacity-block, reservation: {BLOCK}}}, {{name: aws, priority: 2}}]
"""


def launched(replica: Fleet, pool: str, count: int) -> list[Any]:
    def found() -> list[Any]:
        listed = replica.query(f"instance list --pool {pool}") or []
        live = [one for one in listed if one.get("provider_ref") and one["state"].lower().endswith(("registration", "running"))]
        return live if len(live) == count else []

    return list(wait_for(f"{count} machines of {pool}", found, lambda: replica.explain(pool)))


def machines_get_their_network(replica: Fleet, cloud: Any, mock: Mock) -> None:
    """moto keeps no placement groups and ignores a template's cards, so those are read from the requests."""

    def described(instance: Any, name: str) -> tuple[Any, Any]:
        machine = cloud.describe_instances(InstanceIds=[instance["provider_ref"]])["Reservations"][0]["Instances"][0]
        template = cloud.describe_launch_template_versions(LaunchTemplateName=name)["LaunchTemplateVersions"][0]
        assert {"Key": "aws:ec2launchtemplate:id", "Value": template["LaunchTemplateId"]} in machine["Tags"]
        assert machine["ImageId"] == template["LaunchTemplateData"]["ImageId"]
        return machine, check_ec2(next(one.fields for one in mock.requests if one.fields.get("ClientToken") == machine["ClientToken"]))

    _, request = described(launched(replica, "template", 1)[0], "training")
    assert not {"NetworkInterfaces", "SubnetId", "SecurityGroupIds", "Placement"} & set(request), request
    for machine, request in (described(one, "plain") for one in launched(replica, "cards", 6)):
        cards = cloud.describe_network_interfaces()["NetworkInterfaces"]
        cards = [one for one in cards if one.get("Attachment", {}).get("InstanceId") == machine["InstanceId"]]
        assert len(cards) == 5, "a p4d has four EFA cards beside its first interface"
        assert (machine["Placement"]["AvailabilityZone"], request["Placement"]["GroupName"]) == (f"{REGION}b", "own")
    assert "pool cards leaves out 6 machines" in json.dumps(replica.query("status"))


def block_is_filled_first_and_left_before_its_end(replica: Fleet, cloud: Any, aws: Aws) -> None:
    machines = launched(replica, "block", 3)
    placed = sorted((one["price_per_hour"], one["zone"]) for one in machines)
    assert placed == [(31, f"{REGION}b"), (31, f"{REGION}b"), (55, f"{REGION}a")], placed
    for one in machines:
        replica.boot(cloud, one["provider_ref"])
    wait_for("the block's end", lambda: BLOCK in json.dumps(replica.query(f"explain node {aws.in_block[0]}")))
    wait_for("the location", lambda: "nn-top/nn-near" in json.dumps(replica.query(f"get {aws.in_block[0]}")))
    assert len(replica.query("node list --pool block --status active")) == 3, "a distant end takes no node out of service"
    aws.block_end = in_minutes(90)

    def has_moved() -> bool:
        for machine in set(replica.machines("block", "pending-registration")) - set(replica.agents):
            replica.boot(cloud, machine)
        running = replica.machines("block", "running")
        return len(running) == 3 and not set(running) & set(aws.in_block)

    wait_for("the replacements", has_moved, lambda: replica.explain("block"))
    assert len(aws.in_block) == 2


def terminations_are_not_repeated(replica: Fleet, aws: Aws, mock: Mock) -> None:
    machines = {one["provider_ref"] for one in launched(replica, "cards", 6)}
    aws.shuts_down_slowly, first = True, len(mock.requests)
    for machine in machines:
        assert replica.query(f"instance terminate {machine} --yes --reason test"), replica.explain("cards")

    def calls(action: str) -> Counter[str]:
        sent = (one.fields for one in mock.requests[first:])
        return Counter(value for fields in sent if fields["Action"] == action for value in fields.values() if value in machines)

    wait_for("the terminations", lambda: set(calls("TerminateInstances")) == machines, lambda: replica.explain("cards"))
    before = calls("DescribeInstances")
    wait_for("two more polls", lambda: all(calls("DescribeInstances")[one] >= before[one] + 2 for one in machines))
    assert set(calls("TerminateInstances").values()) == {1}


def training_pools_launch_on_moto(programs: Programs) -> None:
    port = free_port()
    programs.start("moto", [str(pathlib.Path(sys.executable).parent / "moto_server"), "-p", str(port)])
    wait_for("moto", lambda: is_open(port))
    aws, cloud = Aws(f"http://127.0.0.1:{port}"), ec2(f"http://127.0.0.1:{port}")
    mock = Mock(aws.respond)
    replica = Fleet(programs, prepare_aws(cloud, mock.url), free_port())
    replica.scale("template", 0)
    checks = replica.query("provider check aws")
    texts = "\n".join(one["text"] for one in checks)
    for expected in ("account 123456789012", f"{BLOCK}: in {REGION}b, 2 free", 'pool cards, p4d.24xlarge in "us-east-1c": EC2 accepted'):
        assert expected in texts, texts
    assert not cloud.describe_instances()["Reservations"], "the check launched a machine"
    for pool, count in (("template", 1), ("cards", 6), ("block", 3), ("late", 1)):
        replica.scale(pool, count)
    machines_get_their_network(replica, cloud, mock)
    wait_for("EC2's reason", lambda: "Server.InsufficientInstanceCapacity" in replica.explain("late"), lambda: replica.explain("late"))
    assert launched(replica, "late", 1)[0]["zone"] == f"{REGION}b"
    block_is_filled_first_and_left_before_its_end(replica, cloud, aws)
    terminations_are_not_repeated(replica, aws, mock)
    for request in mock.requests:
        if request.fields["Action"] != "GetCallerIdentity":
            assert check_ec2(request.fields).get("MaxResults", 0) <= 200, "a page of instances with 32 cards each must stay small"


class Google:
    """The fake cloud, with a template, a reservation, a test of permissions, a topology, and an end for flex-start machines."""

    def __init__(self, url: str) -> None:
        self.url, self.end, self.denied = url, in_minutes(600), "compute.instances.setTags"

    def respond(self, request: Request) -> Answer:
        if request.path.endswith("/machineTypes") and self.denied:
            time.sleep(6)
        if request.path.endswith(":testIamPermissions"):
            return 200, json.dumps({"permissions": [one for one in json.loads(request.body)["permissions"] if one != self.denied]})
        if "/instanceTemplates/" in request.path:
            properties = {"disks": [{"boot": True}], "networkInterfaces": [{}], "metadata": {"items": [{"key": "own", "value": "v"}]}}
            return 200, json.dumps({"properties": properties})
        if request.path.endswith("/reservations"):
            one = {"name": "mine", "zone": "zones/us-central1-c", "status": "READY", "specificReservation": {"count": "4"}}
            return 200, json.dumps({"items": {"zones/us-central1-c": {"reservations": [one]}}})
        status, text = request.forward(self.url)
        topology = {"cluster": "c1", "block": "b2", "subblock": "s3", "host": "h4"}
        resources = {"scheduling": {"terminationTimestamp": self.end}, "physicalHostTopology": topology}
        check_value(google_document("compute")["schemas"], "resourceStatus", resources, {"$ref": "ResourceStatus"})
        return status, text.replace('"machineType":', f'"resourceStatus": {json.dumps(resources)}, "machineType":')


def training_pools_launch_on_google(programs: Programs) -> None:
    port = free_port()
    google = Google(programs.fake_cloud("gcp", "--agents-to", f"127.0.0.1:{port}"))
    mock = Mock(google.respond)
    sections = f"""providers:
  g: {{type: gcp, project: p, region: us-central1, url: '{mock.url}', credentials: instance, metadata_url: '{google.url}'}}
pools:
  template: {{provider: g, instance_type: h100-8x, zones: [us-central1-a], max_nodes: 1, instance_template: training}}
  flex: {{providers: [{{name: g, market: flex, max_run_duration: 10h}}], instance_type: h100-8x, zones: [us-central1-a], max_nodes: 1}}
  cards:
    providers: [{{name: g, market: reservation-bound, reservation: mine}}]
    instance_type: h200-8x
    max_nodes: 1
    external_ip: false
    tags: [training]
    placement_policy: compact
    extra_nics: [{{subnetwork: second}}, {{subnetwork: rdma-0, network: rdma, type: mrdma}}]
"""
    replica = Fleet(programs, sections, port)
    replica.scale("flex", 0)
    assert replica.query("provider check g") is None, "a missing permission fails the check"
    assert sum(one.path.endswith("/machineTypes") for one in mock.requests) == 1, "a slow cloud does not restart the check"
    google.denied = ""
    assert "mine: in us-central1-c, 4 free" in json.dumps(replica.query("provider check g"))
    bodies = {}
    for pool in ("template", "flex", "cards"):
        replica.scale(pool, 1)
        launched(replica, pool, 1)
        insert = [one for one in mock.requests if one.path.endswith("/instances") and one.body][-1]
        bodies[pool] = json.loads(insert.body) | insert.fields
    assert bodies["template"]["sourceInstanceTemplate"] == "projects/p/global/instanceTemplates/training"
    assert not {"disks", "networkInterfaces"} & set(bodies["template"]) and {"key": "own", "value": "v"} in bodies["template"]["metadata"]["items"]
    assert bodies["flex"]["scheduling"]["maxRunDuration"] == {"seconds": "36000"}
    cards = bodies["cards"]["networkInterfaces"]
    assert [one["nicType"] for one in cards] == ["GVNIC", "GVNIC", "MRDMA"] and "accessConfigs" not in cards[0], cards
    assert bodies["cards"]["machineType"].startswith("zones/us-central1-c/") and bodies["cards"]["tags"] == {"items": ["training"]}
    assert bodies["cards"]["resourcePolicies"] == ["regions/us-central1/resourcePolicies/compact"]
    node = wait_for("the flex-start node", lambda: replica.machines("flex", "running"))[0]
    wait_for("its end", lambda: google.end in json.dumps(replica.query(f"explain node {node}")))
    wait_for("its location", lambda: "c1/b2/s3" in json.dumps(replica.query(f"get {node}")))
    for request in mock.requests:
        check_google(request)


def main() -> None:
    for check in (training_pools_launch_on_google, training_pools_launch_on_moto):
        with Programs.temporary("navarch-training-") as programs, programs.logs_on_failure("replica.log"):
            check(programs)
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)


if __name__ == "__main__":
    main()
