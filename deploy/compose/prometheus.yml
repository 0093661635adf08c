global:
  scrape_interval: 5s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: quorate
    authorization: { credentials_file: /secrets/monitor/token }
    static_configs:
      - targets: ["a:8001", "b:8001", "c:8001"]
