"""A loopback HTTP server for the checks of cloud providers, and judges of the requests that it receives."""

from __future__ import annotations

import dataclasses
import json
import pathlib
import re
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Mapping
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import botocore.serialize
import botocore.session
import botocore.validate
import googleapiclient.discovery_cache

Answer = tuple[int, str]


@dataclasses.dataclass
class Request:
    method: str
    target: str
    headers: dict[str, str]
    body: bytes

    @property
    def path(self) -> str:
        return urllib.parse.urlparse(self.target).path

    @property
    def fields(self) -> dict[str, str]:
        """The parameters of the query and of a form."""
        form = self.body.decode() if "form" in self.headers.get("content-type", "") else ""
        return dict(urllib.parse.parse_qsl(f"{urllib.parse.urlparse(self.target).query}&{form}", keep_blank_values=True))

    def forward(self, url: str) -> Answer:
        headers = {name: value for name, value in self.headers.items() if name != "host"}
        try:
            answer = urllib.request.urlopen(urllib.request.Request(url + self.target, self.body or None, headers, method=self.method))
        except urllib.error.HTTPError as error:
            answer = error
        return answer.status, answer.read().decode()


class Mock:
    """Records every request, and answers it with `respond`. It also serves as an HTTP proxy for itself."""

    def __init__(self, respond: Callable[[Request], Answer]) -> None:
        self.requests: list[Request] = []
        mock = self

        class Handler(BaseHTTPRequestHandler):
            def serve(self) -> None:
                body = self.rfile.read(int(self.headers.get("content-length") or 0))
                request = Request(self.command, self.path, {name.lower(): value for name, value in self.headers.items()}, body)
                mock.requests.append(request)
                status, text = (502, "") if self.command == "CONNECT" else respond(request)
                self.send_response(status)
                self.send_header("content-type", "application/json" if text.startswith("{") else "text/xml")
                self.send_header("content-length", str(len(text.encode())))
                self.end_headers()
                self.wfile.write(text.encode())

            do_GET = do_POST = do_PUT = do_DELETE = do_CONNECT = serve

            def log_message(self, *_: object) -> None:
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


def ec2_error(status: int, code: str) -> Answer:
    return status, f"<Response><Errors><Error><Code>{code}</Code><Message>{code}</Message></Error></Errors></Response>"


@cache
def ec2_model() -> Any:
    return botocore.session.get_session().get_service_model("ec2")


def unflatten(shape: Any, fields: Mapping[str, str], prefix: str) -> Any:
    """Reads the value of a shape of botocore's model from EC2's flat parameters."""
    if not any(name == prefix or name.startswith(f"{prefix}.") or not prefix for name in fields):
        return None
    if shape.type_name == "structure":
        members = {}
        for name, member in shape.members.items():
            wire = member.serialization.get("queryName") or member.serialization.get("name", name)
            members[name] = unflatten(member, fields, f"{prefix}.{wire[0].upper()}{wire[1:]}".lstrip("."))
        return {name: value for name, value in members.items() if value is not None}
    if shape.type_name == "list":
        items = []
        while (item := unflatten(shape.member, fields, f"{prefix}.{len(items) + 1}")) is not None:
            items.append(item)
        return items
    text = fields[prefix]
    assert text in (getattr(shape, "enum", None) or [text]), f"{prefix}: {text} is not in the model's enumeration"
    return {"integer": int, "boolean": lambda one: one == "true"}.get(shape.type_name, str)(text)


def check_ec2(fields: Mapping[str, str]) -> dict[str, Any]:
    """Checks that botocore accepts a request's parameters and would send the same ones. Returns them."""
    operation = ec2_model().operation_model(fields["Action"])
    parameters: dict[str, Any] = unflatten(operation.input_shape, fields, "")
    botocore.validate.validate_parameters(parameters, operation.input_shape)
    again = botocore.serialize.create_serializer("ec2").serialize_to_request(parameters, operation)["body"]
    assert {name: str(value) for name, value in again.items()} == fields, set(fields) ^ set(again)
    # The model states these rules only in its documentation.
    cards = parameters.get("NetworkInterfaces", [])
    assert not cards or not {"SubnetId", "SecurityGroupIds"} & set(parameters), "interfaces name their own subnet and groups"
    assert all("DeviceIndex" in card for card in cards), "an interface needs a device index"
    assert len(cards) < 2 or not any(card.get("AssociatePublicIpAddress") for card in cards)
    assert not cards or cards[0].get("InterfaceType") != "efa-only", "the first interface needs an address"
    assert len({"LaunchTemplateId", "LaunchTemplateName"} & set(parameters.get("LaunchTemplate", {}))) == ("LaunchTemplate" in parameters)
    if parameters.get("InstanceMarketOptions", {}).get("MarketType") == "capacity-block":
        assert parameters["CapacityReservationSpecification"]["CapacityReservationTarget"]
    return parameters


@cache
def google_document(name: str) -> Any:
    folder = pathlib.Path(googleapiclient.discovery_cache.__file__).parent / "documents"
    return json.loads((folder / f"{name}.v1.json").read_text())


def check_value(schemas: Mapping[str, Any], field: str, value: Any, schema: Mapping[str, Any]) -> None:
    schema = schemas[schema["$ref"]] if "$ref" in schema else schema
    if isinstance(value, list):
        for item in value:
            check_value(schemas, f"{field}[]", item, schema["items"])
    elif isinstance(value, dict):
        for name, item in value.items():
            known = schema.get("properties", {}).get(name) or schema.get("additionalProperties")
            assert known, f"{field}.{name} is not in the schema"
            check_value(schemas, f"{field}.{name}", item, known)
    else:
        kinds = {"string": str, "boolean": bool, "integer": int, "number": (int, float)}
        assert isinstance(value, kinds[schema["type"]]), f"{field}: {value!r} is not of type {schema['type']}"
        assert value in schema.get("enum", [value]), f"{field}: {value!r} is not in the enumeration"


def check_google(request: Request) -> None:
    """Checks a request's path, parameters and body against Google's discovery documents."""
    document = google_document("compute" if request.path.startswith("/compute/") else "cloudresourcemanager")
    methods = [method for resource in document["resources"].values() for method in resource.get("methods", {}).values()]
    path = request.path.removeprefix("/" + document["servicePath"])
    found = [one for one in methods if one["httpMethod"] == request.method and re.fullmatch(re.sub(r"\{.*?\}", "[^/]+", one["path"]), path)]
    assert found, f"there is no method {request.method} {request.path}"
    assert set(request.fields) <= set(found[0]["parameters"]), request.target
    if not request.body:
        return
    body = json.loads(request.body)
    check_value(document["schemas"], found[0]["id"], body, found[0]["request"])
    # Source: "Create a Flex-start VM", Compute Engine.
    if body.get("scheduling", {}).get("provisioningModel") == "FLEX_START":
        assert {"maxRunDuration", "instanceTerminationAction"} <= set(body["scheduling"]) and body["params"]["requestValidForDuration"]
