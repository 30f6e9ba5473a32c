// Where the mounts of a service keep their files, in a form that shows when two mounts with different names lead to the same files.

import { posix } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { isSystemPath, overlaps } from '../../api/mounts/bind-sources.ts'
import { isInMemory } from '../../api/mounts/data-mounts.ts'
import { isSocketMount } from '../../api/mounts/socket-checks.ts'
import { expandContainerSpec, type TemplateContext } from '../../api/services/task-template.ts'
import type { Driver, MountSpec, ServiceSpec } from '../../api/spec.ts'
import { TemplateBudget } from '../../lib/go-text/template/template-budget.ts'
import type { StoreView } from '../store/types.ts'
import { isGlobal, replicas } from '../tasks/service-settings.ts'

export type Place =
  | { readonly kind: 'volume'; readonly name: string }
  | { readonly kind: 'folder'; readonly path: string }
  /** What a volume's driver options name. `server` is empty for a device of the node. */
  | { readonly kind: 'storage'; readonly server: string; readonly path: string }

export interface MountPlace {
  /** with its templates expanded */
  readonly mount: MountSpec
  readonly place: Place
}

/** Templates are expanded for this many slots. The records of the volumes have the names of further ones. */
const MAX_SLOTS = 100
const IN_ENGINE = /^\/var\/lib\/docker\/volumes\/([^/]+)/
/** `host:/export`, `:/export` and `//host/share` */
const REMOTE_DEVICE = /^(?:\/\/([^/]+)|(.*?):)(\/.*)$/

/** The places of all tasks of the service, on any node. */
export function mountPlaces(view: StoreView, spec: ServiceSpec): readonly MountPlace[] {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
  const isTemplate = (mount: MountSpec): boolean => JSON.stringify(mount).includes('{{')
  const templates = mounts.filter(isTemplate)
  const expanded = taskContexts(view, spec, JSON.stringify(templates)).flatMap((context) =>
    templates.flatMap((mount) => expandedMount(mount, context)),
  )
  return [...mounts.filter((mount) => !isTemplate(mount)), ...expanded].flatMap((mount) =>
    placesOf(mount).map((place) => ({ mount, place })),
  )
}

/** System paths describe the node, and have nobody's data. */
export function folderPlaces(source: string): readonly Place[] {
  if (!source.startsWith('/') || isSystemPath(source)) return []
  const path = posix.resolve(source)
  const [, name] = IN_ENGINE.exec(path) ?? []
  return [name ? { kind: 'volume', name } : { kind: 'folder', path }]
}

export function haveFilesInCommon(one: Place, other: Place): boolean {
  switch (one.kind) {
    case 'volume':
      return other.kind === 'volume' && one.name === other.name
    case 'folder':
      return other.kind === 'folder' && overlaps(one.path, other.path)
    case 'storage':
      return other.kind === 'storage' && one.server === other.server && overlaps(one.path, other.path)
  }
}

function placesOf(mount: MountSpec): readonly Place[] {
  const { Type = 'volume', Source = '', VolumeOptions } = mount
  if (Type === 'bind') return isSocketMount(mount) ? [] : folderPlaces(Source)
  if (Type !== 'volume' && Type !== 'cluster') return []
  const named: readonly Place[] = Source ? [{ kind: 'volume', name: Source }] : []
  return [...named, ...driverPlaces(VolumeOptions?.DriverConfig)]
}

function driverPlaces(driver: Driver | undefined): readonly Place[] {
  const { Name, Options = {} } = driver ?? {}
  const { device = '', o = '' } = Options
  if (isInMemory(driver)) return []
  if (/(^|,)r?bind(,|$)/.test(o)) return folderPlaces(device)
  if (device) {
    const [, share, host, path = device] = REMOTE_DEVICE.exec(device) ?? []
    const server = /(?:^|,)addr=([^,]*)/.exec(o)?.[1] ?? share ?? host ?? ''
    return [{ kind: 'storage', server: server.toLowerCase(), path: posix.resolve('/', path).replace(/^\/$/, '') }]
  }
  // Only its plugin knows what an option means. One with a slash or a colon is an address, whereas a size or a class is none.
  const addresses = Object.entries(Options).filter(([, value]) => /[/:]/.test(value))
  if ((Name || 'local') === 'local' || addresses.length === 0) return []
  return [{ kind: 'storage', server: Name ?? '', path: addresses.map(String).sort().join(' ') }]
}

/** A template that fails has no place: the worker rejects its task. */
function expandedMount(mount: MountSpec, context: TemplateContext): readonly MountSpec[] {
  try {
    return expandContainerSpec({ Mounts: [mount] }, context).Mounts ?? []
  } catch {
    return []
  }
}

/** An id that does not exist yet is replaced by the service's name, which no other service has. */
function taskContexts(view: StoreView, spec: ServiceSpec, templates: string): readonly TemplateContext[] {
  if (!templates.includes('{{')) return []
  const { Name: name = '', Labels: labels = {} } = spec
  const service = { id: view.byName('service', name)?.id ?? name, name, labels }
  const budget = new TemplateBudget(LIMITS.serviceTemplateCharacters)
  const all = view.list('node').map(({ id, description: { Hostname = '', Platform = {} } }) => ({
    id,
    hostname: Hostname,
    platform: Platform,
  }))
  const nodes = isGlobal(spec) || templates.includes('Node') ? all : all.slice(0, 1)
  const count = isGlobal(spec) ? 1 : Math.min(Math.max(replicas(spec), 1), MAX_SLOTS)
  return Array.from({ length: count }, (_, at) => String(at + 1)).flatMap((number) =>
    nodes.map((node) => {
      const slot = isGlobal(spec) ? node.id : number
      return { service, node, task: { id: name, name: `${name}.${slot}.${name}`, slot }, budget }
    }),
  )
}
