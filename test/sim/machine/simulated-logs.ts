// A folder and an engine's logs in memory, for the production keeper of logs.

import type { LogOrigin } from '../../../src/api/logs/kept-logs.ts'
import { encodeFrame, STREAM } from '../../../src/api/logs/log-frames.ts'
import type { LogOptions } from '../../../src/api/logs/log-options.ts'
import { DETAILS_FRAME } from '../../../src/api/messages/dispatcher.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { formatTime } from '../../../src/lib/time/clock.ts'
import type { LogSafeguards } from '../../../src/worker/docker/log-links.ts'
import type { ObservedContainer } from '../../../src/worker/executor.ts'
import type { LogFolder } from '../../../src/worker/logs/log-folder.ts'

/** Takes the time of one operation, and may fail. */
export type Pause = () => Promise<void>

const NO_PAUSE: Pause = async () => {}

export function memoryFolder(files: Map<string, Buffer> = new Map(), pause: Pause = NO_PAUSE): LogFolder {
  const later = async <T>(work: () => T): Promise<T> => {
    await pause()
    return work()
  }
  const existing = (name: string): Buffer => {
    const file = files.get(name)
    if (!file) throw new CodedError('ENOENT', `no file ${name}`)
    return file
  }
  return {
    names: () => later(() => [...files.keys()]),
    sizeOf: (name) => later(() => existing(name).length),
    read: (name, at, sizeBytes) => later(() => existing(name).subarray(at, at + sizeBytes)),
    write: async (name, bytes) => {
      await later(() => files.set(name, bytes.subarray(0, bytes.length / 2)))
      await later(() => files.set(name, bytes))
    },
    writeDurably: (name, bytes) => later(() => void files.set(name, bytes)),
    remove: (name) => later(() => void files.delete(name)),
    setAside: (name) => later(() => files.delete(name)),
  }
}

export function logLine(wallMs: number, text: string, stream: number = STREAM.stdout): Buffer {
  return encodeFrame(stream, Buffer.from(`${formatTime(wallMs)} env=hidden ${text}\n`))
}

export function containerOf(taskId: string, state: ObservedContainer['state']): ObservedContainer {
  return { taskId, containerId: taskId, state, pid: 0, exitCode: 0, error: '', health: 'none', ports: [] }
}

export class SimulatedLogs implements LogSafeguards {
  /** the lines of the containers that exist, by task id */
  readonly lines: Map<string, Buffer[]> = new Map()
  readonly links: Map<string, { readonly origin: LogOrigin; readonly lines: readonly Buffer[] }> = new Map()
  pause: Pause = NO_PAUSE

  async *logs({ taskId }: ObservedContainer, _options: LogOptions): AsyncIterable<Uint8Array> {
    await this.pause()
    const lines = this.lines.get(taskId)
    if (!lines) throw new CodedError('ENGINE_ERROR', 'No such container')
    yield DETAILS_FRAME
    yield Buffer.concat(lines.slice(0, 1))
    await this.pause()
    yield Buffer.concat(lines.slice(1))
  }

  async retain({ taskId }: ObservedContainer, origin: LogOrigin): Promise<void> {
    const lines = this.lines.get(taskId)
    if (lines) this.links.set(taskId, { origin, lines })
  }

  async retained(): Promise<readonly LogOrigin[]> {
    return [...this.links.values()].map(({ origin }) => origin)
  }

  async *read(taskId: string): AsyncIterable<Uint8Array> {
    yield* this.links.get(taskId)?.lines ?? []
  }

  async release(taskId: string): Promise<void> {
    this.links.delete(taskId)
  }

  async originOf({ taskId }: ObservedContainer): Promise<LogOrigin> {
    return { taskId, serviceId: '', serviceName: taskId.replace(/-.*/, ''), slot: 0 }
  }
}
