#!/bin/bash
# Copies the packages of a released commit for this machine's architecture into FOLDER. They are made with that commit's own scripts, which
# takes half a minute, so they stay beside its programs.
#   released-packages.sh COMMIT FOLDER
set -euo pipefail
cd "$(dirname "$0")/../.."
release=$(test/support/released-build.sh "$1")
mkdir -p .build/tools/node "$2"
exec 9>"$release/packages.lock"
flock 9

if [ ! -d "$release/packages" ]; then
  ln -sfn tools/node "$release/.build/node" # where older commits keep it
  "$release/scripts/package.sh" "$(dpkg --print-architecture)" >/dev/null
  mv "$release/dist/packages" "$release/packages"
fi
cp "$release/packages"/* "$2"
