# The image of minidb, for the architecture that it is built on.  From the top of the sources:
#
#   docker build -f dist/container/Dockerfile -t minidb .
ARG BASE=debian:12-slim
ARG MICROMAMBA=mambaorg/micromamba:2

FROM $MICROMAMBA AS micromamba

# Debian 12 has no GCC 16, so deps.sh takes it from conda-forge, with micromamba.
FROM $BASE AS build
COPY --from=micromamba /bin/micromamba /usr/local/bin/
WORKDIR /src
COPY tools tools
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates \
 && tools/deps.sh check
COPY . .
# Id and time of the commit, for `minidb --version`: git log -1 --format='%H %ct'
ARG COMMIT=
# The build is profile-guided, like the packages.  `release` skips that.
ARG BUILD=pgo
RUN make -j"$(nproc)" ${COMMIT:+"COMMIT=$COMMIT"} "$([ "$BUILD" = pgo ] && echo pgo || echo all)" \
 && install -D -t /out "build/$BUILD/minidb" "build/$BUILD/minidb-cli" \
 && objcopy --compress-debug-sections /out/minidb \
 && strip --strip-debug /out/minidb-cli \
 && install dist/offsite.sh /out/minidb-offsite \
 && for name in member readyz shrink; do install dist/container/$name.sh /out/minidb-$name; done

FROM $BASE
RUN apt-get update \
 && apt-get install -y --no-install-recommends \
        libedit2 libisal2 libjansson4 libjemalloc2 liblzf1 libssl3 libstemmer0d \
        libutf8proc2 libxxhash0 ca-certificates openssl rclone tzdata \
 && apt-get clean && rm -rf /var/lib/apt/lists/* \
 && groupadd --system --gid 999 minidb \
 && useradd --system --uid 999 --gid 999 --home-dir /data minidb \
 && install -d -o minidb -g minidb /data
COPY --from=build /out/ /usr/local/bin/
COPY dist/debian/copyright /usr/share/doc/minidb/copyright
LABEL org.opencontainers.image.title=minidb org.opencontainers.image.licenses=MIT
# No notifications: clients that come by a published port cannot reach another container.
ENV MINIDB_HOST="0.0.0.0 -::" MINIDB_DATA_DIR=/data MINIDB_METRICS_PORT=9121 MINIDB_MAINT_NOTIFICATIONS=no
USER 999:999
WORKDIR /data
VOLUME /data
# Clients, other nodes, metrics and probes.
EXPOSE 7001 8001 8001/udp 9121
HEALTHCHECK --interval=5s --start-period=5m CMD ["minidb-readyz"]
CMD ["minidb"]
