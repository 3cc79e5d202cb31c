apiVersion: v2
name: claudefs-csi
description: The CSI driver of ClaudeFS
version: 0.5.0
kubeVersion: ">=1.26.0-0"
