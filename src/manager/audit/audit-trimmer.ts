// Keeps the audit log within its limit. A full log is trimmed by a tenth at once, so that one Raft entry removes many records.

import { CLUSTER } from '../../api/settings/cluster.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { type Controller, type Decision, NOTHING } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { Shares } from './surplus.ts'

const KEPT_PART = 0.9
const LOG: readonly string[] = ['log']
const NO_KEYS: readonly string[] = []

export class AuditTrimmer implements Controller {
  readonly name = 'audit trimmer'
  readonly watchesAudit = true
  #shares = new Shares([])
  #limit = 0

  start(view: StoreView): readonly string[] {
    this.#shares = new Shares(view.list('audit'))
    this.#limit = limitOf(view)
    return this.#keys()
  }

  affected(event: StoreEvent, view: StoreView): readonly string[] {
    if (event.objectKind === 'cluster') this.#limit = limitOf(view)
    else if (event.objectKind !== 'audit') return NO_KEYS
    if (event.old?.kind === 'audit') this.#shares.remove(event.old)
    if (event.new?.kind === 'audit') this.#shares.add(event.new)
    return this.#keys()
  }

  reconcile(view: StoreView): Decision {
    if (this.#shares.total <= this.#limit) return NOTHING
    const records = this.#shares.surplus(view.list('audit'), Math.floor(this.#limit * KEPT_PART))
    return { transactions: packChanges(records.map(({ id }) => [{ kind: 'remove', objectKind: 'audit', id }])) }
  }

  #keys(): readonly string[] {
    return this.#shares.total > this.#limit ? LOG : NO_KEYS
  }
}

function limitOf(view: StoreView): number {
  return settingValue(CLUSTER.auditRecords, view.cluster()?.spec.Labels)
}
