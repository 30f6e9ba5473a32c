// Lists the differences between two specs field by field, for users. The list is empty exactly if `isSameSpec` finds the
// specs the same.

import { inFixedOrder, isSequence } from './list-order.ts'
import { isBlank, isMap, isRecord, isSameSpec, specsEqual } from './spec-equality.ts'

/** `Before` is undefined for a new field, `After` for a removed one. */
export interface FieldChange {
  /** the field's path, such as `TaskTemplate.ContainerSpec.Image`, `Labels["a.b"]` or `EndpointSpec.Ports[80/tcp].PublishedPort` */
  readonly Path: string
  readonly Before?: unknown
  readonly After?: unknown
}

/** Maps a field with an object's id to the field with that object's name. If both change, only the name is listed. */
const NAME_OF_ID: Readonly<Record<string, string>> = { SecretID: 'SecretName', ConfigID: 'ConfigName' }

/** The changes from `before` to `after`: first the fields of `before` in their order, then new fields. */
export function diffSpecs(before: unknown, after: unknown): readonly FieldChange[] {
  return [...differences(before, after, '', '')]
}

function* differences(before: unknown, after: unknown, path: string, field: string): Generator<FieldChange> {
  const [was, is] = [before ?? undefined, after ?? undefined]
  if ((isRecord(was) || isRecord(is)) && isRecord(was ?? {}) && isRecord(is ?? {})) {
    yield* ofRecords(isRecord(was) ? was : {}, isRecord(is) ? is : {}, path, isMap(field))
    return
  }
  if (Array.isArray(was ?? []) && Array.isArray(is ?? []) && !isSequence(field)) {
    if (isSameSpec({ [field]: was }, { [field]: is })) return
    const listOf = (list: unknown): readonly unknown[] => inFixedOrder(Array.isArray(list) ? list : [], field)
    const changes = [...ofLists(listOf(was), listOf(is), path)]
    yield* changes
    // Even if no item has changed, the order may have changed in a way that matters.
    if (changes.length > 0) return
  }
  if (isEqual(was, is, field)) return
  yield change(path, isBlank(was, field) ? undefined : was, isBlank(is, field) ? undefined : is)
}

/** Compares the two values of a field. Its name is needed, because in some fields an explicit zero differs from an absent value. */
function isEqual(before: unknown, after: unknown, field: string): boolean {
  return specsEqual({ [field]: before }, { [field]: after })
}

function* ofRecords(
  before: Readonly<Record<string, unknown>>,
  after: Readonly<Record<string, unknown>>,
  path: string,
  areMaps: boolean,
): Generator<FieldChange> {
  const fields = [...Object.keys(before), ...Object.keys(after).filter((field) => !(field in before))]
  for (const field of fields) {
    const name = NAME_OF_ID[field]
    if (name !== undefined && before[name] !== after[name]) continue
    const place = /^\w+$/.test(field) ? `${path === '' ? '' : `${path}.`}${field}` : `${path}[${JSON.stringify(field)}]`
    if (!areMaps) yield* differences(before[field], after[field], place, field)
    else if (before[field] !== after[field]) yield change(place, before[field], after[field])
  }
}

/** Compares the elements that have the same name in both lists. Any other element was removed or added as a whole. */
function* ofLists(before: readonly unknown[], after: readonly unknown[], path: string): Generator<FieldChange> {
  const olds = byName(before)
  const news = byName(after)
  for (const [name, old] of olds) {
    if (!news.has(name)) yield change(`${path}[${name}]`, old, undefined)
    else yield* differences(old, news.get(name), `${path}[${name}]`, '')
  }
  for (const [name, added] of news) if (!olds.has(name)) yield change(`${path}[${name}]`, undefined, added)
}

function byName(list: readonly unknown[]): ReadonlyMap<string, unknown> {
  const named = new Map<string, unknown>()
  for (const item of list) {
    const [name, value] = nameAndValue(item)
    let unique = name
    for (let again = 2; named.has(unique); again++) unique = `${name} #${again}`
    named.set(unique, value)
  }
  return named
}

function nameAndValue(item: unknown): readonly [string, unknown] {
  if (typeof item === 'string') {
    // `NAME=value`, as in the environment
    const [, name, value] = /^([A-Za-z_]\w*)=([\s\S]*)$/.exec(item) ?? []
    return name === undefined ? [item, item] : [name, value]
  }
  if (!isRecord(item)) return [JSON.stringify(item), item]
  const file = isRecord(item.File) ? item.File.Name : undefined
  const port =
    item.TargetPort === undefined ? undefined : `${String(item.TargetPort)}/${String(item.Protocol ?? 'tcp')}`
  const name = file ?? port ?? item.Target ?? item.SecretName ?? item.ConfigName ?? item.Name ?? item.Subnet
  return [typeof name === 'string' ? name : JSON.stringify(item), item]
}

function change(Path: string, Before: unknown, After: unknown): FieldChange {
  return { Path, ...(Before === undefined ? {} : { Before }), ...(After === undefined ? {} : { After }) }
}
