{{- /* Takes the root context, a suffix for the name, the hook's events and its weight. A failed Job is kept for its log. */}}
{{- define "navarch.hookMetadata" -}}
{{ include "navarch.metadata" (slice . 0 2) }}
annotations:
  helm.sh/hook: {{ index . 2 }}
  helm.sh/hook-weight: {{ index . 3 | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- /* A Job's spec. It ends inside the container, so that a template can continue both that and the Pod. */}}
{{- define "navarch.hookSpec" -}}
backoffLimit: 4
# Status 2 means invalid input, which a retry cannot fix.
podFailurePolicy:
  rules: [{action: FailJob, onExitCodes: {operator: In, values: [2]}}]
template:
  metadata:
    labels: {{- include "navarch.hookSelector" . | nindent 6 }}
  spec:
    restartPolicy: Never
    enableServiceLinks: false
    securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
    {{- include "navarch.podOptions" (list . (omit .Values "priorityClassName")) | trim | nindent 4 }}
    containers:
      - name: navarch
        image: {{ include "navarch.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        terminationMessagePolicy: FallbackToLogsOnError
        resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 512Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{- $before := "pre-install,pre-upgrade" }}
{{- $names := dict }}
{{- $create := list }}
{{- range list "tls" "tokens" "agent" }}
  {{- $_ := set $names . (include "navarch.secret" (list $ .)) }}
  {{- if and (not (get $.Values .).existingSecret) (or (ne . "agent") (include "navarch.hasAgent" $)) }}
    {{- $create = append $create (get $names .) }}
  {{- end }}
{{- end }}
{{- if $create }}
{{- $metadata := include "navarch.hookMetadata" (list . "-secrets" $before 0) | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ append (values $names) .Values.tls.publicSecret | compact | sortAlpha | toJson }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-secrets}
subjects: [{kind: ServiceAccount, name: {{ .Release.Name }}-secrets, namespace: {{ quote .Release.Namespace }}}]
---
# Creates the missing Secrets. They are not part of the release, so they outlive it, as the volumes do.
apiVersion: batch/v1
kind: Job
metadata: {{- include "navarch.hookMetadata" (list . "-secrets" $before 1) | nindent 2 }}
spec: {{- include "navarch.hookSpec" . | nindent 2 }}
          args:
            - chart-secrets
            - --create={{ join "," $create }}
            {{- range $kind, $name := $names }}
            - --{{ $kind }}={{ $name }}
            {{- end }}
            {{- with .Values.tls.publicSecret }}
            - --public={{ . }}
            {{- end }}
            # The CA's key is not kept, so every possible replica gets its certificate now.
            {{- range until 7 }}
            - --hosts={{ $.Release.Name }}-{{ . }}.{{ include "navarch.domain" $ }}
            {{- end }}
          volumeMounts: [{name: tmp, mountPath: /tmp}]
      serviceAccountName: {{ .Release.Name }}-secrets
      volumes: [{name: tmp, emptyDir: {medium: Memory}}]
{{- end }}

{{- if include "navarch.mode" . }}
{{- /* The configuration may refer to extra volumes, whose sources may not exist before the release does. */}}
{{- if not .Values.extraVolumes }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "navarch.hookMetadata" (list . "-validate" $before -2) | nindent 2 }}
data:
  replica.yaml: | {{- include "navarch.config" (list . 0) | nindent 4 }}
---
# Keeps an invalid file from the replicas, which would not start with it.
apiVersion: batch/v1
kind: Job
metadata: {{- include "navarch.hookMetadata" (list . "-validate" $before -1) | nindent 2 }}
spec: {{- include "navarch.hookSpec" . | nindent 2 }}
          args: [config, validate, /etc/navarch/replica.yaml]
          {{- with .Values.env }}
          env:
            {{- range $name, $value := . }}
            - {name: {{ quote $name }}, value: {{ quote $value }}}
            {{- end }}
          {{- end }}
          volumeMounts: [{name: config, mountPath: /etc/navarch, readOnly: true}]
      automountServiceAccountToken: false
      volumes: [{name: config, configMap: {name: {{ .Release.Name }}-validate}}]
{{- end }}
---
# Replicas read pools from their files only when the group is new, which it is not on volumes of an earlier release.
apiVersion: batch/v1
kind: Job
metadata: {{- include "navarch.hookMetadata" (list . "-apply" "post-install,post-upgrade,post-rollback" 0) | nindent 2 }}
spec: {{- include "navarch.hookSpec" . | nindent 2 }}
          args: [apply, --file=/etc/navarch/fleet.yaml, --timeout=2m, "--reason=Helm release {{ .Release.Name }}"]
          env:
            - name: NAVARCH_AUTH_TOKEN
              valueFrom:
                secretKeyRef: {name: {{ quote $names.tokens }}, key: NAVARCH_AUTH_TOKEN}
          volumeMounts:
            - {name: config, mountPath: /etc/navarch, readOnly: true}
            - {name: tls, mountPath: /etc/navarch-{{ if .Values.tls.publicSecret }}public{{ else }}tls{{ end }}, readOnly: true}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      automountServiceAccountToken: false
      volumes:
        - {name: config, configMap: {name: {{ quote .Release.Name }}}}
        {{- $ca := empty .Values.tls.publicSecret | ternary "ca.pem" "ca.crt" }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.publicSecret | default $names.tls | quote }}
            items: [{key: {{ $ca }}, path: {{ $ca }}}]
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
