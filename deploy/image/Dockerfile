# npm run build && docker build -f deploy/image/Dockerfile -t quorate dist/standalone
#
# BASE needs a shell, Node.js and npm.
ARG BASE=node:26-bookworm-slim

FROM ${BASE} AS install
COPY *.tgz /tmp/package/
# All native packages contain prebuilt binaries.
RUN npm install --global --prefix /opt/quorate --ignore-scripts --no-audit --no-fund /tmp/package/*.tgz

FROM ${BASE}
LABEL org.opencontainers.image.title="Quorate" org.opencontainers.image.licenses="Apache-2.0"
COPY --from=install /opt/quorate /opt/quorate
# A new named volume gets the owner of the folder that it covers.
RUN ln -s /opt/quorate/bin/quorate /usr/local/bin/quorate \
  && mkdir -p /data /backups /secrets && chown 10001:10001 /data /backups /secrets
USER 10001:10001
WORKDIR /data
# The root is read-only, and quorate backup s3://... needs a temporary file.
ENV TMPDIR=/data
# The etcd server is off unless QUORATE_ETCD_LISTEN is set.
EXPOSE 2379 7001 8001 9001
# Without the flag, V8 would discard the optimized code of an idle replica.
ENTRYPOINT ["node", "--no-memory-reducer", "/usr/local/bin/quorate"]
CMD ["start"]
