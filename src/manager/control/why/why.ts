// `swarmctl why`: explains what the control loops decided and what they wait for. It reads only the store and calls the
// loops' own pure functions, so any manager can answer, also about the decisions of earlier leaders.

import { type AuditRecord, isRollback, shortPath } from '../../../api/cluster/audit.ts'
import type { WhyEventJson, WhyJson } from '../../../api/observe/why.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { compareRecords } from '../../audit/surplus.ts'
import { newestEvents, type WhyOptions } from '../../diagnosis/why-history.ts'
import { whyTask } from '../../diagnosis/why-task.ts'
import type { ClusterMap } from '../../placement/cluster-map.ts'
import { redactedAnswer, wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { awaitsNode } from '../../tasks/slots.ts'
import { whyNode } from './why-node.ts'
import { whyService } from './why-service.ts'
import type { WhySubject } from './why-subject.ts'

/** Whether the answer needs a map of all nodes, which takes a while to build in a large cluster. */
export function needsMap(view: StoreView, subject: WhySubject): boolean {
  if (subject.kind === 'task') return awaitsNode(subject)
  return subject.kind === 'service' && view.tasksOfService(subject.id).some(awaitsNode)
}

/** @param map the scheduler's map of all nodes, built from the whole store; required only if `needsMap` returns true */
export function why(view: StoreView, subject: WhySubject, map: ClusterMap | undefined, options: WhyOptions): WhyJson {
  const answer = explanation(view, subject, map, options)
  const events = [...changeEvents(view, subject, options.limit), ...answer.History]
  return redactedAnswer(view, { ...answer, History: newestEvents(events, options.limit) })
}

function explanation(view: StoreView, subject: WhySubject, map: ClusterMap | undefined, options: WhyOptions): WhyJson {
  switch (subject.kind) {
    case 'task':
      return whyTask(view, subject, map, options)
    case 'service':
      return whyService(view, subject, map, options)
    case 'node':
      return whyNode(view, subject, options)
  }
}

// The part of the history in `swarmctl why` that comes from the audit log: who has changed the service or the node.

const MAX_FIELDS = 4
/** The fields of a spec begin with a capital. The managers set the others, such as a node's `drainedAt`. */
const INTERNAL_FIELD = /^[a-z]/
const JOB_VERBS: ReadonlyMap<string, string> = new Map([
  ['run', 'started a run of'],
  ['stop', 'stopped the run of'],
  ['pause', 'paused'],
  ['resume', 'resumed'],
])

/**
 * The events from the audit log. Everyone who can see the task, service or node sees them, so they contain no client address and nothing
 * about other objects.
 */
function changeEvents(view: StoreView, subject: WhySubject, limit: number): readonly WhyEventJson[] {
  const [kind, id] = subject.kind === 'task' ? ['service', subject.serviceId] : [subject.kind, subject.id]
  const mention = `{"Kind":"${kind}","ID":"${id}"`
  const records = wholeView(view)
    .list('audit')
    .filter(({ topic, json }) => topic !== 'refusal' && topic !== 'read' && json.includes(mention))
    .filter(({ meta }) => subject.kind !== 'task' || meta.createdAt <= subject.meta.createdAt)
  // For a task, show only the last change of its service before the task was created.
  const newest = records.sort(compareRecords).slice(subject.kind === 'task' ? -1 : -limit)
  const shown = newest.map(({ json }) => JSON.parse(json) as AuditRecord)
  const events = shown.flatMap((record) => {
    const { Time, User, As, Release, Objects } = record
    const { Change, Fields = [], MoreFields = 0 } = Objects.find(({ ID }) => ID === id) ?? {}
    if (Change === undefined) return []
    const order = JOB_VERBS.get(/^POST \/swarmd\/jobs\/.*\/(\w+)$/.exec(record.Request)?.[1] ?? '')
    const verb = order ?? (Change === 'create' ? 'created' : isRollback(record) ? 'rolled back' : 'changed')
    const ofSpec = Fields.filter((path) => !INTERNAL_FIELD.test(path))
    const more = Math.max(0, ofSpec.length - MAX_FIELDS) + MoreFields
    const fields = [...ofSpec.slice(0, MAX_FIELDS).map(shortPath), ...(more > 0 ? [`${more} more`] : [])]
    const What = `${verb} the ${kind}${Release ? ` in release ${Release.Number}` : ''}${fields.length > 0 ? `: ${fields.join(', ')}` : ''}`
    return [
      { Time, By: `user ${User}${As === undefined ? '' : ` as ${As}`}`, Task: '', TaskID: '', What: printable(What) },
    ]
  })
  const hasCreation = shown.some(({ Objects }) => Objects.some(({ ID, Change }) => ID === id && Change === 'create'))
  if (subject.kind !== 'service' || hasCreation) return events
  // The audit log drops old records, but the service still knows when it was created.
  return [{ Time: subject.meta.createdAt, By: 'user', Task: '', TaskID: '', What: 'service created' }, ...events]
}
