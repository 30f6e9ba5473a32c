#!/bin/bash
# Makes the packages of a released commit for this machine's architecture, with that commit's own scripts and a lower version.
#   released-packages.sh COMMIT FOLDER
set -euo pipefail
cd "$(dirname "$0")/../.."
mkdir -p .build/tools/node "$2"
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
cp dist/packages/* "$2"
