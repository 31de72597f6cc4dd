{{- /* `helm upgrade --reuse-values` keeps the defaults of the older chart, so a value that was added later can be missing. */}}

{{/* The mode. It is empty if the chart does not manage the fleet, which is the default if both Secrets are named. */}}
{{- define "navarch.mode" -}}
{{- if .Values.mode }}{{ .Values.mode }}{{ else if not (and .Values.tls.existingSecret .Values.tokens.existingSecret) }}observe{{ end }}
{{- end }}

{{- define "navarch.hasAgent" -}}
{{- $enabled := toString .Values.agent.enabled }}
{{- if or (eq $enabled "true") (and (eq $enabled "auto") (include "navarch.mode" .)) }}true{{ end }}
{{- end }}

{{/* The name of a Secret. Takes the root context, and `tls`, `tokens` or `agent`. */}}
{{- define "navarch.secret" -}}
{{ (get (first .).Values (last .)).existingSecret | default (printf "%s-%s" (first .).Release.Name (last .)) }}
{{- end }}

{{/* The pool that the agents name. It is empty if the pools select their own Nodes. */}}
{{- define "navarch.agentPool" -}}
{{- if or .Values.agent.pool (not (and (include "navarch.mode" .) (include "navarch.hasAgent" .))) }}
  {{- .Values.agent.pool | default "" }}
{{- else }}
  {{- $external := list }}
  {{- $selects := false }}
  {{- range $name, $pool := .Values.config.pools }}
    {{- if hasKey $pool "external" }}
      {{- $external = append $external $name }}
      {{- $selects = or $selects ($pool.external).node_selector }}
    {{- end }}
  {{- end }}
  {{- if $selects }}
  {{- else if gt (len $external) 1 }}
    {{- fail (printf "set agent.pool to one of %s, or give these pools an external.node_selector" (join ", " $external)) }}
  {{- else }}
    {{- first $external | default "gpus" }}
  {{- end }}
{{- end }}
{{- end }}

{{/* `config`, with the scheduler, the agents' pool and each pool's mode filled in. */}}
{{- define "navarch.fleet" -}}
{{- $config := deepCopy .Values.config }}
{{- with $mode := include "navarch.mode" . }}
  {{- $server := $config.server | default dict }}
  {{- if not (or $server.scheduler $server.notifier) }}
    {{- $_ := set $config "server" (set $server "scheduler" (dict "type" "kubernetes")) }}
  {{- end }}
  {{- $pools := $config.pools | default dict }}
  {{- with include "navarch.agentPool" $ }}
    {{- $pool := get $pools . | default dict }}
    {{- if not (or $pool.external $pool.provider $pool.providers) }}{{ $_ := set $pools . (set $pool "external" dict) }}{{ end }}
  {{- end }}
  {{- $allowed := get (dict "observe" (list "observe") "cordon" (list "observe" "cordon") "repair" (list "observe" "cordon" "repair")) $mode }}
  {{- range $name, $pool := $pools }}
    {{- $_ := set $pool "mode" ($pool.mode | default $mode) }}
    {{- if not (has $pool.mode $allowed) }}
      {{- fail (printf "config.pools.%s.mode is %v, but mode=%s grants the permissions only for %s; change one of them" $name $pool.mode $mode (join ", " $allowed)) }}
    {{- end }}
  {{- end }}
  {{- $_ := set $config "pools" $pools }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{/* The node affinity of the agents. Kubernetes requires one of the terms, and all expressions of that term. */}}
{{- define "navarch.agentTerms" -}}
{{- $labels := list nil }}
{{- if not .Values.agent.nodeSelector }}
  {{- $labels = list
    "{key: nvidia.com/gpu.present, operator: In, values: ['true']}"
    "{key: cloud.google.com/gke-accelerator, operator: Exists}"
    "{key: karpenter.k8s.aws/instance-gpu-manufacturer, operator: In, values: [nvidia]}"
    "{key: kubernetes.azure.com/accelerator, operator: In, values: [nvidia]}" }}
{{- end }}
{{- range $label := $labels }}
{{- range list "DoesNotExist" "In, values: ['true']" }}
- matchExpressions:
    - {key: nvidia.com/gpu.deploy.client, operator: {{ . }}}
    {{- with $label }}
    - {{ . }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The names of the Nodes that have a taint, label, annotation or condition of Navarch, in JSON. */}}
{{- define "navarch.markedNodes" -}}
{{- $names := list }}
{{- range (lookup "v1" "Node" "" "").items }}
  {{- $marks := list .metadata.labels .metadata.annotations (.spec).taints (.status).conditions | toJson }}
  {{- if regexMatch `navarch[.]dev/|kubernetes[.]io/navarch"|paused-by-navarch|"type":"Navarch` $marks }}{{ $names = append $names .metadata.name }}{{ end }}
{{- end }}
{{- toJson $names }}
{{- end }}
