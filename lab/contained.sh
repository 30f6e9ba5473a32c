#!/bin/bash
# Runs a program in its own namespaces and cgroups, with its own /run and /dev/shm. When the program ends, all processes
# that it has started are killed; only empty cgroups below /NAME are left.
#   contained.sh NAME PROGRAM [ARGUMENT...]
set -eu

# Prints a line for each cgroup hierarchy: mount point, type, and for version 1 the controllers
hierarchies() {
  sed -nE 's/^([^ ]+ ){4}([^ ]+) .* - (cgroup2?) [^ ]+ (rw,?)?([^ ]*)$/\2 \3 \5/p' /proc/self/mountinfo | sort -u
}

# Moves this process into the cgroup $1 of each hierarchy
join() {
  local point type _
  while read -r point type _; do
    mkdir -p "$point$1"
    if [ -e "$point$1/cpuset.cpus" ] && [ "$type" = cgroup ]; then # no process can enter the cgroup while this file is empty
      cat "$point$1/../cpuset.cpus" >"$point$1/cpuset.cpus"
      cat "$point$1/../cpuset.mems" >"$point$1/cpuset.mems"
    fi
    if [ "$type" = cgroup2 ]; then
      for controller in $(cat "$point/cgroup.controllers"); do
        echo "+$controller" >"$point/cgroup.subtree_control" 2>/dev/null || : # the lab reports missing controllers later
      done
    fi
    echo $$ >"$point$1/cgroup.procs"
  done < <(hierarchies)
}

case $1 in
# This process is in the root of its new cgroup namespace. It moves to a child cgroup, because a cgroup that contains
# processes cannot delegate controllers to its children.
--cgroup)
  join "/$2/self"
  exec unshare --mount --pid --fork --kill-child --propagation private "$0" --mount "${@:3}"
  ;;
--mount)
  mount -t proc proc /proc
  hierarchies | while read -r point type controllers; do
    umount -l "$point"
    mount -t "$type" ${controllers:+-o "$controllers"} cgroup "$point"
  done
  resolver=$(readlink -m /etc/resolv.conf)
  servers=$(cat "$resolver" 2>/dev/null || :)
  mount -t tmpfs -o mode=755 tmpfs /run
  if [[ $resolver = /run/* ]]; then # as with systemd-resolved; the long tests download packages
    mkdir -p "${resolver%/*}"
    echo "$servers" >"$resolver"
  fi
  mkdir -p /run/lock
  [ ! -d /dev/shm ] || mount -t tmpfs -o mode=1777 tmpfs /dev/shm
  "${@:2}" & # this shell stays the first process of the pid namespace, to reap orphaned processes
  wait $!
  ;;
*)
  join "/$1"
  exec unshare --cgroup "$0" --cgroup "$@"
  ;;
esac
