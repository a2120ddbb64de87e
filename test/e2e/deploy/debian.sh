#!/usr/bin/env bash
# npm run test:debian [-- SUITE [MIRROR]], as root: builds the package, and tests it under systemd in
# a new Debian without Node. The container has its own network and processes, which end with it.
# QUORLET_DEBIAN_ROOT names an existing result of the debootstrap command below, which is then copied.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
command -v systemd-nspawn >/dev/null || { echo "apt install systemd-container" >&2; exit 1; }
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

if [[ -n ${QUORLET_DEBIAN_ROOT:-} ]]; then
  cp -a "$QUORLET_DEBIAN_ROOT/." "$root"
else
  # The package depends on libatomic1, which the container cannot download.
  packages=systemd,systemd-sysv,dbus,libatomic1
  unshare --mount debootstrap --variant=minbase --include=$packages "${1:-bookworm}" "$root" ${2:+"$2"} | tail -1
fi
.deploy/debian/build "$root/quorlet.deb"
cp test/e2e/deploy/debianInside.sh "$root"
# Debian's installer writes this file; debootstrap does not.
echo "127.0.0.1 localhost" >"$root/etc/hosts"
cat >"$root/etc/systemd/system/check.service" <<END
[Unit]
After=multi-user.target
SuccessAction=poweroff
FailureAction=poweroff
[Service]
EnvironmentFile=/phase
ExecStart=bash /debianInside.sh \$PHASE
StandardOutput=append:/check.log
END
mkdir -p "$root/etc/systemd/system/multi-user.target.wants"
ln -s ../check.service "$root/etc/systemd/system/multi-user.target.wants"

# Each phase is one boot.
for phase in plain create rebooted lost_disk; do
  echo "PHASE=$phase" >"$root/phase"
  : >"$root/check.log"
  timeout 300 systemd-nspawn --quiet --boot --directory "$root" --private-network --register=no \
    --keep-unit --link-journal=no --console=read-only >"$root/console.log" || tail "$root/console.log"
  cat "$root/check.log"
  [[ $(tail -1 "$root/check.log") == "passed: $phase" ]]
done
echo "the package works"
