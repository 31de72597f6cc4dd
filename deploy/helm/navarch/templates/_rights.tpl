{{- /* An upgrade needs no right that the installation did not need. */}}

{{/* Whether the replicas may read volumes. Kubernetes lets a user grant only the rights that the user holds. */}}
{{- define "navarch.readsVolumes" -}}
{{- $setting := toString (dig "volumes" "auto" .Values.rbac) }}
{{- if or (eq $setting "true") (and (eq $setting "auto") .Release.IsInstall) }}true
{{- else if eq $setting "auto" }}
  {{- $name := printf "%s:%s:scheduler" .Release.Namespace .Release.Name }}
  {{- $role := lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" $name }}
  {{- if or (not $role) (contains "persistentvolumes" (toJson $role.rules)) }}true{{ end }}
{{- end }}
{{- end }}

{{/* Whether the release has a ResourceQuota. A namespace's admin may not write one, and other installers may not even read one. */}}
{{- define "navarch.hasQuota" -}}
{{- $setting := toString .Values.resourceQuota }}
{{- if or (eq $setting "true") (and (eq $setting "auto") (include "navarch.mode" .)) }}true
{{- else if and (eq $setting "auto") .Release.IsUpgrade }}
  {{- $installed := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
  {{- if and $installed (not (dig "metadata" "annotations" "navarch.dev/no-quota" "" $installed)) }}
    {{- $quota := lookup "v1" "ResourceQuota" .Release.Namespace .Release.Name }}
    {{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $quota) .Release.Name }}true{{ end }}
  {{- end }}
{{- end }}
{{- end }}
