// Preserves a container's log in case somebody else removes the container: `docker rm -f` leaves no time to read it, and swarmd may be
// stopped. The log is preserved by a hard link to its json-file, which costs nothing while the task runs. This works only if the links and
// the engine's data are on the same file system.

import { createReadStream } from 'node:fs'
import { link, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type Docker from 'dockerode'
import type { LogOrigin } from '../../api/logs/kept-logs.ts'
import { encodeDetails, encodeFrame, STREAM } from '../../api/logs/log-frames.ts'
import type { Task } from '../../api/objects.ts'
import { maskedSecretIds } from '../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { logVersionOf } from '../../api/tasks/log-version.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { errorMessage } from '../../lib/errors.ts'
import { parseBytes } from '../../lib/go-text/units.ts'
import type { Log } from '../../lib/log.ts'
import type { ObservedContainer } from '../executor.ts'
import { type EngineClient, lines } from './engine-client.ts'

/** Content of the JSON file that is stored beside each hard link. */
interface Note {
  readonly format: 1
  readonly origin: LogOrigin
  readonly path: string
  /** The size at which the engine rotates the log file; undefined if it never rotates the file. */
  readonly fullBytes?: number | undefined
}

interface JsonLine {
  readonly log: string
  readonly stream: string
  readonly time: string
  readonly attrs?: Readonly<Record<string, string>>
}

/** At most this many bytes are read from the end of a log file, since a log without rotation can have any size. */
const READ_BYTES_MAX = 64 * 1024 * 1024

export class LogLinks implements LogSafeguards {
  readonly #engine: EngineClient
  readonly #folder: string
  readonly #log: Log
  #notes: Promise<Map<string, Note>> | undefined
  /** tasks whose logs cannot be linked, remembered to avoid further requests to the engine */
  readonly #unfit = new Set<string>()

  constructor(options: { readonly engine: EngineClient; readonly folder: string; readonly log: Log }) {
    this.#engine = options.engine
    this.#folder = options.folder
    this.#log = options.log
  }

  async retain(container: ObservedContainer, origin: LogOrigin, signal: AbortSignal): Promise<void> {
    const { taskId } = origin
    if (this.#unfit.has(taskId)) return
    const path = this.#path(taskId, 'link')
    try {
      const notes = await this.#load()
      const known = notes.get(taskId)
      if (known && (await stat(path)).ino === (await stat(known.path)).ino) return
      const note = known ?? noteOf(await this.#inspect(container, signal), origin)
      // Replace the link by removing and recreating it, not by a rename. Engine 20.10 would mistake a rename for a log rotation, and
      // `docker logs -f` would wait forever for a new file.
      await rm(path, { force: true })
      await link(note.path, path)
      notes.set(taskId, note)
      if (!known) await writeFile(this.#path(taskId, 'json'), JSON.stringify(note), { mode: 0o600 })
    } catch (error) {
      this.#log.debug({ taskId, reason: errorMessage(error) }, 'could not link the log of a task')
      this.#unfit.add(taskId)
    }
  }

  async retained(): Promise<readonly LogOrigin[]> {
    return [...(await this.#load()).values()].map(({ origin }) => origin)
  }

  async *read(taskId: string): AsyncIterable<Uint8Array> {
    const note = (await this.#load()).get(taskId)
    if (!note) return
    const path = this.#path(taskId, 'link')
    const { size } = await stat(path)
    if (size >= (note.fullBytes ?? Infinity)) return
    for await (const line of lines(createReadStream(path, { start: Math.max(0, size - READ_BYTES_MAX) }))) {
      const frame = frameOf(line)
      if (frame) yield frame
    }
  }

  async release(taskId: string): Promise<void> {
    this.#unfit.delete(taskId)
    if (!(await this.#load()).delete(taskId)) return
    for (const kind of ['json', 'link'] as const) await rm(this.#path(taskId, kind), { force: true })
  }

  async originOf(container: ObservedContainer, signal: AbortSignal): Promise<LogOrigin> {
    const labels = (await this.#inspect(container, signal)).Config.Labels ?? {}
    return {
      taskId: container.taskId,
      serviceId: labels['com.docker.swarm.service.id'] ?? '',
      serviceName: labels['com.docker.swarm.service.name'] ?? '',
      slot: Number(/\.(\d{1,9})\.\w+$/.exec(labels['com.docker.swarm.task.name'] ?? '')?.[1] ?? 0),
    }
  }

  #inspect({ containerId }: ObservedContainer, signal: AbortSignal): Promise<Docker.ContainerInspectInfo> {
    return this.#engine.docker(signal).getContainer(containerId).inspect()
  }

  #path(taskId: string, kind: 'link' | 'json'): string {
    return join(this.#folder, `${taskId}.${kind}`)
  }

  #load(): Promise<Map<string, Note>> {
    this.#notes ??= readNotes(this.#folder).catch((error: unknown) => {
      this.#notes = undefined
      throw error
    })
    return this.#notes
  }
}

/** Reads all notes. Deletes every file that does not belong to a link with a valid note. */
async function readNotes(folder: string): Promise<Map<string, Note>> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const names = new Set(await readdir(folder))
  const notes = new Map<string, Note>()
  for (const name of names) {
    const taskId = name.replace(/\.link$/, '')
    if (taskId === name) continue
    const note = tryJson(await readFile(join(folder, `${taskId}.json`), 'utf8').catch(() => '')) as Note | undefined
    if (note?.format === 1) notes.set(taskId, note)
  }
  for (const name of names)
    if (!notes.has(name.replace(/\.(link|json)$/, ''))) await rm(join(folder, name), { force: true })
  return notes
}

function noteOf({ LogPath: path, HostConfig: { LogConfig } }: Docker.ContainerInspectInfo, origin: LogOrigin): Note {
  if (LogConfig?.Type !== 'json-file' || !path) throw new Error('its log driver is not json-file')
  const size = LogConfig.Config?.['max-size']
  // The engine reads `20m` as 20,000,000.
  const power = 'kmgtp'.indexOf(/[kmgtp]/.exec(size?.toLowerCase() ?? '')?.[0] ?? ' ') + 1
  const fullBytes = size === undefined ? undefined : Math.floor((parseBytes(size) / 1024 ** power) * 1000 ** power)
  return { format: 1, origin, path, fullBytes }
}

/** Turns a line of a json-file log into a log frame; undefined if the line is cut off. */
function frameOf(text: string): Buffer | undefined {
  const line = tryJson(text) as JsonLine | undefined
  if (typeof line?.time !== 'string') return undefined
  const timestamp = line.time.replace(/(?:\.(\d+))?Z$/, (_, fraction: string = '') => `.${fraction.padEnd(9, '0')}Z`)
  const stream = line.stream === 'stderr' ? STREAM.stderr : STREAM.stdout
  return encodeFrame(stream, Buffer.from(`${timestamp} ${encodeDetails(line.attrs ?? {})} ${line.log}`))
}

/** What LogKeeper needs from the engine besides the executor's `logs`. */
export interface LogSafeguards {
  /** Preserves the log of a running container, in case somebody else removes the container. Never throws. */
  retain(container: ObservedContainer, origin: LogOrigin, signal: AbortSignal): Promise<void>
  /** The tasks whose logs are retained, including those retained by an earlier process. */
  retained(): Promise<readonly LogOrigin[]>
  /** The retained log as frames, with timestamps and details. Yields nothing if the engine has since rotated the file. */
  read(taskId: string): AsyncIterable<Uint8Array>
  release(taskId: string): Promise<void>
  /** Reads the task's identity from the container's labels. */
  originOf(container: ObservedContainer, signal: AbortSignal): Promise<LogOrigin>
}

export function originOf(task: Task): LogOrigin {
  const { id: taskId, serviceId, serviceName, slot, serviceLabels, jobIteration, spec } = task
  const secretIds = maskedSecretIds(spec.ContainerSpec)
  return {
    taskId,
    serviceId,
    serviceName,
    slot,
    stack: serviceLabels[STACK_LABEL],
    jobIteration,
    logVersion: logVersionOf(task),
    secretIds,
  }
}
