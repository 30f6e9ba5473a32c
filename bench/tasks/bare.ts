/**
 * Measures how long the Docker Engines alone take to start and stop containers, without a cluster. All containers are
 * handled at once, spread over all engines.
 */
import { callApi } from '../../lab/engine-api.ts'
import type { Lab } from '../../lab/lab.ts'

export interface BareContainer {
  readonly socketPath: string
  readonly id: string
}

export async function engineCall(socketPath: string, method: string, path: string, body?: unknown): Promise<string> {
  const answer = await callApi(socketPath, { method, path, body })
  if (answer.status >= 400) throw new Error(`${method} ${path}: ${answer.status} ${answer.body.trim()}`)
  return answer.body
}

async function begin(socketPath: string, networks: readonly string[] = []): Promise<BareContainer> {
  const body = { Image: 'busybox:latest', StopTimeout: 1 }
  const { Id: id } = JSON.parse(await engineCall(socketPath, 'POST', '/containers/create', body)) as { Id: string }
  for (const name of networks) await engineCall(socketPath, 'POST', `/networks/${name}/connect`, { Container: id })
  await engineCall(socketPath, 'POST', `/containers/${id}/start`)
  return { socketPath, id }
}

const stop = ({ socketPath, id }: BareContainer): Promise<string> =>
  engineCall(socketPath, 'POST', `/containers/${id}/stop`)

const remove = ({ socketPath, id }: BareContainer): Promise<string> =>
  engineCall(socketPath, 'DELETE', `/containers/${id}?force=1&v=1`)

function places(lab: Lab, count: number): readonly string[] {
  const sockets = lab.hosts.map((host) => host.paths.engineSocket)
  return Array.from({ length: count }, (_, index) => sockets[index % sockets.length] ?? '')
}

export interface BareRun {
  /** time to create and start all containers at once */
  readonly startMs: number
  /** time to stop `stopped` of them */
  readonly stopMs: number
  /** time to stop and remove the others */
  readonly removeMs: number
}

/** Starts `count` containers, stops `stopped` of them, then stops and removes the rest. */
export async function bareRun(lab: Lab, count: number, stopped: number): Promise<BareRun> {
  const startedMs = performance.now()
  const made = await Promise.all(places(lab, count).map((socketPath) => begin(socketPath)))
  const runningMs = performance.now()
  await Promise.all(made.slice(0, stopped).map(stop))
  const stoppedMs = performance.now()
  await Promise.all(made.slice(stopped).map((container) => stop(container).then(() => remove(container))))
  const removedMs = performance.now()
  await Promise.all(made.slice(0, stopped).map(remove))
  return { startMs: runningMs - startedMs, stopMs: stoppedMs - runningMs, removeMs: removedMs - stoppedMs }
}

/** How many milliseconds longer a container takes to start on two of the engine's own bridges than on one, for each of `pairs` tries. */
export async function secondLinkMs(lab: Lab, pairs: number): Promise<readonly number[]> {
  const [socketPath = ''] = places(lab, 1)
  const Name = 'bench-second'
  const startMs = async (networks: readonly string[]): Promise<number> => {
    const startedMs = performance.now()
    const container = await begin(socketPath, networks)
    const tookMs = performance.now() - startedMs
    await remove(container)
    return tookMs
  }
  await engineCall(socketPath, 'POST', '/networks/create', { Name })
  const added: number[] = []
  while (added.length < pairs) added.push((await startMs([Name])) - (await startMs([])))
  await engineCall(socketPath, 'DELETE', `/networks/${Name}`)
  return added
}
