{{- /* Without a mode, an upgrade needs no right that the installed release did not need. These templates find out what it has. */}}

{{/* Whether the release has a ResourceQuota. A namespace's admin may not write one, and other installers may not even read one. */}}
{{- define "navarch.hasQuota" -}}
{{- $setting := toString .Values.resourceQuota }}
{{- if or (eq $setting "true") (and (eq $setting "auto") (include "navarch.mode" .)) }}true
{{- else if and (eq $setting "auto") .Release.IsUpgrade }}
  {{- $installed := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
  {{- /* The chart of 0.4 is the first that sets auto_rejoin, and the first that creates a quota. */}}
  {{- if and (contains "auto_rejoin" (toJson $installed.data)) (not (dig "metadata" "annotations" "navarch.dev/no-quota" "" $installed)) }}
    {{- $quota := lookup "v1" "ResourceQuota" .Release.Namespace .Release.Name }}
    {{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $quota) .Release.Name }}true{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Whether the ClusterRole keeps the rules of 0.3.0. Kubernetes lets an installer grant only the rights that it holds. */}}
{{- define "navarch.keepsOldRole" -}}
{{- if and .Release.IsUpgrade (eq (toString .Values.rbac.scheduler) "true") (not (include "navarch.mode" .)) }}
  {{- $installed := lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" (printf "%s:%s:scheduler" .Release.Namespace .Release.Name) }}
  {{- if and $installed (not (contains "podgroups" (toJson $installed.rules))) }}true{{ end }}
{{- end }}
{{- end }}
