#!/usr/bin/env bash
# The part of debian.sh that runs in the container, once per boot. The service is the member at
# 127.0.0.1. Transient units run two more members.
set -Eeuo pipefail
trap 'echo "failed in line $LINENO: $BASH_COMMAND"; journalctl -u quorlet -u quorlet-backup -n 20 -o cat' ERR
# An operator's shell has no such variable.
unset JOURNAL_STREAM
data=/var/lib/quorlet
has_greeting() { [[ $(quorlet get greeting --print-value-only "$@") == hello ]]; }
backups=/var/lib/quorlet-backup
is_backed_up() {
  quorlet backup restore --from $backups --out /root/state.db &&
    [[ $(quorlet export --from-snapshot /root/state.db --prefix "$1") == *hello* ]]
}
empty_data() { systemctl stop quorlet && find $data -mindepth 1 -delete; }
# fails PATTERN COMMAND...
fails() {
  local output
  if output=$("${@:2}" 2>&1); then return 1; fi
  grep -- "$1" <<<"$output"
}
other() { systemd-run --quiet --unit "other$1" --service-type notify quorlet "${@:2}" --data-dir "/srv/other$1"; }
eventually() {
  for _ in {1..30}; do "$@" >/dev/null 2>&1 && return; sleep 1; done
  "$@"
}
has_three_voters() { [[ $(quorlet member list --data-dir $data | grep -c 'started.*false$') == 3 ]]; }

plain() {
  echo "== install, and start without settings ($(systemctl --version | head -1))"
  apt-get -qq install -y /quorlet.deb >/dev/null
  [[ -z $(command -v node || true) && -z $(dpkg --verify quorlet) ]]
  [[ $(systemctl is-enabled quorlet) == enabled && $(stat -c '%U %a' $data) == "quorlet 700" ]]
  systemctl start quorlet
  quorlet put greeting hello
  quorlet snapshot save /var/backups/backup.db
  fails "already runs a member" quorlet init --advertise 127.0.0.1

  echo "== install again, with etcd's flags; defragment and restore as root"
  echo 'DAEMON_ARGS="--listen-client-urls http://127.0.0.1:4001 --advertise-client-urls http://127.0.0.1:4001"' >>/etc/default/quorlet
  dpkg --install /quorlet.deb >/dev/null
  has_greeting --endpoints 127.0.0.1:4001
  systemctl stop quorlet
  /usr/lib/quorlet/bin/etcdutl defrag --data-dir $data
  systemctl start quorlet
  has_greeting --endpoints 127.0.0.1:4001
  empty_data
  fails "sets DAEMON_ARGS" quorlet init --advertise 127.0.0.1
  quorlet snapshot restore /var/backups/backup.db --data-dir $data
  systemctl start quorlet
  has_greeting --endpoints 127.0.0.1:4001

  echo "== purge"
  apt-get -qq purge -y quorlet >/dev/null
  [[ ! -e /usr/lib/quorlet && ! -e /etc/default/quorlet && -f $data/member/quorlet.json ]]
  [[ ! -L /etc/systemd/system/multi-user.target.wants/quorlet.service ]]
  rm -r $data
}

create() {
  echo "== install and init"
  apt-get -qq install -y /quorlet.deb >/dev/null
  fails "run this as root" runuser -u nobody -- quorlet init --advertise 127.0.0.1
  quorlet init --advertise 127.0.0.1 --name one >/root/init.out
  cat /root/init.out
  [[ $(</root/init.out) != *qjt1* ]]
  [[ $(stat -c %U "/proc/$(systemctl show --value -p MainPID quorlet)") == quorlet ]]
  for n in 2 3; do other $n join "$(quorlet token create --data-dir $data)" --advertise 127.0.0.$n; done
  eventually has_three_voters
  quorlet put greeting hello --data-dir $data
  [[ $(journalctl -u quorlet) != *qjt1* ]]

  echo "== continuous backup"
  echo "BACKUP_ARGS=--data-dir $data --to $backups" >/etc/default/quorlet-backup
  systemctl enable --quiet --now quorlet-backup
  eventually is_backed_up greeting
  [[ $(stat -c '%U %a' $backups) == "quorlet 700" ]]
  quorlet put before-shutdown hello --data-dir $data
}

rebooted() {
  echo "== reboot"
  systemctl is-active quorlet
  for n in 2 3; do other $n; done
  eventually has_greeting --data-dir $data
  eventually quorlet doctor --data-dir $data

  echo "== the backup continues after the reboot, and with new CAs"
  is_backed_up before-shutdown
  quorlet put after-reboot hello --data-dir $data
  eventually is_backed_up after-reboot
  pid=$(systemctl show --value -p MainPID quorlet-backup)
  quorlet ca rotate --data-dir $data
  eventually quorlet ca finish --data-dir $data
  systemctl restart quorlet
  eventually quorlet put after-rotation hello --data-dir $data
  eventually is_backed_up after-rotation
  kill -0 "$pid"
  systemctl disable --quiet --now quorlet-backup
  quorlet backup verify --from $backups

  echo "== restart after a crash; a rejected init leaves the service running"
  systemctl kill --signal KILL quorlet
  eventually has_greeting --data-dir $data
  pid=$(systemctl show --value -p MainPID quorlet)
  fails election-timeout quorlet init --advertise 127.0.0.1 --election-timeout 1
  kill -0 "$pid"

  echo "== an unchanged init leaves the service running"
  quorlet init --advertise 127.0.0.1 --name one
  kill -0 "$pid"

  echo "== move"
  quorlet init --advertise 127.0.0.4 --name one
  quorlet member list --data-dir /srv/other2 | grep 'one, https://127.0.0.4:2380'

  echo "== an upgrade protects a directory that was prepared by hand"
  rm -r /etc/systemd/system/quorlet.service.d
  dpkg --install /quorlet.deb >/dev/null
  eventually has_greeting --data-dir $data
  empty_data
  fails Assertion systemctl start quorlet
}

lost_disk() {
  echo "== reboot with an empty disk"
  fails inactive systemctl is-active quorlet
  fails "this host had a member" quorlet init --advertise 127.0.0.1
  [[ -z $(ls -A $data) ]]
  for n in 2 3; do other $n; done
  eventually has_greeting --data-dir /srv/other2

  echo "== replace the member on a new file system, which belongs to root"
  chown root: $data
  rm -r /etc/systemd/system/quorlet.service.d
  quorlet token create --data-dir /srv/other2 >/root/token
  quorlet join --token-file /root/token --advertise 127.0.0.1 --name one --replace one
  has_three_voters
  has_greeting --data-dir $data

  echo "== restore beside the keys"
  quorlet snapshot save /var/backups/backup.db --data-dir $data
  systemctl stop quorlet other2 other3
  rm -r $data/member
  fails "control process exited" systemctl start quorlet
  systemctl stop quorlet
  quorlet snapshot restore /var/backups/backup.db --data-dir $data
  systemctl start quorlet
  has_greeting --data-dir $data
  empty_data
  fails Assertion systemctl start quorlet
}

"$1"
echo "passed: $1"
