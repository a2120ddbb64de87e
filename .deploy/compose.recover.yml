# Creates the cluster of compose.tls.yml from a backup, once, if no member has data:
#   QUORLET_FROM_BACKUP=s3://BUCKET/PATH docker compose --file .deploy/compose.tls.yml --file .deploy/compose.recover.yml up
# For a backup in a directory, set QUORLET_BACKUP_DIR to it and QUORLET_FROM_BACKUP to /backup.
# That directory, QUORLET_BACKUP_KEY_FILE and AWS_CA_BUNDLE must be absolute paths that user 10001 can read.
services:
  m0:
    environment:
      - QUORLET_FROM_BACKUP=${QUORLET_FROM_BACKUP:?set it to s3://BUCKET/PATH or /backup}
      - QUORLET_BACKUP_KEY_FILE=${QUORLET_BACKUP_KEY_FILE:+/etc/quorlet/key.txt}
      - QUORLET_TO_TIME
      - QUORLET_TO_REVISION
      - QUORLET_PERIOD
      - QUORLET_NEWEST_PERIOD
      - QUORLET_DRILL
      - QUORLET_S3_ADDRESSING_STYLE
      - AWS_ACCESS_KEY_ID
      - AWS_SECRET_ACCESS_KEY
      - AWS_SESSION_TOKEN
      - AWS_REGION
      - AWS_DEFAULT_REGION
      - AWS_ENDPOINT_URL
      - AWS_ENDPOINT_URL_S3
      - AWS_CA_BUNDLE=${AWS_CA_BUNDLE:+/etc/quorlet/s3-ca.pem}
      # Only requests to S3 use the proxy.
      - HTTPS_PROXY
      - HTTP_PROXY
      - NO_PROXY
      - https_proxy
      - http_proxy
      - no_proxy
    volumes:
      - type: bind
        source: ${QUORLET_BACKUP_DIR:-/dev/null}
        target: /backup
        read_only: true
      - type: bind
        source: ${QUORLET_BACKUP_KEY_FILE:-/dev/null}
        target: /etc/quorlet/key.txt
        read_only: true
      - type: bind
        source: ${AWS_CA_BUNDLE:-/dev/null}
        target: /etc/quorlet/s3-ca.pem
        read_only: true
