# Endpoint for clients and agents. Any ready replica can serve any request.
apiVersion: v1
kind: Service
metadata:
  name: navarch
  labels: {app.kubernetes.io/name: navarch}
spec:
  selector: {app.kubernetes.io/name: navarch}
  ports:
    - {name: public, port: 50051, targetPort: public}
---
# DNS names of the replicas. They must resolve early, because a replica becomes ready only after it reaches its peers.
apiVersion: v1
kind: Service
metadata:
  name: navarch-peers
  labels: {app.kubernetes.io/name: navarch}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: navarch}
  ports:
    - {name: public, port: 50051, targetPort: public}
    - {name: peers, port: 50052, targetPort: peers}
