apiVersion: v2
name: kv739
description: A replicated key-value store. See docs/operating/kubernetes.md.
version: 0.2.0
kubeVersion: ">=1.29.0-0"
