// Bounds the logs of tasks for which nobody has chosen a bound. The engine's default driver, json-file, has none and fills the disk.

import { type EngineClient, isEngineError } from './engine-client.ts'

/** The engine's own default for its driver `local`. */
export const ROTATION: Readonly<Record<string, string>> = { 'max-size': '20m', 'max-file': '5' }

export type LogDriverOptions = Readonly<Record<string, string>>

/**
 * The options that the engine gives to json-file by its configuration. No request tells them, but a container shows them, so this creates
 * one that is never started.
 * @throws {CodedError} the errors of EngineClient
 */
export async function engineLogOptions(engine: EngineClient, nodeId: string, image: string): Promise<LogDriverOptions> {
  const name = `swarmd-log-options-${nodeId}`
  const remove = () =>
    engine.json({ method: 'DELETE', path: `/containers/${name}`, query: { v: true } }).catch((error: unknown) => {
      if (!isEngineError(error, 404)) throw error
    })
  // A crash may have left it.
  await remove()
  const body = { Image: image, Entrypoint: ['true'], HostConfig: { NetworkMode: 'none' } }
  await engine.json({ method: 'POST', path: '/containers/create', query: { name }, body })
  try {
    type Inspected = { HostConfig: { LogConfig: { Config: LogDriverOptions | null } } }
    const { HostConfig } = await engine.json<Inspected>({ method: 'GET', path: `/containers/${name}/json` })
    return HostConfig.LogConfig.Config ?? {}
  } finally {
    await remove()
  }
}
