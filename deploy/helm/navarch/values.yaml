image:
  repository: ""             # required: where you pushed the image of deploy/image.sh
  tag: ""                    # required
  pullPolicy: IfNotPresent
  pullSecrets: []            # names of Secrets

# What Navarch may do to this cluster's nodes: observe, cordon or repair. The default is observe, unless you set both
# tls.existingSecret and tokens.existingSecret; see "Without a mode" in README.md.
mode: ""

replicas: 3
# The number of replicas that form the group. Set it to `replicas` at installation, and do not change it afterward.
initialReplicas: 3

# The chart creates each Secret whose existingSecret is empty.
tls:
  existingSecret: ""         # the files of `navarch tls init`, without ca-key.pem
  publicSecret: ""           # tls.crt, tls.key and ca.crt for the public port; default each replica's own certificate
tokens:
  existingSecret: ""         # NAVARCH_AUTH_TOKEN and NAVARCH_AGENT_TOKEN; all other keys also become environment variables

# Merged into each replica's file (docs/configuration.md). It is stored in a ConfigMap, so it must contain no secrets.
# With a mode, every upgrade applies it to the fleet.
config: {}
# Environment variables of the replicas that are not secret, such as NAVARCH_ALLOW_PLAINTEXT_OUTBOUND: "true" (docs/security.md).
env: {}
# One HOST:PORT per replica, for launched machines outside the cluster. Requires tls.publicSecret.
advertiseAddresses: []

# One address for all ready replicas. Requires tls.publicSecret.
service:
  enabled: false
  type: ClusterIP
  annotations: {}
networkPolicy:
  enabled: true
  publicFrom: []             # NetworkPolicy peers that may reach the public port; default all

# Every write waits for a disk sync, so use a storage class with local disks or provisioned IOPS.
storage:
  className: ""
  size: 10Gi
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}
separateNodes: true          # false lets replicas share a node, whose failure can then stop the group
nodeSelector: {}
tolerations: []              # in addition to those for Navarch's own taint
priorityClassName: ""
resourceQuota: auto          # the quota that GKE requires for system priority classes; true with a mode, or if the release has one
podAnnotations: {}
serviceAccountAnnotations: {}
extraVolumes: []
extraVolumeMounts: []

rbac:
  scheduler: false           # lets the replicas taint, drain and delete this cluster's nodes, whatever the mode; see README.md for `all`
  volumes: auto              # lets the replicas find room for Pods with volumes; true unless the release was installed without it
  providerNamespaces: []     # existing namespaces in which the `kubernetes` provider may create Pods

agent:
  enabled: auto              # true with a mode
  existingSecret: ""         # NAVARCH_AGENT_TOKEN and ca.pem, the CA of the public port
  image: ""                  # default the replicas' image
  pool: ""                   # with a mode, default the only external pool or `gpus`; none if a pool has a node_selector
  extraArgs: []              # such as --expected-gpus=8
  runtimeClassName: auto     # none with a mode, and otherwise `nvidia`, which mounts NVML
  # Paths on the host.
  stateDir: /var/lib/navarch-agent
  kernelLog: /dev/kmsg
  sysDir: /sys
  nodeSelector: {}           # default the GPU labels of the GPU Operator, GKE, AKS and Karpenter on AWS
  # The agent must also run on nodes that Navarch has tainted.
  tolerations:
    - {operator: Exists}
  priorityClassName: system-node-critical
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {memory: 1Gi}
  extraVolumes: []
  extraVolumeMounts: []

# These need the Prometheus Operator.
monitoring:
  labels: {}                 # the labels by which your Prometheus selects both objects
  podMonitor:
    enabled: false
    interval: 15s
    tokenSecret: ""          # required: a Secret with the key `token`; Helm prints the command that creates it
  prometheusRule:
    enabled: false
    runbookBaseUrl: ""       # URL of your copy of the repository
