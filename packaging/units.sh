# For the scripts of the deb and rpm packages, into which scripts/pack.sh places it, and for scripts/install.sh.
sockets="swarmd-net.socket swarmd-net-plugin.socket"
state=/var/lib/swarmd
has_systemd() { [ -d /run/systemd/system ]; }

start_units() {
  has_systemd || {
    echo "This machine has no systemd: start swarmd as root with \"swarmd -H unix:///run/swarmd/swarmd.sock\"."
    return 0
  }
  systemctl daemon-reload
  systemctl start $sockets || :
  restart_swarmd || echo "swarmd did not start: see \"journalctl -u swarmd\"." >&2
}

# A running swarmd makes place for the new one; containers and connections stay. When all nodes are upgraded at once, managers that start
# early would replace the tasks of the nodes that are still stopped.
restart_swarmd() {
  if [ -n "${SWARMCTL_FORCE:-}" ] && [ -f $state/swarm/membership.json ] && ! systemctl is-active --quiet swarmd.service; then
    echo "swarmd stays stopped. When all nodes are upgraded, run \"systemctl start swarmd\" on the workers, then on all managers at once."
  else
    systemctl restart swarmd.service
  fi
}

# This version does not work beside one before 0.9.0. The installed version stands for that of the other nodes, which a worker cannot list.
refuse_old_cluster() {
  [ -z "${SWARMCTL_FORCE:-}" ] || return 0
  # apt and rpm leave out the folder of the archive's programs. It comes last, because npm may have left an old swarmd there.
  installed=$(PATH=$PATH:/usr/local/bin swarmd --version 2>/dev/null | sed 's/.* //')
  case $installed in 0.[0-8].*) has_other_nodes || return 0 ;; *) return 0 ;; esac
  cat >&2 <<END
This node runs swarmd $installed in a cluster with other nodes, and the new version works only beside 0.9.0 or later. Nothing was changed.
There are two ways:
- With swarmctl 0.9.0, run "swarmctl cluster upgrade" and "swarmctl cluster upgrade --finish". Then install this version.
- Run "systemctl stop swarmd" on all nodes at once; containers keep running. Install this version on each node with SWARMCTL_FORCE=1 in
  the environment. Then run "systemctl start swarmd" on the workers, and on all managers at once. See the guide to upgrades first.
If the managers have the new version already, install it here with SWARMCTL_FORCE=1.
END
  exit 1
}

# A swarmd that is stopped or locked tells nothing, but the data plane's journal names every node. It may also name a removed one.
has_other_nodes() {
  case $(PATH=$PATH:/usr/local/bin timeout 20 swarmctl -H unix:///run/swarmd/swarmd.sock info --format '{{.Swarm.LocalNodeState}} {{.Swarm.Nodes}}' 2>/dev/null) in
    inactive* | 'active 1') return 1 ;;
    'active '[1-9]*) return 0 ;;
  esac
  [ -f $state/swarm/membership.json ] || return 1
  ! grep -q '"raftId": *""' $state/swarm/membership.json || return 0
  [ "$(grep -ohs '"nodeId": *"[^"]*"' $state/swarm/membership.json $state/net/desired.jsonl | tr -d ' ' | sort -u | wc -l)" -gt 1 ]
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
  [ -n "$(find $state -name membership.json -print -quit 2>/dev/null)" ] || return 0
  echo "This node is in a swarm: run \"swarmctl swarm leave\" first, or remove the package with SWARMCTL_FORCE=1 in the environment." >&2
  exit 1
}

name_socket_users() {
  has_systemd && systemctl is-active --quiet docker.service && command -v docker >/dev/null || return 0
  users() { timeout 20 docker -H unix:///run/docker.sock ps --filter "$@" --format '{{.Names}}' 2>/dev/null | xargs; }
  lasting=$(users label=io.swarmctl.cluster-socket --all)
  [ -z "$lasting" ] || echo "These containers have mounted the socket of swarmd, so create them again: $lasting" >&2
  running=$(! systemctl is-active --quiet swarmd-docker.socket || users volume=/var/run/docker.sock)
  [ -z "$running" ] || echo "These containers may lose their Docker socket, so restart them: $running" >&2
}

stop_units() {
  /usr/libexec/swarmctl/docker-socket engine >/dev/null || echo "/var/run/docker.sock was not given back: restart the engine." >&2
  name_socket_users
  if has_systemd; then
    systemctl stop swarmd.service $sockets swarmd-net.service swarmd-docker.socket swarmd-docker.service || :
  fi
  # network namespace, links and rules, while there is a program that can remove them
  [ ! -d $state/net ] || /usr/bin/swarmd-net remove >/dev/null || echo "The data plane was not removed whole." >&2
}

remove_state() {
  # secrets are mounted below the runtime folder
  awk '$5 ~ "^/run/swarmd/" { print $5 }' /proc/self/mountinfo | sort -r | while read -r point; do umount -l "$point"; done
  rm -rf /run/swarmd /var/lib/swarmd /var/cache/swarmctl
}
