# Five servers and a spare, with Prometheus (localhost:9099) and Grafana
# (localhost:3000, dashboard kv739). Run from the repository root:
#   docker compose -f config/containers/compose.yaml up -d --build --wait
#   docker compose -f config/containers/compose.yaml exec kv1 kv739 status
#   docker compose -f config/containers/compose.yaml exec kv1 kv739 check
# HTTP and Redis clients need a token and the CA's certificate:
#   TOKEN=$(docker compose -f config/containers/compose.yaml exec -T kv1 kv739 token add me --role admin)
#   docker compose -f config/containers/compose.yaml cp kv1:/etc/kv739/ca.crt .
#   curl --cacert ca.crt --oauth2-bearer "$TOKEN" -X PUT -d hello https://localhost:8080/v1/kv/greeting
#   redis-cli --tls --cacert ca.crt --pass "$TOKEN" get greeting
# If the host's port 6379 is taken, set KV739_REDIS_PORT to another one.
name: kv739

x-config: &config config:/etc/kv739
x-cluster: &cluster ./cluster.conf:/etc/kv739/cluster.conf:ro
x-settings: &settings ./kv739d.yaml:/etc/kv739/kv739d.yaml:ro

x-server: &server
  image: kv739
  pull_policy: never  # the service credentials builds it
  depends_on:
    credentials: {condition: service_completed_successfully}
  restart: on-failure
  stop_grace_period: 60s
  ulimits:
    nofile: 65536

services:
  # Creates cluster.pem, unless the volume already has it.
  credentials:
    image: kv739
    pull_policy: never
    # Only here: parallel builds of one image name conflict.
    build:
      context: ../..
      dockerfile: config/containers/Dockerfile
    command: kv739 cert cluster /etc/kv739/cluster.pem --write-ca /etc/kv739/ca.crt
    volumes: [*config]

  kv1:
    <<: *server
    hostname: kv1
    ports:
      - "127.0.0.1:8080:8080"  # HTTP and the console
      - "127.0.0.1:${KV739_REDIS_PORT:-6379}:6379"
    volumes: ["kv1:/var/lib/kv739", *config, *cluster, *settings]
  kv2:
    <<: *server
    hostname: kv2
    volumes: ["kv2:/var/lib/kv739", *config, *cluster, *settings]
  kv3:
    <<: *server
    hostname: kv3
    volumes: ["kv3:/var/lib/kv739", *config, *cluster, *settings]
  kv4:
    <<: *server
    hostname: kv4
    volumes: ["kv4:/var/lib/kv739", *config, *cluster, *settings]
  kv5:
    <<: *server
    hostname: kv5
    volumes: ["kv5:/var/lib/kv739", *config, *cluster, *settings]
  kv6:
    <<: *server
    hostname: kv6
    volumes: ["kv6:/var/lib/kv739", *config, *cluster, *settings]

  prometheus:
    image: prom/prometheus:v3.17.0
    ports: ["127.0.0.1:9099:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../alerts.yml:/etc/prometheus/alerts.yml:ro

  grafana:
    image: grafana/grafana:13.2.3
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
    volumes:
      - ./grafana.yaml:/etc/grafana/provisioning/datasources/kv739.yaml:ro
      - ./dashboards.yaml:/etc/grafana/provisioning/dashboards/kv739.yaml:ro
      - ../grafana:/var/lib/grafana/dashboards:ro

volumes:
  config:
  kv1:
  kv2:
  kv3:
  kv4:
  kv5:
  kv6:
