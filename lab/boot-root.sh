#!/bin/bash
# Boots the Debian system in ROOT with its systemd, and ends when that system powers off. It has its own devices and an empty network, and
# cannot change the kernel's settings or the clock. Run this through contained.sh, so that systemd sees only its own cgroups.
#   boot-root.sh ROOT
set -euo pipefail
# shellcheck disable=SC2016 # for the inner shell
exec env -i container=lab PATH=/usr/sbin:/usr/bin:/sbin:/bin \
  unshare --mount --net --pid --ipc --uts --fork --kill-child --propagation private bash --norc -euc '
    mount --bind "$1" "$1"
    cd "$1"
    mount -t tmpfs -o mode=755 tmpfs dev
    cp -a /dev/{null,zero,full,random,urandom} dev
    mount -t sysfs -o ro sysfs sys
    mount -t cgroup2 cgroup sys/fs/cgroup # with version 1, systemd would create hierarchies for the whole machine
    mount -t proc proc proc
    mount --bind proc/sys proc/sys
    mount --bind proc/sys/net proc/sys/net
    mount -o remount,bind,ro proc/sys
    mkdir -p old
    pivot_root . old
    umount -l /old
    mount --make-rshared /
    exec setpriv --bounding-set=-sys_boot,-sys_module,-sys_rawio,-sys_time,-syslog /lib/systemd/systemd' bash "$1"
