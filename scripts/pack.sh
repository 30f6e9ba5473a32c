#!/bin/bash
# Makes the .deb, and on request the .rpm, of the unpacked release archive in which it lies. package.sh runs it, and so do the hosts to
# which "swarmctl cluster" uploads its programs; those get no documents.
#   pack.sh amd64|arm64 VERSION LEVEL FOLDER [--rpm]    LEVEL is gzip's, and 0 is no compression
set -eu
cd "$(dirname "$0")/.."
arch=$1 version=$2 level=$3 out=$4
declare -A rpm_arch=([amd64]=x86_64 [arm64]=aarch64)
work=$(mktemp -d "$PWD/pack.XXXXXX")
trap 'rm -rf "$work"' EXIT
umask 022
tree=$work/tree

# The scripts of the packages share the text of packaging/units.sh.
fill() { # TEMPLATE SIZE
  sed -e "/^@UNITS@\$/{r packaging/units.sh
d}" -e "s/@VERSION@/$version/; s/@ARCH@/$arch/; s/@SIZE@/${2:-0}/" "$1"
}

DESTDIR=$tree PREFIX=/usr UNITS=/usr/lib/systemd/system scripts/install.sh >/dev/null
rm "$tree/usr/lib/swarmctl/manifest" # dpkg and rpm know what is theirs
gzip -9n "$tree"/usr/share/man/man*/*
install -D -m 644 packaging/default "$tree/etc/default/swarmd"
doc=$tree/usr/share/doc/swarmctl
mkdir -p "$doc"
cp dist/node.LICENSE "$doc/node.LICENSE"
cp LICENSE "$doc/copyright"
if [ -d docs ]; then
  cp -r docs compose-examples README.md "$doc"
  gzip -9nc CHANGELOG.md >"$doc/changelog.gz"
fi

if [ "${5-}" = --rpm ]; then
  fill packaging/rpm/swarmctl.spec >"$work/swarmctl.spec"
  rpmbuild --quiet -bb --target "${rpm_arch[$arch]}" --define "_topdir $work/rpm" --define "_rpmdir $out" \
    --define "_rpmfilename %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm" --define "_binary_payload w6.gzdio" \
    --define "use_source_date_epoch_as_buildtime 1" --define "clamp_mtime_to_source_date_epoch 1" \
    --define "_buildhost localhost" --define "tree $tree" "$work/swarmctl.spec"
fi

mkdir "$tree/DEBIAN" # and where Debian's zsh looks
mv "$tree/usr/share/zsh/site-functions" "$tree/usr/share/zsh/vendor-completions"
fill packaging/debian/control "$(du -sk --exclude=DEBIAN "$tree" | cut -f1)" >"$tree/DEBIAN/control"
printf '%s\n' /etc/default/swarmd /etc/needrestart/conf.d/swarmctl.conf >"$tree/DEBIAN/conffiles"
for script in preinst postinst prerm postrm; do
  fill packaging/debian/$script >"$tree/DEBIAN/$script"
  chmod 755 "$tree/DEBIAN/$script"
done
# gzip: Debian 11 reads no zstd, and xz takes a minute
dpkg-deb --root-owner-group -Zgzip -z"$level" --build "$tree" "$out/swarmctl_${version}_$arch.deb" >/dev/null
