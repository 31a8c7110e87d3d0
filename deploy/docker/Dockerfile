# syntax=docker/dockerfile:1
# From the root of the repository: docker build -f deploy/docker/Dockerfile -t bravo .
# With binaries that are there already, deploy/docker/make.sh gives the folder `files`, and nothing is built.
FROM rust:1.100-bookworm AS build
WORKDIR /src
RUN apt-get update && apt-get install --yes --no-install-recommends busybox-static ca-certificates python3 python3-venv
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --profile dist --locked -p bravo-daemon -p bravo-client --bins \
    && install -D -s -m 0755 -t /out target/dist/bravod target/dist/bravo target/dist/bravo-agent \
    && python3 scripts/package/licenses.py > THIRD-PARTY-LICENSES \
    && sh deploy/docker/files.sh /out THIRD-PARTY-LICENSES /files

FROM scratch AS files
COPY --from=build /files/ /

FROM scratch
COPY --from=files /system/ /
COPY --from=files --chown=7700:7700 /home/ /var/lib/

# By its number: Kubernetes cannot tell from a name whether it is root's (runAsNonRoot).
USER 7700:7700
VOLUME /var/lib/bravo
# The public port and the peers' port. The image listens on all addresses; what others connect to is
# set by BRAVO_ADVERTISE__PUBLIC and BRAVO_ADVERTISE__PEER, or by the node's entry in cluster.initial.
EXPOSE 7700/tcp 7701/udp
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    BRAVO_NODE__DATA_DIR=/var/lib/bravo \
    BRAVO_LISTEN__PUBLIC=0.0.0.0:7700 \
    BRAVO_LISTEN__PEER=0.0.0.0:7701

# The node answers on its public port: a container must not be killed for an election. Where the public port has TLS,
# BRAVO_SERVER and BRAVO_CA go into the environment.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 \
    CMD ["bravo", "--timeout-ms", "3000", "cluster", "ping"]

STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/bravo-start"]
