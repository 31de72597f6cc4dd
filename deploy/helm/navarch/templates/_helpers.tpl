{{- define "navarch.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag }}
{{- end }}

{{- define "navarch.selector" -}}
app.kubernetes.io/name: navarch
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "navarch.agentSelector" -}}
app.kubernetes.io/name: navarch-agent
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "navarch.hookSelector" -}}
app.kubernetes.io/name: navarch-hook
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes the root context and a suffix for the name. Ends with the labels, so that a template can add more. */}}
{{- define "navarch.metadata" -}}
{{- $root := first . -}}
name: {{ print $root.Release.Name (last .) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- include "navarch.selector" $root | nindent 2 }}
{{- end }}

{{- define "navarch.domain" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The DNS names of all replicas, separated by commas. */}}
{{- define "navarch.hosts" -}}
{{- range until (int .Values.replicas) }}{{ if . }},{{ end }}{{ $.Release.Name }}-{{ . }}.{{ include "navarch.domain" $ }}{{ end }}
{{- end }}

{{- define "navarch.servers" -}}
https://{{ include "navarch.hosts" . | replace "," ":50051,https://" }}:50051
{{- end }}

{{/* The keys of a replica's file that the chart sets. Takes the root context and the replica's ordinal. */}}
{{- define "navarch.managedConfig" -}}
{{- $root := first . }}
{{- $ordinal := last . }}
{{- $hosts := include "navarch.hosts" $root | splitList "," }}
{{- $host := index $hosts $ordinal -}}
cluster:
  replica: {{ $root.Release.Name }}-{{ $ordinal }}
  data_dir: /var/lib/navarch/data
  peer_address: ":50052"
  advertise_peer_address: {{ $host }}:50052
  {{- if lt $ordinal (len $root.Values.advertiseAddresses) }}
  advertise_address: {{ index $root.Values.advertiseAddresses $ordinal | quote }}
  {{- else }}
  advertise_address: {{ $host }}:50051
  {{- end }}
  {{- if lt $ordinal (int $root.Values.initialReplicas) }}
  initial_replicas:
    {{- range until (int $root.Values.initialReplicas) }}
    - name: {{ $root.Release.Name }}-{{ . }}
      address: {{ $root.Release.Name }}-{{ . }}.{{ include "navarch.domain" $root }}:50052
    {{- end }}
  {{- end }}
  join_key: /etc/navarch-tls/join.key
  tls:
    ca: /etc/navarch-tls/ca.pem
    cert: /etc/navarch-tls/{{ $host }}.pem
    key: /etc/navarch-tls/{{ $host }}-key.pem
server:
  address: ":50051"
  require_token: true
  tls:
    {{- if $root.Values.tls.publicSecret }}
    cert: /etc/navarch-public/tls.crt
    key: /etc/navarch-public/tls.key
    {{- else }}
    cert: /etc/navarch-tls/{{ $host }}.pem
    key: /etc/navarch-tls/{{ $host }}-key.pem
    {{- end }}
{{- end }}

{{/* A replica's whole file. Takes the same arguments. */}}
{{- define "navarch.config" -}}
{{- $managed := include "navarch.managedConfig" . | fromYaml }}
{{- $defaults := dict "cluster" (dict "auto_rejoin" true) "server" (dict "external_address" (print "https://" $managed.cluster.advertise_address)) }}
{{- mergeOverwrite $defaults (include "navarch.fleet" (first .) | fromYaml) $managed | toYaml }}
{{- end }}

{{/* Optional fields of a Pod. Takes the root context and the values of the replicas or of the agent. */}}
{{- define "navarch.podOptions" -}}
{{- range $key, $value := pick (last .) "nodeSelector" "tolerations" "priorityClassName" "runtimeClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- with (first .).Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}
