# docker build --file .deploy/Dockerfile --tag quorlet .
FROM node:26-slim AS build
WORKDIR /source
COPY . .
RUN npm ci --ignore-scripts && mkdir /packed && npm pack --pack-destination /packed
# All packages with native code bring binaries, so no install script has to run.
RUN npm install --global --ignore-scripts --prefix /opt/quorlet /packed/quorlet-*.tgz

FROM node:26-slim
COPY --from=build /opt/quorlet /opt/quorlet
# Manifests for etcd's image call these names. A new volume takes over the owner of the folder that it is mounted on, so
# the folders that such manifests use for data are here as well.
RUN for name in quorlet etcd etcdctl etcdutl; do ln -s /opt/quorlet/bin/quorlet "/usr/local/bin/$name"; done \
  && groupadd --gid 10001 quorlet \
  && useradd --uid 10001 --gid quorlet --no-create-home --home-dir /var/lib/quorlet --shell /usr/sbin/nologin quorlet \
  && install --directory --owner quorlet --group quorlet --mode 700 /var/lib/quorlet /var/lib/etcd /etcd-data /etcd

# It runs as root, as etcd's image does: folders of a host that hold data of an etcd belong to root. Where no such
# folder is used, run it as the user that the folders above belong to: 10001:10001.
WORKDIR /var/lib/quorlet
ENV ETCD_DATA_DIR=/var/lib/quorlet
VOLUME /var/lib/quorlet
EXPOSE 2379 2380
STOPSIGNAL SIGTERM
# Asks port 2379 of the container. ETCDCTL_ENDPOINTS, ETCDCTL_CACERT and their like name another place and certificates.
HEALTHCHECK --interval=10s --timeout=6s --start-period=2m CMD ["quorlet", "endpoint", "health"]
ENTRYPOINT []
CMD ["etcd"]
