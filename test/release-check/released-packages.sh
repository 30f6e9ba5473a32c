#!/bin/bash
# Copies the packages of a released commit for this machine's architecture into FOLDER. They are made with that commit's own scripts and a
# lower version, which takes half a minute, so .build keeps them.
#   released-packages.sh COMMIT FOLDER
set -euo pipefail
recipe=$(sha256sum <"$0" | cut -c-12)
cd "$(dirname "$0")/../.."
mkdir -p .build/tools/node "$2"
kept=$PWD/.build/released-$1-$recipe
exec 9>"$kept.lock"
flock 9

if [ ! -d "$kept" ]; then
  work=$(mktemp -d "$PWD/.build/older-XXXXXX") # below the project, whose node_modules the sources import
  trap 'rm -rf "$work"' EXIT
  git archive "$1" | tar -x -C "$work"
  mkdir -p "$work/.build"
  ln -s "$PWD/.build/tools" "$work/.build/tools"
  ln -s tools/node "$work/.build/node" # where older commits keep it
  cd "$work"
  sed -i -E 's/^(  "version": "[^"]+)"/\1~released"/' package.json
  node scripts/bundle.mjs
  scripts/package.sh "$(dpkg --print-architecture)" >/dev/null
  mv dist/packages "$kept"
fi
cp "$kept"/* "$2"
