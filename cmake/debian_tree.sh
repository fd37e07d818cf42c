#!/usr/bin/env bash
# Another Debian in a directory, for ./run deep systems. As root.
#
#   debian_tree.sh make TREE CODENAME    a bare system with git and micromamba; this working tree is /src
#   debian_tree.sh run TREE COMMAND...   runs it in /src, as this process and with this /tmp
#
# The compiler cache is TREE.ccache, and outlives the tree.
set -euo pipefail
tree=$(realpath -m "$2")
case $1 in
  make)
    rm -rf --one-file-system "$tree"
    mkdir -p "$tree/src" "$tree/root/.cache/ccache" "$tree.ccache"
    debootstrap --variant=minbase --include=git,ca-certificates "$3" "$tree" >/dev/null
    cp "$(command -v micromamba)" "$tree/usr/bin/"
    cp /etc/resolv.conf "$tree/etc/"
    # It downloads through the host's network, so it trusts the same authorities.
    cp -rL /usr/local/share/ca-certificates "$tree/usr/local/share/"
    chroot "$tree" update-ca-certificates >/dev/null
    echo '127.0.0.1 localhost' >"$tree/etc/hosts"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$tree/usr/sbin/policy-rc.d"  # no services
    cd "$(dirname "$0")/.."
    git -c safe.directory="$PWD" ls-files -z --cached --others --exclude-standard |
      tar -c --null --ignore-failed-read -T - | tar -x --no-same-owner -C "$tree/src"
    git -C "$tree/src" init -q -b main
    git -C "$tree/src" add --all
    git -C "$tree/src" -c user.name=test -c user.email=test@localhost commit -q --no-gpg-sign -m test
    ;;
  run)
    # In a chroot, tests could not create user namespaces.
    # shellcheck disable=SC2016  # for the inner shell
    exec unshare --mount sh -ec '
      mount --bind "$0" "$0"
      cd "$0"
      mount -t proc proc proc
      for directory in dev sys tmp; do mount --rbind "/$directory" "$directory"; done
      mount --bind "$0.ccache" root/.cache/ccache
      pivot_root . mnt
      umount --lazy /mnt
      exec env -i -C /src HOME=/root PATH=/usr/sbin:/usr/bin LC_ALL=C.UTF-8 "$@"' "$tree" "${@:3}"
    ;;
  *) exit 2 ;;
esac
