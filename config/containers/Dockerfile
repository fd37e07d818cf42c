# An image with kv739d and kv739. Build it from the repository root:
#   docker build -f config/containers/Dockerfile -t kv739 .
# kv739-start describes what it runs.
FROM debian:12 AS build
# ./run fetches GCC and CMake with it, because Debian's are too old.
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
RUN apt-get update && apt-get install --no-install-recommends -y ca-certificates
WORKDIR /kv739
# A change to the sources repeats neither this installation nor most of the compiling.
COPY run .
COPY cmake cmake
RUN ./run install build production package
COPY . .
ARG KV739_JOBS
RUN --mount=type=cache,target=/root/.cache/ccache ./run package
RUN cd build/package && sha256sum ./*.deb >packages.sha256

FROM debian:12-slim
# Without this file, podman 4.3 reuses the next layer although the packages have changed.
COPY --from=build /kv739/build/package/packages.sha256 /usr/share/kv739/
RUN --mount=from=build,source=/kv739/build/package,target=/packages \
    apt-get update && \
    apt-get install --no-install-recommends -y ca-certificates curl \
      /packages/lib739kv1_*.deb /packages/kv739_*.deb /packages/kv739-server_*.deb && \
    rm -rf /var/lib/apt/lists/* && \
    install -d -o kv739 -g kv739 -m 750 /var/lib/kv739
COPY --chmod=755 config/containers/kv739-start /usr/bin/
COPY --chmod=644 config/containers/kv739d.yaml /etc/kv739/
# The user kv739 owns existing Docker volumes. Kubernetes cannot check runAsNonRoot
# for a name, so for pods without runAsUser, pass --build-arg RUN_AS=10739:10739.
ARG RUN_AS=kv739
# A volume at /etc/kv739 gets this owner, who can then create cluster.pem in it.
RUN chown $RUN_AS /var/lib/kv739 /etc/kv739
USER $RUN_AS
VOLUME /var/lib/kv739
# Ports for clients and peers, for metrics, for HTTP, and for Redis clients.
EXPOSE 50051 9090 8080 6379
# SIGTERM shuts the server down gracefully.
STOPSIGNAL SIGTERM
# HTTPS first: unless the server is open, plain HTTP is rejected and logged. The
# probe sends no secret, so it need not verify the certificate.
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s \
  CMD curl -fsk https://localhost:8080/readyz || curl -fsS http://localhost:8080/readyz
CMD ["kv739-start"]
