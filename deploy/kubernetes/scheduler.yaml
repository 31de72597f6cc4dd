# RBAC permissions for a cluster whose nodes Navarch manages: watch nodes and Pods, cordon and drain nodes, and delete a
# node after its machine is terminated. Apply this file in each such cluster. Navarch itself may run elsewhere:
#
#     kubectl apply -f deploy/kubernetes/scheduler.yaml
#
# If Navarch runs in this cluster, set `serviceAccountName: navarch-scheduler` and `automountServiceAccountToken: true` in
# statefulset.yaml. Otherwise write a token of this account into a kubeconfig. The cluster may limit its duration:
#
#     kubectl create token navarch-scheduler --duration 720h
apiVersion: v1
kind: ServiceAccount
metadata:
  name: navarch-scheduler
  labels: {app.kubernetes.io/name: navarch}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: navarch-scheduler
  labels: {app.kubernetes.io/name: navarch}
rules:
  # `patch` sets the taint that cordons a node, and topology labels. `delete` removes a node after its machine is terminated.
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch, patch, delete]}
  # Required to set the NavarchHealthy condition.
  - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
  # After the drain deadline, `delete` removes Pods that a PodDisruptionBudget protects and that would block the drain.
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, delete]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  # Mark a Pod as disrupted before it is deleted, and record the reason in an Event.
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  # Optional: where a replica with a volume can go. Without this, only an operator or a deadline evicts it.
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [csinodes], verbs: [list, watch]}
  # Optional: the devices that Pods request through dynamic resource allocation.
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims, resourceslices, deviceclasses], verbs: [list, watch]}
  # Optional: the sizes of gangs, and the jobs that have no Pods yet.
  - {apiGroups: [scheduling.volcano.sh, scheduling.run.ai, scheduling.x-k8s.io], resources: [podgroups], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [list, watch]}
  - {apiGroups: [kueue.x-k8s.io], resources: [workloads], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: navarch-scheduler
  labels: {app.kubernetes.io/name: navarch}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: navarch-scheduler}
subjects:
  # The namespace of the account. Change it if you apply this file to another one.
  - {kind: ServiceAccount, name: navarch-scheduler, namespace: default}
