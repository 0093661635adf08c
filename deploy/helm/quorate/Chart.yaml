apiVersion: v2
name: quorate
description: A cluster of equals. Every replica accepts every write, and a quorum makes it final.
type: application
version: 0.1.0
appVersion: 0.1.0
# The hook preStop uses the action sleep.
kubeVersion: ">=1.30.0-0"
keywords: [redis, key-value, consensus, locks]
