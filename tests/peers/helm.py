"""Checks the Helm chart: lints it, installs it on a real API server, and runs its command lines. No Pod is started;
existing_kubernetes.py does that.

Helm is installed from conda-forge on first use. The Prometheus Operator's kinds are defined here without schemas, so the API
server checks only their metadata.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/helm.py
"""

from __future__ import annotations

import fcntl
import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import yaml
from programs import LIMIT, PROGRAM, Programs, free_port, wait_for

from cluster import ADMIN, ETCD, HOME, ROOT, Cluster

Tree = dict[str, Any]

VERSION = "4.2.0"
CHART = str(ROOT / "deploy/helm/navarch")
REQUIRED = {"image": {"repository": "navarch", "tag": "dev"}, "tls": {"existingSecret": "tls"}, "tokens": {"existingSecret": "tokens"}}
OWN_TOLERATIONS = [{"key": key, "operator": "Exists"} for key in ("status-taint.cluster-autoscaler.kubernetes.io/navarch", "navarch.dev/cordoned")]
AGENT = {"enabled": True, "existingSecret": "agent", "nodeSelector": {"gpu": "true"}, "pool": "training"}
VOLUMES = {"extraVolumes": [{"name": "more", "emptyDir": {}}], "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}]}
NEW = {"tls": {"existingSecret": ""}, "tokens": {"existingSecret": ""}}
BY_LABEL = {"a": {"external": {"node_selector": {"a": "1"}, "replace": "karpenter"}}, "b": {"external": {}, "mode": "cordon"}}
OPT_OUTS = {"NAVARCH_ALLOW_PLAINTEXT_OUTBOUND": True, "NAVARCH_METRICS": "open"}
# Each name is also a namespace.
VALID: dict[str, Tree] = {
    "minimal": {},
    "observe": NEW,
    "opt-out": {**NEW, "env": OPT_OUTS, "monitoring": {"podMonitor": {"enabled": True}}},
    "cordon": {**NEW, **VOLUMES, "mode": "cordon", "config": {"pools": {"gpus": {"spares": 1}}}},
    "repair": {"mode": "repair", "tls": {"publicSecret": "public"}, "config": {"pools": BY_LABEL}},
    "single": {
        "replicas": 1, "initialReplicas": 1, "separateNodes": False, "networkPolicy": {"enabled": False},
        "agent": {**AGENT, "runtimeClassName": "", "extraArgs": ["--fake-gpus=2"]},
        "monitoring": {"podMonitor": {"enabled": True, "tokenSecret": "viewer"}, "prometheusRule": {"enabled": True}},
    },
    "full": {
        **VOLUMES, "replicas": 5, "image": {"pullSecrets": ["pull"]}, "tls": {"publicSecret": "public"},
        "advertiseAddresses": [f"r{ordinal}.example:443" for ordinal in range(5)],
        "service": {"enabled": True, "type": "LoadBalancer", "annotations": {"a": "1"}},
        "networkPolicy": {"publicFrom": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}, "storage": {"className": "fast"},
        "nodeSelector": {"a": "1"}, "tolerations": [{"operator": "Exists"}], "podAnnotations": {"a": "1"},
        "serviceAccountAnnotations": {"a": "1"}, "priorityClassName": "system-cluster-critical",
        "rbac": {"scheduler": True, "providerNamespaces": ["minimal", "single"]}, "agent": {**AGENT, **VOLUMES},
        "config": {
            # Helm reads numbers as floats, and must not print this one with an exponent.
            "cluster": {"snapshot_every": 2000000},
            "server": {"metrics": "token", "notifier": {"type": "kubernetes"}},
            "providers": {"pods": {"type": "kubernetes", "namespace": "single", "image": "navarch:dev"}},
            "pools": {"training": {"provider": "pods", "instance_type": "h100-8x", "max_nodes": 8}},
        },
        "monitoring": {
            "labels": {"release": "prometheus"}, "podMonitor": {"enabled": True, "tokenSecret": "viewer"},
            "prometheusRule": {"enabled": True, "runbookBaseUrl": "https://git.example/navarch/"},
        },
    },
}
# A part of the expected message, and the values.
INVALID: dict[str, Tree] = {
    "set image.repository": {"image": {"tag": ""}},
    "/mode": {"mode": "fix"},
    "config.pools.b.mode is cordon, but mode=observe": {**NEW, "config": {"pools": BY_LABEL}},
    "set agent.pool to one of a, b": {**NEW, "config": {"pools": {"a": {"external": {}}, "b": {"external": {}}}}},
    "/replicas": {"replicas": 4},
    "replicaCount": {"replicaCount": 3},
    "/storage/size": {"storage": {"size": "large"}},
    "at least initialReplicas": {"replicas": 1},
    "one address per replica": {"advertiseAddresses": ["r0.example:443"]},
    "require tls.publicSecret": {"service": {"enabled": True}},
    "remove config.server.require_token": {"config": {"server": {"require_token": False}}},
    "the release's namespace": {"rbac": {"providerNamespaces": ["invalid"]}},
    "must differ": {"agent": {**AGENT, "existingSecret": "tokens"}},
    "podMonitor.tokenSecret": {"monitoring": {"podMonitor": {"enabled": True}}},
}


def install() -> Path | None:
    """Returns conda-forge's Helm, which is kept in the cache of tests/cache.sh."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "navarch"
    cache.mkdir(parents=True, exist_ok=True)
    prefix = cache / f"helm-{VERSION}"
    with (cache / "helm.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / "installed").exists():
            shutil.rmtree(prefix, ignore_errors=True)
            create = ["micromamba", "create", "--yes", "--quiet", "--prefix", str(prefix), "--channel", "conda-forge"]
            if subprocess.run(["timeout", "300", *create, f"kubernetes-helm=={VERSION}"], stdout=subprocess.DEVNULL, check=False).returncode:
                return None
            (prefix / "installed").touch()
    return prefix / "bin/helm"


def run(*command: str, stdin: str = "", env: dict[str, str] | None = None, fails: bool = False, limit: float = LIMIT) -> str:
    """Returns a command's output, or its error message if it is expected to fail."""
    done = subprocess.run(command, input=stdin, env=env, capture_output=True, text=True, timeout=limit, check=False)
    assert (done.returncode != 0) == fails, f"{' '.join(command)} exited with {done.returncode}:\n{stdin}\n{done.stdout}{done.stderr}"
    return done.stderr if fails else done.stdout


class Helm:
    """Runs Helm without the user's settings and kubeconfig."""

    def __init__(self, program: Path, folder: Path) -> None:
        self.program, self.required = program, folder / "required.json"
        self.environment = {"HOME": str(folder)}
        self.required.write_text(json.dumps(REQUIRED))

    def run(self, namespace: str, values: Tree, *arguments: str, fails: bool = False, chart: str = CHART) -> str:
        options = ["--namespace", namespace, "--values", str(self.required), "--values", "-"]
        return run(str(self.program), *arguments, chart, *options, stdin=json.dumps(values), env=self.environment, fails=fails)

    def render(self, namespace: str, values: Tree, chart: str = CHART, *flags: str) -> Tree:
        """Returns the last object of each kind, without hooks."""
        return {one["kind"]: one for one in yaml.safe_load_all(self.run(namespace, values, "template", "navarch", "--no-hooks", *flags, chart=chart)) if one}


def pod(workload: Tree) -> Tree:
    return workload["spec"]["template"]["spec"]


def check_configuration(objects: Tree) -> None:
    mounts = {one["mountPath"] for one in pod(objects["StatefulSet"])["containers"][0]["volumeMounts"]}
    for ordinal in range(objects["StatefulSet"]["spec"]["replicas"]):
        text = objects["ConfigMap"]["data"][f"navarch-{ordinal}.yaml"]
        run(PROGRAM, "config", "validate", "-", stdin=text)
        assert yaml.safe_load(text)["cluster"]["replica"] == f"navarch-{ordinal}", text
        assert set(re.findall(r": (/\S+)/", text)) <= mounts, f"a path is outside {mounts}:\n{text}"


def check_permissions_and_alerts(minimal: Tree, full: Tree) -> None:
    assert set(minimal) == {"ConfigMap", "NetworkPolicy", "PodDisruptionBudget", "Service", "ServiceAccount", "StatefulSet"}
    assert [pod(one["StatefulSet"])["automountServiceAccountToken"] for one in (minimal, full)] == [False, True]
    scheduler = yaml.safe_load_all((ROOT / "deploy/kubernetes/scheduler.yaml").read_text())
    assert [full["ClusterRole"]["rules"]] == [one["rules"] for one in scheduler if "rules" in one], "the role differs from scheduler.yaml"
    provider = re.findall(r"```yaml\n(apiVersion: rbac[^`]*)```", (ROOT / "docs/providers.md").read_text())[0]
    assert full["Role"]["rules"] == yaml.safe_load(provider)["rules"], "the role differs from docs/providers.md"
    alerts = (ROOT / "deploy/monitoring/alerts.yaml").read_text()
    assert Path(CHART, "files/alerts.yaml").read_text() == alerts, "copy deploy/monitoring/alerts.yaml to deploy/helm/navarch/files"
    assert full["PrometheusRule"]["spec"] == yaml.safe_load(alerts.replace("url: docs/", "url: https://git.example/navarch/docs/"))


def check_modes(helm: Helm, rendered: dict[str, Tree]) -> None:
    for mode, writable in {"observe": "", "cordon": "events nodes nodes/status", "repair": "events nodes nodes/status pods pods/eviction pods/status"}.items():
        rules, agent = rendered[mode]["ClusterRole"]["rules"], pod(rendered[mode]["DaemonSet"])
        assert {name for one in rules if set(one["verbs"]) - {"get", "list", "watch"} for name in one["resources"]} == set(writable.split())
        assert "ResourceQuota" in rendered[mode]
        arguments = " ".join(agent["containers"][0]["args"])
        assert agent["hostPID"] == ("--diagnostic" in arguments) == (mode == "repair") and "runtimeClassName" not in agent
        pools = yaml.safe_load(rendered[mode]["ConfigMap"]["data"]["fleet.yaml"])["pools"]
        assert {name: one["mode"] for name, one in pools.items()} == ({"gpus": mode} if "--pool=gpus" in arguments else {"a": mode, "b": "cordon"})
    assert rendered["repair"]["ClusterRole"]["rules"] == rendered["full"]["ClusterRole"]["rules"]
    assert "delete" not in helm.render("repair", {"mode": "repair"})["ClusterRole"]["rules"][0]["verbs"], "only Karpenter needs a Node deleted"
    deletion = {"apiGroups": [""], "resources": ["nodes"], "verbs": ["delete"]}
    for pool in ({"provider": "p"}, {"external": {"replace": "karpenter"}}):
        rules = helm.render("cordon", {"mode": "cordon", "config": {"pools": {"a": pool}}})["ClusterRole"]["rules"]
        assert (deletion in rules) == ("provider" in pool), "the Node of a preempted machine is deleted in this mode too"
    assert len({helm.run("observe", NEW, "template", "navarch") for _ in range(2)}) == 1, "Argo CD would see a change at every sync"


def released_chart(release: str, folder: Path) -> str | None:
    commit = (ROOT / f"tests/released/{release}/commit.txt").read_text().strip()
    if subprocess.run(["git", "-C", ROOT, "archive", f"--output={folder}/old.tar", f"{commit}:deploy/helm/navarch"], check=False).returncode:
        print(f"SKIPPED: this clone does not have the commit {commit}; run `git fetch --unshallow`")
        return None
    shutil.unpack_archive(folder / "old.tar", folder / release)
    return str(folder / release)


def check_released_values(helm: Helm, folder: Path) -> None:
    """Values for the latest release render what they did then, apart from the placement of the replicas."""
    if (old := released_chart("0.5.1", folder)) is None:
        return
    # With --reuse-values, Helm uses the new templates and the old defaults.
    shutil.copy(Path(old, "values.yaml"), reused := shutil.copytree(CHART, folder / "reused"))
    for name in ("minimal", "single", "full"):
        before = helm.render(name, VALID[name], old)
        for chart in (CHART, str(reused)):
            assert "helm.sh/hook" not in helm.run(name, VALID[name], "template", "navarch", chart=chart)
            after = helm.render(name, VALID[name], chart)
            replica = pod(after["StatefulSet"])
            assert replica["tolerations"][:2] == OWN_TOLERATIONS and replica["affinity"].pop("nodeAffinity")
            del replica["tolerations"][:2]
            for key in ("tolerations", "affinity"):
                if not replica[key]:
                    del replica[key]
            # Other checks compare the alerts and the role with their sources.
            assert set(after) == set(before)
            for kind in set(before) - {"PrometheusRule", "ClusterRole"}:
                assert after[kind] == before[kind], (name, after[kind], before[kind])


def check_command_lines(programs: Programs, objects: Tree) -> None:
    """Runs the replica, the agent and the CLI as rendered, but on loopback and with all paths in the test's folder."""
    root = programs.folder
    public, peers = free_port(), free_port()
    ports = {"50051": public, "50052": peers}

    def localize(text: str) -> str:
        text = text.replace("navarch-0.navarch-peers.single.svc", "127.0.0.1")
        text = re.sub(r"(?:127\.0\.0\.1)?:(5005[12])", lambda found: f"127.0.0.1:{ports[found[1]]}", text)
        text = re.sub(r"/(etc|var|host)/", lambda found: f"{root}{found[0]}", text)
        return text.replace("$(POD_NAME)", "navarch-0").replace("$(NODE_NAME)", "gpu-1")

    for folder in ("etc/navarch", "var/lib/navarch", "var/lib/navarch-agent", "host/sys"):
        (root / folder).mkdir(parents=True)
    (root / "host/kmsg").touch()
    for name, text in objects["ConfigMap"]["data"].items():
        (root / "etc/navarch" / name).write_text(localize(text))
    run(PROGRAM, "tls", "init", str(root / "etc/navarch-tls"), "--hosts", "127.0.0.1")
    admin = {"NAVARCH_AUTH_TOKEN": "a" * 64, "XDG_CONFIG_HOME": str(root / "etc")}
    started = [
        programs.start(kind, [PROGRAM, *map(localize, pod(objects[kind])["containers"][0]["args"])], NAVARCH_AGENT_TOKEN="b" * 64, **more)
        for kind, more in (("StatefulSet", admin), ("DaemonSet", {"XDG_CONFIG_HOME": str(root)}))
    ]

    def is_registered() -> bool:
        assert all(one.poll() is None for one in started), "the replica or the agent has exited"
        return subprocess.run([PROGRAM, "get", "gpu-1"], env=admin, capture_output=True, check=False).returncode == 0

    wait_for("the agent's node", is_registered)
    assert "token" in run(PROGRAM, "get", "gpu-1", env={"XDG_CONFIG_HOME": admin["XDG_CONFIG_HOME"]}, fails=True)
    wait_for("a backup on the volume", lambda: list(root.glob("var/lib/navarch/data-backups/*.snapshot")))

    # The chart's notes create this token for the PodMonitor.
    (command,) = re.findall(r"\$navarch }} (token create .*)\) &&", Path(CHART, "templates/NOTES.txt").read_text())
    token = run(PROGRAM, *command.split(), env=admin).rstrip("\n")
    (endpoint,) = objects["PodMonitor"]["spec"]["podMetricsEndpoints"]
    assert endpoint["authorization"] == {"credentials": {"name": "viewer", "key": "token"}}
    scrape = ["curl", "-fsS", "--noproxy", "*", "--cacert", str(root / "etc/navarch-tls/ca.pem"), f"{endpoint['scheme']}://127.0.0.1:{public}/metrics"]
    assert "401" in run(*scrape, fails=True)
    assert 'node_id="gpu-1"' in run(*scrape, "--header", f"authorization: Bearer {token}")


def define_kind(cluster: Cluster, kind: str) -> None:
    group, plural = "monitoring.coreos.com", f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": versions}
    cluster.send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {"metadata": {"name": f"{plural}.{group}"}, "spec": spec})
    wait_for(kind, lambda: kind in json.dumps(cluster.send("GET", f"/apis/{group}/v1")))


def check_installation(programs: Programs, helm: Helm, rendered: dict[str, Tree]) -> None:
    cluster = Cluster(programs)
    cluster.api_server("--allow-privileged")
    define_kind(cluster, "PodMonitor")
    define_kind(cluster, "PrometheusRule")
    # Server-side apply rejects unknown fields, so the slower validation in the client is not needed.
    options = ["--kubeconfig", str(cluster.kubeconfig("admin", ADMIN)), "--server-side=true", "--disable-openapi-validation", "--no-hooks"]
    for name, values in VALID.items():
        cluster.send("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        helm.run(name, values, "install", "navarch", *options)
        # The Pod Security Standard is enforced only on Pods.
        spec = pod(rendered[name]["StatefulSet"])
        volumes = [*spec["volumes"], {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
        replica = {"metadata": {"name": "navarch-0"}, "spec": {**spec, "volumes": volumes}}
        assert cluster.send("POST", f"/api/v1/namespaces/{name}/pods?dryRun=All&fieldValidation=Strict", replica)
        for job in yaml.safe_load_all(helm.run(name, values, "template", "navarch")):
            if job and job["kind"] == "Job":
                hook = {"metadata": {"name": "hook"}, "spec": pod(job) | {"serviceAccountName": "navarch"}}
                assert cluster.send("POST", f"/api/v1/namespaces/{name}/pods?dryRun=All&fieldValidation=Strict", hook)
    assert "replica add navarch-4" in helm.run("minimal", {"replicas": 5}, "upgrade", "navarch", *options)
    assert "misspelled" in helm.run("minimal", {"resources": {"misspelled": 1}}, "upgrade", "navarch", *options, fails=True)
    check_upgrades(helm, cluster, options, programs.folder)


def grant(cluster: Cluster, user: str, rules: list[Tree]) -> None:
    rbac, group = "/apis/rbac.authorization.k8s.io/v1", "rbac.authorization.k8s.io"
    cluster.send("POST", f"{rbac}/clusterroles", {"metadata": {"name": user}, "rules": rules})
    binding = {"roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": user}, "subjects": [{"apiGroup": group, "kind": "User", "name": user}]}
    cluster.send("POST", f"{rbac}/clusterrolebindings", {"metadata": {"name": user}, **binding})
    review = {"spec": {"user": user, "resourceAttributes": {"verb": "list", "resource": "secrets"}}}
    wait_for(f"the role of {user}", lambda: cluster.send("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)["status"]["allowed"])


def check_upgrades(helm: Helm, cluster: Cluster, options: list[str], folder: Path) -> None:
    """An upgrade needs only the rights that installed the release, and keeps what the release has."""
    if (old := released_chart("0.5.1", folder)) is None:
        return
    values = {"agent": AGENT, "rbac": {"scheduler": True}}
    kinds = "secrets configmaps services serviceaccounts statefulsets daemonsets poddisruptionbudgets networkpolicies clusterroles clusterrolebindings"
    writes = {"apiGroups": ["*"], "resources": kinds.split(), "verbs": ["get", "list", "watch", "create", "update", "patch", "delete"]}
    grant(cluster, "team", [writes, *helm.render("team", values, old)["ClusterRole"]["rules"]])
    as_team = [*options, "--kube-as-user", "team"]

    def has_quota(namespace: str) -> bool:
        return bool(cluster.send("GET", f"/api/v1/namespaces/{namespace}/resourcequotas")["items"])

    for namespace, flags, expected in (("team", as_team, False), ("gke", options, True)):
        cluster.send("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        helm.run(namespace, {**values, "resourceQuota": expected}, "install", "navarch", *flags, chart=old)
        for _ in range(2):
            helm.run(namespace, values, "upgrade", "navarch", *flags)
            assert has_quota(namespace) == expected, namespace
    role = "/apis/rbac.authorization.k8s.io/v1/clusterroles/gke:navarch:scheduler"
    for volumes, reads in (("auto", False), (True, True), ("auto", True)):
        helm.run("gke", {**values, "rbac": {"scheduler": True, "volumes": volumes}}, "upgrade", "navarch", *options)
        assert ("persistentvolumes" in str(cluster.send("GET", role)["rules"])) == reads, volumes
    helm.run("team", {**values, "resourceQuota": True, "rbac": {"scheduler": "all"}}, "upgrade", "navarch", *options)
    assert has_quota("team")
    helm.run("gke", {**values, "resourceQuota": False}, "upgrade", "navarch", *options)
    assert not has_quota("gke")


def check(programs: Programs, helm: Helm) -> None:
    rendered = {name: helm.render(name, values) for name, values in VALID.items()}
    for name, values in VALID.items():
        helm.run(name, values, "lint", "--strict")
        check_configuration(rendered[name])
    check_permissions_and_alerts(rendered["minimal"], rendered["full"])
    check_modes(helm, rendered)
    assert {"name": "NAVARCH_ALLOW_PLAINTEXT_OUTBOUND", "value": "true"} in pod(rendered["opt-out"]["StatefulSet"])["containers"][0]["env"]
    check_released_values(helm, programs.folder)
    templates = [one["StatefulSet"]["spec"]["template"] for one in (rendered["minimal"], helm.render("minimal", {"replicas": 5}))]
    assert templates[0] == templates[1], "adding replicas restarts the others"
    print(f"helm: {len(VALID)} sets of values pass the linter and render valid configurations", flush=True)
    for expected, values in INVALID.items():
        message = helm.run("invalid", values, "template", "navarch", fails=True)
        assert expected in message, (expected, message)
    print(f"helm: {len(INVALID)} sets of invalid values are refused", flush=True)
    check_command_lines(programs, rendered["single"])
    print("helm: the rendered agent registers with the rendered replica, which takes backups and serves metrics only with a token", flush=True)
    if (HOME / "bin/kube-apiserver").exists() and ETCD.exists():
        check_installation(programs, helm, rendered)
        print("helm: the API server accepts each installation, and upgrades with the rights that installed the release", flush=True)
    else:
        print("SKIPPED: installation of the Helm chart: kube-apiserver or etcd is missing; run tests/peers/install.sh")


def main() -> None:
    program = install()
    if program is None:
        print(f"SKIPPED: Helm chart: cannot install Helm {VERSION}, which needs micromamba")
        return
    with Programs.temporary("navarch-helm-") as programs, programs.logs_on_failure():
        check(programs, Helm(program, programs.folder))


if __name__ == "__main__":
    main()
