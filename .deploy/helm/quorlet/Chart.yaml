apiVersion: v2
name: quorlet
description: An etcd-compatible key-value cluster with mutual TLS
type: application
version: 0.18.0
appVersion: "0.18.0"
kubeVersion: ">=1.27.0-0"
