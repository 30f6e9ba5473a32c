#!/bin/bash
# Runs at each boot of the machine of systemd.test.ts, beside the .deb. Prints "fact: …" after each step, and ends at the first failure.
set -eEuo pipefail
export DEBIAN_FRONTEND=noninteractive
cd "$(dirname "$0")"
trap 'echo "line $LINENO: $BASH_COMMAND"; journalctl -b -n 60 -o cat --no-pager; swarmctl node ps --no-trunc || :' ERR

fact() { echo "fact: $*"; }
wait_for() {
  for _ in $(seq 240); do
    if "$@" >/dev/null 2>&1; then return 0; fi
    sleep 0.5
  done
  "$@"
}
answers() { curl -fsm 5 http://localhost:8080/ | grep -q 'Hello from systemd'; }
tasks() { docker ps -q --no-trunc | sort; }
is_alone() { [ "$(pgrep -x swarmd-net | xargs -I{} sed -n 's|^0::.*/||p' /proc/{}/cgroup | sort -u)" = swarmd-net.service ]; }
tells() { [[ $(swarmctl status || :) = *"$1"* ]]; }

first_boot() {
  local before server='["/busybox", "sh", "-c", "trap exit TERM; /busybox httpd -f -p 80 -h /www & wait"]'
  mkdir -p image/www
  cp "$(command -v busybox)" image/
  echo 'Hello from systemd' >image/www/index.html
  tar -C image -c . | docker import -c "ENTRYPOINT $server" - hello:1

  SECONDS=0
  apt-get install -y -q --no-install-recommends ./swarmctl_*.deb
  swarmctl swarm init
  HELLO_IMAGE=hello:1 swarmctl stack deploy -c /usr/share/doc/swarmctl/compose-examples/hello.yml hello
  wait_for answers
  echo "time: $SECONDS s from apt to the first answer"
  systemctl is-active swarmd-net.service
  fact 'the commands of the README work one right after the other'

  before=$(tasks)
  dpkg --install swarmctl_*.deb
  swarmctl version
  systemctl restart swarmd-net.service
  systemctl kill --signal=KILL swarmd.service swarmd-net.service
  answers
  wait_for swarmctl node ls
  [ "$(tasks)" = "$before" ]
  fact 'an upgrade, a restart and SIGKILL of the units restart no container'

  systemctl stop swarmd-net.service
  wait_for pgrep -x swarmd-net
  systemctl start swarmd-net.service
  wait_for is_alone
  [[ $(journalctl -u swarmd-net) != *'another swarmd-net runs'* ]]
  fact 'after a stop, only systemd starts swarmd-net'

  systemctl stop swarmd.service swarmd-net.service swarmd-net-plugin.socket
  swarmd-net start &
  wait_for pgrep -f 'swarmd-net.mjs serve'
  systemctl start swarmd.service swarmd-net.service
  wait_for is_alone
  [ "$(tasks)" = "$before" ]
  fact 'the unit replaces a swarmd-net that was started by hand'

  systemctl mask --now swarmd-net.service
  wait_for tells 'swarmd-net.service is masked'
  if pgrep -x swarmd-net; then false; fi
  systemctl unmask swarmd-net.service
  wait_for is_alone
  wait_for swarmctl status
  fact 'a masked unit stays off, and status says so'

  swarmctl service update --quiet --force hello_web
  wait_for answers
  fact 'new tasks start afterwards'
}

second_boot() {
  journalctl --no-pager >journal
  grep -q 'Stopped docker.service' journal
  if grep -E "(swarmd|docker).*(timed out\. Killing|result 'timeout')|ordering cycle|Unable to (locate|connect to) plugin" journal; then false; fi
  fact 'no unit waits for another at shutdown or boot'

  wait_for answers
  fact 'the stack answers after a reboot'

  swarmctl swarm leave --force
  swarmctl swarm init
  timeout 60 swarmctl service create --quiet --no-resolve-image --publish 8080:80 hello:1
  wait_for answers
  systemctl is-active swarmd-net.service
  fact 'the node can leave and begin again'

  swarmctl swarm leave --force
  apt-get purge -y -q swarmctl
  [ -z "$(systemctl list-units --all --no-legend 'swarmd*')$(pgrep -f swarmd || :)$(ip netns list)" ]
  fact 'purging leaves no unit, process or namespace'
}

if [ -d image ]; then second_boot; else first_boot; fi
