# npm run build && docker build -f deploy/image/Dockerfile -t quorate dist/image
#
# BASE needs a shell and Node.js. The default has the release of scripts/build/node-release.json, as the executable does.
ARG BASE=node:26.15.1-bookworm-slim

FROM ${BASE}
ARG TARGETARCH
LABEL org.opencontainers.image.title="Quorate" org.opencontainers.image.licenses="Apache-2.0"
COPY ${TARGETARCH}/ /opt/quorate/
# A new named volume gets the owner of the folder that it covers.
RUN chmod 755 /opt/quorate/dist/command/bin.mjs && ln -s /opt/quorate/dist/command/bin.mjs /usr/local/bin/quorate \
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
