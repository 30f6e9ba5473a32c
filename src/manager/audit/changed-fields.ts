// Names the fields that an update changes. The keys of maps and the names of environment variables are part of a path. Any other list is one
// field, because its elements are values, and a value may be a secret.

import type { StoreObject } from '../../api/objects.ts'
import { isRecord, specsEqual } from '../../api/spec-equality.ts'

type Fields = Readonly<Record<string, unknown>>

/** `TaskTemplate.ContainerSpec.Env[PASSWORD]`, `Labels[a.b]`, `rootCa.joinTokens.worker` */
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

/** An element without a usual name before its `=` may be a value that was pasted there, so it goes under the name ''. */
function variables(list: unknown): ReadonlyMap<string, string> {
  const byName = new Map<string, string>()
  for (const item of Array.isArray(list) ? list.map(String) : []) {
    const name = /^[\w.-]+(?==)/.exec(item)?.[0] ?? ''
    byName.set(name, `${byName.get(name) ?? ''}\0${item}`)
  }
  return byName
}
