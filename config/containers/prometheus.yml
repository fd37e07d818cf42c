# Scrapes the servers of compose.yaml.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
  scrape_timeout: 4s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: kv739
    static_configs:
      - targets: ["kv1:9090", "kv2:9090", "kv3:9090", "kv4:9090", "kv5:9090", "kv6:9090"]
