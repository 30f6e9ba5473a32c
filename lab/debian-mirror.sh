#!/bin/bash
# Prints the mirror of Debian that this machine's apt uses, or Debian's own where apt has none. MIRROR overrides both.
set -euo pipefail

# shellcheck disable=SC2016 # apt replaces the field
uris() { apt-get indextargets --format '$(REPO_URI)' "$@" 'Identifier: Packages' 2>/dev/null || :; }

mirror=${MIRROR-}
# The label leaves out security updates, backports and other makers' archives.
[ -n "$mirror" ] || mirror=$(uris 'Origin: Debian' 'Label: Debian' | sed -n 1p)
# Before the first "apt-get update" apt knows no labels.
[ -n "$mirror" ] || mirror=$(uris --no-release-info 'Component: main' | sed -nE '\#/debian(/|\.list/?)$#p' | sed -n 1p)
mirror=${mirror%/}
# Debian's cloud images name a file that lists mirrors.
case $mirror in mirror+file:*) mirror=$(awk '/^[a-z]/ { print $1; exit }' "${mirror#mirror+file:}") ;; esac
mirror=${mirror:-http://deb.debian.org/debian}
echo "${mirror%/}"
