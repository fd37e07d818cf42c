#!/bin/sh
# What systemd.sh runs in its guest, as a service.
set -eu
data=/var/lib/kv739/data
trap 'cat /run/log.txt' EXIT

await() {
  echo "guest: waiting for: $*"
  tries=0
  until "$@" >/dev/null 2>&1; do
    if [ $((tries += 1)) -ge 120 ] || shows Result start-limit-hit; then
      systemctl --no-pager status 'kv739*'
      exit 1
    fi
    sleep 1
  done
}
shows() { systemctl show --value --property "$1" kv739d | grep -q "$2"; }
has_color() { [ "$(kv739 get color)" = blue ]; }

systemd-sysusers
echo '127.0.0.2 db1' >/etc/hosts
echo db1:50051 >/etc/kv739/cluster.conf
kv739 cert cluster /etc/kv739/cluster.pem
chgrp kv739 /etc/kv739/cluster.pem
chmod 640 /etc/kv739/cluster.pem

# A cluster of one server, whose WAL is a link to another directory.
install -d -o kv739 -g kv739 /var/lib/kv739 $data /mnt/wal
ln -s /mnt/wal $data/wal
setpriv --reuid kv739 --regid kv739 --clear-groups \
  kv739d --single --no-supervisor --listen db1:50051 --data $data &
await kv739 put color red
kill $!
wait $!

# The host boots before DNS.
: >/etc/hosts
systemctl start --no-block kv739d
await shows StatusText 'waiting for DNS'
echo '127.0.0.2 db1' >/etc/hosts
await shows ActiveState '^active'
await kv739 put color blue

kill -KILL "$(cat $data/LOCK)"
await shows NRestarts 1
await shows ActiveState '^active'
await has_color

kv739 server stop db1:50051
await shows StatusText 'started 0 of 1'
await kv739 server start db1:50051
await shows StatusText 'started 1 server'

install -d -o kv739-backup -g kv739-backup -m 700 /var/backups/kv739
install -m 600 /usr/share/kv739/backup.env /etc/kv739/backup-main.env
systemctl start kv739-backup@main
await kv739 backup verify /var/backups/kv739/main

systemctl stop kv739-backup@main kv739d
shows Result success
echo 'guest: all steps have passed'
