"""Checks Navarch's cloud providers and its fake cloud against third-party implementations.

The fake cloud serves boto3, Google's client, and a Lambda client generated from the API specification. A replica launches
instances on moto, and on fake clouds behind a proxy that validates requests against the cloud's schema.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/clouds.py
"""

from __future__ import annotations

import base64
import json
import pathlib
import sys
from typing import Any

import boto3
import botocore.exceptions
import googleapiclient.discovery
import lambda_ai_cloud_api_client as lambda_cloud
from cloud_mock import Mock, Request, check_google
from google.auth.credentials import AnonymousCredentials
from lambda_ai_cloud_api_client.api.instances import (
    launch_instance,
    list_instance_types,
    list_instances,
)
from lambda_ai_cloud_api_client.models import InstanceLaunchRequest
from programs import PROGRAM, SECRET, Programs, Replica, free_port, is_open, wait_for

REGION = "us-east-1"


def ec2(url: str, secret: str = SECRET) -> Any:
    return boto3.client("ec2", region_name=REGION, endpoint_url=url, aws_access_key_id="id", aws_secret_access_key=secret)


def boto3_understands_the_fake(programs: Programs) -> None:
    """The fake cloud's EC2 API is compatible with boto3."""
    url = programs.fake_cloud("aws", "--token-env", "CLOUD", CLOUD=SECRET)
    cloud = ec2(url)
    tags = [{"ResourceType": "instance", "Tags": [{"Key": "navarch.pool", "Value": "a"}]}]
    machine = {"ImageId": "ami-1", "InstanceType": "h100-8x", "MinCount": 1, "MaxCount": 1}
    launch = {**machine, "ClientToken": "i-1", "TagSpecifications": tags}
    first = cloud.run_instances(**launch)["Instances"][0]["InstanceId"]
    assert cloud.run_instances(**launch)["Instances"][0]["InstanceId"] == first, "a retry launched a second instance"
    pages = cloud.get_paginator("describe_instances").paginate(Filters=[{"Name": "tag:navarch.pool", "Values": ["a"]}])
    found = [one["InstanceId"] for page in pages for group in page["Reservations"] for one in group["Instances"]]
    assert found == [first], found
    assert cloud.describe_instance_types()["InstanceTypes"][0]["GpuInfo"]["Gpus"][0]["Count"] > 0
    ended = cloud.terminate_instances(InstanceIds=[first])["TerminatingInstances"] or [{"InstanceId": first}]
    assert ended[0]["InstanceId"] == first
    try:
        ec2(url, "another").describe_instances()
    except botocore.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == "AuthFailure", error
    else:
        raise SystemExit("FAILED: a wrong key was admitted")


def lambdas_client_understands_the_fake(programs: Programs) -> None:
    """The fake cloud's Lambda API is compatible with the generated client."""
    url = programs.fake_cloud("lambda", "--token-env", "CLOUD", CLOUD=SECRET)
    client = lambda_cloud.AuthenticatedClient(base_url=url, token=SECRET, raise_on_unexpected_status=True)
    body = InstanceLaunchRequest.from_dict(
        {"region_name": "us-east-1", "instance_type_name": "h100-8x", "ssh_key_names": ["mine"], "name": "i-1"}
    )
    launched = launch_instance.sync(client=client, body=body)
    machine = launched.data.instance_ids[0]
    listed = list_instances.sync(client=client)
    assert [one.id for one in listed.data] == [machine], listed
    assert listed.data[0].instance_type.specs.gpus == 8 and not listed.data[0].additional_properties
    assert list_instance_types.sync(client=client).data.additional_properties


def googles_client_understands_the_fake(programs: Programs) -> None:
    """The fake cloud's Compute Engine API is compatible with Google's client."""
    url = programs.fake_cloud("gcp")
    options = {"api_endpoint": f"{url}/compute/v1/"}
    cloud = googleapiclient.discovery.build("compute", "v1", credentials=AnonymousCredentials(), client_options=options)
    body = {"name": "i-1", "machineType": "zones/us-central1-a/machineTypes/h100-8x"}
    zone = {"project": "p", "zone": "us-central1-a"}
    operation = cloud.instances().insert(**zone, body=body, requestId="r").execute()
    wait_for("the operation", lambda: cloud.zoneOperations().get(**zone, operation=operation["name"]).execute()["status"] == "DONE")
    zones = cloud.instances().aggregatedList(project="p").execute()["items"]
    assert zones["zones/us-central1-a"]["instances"][0]["name"] == "i-1", zones
    cloud.instances().delete(**zone, instance="i-1").execute()


def check_lambda(request: Request) -> None:
    if request.path.endswith("/launch"):
        assert not InstanceLaunchRequest.from_dict(json.loads(request.body)).additional_properties, request.body


def recording(url: str) -> Mock:
    return Mock(lambda request: request.forward(url))


class Fleet(Replica):
    """A single-replica group whose instances' agents run locally."""

    def boot(self, cloud: Any, machine: str) -> None:
        """Starts the agent with the settings from the instance's user data."""
        data = cloud.describe_instance_attribute(InstanceId=machine, Attribute="userData")["UserData"]["Value"]
        config = json.loads(base64.b64decode(data).decode().removeprefix("#cloud-config\n"))
        lines = config["write_files"][0]["content"].splitlines()
        variables = {name: value.strip('"') for name, value in (line.split("=", 1) for line in lines)}
        state = self.programs.folder / machine
        command = [PROGRAM, "agent", "--server", variables["NAVARCH_SERVER"], "--node-id", machine, "--fake-gpus", "8"]
        token = {"NAVARCH_AGENT_TOKEN": variables["NAVARCH_AGENT_TOKEN"]}
        self.agents[machine] = self.programs.start(machine, [*command, "--state-dir", str(state)], **token)


def aws_provider_works_with_moto(replica: Fleet, cloud: Any) -> None:
    """The AWS provider scales a pool and replaces an instance on moto, an independent EC2 implementation."""
    booted: set[str] = set()

    def serves(count: int) -> bool:
        for machine in set(replica.machines("moto", "pending-registration")) - booted:
            booted.add(machine)
            replica.boot(cloud, machine)
        return len(replica.machines("moto", "running")) == count

    def why() -> str:
        return replica.explain("moto")

    replica.scale("moto", 4)
    wait_for("four machines at moto", lambda: serves(4), why)
    lost = replica.machines("moto", "running")[0]
    replica.agents[lost].kill()
    cloud.terminate_instances(InstanceIds=[lost])
    wait_for("the replacement", lambda: serves(4) and lost not in replica.machines("moto", "running"), why)
    replica.scale("moto", 0)

    def states() -> list[str]:
        groups = cloud.describe_instances()["Reservations"]
        return [one["State"]["Name"] for group in groups for one in group["Instances"]]

    wait_for("termination of all instances", lambda: set(states()) == {"terminated"})
    assert len(states()) == 5, states()


def providers_send_valid_requests(programs: Programs) -> None:
    moto = free_port()
    programs.start("moto", [str(pathlib.Path(sys.executable).parent / "moto_server"), "-p", str(moto)])
    wait_for("moto", lambda: is_open(moto))
    cloud = ec2(f"http://127.0.0.1:{moto}")
    image = cloud.describe_images()["Images"][0]["ImageId"]
    port = free_port()
    agents = ("--agents-to", f"127.0.0.1:{port}")
    metadata = programs.fake_cloud("gcp", *agents)
    google, lambdas = recording(metadata), recording(programs.fake_cloud("lambda", *agents))
    sections = f"""providers:
  aws: {{type: aws, region: {REGION}, url: 'http://127.0.0.1:{moto}', image: {image}, launches_per_minute: 600}}
  google: {{type: gcp, project: p, zone: us-central1-a, url: '{google.url}', credentials: instance, metadata_url: '{metadata}'}}
  lambda: {{type: lambda, region: us-east-1, url: '{lambdas.url}'}}
pools:
  moto: {{provider: aws, instance_type: h100-8x, max_nodes: 8}}
  google: {{provider: google, instance_type: h100-8x, max_nodes: 8, labels: {{Team: "Research & more"}}}}
  lambda: {{provider: lambda, instance_type: h100-8x, ssh_keys: [mine], max_nodes: 8}}
"""
    replica = Fleet(programs, sections, port)
    replica.scale("google", 1)
    replica.scale("lambda", 1)
    aws_provider_works_with_moto(replica, cloud)
    for pool, proxy, check in (("google", google, check_google), ("lambda", lambdas, check_lambda)):
        wait_for(f"a machine of {pool}", lambda pool=pool: replica.machines(pool, "running"))
        assert any(request.body for request in proxy.requests)
        for request in proxy.requests:
            check(request)


def main() -> None:
    with Programs.temporary("navarch-clouds-") as programs, programs.logs_on_failure():
        for check in (
            boto3_understands_the_fake,
            lambdas_client_understands_the_fake,
            googles_client_understands_the_fake,
            providers_send_valid_requests,
        ):
            check(programs)
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)


if __name__ == "__main__":
    main()
