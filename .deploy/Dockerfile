# docker build --file .deploy/Dockerfile --tag quorlet .
FROM node:26-slim AS build
WORKDIR /source
COPY . .
RUN npm ci --ignore-scripts && mkdir /packed && npm pack --pack-destination /packed
# All packages with native code include prebuilt binaries, so no install script has to run.
RUN npm install --global --ignore-scripts --prefix /opt/quorlet /packed/quorlet-*.tgz

FROM node:26-slim
COPY --from=build /opt/quorlet /opt/quorlet
# Manifests for etcd's image use these command names and data directories. The directories must exist,
# because a new volume inherits the owner of its mount point.
RUN for name in quorlet etcd etcdctl etcdutl; do ln -s /opt/quorlet/bin/quorlet "/usr/local/bin/$name"; done \
  && groupadd --gid 10001 quorlet \
  && useradd --uid 10001 --gid quorlet --no-create-home --home-dir /var/lib/quorlet --shell /usr/sbin/nologin quorlet \
  && install --directory --owner quorlet --group quorlet --mode 700 /var/lib/quorlet /var/lib/etcd /etcd-data /etcd

# Like etcd's image, this one runs as root, because existing etcd data on a host is owned by root.
# If you mount no such directory, run it as user 10001:10001.
WORKDIR /var/lib/quorlet
ENV ETCD_DATA_DIR=/var/lib/quorlet
VOLUME /var/lib/quorlet
EXPOSE 2379 2380
STOPSIGNAL SIGTERM
# Checks a member of init or join with the keys in ETCD_DATA_DIR, and any other on port 2379. For another
# address or your own certificates, set ETCDCTL_ENDPOINTS, ETCDCTL_CACERT and related variables.
HEALTHCHECK --interval=10s --timeout=6s --start-period=2m CMD ["quorlet", "probe"]
ENTRYPOINT []
CMD ["etcd"]
