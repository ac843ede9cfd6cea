apiVersion: v2
name: quorate
description: A replicated key-value store with etcd's API
type: application
version: 0.4.0
appVersion: 3.7.4-quorate.0.4.0
kubeVersion: ">=1.27.0-0"
keywords: [etcd, key-value, raft]
