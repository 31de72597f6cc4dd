# One image for replicas, agents and the fake cloud. `deploy/image.sh` builds it from `rootfs.tar`, which
# contains only the binary and its shared libraries. The image has no shell.
ARG BASE=scratch
FROM ${BASE}

ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="navarch" \
      org.opencontainers.image.description="A replicated control plane for GPU fleets" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0"

# The archive sets ownership: root owns everything except the data and certificate directories.
ADD rootfs.tar /

# `navarch` reads default options such as `ca_file` from /etc/navarch/context.yaml, if that file is mounted.
ENV XDG_CONFIG_HOME=/etc

# A numeric ID lets Kubernetes verify that the user is not root.
USER 65532:65532
# `navarch dev` creates its data directory in the working directory. A replica's default backups are on this volume too.
WORKDIR /var/lib/navarch
VOLUME /var/lib/navarch
EXPOSE 50051 50052
STOPSIGNAL SIGTERM

# A replica is healthy if it serves an up-to-date read, which requires a leader and a quorum. Set NAVARCH_SERVER
# if the replica is not at localhost:50051. The token comes from the container's environment, or from `token_file` in context.yaml.
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 \
    CMD ["/usr/bin/navarch", "--timeout", "3s", "--output", "name", "breaker", "list"]

ENTRYPOINT ["/usr/bin/navarch"]
CMD ["server", "--config", "/etc/navarch/replica.yaml"]
