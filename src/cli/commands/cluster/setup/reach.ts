// What the test of addresses (try-addresses.ts) has found, and what that means for two hosts with chosen addresses. Pure.

import type { HostFacts } from '../hosts/host-facts.ts'

export const CONTROL_PORT = '2377/tcp'
export const WIREGUARD_PORT = '51833/udp'

export interface Answer {
  /** the login of the host that has asked */
  readonly from: string
  /** the source address of the probe; '' if the routing table chose it */
  readonly source: string
  readonly target: string
  /** such as `4789/udp` */
  readonly port: string
  /** the login of the host that has answered */
  readonly by: string
  /** the source address as that host saw it */
  readonly seenAs: string
}

export interface Reach {
  /** logins of the hosts that have listened, and of those that have asked; nothing is known about other pairs */
  readonly listeners: readonly string[]
  readonly senders: readonly string[]
  readonly answers: readonly Answer[]
}

export interface Placed {
  readonly host: Pick<HostFacts, 'login' | 'addresses' | 'outerAddress'>
  readonly address: string
}

/** Whether a packet passes, or may pass because nobody has tried. Tunnels also need its source to be the sender's advertised address. */
export function passes(reach: Reach, from: Placed, to: Placed, port: string): boolean {
  if (!reach.senders.includes(from.host.login) || !reach.listeners.includes(to.host.login)) return true
  const source = from.host.addresses.some(({ address }) => address === from.address) ? from.address : ''
  return reach.answers.some(
    (answer) =>
      answer.target === to.address &&
      answer.port === port &&
      answer.from === from.host.login &&
      answer.by === to.host.login &&
      (port === CONTROL_PORT || (answer.source === source && answer.seenAs === from.address)),
  )
}

/** The directions in which the port is blocked between two hosts, such as "from 10.0.0.1 to 10.0.0.2". */
export function closedWays(reach: Reach, a: Placed, b: Placed, port: string): readonly string[] {
  return [[a, b] as const, [b, a] as const]
    .filter(([from, to]) => !passes(reach, from, to, port))
    .map(([from, to]) => `from ${from.address} to ${to.address}`)
}

/** The router address of a host that can connect to the others but accepts no connection from them; otherwise undefined. */
export function routerOf(reach: Reach, host: Placed['host']): string | undefined {
  if (!reach.listeners.includes(host.login) || reach.answers.some(({ by }) => by === host.login)) return undefined
  const own = host.addresses.map(({ address }) => address)
  return reach.answers.find(({ from, seenAs }) => from === host.login && !own.includes(seenAs))?.seenAs
}
