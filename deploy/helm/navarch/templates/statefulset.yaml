apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "navarch.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.replicas }}
  # The group forms only when all initial replicas can reach each other, so the Pods must start in parallel.
  podManagementPolicy: Parallel
  # Updates replace one replica at a time, and wait until it has been ready for `minReadySeconds`.
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 10
  # Volumes are retained, because a replica that loses its log must be added to the group again by an operator.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "navarch.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "navarch.selector" . | nindent 8 }}
      annotations:
        # A changed configuration restarts the replicas in turn.
        {{- $config := include "navarch.config" (list . 0) }}
        {{- if include "navarch.mode" . }}{{ $config = pick (fromYaml $config) "cluster" "server" | toYaml }}{{ end }}
        checksum/config: {{ print $config .Values.advertiseAddresses | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ quote .Release.Name }}
      automountServiceAccountToken: {{ or (include "navarch.mode" .) .Values.rbac.scheduler .Values.rbac.providerNamespaces | empty | not }}
      enableServiceLinks: false
      # The leader transfers leadership within two seconds, and in-flight requests complete.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- include "navarch.podOptions" (list . (omit .Values "tolerations")) | trim | nindent 6 }}
      # A replica with a local volume can return only to its own node, which Navarch may have cordoned.
      tolerations:
        - {key: status-taint.cluster-autoscaler.kubernetes.io/navarch, operator: Exists}
        - {key: navarch.dev/cordoned, operator: Exists}
        {{- with .Values.tolerations }}{{ toYaml . | nindent 8 }}{{ end }}
      affinity:
        # Navarch reboots and replaces GPU nodes, so other nodes are preferred.
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference:
                matchExpressions:
                  - {key: nvidia.com/gpu.present, operator: NotIn, values: ["true"]}
                  - {key: cloud.google.com/gke-accelerator, operator: DoesNotExist}
                  - {key: karpenter.k8s.aws/instance-gpu-manufacturer, operator: DoesNotExist}
                  - {key: kubernetes.azure.com/accelerator, operator: DoesNotExist}
      {{- if .Values.separateNodes }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "navarch.selector" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "navarch.selector" . | nindent 14 }}
      containers:
        - name: navarch
          image: {{ include "navarch.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server, --config, "/etc/navarch/$(POD_NAME).yaml"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Naming this key keeps the Pod from starting without it.
            - name: NAVARCH_AUTH_TOKEN
              valueFrom:
                secretKeyRef: {name: {{ include "navarch.secret" (list . "tokens") | quote }}, key: NAVARCH_AUTH_TOKEN}
            {{- range $name, $value := .Values.env }}
            - {name: {{ quote $name }}, value: {{ quote $value }}}
            {{- end }}
          envFrom:
            - secretRef: {name: {{ include "navarch.secret" (list . "tokens") | quote }}}
          ports:
            - {name: public, containerPort: 50051}
            - {name: peers, containerPort: 50052}
          # /healthz succeeds once the process is serving, even before the group forms. /readyz succeeds only if the
          # replica can serve up-to-date reads. Without a quorum, replicas become unready but are not restarted.
          startupProbe:
            httpGet: {path: /healthz, port: public, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: public, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: public, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/navarch}
            - {name: config, mountPath: /etc/navarch, readOnly: true}
            - {name: tls, mountPath: /etc/navarch-tls, readOnly: true}
            {{- if .Values.tls.publicSecret }}
            - {name: public-tls, mountPath: /etc/navarch-public, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: {name: {{ quote .Release.Name }}}
        - name: tls
          secret: {secretName: {{ include "navarch.secret" (list . "tls") | quote }}, defaultMode: 0440}
        {{- with .Values.tls.publicSecret }}
        - name: public-tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
