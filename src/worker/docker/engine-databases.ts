// Finds the database servers among all containers of the engine, whoever has started them.

import { realpath } from 'node:fs/promises'
import { posix } from 'node:path'
import type Docker from 'dockerode'
import { databaseServer } from '../../api/database-server.ts'
import type { MountSpec } from '../../api/spec.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Databases, DataDirectory, ServerContainer } from '../executor.ts'
import { NODE_ID_LABEL, SERVICE_NAME_LABEL, TASK_ID_LABEL } from './container-body.ts'
import { unlessGone, unlessRefused } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import { STEP_NODE_LABEL } from './hook-plan.ts'

/** No network has this name. The engine connects a stopped container to it anyway, and names it when it refuses the next start. */
const MISSING_NETWORK = 'swarmd-has-replaced-this-database-server'
/** A container with other mounts rarely has the same directory, through a link. If it hangs, it must not keep all databases down. */
const UNRELATED_WAIT_MS = 3_000
const MAX_KNOWN = 4_096

export class EngineDatabases implements Databases {
  readonly #engine: EngineClient
  readonly #nodeId: string
  readonly #clock: Clock
  /** by container id; a container's command and mounts never change */
  readonly #known = new Map<string, Promise<DataDirectory | undefined>>()

  constructor(engine: EngineClient, { nodeId, clock }: { readonly nodeId: string; readonly clock: Clock }) {
    this.#engine = engine
    this.#nodeId = nodeId
    this.#clock = clock
  }

  directoryOf(containerId: string): Promise<DataDirectory | undefined> {
    const known = this.#known.get(containerId)
    if (known) return known
    if (this.#known.size >= MAX_KNOWN) this.#known.clear()
    const found = findDirectory(this.#engine.docker(), containerId)
    this.#known.set(containerId, found)
    found.catch(() => this.#known.delete(containerId))
    return found
  }

  async serversOn({ path, source }: DataDirectory, state: 'running' | 'exited'): Promise<readonly ServerContainer[]> {
    const ended = { all: true, filters: { status: ['exited'], label: [`${NODE_ID_LABEL}=${this.#nodeId}`] } }
    const listed = await this.#engine.docker().listContainers(state === 'exited' ? ended : {})
    const done = new AbortController()
    const late = sleep(this.#clock, UNRELATED_WAIT_MS, done.signal).then(() => undefined)
    const servers = listed.map(async ({ Id, Names, Labels, Mounts }): Promise<readonly ServerContainer[]> => {
      const written = (Mounts ?? []).flatMap(({ Name, Source, RW }) => (RW ? Name || Source : []))
      if (written.length === 0) return []
      const asked = this.directoryOf(Id)
      const directory = await (written.includes(source) ? asked : Promise.race([asked.catch(unlessRefused), late]))
      if (directory?.path !== path) return []
      // The other names are links: /other/alias.
      const name = Names?.find((one) => one.lastIndexOf('/') === 0)?.slice(1) ?? Id
      return [{ containerId: Id, directory, name, taskId: Labels?.[TASK_ID_LABEL] }]
    })
    return (await Promise.all(servers).finally(() => done.abort())).flat()
  }

  /** Unlike a removal, this keeps the container's log and files. */
  async disable(containerId: string): Promise<void> {
    await this.#engine
      .docker()
      .getNetwork(MISSING_NETWORK)
      .connect({ Container: containerId, EndpointConfig: {} })
      .catch(unlessRefused)
  }
}

async function findDirectory(docker: Docker, containerId: string): Promise<DataDirectory | undefined> {
  const inspected = await docker.getContainer(containerId).inspect().catch(unlessGone)
  if (!inspected) return undefined
  const { Path, Args, Config } = inspected
  const labels = Config.Labels ?? {}
  const isStep = STEP_NODE_LABEL in labels && labels[NODE_ID_LABEL] === ''
  const server = databaseServer(
    { Image: Config.Image, Command: [Path], Args: Args ?? [], Env: Config.Env ?? [], Mounts: mountsOf(inspected) },
    isStep,
  )
  if (!server) return undefined
  const { Type, Source: source = '', Target: target = '' } = server.mount
  const volume =
    Type === 'volume' ? await docker.getVolume(encodeURIComponent(source)).inspect().catch(unlessRefused) : undefined
  const folder = (volume && folderOf(volume)) || source
  // The folder may be missing until the container's first start.
  const root = folder.startsWith('/') ? await realpath(folder).catch(() => folder) : folder
  return {
    path: posix.join(root, server.path, '.'),
    source,
    target,
    subpath: server.path,
    volumeLabels: volume?.Labels ?? {},
    serviceName: labels[SERVICE_NAME_LABEL],
    isConditional: server.isConditional,
    mayBeElsewhere: server.mayBeElsewhere,
  }
}

/** Only `Mounts` has all mounts, and only `HostConfig` has their subpaths. */
function mountsOf({ Mounts, HostConfig }: Docker.ContainerInspectInfo): readonly MountSpec[] {
  const asked: readonly MountSpec[] = (HostConfig.Mounts as readonly MountSpec[] | undefined) ?? []
  return (Mounts ?? []).map(({ Name, Source, Destination, RW }) => ({
    ...asked.find(({ Target = '' }) => posix.resolve('/', Target) === Destination),
    Type: Name ? 'volume' : 'bind',
    Source: Name || Source,
    Target: Destination,
    ReadOnly: !RW,
  }))
}

/** undefined for a plugin's volume, which has a folder only while it is mounted. */
function folderOf({ Driver, Options, Mountpoint }: Docker.VolumeInspectInfo): string | undefined {
  if (Driver !== 'local') return undefined
  return /(^|,)r?bind(,|$)/.test(Options?.o ?? '') ? Options?.device : Mountpoint
}
