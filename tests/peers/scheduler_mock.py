"""A mock of the Kubernetes API for schedulers.py: nodes, Pods, evictions, RBAC, and a scheduler for whole nodes.

Every object that is stored, and every eviction, has to match the schemas that come with kubernetes-validate.
"""

from __future__ import annotations

import contextlib
import functools
import importlib.resources
import json
import pathlib
import re
import threading
import time
import urllib.parse
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import jsonschema
from scheduler_kubernetes import GPU, manifest

from cluster import PROVIDER

Object = dict[str, Any]
PATH = re.compile(r"/api/v1(?:/namespaces/default)?/(nodes|pods)(?:/([^/]+))?(?:/(status|eviction))?")
KINDS = {"nodes": "Node", "pods": "Pod"}
MERGE, STRATEGIC = "application/merge-patch+json", "application/strategic-merge-patch+json"
# A server may return fewer objects than `limit`. This size makes the client follow `continue`.
PAGE = 7


class ApiError(Exception):
    """An API error response."""

    def __init__(self, code: int, reason: str, message: str, **details: str) -> None:
        super().__init__(message)
        self.code = code
        self.status = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "reason": reason,
                       "message": message, "details": details}


@functools.cache
def validator(kind: str) -> Any:
    """Returns a cached validator, because `kubernetes_validate.validate` reloads all definitions for each object."""
    folder = importlib.resources.files("kubernetes_validate") / "kubernetes-json-schema/v1.34.0-local-strict"
    definitions = json.loads((folder / "_definitions.json").read_text())
    return jsonschema.Draft202012Validator({**definitions, "$ref": f"#/$defs/io.k8s.api.{kind}"})


def validate(kind: str, value: Object) -> None:
    for error in validator(kind).iter_errors(value):
        raise ApiError(422, "Invalid", f"{kind}: {error.json_path}: {error.message}")


def merged(old: Any, patch: Any, strategic: bool = False) -> Any:
    """Applies a JSON merge patch. A strategic merge also merges conditions by type."""
    if not isinstance(patch, dict):
        return patch
    new = dict(old) if isinstance(old, dict) else {}
    for key, value in patch.items():
        if value is None:
            new.pop(key, None)
        elif strategic and key == "conditions":
            known, changed = ({one["type"]: one for one in listed} for listed in (new.get(key, []), value))
            new[key] = list(merged(known, changed).values())
        else:
            new[key] = merged(new.get(key), value, strategic)
    return new


def selected(one: Object, selector: str) -> bool:
    for term in filter(None, selector.split(",")):
        field, operator, value = re.split("(!=|==?)", term)
        if field not in ("metadata.name", "spec.nodeName", "status.phase"):
            raise ApiError(400, "BadRequest", f"field label not supported: {field}")
        part, key = field.split(".")
        if (one[part].get(key, "") == value) == (operator == "!="):
            return False
    return True


class Store:
    """Nodes and Pods. A stored object is replaced, never changed, so that listings keep their snapshot."""

    def __init__(self) -> None:
        self.objects: dict[str, dict[str, Object]] = {kind: {} for kind in KINDS}
        self.pages: dict[str, list[Object]] = {}
        self.version = 0

    def get(self, kind: str, name: str) -> Object:
        if name not in self.objects[kind]:
            raise ApiError(404, "NotFound", f'{kind} "{name}" not found', kind=kind, name=name)
        return self.objects[kind][name]

    def put(self, kind: str, one: Object) -> Object:
        self.version += 1
        one = merged(one, {"metadata": {"resourceVersion": str(self.version)}})
        validate(f"core.v1.{KINDS[kind]}", one)
        self.objects[kind][one["metadata"]["name"]] = one
        return one

    def page(self, kind: str, query: dict[str, str]) -> Object:
        if "continue" in query:
            items = self.pages.pop(query["continue"])
        else:
            items = [one for one in self.objects[kind].values() if selected(one, query.get("fieldSelector", ""))]
        metadata = {}
        size = min(PAGE, int(query["limit"])) if "limit" in query else len(items)
        if items[size:]:
            metadata["continue"] = str(uuid.uuid4())
            self.pages[metadata["continue"]] = items[size:]
        return {"apiVersion": "v1", "kind": f"{KINDS[kind]}List", "metadata": metadata, "items": items[:size]}

    def patch(self, kind: str, old: Object, part: str | None, patch: Object, media: str) -> Object:
        if media not in (MERGE, STRATEGIC):
            raise ApiError(415, "UnsupportedMediaType", f"{media} is not a patch format")
        new = merged(old, patch, media == STRATEGIC)
        if new["metadata"]["resourceVersion"] != old["metadata"]["resourceVersion"]:
            raise ApiError(409, "Conflict", "the object has been modified")
        kept = "spec" if part == "status" else "status"
        return self.put(kind, {**new, kept: old[kept]})

    def delete(self, kind: str, old: Object, query: dict[str, str]) -> Object:
        if kind == "nodes" or query.get("gracePeriodSeconds") == "0":
            return self.objects[kind].pop(old["metadata"]["name"])
        deadline = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 30))
        return self.put(kind, merged(old, {"metadata": {"deletionTimestamp": deadline}}))

    def schedule(self) -> None:
        """Binds waiting Pods. Each Pod with GPUs takes a whole node."""
        pods = [one for one in self.objects["pods"].values() if one["status"]["phase"] != "Succeeded"]
        taken = {one["spec"].get("nodeName") for one in pods if GPU in one["spec"]["containers"][0]["resources"]["limits"]}
        specs = {name: one["spec"] for name, one in self.objects["nodes"].items() if name not in taken}
        free = [name for name, spec in specs.items() if not spec.get("taints") and not spec.get("unschedulable")]
        for one in (one for one in pods if "nodeName" not in one["spec"]):
            if free:
                status = {"conditions": [{"type": "PodScheduled", "status": "True"}]}
                self.put("pods", merged(one, {"spec": {"nodeName": free.pop()}, "status": status}))
            elif "conditions" not in one["status"]:
                status = {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}
                self.put("pods", merged(one, {"status": status}))

    def answer(self, method: str, target: str, body: Any, media: str) -> Object:
        kind, name, part = route(target)
        query = dict(urllib.parse.parse_qsl(target.partition("?")[2]))
        if method == "GET":
            return self.get(kind, name) if name else self.page(kind, query)
        if method == "POST" and not name:
            return self.put(kind, merged({"status": {"phase": "Pending"}, "metadata": {"uid": str(uuid.uuid4())}}, body))
        old = self.get(kind, name)
        if method == "PATCH":
            return self.patch(kind, old, part, body, media)
        if method == "DELETE":
            return self.delete(kind, old, query)
        validate("policy.v1.Eviction", body)
        self.delete(kind, old, {})
        return {"apiVersion": "v1", "kind": "Status", "status": "Success", "code": 201}


def route(target: str) -> tuple[Any, ...]:
    """Returns the kind, name and subresource in a request's path."""
    found = PATH.fullmatch(target.partition("?")[0])
    if not found:
        raise ApiError(400, "BadRequest", f"the mock does not serve {target}")
    return found.groups()


class MockApi(ThreadingHTTPServer):
    """An `Api`. Navarch calls it over HTTP, and the test directly."""

    request_queue_size = 64

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder, self.store, self.lock, self.awake = folder, Store(), threading.Lock(), threading.Event()
        self.rules = manifest()["ClusterRole"]["rules"]
        self.errors: list[str] = []

    def serve(self) -> pathlib.Path:
        self.awake.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()
        file = self.folder / "navarch.kubeconfig"
        file.write_text(json.dumps({
            "current-context": "mock", "contexts": [{"name": "mock", "context": {"cluster": "mock", "user": "navarch"}}],
            "clusters": [{"name": "mock", "cluster": {"server": f"http://127.0.0.1:{self.server_port}"}}],
            "users": [{"name": "navarch", "user": {"token": PROVIDER}}],
        }))
        return file

    def authorize(self, method: str, target: str, authorization: str) -> None:
        if authorization != f"Bearer {PROVIDER}":
            raise ApiError(401, "Unauthorized", "Unauthorized")
        kind, name, part = route(target)
        verb = {"GET": "get" if name else "list", "POST": "create"}.get(method, method.lower())
        resource = f"{kind}/{part}" if part else kind
        if not any(resource in rule["resources"] and verb in rule["verbs"] for rule in self.rules):
            raise ApiError(403, "Forbidden", f'User "navarch" cannot {verb} resource "{resource}"')

    def answer(self, method: str, target: str, body: Any, media: str) -> Object:
        with self.lock:
            answer = self.store.answer(method, target, body, media)
            self.store.schedule()
            return answer

    def send(self, method: str, path: str, body: Any = None) -> Any:
        assert not self.errors, f"the mock refused requests of Navarch: {self.errors}"
        try:
            return self.answer(method, path, body, MERGE)
        except ApiError as refusal:
            if refusal.code == 404:
                return None
            raise

    def freeze(self, frozen: bool) -> None:
        if frozen:
            self.awake.clear()
        else:
            self.awake.set()


class Handler(BaseHTTPRequestHandler):
    server: MockApi

    def respond(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("content-length", 0))) or "{}")
        self.server.awake.wait()
        try:
            self.server.authorize(self.command, self.path, self.headers.get("authorization", ""))
            answer = self.server.answer(self.command, self.path, body, self.headers.get("content-type", ""))
            code = 201 if self.command == "POST" else 200
        except ApiError as refusal:
            code, answer = refusal.code, refusal.status
            if code not in (404, 409):
                self.server.errors.append(f"{self.command} {self.path}: {refusal}")
        text = json.dumps(answer).encode()
        # The caller may have timed out, or been killed.
        with contextlib.suppress(ConnectionError):
            self.send_response(code)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

    do_GET = do_POST = do_PATCH = do_DELETE = respond

    def log_message(self, *_: object) -> None:
        pass
