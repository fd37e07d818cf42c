#!/usr/bin/env bash
# systemd.sh BUILD: boots the packaged units under this machine's systemd, in QEMU with software
# emulation. The guest has no network, and its root has only the programs that systemd_guest.sh needs.
set -euo pipefail
build=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
sources=$here/../../..
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/initramfs/root

skip() { echo "skipped: $*"; exit 77; }
[[ $(uname -m) == x86_64 ]] || skip 'the guest is x86-64'
for program in qemu-system-x86_64 cpio /lib/systemd/systemd; do
  command -v "$program" >/dev/null || skip "$program is missing; ./run install systemd"
done

kernel=$build/systemd_test.vmlinuz
if [[ ! -s $kernel ]]; then
  package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2; exit }') || true
  (cd "$work" && apt-get download -qq "${package:-linux-image-cloud-amd64}") ||
    skip "Debian's kernel cannot be downloaded"
  dpkg-deb --fsys-tarfile "$work"/*.deb | tar -xO --wildcards './boot/vmlinuz-*' >"$work/vmlinuz"
  mv "$work/vmlinuz" "$kernel"
fi

# add ROOT PROGRAM [PATH]: copies a program and its libraries.
add() {
  local library
  install -D "$2" "$1${3:-$2}"
  # Some are outside the loader's default path, such as those of another compiler.
  for library in $(ldd "$2" 2>/dev/null | grep -o '/[^ ]*'); do
    [[ -e $1$library ]] || install -D "$library" "$1$library"
    [[ -e $1/usr/lib/${library##*/} ]] || ln -s "$library" "$1/usr/lib"
  done
}

# A service's sandbox needs a root that is a mount of its own.
for tree in "$work/initramfs" "$root"; do
  mkdir -p "$tree"/usr/{bin,lib,lib64}
  ln -s usr/bin usr/lib usr/lib64 "$tree"
done
for program in sh mount switch_root; do
  add "$work/initramfs" "$(PATH=$PATH:/usr/sbin command -v "$program")" "/usr/bin/$program"
done
add "$work/initramfs" "$(command -v cp)" /usr/bin/cp
mkdir "$work/initramfs/new"
install /dev/stdin "$work/initramfs/init" <<'END'
#!/bin/sh
mount -t tmpfs -o mode=755,size=90% none /new && cp -a /root/. /new &&
  exec switch_root /new /usr/lib/systemd/systemd
END

for program in sh cat chgrp chmod chown grep install ln ls mkdir setpriv sleep systemctl systemd-sysusers; do
  add "$root" "$(type -P "$program")" "/usr/bin/$program"
done
for program in /lib/systemd/systemd /lib/systemd/systemd-executor; do
  [[ ! -e $program ]] || add "$root" "$program"
done
add "$root" "$build/server/kv739d" /usr/bin/kv739d
for program in kv739 kv739-backup; do add "$root" "$build/client/command/$program" "/usr/bin/$program"; done

units=$root/usr/lib/systemd/system
mkdir -p "$units" "$root"/{dev,proc,sys,run,mnt,home,var/lib,var/backups} "$root"/etc/{kv739,sysusers.d}
install -d -m 1777 "$root/tmp" "$root/var/tmp"
cp "$sources"/config/*.service "$units"
for name in kv739d kv739-backup; do cp "$sources/config/$name.sysusers" "$root/etc/sysusers.d/$name.conf"; done
cp "$sources/cmake/package/kv739d.yaml" "$root/etc/kv739"
install -D -t "$root/usr/share/kv739" "$sources/config/backup.env"
install "$here/systemd_guest.sh" "$root/usr/bin/guest"
for name in sysinit basic network-online; do echo '[Unit]' >"$units/$name.target"; done
printf '[Service]\nExecStart=/usr/bin/guest\nExecStopPost=systemctl poweroff -ff\n' >"$units/guest.service"
# There is no journal, and the sandbox has no console.
for name in kv739d kv739-backup@; do
  printf '[Service]\nStandardOutput=append:/run/log.txt\n' | install -D -m 644 /dev/stdin "$units/$name.service.d/log.conf"
done
echo 'root:x:0:0::/:/bin/sh' >"$root/etc/passwd"
echo 'root:x:0:' >"$root/etc/group"
printf '%s: files\n' passwd group hosts >"$root/etc/nsswitch.conf"
echo 'ID=debian' >"$root/etc/os-release"
echo 0123456789abcdef0123456789abcdef >"$root/etc/machine-id"
(cd "$work/initramfs" && find . | cpio --quiet -o -H newc -R 0:0) >"$work/initrd"

timeout 1000 qemu-system-x86_64 -accel tcg -cpu max -m 3G -nic none -display none -no-reboot \
  -serial "file:$work/console" -kernel "$kernel" -initrd "$work/initrd" \
  -append "console=ttyS0 quiet panic=-1 systemd.unit=guest.service systemd.log_target=console \
    systemd.log_level=info systemd.default_standard_output=tty" || true
cat "$work/console"
grep -q 'guest: all steps have passed' "$work/console"
