// The containers that write to a volume: finds them, runs hooks in them, and pauses them for a limited time.

import { readFile, rm, writeFile } from 'node:fs/promises'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import { COPY_MAX_PAUSE_LABEL } from '../../api/volumes/labels.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import type { Log } from '../../lib/log.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { NODE_ID_LABEL, TASK_ID_LABEL } from '../docker/container-body.ts'
import { isEngineError, unlessGone } from '../docker/docker-over.ts'
import type { EngineClient } from '../docker/engine-client.ts'
import { textIn } from './directories.ts'
import { folderTest } from './host-folders.ts'

const HOOK_TIMEOUT_MS = 600_000
const MAX_HOOK_OUTPUT = 300
const UNPAUSE_WITHIN_MS = 1_000

interface Listed {
  readonly Id: string
  readonly Names: readonly string[]
  readonly State: string
  readonly Created: number
  readonly Labels: Readonly<Record<string, string>> | null
  readonly Mounts: readonly {
    readonly Name?: string | undefined
    readonly Source?: string
    readonly Driver?: string | undefined
    readonly RW: boolean
  }[]
}

export class VolumeContainers {
  readonly #engine: EngineClient
  readonly #clock: Clock
  readonly #log: Log
  /** The host paths that each container can write to. They never change, and asking the engine again would lengthen a pause. */
  readonly #paths = new Map<string, readonly string[]>()

  constructor({ engine, clock, log }: { readonly engine: EngineClient; readonly clock: Clock; readonly log: Log }) {
    this.#log = log
    this.#engine = engine
    this.#clock = clock
  }

  async isWritten(name: string): Promise<boolean> {
    return (await this.#writers([name])).some(isAlive)
  }

  /** Whether any container refers to the volume, even an ended one. */
  async isMounted(name: string): Promise<boolean> {
    return (await this.#list([name])).length > 0
  }

  /** The names of all volumes that a running container can write to. */
  async written(): Promise<ReadonlySet<string>> {
    const running: readonly Listed[] = await this.#engine.docker().listContainers()
    return new Set(running.flatMap(({ Mounts }) => Mounts.flatMap(({ Name, RW }) => (RW && Name ? [Name] : []))))
  }

  /** @throws {CodedError} CONFLICT if a running container can write to one of the volumes */
  async requireUnwritten(names: readonly string[], except?: 'except by tasks'): Promise<void> {
    const writer = (await this.#writers(names)).find((one) => isAlive(one) && !(except && one.Labels?.[TASK_ID_LABEL]))
    if (writer)
      throw new CodedError('CONFLICT', `the container ${containerName(writer)} writes to the volume: stop it first`)
  }

  /** For replacing the volume's directory, which a container keeps mounted. @throws {CodedError} CONFLICT if one runs, even a reader */
  async requireUnused(name: string): Promise<void> {
    await this.requireUnwritten([name])
    const reader = (await this.#list([name])).find(isAlive)
    if (reader)
      throw new CodedError(
        'CONFLICT',
        `the container ${containerName(reader)} reads the volume, and would keep the old files: stop it first`,
      )
  }

  /** @throws {CodedError} CONFLICT if a running container that is no task has files of the folder mounted, even for reading */
  async requireOnlyTasks(folder: string): Promise<void> {
    const isInFolder = await folderTest([folder])
    const running: readonly Listed[] = await this.#engine.docker().listContainers()
    for (const container of running.filter(({ Labels }) => !Labels?.[TASK_ID_LABEL])) {
      const sources = await Promise.all(container.Mounts.map((mount) => this.#hostPathOf(mount)))
      if (await isInFolder(sources.filter(isFolder)))
        throw new CodedError(
          'CONFLICT',
          `the container ${containerName(container)}, which is no task of the cluster, has ${folder} mounted: stop it first`,
        )
    }
  }

  /** A local volume with `o: bind` is a folder of the host too. */
  async #hostPathOf({ Name, Source = '', Driver }: Listed['Mounts'][number]): Promise<string> {
    if (!Name) return Source
    const volume =
      Driver === 'local' ? await this.#engine.docker().getVolume(Name).inspect().catch(unlessGone) : undefined
    return volume?.Options?.device ?? ''
  }

  /**
   * Removes the exited task containers that refer to the volume, because the engine refuses to remove a volume while any container does.
   */
  async removeEndedTasks(name: string): Promise<void> {
    for (const { Id, State, Labels } of await this.#list([name])) {
      if (State === 'exited' && Labels?.[TASK_ID_LABEL]) await this.#engine.docker().getContainer(Id).remove()
    }
  }

  /**
   * Runs the command in the oldest running task that writes to the volume, if there is one.
   * @throws {CodedError} HOOK_FAILED; WRITERS_CHANGED if the task has ended meanwhile
   */
  async runHook(name: string, command: string, signal: AbortSignal): Promise<void> {
    const tasks = (await this.#writers([name])).filter(
      ({ State, Labels }) => State === 'running' && Labels?.[TASK_ID_LABEL] && Labels[NODE_ID_LABEL] !== '', // not a pre_start step
    )
    const [container] = tasks.sort((a, b) => a.Created - b.Created)
    if (container) await this.#whileRunning(container.Id, () => this.#exec(container, command, signal), signal)
  }

  async #exec(container: Listed, command: string, signal: AbortSignal): Promise<void> {
    const failed = (how: string): CodedError =>
      new CodedError('HOOK_FAILED', `the copy hook in ${containerName(container)} ${how}`)
    const body = { Cmd: ['sh', '-c', command], AttachStdout: true, AttachStderr: true, Tty: true, Env: ['PAGER=cat'] }
    const exec = await this.#engine.docker().getContainer(container.Id).exec(body)
    const stream = await this.#engine.docker(signal).getExec(exec.id).start({ Tty: true })
    const timer = this.#clock.setTimer(HOOK_TIMEOUT_MS, () => stream.destroy(failed('did not end within 10 minutes')))
    let output = ''
    try {
      for await (const chunk of stream) output = `${output}${chunk}`.slice(-MAX_HOOK_OUTPUT)
    } finally {
      timer.cancel()
    }
    const { ExitCode } = await exec.inspect()
    const said = output.replace(/\p{Cc}+/gu, ' ').trim()
    if (ExitCode !== 0) throw failed(`ended with ${ExitCode}${said && `: ${said}`}`)
  }

  /**
   * Runs `work` while no container writes to the volumes.
   * @param pausedFile lists the paused containers, so that the next swarmd can resume them if this one is killed
   * @returns how long containers were paused, in milliseconds
   * @throws {CodedError} PAUSE_TOO_LONG; CONFLICT; WRITERS_CHANGED if a container has started or stopped meanwhile
   */
  async whileStill(
    names: readonly string[],
    maxPauseMs: number,
    pausedFile: string,
    work: (signal: AbortSignal) => Promise<unknown>,
  ): Promise<number> {
    if (maxPauseMs === 0) await this.requireUnwritten(names)
    const running = (await this.#writers(names)).filter(({ State }) => State === 'running').map(({ Id }) => Id)
    await writeFile(pausedFile, running.join(' '))
    const over = new AbortController()
    const clock = realClock(this.#clock)
    const startMs = clock.nowMs()
    const limit = async (): Promise<never> => {
      await sleep(clock, maxPauseMs, over.signal)
      throw new CodedError(
        'PAUSE_TOO_LONG',
        `the last changes needed a pause of more than ${maxPauseMs / 1000}s: raise the volume's label ${COPY_MAX_PAUSE_LABEL}`,
      )
    }
    try {
      for (const id of running) await this.#whileRunning(id, () => this.#engine.docker().getContainer(id).pause())
      const before = await this.#starts(names)
      await Promise.race([work(over.signal), ...(running.length > 0 ? [limit()] : [])])
      if ([...(await this.#starts(names))].some((start) => !before.has(start))) throw disturbed()
    } finally {
      over.abort()
      await this.resume(pausedFile)
    }
    return running.length > 0 ? Math.ceil(clock.nowMs() - startMs) : 0
  }

  async resume(pausedFile: string): Promise<void> {
    for (const id of (await textIn(pausedFile)).split(' ').filter(Boolean)) await this.#resumeOne(id)
    await rm(pausedFile, { force: true })
  }

  /**
   * Unpauses a container, and thaws its cgroup directly if the engine does not answer. That happens if the pause has coincided with the
   * start of an exec, such as a health check: the exec is then frozen while the engine holds the container's lock.
   */
  async #resumeOne(id: string): Promise<void> {
    const unpausing = this.#unpause(id)
    const answered = new AbortController()
    const isStuck = await Promise.race([
      unpausing.then(() => false).finally(() => answered.abort()),
      sleep(realClock(this.#clock), UNPAUSE_WITHIN_MS, answered.signal).then(() => !answered.signal.aborted),
    ])
    const freeze = isStuck ? await freezerOf(id) : undefined
    if (!freeze) return void (await unpausing)
    this.#log.warn({ containerId: id }, 'the engine does not resume a container after a copy, thawing it directly')
    // This and the later calls of `freeze` fail if the container has ended meanwhile, which is harmless.
    await freeze(false).catch(() => {})
    if (await unpausing) return
    // The engine still considers the container paused, and only a successful unpause changes that. An unpause fails on a container
    // that is thawed already, so freeze it again first.
    await freeze(true).catch(() => {})
    try {
      await this.#unpause(id)
    } finally {
      await freeze(false).catch(() => {})
    }
  }

  /** Unpauses a container. Returns false if the container is gone, or not paused. */
  async #unpause(id: string): Promise<boolean> {
    try {
      await this.#engine.docker().getContainer(id).unpause()
      return true
    } catch (error) {
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      return false
    }
  }

  /** If `work` fails because the container has ended, for example in an update, this throws WRITERS_CHANGED instead. */
  async #whileRunning(id: string, work: () => Promise<unknown>, signal?: AbortSignal): Promise<void> {
    try {
      await work()
    } catch (error) {
      const hasEnded = await this.#engine
        .docker(signal)
        .getContainer(id)
        .inspect()
        .then(
          ({ State }) => !State.Running,
          (cause: unknown) => isEngineError(cause, 404),
        )
      throw hasEnded ? disturbed() : error
    }
  }

  /** Returns a fingerprint of each container that can write to the volumes and has ever run. It changes if the container runs again. */
  async #starts(names: readonly string[]): Promise<ReadonlySet<string>> {
    const started = (await this.#writers(names)).filter(({ State }) => State !== 'created' && State !== 'removing')
    if (started.some(({ State }) => State === 'running' || State === 'restarting')) throw disturbed()
    const describe = async ({ Id, State, Labels }: Listed): Promise<string> => {
      if (Labels?.[TASK_ID_LABEL]) return `${Id} ${State}` // a task's container starts only once
      const found = await this.#engine.docker().getContainer(Id).inspect()
      return `${Id} ${State} ${found.State.StartedAt}`
    }
    return new Set(await Promise.all(started.map(describe)))
  }

  async #writers(names: readonly string[]): Promise<readonly Listed[]> {
    const isInFolders = await folderTest(names.filter(isFolder))
    // The engine cannot filter by the source of a bind mount.
    const listed: readonly Listed[] = await (names.some(isFolder)
      ? this.#engine.docker().listContainers({ all: true })
      : this.#list(names))
    if (names.some(isFolder))
      for (const id of this.#paths.keys()) if (!listed.some(({ Id }) => Id === id)) this.#paths.delete(id)
    const writers: Listed[] = []
    for (const container of listed) {
      const written = container.Mounts.filter(({ RW }) => RW)
      const sources = names.some(isFolder) ? await this.#writtenPaths(container) : []
      if (written.some(({ Name = '' }) => names.includes(Name)) || (await isInFolders(sources))) writers.push(container)
    }
    return writers
  }

  async #writtenPaths({ Id, Mounts }: Listed): Promise<readonly string[]> {
    const written = Mounts.filter(({ RW }) => RW)
    const paths = this.#paths.get(Id) ?? (await Promise.all(written.map((mount) => this.#hostPathOf(mount))))
    this.#paths.set(Id, paths)
    return paths.filter(isFolder)
  }

  #list(names: readonly string[]): Promise<readonly Listed[]> {
    return this.#engine.docker().listContainers({ all: true, filters: { volume: [...names] } })
  }
}

function disturbed(): CodedError {
  return new CodedError('WRITERS_CHANGED', 'a container with the volume started or stopped during the copy')
}

function isAlive({ State }: Listed): boolean {
  return State === 'running' || State === 'paused' || State === 'restarting'
}

function containerName({ Names, Id }: Listed): string {
  return Names[0]?.slice(1) ?? Id
}

const CGROUP_ROOT = '/sys/fs/cgroup'

/**
 * Gives direct access to a container's cgroup, for the one case in which the engine cannot unpause it (see `#resumeOne`). Returns a
 * function that freezes or thaws the container; undefined if no process of it is found.
 */
async function freezerOf(containerId: string): Promise<((isFrozen: boolean) => Promise<void>) | undefined> {
  // The pattern ends at the container's own cgroup, because a container with an init system has child cgroups.
  const path = `(/(?:.*?/)?[^/\\n]*${containerId}[^/\\n]*)`
  for (const pid of (await namesIn('/proc')).filter((name) => /^\d+$/.test(name))) {
    const groups = await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '') // the process may have ended
    if (!groups.includes(containerId)) continue
    const [, first] = new RegExp(`^\\d+:freezer:${path}`, 'm').exec(groups) ?? []
    if (first)
      return (isFrozen) => writeFile(`${CGROUP_ROOT}/freezer${first}/freezer.state`, isFrozen ? 'FROZEN' : 'THAWED')
    const [, second] = new RegExp(`^0::${path}`, 'm').exec(groups) ?? []
    if (second) return (isFrozen) => writeFile(`${CGROUP_ROOT}${second}/cgroup.freeze`, isFrozen ? '1' : '0')
  }
  return undefined
}
