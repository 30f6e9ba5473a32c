#!/bin/bash
# Lists and installs the programs that this project needs and this machine lacks. Never removes, replaces or upgrades a package,
# and never changes an existing Docker Engine.
# Before it installs anything, it says all that it cannot provide.
#   deps.sh [--no-npm] [--lab] [--node-only | --package | --bench | --tests | --soak | --release-check]
#   deps.sh --rights                             only says why this user cannot start a lab here, and fails then
#                                                --lab: a lab starts next, so its rights are needed too
#                                                --no-npm: leaves node_modules to another run of this script
#                                                --node-only: what building needs, without the lab's programs
#                                                --package: what "make package" needs, without the lab's programs
#                                                --bench: also what only the bench needs
#                                                --tests: also what only the tests need; both fetch the packages' Node.js
#                                                --soak: that, and what only the soak tests need
#                                                --release-check: that, and what the tests of packages need
set -eu
cd "$(dirname "$0")/.."
export PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
# for busybox, if Debian's package busybox-static conflicts with an installed one
tools=.build/tools/bin
# redis and postgres for the lab's images: only unpacked, because Debian starts installed servers
servers=.build/tools/servers
# sshd: only unpacked, for the same reason
openssh=.build/tools/openssh
# named, nsupdate and dig: only unpacked, for the same reason
bind=.build/tools/bind
# RabbitMQ and Erlang, for an image of the soak: only unpacked, for the same reason
rabbitmq=.build/tools/rabbitmq
# HAProxy of the proxy's branch, with its libraries, from a later Debian: trixie has 3.0 and no backport, and sid moves on before forky
haproxy=.build/tools/haproxy
haproxy_branch=3.2
haproxy_suite=forky
# servers that need only the libraries of every Debian, each unpacked into .build/tools/PROGRAM: pairs of a program and its package
plain_servers=()
# programs from conda-forge, each in a folder of its own, and their names with versions
conda=.build/tools/conda
conda_programs=()
no_npm=
if [ "${1-}" = --no-npm ]; then
  no_npm=1
  shift
fi
for_lab=
if [ "${1-}" = --lab ]; then
  for_lab=1
  shift
fi
soak=
release_check=
if [ "${1-}" = --release-check ]; then release_check=1; fi
if [ "${1-}" = --soak ] || [ -n "$release_check" ]; then
  soak=1
  set -- --tests
fi

say() { echo "deps: $*"; }
fail() {
  echo "deps: $1" >&2
  shift
  for line in "$@"; do echo "      $line" >&2; done
  exit 1
}
have() { command -v "$1" >/dev/null 2>&1; }

# What this script cannot provide, each with the way to get it
lacks=()
refuse_lacks() { [ ${#lacks[@]} = 0 ] || fail "nothing was installed, because this machine lacks:" "${lacks[@]/#/- }"; }

# lab/preflight.ts checks the rest, but needs the build and the lab's programs.
check_rights() {
  if [ "$(uname -s)" != Linux ]; then
    lacks+=("Linux, because this is $(uname -s): use a Linux machine or virtual machine")
  elif [ "$(id -u)" != 0 ]; then
    lacks+=("root, for network namespaces and engines: run it again with sudo")
  elif grep -qsE '^ *0 +[0-9]+ +1$' /proc/self/uid_map; then
    lacks+=("the machine's own root, because this is a user namespace: run it with sudo, or in a virtual machine")
  # Bits 12 and 21 are CAP_NET_ADMIN and CAP_SYS_ADMIN.
  elif (((0x$(sed -n 's/^CapEff:\s*//p' /proc/self/status) & 0x201000) != 0x201000)) ||
    ! unshare --net --mount true 2>/dev/null; then
    lacks+=("the right to make namespaces (CAP_SYS_ADMIN, CAP_NET_ADMIN): use a virtual machine, or a container with --privileged")
  fi
}
if [ "${1-}" = --rights ]; then
  check_rights
  [ ${#lacks[@]} != 0 ] || exit 0
  printf '  it needs %s\n' "${lacks[@]}"
  exit 1
fi
[ -z "$for_lab" ] || check_rights

# Node

if ! have node; then
  lacks+=("Node.js 20.19 or newer in PATH: see https://nodejs.org/en/download")
elif ! node -e 'const [a,b]=process.versions.node.split(".").map(Number); process.exit(a>20||a===20&&b>=19?0:1)'; then
  lacks+=("Node.js 20.19 or newer, because this is $(node --version): see https://nodejs.org/en/download")
elif ! have npm; then
  lacks+=("npm in PATH: it comes with Node.js; on Debian: apt-get install npm")
fi

work=
npm_pid=
node_pid=
haproxy_pid=
# npm is never left running, so that a second attempt does not meet the first.
trap 'rm -rf "$work"; wait' EXIT
await_npm() { [ -z "$npm_pid" ] || wait "$npm_pid" || fail "npm could not install the packages of package-lock.json" "see above; then run this again"; }

start_npm() {
  # npm writes this file at the end of an installation.
  if [ -n "$no_npm" ] || [ node_modules/.package-lock.json -nt package-lock.json ]; then return; fi
  say "installing the npm packages of package-lock.json into node_modules (npm ci)"
  # Beside apt, because each of them uses one core. This project's script would bundle the programs, which the build does.
  { npm ci --no-audit --no-fund --ignore-scripts && touch node_modules/.package-lock.json; } &
  npm_pid=$!
}
if [ "${1-}" = --node-only ]; then
  refuse_lacks
  start_npm
  await_npm
  exit 0
fi

# The lab's programs

if [ "$(uname -s)" != Linux ]; then
  [ -n "$for_lab" ] || check_rights
  refuse_lacks
fi

static_busybox() {
  local file
  for file in "$tools/busybox" "$(command -v busybox || :)"; do
    if [ -x "$file" ] && ! ldd "$file" >/dev/null 2>&1; then return 0; fi
  done
  return 1
}

packages=()
unpack_servers=
unpack_busybox=
unpack_openssh=
unpack_bind=
unpack_rabbitmq=
unpack_haproxy=
# test/programs.test.ts compares these with what is started
need() { have "$1" || packages+=("$2"); }
need_unpacked() { compgen -G ".build/tools/$1/usr/*bin/$1" >/dev/null || plain_servers+=("$1:$2"); }
from_conda() { compgen -G "$conda/$1/conda-meta/$1-$2-*.json" >/dev/null || conda_programs+=("$1:$2:$3"); }

package_programs() {
  need openssl openssl
  need rpmbuild rpm
}

lab_programs() {
  need ip iproute2
  need nft nftables
  need iptables iptables
  need ip6tables iptables
  need iptables-save iptables
  need bridge iproute2
  need ss iproute2
  need tc iproute2
  need conntrack conntrack
  need wireguard-go wireguard-go # encrypted networks, where the kernel has no WireGuard
  need nsenter util-linux
  need mount mount
  need hostname hostname
  need tar tar
  need curl curl
  need rsync rsync
  if [ "${1-}" = --bench ] || [ "${1-}" = --tests ]; then
    need git git
    need iperf3 iperf3
    need ssh openssh-client
    need ssh-keygen openssh-client
    have sshd || [ -x $openssh/usr/sbin/sshd ] || unpack_openssh=1
    have docker-registry || need_unpacked docker-registry docker-registry
    have nginx || need_unpacked nginx nginx
    [ -x $haproxy/usr/sbin/haproxy ] || unpack_haproxy=1
    need gpgv gpgv # lab/unpack-release.sh
    from_conda caddy 2.11.2 "tests and bench leave out the proxy of the last release"
  fi
  if [ -n "$release_check" ]; then
    need mmdebstrap mmdebstrap # a machine made anew: test/release-check/fresh-machine.test.ts
    need qemu-system-x86_64 qemu-system-x86 # a machine with its own kernel: test/release-check/booted.test.ts
    need rpmlint rpmlint
  fi
  if [ -n "$soak" ]; then
    need mke2fs e2fsprogs
    need systemd-analyze systemd # without systemd-sysv, it does not become the machine's init
    from_conda docker-buildx 0.34.1 "the test of BuildKit's features is skipped"
    from_conda traefik 3.7.1 "the comparison with a running Traefik is skipped"
    from_conda prometheus 2.34.0 "the tests with a running Prometheus are skipped"
    from_conda ntfy 2.21.0 "the test of notifications with a real ntfy server is skipped"
    have prometheus-alertmanager || need_unpacked prometheus-alertmanager prometheus-alertmanager
    from_conda oauth2-proxy 7.15.1 "the test of forward auth with a real server is skipped"
    from_conda restic 0.18.1 "backups are tested only with Debian's restic"
    from_conda seaweedfs 4.18 "the tests with an S3 server are skipped"
    from_conda postgresql 17.10 "the major upgrade of PostgreSQL on a copy is skipped"
    have age || need_unpacked age age
    from_conda go-sops 3.13.1 "the test of secrets with SOPS is skipped"
    [ -x $bind/usr/sbin/named ] || unpack_bind=1
    [ -d $rabbitmq/usr/lib/rabbitmq ] || unpack_rabbitmq=1
    have rclone || need_unpacked rclone rclone # an append-only store
    have etcd || need_unpacked etcd etcd-server
    have etcdctl || need_unpacked etcdctl etcd-client
  fi
  if [ "${1-}" = --bench ]; then
    need dnsperf dnsperf
    need h2load nghttp2-client
    need socat socat
    need wrk wrk
    from_conda traefik 3.7.1 "the bench leaves out the comparison with Traefik"
    have etcd || need_unpacked etcd etcd-server
    have nomad || from_conda nomad 1.11.3 "the bench leaves out the comparison with Nomad"
  fi
  if [ "${1-}" = --tests ]; then
    need getfacl acl
    need getfattr attr
    need gtlsclient ngtcp2-client # a client of HTTP/3
    need luacheck lua-check
    need mkfs.btrfs btrfs-progs
    need mkfs.xfs xfsprogs
    need pgrep procps
    need ping iputils-ping
    need pkill procps
    need python3 python3
    need restic restic
    need rpm rpm
    need setfacl acl
    need setfattr attr
    need socat socat
    need sysctl procps
    need tcpdump tcpdump
    from_conda docker-compose 5.5.1 "the tests with Docker Compose are skipped"
    have promtool || need_unpacked promtool promtool
    have pebble || need_unpacked pebble pebble # an ACME server for tests
  fi
  if ! have dockerd; then
    packages+=(docker.io)
  elif ! have docker; then
    packages+=(docker-cli) # Debian 13 has the client apart
  fi
  if [ "${1-}" = --tests ] && ! have chromium-headless-shell && ! have chromium && ! have chromium-browser && ! have google-chrome; then
    packages+=(chromium-headless-shell)
  fi
  if [ "${1-}" = --tests ] && ! python3 -c 'import docker' 2>/dev/null; then
    packages+=(python3-docker)
  fi
  if [ -n "$soak" ] && ! compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null; then
    packages+=(libfaketime)
  fi
  if [ ! -x $servers/usr/bin/redis-check-rdb ] || ! compgen -G "$servers/usr/lib/postgresql/*/bin/postgres" >/dev/null; then
    unpack_servers=1
  fi
  if ! static_busybox; then
    # busybox-static conflicts with busybox, and this script never removes a package.
    if dpkg-query -W -f '${Status}' busybox 2>/dev/null | grep -q ' installed$'; then unpack_busybox=1; else packages+=(busybox-static); fi
  fi
}

case ${1-} in
--package) package_programs ;;
--tests) package_programs && lab_programs "$@" ;;
*) lab_programs "$@" ;;
esac

missing=$(printf '%s\n' "${packages[@]}" | sort -u | xargs)
unpacked=$(echo ${unpack_busybox:+busybox-static} ${unpack_servers:+redis postgresql} ${unpack_openssh:+openssh-server} ${unpack_bind:+bind9} ${unpack_rabbitmq:+rabbitmq-server} ${unpack_haproxy:+haproxy} "${plain_servers[@]#*:}")
if [ -n "$missing$unpacked" ] && ! have apt-get; then
  lacks+=("apt-get: install these with this machine's package manager (Debian's names): $missing $unpacked")
elif [ -n "$missing" ] && { [ ${#lacks[@]} != 0 ] || [ "$(id -u)" != 0 ]; }; then
  lacks+=("these Debian packages, which the same command installs as root: $missing")
fi
refuse_lacks
start_npm

if [ -z "${SWARMCTL_NODE-}" ] && { [ "${1-}" = --tests ] || [ "${1-}" = --bench ]; }; then
  scripts/fetch-node.sh >/dev/null &
  node_pid=$!
fi

if [ ${#packages[@]} -gt 0 ]; then
  apt_flags=(--no-remove --no-upgrade --no-install-recommends)
  plan() { LC_ALL=C apt-get install -s "${apt_flags[@]}" "${packages[@]}" 2>&1; }
  if ! planned=$(plan); then
    say "fetching the package lists (apt-get update)"
    apt-get update -qq || :
    # Debian 11 and Ubuntu have only the whole browser, which needs sixty packages more
    apt-cache show chromium-headless-shell >/dev/null 2>&1 || packages=("${packages[@]/#chromium-headless-shell/chromium}")
    planned=$(plan) || fail "apt-get cannot install ${packages[*]} without removing or replacing other packages:" \
      "$(grep -E '^(E:| )' <<<"$planned" | head -n 10)" "install what is missing by hand, then run this again"
  fi
  if grep -q '^Remv ' <<<"$planned" || grep -qE '^Inst [^ ]+ \[' <<<"$planned"; then
    fail "installing ${packages[*]} would remove or replace packages, which this never does:" \
      "$(grep -E '^Remv |^Inst [^ ]+ \[' <<<"$planned" | head -n 10)" "install what is missing by hand, then run this again"
  fi
  say "installing these Debian packages (nothing is removed or upgraded):"
  sed -nE 's/^Inst ([^ ]+) \(([^ ]+).*/  \1 \2/p' <<<"$planned"
  if printf '%s\n' "${packages[@]}" | grep -qx docker.io && [ -d /run/systemd/system ]; then
    say "docker.io starts a Docker Engine of this machine's own, which is not used here;"
    say "to have it off: systemctl disable --now docker.service docker.socket"
  fi
  install() { DEBIAN_FRONTEND=noninteractive apt-get install -y -q "${apt_flags[@]}" "${packages[@]}"; }
  # With an old package list, apt requests files that the mirror has replaced.
  install || { apt-get update -qq && install; } ||
    fail "apt-get could not install ${packages[*]}" "see above; then run this again"
fi

if [ -n "$unpack_haproxy" ]; then
  say "unpacking haproxy of Debian $haproxy_suite into $haproxy (nothing is installed, and no server starts)"
  # Beside the other downloads, because it does not use apt's lists.
  lab/unpack-release.sh $haproxy_suite "$PWD/$haproxy" usr/sbin/haproxy haproxy libc6 libcrypt1 libgcc-s1 libjemalloc2 liblua5.4-0 \
    'libopentracing-c-wrapper0t64?' 'libopentracing1?' libpcre2-8-0 libssl3t64 libstdc++6 libzstd1 zlib1g >/dev/null &
  haproxy_pid=$!
fi

# Downloads the .deb files of packages into a new $work
fetch() {
  rm -rf "$work"
  work=$(mktemp -d)
  chown _apt "$work" 2>/dev/null || : # apt fetches as that user
  (cd "$work" && apt-get download -q "$@")
}

if [ -n "$unpack_busybox" ]; then
  say "unpacking Debian's busybox-static into $tools: the busybox package that is installed excludes it, and stays"
  fetch busybox-static || { apt-get update -qq && fetch busybox-static; } || fail "busybox-static could not be fetched"
  dpkg-deb -x "$work"/busybox-static_*.deb "$work/tree"
  mkdir -p "$tools"
  install -m 755 "$(find "$work/tree" -type f -path '*bin/busybox')" "$tools/busybox"
fi

for server in "${plain_servers[@]}"; do
  folder=.build/tools/${server%:*} package=${server#*:}
  # Before Debian 13, promtool is part of the server's package.
  if [ "$package" = promtool ]; then
    apt-cache show prometheus >/dev/null 2>&1 || apt-get update -qq || :
    apt-cache show promtool 2>/dev/null | grep -q '^Filename:' || package=prometheus
  fi
  say "unpacking Debian's $package into $folder (nothing is installed, and no server starts)"
  fetch "$package" || { apt-get update -qq && fetch "$package"; } || fail "$package could not be fetched"
  dpkg-deb -x "$work"/*.deb "$work/tree"
  mkdir -p "${folder%/*}"
  rm -rf "$folder"
  mv "$work/tree" "$folder"
  chmod 755 "$folder"
done

for program in "${conda_programs[@]}"; do
  IFS=: read -r name version otherwise <<<"$program"
  if ! have micromamba; then
    say "$name $version comes from conda-forge, and this machine has no micromamba: $otherwise"
    continue
  fi
  say "installing $name $version from conda-forge into $conda/$name"
  rm -rf "${conda:?}/$name"
  micromamba create -q -y -p "$PWD/$conda/$name" --override-channels -c conda-forge "$name==$version" || {
    rm -rf "${conda:?}/$name"
    say "micromamba could not install $name $version: $otherwise"
  }
done

# unpack_with_libraries FOLDER PACKAGE...: also unpacks the libraries that the packages need and this machine lacks
unpack_with_libraries() {
  local folder=$1 package
  shift
  say "unpacking Debian's $* into $folder, for the tests (nothing is installed, and no server starts)"
  fetch_all() {
    local missing
    missing=$(LC_ALL=C apt-get install -s --no-install-recommends "$@" 2>/dev/null |
      sed -nE 's/^Inst (lib[^ ]+) \(.*/\1/p') || :
    # shellcheck disable=SC2086 # one word each
    fetch "$@" $missing
  }
  fetch_all "$@" || { apt-get update -qq && fetch_all "$@"; } || fail "$* could not be fetched"
  for package in "$work"/*.deb; do dpkg-deb -x "$package" "$work/tree"; done
  mkdir -p "${folder%/*}"
  rm -rf "$folder"
  mv "$work/tree" "$folder"
  chmod 755 "$folder"
}

[ -z "$unpack_openssh" ] || unpack_with_libraries $openssh openssh-server
[ -z "$unpack_bind" ] || unpack_with_libraries $bind bind9 bind9-dnsutils bind9-libs
[ -z "$unpack_rabbitmq" ] || unpack_with_libraries $rabbitmq rabbitmq-server \
  erlang-{asn1,base,crypto,eldap,inets,mnesia,os-mon,parsetools,public-key,runtime-tools,ssl,syntax-tools,tools,xmerl}

if [ -n "$unpack_servers" ]; then
  # Also downloads the libraries that the servers need and this machine lacks, except for parts that the images omit.
  fetch_servers() {
    local server client missing
    server=$(apt-cache depends postgresql 2>/dev/null | sed -nE 's/.*Depends: (postgresql-[0-9]+)$/\1/p' | head -n 1)
    [ -n "$server" ] || return 1
    client=${server/postgresql-/postgresql-client-}
    missing=$(LC_ALL=C apt-get install -s --no-install-recommends redis-tools "$server" 2>/dev/null |
      sed -nE 's/^Inst (lib[^ ]+) \(.*/\1/p' | grep -vE -- '-perl$|^lib(perl|gdbm|llvm|z3|c-l10n)') || :
    # shellcheck disable=SC2086 # one word each
    fetch redis-tools "$server" "$client" $missing
  }
  say "unpacking Debian's redis and postgresql into $servers, for the images of the voting app (nothing is installed)"
  fetch_servers || { apt-get update -qq && fetch_servers; } || fail "redis-tools and postgresql could not be fetched"
  for package in "$work"/*.deb; do dpkg-deb -x "$package" "$work/tree"; done
  mkdir -p "${servers%/*}"
  rm -rf "$servers"
  mv "$work/tree" "$servers"
  chmod 755 "$servers"
fi

[ -z "$haproxy_pid" ] || wait "$haproxy_pid" || fail "haproxy of Debian $haproxy_suite could not be fetched" "see above; then run this again"
if [ "${1-}" = --tests ] || [ "${1-}" = --bench ]; then
  version=$(sed -n 's/^haproxy //p' $haproxy/packages)
  [[ $version = "$haproxy_branch".* ]] || fail "$haproxy has HAProxy $version, but the proxy runs the branch $haproxy_branch" \
    "set haproxy_suite in scripts/deps.sh to a suite of Debian that has it, remove that folder, and run this again"
  lab/haproxy.sh -v >/dev/null || fail "the HAProxy in $haproxy does not start" \
    "add the package of a missing library to scripts/deps.sh, remove that folder, and run this again"
fi

await_npm
[ -z "$node_pid" ] || wait "$node_pid" || fail "the Node.js of the packages could not be fetched" "see above; then run this again"
