// Creates a support bundle: this node's state as a .tar.gz that users can send to others. redact.ts removes secrets from all its contents.

import { execFile } from 'node:child_process'
import { open, readlink, stat } from 'node:fs/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { KINDS, OBJECT_KINDS } from '../../api/kinds/kinds.ts'
import type { ObjectKind, ObjectsByKind, StoreObject } from '../../api/objects.ts'
import { tarOf } from '../../lib/encoding/write-tar.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { type Clock, formatTime, sleep } from '../../lib/time/clock.ts'
import { VERSION } from '../../lib/version.ts'
import {
  encodeClusterInfo,
  encodeConfig,
  encodeNetwork,
  encodeNode,
  encodeSecret,
  encodeService,
  encodeTask,
} from '../../manager/render/render.ts'
import { type ManagerState, observationOf } from '../api/node-state.ts'
import type { Engine } from '../engine/engine.ts'
import { readinessOf } from '../metrics/readiness.ts'
import type { Sample } from '../metrics/sampler.ts'
import { redact, scrub, secretsOf } from './redact.ts'

export interface SupportBundleOptions {
  readonly sample: () => Promise<Sample>
  readonly engine: Engine
  /** functions that read a log, by file name in the bundle; each rejects with the reason if there is no log */
  readonly logs: Readonly<Record<string, () => Promise<string>>>
  readonly clock: Clock
}

/** Maximum number of tasks in the bundle. If there are more, only those that changed last are included. */
const TASKS_MAX = 5_000
/** Logs are searched for at most this many known secrets. If the cluster has more, the bundle contains no logs. */
const WORDS_MAX = 5_000
const SLICE_MS = 8

/**
 * How the bundle encodes each kind of object. Kinds with undefined are left out, because they may hold keys or personal data; metrics.txt
 * only counts them.
 */
const ENCODERS: {
  readonly [K in ObjectKind]: ((object: ObjectsByKind[K], state: ManagerState) => string) | undefined
} = {
  cluster: encodeClusterInfo,
  node: (node, state) => encodeNode(node, observationOf(state)),
  service: (service) => encodeService(service),
  task: (task, { view }) => encodeTask(view, task),
  network: (network) => encodeNetwork(network),
  secret: encodeSecret,
  config: encodeConfig,
  certificate: undefined,
  volume: undefined,
  user: undefined,
  stack: undefined,
  audit: undefined,
  release: undefined,
  revision: undefined,
  channel: undefined,
  repository: undefined,
}

/** Returns the bundle as a .tar.gz. The file bundle.json in it lists the parts that could not be collected. */
export async function supportBundle(options: SupportBundleOptions): Promise<Buffer> {
  const sample = await options.sample()
  const bundle = new Bundle(options.clock)
  const { state } = sample
  await bundle.json('readiness.json', () => readinessOf(sample))
  await bundle.json('node.json', () => nodeOf(sample))
  const docker = options.engine.docker(undefined, 'newest')
  await bundle.json('engine-version.json', () => docker.version())
  await bundle.json('engine-info.json', () => docker.info())
  if (state.kind === 'manager') for (const kind of OBJECT_KINDS) await addObjects(bundle, state, kind)
  await bundle.text('metrics.txt', [], async () => {
    const { renderMetrics } = await import('../metrics/exporter.ts')
    return renderMetrics({ ...sample, loopDelay: undefined }, options.clock)
  })
  const words = state.kind === 'manager' ? [...new Set(secretsOf(state.view))] : []
  for (const [name, read] of Object.entries(options.logs)) {
    await bundle.text(name, words, async () => {
      if (words.length <= WORDS_MAX) return read()
      throw new CodedError(
        'TOO_MANY_SECRETS',
        `the cluster has more than ${WORDS_MAX} secret values, too many to search the logs for`,
      )
    })
  }
  return bundle.pack(sample.wallMs)
}

function nodeOf({ state, membership, engine, dataPlane, diskBytes }: Sample): object {
  const { manager, ...member } = membership ?? {}
  const where = state.kind === 'manager' ? { isLeader: state.isLeader, leader: state.leader } : {}
  const loops = manager?.metrics.loops.map((loop) => ({ ...loop, problems: Object.fromEntries(loop.problems) }))
  return {
    kind: state.kind,
    ...(state.kind === 'error' ? { message: state.message } : {}),
    ...where,
    ...member,
    raft: manager?.raft,
    raftCounters: manager?.metrics.raft,
    loops,
    engine,
    dataPlane,
    diskBytes,
  }
}

async function addObjects<K extends ObjectKind>(bundle: Bundle, state: ManagerState, kind: K): Promise<void> {
  const encode = ENCODERS[kind]
  if (!encode) return
  const name = KINDS[kind].backup.file.replace('.jsonl', '.json')
  const objects = state.view.list(kind)
  if (kind === 'cluster') for (const one of objects) await bundle.json(name, () => JSON.parse(encode(one, state)))
  else await bundle.list(name, kind === 'task' ? latest(objects) : objects, (one) => encode(one, state))
}

function latest<T extends StoreObject>(tasks: readonly T[]): readonly T[] {
  if (tasks.length <= TASKS_MAX) return tasks
  return tasks.toSorted((a, b) => compareText(b.meta.updatedAt, a.meta.updatedAt)).slice(0, TASKS_MAX)
}

class Bundle {
  readonly #clock: Clock
  readonly #files: { readonly name: string; readonly data: Buffer }[] = []
  readonly #missing: Record<string, string> = {}

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async json(name: string, make: () => unknown): Promise<void> {
    await this.#add(name, async () => `${JSON.stringify(redact(await make()), undefined, 1)}\n`)
  }

  async text(name: string, words: readonly string[], make: () => Promise<string>): Promise<void> {
    await this.#add(name, async () => {
      let clean = await make()
      for (let at = 0; at < words.length; at += 50) {
        clean = scrub(clean, words.slice(at, at + 50))
        await sleep(this.#clock, 0)
      }
      return scrub(clean, [])
    })
  }

  /** Writes each object on its own line, and pauses regularly so that other requests are served meanwhile. */
  async list<T>(name: string, objects: readonly T[], encode: (object: T) => string): Promise<void> {
    await this.#add(name, async () => {
      const lines: string[] = []
      let startMs = this.#clock.nowMs()
      for (const object of objects) {
        lines.push(JSON.stringify(redact(JSON.parse(encode(object)))))
        if (this.#clock.nowMs() - startMs < SLICE_MS) continue
        await sleep(this.#clock, 0)
        startMs = this.#clock.nowMs()
      }
      return `[${lines.join(',\n')}]\n`
    })
  }

  pack(wallMs: number): Promise<Buffer> {
    const about = { version: VERSION, time: formatTime(wallMs), missing: this.#missing }
    const first = { name: 'bundle.json', data: Buffer.from(`${JSON.stringify(redact(about), undefined, 1)}\n`) }
    const files = [first, ...this.#files].map(({ name, data }) => ({ name: `swarmctl-support/${name}`, data }))
    return promisify(gzip)(tarOf(files, wallMs))
  }

  async #add(name: string, make: () => Promise<string>): Promise<void> {
    try {
      this.#files.push({ name, data: Buffer.from(await make()) })
    } catch (error) {
      this.#missing[name] = errorMessage(error)
    }
  }
}

const TAIL_BYTES = 256 * 1024
const JOURNAL_LINES = '2000'
const JOURNAL_TIMEOUT_MS = 5_000

/** The last lines of a file. @throws if it cannot be read */
export async function fileTail(path: string): Promise<string> {
  const file = await open(path, 'r')
  try {
    const { size } = await file.stat()
    const start = Math.max(0, size - TAIL_BYTES)
    const { buffer, bytesRead } = await file.read(Buffer.alloc(Math.min(size, TAIL_BYTES)), 0, undefined, start)
    const text = buffer.subarray(0, bytesRead).toString('utf8')
    return start === 0 ? text : text.slice(text.indexOf('\n') + 1)
  } finally {
    await file.close()
  }
}

/** The end of swarmd's own log, from the file of its standard error or from the journal. Throws the reason if it is unreadable. */
export async function ownLog(): Promise<string> {
  const path = await readlink('/proc/self/fd/2')
  if (path.startsWith('/') && (await stat(path)).isFile()) return fileTail(path)
  if (!process.env.JOURNAL_STREAM) throw new Error(`swarmd's log goes to ${path}, which cannot be read back`)
  return journalTail(`_PID=${process.pid}`)
}

/** swarmd-net's log: from its file if swarmd started it, from the journal if systemd did. */
export async function netLog(path: string): Promise<string> {
  try {
    return await fileTail(path)
  } catch (error) {
    if (!process.env.JOURNAL_STREAM) throw error
    return journalTail('_SYSTEMD_UNIT=swarmd-net.service')
  }
}

async function journalTail(match: string): Promise<string> {
  const args = ['--no-pager', '--output=cat', `--lines=${JOURNAL_LINES}`, match]
  const { stdout } = await promisify(execFile)('journalctl', args, {
    timeout: JOURNAL_TIMEOUT_MS,
    maxBuffer: 16 * TAIL_BYTES,
  })
  return stdout.slice(-TAIL_BYTES)
}
