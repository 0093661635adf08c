# Three replicas that form a cluster by themselves. See docs/compose.md.
name: quorate

x-hardened: &hardened
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-replica: &replica
  <<: *hardened
  image: ${IMAGE:-localhost/quorate}
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    secrets: { condition: service_completed_successfully }
  healthcheck: &health
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8001/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    timeout: 10s
    start_period: 10m

x-settings: &settings
  QUORATE_JOIN_MEMBERS: a=a:9001,b=b:9001,c=c:9001
  QUORATE_JOIN_SECRET: /secrets/join.secret
  QUORATE_JOIN_ADMIN: /secrets/admin.token
  QUORATE_JOIN_MONITOR: /secrets/monitor/token
  QUORATE_PEERS_LISTEN: 0.0.0.0:9001
  QUORATE_REDIS_LISTEN: 0.0.0.0:7001
  QUORATE_HTTP_LISTEN: 0.0.0.0:8001
  QUORATE_HTTP_HOSTS: a,b,c,balancer
  # The addresses that browsers and clients on this machine use.
  QUORATE_HTTP_OTHERS: a=127.0.0.1:8001,b=127.0.0.1:8002,c=127.0.0.1:8003
  QUORATE_ACCESS: users
  # No TLS: only this machine and the containers of this project reach the ports.
  QUORATE_INSECURE: "true"

services:
  # Makes the secrets at the first start.
  secrets:
    <<: *hardened
    image: ${IMAGE:-localhost/quorate}
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
        make() { # FILE MODE
          [ -s "$$1" ] && return
          od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$$1.draft"
          chmod "$$2" "$$1.draft" && sync "$$1.draft" && mv "$$1.draft" "$$1"
        }
        mkdir -p /secrets/monitor
        make /secrets/join.secret 600
        make /secrets/admin.token 600
        make /secrets/monitor/token 644
    volumes: [secrets:/secrets]

  a:
    <<: *replica
    environment: { <<: *settings, QUORATE_MEMBER: a }
    ports: [127.0.0.1:7001:7001, 127.0.0.1:8001:8001]
    volumes: [data-a:/data, secrets:/secrets:ro]
  b:
    <<: *replica
    environment: { <<: *settings, QUORATE_MEMBER: b }
    ports: [127.0.0.1:7002:7001, 127.0.0.1:8002:8001]
    volumes: [data-b:/data, secrets:/secrets:ro]
  c:
    <<: *replica
    environment: { <<: *settings, QUORATE_MEMBER: c }
    ports: [127.0.0.1:7003:7001, 127.0.0.1:8003:8001]
    volumes: [data-c:/data, secrets:/secrets:ro]

  # One Redis address that hides failed replicas.
  proxy:
    <<: *hardened
    image: ${IMAGE:-localhost/quorate}
    restart: unless-stopped
    command: proxy --listen 0.0.0.0:6380 --metrics 127.0.0.1:6381 redis://a:7001 redis://b:7001 redis://c:7001
    ports: [127.0.0.1:6380:6380]
    healthcheck:
      <<: *health
      test: [CMD, node, -e, "fetch('http://127.0.0.1:6381/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]

  balancer:
    <<: *hardened
    profiles: [full]
    image: ${HAPROXY_IMAGE:-haproxy:3.2}
    restart: unless-stopped
    ports: [127.0.0.1:6379:6379, 127.0.0.1:8000:8000]
    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]

  prometheus:
    <<: *hardened
    profiles: [full]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    restart: unless-stopped
    depends_on:
      secrets: { condition: service_completed_successfully }
    ports: [127.0.0.1:9090:9090]
    volumes:
      - prometheus:/prometheus
      # Its user can read only the token of the user monitor.
      - secrets:/secrets:ro
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro

  grafana:
    profiles: [full]
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.0}
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/quorate.json
    ports: [127.0.0.1:3000:3000]
    volumes:
      - ./grafana-datasource.yml:/etc/grafana/provisioning/datasources/prometheus.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/quorate.yml:ro
      - ../../monitoring/grafana-dashboard.json:/etc/grafana/dashboards/quorate.json:ro

volumes:
  secrets:
  data-a:
  data-b:
  data-c:
  prometheus:
