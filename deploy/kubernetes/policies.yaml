# Replicas need no access to the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: navarch
  labels: {app.kubernetes.io/name: navarch}
automountServiceAccountToken: false
---
# A majority must stay available, so node drains and updates may evict only one replica at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: navarch
  labels: {app.kubernetes.io/name: navarch}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: navarch}
---
# Only replicas may reach the peer port, which also requires a client certificate. The public port is open to all
# sources and requires a token; restrict the sources here if you can. Egress, mainly to cloud APIs, is unrestricted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: navarch
  labels: {app.kubernetes.io/name: navarch}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: navarch}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: navarch}
      ports:
        - {port: peers, protocol: TCP}
    - ports:
        - {port: public, protocol: TCP}
