# SPDX-License-Identifier: Apache-2.0
# Posthouse with the embedded store. See docs/start/container.md.
#
#   docker build -f Containerfile -t posthouse .

FROM docker.io/library/debian:bookworm-slim AS build
WORKDIR /source
COPY tools/install-packages tools/install-packages
COPY tools/packages.txt tools/packages.txt
RUN tools/install-packages build
COPY . .
RUN meson setup -Dcassandra=disabled -Dtests=disabled -Ddebug=false -Doptimization=2 build \
    && ninja -C build posthouse \
    && strip build/posthouse
# List the packages of the libraries that the program loads.
RUN ldd build/posthouse | awk '/=>/ { print "*/" $1 }' | xargs dpkg-query --search >build/owners \
    && cut -d : -f 1 build/owners | sort -u >build/packages

FROM docker.io/library/debian:bookworm-slim
COPY --from=build /source/build/packages /usr/share/posthouse/packages
# nano is for editing the configuration in the volume.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive xargs -a /usr/share/posthouse/packages \
        apt-get install -y --no-install-recommends ca-certificates dns-root-data nano tzdata \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/*
# Never change the id: it owns the files in existing volumes.
RUN groupadd --gid 10025 posthouse \
    && useradd --uid 10025 --gid 10025 --no-log-init --home-dir /data --shell /usr/sbin/nologin posthouse \
    && install -d -m 0755 -o posthouse -g posthouse /data \
    && ln -s /usr/local/bin/sendmail /usr/sbin/sendmail
COPY --from=build /source/build/posthouse /usr/libexec/posthouse/posthouse
COPY LICENSE /usr/share/doc/posthouse/LICENSE
COPY packaging/container/bin /usr/local/bin
RUN chmod 755 /usr/local/bin /usr/local/bin/*

ENV LANG=C.UTF-8
USER 10025:10025
VOLUME ["/data"]
EXPOSE 25 80 110 143 443 465 587 993 995 4190 8000
HEALTHCHECK --interval=30s --timeout=15s --start-period=5m CMD ["posthouse", "health"]
ENTRYPOINT ["posthouse-entrypoint"]
CMD ["posthouse", "serve"]
