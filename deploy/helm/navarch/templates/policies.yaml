apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "navarch.selector" . | nindent 6 }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "navarch.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: peers, protocol: TCP}
        - {port: public, protocol: TCP}
      from:
        - podSelector:
            matchLabels: {{- include "navarch.selector" . | nindent 14 }}
    - ports:
        - {port: public, protocol: TCP}
      {{- with .Values.networkPolicy.publicFrom }}
      {{- $hooks := dict "podSelector" (dict "matchLabels" (include "navarch.hookSelector" $ | fromYaml)) }}
      from: {{ include "navarch.mode" $ | empty | ternary . (append . $hooks) | toJson }}
      {{- end }}
{{- end }}
{{- $critical := list }}
{{- range list .Values.priorityClassName (and (include "navarch.hasAgent" .) .Values.agent.priorityClassName) | compact | uniq }}
  {{- if hasPrefix "system-" . }}{{ $critical = append $critical . }}{{ end }}
{{- end }}
{{- if and $critical (include "navarch.hasQuota" .) }}
---
# GKE admits a Pod of a system priority class only if a quota covers it. Source: "Limit Priority Class consumption by default"
# in "Resource Quotas", Kubernetes documentation.
apiVersion: v1
kind: ResourceQuota
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
spec:
  hard: {pods: 1M}
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: In, values: {{ toJson $critical }}}]
{{- end }}
