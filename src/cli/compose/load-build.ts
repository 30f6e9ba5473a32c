// Reads the `build` of a service.

import { bool, compact, dictionary, environment, itemsIn, mapIn, text, textOf, textOrTexts, texts } from './fields.ts'
import type { Lookup } from './interpolate.ts'
import type { BuildModel } from './model.ts'
import type { MapNode, Node } from './node.ts'

export function loadBuild(service: MapNode, lookup: Lookup): BuildModel | undefined {
  const map = mapIn(service, 'build')
  if (!map) return undefined
  const args = environment(map, 'args')
  // An argument without a value takes it from the variable of the same name. If that is unset too, the Dockerfile's default applies.
  const values = [...(args ?? [])].flatMap(([name, given]) => {
    const value = given ?? lookup(name)
    return value === undefined ? [] : [[name, value] as const]
  })
  const limits = mapIn(map, 'ulimits')
  return compact<BuildModel>({
    context: text(map, 'context'),
    directory: text(map, 'contextFrom') ?? text(map, 'from') ?? '',
    dockerfile: text(map, 'dockerfile'),
    dockerfile_inline: text(map, 'dockerfile_inline'),
    args,
    argValues: new Map(values),
    labels: dictionary(map, 'labels'),
    additional_contexts: dictionary(map, 'additional_contexts'),
    cache_from: texts(map, 'cache_from'),
    cache_to: texts(map, 'cache_to'),
    entitlements: texts(map, 'entitlements'),
    extra_hosts: texts(map, 'extra_hosts'),
    network: text(map, 'network'),
    no_cache: bool(map, 'no_cache'),
    no_cache_filter: textOrTexts(map, 'no_cache_filter'),
    platforms: texts(map, 'platforms'),
    privileged: bool(map, 'privileged'),
    pull: bool(map, 'pull'),
    secrets: itemsIn(map, 'secrets')?.map(secret),
    shm_size: text(map, 'shm_size'),
    ssh: dictionary(map, 'ssh'),
    target: text(map, 'target'),
    ulimits: limits && [...limits.entries].map(([name, { node }]) => `${name}=${ulimit(node)}`),
    at: map.at,
  })
}

/** Whether the builder fetches the context itself, as it does with a URL of Git. */
export function isRemoteContext(context: string): boolean {
  return /^(?:[a-z][a-z0-9+.-]*:\/\/|git@|github\.com\/)/.test(context)
}

function secret(node: Node): { readonly source: string; readonly id: string } {
  const source = text(node, 'source') ?? textOf(node)
  return { source, id: text(node, 'target') || source }
}

function ulimit(node: Node): string {
  return node.kind === 'map' ? `${text(node, 'soft')}:${text(node, 'hard')}` : textOf(node)
}
