#!/bin/bash
# Writes the files of an image with Debian's WordPress, Apache and MariaDB to the tar archive FILE.
set -euo pipefail
work=$1.partial-$$.tar
trap 'rm -f "$work"' EXIT
mmdebstrap --quiet --variant=essential --include=wordpress,libapache2-mod-php,php-xml,wordpress-theme-twentytwentythree,mariadb-server \
  --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/doc/*' \
  bookworm "$work" "$(bash "$(dirname "$0")/debian-mirror.sh")"
mv "$work" "$1"
