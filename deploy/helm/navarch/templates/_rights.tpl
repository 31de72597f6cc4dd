{{- /* Without a mode, an upgrade creates no ResourceQuota that the installed release lacks. */}}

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
