#!/bin/bash
# Removes all files that install.sh and swarmd have created on this machine.
#   PREFIX, DESTDIR  as for install.sh
#   FORCE=1          uninstall even if this node is in a swarm; the other nodes then see it as down
set -eu
prefix=${PREFIX:-/usr/local}
dest=${DESTDIR:-}
lib=$prefix/lib/swarmctl
manifest=$dest$lib/manifest
data=/var/lib/swarmd

fail() {
  echo "uninstall: $1" >&2
  exit 1
}
[ -f "$manifest" ] || {
  echo "uninstall: nothing of swarmctl is installed below $prefix"
  exit 0
}
[ -w "$dest$lib" ] || fail "$dest$lib cannot be written to: run it again with sudo"

if [ -z "$dest" ] && [ -z "${FORCE:-}" ] && [ -n "$(find "$data" -name membership.json -print -quit 2>/dev/null)" ]; then
  fail "this node is in a swarm (its state is in $data): \"swarmctl swarm leave\" first, or \"make uninstall FORCE=1\""
fi
if [ -z "$dest" ] && [ -d /run/systemd/system ] && grep -qx '/etc/systemd/system/swarmd.service' "$manifest"; then
  "$prefix/libexec/swarmctl/docker-socket" engine >/dev/null || :
  systemctl stop --quiet swarmd-docker.socket swarmd-docker.service || :
  systemctl disable --quiet --now swarmd.service swarmd-net.socket swarmd-net-plugin.socket || :
  systemctl stop --quiet swarmd-net.service || :
fi
pidfile=/run/swarmd/swarmd.pid
if [ -z "$dest" ] && [ -f "$pidfile" ] && grep -qs swarmd "/proc/$(cat "$pidfile")/cmdline"; then
  fail "swarmd (pid $(cat "$pidfile")), which was started by hand, still runs: stop it, then run this again"
fi

# Only swarmd-net can remove the namespace, links and rules of the overlay networks, so this comes before its own removal.
if [ -z "$dest" ] && [ "$(id -u)" = 0 ] && [ -d "$data/net" ]; then
  "$prefix/bin/swarmd-net" remove >/dev/null || fail "the data plane could not be removed: run \"swarmd-net remove\""
fi

made=$(tac "$manifest")
rm -f "$manifest"
while read -r path; do
  case $path in
    */) [ ! -d "$dest$path" ] || rmdir --ignore-fail-on-non-empty "$dest$path" ;;
    *) rm -f "$dest$path" ;;
  esac
done <<<"$made"
[ ! -d /run/systemd/system ] || [ -n "$dest" ] || systemctl daemon-reload
if [ -z "$dest" ] && [ "$(id -u)" = 0 ]; then
  # The runtime folder contains only tmpfs mounts for secrets.
  while read -r point; do umount -l "$point"; done < <(awk '$5 ~ "^/run/swarmd/" { print $5 }' /proc/self/mountinfo | sort -r)
  rm -rf /run/swarmd /var/cache/swarmctl "$data"
fi
echo "removed swarmctl and swarmd from $prefix"
