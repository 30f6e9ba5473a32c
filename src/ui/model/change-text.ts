// What a record of the audit log says about one service.

import { type AuditRecord, isRollback, shortPath } from '../../api/audit.ts'

export interface ChangeText {
  readonly action: string
  /** the changed fields, each with its new value if the record has it */
  readonly fields: readonly string[]
}

export function changeText(record: AuditRecord, serviceName: string): ChangeText {
  const { Objects, Program, Request, Release } = record
  if (Program !== undefined) {
    const task = Objects.find(({ Kind }) => Kind === 'task')
    return { action: `exec ${Program} in ${task?.Name ?? serviceName}`, fields: [] }
  }
  const service = Objects.find(({ Kind, Name }) => Kind === 'service' && Name === serviceName)
  const { Change, Planned, Fields = [], Values = {}, MoreFields } = service ?? {}
  const fields = [
    ...Object.entries(Values).map((entry) => entry.join('=')),
    ...Fields.map(shortPath).filter((path) => !Object.hasOwn(Values, path)),
    ...(MoreFields ? [`${MoreFields} more`] : []),
  ]
  if (Planned) return { action: `start release ${Objects[0]?.Name}`, fields }
  const verb = Change === 'update' && isRollback(record) ? 'roll back' : (Change ?? Request)
  return { action: Release ? `${verb} in release ${Release.Number}` : verb, fields }
}
