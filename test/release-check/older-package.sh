#!/bin/bash
# Makes the .deb of a commit that has no packaging: the package in dist/packages with the programs of that commit, and a lower version.
#   older-package.sh COMMIT OUTPUT
set -euo pipefail
cd "$(dirname "$0")/../.."
release=$(test/support/released-build.sh "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

dpkg-deb --raw-extract dist/packages/swarmctl_*"$(dpkg --print-architecture)".deb "$work/tree"
lib=$work/tree/usr/libexec/swarmctl
for program in swarmctl swarmd swarmd-net; do
  { head -n 1 "$lib/$program.mjs" && tail -n +2 "$release/dist/$program.mjs"; } >"$work/program"
  cat "$work/program" >"$lib/$program.mjs"
done
cp "$release"/dist/*.node "$lib"
# The launcher can only run a program of its own build.
rm "$lib/swarmctl-launcher.cjs"
ln -sf ../libexec/swarmctl/swarmctl.mjs "$work/tree/usr/bin/swarmctl"
sed -i 's/^Version: .*/&~older/' "$work/tree/DEBIAN/control"
dpkg-deb --root-owner-group -Zgzip -z1 --build "$work/tree" "$2" >/dev/null
