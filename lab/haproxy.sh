#!/bin/bash
# Runs the HAProxy that scripts/deps.sh has unpacked, with the libraries of its own Debian release.
# Its master starts argv[0] again at each reload, so that names this script.
own=$(realpath "$0")
root=${own%/*/*}/.build/tools/haproxy
loader=("$root"/usr/lib/*-linux-*/ld-linux-*)
exec "${loader[0]}" --library-path "${loader[0]%/*}" --argv0 "$own" "$root/usr/sbin/haproxy" "$@"
