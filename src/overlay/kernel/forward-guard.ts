// A host that did not forward packets must not become a router for other machines when the data plane enables forwarding. So a chain at
// the end of FORWARD drops what no rule has accepted. A policy of DROP would not do: with the module br_netfilter, it also drops the
// packets within each bridge, and engines before 27 write no rules that accept IPv6. The chain accepts nothing, so it opens no firewall.

export const GUARD_CHAIN = 'SWARMCTL-FORWARD'
export const GUARD_JUMP = `-j ${GUARD_CHAIN}`

export interface HostBridge {
  readonly name: string
  readonly isEngines: boolean
  /** Whether it has an address of the family that is guarded. */
  readonly hasAddress: boolean
}

export interface GuardView {
  /** Output of `iptables -S FORWARD`. */
  readonly forward: string
  /** The same for GUARD_CHAIN; `undefined`: the chain does not exist. */
  readonly guard: string | undefined
  readonly bridges: readonly HostBridge[]
  /** Whether the engine leaves packets of this family to the chain's policy. */
  readonly isUnfiltered: boolean
}

const DROP = '-j DROP'

/** Returns the arguments for each call of `iptables`, in an order that never interrupts what may pass. */
export function guardChanges(view: GuardView): readonly (readonly string[])[] {
  const [present, wanted] = [rulesOf(view.guard ?? '', GUARD_CHAIN), exceptions(view)]
  const forward = rulesOf(view.forward, 'FORWARD')
  const early = forward.slice(0, -1).filter((rule) => rule === GUARD_JUMP)
  const lines = [
    ...(view.guard === undefined ? [`-N ${GUARD_CHAIN}`] : []),
    ...wanted.filter((rule) => !present.includes(rule)).map((rule) => `-I ${GUARD_CHAIN} 1 ${rule}`),
    ...present.filter((rule) => rule !== DROP && !wanted.includes(rule)).map((rule) => `-D ${GUARD_CHAIN} ${rule}`),
    ...(present.includes(DROP) ? [] : [`-A ${GUARD_CHAIN} ${DROP}`]),
    // like a policy, the chain comes after the rules that other programs append
    ...(forward.at(-1) === GUARD_JUMP ? [] : [`-A FORWARD ${GUARD_JUMP}`]),
    ...early.map((rule) => `-D FORWARD ${rule}`),
  ]
  return lines.map((line) => line.split(' '))
}

function exceptions({ bridges, isUnfiltered }: GuardView): readonly string[] {
  // The engine enables forwarding itself for a network with addresses of the family.
  const routed = bridges.filter(({ isEngines, hasAddress }) => isUnfiltered && isEngines && hasAddress)
  // Containers on a new network must not have to wait for its own rule.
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
