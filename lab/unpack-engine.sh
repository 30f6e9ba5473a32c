#!/bin/bash
# Unpacks the Docker Engine of another Debian release into a folder, for lab hosts. Installs nothing and leaves apt's lists alone,
# so it checks Debian's signature and the checksum of each package itself.
#   unpack-engine.sh SUITE DIR    SUITE: trixie, sid …; DIR is created, with the folder "usr", unless it has an engine
set -euo pipefail
suite=$1 dir=$2
mirror=$(bash "$(dirname "$0")/debian-mirror.sh")
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
# runc of a newer release needs its newer C library, which also works for this machine's programs. docker-init is in tini or
# tini-static, depending on the release.
packages=(docker.io containerd runc libc6 tini tini-static)
arch=$(dpkg --print-architecture)

mkdir -p "${dir%/*}"
# Two labs may ask at once, and a folder must not be replaced while a host has it mounted.
exec 9>"$dir.lock"
flock 9
if [ -x "$dir/usr/sbin/dockerd" ]; then exec cat "$dir/packages"; fi
work=$(mktemp -d "$dir.XXXXXX")
trap 'rm -rf "$work"' EXIT
fail() { echo "unpack-engine: $*" >&2; exit 1; }
# get PATH FILE SHA256    downloads PATH from the mirror; with an empty SHA256, the caller checks the file
get() {
  rm -f "$2"
  # apt's own downloader, because it knows apt's proxies, logins and certificates
  /usr/lib/apt/apt-helper -qq -o APT::Sandbox::User="$(id -un)" download-file "$mirror/$1" "$2" >&2 || fail "$mirror/$1 cannot be fetched"
  [ -z "$3" ] || echo "$3  $2" | sha256sum --check --status || fail "$mirror/$1 is not what the index of $suite says"
}

get "dists/$suite/InRelease" "$work/InRelease" ""
gpgv --quiet --keyring "$keyring" --output "$work/Release" "$work/InRelease" 2>"$work/gpgv" ||
  fail "the signature of $suite is not one of $keyring: $(tail -n 1 "$work/gpgv")"
index=main/binary-$arch/Packages.gz
sum=$(awk -v name="$index" '/^[A-Z]/ { in_sums = $1 == "SHA256:" } in_sums && $3 == name { print $1; exit }' "$work/Release")
[ -n "$sum" ] || fail "$suite has no $index"
get "dists/$suite/$index" "$work/Packages.gz" "$sum"

# one line for each package: "PACKAGE VERSION FILE SHA256"
gzip -dc "$work/Packages.gz" | awk -v names="${packages[*]}" '
  BEGIN { RS = ""; FS = "\n"; split(names, list, " "); for (i in list) wanted[list[i]] }
  { split("", field); for (i = 1; i <= NF; i++) { at = index($i, ": "); field[substr($i, 1, at - 1)] = substr($i, at + 2) } }
  field["Package"] in wanted { print field["Package"], field["Version"], field["Filename"], field["SHA256"] }' >"$work/packages"
for package in docker.io containerd runc libc6; do
  grep -q "^$package " "$work/packages" || fail "$suite has no $package for $arch"
done
mkdir "$work/root"
while read -r package version file sum; do
  get "$file" "$work/package.deb" "$sum"
  dpkg-deb -x "$work/package.deb" "$work/root"
  echo "$package $version"
done <"$work/packages" >"$work/root/packages"
[ -x "$work/root/usr/sbin/dockerd" ] || fail "docker.io of $suite has no /usr/sbin/dockerd"
chmod 755 "$work/root"
rm -rf "$dir"
mv "$work/root" "$dir"
cat "$dir/packages"
