// Defines where order matters in the lists of a spec. Clients sort these lists in different ways, which must not restart tasks.

import { compareText } from '../../lib/text/compare-text.ts'
import type {
  ContainerSpec,
  GenericResource,
  MountSpec,
  NetworkAttachmentConfig,
  Platform,
  PortConfig,
  SecretReference,
} from '../spec.ts'

type KeyOf = (item: never) => string

const itself = (text: string): string => text
const fileName = ({ File }: Pick<SecretReference, 'File'>): string => File?.Name ?? ''
const target = ({ Target }: MountSpec | NetworkAttachmentConfig): string => Target ?? ''

/**
 * The key of an item, by the field that holds its list. Only items with the same key have an order: of two values for one variable, the last
 * wins. In every other list the whole order counts: Command, Args, Test, Nameservers, Search and Preferences.
 */
const KEYS: ReadonlyMap<string, KeyOf> = new Map<string, KeyOf>([
  ['Env', (variable: string) => variable.split('=', 1)[0] ?? ''],
  ['Groups', itself],
  ['CapabilityAdd', itself],
  ['CapabilityDrop', itself],
  // The engine mounts a folder before those inside it, in whatever order they come.
  ['Mounts', target],
  ['Secrets', fileName],
  ['Configs', fileName],
  // A resolver returns the addresses of one name in the order of their lines.
  ['Hosts', (line: string) => (line.trim().split(/\s+/)[1] ?? '').toLowerCase()],
  // The resolver's options are texts such as `ndots:2`. Those of a tmpfs are lists, and can cancel each other.
  ['Options', (option: string | readonly string[]) => (typeof option === 'string' ? option.split(':', 1)[0]! : '')],
  ['Ulimits', ({ Name }: NonNullable<ContainerSpec['Ulimits']>[number]) => Name ?? ''],
  ['GenericResources', resourceKey],
  ['Constraints', itself],
  ['Platforms', ({ OS, Architecture }: Platform) => `${OS ?? ''}/${Architecture ?? ''}`],
  ['Networks', target],
  ['Aliases', itself],
  ['Addresses', itself],
  ['Ports', portKey],
  ['Subnets', itself],
])

/** Whether the list in this field is a sequence, in which every item's place counts. */
export function isSequence(field: string): boolean {
  return !KEYS.has(field)
}

/** Sorts the items into a canonical order, so that equivalent lists become equal. */
export function inFixedOrder(items: readonly unknown[], field: string): readonly unknown[] {
  const sortKeyOf = KEYS.get(field)
  if (!sortKeyOf) return items
  // A client can send null in place of an item.
  const keyed = items.map((item) => ({ item, key: item ? sortKeyOf(item as never) : '' }))
  return keyed.sort((a, b) => compareText(a.key, b.key)).map(({ item }) => item)
}

function resourceKey({ NamedResourceSpec: named, DiscreteResourceSpec: discrete }: GenericResource): string {
  return named ? `${named.Kind}=${named.Value}` : (discrete?.Kind ?? '')
}

function portKey({ TargetPort, Protocol, PublishedPort, PublishMode, Name }: PortConfig): string {
  return [TargetPort, Protocol, PublishedPort || 0, PublishMode, Name].join(' ')
}
