# DNS names of the replicas. They must resolve early, because a replica becomes ready only after it reaches its peers.
apiVersion: v1
kind: Service
metadata: {{- include "navarch.metadata" (list . "-peers") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "navarch.selector" . | nindent 4 }}
  ports:
    - {name: public, port: 50051, targetPort: public}
    - {name: peers, port: 50052, targetPort: peers}
{{- if .Values.service.enabled }}
---
apiVersion: v1
kind: Service
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "navarch.selector" . | nindent 4 }}
  ports:
    - {name: public, port: 50051, targetPort: public}
{{- end }}
