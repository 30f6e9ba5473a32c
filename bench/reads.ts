/**
 * How long `status`, `why`, the scheduler and releases take with 1,000 and 10,000 tasks and volumes, without a lab:
 *
 *   node build/bench/reads.js [--against DIR] [--only PATTERN]
 *
 * DIR is another built checkout. Builds and sizes take turns in one process. PATTERN selects rows, such as 'one service: why'.
 */
import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import type { StoreObject } from '../src/api/objects.ts'
import { atOnce } from '../src/lib/async/slices.ts'
import { SeededRandom } from '../src/lib/random.ts'
import type * as Plan from '../src/manager/control/stacks/stack-plan.ts'
import type * as Why from '../src/manager/control/why/why.ts'
import type * as Nodes from '../src/manager/placement/cluster-map.ts'
import type * as Problems from '../src/manager/problems/find-problems.ts'
import type * as Releases from '../src/manager/releases/release-controller.ts'
import type * as Scheduling from '../src/manager/scheduler/scheduler.ts'
import type * as Storing from '../src/manager/store/store.ts'
import type * as Ties from '../src/manager/volumes/volume-ties.ts'
import { filledCluster, NOW_MS as nowMs, RELEASED_STACK, SHAPES } from './managers/filled-cluster.ts'

type Read = () => unknown

interface Time {
  readonly elapsedMs: number
  readonly cpuMs: number
}

const SIZES = [1_000, 10_000]
const [ROW_MS, TURN_MS, MIN_ROUNDS] = [1_800, 20, 4]

/** The reads of the build in this folder, by their names. None changes an object. */
async function readsOf(build: URL, objects: readonly StoreObject[]): Promise<Readonly<Record<string, Read>>> {
  const load = <T>(path: string): Promise<T> => import(new URL(`src/manager/${path}.js`, build).href) as Promise<T>
  const { Store } = await load<typeof Storing>('store/store')
  const { clusterStatus } = await load<typeof Problems>('problems/find-problems')
  const { why } = await load<typeof Why>('control/why/why')
  const { ClusterMap } = await load<typeof Nodes>('placement/cluster-map')
  const { Scheduler } = await load<typeof Scheduling>('scheduler/scheduler')
  const { VOLUME_TIES } = await load<typeof Ties>('volumes/volume-ties')
  const { ReleaseController } = await load<typeof Releases>('releases/release-controller')
  const { planStackDeployment } = await load<typeof Plan>('control/stacks/stack-plan')

  const store = new Store()
  store.restore(2, objects)
  const context = { nowMs, random: new SeededRandom(1) }
  const [scheduler, releases] = [new Scheduler(VOLUME_TIES), new ReleaseController()]
  const waiting = [...scheduler.start(store)].flatMap((id) => id ?? [])
  assert(waiting.includes('s0'), 'the first service waits for a node')
  assert(!releases.reconcile(store, RELEASED_STACK, context).done, 'the release goes on')
  const Services = store
    .servicesOfStack(RELEASED_STACK)
    .map(({ spec }) => ({ Spec: spec, Secrets: [], Configs: [], KeepImage: true }))
  const wanted = { Services, Networks: [], Secrets: [], Configs: [], Prune: false }
  let passes = 0
  const reads: Readonly<Record<string, Read>> = {
    status: () => atOnce(clusterStatus(store, { nowMs, hasLeader: true, reachability: () => 'reachable' })),
    'why SERVICE': () => why(store, store.get('service', 's0')!, ClusterMap.of(store), { nowMs, limit: 20 }),
    'why NODE': () => why(store, store.get('node', 'n0')!, undefined, { nowMs, limit: 20 }),
    'scheduler, one pass': () => {
      const id = waiting[passes++ % waiting.length]!
      scheduler.reconcile(store, id, context)
      scheduler.settled(id, store)
    },
    'release, plan': () => planStackDeployment(store, RELEASED_STACK, wanted),
    'release, first look': () => new ReleaseController().reconcile(store, RELEASED_STACK, context),
    'release, between looks': () => releases.reconcile(store, RELEASED_STACK, context),
  }
  // Some results are cached until the next entry, which a busy cluster has between any two reads.
  const afterEntry = (read: Read) => (): unknown => {
    store.apply(store.index + 1, nowMs, [])
    return read()
  }
  return Object.fromEntries(Object.entries(reads).map(([name, read]) => [name, afterEntry(read)]))
}

function usedMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

function turn(read: Read): Time {
  const [startMs, beforeMs] = [performance.now(), usedMs()]
  let calls = 0
  for (; calls === 0 || usedMs() - beforeMs < TURN_MS; calls++) read()
  return { elapsedMs: (performance.now() - startMs) / calls, cpuMs: (usedMs() - beforeMs) / calls }
}

/**
 * The best turn of each read, because the others also pay for the compiler, and for the garbage of other builds. A read that takes seconds
 * runs only once.
 */
function inTurns(reads: readonly Read[]): readonly Time[] {
  const sides = reads.map((read) => ({ read, times: [turn(read)] }))
  const quick = sides.filter(({ times }) => times[0]!.cpuMs < ROW_MS)
  const endMs = usedMs() + ROW_MS
  for (let round = 0; round < MIN_ROUNDS || usedMs() < endMs; round++)
    for (const { read, times } of round % 2 === 0 ? quick : quick.toReversed()) times.push(turn(read))
  return sides.map(({ times }) => times.reduce((best, time) => (time.cpuMs < best.cpuMs ? time : best)))
}

function cellsOf([small, large, otherSmall, otherLarge]: readonly Time[]): readonly string[] {
  const time = (one?: Time): string => (one ? `${one.cpuMs.toFixed(2)} (${one.elapsedMs.toFixed(2)})` : '')
  const ratio = (a?: Time, b?: Time): string => (a && b ? (a.cpuMs / b.cpuMs).toFixed(2) : '')
  const ofBuild = (a?: Time, b?: Time): readonly string[] => [time(a), time(b), ratio(b, a)]
  const ratios = [ratio(small, otherSmall), ratio(large, otherLarge)]
  return [...ofBuild(small, large), ...(otherSmall ? [...ofBuild(otherSmall, otherLarge), ...ratios] : [])]
}

function printRow(cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
}

const { against, only = '' } = parseArgs({ options: { against: { type: 'string' }, only: { type: 'string' } } }).values
const builds = [new URL('..', import.meta.url), ...(against ? [pathToFileURL(`${resolve(against)}/build/`)] : [])]
const own = [...SIZES.map(String), 'growth']
const compared = [...own.map((title) => `other, ${title}`), ...SIZES.map((size) => `ratio, ${size}`)]
const titles = ['ms of CPU (elapsed)', ...own, ...(against ? compared : [])]
printRow(titles)
printRow(titles.map(() => '---'))
for (const shape of SHAPES) {
  const sides = await Promise.all(
    builds.flatMap((build) => SIZES.map((size) => readsOf(build, filledCluster(shape, size)))),
  )
  for (const name of Object.keys(sides[0]!)) {
    const title = `${shape.name}: ${name}`
    if (new RegExp(only).test(title)) printRow([title, ...cellsOf(inTurns(sides.map((reads) => reads[name]!)))])
  }
}
