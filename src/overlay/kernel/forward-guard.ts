// The data plane must enable IP forwarding on the host. If forwarding was off before, this must not turn the host into a router. So a chain
// at the end of FORWARD (the guard) drops all packets that no rule has accepted. The guard itself accepts nothing, so it opens no firewall.
// A DROP policy would not work instead: with br_netfilter it also drops packets within a bridge, and engines before 27 write no rules that
// accept IPv6.

export const GUARD_CHAIN = 'SWARMCTL-FORWARD'
export const GUARD_JUMP = `-j ${GUARD_CHAIN}`

export interface HostBridge {
  readonly name: string
  readonly isEngines: boolean
  /** Whether the bridge has an address of the guarded IP family. */
  readonly hasAddress: boolean
}

export interface GuardView {
  /** Output of `iptables -S FORWARD`. */
  readonly forward: string
  /** Output of `iptables -S` for GUARD_CHAIN; `undefined`: the chain does not exist. */
  readonly guard: string | undefined
  readonly bridges: readonly HostBridge[]
  /** True if the engine writes no rules for this IP family, so that only the policy of FORWARD applies to its containers' packets. */
  readonly isUnfiltered: boolean
}

const DROP = '-j DROP'

/** Returns the arguments for each call of `iptables`, ordered so that allowed traffic is never interrupted. */
export function guardChanges(view: GuardView): readonly (readonly string[])[] {
  const [present, wanted] = [rulesOf(view.guard ?? '', GUARD_CHAIN), exceptions(view)]
  const forward = rulesOf(view.forward, 'FORWARD')
  const early = forward.slice(0, -1).filter((rule) => rule === GUARD_JUMP)
  const lines = [
    ...(view.guard === undefined ? [`-N ${GUARD_CHAIN}`] : []),
    ...wanted.filter((rule) => !present.includes(rule)).map((rule) => `-I ${GUARD_CHAIN} 1 ${rule}`),
    ...present.filter((rule) => rule !== DROP && !wanted.includes(rule)).map((rule) => `-D ${GUARD_CHAIN} ${rule}`),
    ...(present.includes(DROP) ? [] : [`-A ${GUARD_CHAIN} ${DROP}`]),
    // The jump to the guard must be the last rule of FORWARD, so it is moved behind rules that other programs have appended.
    ...(forward.at(-1) === GUARD_JUMP ? [] : [`-A FORWARD ${GUARD_JUMP}`]),
    ...early.map((rule) => `-D FORWARD ${rule}`),
  ]
  return lines.map((line) => line.split(' '))
}

function exceptions({ bridges, isUnfiltered }: GuardView): readonly string[] {
  // The guard lets routed packets of these bridges pass: the engine itself enables forwarding for a network with this IP family.
  const routed = bridges.filter(({ isEngines, hasAddress }) => isUnfiltered && isEngines && hasAddress)
  // If all bridges named `br-…` are the engine's, a wildcard also covers future ones, so that a new network need not wait for its rule.
  const isPrefixEngines = bridges.every(({ name, isEngines }) => isEngines || !name.startsWith('br-'))
  const within = [...bridges.map(({ name }) => name), ...(isUnfiltered && isPrefixEngines ? ['br-+'] : [])]
  return [
    ...['fab+', ...routed.map(({ name }) => name)].flatMap((name) => [`-i ${name}`, `-o ${name}`]),
    ...within.map((name) => `-i ${name} -o ${name}`),
  ].map((match) => `${match} -j RETURN`)
}

function rulesOf(listing: string, chain: string): readonly string[] {
  const start = `-A ${chain} `
  return listing.split('\n').flatMap((line) => (line.startsWith(start) ? [line.slice(start.length).trim()] : []))
}
