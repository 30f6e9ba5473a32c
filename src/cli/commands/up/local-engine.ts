// Reaches the Docker Engine of the machine on which swarmctl runs, and reads its volumes.

import { existsSync } from 'node:fs'
import type { Writable } from 'node:stream'
import { withinTime } from '../../../lib/async/within-time.ts'
import { IS_WINDOWS } from '../../../lib/files/local-path.ts'
import { SystemClock } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { DOCKER_SOCKET, normalizeHost, socketPathOf } from '../../docker/address.ts'
import { ApiClient } from '../../docker/client.ts'
import { CliError, ignoreCliError } from '../../line/cli-error.ts'
import { passArchive } from '../stack/data-archive.ts'

const ANSWER_WITHIN_MS = 3_000
const MEASURE_WITHIN_MS = 10_000
const TARGET = '/swarmctl-volume'

/** undefined if no engine answers on the usual sockets, or if the user may not use it. */
export async function localEngine({ environment, globals, clock }: Context): Promise<ApiClient | undefined> {
  const { DOCKER_HOST = '', HOME = '', XDG_RUNTIME_DIR = '' } = environment
  const paths = [
    // DOCKER_HOST names the cluster, unless a flag does.
    ...(globals.changed('host', 'context') ? [socketPathOf(DOCKER_HOST) ?? ''] : []),
    DOCKER_SOCKET,
    `${HOME}/.docker/run/docker.sock`,
    `${HOME}/.colima/default/docker.sock`,
    `${XDG_RUNTIME_DIR}/docker.sock`,
  ]
  const hosts = IS_WINDOWS
    ? [normalizeHost('npipe://', false)]
    : paths.filter(existsSync).map((path) => `unix://${path}`)
  for (const host of hosts) {
    const options = { apiVersion: undefined, note: () => {}, clock: new SystemClock({ unref: true }) }
    const engine = new ApiClient({ host, tls: undefined, contextName: '' }, options)
    const version = await withinTime(clock, ANSWER_WITHIN_MS, undefined, (signal) =>
      Promise.race([
        engine.version().catch(ignoreCliError),
        new Promise<undefined>((resolve) => signal.addEventListener('abort', () => resolve(undefined))),
      ]),
    )
    if (version) return engine
  }
  return undefined
}

/** The bytes in each volume; empty if the engine takes too long to measure them. */
export async function localSizes({ clock }: Context, engine: ApiClient): Promise<ReadonlyMap<string, number>> {
  type Usage = { readonly Volumes?: readonly { Name: string; UsageData?: { Size: number } }[] | null }
  const usage = await withinTime(clock, MEASURE_WITHIN_MS, undefined, (signal) =>
    engine.json<Usage>('GET', '/system/df', { query: { type: 'volume' }, signal }),
  ).catch(() => undefined)
  return new Map(usage?.Volumes?.map(({ Name, UsageData }) => [Name, UsageData?.Size ?? -1]))
}

/** An engine gives out files only from a container. This one is never started, so any image will do. */
export async function writeLocalVolume(
  engine: ApiClient,
  name: string,
  output: Writable,
  signal: AbortSignal,
): Promise<void> {
  const [image] = await engine.json<readonly { readonly Id: string }[]>('GET', '/images/json')
  if (!image) throw new CliError(`cannot read the volume ${name}, because this machine's engine has no image: pull one`)
  const Mounts = [{ Type: 'volume', Source: name, Target: TARGET, ReadOnly: true, VolumeOptions: { NoCopy: true } }]
  const body = { Image: image.Id, Cmd: ['none'], HostConfig: { Mounts, NetworkMode: 'none' } }
  const { Id } = await engine.json<{ readonly Id: string }>('POST', '/containers/create', { body })
  try {
    const request = { query: { path: `${TARGET}/.` }, signal, lasts: 'long' } as const
    await passArchive(await engine.stream('GET', `/containers/${Id}/archive`, request), name, output)
  } finally {
    await engine.text('DELETE', `/containers/${Id}`, { query: { v: '1' } }).catch(ignoreCliError)
  }
}
