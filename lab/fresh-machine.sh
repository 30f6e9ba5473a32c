#!/bin/bash
# Runs a command in a copy of this project on a fresh Debian 12 that contains only make and this machine's Node.js. Its processes
# and mounts end with the command.
#   fresh-machine.sh DIR COMMAND...    DIR: the new system's root, which is created.
set -euo pipefail
root=$1
shift
cd "$(dirname "$0")/.."
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH

mmdebstrap --quiet --variant=minbase --include=make bookworm "$root" "$(lab/debian-mirror.sh)"
npm=$(dirname "$(dirname "$(readlink -f "$(command -v npm)")")")
install -m 755 "$(readlink -f "$(command -v node)")" "$root/usr/local/bin/node"
mkdir -p "$root/usr/local/lib/node_modules" "$root/project"
cp -a "$npm" "$root/usr/local/lib/node_modules/npm"
ln -s ../lib/node_modules/npm/bin/npm-cli.js "$root/usr/local/bin/npm"
# build/ is copied too, so that only later changes have to be compiled
# Hidden folders are left out: other tests create and remove their labs there meanwhile.
tar -c --anchored --exclude=node_modules --exclude=dist -- * | tar -x -C "$root/project"

settings=()
if [ -n "${NODE_EXTRA_CA_CERTS-}" ]; then # for a proxy with its own certificate
  cp -L "$NODE_EXTRA_CA_CERTS" "$root/etc/trusted.pem"
  settings+=(NODE_EXTRA_CA_CERTS=/etc/trusted.pem)
fi
cache=${npm_config_cache:-$HOME/.npm}/_cacache
if [ -d "$cache" ]; then # packages that this machine has already downloaded
  mkdir -p "$root/root/.npm"
  cp -r "$cache" "$root/root/.npm"
  settings+=(npm_config_prefer_offline=true)
fi

exec lab/enter-root.sh "$root" env --chdir=/project "${settings[@]}" "$@"
