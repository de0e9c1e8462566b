# The image of the gateway. It contains the binary, the C library, MIT's Kerberos libraries and the
# public CAs, and runs as a non-root user.
#
#   docker build -t oncegate .
#   docker run --rm -v "$PWD/conf:/etc/oncegate:ro" -v ledger:/var/lib/oncegate oncegate \
#     ledger init --config /etc/oncegate/oncegate.yaml
#   docker run --read-only --stop-timeout 120 -v "$PWD/conf:/etc/oncegate:ro" -v ledger:/var/lib/oncegate oncegate
#
# Run `ledger init` only before the very first start. Only an embedded ledger needs the volume.
# The folder `conf` has your oncegate.yaml. With a mount of the file alone, a reload can miss an edit.
# `oncegate init --for docker` writes that file, and prints the whole command.
#
# You can replace both base images. BUILDER needs cargo, a C compiler, a shell and ca-certificates,
# and apt for Kerberos.
# RUNTIME needs libgcc, and a C library that is not older than the builder's. A distroless `cc` image
# is the best choice.
#
# To arrange the program by a profile, like a release, run packaging/build.sh first, and add
# `--build-arg RUSTFLAGS=-Cprofile-use=/build/oncegate.profdata`.
ARG BUILDER=rust:1.100-slim-bookworm
ARG RUNTIME=debian:bookworm-slim

FROM ${BUILDER} AS build
ARG RUSTFLAGS=
# Only the files of the Kerberos libraries go into the image, so RUNTIME needs no package manager.
# Vulnerability scanners find their versions in status.d.
# hadolint ignore=DL3008
RUN mkdir /kerberos && touch /features && { command -v apt-get || exit 0; } \
    && echo kerberos >/features \
    && apt-get update \
    && apt-get install -y --no-install-recommends libclang-dev libkrb5-dev pkgconf \
    && rm -rf /var/lib/apt/lists/* \
    && mkdir -p /kerberos/usr/lib /kerberos/var/lib/dpkg/status.d \
    && for file in gssapi_krb5.so.2 krb5.so.3 k5crypto.so.3 krb5support.so.0 com_err.so.2 keyutils.so.1; do \
        cp -L "$(cc -print-file-name="lib$file")" /kerberos/usr/lib || exit; \
    done \
    && for package in libgssapi-krb5-2 libkrb5-3 libk5crypto3 libkrb5support0 libcom-err2 libkeyutils1; do \
        dpkg --status "$package" >"/kerberos/var/lib/dpkg/status.d/$package" \
        && cp -L --parents "/usr/share/doc/$package/copyright" /kerberos || exit; \
    done
WORKDIR /build
# Builds only the dependencies, with empty files in place of our code, so that Docker can reuse this
# layer until a manifest changes. Cargo needs the benches because the manifest names them.
# The pattern lets the profile be missing.
COPY Cargo.toml Cargo.lock oncegate.profdat[a] ./
COPY benches benches
COPY crates/core/Cargo.toml crates/core/
COPY crates/databases/Cargo.toml crates/databases/
COPY crates/embedded/Cargo.toml crates/embedded/
COPY crates/ledger/Cargo.toml crates/ledger/
COPY crates/tower/Cargo.toml crates/tower/
COPY crates/zookeeper/Cargo.toml crates/zookeeper/
COPY tests/simulation/Cargo.toml tests/simulation/
COPY tests/support/Cargo.toml tests/support/
RUN for crate in . crates/* tests/support; do mkdir "$crate/src" && touch "$crate/src/lib.rs" || exit; done \
    && echo 'fn main() {}' >src/main.rs \
    && cargo build --release --locked --features "$(cat /features)"
# `touch`, because Cargo compares times, and the files can be older than the build above.
COPY config config
COPY crates crates
COPY src src
RUN touch crates/*/src/lib.rs src/lib.rs src/main.rs \
    && cargo build --release --locked --features "$(cat /features)" \
    && mkdir /data

FROM ${RUNTIME}
LABEL org.opencontainers.image.title="oncegate" \
      org.opencontainers.image.description="An HTTP reverse proxy that makes retries safe" \
      org.opencontainers.image.licenses="Apache-2.0 OR MIT"
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/oncegate/
COPY --from=build /kerberos/ /
COPY --from=build /build/target/release/oncegate /usr/bin/oncegate
# For servers whose `tls` names no `ca`. The gateway reads every file in this folder, so the name
# differs from that of a bundle which RUNTIME may have.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/public-cas.pem
# For an embedded ledger: mount a volume here. Everything else can be read-only.
COPY --from=build --chown=65532:65532 /data /var/lib/oncegate
USER 65532:65532
EXPOSE 8080 9090
# Set `--stop-timeout` to drain_delay + drain_timeout + ledger.timeout and 5 s more. Docker's default of 10 s
# is too short.
STOPSIGNAL SIGTERM
# Swarm replaces an unhealthy container. In a failover, its memory can have the only copy of a key.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 \
    CMD ["/usr/bin/oncegate", "health", "--exclude-ledger"]
ENTRYPOINT ["/usr/bin/oncegate"]
CMD ["serve", "--config", "/etc/oncegate/oncegate.yaml"]
