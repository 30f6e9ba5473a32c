// Secret drivers as in Docker: plugins of this machine with the capability `secretprovider`.

import type { Driver } from '../../api/spec.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { SecretDrivers, SecretRequest } from '../../manager/dispatcher/secret-request.ts'
import type { Engine } from '../engine/engine.ts'
import { asList, asObject, asText } from '../engine/engine-json.ts'
import { callPlugin, pluginError } from './call-plugin.ts'
import { DOCKER_PLACES, findPlugin, notImplemented, type PluginPlaces } from './find-plugin.ts'

const CAPABILITY = 'secretprovider'

export class SecretPlugins implements SecretDrivers {
  readonly #engine: Engine
  readonly #clock: Clock
  readonly #places: PluginPlaces
  /** Addresses of plugins that have confirmed that they provide secrets. */
  readonly #activated = new Set<string>()

  constructor(options: { readonly engine: Engine; readonly clock: Clock; readonly places?: PluginPlaces }) {
    this.#engine = options.engine
    this.#clock = options.clock
    this.#places = options.places ?? DOCKER_PLACES
  }

  async get({ Name: name = '' }: Driver, asked: SecretRequest, signal: AbortSignal): Promise<Uint8Array> {
    const plugin = await findPlugin(name, CAPABILITY, {
      engine: this.#engine,
      places: this.#places,
      clock: this.#clock,
    })
    const call = { clock: this.#clock, signal }
    if (!plugin.managed && !this.#activated.has(plugin.url)) {
      const { Implements } = asObject(await callPlugin(plugin, '/Plugin.Activate', undefined, call))
      if (!asList(Implements).includes(CAPABILITY)) throw notImplemented(name, CAPABILITY)
      this.#activated.add(plugin.url)
    }
    try {
      const { Value, Err } = asObject(await callPlugin(plugin, '/SecretProvider.GetSecret', asked, call))
      if (asText(Err) !== '') throw pluginError(asText(Err))
      return Buffer.from(asText(Value), 'base64')
    } catch (error) {
      // The plugin does not answer, and another one may listen at this address later. So its capabilities are checked
      // again.
      if (error instanceof CodedError && error.retryable) this.#activated.delete(plugin.url)
      throw error
    }
  }
}
