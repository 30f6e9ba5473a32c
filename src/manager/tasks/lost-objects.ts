// Finds the secrets, configs and networks that an earlier spec needs and that are gone. Users may remove whatever no current spec refers
// to, so every return to an earlier spec has to ask here first. All functions need the whole store.

import type { AuditRecord } from '../../api/cluster/audit.ts'
import type { ServiceSpec, TaskSpec } from '../../api/spec.ts'
import { PREDEFINED_NETWORKS } from '../addresses/wanted-networks.ts'
import type { Change, StoreView } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'

interface Reference {
  readonly kind: 'secret' | 'config' | 'network'
  readonly id: string
  /** undefined for a network, which a spec knows only by its id */
  readonly name?: string | undefined
}

export interface Loss {
  readonly kind: Reference['kind']
  readonly name: string
  /** "the secret key, which was removed" */
  readonly text: string
}

function referencesOf({ ContainerSpec, Networks = [] }: TaskSpec = {}): readonly Reference[] {
  const { Secrets = [], Configs = [] } = ContainerSpec ?? {}
  return [
    ...Secrets.map(({ SecretID: id = '', SecretName: name }): Reference => ({ kind: 'secret', id, name })),
    ...Configs.map(({ ConfigID: id = '', ConfigName: name }): Reference => ({ kind: 'config', id, name })),
    ...Networks.flatMap(({ Target: id = '' }): Reference[] =>
      PREDEFINED_NETWORKS.has(id) ? [] : [{ kind: 'network', id }],
    ),
  ]
}

export function hasItsObjects(view: StoreView, template: TaskSpec | undefined): boolean {
  return referencesOf(template).every(({ kind, id }) => view.get(kind, id))
}

/** With these checks, the store refuses a return to the spec if one of its objects is removed at the same moment. */
export function objectChecks(view: StoreView, { TaskTemplate }: ServiceSpec): readonly Change[] {
  return [...new Set(referencesOf(TaskTemplate).flatMap(({ kind, id }) => view.get(kind, id) ?? []))].map(unchanged)
}

/** The first object that the spec has lost; undefined if it has all that it needs. */
export function lossOf(view: StoreView, spec: ServiceSpec | undefined): Loss | undefined {
  const lost = referencesOf(spec?.TaskTemplate).find(({ kind, id }) => !view.get(kind, id))
  if (!lost) return undefined
  const { kind, name = auditedName(view, lost) } = lost
  // An object with the same name is no substitute, because its contents or its subnet may differ.
  const namesake = view.byName(kind, name) ? ' (the one that has this name now is another)' : ''
  return { kind, name, text: `the ${kind} ${name}, which was removed${namesake}` }
}

/** Only the audit log remembers the name of a removed network. Once its records have expired, the id has to do. */
function auditedName(view: StoreView, { kind, id }: Reference): string {
  const record = view.list('audit').find(({ json }) => json.includes(`{"Kind":"${kind}","ID":"${id}"`))
  return (record && (JSON.parse(record.json) as AuditRecord).Objects.find(({ ID }) => ID === id)?.Name) ?? id
}
