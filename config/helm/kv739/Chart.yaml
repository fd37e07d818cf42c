apiVersion: v2
name: kv739
description: A replicated key-value store. See docs/operating/kubernetes.md.
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.27.0-0"
