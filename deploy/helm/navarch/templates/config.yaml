# Each Pod selects its file by name. context.yaml configures `navarch` commands in the container.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
  {{- if not (include "navarch.hasQuota" .) }}
  annotations: {navarch.dev/no-quota: "true"}
  {{- end }}
data:
  context.yaml: |
    server: {{ include "navarch.servers" . }}
    ca_file: {{ if .Values.tls.publicSecret }}/etc/navarch-public/ca.crt{{ else }}/etc/navarch-tls/ca.pem{{ end }}
  {{- if include "navarch.mode" . }}
  fleet.yaml: | {{- omit (include "navarch.fleet" . | fromYaml) "cluster" | toYaml | nindent 4 }}
  {{- end }}
  {{- range until (int .Values.replicas) }}
  {{ $.Release.Name }}-{{ . }}.yaml: | {{- include "navarch.config" (list $ .) | nindent 4 }}
  {{- end }}
