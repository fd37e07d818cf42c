apiVersion: v2
name: kv739
description: A replicated key-value store. See docs/operating/kubernetes.md.
version: 0.8.0-dev
appVersion: "0.8.0-dev"
kubeVersion: ">=1.27.0-0"
