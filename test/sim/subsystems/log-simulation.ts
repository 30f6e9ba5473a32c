// Kept logs: the production keeper of one node, while quiet and noisy tasks end, containers are removed by the worker and by hand, an admin
// deletes logs, the disk comes under pressure, and swarmd is killed at any moment.

import { createHash } from 'node:crypto'
import { timeOfLine } from '../../../src/api/logs/log-frames.ts'
import type { DiskPressure } from '../../../src/api/nodes/disk-pressure.ts'
import type { Task } from '../../../src/api/objects.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { LOG_SUFFIX } from '../../../src/worker/logs/log-file.ts'
import { LogKeeper } from '../../../src/worker/logs/log-keeper.ts'
import { aTask } from '../../support/objects.ts'
import { containerOf, logLine, memoryFolder, SimulatedLogs } from '../machine/simulated-logs.ts'
import { VirtualClock } from '../world/virtual-clock.ts'
import type { RouteSimulationResult } from './route-simulation.ts'

const BOUNDS = { sizeBytes: 2 ** 20, ageMs: 86_400_000 }
const NOISY: readonly string[] = ['noisy1', 'noisy2', 'noisy3', 'noisy4', 'noisy5']
const PRESSURE: readonly DiskPressure[] = [{ Path: '/', FreeBytes: 1, SizeBytes: 100 }]
const OPERATIONS = 300
const CALM_MS = 60_000

export async function simulateLogs(options: {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}): Promise<RouteSimulationResult & { readonly quietLogs: number }> {
  const random = new SeededRandom(options.seed)
  const clock = new VirtualClock()
  const files = new Map<string, Buffer>()
  const engine = new SimulatedLogs()
  const tasks = new Map<string, Task>()
  const running = new Set<string>()
  /** the number of lines of each quiet task whose log must be there in the end */
  const owed = new Map<string, number>()
  /** tasks whose container was removed while only swarmd's memory had their log */
  const unlinked = new Set<string>()
  const deletedUntilMs = new Map<string, number>()
  const events: string[] = []
  let failure: Error | undefined
  let pressure: readonly DiskPressure[] = []
  let swarmd: { readonly keeper: LogKeeper; readonly life: AbortController } | undefined
  const pick = <T>(all: readonly T[]): T => all[random.below(all.length)]!
  const trace = (line: string): void => {
    events.push(line)
    options.onTrace?.(line)
  }
  const ensure = (isTrue: boolean, invariant: string, detail: string): void => {
    if (!isTrue) failure ??= new Error(`${invariant}: ${detail}`)
  }
  const usedBytes = (): number =>
    [...files].reduce((sum, [name, { length }]) => sum + (name.endsWith(LOG_SUFFIX) ? length : 0), 0)
  const observed = (id: string) => containerOf(id, running.has(id) ? 'running' : 'exited')
  const ofService = (name: string) => (id: string) => id.startsWith(`${name}-`)

  const startSwarmd = (): void => {
    const life = new AbortController()
    // A killed process never continues.
    const pause = async (): Promise<void> => {
      await sleep(clock, random.below(20))
      if (life.signal.aborted) await new Promise(() => {})
      ensure(usedBytes() <= BOUNDS.sizeBytes, 'kept logs stay within their bounds', `${usedBytes()} bytes`)
    }
    engine.pause = () => sleep(clock, random.below(100))
    const parts = { executor: engine, safeguards: engine, pressure: () => pressure, clock, log: silentLog }
    const keeper = new LogKeeper({ ...parts, folder: memoryFolder(files, pause) })
    swarmd = { keeper, life }
    void keeper.run(life.signal)
    keeper.onList([...engine.lines.keys()].map(observed), (id) => tasks.get(id))
    keeper.set(BOUNDS)
    trace('swarmd starts')
  }
  const killSwarmd = (): void => {
    swarmd?.life.abort()
    swarmd = undefined
    trace('swarmd is killed')
  }
  const startTask = (serviceName: string): string => {
    const id = `${serviceName}-${tasks.size}`
    const noise = (): string => Buffer.from(random.bytes(3_000)).toString('base64')
    const texts = NOISY.includes(serviceName) ? Array.from({ length: random.below(60) }, noise) : ['hello']
    tasks.set(id, aTask(id, serviceName, { serviceName }))
    engine.lines.set(
      id,
      texts.map((text) => logLine(clock.wallMs(), text)),
    )
    running.add(id)
    swarmd?.keeper.onChange(observed(id), tasks.get(id))
    trace(`${id} starts`)
    return id
  }
  const end = (id: string): void => {
    if (!running.delete(id)) return
    const lines = engine.lines.get(id)!
    lines.push(logLine(clock.wallMs(), 'bye'))
    if (ofService('quiet')(id) && pressure.length === 0) owed.set(id, lines.length)
  }
  const remove = async (id: string): Promise<void> => {
    if (!swarmd) return
    const { keeper, life } = swarmd
    end(id)
    const startMs = clock.nowMs()
    await clock.wait(keeper.beforeRemoval(observed(id), life.signal), CALM_MS)
    const waitedMs = clock.nowMs() - startMs
    ensure(waitedMs <= 3_000, 'convergence', `the removal of ${id} has waited ${waitedMs} ms`)
    if (!engine.links.has(id) && !keeper.store.logs.has(id)) unlinked.add(id)
    if (waitedMs === 3_000 && unlinked.has(id)) owed.delete(id)
    engine.lines.delete(id)
    keeper.onGone(observed(id))
    trace(`${id} is removed`)
  }
  const removeByHand = (id: string): void => {
    end(id)
    if (!engine.links.has(id) && !swarmd?.keeper.store.logs.has(id)) owed.delete(id)
    engine.lines.delete(id)
    swarmd?.keeper.onGone(observed(id))
    trace(`${id} is removed by hand`)
  }
  const crash = (): void => {
    for (const id of unlinked) if (!swarmd?.keeper.store.logs.has(id)) owed.delete(id)
    unlinked.clear()
    killSwarmd()
  }
  const deleteLogs = async (name: string): Promise<void> => {
    const atMs = clock.wallMs()
    if (
      !swarmd ||
      (await clock.wait(
        swarmd.keeper.delete(name).catch(() => -1),
        CALM_MS,
      )) < 0
    )
      return
    deletedUntilMs.set(name, atMs)
    trace(`the logs of ${name} are deleted`)
  }
  const setPressure = (next: readonly DiskPressure[]): void => {
    pressure = next
    swarmd?.keeper.pressureChanged()
  }
  const squeeze = async (): Promise<void> => {
    if (!swarmd) return
    setPressure(PRESSURE)
    await clock.advance(CALM_MS)
    ensure(usedBytes() <= BOUNDS.sizeBytes / 32, 'kept logs stay within their bounds', `${usedBytes()} under pressure`)
    owed.clear()
    setPressure([])
    trace('the disk was under pressure')
  }
  const finish = (id: string): void => {
    end(id)
    swarmd?.keeper.onChange(observed(id), tasks.get(id))
  }
  const operate = (id: string | undefined): unknown =>
    pick<() => unknown>([
      () => finish(startTask(pick(NOISY))),
      () => finish(startTask(pick(NOISY))),
      () => startTask(pick(['quiet', 'leaky', ...NOISY])),
      () => random.below(3) === 0 && startTask(pick(['quiet', 'leaky'])),
      () => id && finish(id),
      () => id && remove(id),
      () => id && remove(id),
      () => id && removeByHand(id),
      () => (swarmd ? random.below(4) === 0 && crash() : startSwarmd()),
      () => swarmd ?? startSwarmd(),
      () => (random.below(40) === 0 ? squeeze() : random.below(8) === 0 && deleteLogs('leaky')),
    ])()

  startSwarmd()
  for (let left = OPERATIONS; left > 0 && !failure; left--) {
    await operate(engine.lines.size > 0 ? pick([...engine.lines.keys()]) : undefined)
    await clock.advance(pick([0, 10, 100, 3_000]))
  }
  if (!swarmd) startSwarmd()
  for (const id of [...running]) finish(id)
  await clock.advance(CALM_MS)
  const { store } = swarmd!.keeper
  for (const id of owed.keys()) ensure(store.logs.has(id), 'a noisy service evicts no log of a quiet one', id)
  for (const [id, log] of store.logs) {
    const blocks = await clock.wait(Promise.all(log.blocks.map((block) => store.read(log, block))), CALM_MS)
    const lines = blocks.flat()
    const isWhole = blocks.every(({ length }) => length > 0) && lines.length === (owed.get(id) ?? lines.length)
    ensure(isWhole && lines.at(-1)!.payload.includes(' bye'), 'convergence', `the log of ${id} is not whole`)
    const deletedUs = (deletedUntilMs.get(log.origin.serviceName) ?? 0) * 1000
    ensure(timeOfLine(lines[0]?.payload ?? Buffer.of()) > deletedUs, 'deleted logs stay deleted', id)
  }
  const strays = [...files.keys()].filter((name) => name.endsWith(LOG_SUFFIX)).length - store.logs.size
  ensure(
    strays === 0 && engine.links.size === 0,
    'convergence',
    `${strays} files and ${engine.links.size} links are left`,
  )
  killSwarmd()
  const digest = createHash('sha256')
    .update([...events, ...store.logs.keys()].join())
    .digest('hex')
    .slice(0, 16)
  const virtualMs = Math.round(clock.nowMs())
  return { digest, failure, lastEvents: failure ? events.slice(-60) : [], virtualMs, quietLogs: owed.size }
}
