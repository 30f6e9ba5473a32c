#!/bin/bash
# Boots the Debian system in ROOT with its systemd, and ends when that system shuts down. It has its own devices, boot id and network, and
# cannot change the kernel's settings or the clock. Run this through contained.sh, so that systemd sees only its own cgroups.
#   boot-root.sh ROOT [--keep-network]    --keep-network: the caller has entered the system's network namespace; default: an empty one
set -euo pipefail
network=(--net)
[ "${2-}" != --keep-network ] || network=()
# shellcheck disable=SC2016 # for the inner shell
exec env -i container=lab PATH=/usr/sbin:/usr/bin:/sbin:/bin \
  unshare --mount "${network[@]}" --pid --ipc --uts --fork --kill-child --propagation private bash --norc -euc '
    mount --rbind "$1" "$1"
    cd "$1"
    mount -t tmpfs -o mode=755 tmpfs dev
    cp -a /dev/{null,zero,full,random,urandom,tty} dev
    [ ! -c /dev/net/tun ] || cp -a --parents /dev/net/tun .
    ln -s pts/ptmx dev/ptmx
    mkdir dev/pts
    mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
    mount -t sysfs -o ro sysfs sys
    mount -t cgroup2 cgroup sys/fs/cgroup # with version 1, systemd would create hierarchies for the whole machine
    mount -t proc proc proc
    mount --bind proc/sys proc/sys
    mount --bind proc/sys/net proc/sys/net
    mount -o remount,bind,ro proc/sys
    [ ! -e proc/sysrq-trigger ] || mount --bind dev/full proc/sysrq-trigger
    cat proc/sys/kernel/random/uuid >dev/.boot-id
    mount --bind dev/.boot-id proc/sys/kernel/random/boot_id
    mkdir -p old
    pivot_root . old
    umount -l /old
    mount --make-rshared /
    exec setpriv --bounding-set=-sys_boot,-sys_module,-sys_rawio,-sys_time,-syslog /lib/systemd/systemd' bash "$1"
