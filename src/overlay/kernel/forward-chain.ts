// Plans the data plane's changes to the FORWARD chain of iptables: its ACCEPT rules, and a guard chain. The ACCEPT rules must be in
// FORWARD, since Docker and ufw set its policy to DROP, which rules in other tables cannot override. Their position is after all rules that
// refuse certain packets, such as those of DOCKER-USER, but before a last rule that refuses everything else.

/** The engine's chain for rules of the administrator. */
export const USER_CHAIN = 'DOCKER-USER'

const ACCEPTS = /(^| )-j ACCEPT$/
const REFUSES_THE_REST = /^-j (DROP|REJECT)( |$)/
/**
 * Jumps to ufw's last chains. They come after ufw's chains with the administrator's rules, so our rules
 * may stand before them.
 */
const UFW_ENDING = /^-j ufw-(after-logging|after|reject|track)-forward$/

/**
 * @param listing output of `iptables -S FORWARD`
 * @param hasUserChain whether the chain DOCKER-USER exists
 * @returns arguments for each call of `iptables`, in order
 */
export function forwardChanges(
  listing: string,
  hostLink: string,
  hasUserChain: boolean,
): readonly (readonly string[])[] {
  const rules = listing.split('\n').flatMap((line) => /^-A FORWARD (.*\S)/.exec(line)?.[1] ?? [])
  const changes: string[][] = []
  // After somebody has flushed the chain, the engine adds this jump only with its next network.
  if (hasUserChain && !rules.some((rule) => rule.endsWith(`-j ${USER_CHAIN}`))) {
    rules.unshift(`-j ${USER_CHAIN}`)
    changes.push(['-I', 'FORWARD', '1', '-j', USER_CHAIN])
  }
  const end = rules.findIndex((rule) => REFUSES_THE_REST.test(rule) || rule === GUARD_JUMP)
  const reached = end < 0 ? rules : rules.slice(0, end)
  const first = reached.findLastIndex((rule) => !ACCEPTS.test(rule) && !UFW_ENDING.test(rule)) + 1
  const own = ['-o', '-i'].map((way) => `${way} ${hostLink} -j ACCEPT`)
  const positions = (rule: string) => rules.flatMap((one, at) => (one === rule ? [at] : []))
  const missing = own.filter((rule) => !positions(rule).some((at) => at >= first))
  const tooEarly = own.flatMap((rule) => positions(rule).flatMap((at) => (at < first ? [rule] : [])))
  return [
    ...changes,
    // insert before deleting, so that connections are never interrupted
    ...missing.map((rule) => ['-I', 'FORWARD', String(first + 1), ...rule.split(' ')]),
    ...tooEarly.map((rule) => ['-D', 'FORWARD', ...rule.split(' ')]),
  ]
}

/**
 * Returns the names of the engine's bridges, which its iptables rules contain. Engines before 28 protect
 * unpublished ports on these bridges only by the chain's policy. Our ACCEPT rules bypass this policy, so RuleKeeper
 * must protect the bridges.
 */
export function engineBridges(listing: string): readonly string[] {
  return [...listing.matchAll(/^-A FORWARD -o (\S+) -j DOCKER$/gm)].map(([, name = '']) => name)
}

export const GUARD_CHAIN = 'SWARMCTL-FORWARD'
export const GUARD_JUMP = `-j ${GUARD_CHAIN}`

interface HostBridge {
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

/**
 * The data plane must enable IP forwarding on the host. If forwarding was off before, this must not turn the host into a router. So a chain
 * at the end of FORWARD (the guard) drops all packets that no rule has accepted. The guard itself accepts nothing, so it opens no firewall.
 * A DROP policy would not work instead: with br_netfilter it also drops packets within a bridge, and engines before 27 write no rules that
 * accept IPv6. Returns the arguments for each call of `iptables`, ordered so that allowed traffic is never interrupted.
 */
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
