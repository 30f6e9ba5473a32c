#!/bin/bash
# Gives a lab host Debian packages without installing them on the machine.
#   lend-packages.sh unpack DIR PACKAGE...    on the machine: unpacks the packages and their missing dependencies into DIR
#   lend-packages.sh mount DIR                on a host: lays these files over its /usr, and copies the settings to its own /etc
set -euo pipefail
dir=$2
case $1 in
unpack)
  cd "$dir"
  mapfile -t missing < <(LC_ALL=C apt-get install -s --no-install-recommends "${@:3}" | sed -nE 's/^Inst ([^ ]+) .*/\1/p')
  apt-get download -qq "${@:3}" "${missing[@]}"
  for package in *.deb; do dpkg-deb -x "$package" .; done
  for folder in bin lib sbin; do [ ! -d $folder ] || cp -a $folder usr; done
  ;;
mount)
  mount -t overlay overlay -o "ro,lowerdir=$dir/usr:/usr" /usr
  mount -t tmpfs tmpfs /var/log
  cp -a "$dir/etc" /
  ;;
esac
