// Limits the size of task logs that have no configured limit. The engine's default driver, json-file, would fill the disk.

import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

/** The limits for a json-file log. They equal the defaults of the engine's log driver `local`. */
export const ROTATION: Readonly<Record<string, string>> = { 'max-size': '20m', 'max-file': '5' }

export type LogDriverOptions = Readonly<Record<string, string>>

/**
 * The options for json-file from the engine's configuration. The API shows them only on a container, so this creates a temporary container
 * that is never started.
 * @throws {CodedError} the errors of EngineClient
 */
export async function engineLogOptions(engine: EngineClient, nodeId: string, image: string): Promise<LogDriverOptions> {
  const name = `swarmd-log-options-${nodeId}`
  const container = engine.docker().getContainer(name)
  const remove = () => container.remove({ v: true }).catch(unlessGone)
  // A crash may have left this container behind.
  await remove()
  const body = { Image: image, Entrypoint: ['true'], HostConfig: { NetworkMode: 'none' } }
  await engine.docker().createContainer({ ...body, name })
  try {
    return (await container.inspect()).HostConfig.LogConfig?.Config ?? {}
  } finally {
    await remove()
  }
}
