apiVersion: v2
name: navarch
description: A replicated control plane for GPU fleets
type: application
version: 0.5.0
kubeVersion: ">=1.27.0-0"
