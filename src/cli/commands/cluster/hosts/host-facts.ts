// Reads what the checks must know about a host. It changes nothing there.

import { resticVersionIn } from '../../../../api/backups/restic-release.ts'
import { isDeadEnd, routeTargets } from '../../../../api/networks/dead-end-address.ts'
import { USER_NAMESPACE_TRIAL } from '../../../../api/nodes/user-namespace.ts'
import type { InfoJson } from '../../../../api/responses/docker-json.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { containsAddress, parseAddress, parseCidr } from '../../../../lib/ip/cidr.ts'
import type { Clock } from '../../../../lib/time/clock.ts'
import type { HostShell } from './host-shell.ts'
import { linkTrial, moduleSearch } from './kernel-modules.ts'
import { HOST_SWARMCTL } from './ssh-shell.ts'

export type Membership =
  | { readonly kind: 'none' }
  | { readonly kind: 'joining' }
  | { readonly kind: 'worker' | 'manager'; readonly nodeId: string }
  /** The host has the state of a cluster, but swarmd is stopped, locked or damaged. */
  | { readonly kind: 'unusable'; readonly why: string }

export interface HostAddress {
  readonly device: string
  readonly address: string
  /** the address's subnet, and the other networks that are routed through its device, apart from the default route */
  readonly networks: readonly string[]
  readonly hasDefaultRoute: boolean
  /** No other host reaches the address; see `isDeadEnd`. */
  readonly isDeadEnd?: boolean
}

export interface HostFacts {
  readonly login: string
  readonly hostname: string
  /** '' if the host has none */
  readonly machineId: string
  /** Two logins lead to the same running host if their boot ids and their machine ids are equal. */
  readonly bootId: string
  /** as `uname -s` prints it */
  readonly system: string
  /** `amd64`, `arm64`, or what `uname -m` prints */
  readonly architecture: string
  /** Whether the system lacks the 64-bit C library. Its kernel, which `architecture` describes, may still have 64 bits. */
  readonly is32Bit: boolean
  /** as `uname -r` prints it */
  readonly kernel: string
  /** the modules of the data plane that the kernel has refused in a trial, and those that its lists lack */
  readonly missingModules: { readonly refused: readonly string[]; readonly unlisted: readonly string[] }
  /** such as `2.36`; '' with another C library */
  readonly glibc: string
  readonly hasSystemd: boolean
  /** the result of USER_NAMESPACE_TRIAL; undefined if it has found no obstacle */
  readonly userNamespace?: 'refused' | 'untried' | undefined
  /** the user of the login, if that is neither root nor in the group `docker`; otherwise '' */
  readonly userWithoutAccess: string
  readonly packager: 'apt' | 'rpm' | 'none'
  /** the programs of swarmd's data plane that are not installed */
  readonly missingPrograms: readonly string[]
  /** the version of restic; undefined if none is installed */
  readonly restic?: string | undefined
  readonly freeBytes: number
  /** undefined without a Docker Engine. The version is '' if the engine does not tell it. */
  readonly engine: { readonly version: string; readonly isInSwarm: boolean } | undefined
  readonly hasSnapEngine: boolean
  /** the version of the installed swarmd; '' if there is none */
  readonly version: string
  readonly isSwarmdRunning: boolean
  /** Whether an installation still runs, which a killed command has begun. */
  readonly isInstalling: boolean
  readonly membership: Membership
  /** such as `2377/tcp` */
  readonly usedPorts: readonly string[]
  readonly addresses: readonly HostAddress[]
  /** The host's address outside a NAT: the one that ssh connects to, if the host does not have it itself. */
  readonly outerAddress?: string | undefined
  /** The bounds of how far the host's clock is ahead of this machine's. */
  readonly clockAheadMs: { readonly least: number; readonly most: number }
}

/** The file that an installation locks while it runs. */
export const INSTALL_LOCK = '/run/swarmctl-install.lock'

const RESTIC_VERSION = 'timeout 20 restic version'

const SCRIPT = `set +e
exec 2>/dev/null
has() { command -v "$1" >/dev/null; }
each() { sed "s/^/$1 /"; }
uname -s | each system
uname -m | each machine
getconf LONG_BIT | each bits
dpkg-query -W -f '\${Architecture} \${db:Status-Status}\\n' libc6 | each libc
uname -r | each kernel
uname -n | each hostname
each machine-id </etc/machine-id
each boot-id </proc/sys/kernel/random/boot_id
[ "\${SUDO_USER:-root}" = root ] || id -nG "$SUDO_USER" | tr ' ' '\\n' | grep -qx docker || echo user "$SUDO_USER"
getconf GNU_LIBC_VERSION
[ ! -d /run/systemd/system ] || echo systemd yes
if has apt-get && has dpkg-deb; then echo packager apt; elif has rpm; then echo packager rpm; fi
for program in ip nft conntrack; do has $program || echo missing $program; done
${USER_NAMESPACE_TRIAL} | each user-namespace
${linkTrial()}
${moduleSearch()}
${RESTIC_VERSION} | each restic
df -Pk /usr /var | awk 'NR > 1 { print "free", $4 }'
if has dockerd || [ -S /var/run/docker.sock ]; then
  echo engine yes
  dockerd --version | each dockerd
  [ ! -f /var/lib/docker/swarm/docker-state.json ] || echo engine-swarm active
  ! systemctl is-active --quiet snap.docker.dockerd || echo engine-snap yes
  # A request to the socket would start a stopped engine.
  ! systemctl is-active --quiet docker snap.docker.dockerd || timeout 20 docker -H unix:///var/run/docker.sock info --format '{{.Swarm.LocalNodeState}}' | each engine-swarm
fi
[ ! -f ${INSTALL_LOCK} ] || flock --nonblock ${INSTALL_LOCK} true || echo installing yes
if has swarmd; then
  swarmd --version | each swarmd
  timeout 20 ${HOST_SWARMCTL} info --format '{{json .Swarm}}' | each swarm
fi
[ ! -f /var/lib/swarmd/swarm/membership.json ] || echo state yes
cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" { sub(/.*:/, "", $2); print "tcp", $2 }' | sort -u
cat /proc/net/udp /proc/net/udp6 | awk '$4 == "07" { sub(/.*:/, "", $2); print "udp", $2 }' | sort -u
if has ip; then
  ip -o address show up scope global | grep -Ev ' (temporary|deprecated) ' | awk '{ print "address", $2, $4 } / dynamic / { print "leased", $4 }'
  ip -o -4 route | each route
  ip -o -6 route | each route6
else
  for address in $(hostname -I); do echo address "$address" "$address"; done
fi
date +%s | each time
exit 0`

const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64' }

/** @throws {HostError} */
export async function readFacts(shell: HostShell, clock: Clock): Promise<HostFacts> {
  const askedMs = clock.wallMs()
  const output = await shell.run(SCRIPT)
  return parseFacts(shell.login, output, askedMs, clock.wallMs())
}

/** The version of the host's restic; undefined if it has none. @throws {HostError} */
export async function readRestic(shell: HostShell): Promise<string | undefined> {
  return resticVersionIn(await shell.run(`${RESTIC_VERSION} 2>/dev/null || :`))
}

/** @param output lines of a key, a blank and a value */
export function parseFacts(login: string, output: string, askedMs: number, answeredMs: number): HostFacts {
  const lines = output.split('\n')
  const all = (key: string): readonly string[] =>
    lines.filter((line) => line.startsWith(`${key} `)).map((line) => line.slice(key.length + 1).trim())
  const one = (key: string): string => all(key)[0] ?? ''
  const swarm = (tryJson(one('swarm')) ?? undefined) as InfoJson['Swarm']
  const packager = one('packager')
  const hostMs = Number(one('time')) * 1000
  const architecture = ARCHITECTURES[one('machine')] ?? one('machine')
  return {
    login,
    hostname: one('hostname'),
    machineId: one('machine-id'),
    bootId: one('boot-id'),
    system: one('system'),
    architecture,
    is32Bit: one('bits') === '32' && !all('libc').includes(`${architecture} installed`),
    kernel: one('kernel'),
    missingModules: { refused: all('refused-module'), unlisted: all('unlisted-module') },
    glibc: one('glibc'),
    userWithoutAccess: one('user'),
    userNamespace: (['refused', 'untried'] as const).find((result) => result === one('user-namespace')),
    hasSystemd: one('systemd') !== '',
    packager: packager === 'apt' || packager === 'rpm' ? packager : 'none',
    missingPrograms: all('missing'),
    restic: resticVersionIn(one('restic')),
    freeBytes: Math.min(...all('free').map((kibibytes) => Number(kibibytes) * 1024)),
    engine:
      one('engine') === ''
        ? undefined
        : {
            version: /\d+\.\d+/.exec(one('dockerd'))?.[0] ?? '',
            isInSwarm: all('engine-swarm').some((state) => state !== '' && state !== 'inactive'),
          },
    hasSnapEngine: one('engine-snap') !== '',
    version: one('swarmd').split(' ').at(-1) ?? '',
    isSwarmdRunning: Boolean(swarm?.LocalNodeState),
    isInstalling: one('installing') !== '',
    membership: membershipOf(swarm, one('state') !== ''),
    usedPorts: ['tcp', 'udp'].flatMap((protocol) =>
      all(protocol).map((hex) => `${Number.parseInt(hex, 16)}/${protocol}`),
    ),
    addresses: floatingLast(
      all('address').map((line) => addressOf(line, all('route'), all('route6'))),
      all('leased'),
    ),
    clockAheadMs: { least: hostMs - answeredMs, most: hostMs + 1000 - askedMs },
  }
}

function membershipOf(swarm: InfoJson['Swarm'], hasState: boolean): Membership {
  const { LocalNodeState: state = '', NodeID: nodeId = '', ControlAvailable, Error: error } = swarm ?? {}
  if (state === 'active') return { kind: ControlAvailable ? 'manager' : 'worker', nodeId }
  if (state === 'pending') return { kind: 'joining' }
  if (state === 'inactive' || (state === '' && !hasState)) return { kind: 'none' }
  return { kind: 'unusable', why: error || 'swarmd does not answer: see "journalctl -u swarmd" there' }
}

/** @param routes4 lines of `ip -4 route` */
function addressOf(line: string, routes4: readonly string[], routes6: readonly string[]): HostAddress {
  const [device = '', subnet = ''] = line.split(' ')
  const [address = ''] = subnet.split('/')
  const [four, six] = [routeTargets(routes4, device), routeTargets(routes6, device)]
  const targets = [...four, ...six]
  return {
    device,
    address,
    networks: [subnet, ...targets].filter((target) => target.includes('/')),
    hasDefaultRoute: targets.includes('default'),
    isDeadEnd: isDeadEnd(address, () => ({ four, six })),
  }
}

/**
 * The first address of a device counts as the host's own. But the kernel lists keepalived's address first if that came before the lease of
 * DHCP. It is a /32 within the leased subnet, and has no lease itself.
 */
function floatingLast(addresses: readonly HostAddress[], leased: readonly string[]): readonly HostAddress[] {
  const floats = ({ address, networks: [subnet = ''] }: HostAddress): boolean =>
    subnet === `${address}/32` && !leased.includes(subnet) && isIn(leased, address)
  return addresses.toSorted((a, b) => Number(floats(a)) - Number(floats(b)))
}

export function isIn(networks: readonly string[], text: string): boolean {
  const address = parseAddress(text)
  return networks.map(parseCidr).some((network) => network && address && containsAddress(network, address))
}
