// Notices that the Docker Engine's own firewall rules are gone, as after `nft flush ruleset` or `iptables-restore`. The data plane restores
// its rules, but the engine writes its own only when it starts.

import { readFile } from 'node:fs/promises'
import { type DataPlaneProblem, ENGINE_RULES_LOST } from '../../api/networks/data-plane.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { runningEngines } from '../engine-settings.ts'
import { ENGINE_GATEWAY_BRIDGE } from '../records/data-plane-config.ts'
import type { Command } from './commands.ts'
import type { HostInterfaces } from './host-interfaces.ts'

export interface EngineChains {
  /** Output of `iptables -S` for FORWARD, and for PREROUTING and POSTROUTING of the table nat. */
  readonly forward: string
  readonly prerouting: string
  readonly postrouting: string
}

/**
 * Bridges whose presence shows that the engine should have firewall rules. Bridges named `br-…` are not used for this, since they may be
 * left over from an earlier installation.
 */
const KNOWN_BRIDGES = [ENGINE_GATEWAY_BRIDGE, 'docker0']
/**
 * The engine's rules are reported as lost only after they have been missing for this long. They are missing for a moment while the engine
 * starts, and after a reload of firewalld until the engine has rewritten them.
 */
const GRACE_MS = 10_000

const LOST: DataPlaneProblem = {
  code: ENGINE_RULES_LOST,
  message:
    "the Docker Engine's firewall rules are gone, as after a reload of the firewall: until the engine restarts, containers on its bridge networks can lose their published ports, their way out and their isolation",
  subject: '',
}

/** Whether the chains have the rules that an engine writes for one of its bridges. */
export function hasEngineRules(chains: EngineChains, bridge: string, masquerades: boolean): boolean {
  // engines from 28 on have no rules for single bridges in FORWARD
  const jumps = [`-o ${bridge} -j DOCKER\n`, ' dst -j DOCKER\n', ' -j DOCKER-FORWARD\n']
  return (
    jumps.some((jump) => chains.forward.includes(jump)) &&
    chains.prerouting.includes(' -j DOCKER\n') &&
    (!masquerades || /! -o docker\S+ -j (MASQUERADE|SNAT)/.test(chains.postrouting))
  )
}

export class EngineRules {
  readonly #command: Command
  readonly #clock: Clock
  #missingSinceMs: number | undefined
  #isLost = false

  constructor(command: Command, clock: Clock) {
    this.#command = command
    this.#clock = clock
  }

  /** Whether rules were missing at the last check, so that another check must follow soon. */
  get isInDoubt(): boolean {
    return this.#missingSinceMs !== undefined
  }

  get problems(): readonly DataPlaneProblem[] {
    return this.#isLost ? [LOST] : []
  }

  /** Checks whether the engine's firewall rules exist, and updates `problems` and `isInDoubt`. Never throws. */
  async look({ addresses }: HostInterfaces): Promise<void> {
    const bridge = KNOWN_BRIDGES.find((name) => addresses.some(({ device }) => device === name))
    const isMissing = bridge !== undefined && (await this.#isMissing(bridge))
    const nowMs = this.#clock.nowMs()
    this.#missingSinceMs = isMissing ? (this.#missingSinceMs ?? nowMs) : undefined
    this.#isLost = nowMs - (this.#missingSinceMs ?? nowMs) >= GRACE_MS
  }

  async #isMissing(bridge: string): Promise<boolean> {
    const chains = await this.#list('iptables')
    if (!chains || hasEngineRules(chains, bridge, true)) return false
    const engine = (await runningEngines()).find(({ hasFirewall }) => hasFirewall)
    if (!engine || hasEngineRules(chains, bridge, engine.masquerades)) return false
    // The engine's rules may be in the other variant of iptables, or in nftables. iptables-legacy is called only if its tables already
    // exist, because the call would create them.
    const hasLegacy = (await readFile('/proc/net/ip_tables_names', 'utf8').catch(() => '')) !== ''
    for (const tool of hasLegacy ? ['iptables-legacy', 'iptables-nft'] : []) {
      const other = await this.#list(tool)
      if (other && hasEngineRules(other, bridge, engine.masquerades)) return false
    }
    return (await this.#command(['nft', 'list', 'table', 'ip', 'docker-bridges'])).status !== 0
  }

  /** Lists the chains with this variant of iptables. Returns `undefined` if they cannot be read. */
  async #list(tool: string): Promise<EngineChains | undefined> {
    const list = (table: string, chain: string) => this.#command([tool, '-w', '5', '-t', table, '-S', chain])
    const all = await Promise.all([list('filter', 'FORWARD'), list('nat', 'PREROUTING'), list('nat', 'POSTROUTING')])
    if (all.some(({ status }) => status !== 0)) return undefined
    return { forward: all[0].stdout, prerouting: all[1].stdout, postrouting: all[2].stdout }
  }
}
