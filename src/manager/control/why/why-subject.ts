// Finds the subject of `swarmctl why`: a task, a service or a node, by id, by name, by `service.slot` or
// `service.node`, or by an unambiguous beginning of an id.

import { isAttachment } from '../../../api/object-facts.ts'
import type { Node, Service, Task } from '../../../api/objects.ts'
import type { WhyKind } from '../../../api/observe/why.ts'
import { CodedError } from '../../../lib/errors.ts'
import { objectName } from '../../store/lookup.ts'
import type { StoreView } from '../../store/types.ts'
import { isLive, newest } from '../../tasks/slots.ts'

export type WhySubject = Task | Service | Node

const KINDS = ['service', 'task', 'node'] as const

/**
 * @param kind restricts the search; undefined: all kinds
 * @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS
 */
export function whySubject(view: StoreView, input: string, kind?: WhyKind): WhySubject {
  const kinds = kind ? [kind] : KINDS
  for (const each of kinds) {
    const exact = view.get(each, input)
    if (exact) return exact
  }
  const what = kind ?? 'task, service or node'
  const found = input === '' ? [] : candidates(view, input, kinds)
  const [first, ...others] = found
  if (!first) throw new CodedError('NO_SUCH_OBJECT', `${what} ${input} not found`)
  if (others.length > 0) {
    const names = found.slice(0, 5).map((one) => `${one.kind} ${one.id}`)
    throw new CodedError(
      'AMBIGUOUS',
      `${what} ${input} is ambiguous (${found.length} matches found: ${names.join(', ')})`,
    )
  }
  return first
}

/** The matches by name; without any, those by slot; without any, those by the beginning of an id. */
function candidates(view: StoreView, input: string, kinds: readonly WhyKind[]): readonly WhySubject[] {
  const byName = kinds.flatMap((kind): readonly WhySubject[] =>
    kind === 'task' ? named(view, input) : view.list(kind).filter((one) => objectName(one) === input),
  )
  if (byName.length > 0) return byName
  const bySlot = kinds.includes('task') ? inSlot(view, input) : []
  return bySlot.length > 0 ? bySlot : kinds.flatMap((kind) => startingWith(view, kind, input))
}

/** Finds a task by its full name, which ends with the task's id. */
function named(view: StoreView, input: string): readonly Task[] {
  const task = view.get('task', input.slice(input.lastIndexOf('.') + 1))
  return task && objectName(task) === input ? [task] : []
}

function startingWith(view: StoreView, kind: WhyKind, input: string): readonly WhySubject[] {
  const found: readonly WhySubject[] = view.list(kind)
  return found.filter((one) => one.id.startsWith(input) && !(one.kind === 'task' && isAttachment(one)))
}

/** `web.2`, or `web.host` for a global service: the newest task of the slot. */
function inSlot(view: StoreView, input: string): readonly Task[] {
  const dot = input.lastIndexOf('.')
  if (dot <= 0) return []
  const service = view.byName('service', input.slice(0, dot)) ?? view.get('service', input.slice(0, dot))
  if (!service) return []
  const place = input.slice(dot + 1)
  const there = view.tasksOfService(service.id).filter((task) => {
    if (task.slot > 0) return String(task.slot) === place
    return task.nodeId === place || view.get('node', task.nodeId)?.description.Hostname === place
  })
  const last = newest(there.filter(isLive)) ?? newest(there)
  return last ? [last] : []
}
