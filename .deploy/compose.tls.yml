# A cluster with mutual TLS on one machine: docker compose --file .deploy/compose.tls.yml up
# For five members, set QUORLET_SIZE=5 and add --profile five.
# QUORLET_PRODUCTION=true enables authentication, which `credentials --prefix` needs, and sets a
# retention and a storage quota.
name: quorlet-tls

x-member: &member
  image: quorlet
  # m0 builds the image for all members.
  pull_policy: never
  user: "10001:10001"
  restart: unless-stopped
  # Allows time to leave the cluster, or to transfer the leadership.
  stop_grace_period: 60s
  entrypoint: [quorlet, autojoin, "--hosts=m{}", --shared-dir=/var/lib/quorlet-shared]

services:
  m0:
    <<: *member
    build:
      context: ..
      dockerfile: .deploy/Dockerfile
    # Not a list, in which an unset variable would leave an empty argument.
    command: --advertise=m0 --size=${QUORLET_SIZE:-3} ${QUORLET_PRODUCTION:+--production=${QUORLET_PRODUCTION}}
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["m0:/var/lib/quorlet", "shared:/var/lib/quorlet-shared"]

  m1:
    <<: *member
    command: [--advertise=m1]
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["m1:/var/lib/quorlet", "shared:/var/lib/quorlet-shared"]

  m2:
    <<: *member
    command: [--advertise=m2]
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["m2:/var/lib/quorlet", "shared:/var/lib/quorlet-shared"]

  m3:
    <<: *member
    profiles: [five]
    command: [--advertise=m3]
    volumes: ["m3:/var/lib/quorlet", "shared:/var/lib/quorlet-shared"]

  m4:
    <<: *member
    profiles: [five]
    command: [--advertise=m4]
    volumes: ["m4:/var/lib/quorlet", "shared:/var/lib/quorlet-shared"]

  # Keeps the client certificate in the directory QUORLET_APP_DIR renewed. It runs as root, so that the
  # new files keep the owner of the old ones.
  renew:
    image: quorlet
    pull_policy: never
    profiles: [renew]
    restart: unless-stopped
    # The folder may list the ports that are published on the host.
    command: [quorlet, credentials, renew, /app, --daemon, "--endpoints=m0:2379,m1:2379,m2:2379"]
    # The image's health check is for members.
    healthcheck: { disable: true }
    volumes: ["${QUORLET_APP_DIR:-../app}:/app"]

volumes:
  m0:
  m1:
  m2:
  m3:
  m4:
  # Holds a secret that grants full control of the cluster. Do not mount it in applications.
  shared:
