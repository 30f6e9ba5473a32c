# For the scripts of the deb and rpm packages. Placed into each of them by scripts/package.sh.
sockets="swarmd-net.socket swarmd-net-plugin.socket"
has_systemd() { [ -d /run/systemd/system ]; }

start_units() {
  has_systemd || {
    echo "This machine has no systemd: start swarmd as root with \"swarmd -H unix:///run/swarmd/swarmd.sock\"."
    return 0
  }
  systemctl daemon-reload
  systemctl start $sockets || :
  # a running swarmd makes place for the new one; containers and connections stay
  systemctl restart swarmd.service || echo "swarmd did not start: see \"journalctl -u swarmd\"." >&2
}

# Released versions wrote this file when they were installed, and no package owns it.
remove_cache() { rm -f /usr/libexec/swarmctl/swarmctl.cache*; }

# Programs of "make install" come first in PATH, and its units hide those of the package: they would run the old version for ever.
# Removes exactly what that install wrote down; the node's state stays.
replace_local_install() {
  manifest=/usr/local/lib/swarmctl/manifest
  [ -f "$manifest" ] || return 0
  echo "Replacing the swarmctl that \"make install\" placed below /usr/local; the state of this node stays."
  paths=$(tac "$manifest")
  rm -f "$manifest"
  echo "$paths" | while read -r path; do
    case $path in
      */) [ ! -d "$path" ] || rmdir --ignore-fail-on-non-empty "$path" ;;
      *) rm -f "$path" ;;
    esac
  done
}

# A node that vanishes from a swarm without a word costs the others its tasks, and a manager its vote.
refuse_in_swarm() {
  [ -z "${SWARMCTL_FORCE:-}" ] || return 0
  [ -n "$(find /var/lib/swarmd -name membership.json -print -quit 2>/dev/null)" ] || return 0
  echo "This node is in a swarm: run \"swarmctl swarm leave\" first, or remove the package with SWARMCTL_FORCE=1 in the environment." >&2
  exit 1
}

give_socket_back() { /usr/libexec/swarmctl/docker-socket engine >/dev/null || echo "/var/run/docker.sock was not given back: restart the engine." >&2; }

name_socket_users() {
  has_systemd && systemctl is-active --quiet docker.service && command -v docker >/dev/null || return 0
  users() { timeout 20 docker -H unix:///run/docker.sock ps --filter "$@" --format '{{.Names}}' 2>/dev/null | xargs; }
  lasting=$(users label=io.swarmctl.cluster-socket --all)
  [ -z "$lasting" ] || echo "These containers have mounted the socket of swarmd, so create them again: $lasting" >&2
  running=$(! systemctl is-active --quiet swarmd-docker.socket || users volume=/var/run/docker.sock)
  [ -z "$running" ] || echo "These containers may lose their Docker socket, so restart them: $running" >&2
}

stop_units() {
  give_socket_back
  name_socket_users
  if has_systemd; then
    systemctl stop swarmd.service $sockets swarmd-net.service swarmd-docker.socket swarmd-docker.service || :
  fi
  # network namespace, links and rules, while there is a program that can remove them
  [ ! -d /var/lib/swarmd/net ] || /usr/bin/swarmd-net remove >/dev/null || echo "The data plane was not removed whole." >&2
}

remove_state() {
  # secrets are mounted below the runtime folder
  awk '$5 ~ "^/run/swarmd/" { print $5 }' /proc/self/mountinfo | sort -r | while read -r point; do umount -l "$point"; done
  rm -rf /run/swarmd /var/lib/swarmd /var/cache/swarmctl
}
