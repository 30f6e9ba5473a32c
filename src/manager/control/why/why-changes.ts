// The part of the history in `swarmctl why` that comes from the audit log: who has changed the service or the node.

import { type AuditRecord, isRollback, shortPath } from '../../../api/audit.ts'
import type { WhyEventJson } from '../../../api/why.ts'
import { printable } from '../../../lib/escape-units.ts'
import { compareRecords } from '../../audit/surplus.ts'
import { wholeView } from '../../people/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import type { WhySubject } from './why-subject.ts'

const MAX_FIELDS = 4
const JOB_VERBS: ReadonlyMap<string, string> = new Map([
  ['run', 'started a run of'],
  ['stop', 'stopped the run of'],
  ['pause', 'paused'],
  ['resume', 'resumed'],
])

/** Whoever sees the subject sees these events, so they hold no address and nothing about other objects. */
export function changeEvents(view: StoreView, subject: WhySubject, limit: number): readonly WhyEventJson[] {
  const [kind, id] = subject.kind === 'task' ? ['service', subject.serviceId] : [subject.kind, subject.id]
  const mention = `{"Kind":"${kind}","ID":"${id}"`
  const records = wholeView(view)
    .list('audit')
    .filter(({ topic, json }) => topic !== 'refusal' && topic !== 'read' && json.includes(mention))
    .filter(({ meta }) => subject.kind !== 'task' || meta.createdAt <= subject.meta.createdAt)
  // A task shows only the last change before its creation.
  const newest = records.sort(compareRecords).slice(subject.kind === 'task' ? -1 : -limit)
  return newest.flatMap(({ json }) => {
    const record = JSON.parse(json) as AuditRecord
    const { Time, User, As, Release, Objects } = record
    const { Change, Fields = [], MoreFields = 0 } = Objects.find(({ ID }) => ID === id) ?? {}
    if (Change === undefined) return []
    const order = JOB_VERBS.get(/^POST \/swarmd\/jobs\/.*\/(\w+)$/.exec(record.Request)?.[1] ?? '')
    const verb = order ?? (Change === 'create' ? 'created' : isRollback(record) ? 'rolled back' : 'changed')
    const more = Math.max(0, Fields.length - MAX_FIELDS) + MoreFields
    const fields = [...Fields.slice(0, MAX_FIELDS).map(shortPath), ...(more > 0 ? [`${more} more`] : [])]
    const What = `${verb} the ${kind}${Release ? ` in release ${Release.Number}` : ''}${fields.length > 0 ? `: ${fields.join(', ')}` : ''}`
    return [
      { Time, By: `user ${User}${As === undefined ? '' : ` as ${As}`}`, Task: '', TaskID: '', What: printable(What) },
    ]
  })
}
