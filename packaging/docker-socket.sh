#!/bin/sh
# Puts swarmd at /var/run/docker.sock, with the engine behind it, or gives that path back to the engine. Prints who has it afterwards.
#   docker-socket [swarmd | engine]
# The engine keeps its settings and is not restarted: its socket only gets a second name, and the path becomes a name of our socket.
# "docker-socket link" repeats that whenever the engine has made a new socket.
set -eu
path=/run/docker.sock
ours=/run/swarmd/docker.sock
# the socket of ours that the path got last; it tells an outdated one from a new socket of the engine
placed=/run/swarmd/docker.sock.placed
engine=/run/swarmd/engine.sock
# swarmd looks for this file too (src/daemon/engine-behind.ts)
mark=/etc/systemd/system/docker.service.d/swarmctl.conf
files="/etc/systemd/system/docker.socket.d/swarmctl.conf $mark"
self=$(readlink -f "$0")

fail() {
  echo "$1" >&2
  exit 1
}
# In one step, so that the name is never missing.
name() { [ ! -L "$2" ] && [ "$1" -ef "$2" ] || { ln -f "$1" "$2.new" && mv -f "$2.new" "$2"; }; }
is_ours() { [ $path -ef $placed ] || [ $path -ef $ours ]; }
keep_engine() {
  mkdir -p /run/swarmd
  is_ours || name $path $engine
}
link() {
  [ -f $mark ] && [ -S $path ] || return 0
  keep_engine
  [ ! -S $ours ] || { name $ours $path && name $ours $placed; }
}

take() {
  [ ! -f $mark ] || ! is_ours || return 0
  # An engine that makes its socket itself gives it to the containers that start with it, before "link" can run.
  systemctl show --property ExecStart docker.service | grep -q fd:// || grep -qs fd:// /etc/docker/daemon.json ||
    fail "this needs an engine that systemd runs as docker.service with -H fd://, as its packages do; use that in place of -H unix://"
  [ -S $path ] && [ ! -L $path ] || fail "$path is missing or a link: start the engine with its own socket there"
  groupadd --force --system docker
  keep_engine
  for file in $files; do
    mkdir -p "${file%/*}"
    case $file in *.socket.d/*) section=Socket ;; *) section=Service ;; esac
    printf '# Written by "swarmctl cluster docker-socket swarmd".\n[Unit]\nWants=%s\nAfter=%s\n\n[%s]\nExecStartPost=-%s link\n' \
      swarmd-docker.socket swarmd-docker.socket $section "$self" >"$file"
    sync "$file"
  done
  systemctl daemon-reload
  # swarmd must know the engine's new name first, or it would call itself.
  systemctl try-restart swarmd.service
  systemctl start swarmd-docker.socket
  link
}

give_back() {
  [ -f $mark ] || return 0
  if is_ours; then if [ -S $engine ]; then name $engine $path; else rm -f $path; fi; fi
  # swarmd goes on using this name until its next start, and so do the containers that have mounted our socket.
  [ ! -d /run/swarmd ] || ln -sfn $path $engine
  for file in $files; do
    rm -f "$file"
    rmdir "${file%/*}" 2>/dev/null || :
  done
  [ ! -d /run/systemd/system ] || systemctl daemon-reload
}

case ${1-} in
swarmd) take ;;
engine) give_back ;;
link) link && exit ;;
'') ;;
*) fail "usage: docker-socket [swarmd | engine]" ;;
esac
if [ -f $mark ] && is_ours; then echo swarmd; else echo engine; fi
