# Three replicas, each with a name and a disk of its own.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: navarch
  labels: {app.kubernetes.io/name: navarch}
spec:
  serviceName: navarch-peers
  replicas: 3
  # A group forms once all initial replicas see each other: none of them may wait for another to be ready.
  podManagementPolicy: Parallel
  # One replica at a time, and the next one only after this one has been ready for a while.
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 10
  # A disk outlives its pod: a replica without its log is a new one, which somebody must admit.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: navarch}
  template:
    metadata:
      labels: {app.kubernetes.io/name: navarch}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/scheme: https
        prometheus.io/port: "50051"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: navarch
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A leader hands over within two seconds; calls in flight are answered.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: navarch}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: navarch}
      containers:
        - name: navarch
          image: navarch:dev    # the one that you pushed, by version
          args: [server, --config, "/etc/navarch/$(POD_NAME).yaml"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # For commands that are run in this container: `kubectl exec navarch-0 -- navarch status`.
            - {name: NAVARCH_SERVER, value: "https://navarch:50051"}
          # NAVARCH_AUTH_TOKEN, NAVARCH_AGENT_TOKEN, and the tokens of clouds that `token_env` names.
          envFrom:
            - secretRef: {name: navarch-tokens}
          ports:
            - {name: public, containerPort: 50051}
            - {name: peers, containerPort: 50052}
          # /healthz: the process serves; it does so before there is a group. /readyz: it gives up-to-date answers, so
          # that without a majority no replica is ready, and none is killed for it.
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
          # A replica takes up to 3 KB a node (docs/benchmarks.md).
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/navarch}
            - {name: config, mountPath: /etc/navarch, readOnly: true}
            - {name: tls, mountPath: /etc/navarch-tls, readOnly: true}
      volumes:
        - name: config
          configMap: {name: navarch}
        - name: tls
          secret: {secretName: navarch-tls, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {app.kubernetes.io/name: navarch}
      spec:
        accessModes: [ReadWriteOnce]
        # Writes wait for its syncs: take a class of local or provisioned disks.
        resources:
          requests: {storage: 10Gi}
