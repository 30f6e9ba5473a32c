// Finds an object by user input (a full id, a full name, or the beginning of an id that matches only one object), and networks by subnet.

import { type Network, type ObjectsByKind, taskName } from '../../api/objects.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Cidr } from '../../lib/ip/cidr.ts'
import type { StoreView } from './types.ts'

export type Findable = Exclude<keyof ObjectsByKind, 'cluster'>
export type Found<K extends Findable> = ObjectsByKind[K]

/**
 * @throws {CodedError} NO_SUCH_OBJECT (`service x not found`), AMBIGUOUS
 */
export function find<K extends Findable>(view: StoreView, kind: K, input: string): ObjectsByKind[K] {
  const exact = view.get(kind, input)
  if (exact !== undefined) return exact
  const named = byFullName(view, kind, input)
  const found = named.length > 0 || input === '' ? named : view.list(kind).filter((each) => each.id.startsWith(input))
  const [first, ...others] = found
  if (first === undefined)
    throw new CodedError('NO_SUCH_OBJECT', `${kind} ${input} not found`, { details: { kind, input } })
  if (others.length > 0) {
    throw new CodedError('AMBIGUOUS', `${kind} ${input} is ambiguous (${found.length} matches found)`)
  }
  return first
}

/** Like `find`, but returns undefined if there is no match or more than one. */
export function findOptional<K extends Findable>(
  view: StoreView,
  kind: K,
  input: string,
): ObjectsByKind[K] | undefined {
  try {
    return find(view, kind, input)
  } catch (error) {
    if (error instanceof CodedError) return undefined
    throw error
  }
}

function byFullName<K extends Findable>(view: StoreView, kind: K, name: string): readonly ObjectsByKind[K][] {
  // The store's index ignores case.
  return (namesakes(view, kind, name) as readonly ObjectsByKind[K][]).filter((each) => objectName(each) === name)
}

function namesakes(view: StoreView, kind: Findable, name: string): readonly ObjectsByKind[Findable][] {
  if (kind === 'node') return view.nodesNamed(name)
  if (kind === 'volume') return view.volumesNamed(name)
  if (kind !== 'service' && kind !== 'network' && kind !== 'secret' && kind !== 'config') return view.list(kind)
  const named = view.byName(kind, name)
  return named ? [named] : []
}

export function objectName(object: ObjectsByKind[Findable]): string {
  switch (object.kind) {
    case 'certificate':
    case 'audit':
    case 'repository':
      return object.id
    case 'user':
    case 'stack':
    case 'channel':
      return object.name
    case 'release':
      return `${object.stack} ${object.number}`
    case 'task':
      return taskName(object)
    case 'node':
      return object.description.Hostname ?? ''
    case 'service':
    case 'network':
    case 'secret':
    case 'config':
    case 'volume':
    case 'revision':
      return object.spec.Name ?? ''
  }
}

/** The networks that overlap with one of the subnets, sorted by id. */
export function overlappingNetworks(view: StoreView, subnets: readonly Cidr[]): readonly Network[] {
  const ids = new Set(subnets.flatMap((cidr) => view.subnets().overlapping(cidr)))
  return [...ids].sort().flatMap((id) => view.get('network', id) ?? [])
}
