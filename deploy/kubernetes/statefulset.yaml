# Three replicas, each with a stable name and a persistent volume.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: navarch
  labels: {app.kubernetes.io/name: navarch}
spec:
  serviceName: navarch-peers
  replicas: 3
  # The group forms only when all initial replicas can reach each other, so the Pods must start in parallel.
  podManagementPolicy: Parallel
  # Updates replace one replica at a time, and wait until it has been ready for `minReadySeconds`.
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 10
  # Volumes are retained, because a replica that loses its log must be added to the group again by an operator.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: navarch}
  template:
    metadata:
      labels: {app.kubernetes.io/name: navarch}
      # Prometheus needs the CA and a token; see "Set up Prometheus" in docs/monitoring.md.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/scheme: https
        prometheus.io/port: "50051"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: navarch
      automountServiceAccountToken: false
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
      # A replica with a local volume can return only to its own node, which Navarch may have cordoned.
      tolerations:
        - {key: status-taint.cluster-autoscaler.kubernetes.io/navarch, operator: Exists}
        - {key: navarch.dev/cordoned, operator: Exists}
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
          image: navarch:dev    # replace with the versioned image that you pushed
          args: [server, --config, "/etc/navarch/$(POD_NAME).yaml"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # For commands that are run in this container: `kubectl exec navarch-0 -- navarch status`.
            - {name: NAVARCH_SERVER, value: "https://navarch:50051"}
          # NAVARCH_AUTH_TOKEN, and the tokens of clouds that `token_env` names.
          envFrom:
            - secretRef: {name: navarch-tokens}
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
          # See "Size the replicas" in docs/deploy.md.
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
        # Every write waits for a disk sync, so use a storage class with local disks or provisioned IOPS.
        resources:
          requests: {storage: 10Gi}
