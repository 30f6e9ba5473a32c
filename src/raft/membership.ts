// Tracks the active configuration: the one after the last committed membership change. Each member activates a change when it learns that
// the change is committed. Safety requires that every majority of one configuration shares a member with every majority of the next one. So
// a member that has stored a change must have activated the previous one, even after a restart. For this reason, the leader appends a
// change only after the previous one is committed, and members store the commit index together with the entries.

import { assert } from '../lib/errors.ts'
import { applyConfChange, isMember } from './conf-change.ts'
import { decodeConfChange } from './conf-change-codec.ts'
import type { RaftLog } from './log.ts'
import { allVoters, isVoter, type VoterSets } from './quorum.ts'
import type { SafetyRules } from './rules.ts'
import type { ConfState, RaftId, SnapshotMeta } from './types.ts'

export class Membership {
  readonly #rules: SafetyRules
  readonly #log: RaftLog
  /** the configuration at the applied index, then all later ones up to the active one */
  readonly #history: { readonly index: number; readonly conf: ConfState }[]
  #activatedTo: number
  #sets: VoterSets
  /** voters of the previous configuration; equal to `#sets` if no change was activated since the start */
  #previousSets: VoterSets
  readonly #known = new Set<RaftId>()

  constructor(rules: SafetyRules, log: RaftLog) {
    this.#rules = rules
    this.#log = log
    this.#history = [{ index: log.snapshot.index, conf: log.snapshot.conf }]
    this.#activatedTo = log.snapshot.index
    this.#sets = rules.voterSets(log.snapshot.conf)
    this.#previousSets = this.#sets
    this.#meet(log.snapshot.conf)
    this.activate()
  }

  get conf(): ConfState {
    return this.#history.at(-1)!.conf
  }

  /** the voters, whose votes and acknowledgements count */
  get sets(): VoterSets {
    return this.#sets
  }

  isVoter(id: RaftId): boolean {
    return isVoter(this.#sets, id)
  }

  /** Whether the last change removed the vote of `id`. */
  lostVote(id: RaftId): boolean {
    return !this.isVoter(id) && isVoter(this.#previousSets, id)
  }

  /** Whether the last change removed anybody's vote. */
  get shrank(): boolean {
    return allVoters(this.#previousSets).some((id) => this.lostVote(id))
  }

  wasRemoved(id: RaftId): boolean {
    return this.#known.has(id) && !isMember(this.conf, id)
  }

  voters(): readonly RaftId[] {
    return allVoters(this.#sets)
  }

  /** Activates the config entries that were committed since the last call. Returns whether there were any. */
  activate(): boolean {
    let changed = false
    while (this.#activatedTo < this.#log.commit) {
      const entry = this.#log.entryAt(++this.#activatedTo)
      if (entry.kind !== 'config') continue
      const result = applyConfChange(this.conf, decodeConfChange(entry.data))
      // The leader appends only valid changes. If a change is invalid anyway, every member ignores it, so all configurations stay equal.
      if (result.kind === 'changed') this.#enter(entry.index, result.conf)
      changed = true
    }
    return changed
  }

  restore(snapshot: SnapshotMeta): void {
    this.#activatedTo = snapshot.index
    this.#enter(snapshot.index, snapshot.conf)
  }

  /** Forgets the configurations that are older than the one at the applied index. */
  appliedTo(index: number): void {
    while (this.#history.length > 1 && this.#history[1]!.index <= index) this.#history.shift()
  }

  /** The configuration at the applied index, to store in a snapshot of the state at that index. */
  get appliedConf(): ConfState {
    const oldest = this.#history[0]
    assert(oldest !== undefined && oldest.index <= this.#log.applied, 'no configuration at the applied index')
    return oldest.conf
  }

  #enter(index: number, conf: ConfState): void {
    this.#history.push({ index, conf })
    this.#previousSets = this.#sets
    this.#sets = this.#rules.voterSets(conf)
    this.#meet(conf)
  }

  #meet(conf: ConfState): void {
    for (const { id } of conf.members) this.#known.add(id)
  }
}
