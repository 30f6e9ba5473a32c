// Asks this machine's plugins about their drivers: which volume and log drivers exist, and which scope a network driver has. The engine
// lists a plugin that it does not manage only after a container has used it, so such plugins are found by their sockets and files.

import { errorCode } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { EnginePlugin } from '../../worker/docker/describe-engine.ts'
import type { Engine } from '../engine/engine.ts'
import { asList, asObject, asText } from '../engine/engine-json.ts'
import { callPlugin } from './call-plugin.ts'
import {
  capabilityOf,
  DOCKER_PLACES,
  findPlugin,
  localPlugin,
  localPluginNames,
  managedPlugins,
  type PluginAddress,
  type PluginPlaces,
} from './find-plugin.ts'

const TYPES: Readonly<Record<string, string>> = {
  VolumeDriver: 'Volume',
  LogDriver: 'Log',
  volumedriver: 'Volume',
  logdriver: 'Log',
}
/** Time limit for a plugin's answer. It is short, because a plugin that does not answer is asked again for the next list. */
const TIMEOUT_MS = 2_000
const PLUGINS_MAX = 100

export class DriverPlugins {
  readonly #engine: Engine
  readonly #clock: Clock
  readonly #places: PluginPlaces
  /** The capabilities of the plugins that have answered, by the plugin's address. */
  #answered: ReadonlyMap<string, readonly string[]> = new Map()

  constructor(options: { readonly engine: Engine; readonly clock: Clock; readonly places?: PluginPlaces }) {
    this.#engine = options.engine
    this.#clock = options.clock
    this.#places = options.places ?? DOCKER_PLACES
  }

  /** Lists the drivers of all plugins. Never throws: a plugin that does not answer is left out. */
  async list(): Promise<readonly EnginePlugin[]> {
    const [managed, local] = await Promise.all([this.#managed(), this.#local()])
    return [...managed, ...local]
  }

  async #managed(): Promise<readonly EnginePlugin[]> {
    const plugins = await managedPlugins(this.#engine, this.#clock)
    return plugins
      .filter(({ Enabled }) => Enabled === true)
      .flatMap(({ Name, Config }) => {
        const { Types } = asObject(asObject(Config).Interface)
        return described(asText(Name), asList(Types).map(capabilityOf))
      })
  }

  async #local(): Promise<readonly EnginePlugin[]> {
    const names = (await localPluginNames(this.#places)).slice(0, PLUGINS_MAX)
    const answered = new Map<string, readonly string[]>()
    const found = await Promise.all(
      names.map(async (name) => {
        try {
          const plugin = await localPlugin(name, this.#places)
          if (!plugin) return []
          const implemented = this.#answered.get(plugin.url) ?? (await this.#activate(plugin))
          answered.set(plugin.url, implemented)
          return described(name, implemented)
        } catch {
          return [] // the engine logs the problem when a container needs the plugin
        }
      }),
    )
    this.#answered = answered
    return found.flat()
  }

  async #activate(plugin: PluginAddress): Promise<readonly string[]> {
    const call = { clock: this.#clock, signal: new AbortController().signal, timeoutMs: TIMEOUT_MS }
    return asList(asObject(await callPlugin(plugin, '/Plugin.Activate', undefined, call)).Implements).map(asText)
  }
}

function described(name: string, implemented: readonly string[]): readonly EnginePlugin[] {
  return implemented.flatMap((capability) => {
    const Type = TYPES[capability]
    return Type === undefined ? [] : [{ Type, Name: name }]
  })
}

interface NetworkPlugin {
  /** whether the plugin has global scope, and so expects the managers to allocate its networks */
  readonly isGlobal: boolean
  /** whether the engine manages the plugin; false for what Docker calls a legacy plugin */
  readonly isManaged: boolean
}

/** Finds a network plugin and asks it for its scope; undefined if there is no such plugin, or if it does not answer. */
export async function networkPlugin(
  name: string,
  options: Parameters<typeof findPlugin>[2],
  signal: AbortSignal,
): Promise<NetworkPlugin | undefined> {
  try {
    const plugin = await findPlugin(name, 'networkdriver', options)
    const answer = await callPlugin(plugin, '/NetworkDriver.GetCapabilities', undefined, { ...options, signal })
    return { isGlobal: asObject(answer).Scope === 'global', isManaged: plugin.managed }
  } catch (error) {
    if (errorCode(error)?.startsWith('PLUGIN_')) return undefined
    throw error
  }
}
