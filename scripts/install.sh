#!/bin/bash
# Installs swarmd and swarmctl on this machine. Does not change existing clusters or the Docker Engine.
#   PREFIX   folder for the programs, default /usr/local
#   DESTDIR  root folder for packaging: nothing is written outside of it, and nothing is started
#   UNITS    folder for systemd's units, default /etc/systemd/system
#   SWARMCTL_FORCE=1   also on a node of a cluster that is older than 0.9.0
# A release archive contains Node.js as dist/node. Without it, the programs use the Node.js in PATH.
set -eu
cd "$(dirname "$0")/.."
prefix=${PREFIX:-/usr/local}
dest=${DESTDIR:-}
lib=$prefix/lib/swarmctl
# Not below lib: SELinux labels files there as libraries, which systemd may not start.
libexec=$prefix/libexec/swarmctl
socket=/run/swarmd/swarmd.sock
units=${UNITS:-/etc/systemd/system}
systemd=
[ -n "$dest" ] || [ ! -d /run/systemd/system ] || systemd=1

fail() {
  echo "install: $1" >&2
  exit 1
}
for file in swarmctl.mjs swarmctl-launcher.cjs swarmd.mjs swarmd-net.mjs swarmctl.1.txt; do
  [ -f "dist/$file" ] || fail "dist/$file is missing: run \"make build\" first"
done
if [ -z "$dest" ] && [ "$(id -u)" != 0 ] && ! [ -w "$prefix" ]; then
  fail "$prefix cannot be written to: run it again with sudo, or with PREFIX=\$HOME/.local"
fi
if [ -f dist/node ]; then
  node=$libexec/node
  # A package may be for another architecture.
  [ -n "$dest" ] || dist/node --version >/dev/null 2>&1 || fail "dist/node does not run on this machine ($(uname -m))"
else
  node=$(command -v node) || fail "Node.js 20.19 or newer is needed, and no node is in PATH"
fi
. packaging/units.sh
[ -n "$dest" ] || [ "$(id -u)" != 0 ] || PATH=$prefix/bin:$PATH refuse_old_cluster

# Each new path is written to the manifest before it is created, so that uninstall.sh also works after an interrupted installation.
# Folders end with a slash.
manifest=$dest$lib/manifest
pending=
note() {
  if [ -d "$dest$lib" ]; then
    grep -qxF "$1" "$manifest" 2>/dev/null || echo "$1" >>"$manifest"
  else
    pending+="$1"$'\n'
  fi
}
folder() {
  [ ! -d "$dest$1" ] || return 0
  folder "$(dirname "$1")"
  note "$1/"
  mkdir "$dest$1"
}
place() { # MODE TARGET: standard input becomes TARGET
  folder "$(dirname "$2")"
  note "$2"
  cat >"$dest$2.new"
  chmod "$1" "$dest$2.new"
  mv -f "$dest$2.new" "$dest$2" # a running program keeps its file
}
link() { # TARGET LINK
  folder "$(dirname "$2")"
  note "$2"
  ln -sfn "$1" "$dest$2"
}
# Released versions had their programs in lib, and a running swarmd-net starts its next server from there.
place_program() { # NAME: standard input becomes the program
  place 755 "$libexec/$1"
  link "../../libexec/swarmctl/$1" "$lib/$1"
}
[ -z "$dest" ] || mkdir -p "$dest"
folder "$lib"
printf %s "$pending" >>"$manifest"

# First what the programs need, because a running swarmd-net may start them at any moment.
[ ! -f dist/node ] || place_program node <dist/node
[ ! -f dist/node.LICENSE ] || place 644 "$libexec/node.LICENSE" <dist/node.LICENSE
for addon in dist/classic-level-*.node; do place 755 "$libexec/${addon#dist/}" <"$addon"; done
for program in swarmctl swarmd swarmd-net; do
  # The full path of node, because sudo and systemd may have another PATH. For "--" see scripts/bundle.mjs.
  sed "1s|.*|#!$node --|" "dist/$program.mjs" | place_program "$program.mjs"
done
place 755 "$libexec/docker-socket" <packaging/docker-socket.sh
# the licenses, the bills of materials, and the manual that "swarmctl cluster" passes on to hosts
for text in dist/*.txt dist/*.cdx.json; do [ ! -f "$text" ] || place 644 "$libexec/${text#dist/}" <"$text"; done
if [ -f dist/node ] && [ -f dist/package-with-node.txt ]; then
  place 644 "$libexec/package.cdx.json" <dist/package-with-node.txt
fi
sed "1s|.*|#!$node --|" dist/swarmctl-launcher.cjs | place 755 "$libexec/swarmctl-launcher.cjs"
link ../libexec/swarmctl/swarmctl-launcher.cjs "$prefix/bin/swarmctl"
for program in swarmd swarmd-net; do link "../libexec/swarmctl/$program.mjs" "$prefix/bin/$program"; done
# On RHEL and its relatives, sudo's PATH lacks /usr/local/bin. The links go to /usr/sbin, because a later package owns those in /usr/bin.
if [ -z "$dest" ] && [ "$prefix" = /usr/local ] && [ -w /usr/sbin ] && [ ! -L /usr/sbin ] && command -v sudo >/dev/null &&
  ! PATH=$prefix/bin:$PATH sudo -n sh -c 'command -v swarmctl' >/dev/null 2>&1; then
  for program in swarmctl swarmd swarmd-net; do
    [ -e "/usr/sbin/$program" ] || link "$prefix/bin/$program" "/usr/sbin/$program"
  done
fi
rm -f "$dest$lib"/classic-level-*.node "$dest$lib"/*.LEGAL.txt "$dest$libexec"/swarmctl.cache* # of released versions

place 644 "$prefix/share/bash-completion/completions/swarmctl" <dist/completion.bash.txt
place 644 "$prefix/share/zsh/site-functions/_swarmctl" <dist/completion.zsh.txt
place 644 "$prefix/share/fish/vendor_completions.d/swarmctl.fish" <dist/completion.fish.txt
for page in swarmctl.1 swarmd.8 swarmd-net.8; do
  place 644 "$prefix/share/man/man${page##*.}/$page" <"dist/$page.txt"
done
# The guides install these. They are not below share/doc, which minimal systems leave out.
for file in packaging/examples/*/*; do
  case $file in *.sh) mode=755 ;; *) mode=644 ;; esac
  place $mode "$prefix/share/swarmctl/${file#packaging/}" <"$file"
done

echo "installed swarmctl and swarmd below $dest$prefix"
start="$prefix/bin/swarmd -H unix://$socket"
if [ -n "$systemd" ] && [ "$(id -u)" = 0 ] || [ -n "$dest" ]; then
  for name in swarmd.service swarmd-net.service swarmd-net.socket swarmd-net-plugin.socket swarmd-docker.service swarmd-docker.socket; do
    sed "s|@BIN@|$prefix/bin|; s|@LIBEXEC@|$libexec|" "packaging/systemd/$name" | place 644 "$units/$name"
  done
  # The names differ, because a package removes the files of the "make install" that it replaces.
  [ "$prefix" = /usr ] && name=swarmctl || name=swarmctl-local
  place 644 "/etc/needrestart/conf.d/$name.conf" <packaging/needrestart.conf
fi
if [ -n "$systemd" ] && [ "$(id -u)" = 0 ]; then
  systemctl daemon-reload
  systemctl enable --quiet --now swarmd-net.socket swarmd-net-plugin.socket
  systemctl enable --quiet swarmd.service
  restart_swarmd
  echo "swarmd is a service of systemd (systemctl status swarmd)"
elif [ -z "$dest" ]; then
  echo "this machine has no systemd (or you are not root): start swarmd as root with"
  echo "  $start"
fi
[ -z "$dest" ] || exit 0
# programs that src/daemon/net-process.ts needs, with their Debian packages
lacking=()
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
for program in ip:iproute2 nft:nftables conntrack:conntrack; do
  command -v "${program%:*}" >/dev/null || lacking+=("${program#*:}")
done
if [ ${#lacking[@]} -gt 0 ]; then
  echo "overlay networks and published ports need programs that are missing here; on Debian:"
  echo "  apt-get install ${lacking[*]}"
fi
echo "begin with"
echo "  swarmctl swarm init"
echo "the docker client speaks to it with"
echo "  export DOCKER_HOST=unix://$socket"
