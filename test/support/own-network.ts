// Gives a test file a network of its own, so that real programs can use their usual ports, paths and name server.
// Needs: namespaces, ip

import { spawnSync } from 'node:child_process'
import { DEFAULT_NODE_RANGES } from '../../src/api/networks/node-ranges.ts'

const INSIDE = 'SWARMCTL_TEST_OWN_NETWORK'

/**
 * Runs this file again in new namespaces, and returns only there, so call it before anything else. All processes in
 * them end with the file. /run is empty, and the name server is 127.0.0.1.
 */
export function enterOwnNetwork(): void {
  if (process.env[INSIDE]) return
  const setUp = `ip link set lo up; ip route add local ${DEFAULT_NODE_RANGES.backendSubnet} dev lo
    mount -t tmpfs tmpfs /run; echo nameserver 127.0.0.1 >/run/resolv.conf
    mkdir -p "$(dirname "$(readlink -m /etc/resolv.conf)")"; [ -e /etc/resolv.conf ] || touch "$(readlink -m /etc/resolv.conf)"
    mount --bind /run/resolv.conf /etc/resolv.conf
    "$@" & wait $!`
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
  const user = process.getuid?.() === 0 ? [] : ['--map-root-user']
  const file = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const argv = ['--pdeathsig', 'KILL', 'unshare', ...user, ...namespaces, 'bash', '-euc', setUp, 'bash', ...file]
  process.exit(spawnSync('setpriv', argv, { stdio: 'inherit', env: { ...process.env, [INSIDE]: '1' } }).status ?? 1)
}
