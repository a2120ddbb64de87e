# Three members on one machine, for evaluation: docker compose --file .deploy/compose.yml up
# They use no TLS; compose.tls.yml does. In production run each member on a separate host.
name: quorlet

x-member: &member
  image: quorlet
  # m1 builds the image for all members.
  pull_policy: never
  user: "10001:10001"
  restart: unless-stopped
  # Allows time for leadership transfer during shutdown.
  stop_grace_period: 30s

x-environment: &environment
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380
  ETCD_INITIAL_CLUSTER_TOKEN: quorlet-compose

services:
  m1:
    <<: *member
    build:
      context: ..
      dockerfile: .deploy/Dockerfile
    environment:
      <<: *environment
      ETCD_NAME: m1
      ETCD_ADVERTISE_CLIENT_URLS: http://m1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m1:2380
    ports:
      - "127.0.0.1:2379:2379"
    volumes:
      - m1:/var/lib/quorlet

  m2:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m2
      ETCD_ADVERTISE_CLIENT_URLS: http://m2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m2:2380
    ports:
      - "127.0.0.1:22379:2379"
    volumes:
      - m2:/var/lib/quorlet

  m3:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m3
      ETCD_ADVERTISE_CLIENT_URLS: http://m3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m3:2380
    ports:
      - "127.0.0.1:32379:2379"
    volumes:
      - m3:/var/lib/quorlet

volumes:
  m1:
  m2:
  m3:
