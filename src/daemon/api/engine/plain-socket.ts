// Gives a plain container that binds /var/run/docker.sock the socket of swarmd, as a task gets it. Only admins create containers, so it has
// its creator's rights.

import { errorMessage } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import { isEngineSocketPath, type SocketSource } from '../../../worker/docker/container-body.ts'
import type { Engine } from '../../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'

const SOCKET_LABEL = 'io.swarmctl.cluster-socket'
const RETRY_MS = 2_000

/**
 * @param body the body of `POST /containers/create`
 * @returns the same object if the container binds no socket, or `sourceOf` has none for it
 */
export async function withClusterSocket(
  body: JsonObject,
  sourceOf: () => Promise<SocketSource | undefined>,
): Promise<JsonObject> {
  const host = asObject(body.HostConfig)
  const [binds, mounts] = [asList(host.Binds), asList(host.Mounts)]
  const isSocketBind = (bind: unknown): boolean => isEngineSocketPath(asText(bind).split(':')[0])
  const isSocketMount = (mount: unknown): boolean =>
    asObject(mount).Type === 'bind' && isEngineSocketPath(asText(asObject(mount).Source))
  const asked = [...binds.filter(isSocketBind).map(mountOf), ...mounts.filter(isSocketMount).map(asObject)]
  const socket = asked.length > 0 ? await sourceOf() : undefined
  if (!socket) return body
  // Not as `Binds`: after a reboot, the engine would create a folder at the missing path.
  const ours = asked.map((mount) => ({
    ...mount,
    Source: socket.path,
    ...(socket.isShared && { BindOptions: { ...asObject(mount.BindOptions), Propagation: 'rslave' } }),
  }))
  return {
    ...body,
    Labels: { ...asObject(body.Labels), [SOCKET_LABEL]: 'true' },
    HostConfig: {
      ...host,
      Binds: binds.filter((bind) => !isSocketBind(bind)),
      Mounts: [...mounts.filter((mount) => !isSocketMount(mount)), ...ours],
    },
  }
}

function mountOf(bind: unknown): JsonObject {
  const [Source, Target = Source, options = ''] = asText(bind).split(':')
  return { Type: 'bind', Target, ReadOnly: options.split(',').includes('ro') }
}

interface ResumeOptions {
  readonly engine: Engine
  readonly source: () => Promise<SocketSource>
  readonly clock: Clock
  readonly log: Log
}

/** After a reboot, the socket is missing until swarmd runs. This creates it, and starts the containers that failed to restart without it. */
export async function resumeSocketUsers(
  { engine, source, clock, log }: ResumeOptions,
  signal: AbortSignal,
): Promise<void> {
  const docker = engine.docker(signal, 'newest')
  const list = () => docker.listContainers({ all: true, filters: { label: [SOCKET_LABEL] } }).catch(() => undefined)
  let users = await list()
  while (!users && !signal.aborted) users = await sleep(clock, RETRY_MS, signal).then(list)
  for (const { Id } of users ?? []) {
    try {
      await source()
      const { State, HostConfig } = await docker.getContainer(Id).inspect()
      const restarts = ['always', 'unless-stopped'].includes(HostConfig.RestartPolicy?.Name ?? '')
      if (restarts && !State.Running && State.Error !== '') await docker.getContainer(Id).start()
    } catch (error) {
      log.warn(
        { containerId: Id, reason: errorMessage(error) },
        'could not start a container that uses the Docker socket',
      )
    }
  }
}
