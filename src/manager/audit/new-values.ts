// The values that an audit record may hold. The list is closed, because any other field may hold a secret.

import type { Stack, StoreObject, User } from '../../api/objects.ts'

type Values = Readonly<Record<string, string>>

/**
 * @param before undefined for a new object
 * @param after undefined for a removed object
 * @returns undefined if none of the listed values has changed
 */
export function newValues(before: StoreObject | undefined, after: StoreObject | undefined): Values | undefined {
  const kind = (after ?? before)?.kind
  if (kind === 'stack') return exceptionValues(flagsOf(before), flagsOf(after))
  if (!after || (!before && kind !== 'user')) return undefined
  const old = before ? listed(before) : {}
  const changed = Object.entries(listed(after)).filter(([name, value]) => value !== old[name])
  if (after.kind === 'user') changed.push(...contextChange(before?.kind === 'user' ? before : undefined, after))
  return changed.length > 0 ? Object.fromEntries(changed) : undefined
}

function listed(object: StoreObject): Values {
  if (object.kind === 'user') {
    const { role, stacks, logs } = object.rights
    return { role, stacks: typeof stacks === 'object' ? stacks.join() : '*', logs: String(logs === true) }
  }
  if (object.kind === 'node') return { Role: object.spec.Role ?? '', Availability: object.spec.Availability ?? '' }
  if (object.kind !== 'service') return {}
  const { TaskTemplate, Mode } = object.spec
  return { Image: TaskTemplate?.ContainerSpec?.Image ?? '', Replicas: String(Mode?.Replicated?.Replicas ?? '') }
}

function contextChange(before: User | undefined, { certificate }: User): [string, string][] {
  if (certificate?.serial === before?.certificate?.serial) return []
  return [['context', certificate ? 'export' : 'revoke']]
}

function exceptionValues(before: readonly string[], after: readonly string[]): Values {
  const allow = after.filter((flag) => !before.includes(flag)).join(' ')
  const disallow = before.filter((flag) => !after.includes(flag)).join(' ')
  return { ...(allow && { allow }), ...(disallow && { disallow }) }
}

function flagsOf(object: StoreObject | undefined): readonly string[] {
  if (object?.kind !== 'stack') return []
  const { networks, hosts, ports, folders }: Stack['exceptions'] = object.exceptions
  return Object.entries({ network: networks, host: hosts, port: ports, folder: folders }).flatMap(([flag, values]) =>
    values.map((value) => `--${flag} ${value}`),
  )
}
