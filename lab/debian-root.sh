#!/bin/bash
# Builds the files that all machines of debian-lab.ts share, in FOLDER:
#   bare/      Debian 12 with systemd, sshd and sudo. apt knows one source, on the disk, with the engine and what our package needs.
#   engine/    a layer over bare/, in which those packages are installed
#   key        logs in as root, as deploy (who has sudo) and as guest (who has not)
set -euo pipefail
folder=$1
work=$folder.partial-$$
root=$work/bare
offered='docker.io iproute2 nftables iptables conntrack procps wireguard-tools rsync'
# offered too, but in no layer
on_demand='wireguard-go ufw keepalived haproxy socat git age rpm'
trap 'rm -rf "$work"' EXIT

mkdir -p "$work"/{engine,overlay,merged}
ssh-keygen -q -t ed25519 -N '' -f "$work/key"
mmdebstrap --quiet --variant=minbase --include=systemd-sysv,dbus,openssh-server,sudo,curl,ca-certificates --dpkgopt=force-unsafe-io \
  --customize-hook="chroot \"\$1\" apt-get install -qq --download-only --no-install-recommends $offered $on_demand" \
  --customize-hook='mkdir "$1/srv/apt" && cp "$1"/var/cache/apt/archives/*.deb "$1/srv/apt"' \
  bookworm "$root" "$(bash "$(dirname "$0")/debian-mirror.sh")"

write() { install -D -m "${2:-644}" /dev/stdin "$root/$1"; }
for file in "$root"/srv/apt/*.deb; do
  name=$(dpkg-deb --field "$file" Package).deb # apt would decode the "%3a" in the names of its own cache
  mv "$file" "$root/srv/apt/$name"
  dpkg-deb --field "$root/srv/apt/$name"
  (cd "$root/srv/apt" && printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$name" "$(stat -c %s "$name")" "$(sha256sum <"$name" | cut -c-64)")
done >"$work/Packages"
mv "$work/Packages" "$root/srv/apt"
rm -f "$root"/etc/apt/sources.list.d/* "$root"/etc/ssh/ssh_host_*
write etc/apt/sources.list <<<'deb [trusted=yes] file:/srv/apt ./'
write etc/resolv.conf <<<'nameserver 127.0.0.1' # so that a look-up of a registry fails at once
write etc/sudoers.d/deploy 440 <<<'deploy ALL=(ALL) NOPASSWD: ALL'
# systemd may not call reboot(2), so it ends in the same way for a reboot and a power-off. This file tells the lab which one it was.
write usr/lib/systemd/system-shutdown/lab 755 <<<$'#!/bin/sh\necho "$1" >/.shutdown'
for user in deploy guest; do chroot "$root" useradd --create-home --shell /bin/bash $user; done
for home in root home/deploy home/guest; do write $home/.ssh/authorized_keys <"$work/key.pub"; done
chroot "$root" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer fstrim.timer e2scrub_all.timer e2scrub_reap.service \
  console-getty.service getty-static.service getty@tty1.service systemd-pstore.service

# shellcheck disable=SC2016 # for the inner shell
unshare --mount --net --pid --fork --propagation private bash -euc '
  cd "$1"
  mount -t overlay overlay -o lowerdir=bare,upperdir=engine,workdir=overlay merged
  mount -t proc proc merged/proc
  chroot merged apt-get update -qq
  DEBIAN_FRONTEND=noninteractive chroot merged apt-get install -qq --no-install-recommends $2 >/dev/null' bash "$work" "$offered"
rm -rf "$work"/{overlay,merged}
mv -T "$work" "$folder" 2>/dev/null || [ -d "$folder" ] # another lab may have been faster
