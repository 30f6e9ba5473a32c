#!/bin/bash
# Builds the packages of a release in dist/packages: for each architecture a .deb, a .rpm and a .tar.gz with install.sh. Each
# contains Node.js, so the machine needs neither Node.js nor a compiler.
#   package.sh [--quick] [amd64|arm64]...    default: both; --quick: no .rpm, little compression
set -eu
cd "$(dirname "$0")/.."
level=6
if [ "${1-}" = --quick ]; then
  shift
  level=1
fi
out=$PWD/dist/packages
declare -A addon=([amd64]=classic-level-x64.node [arm64]=classic-level-arm64.node)
declare -A rpm_arch=([amd64]=x86_64 [arm64]=aarch64)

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

# The scripts of the packages share the text of packaging/units.sh.
fill() { # TEMPLATE SIZE
  sed -e "/^@UNITS@\$/{r packaging/units.sh
d}" -e "s/@VERSION@/$version/; s/@ARCH@/$arch/; s/@SIZE@/${2:-0}/" "$1"
}

build_rpm() { # of $tree
  fill packaging/rpm/swarmctl.spec >"$work/swarmctl.spec"
  rpmbuild --quiet -bb --target "${rpm_arch[$arch]}" --define "_topdir $work/rpm" --define "_rpmdir $out" \
    --define "_rpmfilename %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm" --define "_binary_payload w6.gzdio" \
    --define "use_source_date_epoch_as_buildtime 1" --define "clamp_mtime_to_source_date_epoch 1" \
    --define "_buildhost localhost" --define "tree $tree" "$work/swarmctl.spec"
}

build() {
  local arch=$1 node name stage tree doc
  node=$(scripts/fetch-node.sh "$arch")
  name=swarmctl-$version-linux-$arch
  stage=$work/$name
  tree=$work/tree-$arch

  mkdir -p "$stage/dist" "$stage/scripts"
  cp dist/*.mjs dist/*.cjs dist/*.LEGAL.txt "dist/${addon[$arch]}" "$stage/dist"
  cp "$node/bin/node" "$stage/dist/node"
  cp "$node/LICENSE" "$stage/dist/node.LICENSE"
  cp -r packaging "$stage/packaging"
  cp scripts/{install,uninstall}.sh scripts/man-page.mjs "$stage/scripts"
  cp -r LICENSE README.md CHANGELOG.md docs compose-examples "$stage"
  for script in install uninstall; do
    printf '#!/bin/sh\nexec "$(dirname "$0")/scripts/%s.sh"\n' $script >"$stage/$script.sh"
    chmod 755 "$stage/$script.sh"
  done
  tar -C "$work" --owner=0 --group=0 --sort=name --mtime="@$SOURCE_DATE_EPOCH" -cf - "$name" | gzip -$level >"$out/$name.tar.gz"

  DESTDIR=$tree PREFIX=/usr UNITS=/usr/lib/systemd/system "$stage/scripts/install.sh" >/dev/null
  rm "$tree/usr/lib/swarmctl/manifest" # dpkg and rpm know what is theirs
  gzip -9n "$tree"/usr/share/man/man*/*
  install -D -m 644 packaging/default "$tree/etc/default/swarmd"
  doc=$tree/usr/share/doc/swarmctl
  mkdir -p "$doc"
  cp -r docs compose-examples README.md "$doc"
  cp "$node/LICENSE" "$doc/node.LICENSE"
  cp LICENSE "$doc/copyright"
  gzip -9nc CHANGELOG.md >"$doc/changelog.gz"

  [ $level = 1 ] || build_rpm

  mkdir "$tree/DEBIAN" # and where Debian's zsh looks
  mv "$tree/usr/share/zsh/site-functions" "$tree/usr/share/zsh/vendor-completions"
  fill packaging/debian/control "$(du -sk --exclude=DEBIAN "$tree" | cut -f1)" >"$tree/DEBIAN/control"
  echo /etc/default/swarmd >"$tree/DEBIAN/conffiles"
  for script in postinst prerm postrm; do
    fill packaging/debian/$script >"$tree/DEBIAN/$script"
    chmod 755 "$tree/DEBIAN/$script"
  done
  # gzip: Debian 11 reads no zstd, and xz takes a minute
  dpkg-deb --root-owner-group -Zgzip -z$level --build "$tree" "$out/swarmctl_${version}_$arch.deb" >/dev/null
}

rm -rf "$out"
mkdir -p "$out"
[ $# -gt 0 ] || set -- amd64 arm64
for arch; do build "$arch"; done
ls -lh "$out" | awk 'NR > 1 { print $5, $9 }'
