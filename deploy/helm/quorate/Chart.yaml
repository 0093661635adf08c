apiVersion: v2
name: quorate
description: "A leaderless key-value store for state that you cannot afford to lose. It serves your Redis and etcd clients."
type: application
version: 0.1.0
appVersion: 0.1.0
# The hook preStop uses the action sleep.
kubeVersion: ">=1.30.0-0"
keywords: [redis, key-value, consensus, locks]
