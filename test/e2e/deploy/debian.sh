#!/usr/bin/env bash
# npm run test:debian [-- SUITE [MIRROR]], as root: builds the package, and tries it in a new Debian
# without Node. That has its own network and processes, which end with it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

unshare --mount debootstrap --variant=minbase --include=iproute2 "${1:-bookworm}" "$root" ${2:+"$2"} | tail -1
.deploy/debian/build "$root/quorlet.deb"
cp test/e2e/deploy/debianInside.sh "$root"
# Debian's installer writes this file; debootstrap does not.
echo "127.0.0.1 localhost" >"$root/etc/hosts"
unshare --net --pid --kill-child --mount-proc="$root/proc" \
  chroot "$root" env -i PATH=/usr/sbin:/usr/bin bash /debianInside.sh
