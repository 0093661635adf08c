# Added to compose.yaml, this file makes the replicas serve the etcd API too. See docs/compose.md.
services:
  a:
    environment: { QUORATE_ETCD_LISTEN: 0.0.0.0:2379, QUORATE_ETCD_HOSTS: a }
    ports: [127.0.0.1:2379:2379]
  b:
    environment: { QUORATE_ETCD_LISTEN: 0.0.0.0:2379, QUORATE_ETCD_HOSTS: b }
    ports: [127.0.0.1:2380:2379]
  c:
    environment: { QUORATE_ETCD_LISTEN: 0.0.0.0:2379, QUORATE_ETCD_HOSTS: c }
    ports: [127.0.0.1:2381:2379]
