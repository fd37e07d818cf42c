apiVersion: v2
name: kv739
description: A replicated key-value store. See docs/operating/kubernetes.md.
version: 0.5.0
appVersion: "0.5.0"
# Earlier versions ignore minReadySeconds, so an update would not wait between pods.
kubeVersion: ">=1.34.0-0"
