#!/usr/bin/env bash
# try.sh [TREE]: the packages of build/package and build/wheel as users meet them, on a
# bare Debian of this release: install, a single server that grows, pip, the service, programs
# in C and C++, upgrade, remove, purge.
# Part of ./run try-package. As root. TREE is a folder with such a Debian, which
# is not changed; without it debootstrap makes one.
#
# No systemd runs in the tree: the command of the unit is started as its user.
set -euo pipefail
packages=$(cd "$(dirname "$0")/../../build/package" && pwd)
scratch=$(mktemp -d "${TMPDIR:-/tmp}/kv739-package-XXXXXX")
trap 'rm -rf --one-file-system "$scratch"' EXIT
tree=$scratch/tree

say() { printf '\n==> %s\n' "$*"; }

if [[ ${1:-} ]]; then
  cp -a --reflink=auto "$1" "$tree"
else
  codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  say "a bare Debian $codename"
  debootstrap --variant=minbase "$codename" "$tree" >/dev/null
fi
cp /etc/resolv.conf "$tree/etc/"
echo '127.0.0.1 localhost' >"$tree/etc/hosts"

# The same packages as an older version, to be upgraded.
mkdir -p "$tree/new" "$tree/old"
cp "$packages"/*.deb "$tree/new/"
mkdir "$tree/wheel"
cp "$packages"/../wheel/*.whl "$tree/wheel/"
version=$(dpkg-deb -f "$(ls "$packages"/lib739kv1_*.deb)" Version)
for package in "$packages"/*.deb; do
  dpkg-deb -R "$package" "$scratch/unpacked"
  sed -i "s/$version/0.1.0-1/g" "$scratch/unpacked/DEBIAN/control"
  dpkg-deb --root-owner-group -Zgzip -z1 -b "$scratch/unpacked" "$tree/old/" >/dev/null
  rm -r "$scratch/unpacked"
done

# inside [UNSHARE_OPTION...] FUNCTION: in the tree, with processes of its own,
# which end with it.
inside() {
  local step=${*: -1}
  {
    declare -f say run serve wait_for "$step"
    echo "set -euo pipefail; export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 HOME=/root"
    echo "$step"
  } >"$tree/step"
  # shellcheck disable=SC2016  # $1 is the inner shell's
  unshare --mount --pid --fork --kill-child "${@:1:$#-1}" sh -c '
    mount -t proc proc "$1/proc"
    mount -t tmpfs tmpfs "$1/dev/shm"
    mount -t devpts devpts "$1/dev/pts"
    if ! ip link show up lo | grep -q LOOPBACK,UP; then ip link set lo up; fi
    chroot "$1" bash /step' - "$tree"
}

# Shows a command like a terminal does.
run() {
  printf '$ %s\n' "$*"
  bash -c "$*"
}

wait_for() {
  local try
  for ((try = 0; try < 600; ++try)); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.1
  done
  echo "not within a minute: $*" >&2
  return 1
}

# As systemd would, with the directories that it makes.
serve() {
  local unit=/lib/systemd/system/kv739d.service
  install -d -o kv739 -g kv739 -m 750 /var/lib/kv739
  install -d -o kv739 -g kv739 -m 700 /run/kv739
  local command variables
  command=$(sed -n 's/^ExecStart=//p' $unit)
  variables=$(sed -n 's/^Environment=//p' $unit)
  # shellcheck disable=SC2086  # several variables
  env -i $variables setpriv --reuid kv739 --regid kv739 --init-groups \
    sh -c "exec $command" >>/var/log/kv739d.log 2>&1 &
  server=$!
  wait_for kv739 status --wait
}

install_old() {
  apt-get -qq update
  say "What a client needs: packages and room, beside other clients"
  local package
  for package in ./old/lib739kv1_*.deb libpq5 '^libhiredis[0-9]'; do
    apt-get install --no-install-recommends --assume-no "$package" 2>/dev/null |
      awk -v name="$package" '/newly installed/ { count = $3 } /additional disk/ { room = $4 " " $5 }
        END { printf "%-50s %2d packages, %s\n", name, count, room }' || true
  done
  say "Install"
  run 'apt-get -qq install --no-install-recommends -y ./old/*.deb >/var/log/apt.log 2>&1'
  apt-get -qq install --no-install-recommends -y gcc g++ libc6-dev pkg-config python3-venv \
    >/var/log/apt.log 2>&1
}

first_hour() {
  cd "$(mktemp -d)"
  say "A single server"
  echo '$ kv739d --single &'
  kv739d --single 2>log &
  local single=$!
  wait_for grep console: log
  grep -E 'redundancy|[Cc]onsole' log
  run 'kv739 put greeting hello'
  run 'kv739 get greeting'

  say "Grow to five"
  local port
  for port in 50052 50053 50054 50055; do run "kv739 member add localhost:$port"; done
  run 'kv739 status --wait'

  say "Python by pip"
  run 'python3 -m venv venv'
  run 'venv/bin/pip install --no-index /wheel/kv739-*.whl'
  cat >visits.py <<'PROGRAM'
import kv739

with kv739.connect() as client:
    print(client.get("greeting").decode())
    for page in ("home", "about", "home"):
        client.incr(f"visits/{page}")
    client.put("session/ann", "active", ttl=60)
    for key, value in sorted(client.items("visits/")):
        print(key.decode(), value.decode())
    assert client.get("visits/home") == b"2"
PROGRAM
  run 'cat visits.py'
  run 'venv/bin/python visits.py'
  kill "$single"
  wait "$single"
  rm -r "$PWD"
}

use() {
  say "Start the service"
  run "echo 'localhost:50051, localhost:50052, localhost:50053' >/etc/kv739/cluster.conf"
  run 'kv739 cert cluster cluster.pem'
  run 'install -g kv739 -m 640 cluster.pem /etc/kv739'
  serve
  run 'kv739 status'
  run 'kv739 put greeting hello'
  run 'kv739 get greeting'

  say "Back up as the service's user, and restore"
  run 'install -d -o kv739-backup -g kv739-backup -m 700 /var/backups/kv739'
  wait_for setpriv --reuid kv739-backup --regid kv739-backup --init-groups \
    kv739 -c /etc/kv739/cluster.conf backup create /var/backups/kv739/main
  run 'kv739 backup verify /var/backups/kv739/main'
  run 'kv739 del greeting'
  run 'kv739 restore /var/backups/kv739/main'
  run 'kv739 get greeting'

  say "Programs in C, C++ and Python"
  cat >hello.c <<'PROGRAM'
#include <lib739kv.h>
#include <stdio.h>

int main(void) {
  char value[KV739_MAX_CLASSIC_VALUE + 1];
  if (kv739_init("/etc/kv739/cluster.conf") != 0) return 1;
  if (kv739_get("greeting", value) == 0) puts(value);
  return kv739_shutdown();
}
PROGRAM
  run "gcc hello.c \$(pkg-config --cflags --libs lib739kv) -o hello"
  run ./hello
  cat >hello.cc <<'PROGRAM'
#include <iostream>
#include <kv739.hpp>

int main() {
  kv739::Client client("localhost:50051");
  client.Put("greeting", "hello from C++");
  std::cout << client.Get("greeting").value() << "\n";
}
PROGRAM
  run "g++ hello.cc \$(pkg-config --cflags --libs lib739kv) -o hello"
  run ./hello
  cat >hello.py <<'PROGRAM'
import kv739

with kv739.connect() as client:
    client.put("greeting", "hello from Python")
    print(client.get("greeting").decode())
PROGRAM
  run 'python3 hello.py'

  say "Upgrade, with a running server"
  run 'apt-get -qq install -y ./new/*.deb >/var/log/apt.log 2>&1'
  run "dpkg-query -W '*739*'"
  kill "$server"
  wait "$server"
  serve
  run 'kv739 get greeting'
  run 'kv739 --version'

  say "Remove, and purge"
  kill "$server"
  wait "$server"
  run 'apt-get -qq remove -y kv739-server >/var/log/apt.log 2>&1'
  run 'ls /etc/kv739 /var/lib/kv739'
  run 'apt-get -qq purge -y kv739-server kv739 lib739kv1 lib739kv-dev python3-kv739 2>&1 | grep -v "^(Reading"'
  run 'test ! -e /usr/lib/python3/dist-packages/kv739'
  run 'find / -xdev -path /proc -prune -o -path /old -prune -o -path /new -prune -o -path /wheel -prune -o -name "*739*" -print'
}

inside install_old
if command -v systemd-analyze >/dev/null; then
  say "Check the units"
  for unit in kv739d.service kv739-backup@.service kv739-standby.service; do
    sed "s|=/usr/bin/|=$tree/usr/bin/|" "$tree/lib/systemd/system/$unit" >"$scratch/$unit"
    run systemd-analyze verify --man=no "$scratch/$unit"
  done
fi
# Nobody from outside is asked from here on.
inside --net first_hour
inside --net use
