{{- $monitoring := .Values.monitoring }}
{{- if $monitoring.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "navarch.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: public
      scheme: https
      interval: {{ $monitoring.podMonitor.interval }}
      tlsConfig:
        ca:
          {{- with .Values.tls.publicSecret }}
          secret: {name: {{ quote . }}, key: ca.crt}
          {{- else }}
          secret: {name: {{ include "navarch.secret" (list . "tls") | quote }}, key: ca.pem}
          {{- end }}
      {{- with $monitoring.podMonitor.tokenSecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: token}
      {{- end }}
      # A replica's certificate covers its DNS name, but not its IP address.
      relabelings:
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: __address__
          replacement: "${1}.{{ include "navarch.domain" . }}:50051"
{{- end }}
{{- if $monitoring.prometheusRule.enabled }}
{{- $rules := .Files.Get "files/alerts.yaml" }}
{{- with $monitoring.prometheusRule.runbookBaseUrl }}
  {{- $rules = replace "runbook_url: " (printf "runbook_url: %s/" (trimSuffix "/" .)) $rules }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec: {{- $rules | nindent 2 }}
{{- end }}
