{{- /* Names outside the release's namespace include it, so that releases of the same name do not collide. */}}
{{- $prefix := printf "%s:%s" .Release.Namespace .Release.Name }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" .Release.Name "namespace" .Release.Namespace) -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
automountServiceAccountToken: false
{{- $mode := empty .Values.rbac.scheduler | ternary (include "navarch.mode" .) "repair" }}
{{- if $mode }}
{{- $deletes := .Values.rbac.scheduler }}
{{- range (include "navarch.fleet" . | fromYaml).pools }}
  {{- $deletes = or $deletes (not (hasKey . "external")) (and (eq $mode "repair") (eq (toString (.external).replace) "karpenter")) }}
{{- end }}
---
# deploy/kubernetes/scheduler.yaml explains each rule.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $prefix }}:scheduler
rules:
  {{- if eq $mode "repair" }}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch, patch{{ if $deletes }}, delete{{ end }}]}
  - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, delete]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  {{- else }}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  {{- end }}
  {{- if eq $mode "cordon" }}
  - {apiGroups: [""], resources: [nodes, nodes/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  {{- if $deletes }}
  - {apiGroups: [""], resources: [nodes], verbs: [delete]}
  {{- end }}
  {{- else if and (eq $mode "observe") .Release.IsUpgrade }}
  {{- with include "navarch.markedNodes" . | fromJsonArray }}
  # Lets Navarch remove what it has put on these Nodes in another mode.
  - {apiGroups: [""], resources: [nodes, nodes/status], verbs: [patch], resourceNames: {{ toJson . }}}
  # The old mode lasts until the hook has applied the new one.
  - {apiGroups: [""], resources: [events], verbs: [create]}
  {{- end }}
  {{- end }}
  {{- if include "navarch.readsVolumes" . }}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [csinodes], verbs: [list, watch]}
  {{- end }}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims, resourceslices, deviceclasses], verbs: [list, watch]}
  # Optional: the sizes of gangs, and the jobs that have no Pods yet.
  - {apiGroups: [scheduling.volcano.sh, scheduling.run.ai, scheduling.x-k8s.io], resources: [podgroups], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [list, watch]}
  - {apiGroups: [kueue.x-k8s.io], resources: [workloads], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $prefix }}:scheduler
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "{{ $prefix }}:scheduler"}
subjects: {{ toJson $subjects }}
{{- end }}
{{- range .Values.rbac.providerNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $prefix }}:machines
  namespace: {{ quote . }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list, create, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $prefix }}:machines
  namespace: {{ quote . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "{{ $prefix }}:machines"}
subjects: {{ toJson $subjects }}
{{- end }}
