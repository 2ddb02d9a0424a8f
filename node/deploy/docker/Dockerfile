# Build from the repository's root: docker build -f node/deploy/docker/Dockerfile -t shoal .

FROM rust:1.95-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends clang libclang-dev
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --locked --profile dist --package node --package cli \
    && install -D -s -t /out target/dist/shoald target/dist/shoal

FROM debian:bookworm-slim
# For SHOAL_OCR, build with --build-arg OCR_PACKAGES="tesseract-ocr tesseract-ocr-deu".
ARG OCR_PACKAGES=""
# For a smaller image without thumbnails of videos and HEIC photos, build with --build-arg THUMBNAIL_PACKAGES="".
ARG THUMBNAIL_PACKAGES="ffmpeg heif-thumbnailer"
# New volumes inherit the owner of their mount point.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates curl libstdc++6 \
        poppler-data poppler-utils $THUMBNAIL_PACKAGES $OCR_PACKAGES \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --user-group --home-dir /var/lib/shoal --no-log-init shoal \
    && install -d -m 700 -o shoal -g shoal /var/lib/shoal /tickets \
    && install -d -m 755 -o shoal -g shoal /metrics
COPY --from=build /out/ /usr/local/bin/
COPY --chmod=755 node/deploy/docker/entrypoint /usr/local/bin/entrypoint
USER 10001:10001
ENV SHOAL_DATA_DIR=/var/lib/shoal \
    SHOAL_HTTP=0.0.0.0:4780 \
    SHOAL_S3=0.0.0.0:4781 \
    SHOAL_HEALTH_SOCKET=/dev/shm/shoal-health.sock
VOLUME /var/lib/shoal
EXPOSE 4779/tcp 4779/udp 4780/tcp 4781/tcp
HEALTHCHECK --start-period=2m CMD ["entrypoint", "health"]
ENTRYPOINT ["entrypoint"]
