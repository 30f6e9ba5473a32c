#!/bin/bash
# Builds the packages of a release in dist/packages: for each architecture a .deb, a .rpm and a .tar.gz with install.sh. Each
# contains Node.js, so the machine needs neither Node.js nor a compiler.
#   package.sh [--quick] [--into FOLDER] [amd64|arm64]...    default: both; --quick: no .rpm, little compression
#                                                            --into: adds them to FOLDER, and leaves dist/packages alone
set -eu
level=6
if [ "${1-}" = --quick ]; then
  shift
  level=1
fi
into=
if [ "${1-}" = --into ]; then
  into=$(realpath -m "${2:?--into needs a folder}")
  shift 2
fi
cd "$(dirname "$0")/.."
out=${into:-$PWD/dist/packages}

fail() {
  echo "package: $1" >&2
  exit 1
}
for program in dpkg-deb $([ $level = 1 ] || echo rpmbuild); do
  command -v $program >/dev/null || fail "$program is missing: \"scripts/deps.sh --package\" installs it on Debian"
done
[ -f dist/swarmd.mjs ] || fail "dist/ is empty: run \"make package\", which builds it first"
built() { node -p "$(sed -n '2{p;q}' dist/swarmd.mjs) SWARMCTL_BUILD.$1"; }
version=$(built packageVersion)
# No file in a package is newer than the commit, so that two builds give the same bytes.
SOURCE_DATE_EPOCH=$(built 'time || Math.floor(Date.now() / 1000)')
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022

build() {
  local arch=$1 node name stage
  node=$(scripts/fetch-node.sh "$arch")
  name=swarmctl-$version-linux-$arch
  stage=$work/$name

  mkdir -p "$stage/dist" "$stage/scripts"
  # With both addons, "swarmctl cluster" can install on hosts of the other architecture.
  cp dist/*.mjs dist/*.cjs dist/*.txt dist/*.cdx.json dist/*.node "$stage/dist"
  cp "$node/bin/node" "$stage/dist/node"
  cp "$node/LICENSE" "$stage/dist/node.LICENSE"
  cp dist/package-with-node.txt "$stage/dist/package.cdx.json"
  cp -r packaging "$stage/packaging"
  cp scripts/{install,uninstall,pack}.sh "$stage/scripts"
  cp -r LICENSE README.md CHANGELOG.md docs compose-examples "$stage"
  for script in install uninstall; do
    printf '#!/bin/sh\nexec "$(dirname "$0")/scripts/%s.sh"\n' $script >"$stage/$script.sh"
    chmod 755 "$stage/$script.sh"
  done
  tar -C "$work" --owner=0 --group=0 --sort=name --mtime="@$SOURCE_DATE_EPOCH" -cf - "$name" | gzip -$level >"$out/$name.tar.gz"

  "$stage/scripts/pack.sh" "$arch" "$version" $level "$out" $([ $level = 1 ] || echo --rpm)
}

[ -n "$into" ] || rm -rf "$out"
mkdir -p "$out"
[ $# -gt 0 ] || set -- amd64 arm64
for arch; do build "$arch"; done
ls -lh "$out" | awk 'NR > 1 { print $5, $9 }'
