# Builds an image from source, with only the command and the libraries that it links.
#   docker build -t wellhead --build-arg WELLHEAD_COMMIT=$(git rev-parse HEAD) .
# Its node refuses to start unless it authenticates clients (see docs/guides/security.md), or is
# told not to:
#   docker run -p 127.0.0.1:9092:9092 -e KAFKA_WELLHEAD_ALLOW_UNAUTHENTICATED=true \
#     -v wellhead:/data wellhead
FROM docker.io/library/rust:1.100-trixie AS build
# Python collects the license notices.
COPY --from=docker.io/library/python:3.15-slim-trixie /usr/local/ /usr/local/
WORKDIR /src
COPY . .
ARG WELLHEAD_COMMIT=unknown
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/src/target,sharing=locked \
    # Cargo compares file times, so it could take another checkout's artifacts for current.
    cargo clean --locked --release --workspace && \
    cargo build --locked --release -p wellhead-cli && \
    packaging/image.sh /image target/release

# packaging/image.sh also derives the Dockerfile of `make package` from this stage.
FROM scratch
COPY --from=build /image/rootfs/ /
COPY --chown=65532:65532 --from=build /image/volume/ /
USER 65532:65532
VOLUME /data
EXPOSE 9092
ENTRYPOINT ["/usr/bin/wellhead"]
CMD ["serve", "--data", "/data", "--listen", "0.0.0.0:9092"]
