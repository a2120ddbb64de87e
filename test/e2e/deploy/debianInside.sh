#!/usr/bin/env bash
# The part of debian.sh that runs in the scratch root. It does what systemd does with the unit.
set -Eeuo pipefail
trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
ip link set lo up
setting() { sed -n "s/^$1=-\?//p" /usr/lib/systemd/system/quorlet.service; }

# Returns when the service has sent READY=1.
start() {
  exec 3< <(perl -MSocket -e '
    $| = 1; alarm 120; umask 0; unlink "/run/notify";
    socket(my $socket, PF_UNIX, SOCK_DGRAM, 0) or die;
    bind($socket, pack_sockaddr_un("/run/notify")) or die;
    print "bound\n";
    while (defined recv($socket, my $told, 4096, 0)) {
      print "ready\n" if $told =~ /^READY=1$/m;
      exit if $told =~ /^STOPPING=1$/m;
    }')
  read -r -u 3
  (
    set -a +u
    export NOTIFY_SOCKET=/run/notify
    eval "$(setting Environment)"
    source "$(setting EnvironmentFile)"
    cd "$(setting WorkingDirectory)"
    eval "exec setpriv --reuid $(setting User) --regid $(setting Group) --clear-groups --no-new-privs $(setting ExecStart)"
  ) &
  service=$!
  read -r -u 3
}
stop() { kill "$service" && wait "$service"; }
has_greeting() { [[ $(/usr/lib/quorlet/bin/etcdctl get greeting --print-value-only) == hello ]]; }

echo "== install"
apt-get -qq install -y /quorlet.deb
[[ -z $(command -v node || true) ]]
[[ -z $(dpkg --verify quorlet) ]]
[[ -L /etc/systemd/system/multi-user.target.wants/quorlet.service ]]
[[ $(stat -c '%U %a' /var/lib/quorlet) == "quorlet 700" ]]
start
quorlet put greeting hello
quorlet snapshot save /var/backups/backup.db
stop

echo "== install again, with settings; defragment as root"
echo 'DAEMON_ARGS="--listen-client-urls http://127.0.0.1:4001 --advertise-client-urls http://127.0.0.1:4001"' >>/etc/default/quorlet
export ETCDCTL_ENDPOINTS=127.0.0.1:4001
dpkg --install /quorlet.deb
/usr/lib/quorlet/bin/etcdutl defrag --data-dir /var/lib/quorlet
start
has_greeting
stop

echo "== restore as root"
find /var/lib/quorlet -mindepth 1 -delete
quorlet snapshot restore /var/backups/backup.db --data-dir /var/lib/quorlet
start
has_greeting
stop

echo "== purge"
apt-get -qq purge -y quorlet
[[ ! -e /usr/lib/quorlet && ! -e /etc/default/quorlet && -f /var/lib/quorlet/member/quorlet.json ]]
[[ ! -L /etc/systemd/system/multi-user.target.wants/quorlet.service ]]
echo "the package works"
