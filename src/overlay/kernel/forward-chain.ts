// Finds the position for the data plane's ACCEPT rules in the FORWARD chain of iptables. The rules must be in
// this chain, since Docker and ufw set its policy to DROP, which rules in other tables cannot override. Their
// position is after all rules that refuse certain packets, such as those of DOCKER-USER, but before a last rule
// that refuses everything else.

import { GUARD_JUMP } from './forward-guard.ts'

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
  // the engine adds this jump only when it starts, so the jump is missing after somebody has flushed the chain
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
