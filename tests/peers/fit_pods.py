"""The nodes of fit_kubernetes.py, and random Pods whose requests are close to what such a node has left."""

from __future__ import annotations

import itertools
import random
from typing import Any

from scheduler_kubernetes import GPU, LABELS

Object = dict[str, Any]
MIG, RDMA, STORAGE, PAGES = "nvidia.com/mig-1g.10gb", "rdma/hca", "ephemeral-storage", "hugepages-2Mi"
DRIVER, OTHER_DRIVER, DRIVER_DEVICES = "accelerator.example.com", "fpga.example.com", 4
# CPU is in millicores, and the sizes are in bytes.
ALLOCATABLE = {"cpu": 95_500, "memory": 1_056_497_064 * 2**10, STORAGE: 900 * 10**9, PAGES: 2**30, RDMA: 4, "pods": 110}
PLUGIN_DEVICES = {GPU: 8, MIG: 7}
DAEMON_REQUESTS = {"cpu": 350, "memory": 512 * 2**20, STORAGE: 2**30, RDMA: 1}
NODE_LABELS = {
    **LABELS, "kubernetes.io/arch": "amd64", "kubernetes.io/os": "linux", "node.kubernetes.io/instance-type": "h100-8x",
    "topology.kubernetes.io/zone": "zone-a", "nvidia.com/gpu.product": "H100", "nvidia.com/gpu.memory": "81559", "example.com/fast": "",
}
TAINTS = [
    {"key": GPU, "value": "present", "effect": "NoSchedule"},
    {"key": "dedicated", "value": "research", "effect": "NoExecute"},
    {"key": "expensive", "effect": "PreferNoSchedule"},
]
RUNTIME_CLASS = {"metadata": {"name": "sandbox"}, "handler": "sandbox", "overhead": {"podFixed": {"cpu": "250m", "memory": "120Mi"}}}
# Each notation is a suffix and its size in the units of `ALLOCATABLE`.
BYTES = [("", 1), ("Ki", 2**10), ("Mi", 2**20), ("Gi", 2**30), ("k", 10**3), ("M", 10**6), ("G", 10**9), ("e6", 10**6)]
NOTATIONS = {"cpu": [("m", 1), ("e-3", 1), ("", 1000), ("00m", 100)], "memory": BYTES, STORAGE: BYTES}


def quantities(amounts: dict[str, int]) -> dict[str, str]:
    return {name: f"{amount}m" if name == "cpu" else str(amount) for name, amount in amounts.items()}


def device_request(name: str, driver: str, count: int) -> Object:
    """A count of 0 requests all devices of the driver. Each driver has a DeviceClass of its name, with a prefix."""
    amount = {"count": count} if count else {"allocationMode": "All"}
    return {"name": name, "exactly": {"deviceClassName": f"any.{driver}", **amount}}


# The device requests of each ResourceClaimTemplate.
TEMPLATES = {
    **{f"count-{count}": [device_request("main", DRIVER, count)] for count in (1, 2, DRIVER_DEVICES, DRIVER_DEVICES + 1)},
    "all": [device_request("main", DRIVER, 0)],
    "one-and-three": [device_request("first", DRIVER, 1), device_request("second", DRIVER, 3)],
    "other-driver": [device_request("main", OTHER_DRIVER, 1)],
    "either-driver": [{"name": "main", "firstAvailable": [
        {"name": "first", "deviceClassName": f"any.{OTHER_DRIVER}"}, {"name": "second", "deviceClassName": f"any.{DRIVER}"},
    ]}],
}


class RandomPods(random.Random):
    """Draws Pod specs. Most parts of a spec are harmless, so that a single part usually decides whether it fits."""

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def spec(self) -> Object:
        main = [{"name": f"main-{number}"} for number in range(self.choice((1, 1, 2, 3)))]
        init = [{"name": f"init-{number}"} for number in range(self.choice((0, 0, 1, 2, 3)))]
        for container in main + init:
            container |= {"image": "never-pulled", "resources": {}}
        for container in init:
            container |= {"restartPolicy": "Always"} if self.chance(0.5) else {}
        spec = {"containers": main, "initContainers": init, "restartPolicy": "Never", "tolerations": self.tolerations()}
        self.add_devices(spec)
        if self.chance(0.06):
            spec["resources"] = {"requests": {name: self.quantity(name) for name in ("cpu", "memory")}}
        else:
            for name, probability in (("cpu", 1), ("memory", 0.8), (STORAGE, 0.25)):
                if self.chance(probability):
                    self.distribute(spec, name)
            if self.chance(0.08):
                main[0]["resources"].setdefault("limits", {})[PAGES] = f"{2 * self.amount(PAGES, 2 * 2**20)}Mi"
        if self.chance(0.1):
            spec["runtimeClassName"] = RUNTIME_CLASS["metadata"]["name"]
        if self.chance(0.4):
            spec["nodeSelector"] = dict(self.label(0.1) for _ in range(self.randint(1, 2)))
        if self.chance(0.4):
            spec["affinity"] = {"nodeAffinity": self.affinity()}
        return spec

    def add_devices(self, spec: Object) -> None:
        kind = self.choices((GPU, MIG, "claim", "absent"), (66, 12, 18, 4))[0]
        if kind == "absent":
            name = self.choice(("amd.com/gpu", "habana.ai/gaudi", "gpu.intel.com/xe", "nvidia.com/mig-3g.40gb"))
            spec["containers"][0]["resources"]["limits"] = {name: "1"}
        elif kind == "claim":
            templates = self.choices(list(TEMPLATES), (4, 3, 1, 1, 1, 1, 1, 1), k=self.choice((1, 1, 1, 2)))
            spec["resourceClaims"] = [{"name": f"claim-{index}", "resourceClaimTemplateName": one} for index, one in enumerate(templates)]
            spec["containers"][0]["resources"]["claims"] = [{"name": one["name"]} for one in spec["resourceClaims"]]
        else:
            self.distribute(spec, kind)
        if self.chance(0.12):
            self.distribute(spec, RDMA)

    def amount(self, name: str, unit: int) -> int:
        """Returns a number of units: a small one, or one within a unit of what the DaemonSet leaves."""
        left = ((ALLOCATABLE | PLUGIN_DEVICES)[name] - DAEMON_REQUESTS.get(name, 0)) // unit
        return left + self.choice((-1, 0, 0, 0, 1)) if self.chance(0.3) else self.randint(1, max(1, left // 3))

    def quantity(self, name: str) -> str:
        suffix, unit = self.choice(NOTATIONS[name])
        return f"{self.amount(name, unit)}{suffix}"

    def distribute(self, spec: Object, name: str) -> None:
        """Splits an amount among the containers and sidecars. Each other init container may get an amount of its own."""
        suffix, unit = self.choice(NOTATIONS.get(name, [("", 1)]))
        lasting = spec["containers"] + [one for one in spec["initContainers"] if "restartPolicy" in one]
        total = self.amount(name, unit)
        cuts = [0, *sorted(self.randint(1, total) for _ in lasting[1:]), total]
        shares = [(container, end - start) for container, (start, end) in zip(lasting, itertools.pairwise(cuts), strict=True)]
        shares += [(one, self.amount(name, unit)) for one in spec["initContainers"] if one not in lasting and self.chance(0.5)]
        for container, share in shares:
            if name in NOTATIONS:
                factors = self.choice(({"requests": 1}, {"limits": 1}, {"requests": 1, "limits": 4}))
            else:
                factors = self.choice(({"limits": 1}, {"requests": 1, "limits": 1}))
            for field, factor in factors.items():
                container["resources"].setdefault(field, {})[name] = f"{share * factor}{suffix}"

    def tolerations(self) -> list[Object]:
        if self.chance(0.1):
            return self.choice(([{"operator": "Exists"}], [{"operator": "Exists", "effect": one["effect"]} for one in TAINTS[:2]]))
        tolerations = []
        for taint in TAINTS[:2] + TAINTS[2:] * self.randint(0, 1):
            key, value = {"key": taint["key"]}, {"value": taint.get("value", "")}
            usual = (taint, key | value, taint | {"operator": "Equal"}, key | {"operator": "Exists"})
            altered = (key, taint | {"value": "other"}, taint | {"key": "other"}, taint | {"effect": "PreferNoSchedule"}, None)
            tolerations.append(self.choice(altered if self.chance(0.05) else usual))
        return [one for one in tolerations if one]

    def label(self, altered: float) -> tuple[str, str]:
        """Returns a label of the nodes. With the given probability, its key or its value is another."""
        key, value = self.choice(list(NODE_LABELS.items()))
        if self.chance(altered):
            return self.choice(((key, "other"), ("example.com/absent", value), ("kubernetes.io/hostname", "another-host")))
        return key, value

    def expression(self) -> Object:
        operator = self.choice(("In", "In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"))
        if operator in ("Gt", "Lt"):
            key = self.choices(("nvidia.com/gpu.memory", "nvidia.com/gpu.product", "example.com/absent"), (8, 1, 1))[0]
            bound = int(NODE_LABELS["nvidia.com/gpu.memory"]) + self.choice((0, 1, 1, 50_000)) * (1 if operator == "Lt" else -1)
            return {"key": key, "operator": operator, "values": [str(bound)]}
        key, value = self.label(0.8 if operator in ("NotIn", "DoesNotExist") else 0.25)
        values = {"values": self.sample([value, "L4", "arm64"], 3) if self.chance(0.5) else [value]} if "In" in operator else {}
        return {"key": key, "operator": operator, **values}

    def term(self) -> Object:
        if self.chance(0.1):
            return self.choice([{}, *({"matchFields": [{"key": "metadata.name", "operator": operator, "values": ["another-host"]}]}
                                      for operator in ("In", "NotIn"))])
        return {"matchExpressions": [self.expression() for _ in range(self.choice((1, 1, 2, 3)))]}

    def affinity(self) -> Object:
        if self.chance(0.1):
            return {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": self.term()}]}
        terms = [self.term() for _ in range(self.randint(1, 3))]
        return {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
