#!/bin/bash
# The first process of a lab host (pid 1 of its pid namespace). Gives the host its own /run, /sys and /etc, prints "ready", and
# then only reaps orphaned processes. SIGKILL simulates a power loss, because it ends all processes of the host.
#   host-init.sh DIR HOSTNAME [ENGINE]    DIR: the host's disk; ENGINE: a folder with another engine than the machine's
#                                         (see engine-releases.ts)
set -eu
dir=$1
hostname "$2"

# Prints the mount points below $1, deepest first. Reads the whole list first, because each mount changes it.
mounts_below() {
  local lines line point
  mapfile -t lines </proc/self/mountinfo
  for line in "${lines[@]}"; do
    read -r _ _ _ _ point _ <<<"$line"
    case $point in "$1"/*) echo "$point" ;; esac
  done | sort -r
}

# With its own /run, the host cannot reach the machine's engine, D-Bus, firewalld or systemd, and each boot begins with
# an empty folder. The new /run also lacks the mounts below /run/netns, which would keep the network namespaces of other
# hosts alive.
for point in $(mounts_below /run); do umount -l "$point" || :; done
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/sys /run/lock /run/netns /run/docker /run/containerd

# /sys shows this host's network namespace only if it is mounted again. The machine's mounts below /sys (cgroups,
# securityfs, bpf) are kept.
mount --rbind /sys /run/sys
umount -R -l /sys
mount -t sysfs sysfs /sys
for point in $(mounts_below /run/sys | sort); do
  target=/sys${point#/run/sys}
  mountpoint -q "$target" || mount --rbind "$point" "$target"
done
umount -R -l /run/sys
rmdir /run/sys

# Changes in /etc stay in the host: the engine writes /etc/docker/key.json, and the host its names.
mkdir -p "$dir/etc" "$dir/etc.work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$dir/etc,workdir=$dir/etc.work" /etc
mkdir -p /etc/docker
echo "$2" >/etc/hostname
if [ -f "$dir/hosts" ]; then cp "$dir/hosts" /etc/hosts; fi

# containerd creates /opt/containerd, which must not appear on the machine.
mkdir -p /run/opt
for entry in /opt/*/; do
  [ -d "$entry" ] || continue
  mkdir "/run$entry" && mount --rbind "$entry" "/run$entry"
done
mount --rbind /run/opt /opt

# An overlay over /usr replaces only the engine's programs. A chroot would be simpler, but no container can be started
# in it.
if [ -n "${3-}" ]; then
  layers=$3/usr
  if [ ! -e "$3/usr/sbin/dockerd" ]; then
    # The machine's own programs may lie in /usr/sbin, so these get links that come before them in PATH.
    programs=$3/usr/bin
    [ -e "$programs/dockerd" ] || programs=$3
    mkdir -p /run/engine/local/sbin
    ln -s "$programs"/* /run/engine/local/sbin/
    if [ "$programs" = "$3" ]; then layers=/run/engine; else layers=/run/engine:$layers; fi
  fi
  mkdir -p /run/usr
  mount --rbind /usr /run/usr
  mount -t overlay overlay -o "ro,lowerdir=$layers:/run/usr" /usr
  for point in $(mounts_below /run/usr | sort); do
    mount --rbind "$point" "/usr${point#/run/usr}"
  done
  umount -R -l /run/usr
  rmdir /run/usr
fi

mount --make-rshared / # like on a machine with systemd; mounts are propagated only within this host
echo 1 >/proc/sys/net/ipv4/ip_forward
ln -s "$dir/docker.sock" /run/docker.sock
cd /
echo ready
exec >/dev/null 2>&1
while :; do
  sleep infinity &
  wait $!
done
