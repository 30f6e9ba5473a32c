#!/bin/bash
# What an administrator does with the packages that lie beside this script, on a Debian without Node.js. Prints "fact: …" after
# what went well, and ends at the first thing that did not. older.deb is the package that is upgraded from.
#   package-machine.sh [--bare] PACKAGE...    deb, archive, rpm, released (upgrades from the packages in released/); --bare: apt installs what the packages need
set -eEuo pipefail
export DEBIAN_FRONTEND=noninteractive
cd "$(dirname "$0")"
trap 'failed="line $LINENO: $BASH_COMMAND"; tail -n 20 /var/log/{swarmd,dockerd}.log /run/swarmd/net/*.log missed >&2 || :; echo "$failed" >&2' ERR

fact() { echo "fact: $*"; }
wait_for() {
  for _ in $(seq 600); do
    if "$@" >/dev/null 2>&1; then return 0; fi
    sleep 0.2
  done
  "$@"
}
[ -z "$(command -v node || :)" ]

# The engine gets a network of its own: its firewall rules must not reach the machine that runs this.
if [ "${1-}" = --bare ]; then
  shift
  apt-get update -qq
  needed=(docker.io busybox-static curl)
  [[ $* != *rpm* ]] || needed+=(rpm)
  apt-get install -y -q --no-install-recommends ./older.deb "${needed[@]}" >/dev/null
  fact 'apt installs the package and what it needs'
  dpkg --purge swarmctl >/dev/null
fi
[ -n "${PACKAGES_INSIDE-}" ] || exec env PACKAGES_INSIDE=1 unshare --net "$PWD/$(basename "$0")" "$@"

answers() { curl -fsSm 10 http://127.0.0.1:8080/ | grep -q 'Hello from a package'; }
tasks() { docker ps -q --no-trunc | sort; }
files() { find /etc /usr /var -xdev \( -path /var/lib/docker -o -path /var/lib/containerd -o -path /var/lib/dpkg -o -path /var/log \) -prune -o -print | sort; }
start_swarmd() {
  hash -r
  swarmd -H unix:///run/swarmd/swarmd.sock --log-format=text >>/var/log/swarmd.log 2>&1 &
  swarmd=$!
  wait_for swarmctl info
}
stop_swarmd() { kill "$swarmd" && wait "$swarmd" || :; }
deploy() {
  start_swarmd
  swarmctl swarm init >/dev/null
  HELLO_IMAGE=hello:1 swarmctl stack deploy -c swarmctl-*/compose-examples/hello.yml hello >/dev/null
  wait_for answers
}
leave() {
  swarmctl swarm leave --force >/dev/null
  stop_swarmd
}

# The API answers before the node has a session, in which it reports its version.
reports_its_version() {
  [ "$(swarmctl node ls --format '{{.SwarmdVersion}}')" = "$(swarmd --version)" ]
}

deb() {
  local before visitor
  files >files-before
  dpkg --install older.deb >/dev/null
  deploy
  before=$(tasks)
  touch visiting
  while [ -e visiting ]; do
    answers || date -u +'a request was lost at %T.%3N'
    sleep 0.1
  done >missed 2>&1 &
  visitor=$!
  touch /usr/libexec/swarmctl/swarmctl.cache # as a released package leaves it
  dpkg --install swarmctl_*.deb >/dev/null
  [ ! -e /usr/libexec/swarmctl/swarmctl.cache ]
  stop_swarmd
  start_swarmd
  wait_for reports_its_version
  rm visiting
  wait $visitor
  [ ! -s missed ]
  [ "$(tasks)" = "$before" ]
  fact 'an upgrade restarts no container and loses no request'

  if dpkg --remove swarmctl >/dev/null 2>refusal; then exit 1; fi
  grep -q 'swarmctl swarm leave' refusal
  fact 'a node that is in a swarm keeps its package'

  leave
  dpkg --remove swarmctl >/dev/null
  [ -e /etc/default/swarmd ]
  mkdir -p /var/cache/swarmctl
  dpkg --purge swarmctl >/dev/null
  diff files-before <(files)
  [ ! -e /var/cache/swarmctl ]
  [ ! -e /run/swarmd ]
  [ -z "$(ip netns list)" ]
  fact 'removing keeps the configuration, purging leaves nothing'
}

archive() {
  local before
  swarmctl-*/install.sh >/dev/null
  hash -r
  [ "$(command -v swarmctl)" = /usr/local/bin/swarmctl ]
  deploy
  fact 'the archive runs a stack'

  before=$(tasks)
  dpkg --install swarmctl_*.deb >/dev/null
  stop_swarmd
  start_swarmd
  [ "$(command -v swarmctl)" = /usr/bin/swarmctl ]
  [ ! -e /usr/local/lib/swarmctl ]
  wait_for answers
  [ "$(tasks)" = "$before" ]
  fact 'the .deb takes over from the archive and restarts no container'
  leave
  dpkg --purge swarmctl >/dev/null
}

rpm() {
  command rpm --install --force-debian --justdb filesystem/*.rpm
  command rpm --install --force-debian --nodeps ./*.rpm >/dev/null
  deploy
  fact 'the .rpm runs a stack'
  if command rpm --erase --force-debian --nodeps swarmctl 2>refusal; then exit 1; fi
  grep -q 'swarmctl swarm leave' refusal
  leave
  command rpm --erase --force-debian --nodeps swarmctl
  [ ! -e /usr/bin/swarmctl ]
  fact 'the .rpm is removed once the node has left'
}

# upgrade OLD NEW REMOVE    three commands
upgrade() {
  local before server
  $1 >/dev/null
  deploy
  before=$(tasks)
  $2 >/dev/null
  # The old data plane still runs, and starts its next server from the path that it knows.
  server=$(pgrep -f 'swarmd-net.mjs serve')
  kill -KILL "$server"
  wait_for has_other_server
  stop_swarmd
  start_swarmd
  wait_for answers
  [ "$(tasks)" = "$before" ]
  swarmctl service update --quiet --force "$(swarmctl service ls --quiet | head -n 1)" >/dev/null
  wait_for answers
  leave
  $3 >/dev/null
  [ -z "$(find /usr -path '*swarmctl*' -print -quit)" ]
}
has_other_server() { pgrep -f 'swarmd-net.mjs serve' | grep -qvx "$server"; }

released() {
  local rpm='command rpm --force-debian --nodeps'
  upgrade 'dpkg --install released/swarmctl_*.deb' 'dpkg --install swarmctl_*.deb' 'dpkg --purge swarmctl'
  fact 'the released .deb is upgraded'
  tar -C released -xzf released/swarmctl-*.tar.gz
  upgrade 'released/swarmctl-*/install.sh' 'swarmctl-*/install.sh' 'swarmctl-*/uninstall.sh'
  fact 'the released archive is upgraded'
  upgrade "$rpm --install released/*.rpm" "$rpm --upgrade ./*.rpm" "$rpm --erase swarmctl"
  fact 'the released .rpm is upgraded'
}

ip link set lo up
ip link add eth0 type veth peer name outside
ip link set outside up
ip addr add 10.77.250.1/24 dev eth0
ip link set eth0 up
ip route add default dev eth0
echo 'nameserver 127.0.0.1' >/etc/resolv.conf # the outer machine's name server cannot be reached from this network
dockerd --cgroup-parent=/swarmctl-packages --storage-driver=vfs >/var/log/dockerd.log 2>&1 &
wait_for docker info
mkdir -p image/www
cp "$(command -v busybox)" image/
echo 'Hello from a package' >image/www/index.html
# as the first process, httpd would not heed SIGTERM
server='["/busybox", "sh", "-c", "trap exit TERM; /busybox httpd -f -p 80 -h /www & wait"]'
tar -C image -c . | docker import -c "ENTRYPOINT $server" - hello:1 >/dev/null
tar -xzf swarmctl-*.tar.gz
for package; do "$package"; done
