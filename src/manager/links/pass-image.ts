// Sends an image from one node's engine to another's, over a direct link if possible.

import type { PlanJson } from '../../api/images/commands.ts'
import { LINK_BROKEN } from '../../api/links/commands.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Links } from './links.ts'
import type { NodeCommands } from './node-commands.ts'

export interface ImageRoute {
  readonly nodeIds: readonly [from: string, to: string]
  readonly commands: NodeCommands
  readonly links: Links
  readonly signal: AbortSignal
}

/**
 * @param relay sends the image through the leader, if there is no link or it breaks
 * @returns the names and ids that the engine has loaded
 */
export async function passImage(
  { nodeIds, commands, links, signal }: ImageRoute,
  name: string,
  plan: PlanJson,
  relay: () => Promise<readonly string[]>,
): Promise<readonly string[]> {
  try {
    return await links.during(nodeIds, signal, async ({ link }, linked) => {
      if (link === undefined) return relay()
      const [loaded] = await Promise.all([
        commands.call(nodeIds[1], { kind: 'load-image', plan, link }, linked),
        commands.call(nodeIds[0], { kind: 'send-image', name, plan, link }, linked),
      ])
      return Array.isArray(loaded) ? loaded.map(String) : []
    })
  } catch (error) {
    if (error instanceof Error && errorCode(error.cause) === LINK_BROKEN) return relay()
    throw error
  }
}
