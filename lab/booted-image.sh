#!/bin/bash
# Builds the disk of the machine of booted-machine.ts in FOLDER: Debian 13 with its kernel, systemd, Docker Engine and what the .deb needs.
# Its reverse path filter is strict, as on RHEL. It has AppArmor and SELinux, of which the kernel's command line chooses one.
# It knows no other machine: no mirror, no name server, no time server. Its address comes from the kernel's command line.
#   booted-image.sh FOLDER HOSTS    writes disk.img, vmlinuz, initrd.img and root's ssh key; HOSTS is the text of /etc/hosts
set -euo pipefail
folder=$1
hosts=$2
work=$folder.partial
root=$work/root
packages=linux-image-amd64,initramfs-tools,zstd,systemd-sysv,udev,dbus,kmod,apparmor,systemd-resolved,openssh-server
packages+=,docker.io,docker-cli,busybox-static,iproute2,nftables,iptables,conntrack,procps,wireguard-tools,rsync,nfs-kernel-server
packages+=,restic,selinux-policy-default,policycoreutils

# Several test files may ask at once, and an image must not be replaced while a machine boots from it.
exec 9>"$folder.lock"
flock 9
if [ -d "$folder" ]; then exit 0; fi
rm -rf "$work"
mkdir -p "$work"
ssh-keygen -q -t ed25519 -N '' -f "$work/key"
# shellcheck disable=SC2016 # mmdebstrap gives its hooks the root
mmdebstrap --quiet --variant=minbase --include=$packages --dpkgopt=force-unsafe-io \
  --essential-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"' \
  --essential-hook='echo MODULES=list >"$1/etc/initramfs-tools/conf.d/small"' \
  --essential-hook='printf "%s\n" virtio_pci virtio_blk ext4 crc32c_generic >"$1/usr/share/initramfs-tools/modules.d/disk"' \
  trixie "$root" "$(bash "$(dirname "$0")/debian-mirror.sh")"

write() { install -D -m 644 /dev/stdin "$root/$1"; }
write root/.ssh/authorized_keys <"$work/key.pub"
write etc/hostname <<<booted
write etc/hosts <<<"$hosts"
write etc/fstab <<<'/dev/vda / ext4 defaults 0 0'
write etc/apt/sources.list </dev/null
write etc/systemd/resolved.conf.d/closed.conf <<<$'[Resolve]\nFallbackDNS='
write etc/systemd/system.conf.d/slow.conf <<<$'[Manager]\nDefaultTimeoutStartSec=900\nDefaultDeviceTimeoutSec=900'
# RHEL's lines. udev applies them to each new link, a moment after its creation.
write etc/sysctl.d/60-rhel.conf <<'END'
net.ipv4.conf.default.rp_filter = 1
net.ipv4.conf.*.rp_filter = 1
-net.ipv4.conf.all.rp_filter
END
ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
chroot "$root" systemctl --quiet enable systemd-networkd systemd-network-generator
chroot "$root" systemctl --quiet mask systemd-timesyncd apt-daily.timer apt-daily-upgrade.timer

mv "$root"/boot/vmlinuz-* "$work/vmlinuz"
mv "$root"/boot/initrd.img-* "$work/initrd.img"
# Here, because labelling in the emulator would take minutes and a second boot.
chroot "$root" sh -c 'cd /etc/selinux/default && setfiles -m -F -c policy/policy.* contexts/files/file_contexts /'
mke2fs -q -t ext4 -d "$root" "$work/disk.img" 6G
rm -rf "$root"
mv "$work" "$folder"
