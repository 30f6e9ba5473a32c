// Finds the database servers among all containers of the engine, whoever has started them.

import { realpath } from 'node:fs/promises'
import { posix } from 'node:path'
import type Docker from 'dockerode'
import type { Container } from '../../api/database/guess.ts'
import { databaseLabel, databaseRole } from '../../api/database/role.ts'
import { type Program, programOf } from '../../api/database/twin.ts'
import { overlaps } from '../../api/mounts/bind-sources.ts'
import type { Task } from '../../api/objects.ts'
import type { OtherServer } from '../../api/observe/task-cause.ts'
import type { Labels, MountSpec } from '../../api/spec.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Databases, DataDirectory, LabelsOf, ServerContainer } from '../executor.ts'
import { serverOn, type Writer } from '../server-on.ts'
import { NODE_ID_LABEL, SERVICE_NAME_LABEL, TASK_ID_LABEL } from './container-body.ts'
import { keepDatabase } from './database-volumes.ts'
import { unlessGone, unlessRefused } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import { STEP_NODE_LABEL } from './hook-plan.ts'
import { lockingPid, runsServer } from './locking-server.ts'
import { plainName, plainWriter } from './task-volumes.ts'

/** No network has this name. The engine connects a stopped container to it anyway, and names it when it refuses the next start. */
const MISSING_NETWORK = 'swarmd-has-replaced-this-database-server'
/** A container with other mounts rarely has the same directory, through a link. If it hangs, it must not keep all databases down. */
const UNRELATED_WAIT_MS = 3_000
const MAX_KNOWN = 4_096

interface EngineDatabasesOptions {
  readonly nodeId: string
  readonly clock: Clock
  readonly engineProc?: string
}

export class EngineDatabases implements Databases {
  readonly #engine: EngineClient
  readonly #nodeId: string
  readonly #clock: Clock
  readonly #proc: string
  /** by container id and database label; a container's command and mounts never change */
  readonly #directories = new Map<string, Promise<DataDirectory | undefined>>()
  /** by container id */
  readonly #writers = new Map<string, Promise<Writer | undefined>>()

  constructor(engine: EngineClient, { nodeId, clock, engineProc = '/proc' }: EngineDatabasesOptions) {
    this.#proc = engineProc
    this.#engine = engine
    this.#nodeId = nodeId
    this.#clock = clock
  }

  directoryOf(containerId: string, labels: Labels | undefined): Promise<DataDirectory | undefined> {
    return remembered(this.#directories, `${containerId} ${databaseLabel(labels) ?? ''}`, () =>
      findDirectory(this.#engine.docker(), containerId, labels),
    )
  }

  async serversOn(
    own: DataDirectory,
    state: 'running' | 'exited',
    labelsOf: LabelsOf,
  ): Promise<readonly ServerContainer[]> {
    const ended = { all: true, filters: { status: ['exited'], label: [`${NODE_ID_LABEL}=${this.#nodeId}`] } }
    const listed = await this.#engine.docker().listContainers(state === 'exited' ? ended : {})
    const done = new AbortController()
    const late = sleep(this.#clock, UNRELATED_WAIT_MS, done.signal).then(() => undefined)
    const servers = listed.map(async ({ Id, Names, Labels, Mounts }): Promise<readonly ServerContainer[]> => {
      const written = (Mounts ?? []).flatMap(({ Name, Source, RW }) => (RW ? Name || Source : []))
      if (written.length === 0) return []
      const labels = labelsOf(Labels?.[TASK_ID_LABEL])
      const mayReach = written.includes(own.source) || Mounts.some(({ Source, RW }) => RW && overlaps(Source, own.path))
      const mayHide = state === 'running' && mayReach && databaseLabel(labels) === undefined
      const asked = serverOn(own, {
        labels,
        directory: async () =>
          (await this.directoryOf(Id, labels)) ?? (mayHide ? this.#hiddenServer(Id, own) : undefined),
        writer: () => remembered(this.#writers, Id, () => findWriter(this.#engine.docker(), Id)),
      })
      const directory = await (written.includes(own.source) ? asked : Promise.race([asked.catch(unlessRefused), late]))
      if (!directory) return []
      return [{ containerId: Id, directory, name: plainName({ Id, Names }), taskId: Labels?.[TASK_ID_LABEL] }]
    })
    return (await Promise.all(servers).finally(() => done.abort())).flat()
  }

  /** Not remembered, because a container may start and stop such a server at any time. */
  async #hiddenServer(containerId: string, own: DataDirectory): Promise<DataDirectory | undefined> {
    const pid = await lockingPid(own.path)
    if (pid === undefined) return undefined
    const inspected = await this.#engine.docker().getContainer(containerId).inspect().catch(unlessGone)
    const runs = inspected && (await runsServer(`${this.#proc}/${inspected.State.Pid}`, pid, own.path))
    return runs ? { ...own, isConditional: false } : undefined
  }

  plainWriter(containerId: string, volumes: readonly string[]): Promise<OtherServer | undefined> {
    return plainWriter(this.#engine.docker(), containerId, volumes)
  }

  keep(task: Task, containerId: string): Promise<void> {
    return keepDatabase(this.#engine.docker(), task, containerId, () => this.disable(containerId))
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

function remembered<T>(known: Map<string, Promise<T>>, key: string, find: () => Promise<T>): Promise<T> {
  const earlier = known.get(key)
  if (earlier) return earlier
  if (known.size >= MAX_KNOWN) known.clear()
  const found = find()
  known.set(key, found)
  found.catch(() => known.delete(key))
  return found
}

async function findDirectory(
  docker: Docker,
  containerId: string,
  serviceLabels: Labels | undefined,
): Promise<DataDirectory | undefined> {
  const inspected = await docker.getContainer(containerId).inspect().catch(unlessGone)
  if (!inspected) return undefined
  const labels = inspected.Config.Labels ?? {}
  const container = containerOf(inspected)
  const role = databaseRole(container, serviceLabels, {
    isOneShot: () => STEP_NODE_LABEL in labels && labels[NODE_ID_LABEL] === '',
  })
  if (!role?.place) return undefined
  const { mount, path: subpath } = role.place
  const { root, volumeLabels } = await sourceOf(docker, mount)
  return {
    path: posix.join(root, subpath, '.'),
    source: mount.Source ?? '',
    target: mount.Target ?? '',
    subpath,
    volumeLabels,
    serviceName: labels[SERVICE_NAME_LABEL],
    program: programOf(container),
    saidBy: role.saidBy,
    isConditional: role.isConditional,
    mayBeElsewhere: role.mayBeElsewhere,
  }
}

async function findWriter(docker: Docker, containerId: string): Promise<Writer | undefined> {
  const inspected = await docker.getContainer(containerId).inspect().catch(unlessGone)
  if (!inspected) return undefined
  const paths = mountsOf(inspected)
    .filter(({ ReadOnly }) => !ReadOnly)
    .map(async (mount) => posix.join((await sourceOf(docker, mount)).root, mount.VolumeOptions?.Subpath ?? '', '.'))
  return { paths: await Promise.all(paths), program: await programIn(docker, inspected) }
}

async function programIn(docker: Docker, inspected: Docker.ContainerInspectInfo): Promise<Program> {
  const { Config } = (await docker.getImage(inspected.Image).inspect().catch(unlessRefused)) ?? {}
  return programOf(containerOf(inspected), [Config?.Entrypoint ?? [], Config?.Cmd ?? []].flat())
}

function containerOf(inspected: Docker.ContainerInspectInfo): Container {
  const { Path, Args, Config } = inspected
  return { Image: Config.Image, Command: [Path], Args: Args ?? [], Env: Config.Env ?? [], Mounts: mountsOf(inspected) }
}

/** `root` is the same for all containers that have the mount's volume or folder. */
async function sourceOf(
  docker: Docker,
  { Type, Source = '' }: MountSpec,
): Promise<{ readonly root: string; readonly volumeLabels: Labels }> {
  const volume =
    Type === 'volume' ? await docker.getVolume(encodeURIComponent(Source)).inspect().catch(unlessRefused) : undefined
  const folder = (volume && folderOf(volume)) || Source
  // The folder may be missing until the container's first start.
  const root = folder.startsWith('/') ? await realpath(folder).catch(() => folder) : folder
  return { root, volumeLabels: volume?.Labels ?? {} }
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
