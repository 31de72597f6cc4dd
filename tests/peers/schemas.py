"""Checks the JSON Schema with check-jsonschema, and the OpenAPI description with schemathesis.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/schemas.py [EXAMPLES_PER_METHOD]
"""

from __future__ import annotations

import json
import subprocess
import sys

import yaml
from dev_group import BIN, ROOT, TOKEN, DevGroup
from programs import Programs

FLEET = "providers: {fake: {type: fake}}\npools: {training: {provider: fake, instance_type: h100-8x, min_nodes: 2, max_nodes: 4}}\n"
CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"


def shipped() -> dict[str, object]:
    """Returns every configuration in the repository, including those of releases and those in scenarios."""
    found = {}
    for folder in ("deploy/examples", "deploy/compose", "deploy/scenarios", "examples", "tests/released"):
        for path in (ROOT / folder).rglob("*.yaml"):
            document = yaml.safe_load(path.read_text())
            document = document.get("config", document)
            if isinstance(document, dict) and {"pools", "cluster"} & document.keys():
                found[str(path.relative_to(ROOT))] = document
    assert len(found) > 30, list(found)
    return found


def check_configurations(group: DevGroup) -> None:
    (group.folder / "schema.json").write_text(group.expect("config schema"))

    def judge(documents: dict[str, object]) -> subprocess.CompletedProcess[str]:
        files = {group.folder / f"{name.replace('/', '_')}.json": document for name, document in documents.items()}
        for path, document in files.items():
            path.write_text(json.dumps(document))
        return subprocess.run([BIN / "check-jsonschema", "--schemafile", group.folder / "schema.json", *files], capture_output=True, text=True, check=False)

    valid = shipped() | {"live": yaml.safe_load(group.expect("config get"))}
    done = judge(valid)
    assert done.returncode == 0, done
    for right, wrong in (("min_nodes", "min_node"), ("pools", "pols"), ("type: fake", "type: faek"), ("nodes: 4", "nodes: many")):
        done = judge({"wrong": yaml.safe_load(FLEET.replace(right, wrong))})
        assert done.returncode == 1 and wrong.split()[-1] in done.stdout, done
    print(f"check-jsonschema accepts {len(valid)} configurations, and rejects 4 mistakes", flush=True)


def check_api(group: DevGroup, examples: str) -> None:
    group.wait("status", "2 of 2 in service")
    node = group.expect("list -o name").split()[0]
    subprocess.run([sys.executable, ROOT / "deploy/examples/cordon.py", node, "from Python"], env=group.environment(TOKEN), check=True)
    assert group.expect("list --status cordoned -o name") == node
    description = json.loads(group.page("/openapi.json"))
    schemas = description["components"]["schemas"]
    # The group connects to this address, so it must stay on loopback.
    schemas["AddReplicaRequest"]["properties"]["address"] = {"const": f"127.0.0.1:{group.port + 50}"}
    # Real names reach more than the errors for unknown ones.
    for name, schema in schemas.items():
        for key, value in {"nodeId": node, "pool": "training", "name": "training", "subject": f"node/{node}"}.items():
            if name.startswith(("Get", "List", "Explain", "Scale")) and name.endswith("Request") and key in schema["properties"]:
                schema["properties"][key]["examples"] = [value]
    (group.folder / "openapi.json").write_text(json.dumps(description))
    headers = ["--header", f"Authorization: Bearer {TOKEN}", "--header", "connect-timeout-ms: 8000"]
    options = ["--checks", CHECKS, "--max-examples", examples, "--seed", "1", "--phases", "examples,fuzzing", "--mode", "positive", "--no-color"]
    options += ["--suppress-health-check", "all", "--request-timeout", "60", "--generation-database", "none"]
    subprocess.run([BIN / "schemathesis", "run", "openapi.json", "--url", group.url, *headers, *options], cwd=group.folder, check=True)


if __name__ == "__main__":
    with Programs.temporary() as programs:
        dev = DevGroup(programs, FLEET, "--replicas", "1")
        check_configurations(dev)
        check_api(dev, sys.argv[1] if sys.argv[1:] else "10")
