// Selects the records that `swarmctl audit` asks for.

import type { AuditedObject, AuditRecord } from '../../api/cluster/audit.ts'
import { parseTime } from '../../lib/time/clock.ts'

/** A filter for audit records. A record must lie in the time range, and match one value of each list that is not empty. */
export interface AuditQuery {
  readonly sinceMs: number
  readonly untilMs: number
  /** matches the user who sent the request, or the user whom an admin impersonated */
  readonly users: readonly string[]
  readonly stacks: readonly string[]
  readonly outcomes: readonly string[]
  /** a name, or the beginning of an id, optionally after `KIND/`; `KIND/` alone means all objects of the kind */
  readonly objects: readonly string[]
}

/** Minimum length of an id prefix. A shorter prefix would match objects by chance. */
const SHORTEST_PREFIX = 8

export function matchesQuery(query: AuditQuery, { Time, User, As, Outcome, Objects }: AuditRecord): boolean {
  const wallMs = parseTime(Time)
  const some = (wanted: readonly string[], matches: (value: string) => boolean): boolean =>
    wanted.length === 0 || wanted.some(matches)
  return (
    wallMs >= query.sinceMs &&
    wallMs <= query.untilMs &&
    some(query.users, (user) => user === User || user === As) &&
    some(query.outcomes, (outcome) => outcome === Outcome) &&
    some(query.stacks, (stack) => Objects.some(({ Stack }) => Stack === stack)) &&
    some(query.objects, (text) => Objects.some((object) => isMeant(object, text)))
  )
}

function isMeant({ Kind, ID = '', Name }: AuditedObject, text: string): boolean {
  const name = text.startsWith(`${Kind}/`) ? text.slice(Kind.length + 1) : text
  return name === '' || name === Name || name === ID || (name.length >= SHORTEST_PREFIX && ID.startsWith(name))
}
