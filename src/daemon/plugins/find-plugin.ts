// Finds a plugin as Docker's engine does: first among the engine's managed plugins, then by its socket, then by a file with its address.

import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Engine } from '../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../engine/engine-json.ts'

export interface PluginPlaces {
  /** folder with NAME.sock or NAME/NAME.sock; the socket of a managed plugin is in a subfolder with the plugin's id */
  readonly sockets: string
  /** folders with NAME.spec or NAME.json, directly or below NAME/ */
  readonly specs: readonly string[]
}

export const DOCKER_PLACES: PluginPlaces = {
  sockets: '/run/docker/plugins',
  specs: ['/etc/docker/plugins', '/usr/lib/docker/plugins'],
}

export interface PluginTls {
  readonly insecure: boolean
  /** paths; '' if absent */
  readonly caFile: string
  readonly certFile: string
  readonly keyFile: string
}

export interface PluginAddress {
  /** unix:///path, tcp://host:port, http://… or https://… */
  readonly url: string
  readonly tls?: PluginTls
  /** whether the engine manages the plugin; if so, the engine knows its capabilities */
  readonly managed: boolean
}

const ENGINE_WAIT_MS = 3_000
const NAME = /^[A-Za-z0-9][\w.-]*$/

/** @throws {CodedError} PLUGIN_NOT_FOUND, PLUGIN_DISABLED, PLUGIN_INVALID */
export async function findPlugin(
  name: string,
  capability: string,
  { engine, places, clock }: { readonly engine: Engine; readonly places: PluginPlaces; readonly clock: Clock },
): Promise<PluginAddress> {
  const managed = managedPlugin(name, capability, await managedPlugins(engine, clock), places.sockets)
  if (managed) return managed
  const local = await localPlugin(name, places)
  if (local) return local
  throw new CodedError('PLUGIN_NOT_FOUND', `plugin ${JSON.stringify(name)} not found`)
}

/** Finds a plugin that the engine does not manage, by its socket or file. @throws {CodedError} PLUGIN_INVALID */
export async function localPlugin(name: string, places: PluginPlaces): Promise<PluginAddress | undefined> {
  // The name is validated first, because a name such as `../x` could lead out of the folder.
  if (NAME.test(name)) {
    for (const path of pathsOf(places.sockets, name, '.sock')) {
      if ((await stat(path).catch(() => undefined))?.isSocket()) return { url: `unix://${path}`, managed: false }
    }
    for (const path of places.specs.flatMap((folder) =>
      ['.spec', '.json'].flatMap((end) => pathsOf(folder, name, end)),
    )) {
      const text = await readIfThere(path)
      if (text !== undefined) return path.endsWith('.json') ? fromJson(path, text) : checked(path, text.trim())
    }
  }
  return undefined
}

/** The names of all plugins that `localPlugin` can find, sorted. */
export async function localPluginNames({ sockets, specs }: PluginPlaces): Promise<readonly string[]> {
  const names = new Set<string>()
  for (const folder of [sockets, ...specs]) {
    const entries = await readdir(folder, { withFileTypes: true }).catch(() => []) // the folder may not exist
    for (const entry of entries) {
      if (entry.isDirectory()) names.add(entry.name)
      else if (/\.(?:sock|spec|json)$/.test(entry.name)) names.add(entry.name.replace(/\.\w+$/, ''))
    }
  }
  return [...names].sort()
}

function pathsOf(folder: string, name: string, end: string): readonly string[] {
  return [join(folder, `${name}${end}`), join(folder, name, `${name}${end}`)]
}

/** Lists the plugins that the engine manages. The list is empty if the engine does not answer, so that other plugins can still be used. */
export async function managedPlugins(engine: Engine, clock: Clock): Promise<readonly JsonObject[]> {
  const over = new AbortController()
  const late = sleep(clock, ENGINE_WAIT_MS, over.signal).then(() => undefined)
  const listing = engine.docker(over.signal, 'newest').listPlugins()
  const plugins = await Promise.race([listing.catch(() => undefined), late])
  over.abort()
  return asList(plugins).map(asObject)
}

function managedPlugin(
  name: string,
  capability: string,
  plugins: readonly JsonObject[],
  sockets: string,
): PluginAddress | undefined {
  const full = name.includes(':') ? name : `${name}:latest`
  const found = plugins.find((plugin) => plugin.Name === full)
  if (!found) return undefined
  if (found.Enabled !== true)
    throw new CodedError('PLUGIN_DISABLED', `plugin ${JSON.stringify(full)} found but disabled`)
  const { Types, Socket } = asObject(asObject(found.Config).Interface)
  if (!asList(Types).some((type) => capabilityOf(type) === capability)) throw notImplemented(full, capability)
  return { url: `unix://${join(sockets, asText(found.Id), asText(Socket))}`, managed: true }
}

/**
 * Reads the name of a capability, such as `secretprovider`. The engine writes a capability as text,
 * `docker.secretprovider/1.0`, or as an object with the field `Capability`.
 */
export function capabilityOf(type: unknown): string {
  return typeof type === 'string' ? (/^docker\.([^/]+)\//.exec(type)?.[1] ?? '') : asText(asObject(type).Capability)
}

export function notImplemented(name: string, capability: string): CodedError {
  return new CodedError('PLUGIN_INVALID', `plugin ${JSON.stringify(name)} does not implement ${capability}`)
}

async function readIfThere(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8')
  } catch (error) {
    if (errorCode(error) === 'ENOENT' || errorCode(error) === 'ENOTDIR') return undefined
    throw new CodedError('PLUGIN_INVALID', `cannot read ${path}: ${errorMessage(error)}`)
  }
}

function fromJson(path: string, text: string): PluginAddress {
  const { Addr, TLSConfig } = asObject(tryJson(text))
  const tls = asObject(TLSConfig)
  const caFile = asText(tls.CAFile)
  return {
    ...checked(path, asText(Addr)),
    tls: {
      // Without a CA file, the plugin's certificate is not checked, as in the engine.
      insecure: caFile === '' || tls.InsecureSkipVerify === true,
      caFile,
      certFile: asText(tls.CertFile),
      keyFile: asText(tls.KeyFile),
    },
  }
}

function checked(path: string, url: string): PluginAddress {
  if (/^(?:unix:\/\/\/.|(?:tcp|https?):\/\/.)/.test(url)) return { url, managed: false }
  throw new CodedError(
    'PLUGIN_INVALID',
    `${path} contains no valid plugin address: ${JSON.stringify(url.slice(0, 100))}`,
  )
}
