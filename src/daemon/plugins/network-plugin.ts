// Asks a network plugin of this machine for its scope. A plugin with global scope expects the managers to allocate its networks.

import { errorCode } from '../../lib/errors.ts'
import { asObject } from '../engine/engine-json.ts'
import { callPlugin } from './call-plugin.ts'
import { findPlugin } from './find-plugin.ts'

export interface NetworkPlugin {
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
