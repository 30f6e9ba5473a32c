#!/bin/bash
# Builds a released commit with its own lock file, unless .build/tools has it already, and prints its folder. The programs are in dist/.
#   released-build.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
commit=$(git rev-parse --verify "$1^{commit}")
mkdir -p .build/tools/releases
kept=$PWD/.build/tools/releases/${commit:0:12}
exec 9>"$kept.lock"
flock 9

if [ ! -d "$kept" ]; then
  rm -rf "$kept.new"
  mkdir "$kept.new"
  git archive "$commit" | tar -x -C "$kept.new"
  (cd "$kept.new" && npm ci --include=dev --ignore-scripts --no-audit --no-fund && node scripts/bundle.mjs && rm -r node_modules) >&2
  # Its `cluster upgrade` and its packaging look for Node.js there, and a lab cannot reach npm.
  mkdir -p "$kept.new/.build"
  ln -s ../../.. "$kept.new/.build/tools"
  mv "$kept.new" "$kept"
fi
echo "$kept"
