# An image with kv739d and kv739. Build it from the repository root:
#   docker build -f config/containers/Dockerfile -t kv739 .
# It runs the server in /etc/kv739/cluster.conf that has the container's name.
FROM debian:12 AS build
RUN apt-get update && apt-get install --no-install-recommends -y ca-certificates git
COPY . /kv739
RUN cd /kv739 && ./run package

FROM debian:12-slim
RUN --mount=from=build,source=/kv739/build/package,target=/packages \
    apt-get update && \
    apt-get install --no-install-recommends -y ca-certificates curl \
      /packages/lib739kv1_*.deb /packages/kv739_*.deb /packages/kv739-server_*.deb && \
    rm -rf /var/lib/apt/lists/* && \
    install -d -o kv739 -g kv739 -m 750 /var/lib/kv739
# The user kv739 owns existing Docker volumes. Kubernetes cannot check runAsNonRoot
# for a name, so for pods without runAsUser, pass --build-arg RUN_AS=10739:10739.
ARG RUN_AS=kv739
RUN chown $RUN_AS /var/lib/kv739
USER $RUN_AS
VOLUME /var/lib/kv739
# Ports for clients and peers, for metrics, for HTTP, and for Redis clients.
EXPOSE 50051 9090 8080 6379
# SIGTERM shuts the server down gracefully.
STOPSIGNAL SIGTERM
# HTTPS first: with tls.mode require, plain HTTP is rejected and logged. The probe
# sends no secret, so it need not verify the certificate.
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s \
  CMD curl -fsk https://localhost:8080/readyz || curl -fsS http://localhost:8080/readyz
CMD ["kv739d", "--cluster", "/etc/kv739/cluster.conf", "--listen", "auto", \
     "--data", "/var/lib/kv739/data", "--settings", "/etc/kv739/kv739d.yaml"]
