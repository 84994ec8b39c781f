# Images of Millet, for the Helm chart in helm/millet; docs/deploy.md says how grains get into one.
#
#   podman build -t millet .                        the two programs that every image of grains begins with
#   podman build --target realm -t millet-realm .   the sample, which the chart installs unless told otherwise

FROM rust:1.100-slim-trixie AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    cargo build --locked --profile dist -p millet -p millet-ctl -p realm --bins \
    --features bin,otlp,webtransport,archive \
    && install -D -t /out target/dist/millet target/dist/milletctl target/dist/realm

FROM debian:trixie-slim AS base
COPY --from=build /out/millet /out/milletctl /usr/local/bin/
# The certificate authorities, for requests to identity providers and shops.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# Nobody in particular; the chart runs as the same.
USER 10001:10001
# Without a command this is a member of the metadata store that hosts no grains. With one, it closes the node's session
# the moment the node crashes, and passes signals on.
ENTRYPOINT ["millet", "run", "--"]

FROM base AS realm
COPY --from=build /out/realm /usr/local/bin/
CMD ["realm", "node"]

# What is built when nothing is said.
FROM base AS millet
