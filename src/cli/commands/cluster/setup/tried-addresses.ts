// Chooses addresses that the test has shown to work, and says why if there are none. Where the guess of choose-addresses.ts works, it
// stays, unless it is public and private addresses work too. Pure.

import { isPublicAddress, talkInPublic } from '../../../../api/networks/cluster-encryption.ts'
import type { HostFacts } from '../hosts/host-facts.ts'
import { type AddressChoice, candidateAddresses } from './choose-addresses.ts'
import { CONTROL_PORT, closedWays, type Placed, passes, type Reach, routerOf, WIREGUARD_PORT } from './reach.ts'

export interface Needs {
  readonly reach: Reach
  /** the hosts that get an address */
  readonly fresh: readonly HostFacts[]
  /** the listed hosts that are nodes already */
  readonly members: readonly Placed[]
  /** the logins of the hosts that become managers */
  readonly managers: readonly string[]
  readonly wanted: readonly string[]
  readonly dataPort: number
  /** whether the traffic goes through WireGuard; undefined: it does if the addresses are public */
  readonly encrypts: boolean | undefined
}

interface Attempt {
  readonly placed: readonly Placed[]
  readonly findings: readonly string[]
}

export function triedAddresses(guess: AddressChoice, needs: Needs): AddressChoice {
  const { reach, fresh, members, wanted } = needs
  const optionsOf = (host: HostFacts): readonly string[] => {
    const guessed = guess.addresses.get(host.login)
    const isOpen = reach.listeners.includes(host.login) && (wanted.length === 0 || guessed === undefined)
    const others = isOpen ? candidateAddresses(host, [...fresh, ...members.map((one) => one.host)], wanted) : []
    const answered = (address: string): boolean =>
      wanted.length === 0 || reach.answers.some(({ target, by }) => target === address && by === host.login)
    return [...new Set([...(guessed === undefined ? [] : [guessed]), ...others.filter(answered)])]
  }
  const [first] = fresh
  if (!first || fresh.some((host) => optionsOf(host).length === 0)) return guess
  const privateOf = (host: HostFacts): readonly string[] => optionsOf(host).filter((one) => !isPublicAddress(one))
  // ssh has reached the host at its outer address, so that is the best one to name if nothing works.
  const outerFirst = (host: HostFacts): readonly string[] =>
    optionsOf(host).toSorted((a, b) => Number(b === host.outerAddress) - Number(a === host.outerAddress))
  const attemptsWith = (options: typeof optionsOf): readonly Attempt[] =>
    fresh.some((host) => options(host).length === 0)
      ? []
      : options(first).map((anchor) => attempt(needs, (host) => (host === first ? [anchor] : options(host))))
  const best =
    attemptsWith(privateOf).find(({ findings }) => findings.length === 0) ??
    attemptsWith(outerFirst).reduce((a, b) => (b.findings.length < a.findings.length ? b : a))
  const routers = fresh.flatMap((host) => routerFinding(needs, host))
  return {
    addresses: new Map(best.placed.map(({ host, address }) => [host.login, address])),
    findings: best.findings.length > 0 && routers.length > 0 ? routers : best.findings,
  }
}

/** Gives each host in turn the first of its options that works with all hosts before it. */
function attempt(needs: Needs, optionsOf: (host: HostFacts) => readonly string[]): Attempt {
  const placed: Placed[] = []
  const findings: string[] = []
  for (const host of needs.fresh) {
    const others = [...needs.members, ...placed]
    const best = optionsOf(host)
      .map((address) => ({ address, faults: others.flatMap((other) => faultsOf(needs, { host, address }, other)) }))
      .reduce((a, b) => (b.faults.length < a.faults.length ? b : a))
    if (best.faults.length === 0) placed.push({ host, address: best.address })
    const advice =
      'open these ports in the firewalls of the hosts and their providers, or choose other addresses with --advertise-addr'
    for (const fault of best.faults.slice(0, MAX_FAULTS)) findings.push(`${host.login}: ${fault}`)
    if (best.faults.length > 0) findings.push(`${host.login}: ${advice}`)
  }
  return { placed, findings }
}

const MAX_FAULTS = 6

function faultsOf({ reach, managers, dataPort, encrypts }: Needs, a: Placed, b: Placed): readonly string[] {
  if (a.address === b.address) return [`it has the address ${a.address} like ${b.host.login}`]
  if (a.address.includes(':') !== b.address.includes(':'))
    return [`${a.address} and ${b.address} are of different families`]
  const control = [[a, b] as const, [b, a] as const]
    .filter(([from, to]) => managers.includes(to.host.login) && !passes(reach, from, to, CONTROL_PORT))
    .map(([from, to]) => `${CONTROL_PORT} is closed from ${from.address} to ${to.address}`)
  const closed = (port: string): readonly string[] =>
    closedWays(reach, a, b, port).map(
      (way) => `${port} is closed ${way}${port === WIREGUARD_PORT ? ' (WireGuard needs 51834/udp too)' : ''}`,
    )
  const [plain, encrypted] = [closed(`${dataPort}/udp`), closed(WIREGUARD_PORT)]
  if (encrypts === true) return [...control, ...encrypted]
  const mayEncrypt = encrypts === undefined && talkInPublic([a.address, b.address])
  if (!mayEncrypt) return [...control, ...plain]
  return [...control, ...(plain.length === 0 ? [] : encrypted)]
}

function routerFinding({ reach, managers, dataPort }: Needs, host: HostFacts): readonly string[] {
  const router = routerOf(reach, host)
  if (router === undefined) return []
  const ports = [...(managers.includes(host.login) ? [CONTROL_PORT] : []), `${dataPort}/udp`, '51833-51834/udp']
  return [
    `${host.login}: it is behind a router at ${router}, and no other host reaches it. Let the router and the firewalls pass ${ports.join(', ')} to it, and add --advertise-addr ${router}; or connect the hosts with a VPN, and name its device in --advertise-addr`,
  ]
}
