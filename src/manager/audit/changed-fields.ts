// Lists the fields that an update changes, with their new values unless those may be secret. A field's path includes map keys and the names
// of environment variables. Any other list counts as one field, because its elements are values and may be secret.

import type { Stack, StoreObject, User } from '../../api/objects.ts'
import { isRecord, specsEqual } from '../../api/spec-equality.ts'

type Fields = Readonly<Record<string, unknown>>

/** Returns paths such as `TaskTemplate.ContainerSpec.Env[PASSWORD]`, `Labels[a.b]` or `rootCa.joinTokens.worker`. */
export function changedFields(before: StoreObject, after: StoreObject): readonly string[] {
  const paths: string[] = []
  compare(askedFor(before), askedFor(after), '', paths)
  return paths
}

function askedFor(object: StoreObject): Fields {
  if (object.kind === 'service') return { ...object.spec, RegistryAuth: object.registryAuth }
  const { meta: _, spec, ...rest } = { spec: {}, ...object }
  return { ...spec, ...rest }
}

function compare(before: Fields, after: Fields, path: string, paths: string[]): void {
  const isMap = /(?:^|\.)(?:Labels|Options|Sysctls|DriverOpts)$/.test(path)
  for (const field of new Set([...Object.keys(before), ...Object.keys(after)])) {
    const [old, next] = [own(before, field), own(after, field)]
    if (old === next) continue
    const place = isMap || !/^\w+$/.test(field) ? `${path}[${field}]` : path === '' ? field : `${path}.${field}`
    // In a map, an empty value differs from an absent one.
    if (isMap) paths.push(place)
    else if (field === 'Env') compareVariables(old, next, place, paths)
    else if (isRecord(old) || isRecord(next))
      compare(isRecord(old) ? old : {}, isRecord(next) ? next : {}, place, paths)
    else if (!specsEqual({ [field]: old }, { [field]: next })) paths.push(place)
  }
}

function own(fields: Fields, name: string): unknown {
  return Object.hasOwn(fields, name) ? fields[name] : undefined
}

function compareVariables(before: unknown, after: unknown, path: string, paths: string[]): void {
  if (specsEqual(before, after)) return
  const [old, next] = [variables(before), variables(after)]
  const changed = [...new Set([...old.keys(), ...next.keys()])].filter((name) => old.get(name) !== next.get(name))
  for (const name of changed) paths.push(name === '' ? path : `${path}[${name}]`)
}

/** An element that does not start with a normal `NAME=` may be a secret pasted by mistake, so it is grouped under the name ''. */
function variables(list: unknown): ReadonlyMap<string, string> {
  const byName = new Map<string, string>()
  for (const item of Array.isArray(list) ? list.map(String) : []) {
    const name = /^[\w.-]+(?==)/.exec(item)?.[0] ?? ''
    byName.set(name, `${byName.get(name) ?? ''}\0${item}`)
  }
  return byName
}

// Values for an audit record, by name. Only the fields that `listed` selects are recorded, because any other may hold a secret.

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
