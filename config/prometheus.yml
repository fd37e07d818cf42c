# Scrapes the five servers of config/local.conf. The first server uses port
# 9090, which is also Prometheus's default, so give Prometheus another port:
#   prometheus --config.file=config/prometheus.yml --web.listen-address=:9099
global:
  scrape_interval: 5s
  evaluation_interval: 5s
  # A server responds within a second, even when it is unhealthy.
  scrape_timeout: 4s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: kv739
    static_configs:
      - targets:
          - localhost:9090
          - localhost:9091
          - localhost:9092
          - localhost:9093
          - localhost:9094
