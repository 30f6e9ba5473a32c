// Paths: while no leader changes any record, machines and tasks die and return, tunnels are cut or narrowed, and processes stand still.

import { createHash } from 'node:crypto'
import { SeededRandom } from '../../../src/lib/random.ts'
import type { RouteSimulationResult } from './route-simulation.ts'
import { type Obstacle, type PathNode, SERVICES, SimulatedPaths } from './simulated-paths.ts'

const SIZES: readonly number[] = [2, 3, 5, 12, 20]
const EPISODES = 25
const BYPASS_MS = 10_000
const LOOK_MS = 500
/** A machine may stand still this long unnoticed. */
const PAUSE_MS = 2_000

export async function simulatePaths(options: {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}): Promise<RouteSimulationResult & { readonly bypassed: number; readonly replicas: number }> {
  const random = new SeededRandom(options.seed)
  const pick = <T>(all: readonly T[]): T => all[random.below(all.length)]!
  const count = SIZES[options.seed % SIZES.length]!
  const placement = Array.from({ length: 1 + random.below(6) }, () => 1 + random.below(count))
  const paths = new SimulatedPaths({ nodes: count, placement, random })
  const { clock, nodes, endpoints, obstacles } = paths
  const events: string[] = []
  let failure: Error | undefined
  let bypassed = 0
  paths.lossRate = pick([0, 0.002])
  paths.latencyMs = pick([1, 20, 150])

  const trace = (line: string): void => {
    events.push(`${(clock.nowMs() / 1000).toFixed(3)} ${line}`)
    options.onTrace?.(events.at(-1)!)
  }
  const ensure = (isTrue: boolean, invariant: string, detail: string): void => {
    if (!isTrue) failure ??= new Error(`${invariant}: ${detail}`)
  }
  const views = () =>
    nodes
      .filter(({ isOn }) => isOn)
      .flatMap((node) => SERVICES.map((service) => ({ node, service, chosen: paths.chosen(node, service) })))

  const checker = (): void => {
    for (const { node, service, chosen } of views()) {
      const all = endpoints.filter(({ serviceId }) => serviceId === service)
      const isBackUnheard = (one: (typeof all)[number]): boolean =>
        node.saved.deadTasks.some(({ taskIds }) => taskIds.includes(one.taskId)) &&
        paths.works(node, one) &&
        !canAsk(node, paths.nodeOf(one))
      const hasChoice = all.some((one) => paths.works(node, one) && !isBackUnheard(one))
      for (const one of all) {
        const isChosen = chosen.some(({ taskId }) => taskId === one.taskId)
        const detail = `${one.taskId} on node${one.nodeNumber}, from ${node.peer.nodeId}`
        if (!isChosen) bypassed++
        if (isBackUnheard(one)) continue
        if (paths.works(node, one)) ensure(isChosen, 'what works is used', detail)
        else if (hasChoice && isHeard(paths.nodeOf(one), node)) ensure(!isChosen, 'what is dead is bypassed', detail)
      }
    }
  }
  /** Notices take the plain tunnel, so without it neither the death nor the return of a task on an encrypted network is told. */
  const passesNotices = (from: PathNode, to: PathNode): boolean =>
    ![...obstacles].some((one) => one.encrypted === false && (one.from ?? from) === from && (one.to ?? to) === to)
  const isHeard = (from: PathNode, to: PathNode): boolean => passesNotices(from, to) || paths.deadTasks.size === 0
  const canAsk = (one: PathNode, other: PathNode): boolean => passesNotices(one, other) && passesNotices(other, one)

  const watchFor = async (durationMs: number, look: () => void): Promise<void> => {
    for (let leftMs = durationMs; leftMs > 0 && !failure; leftMs -= LOOK_MS) {
      await clock.advance(Math.min(leftMs, LOOK_MS))
      for (const { node, service, chosen } of views())
        ensure(chosen.length > 0, 'the last task is never bypassed', `${service}, from ${node.peer.nodeId}`)
      look()
    }
  }

  const obstruct = (): void => {
    const ends = pick([{ to: pick(nodes) }, { from: pick(nodes) }, { from: pick(nodes), to: pick(nodes) }])
    const kind = pick([{ mtu: 0 }, { mtu: 0, encrypted: false }, { mtu: 0, encrypted: true }, { mtu: 1400 }])
    const obstacle: Obstacle = { ...ends, ...kind }
    trace(`obstacle ${JSON.stringify(kind)} from ${obstacle.from?.peer.nodeId} to ${obstacle.to?.peer.nodeId}`)
    obstacles.add(obstacle)
  }
  const clear = (): void => {
    trace('no obstacles')
    obstacles.clear()
  }
  const switchPower = (): void => {
    const node = nodes.find(({ isOn }) => !isOn && random.float() < 0.5) ?? pick(nodes)
    trace(`${node.peer.nodeId} is switched ${node.isOn ? 'off' : 'on'}`)
    if (node.isOn) paths.powerOff(node)
    else node.isOn = true
    paths.start(node)
  }
  const switchTask = (): void => {
    const one = endpoints.find(({ taskId }) => paths.deadTasks.has(taskId) && random.float() < 0.3) ?? pick(endpoints)
    const dies = !paths.deadTasks.has(one.taskId) || !paths.nodeOf(one).isOn
    trace(`${one.taskId} on node${one.nodeNumber} ${dies ? 'dies' : 'runs again'}`)
    paths.setDead(one, dies)
  }

  /** None of these stops traffic, so the check holds all the time. */
  const disturb = async (): Promise<void> => {
    const node = pick(nodes)
    const [kind, durationMs] = [pick(['stands still', 'restarts', 'is paused'] as const), random.below(30_000)]
    const pause: readonly Obstacle[] = kind === 'is paused' ? [{ to: node, mtu: 0 }] : []
    const text = (): string =>
      views()
        .map(({ chosen }) => chosen.map(({ taskId }) => taskId))
        .join(' ')
    const before = text()
    const look = (): void =>
      ensure(text() === before, 'a stall or restart moves no traffic', `${node.peer.nodeId} ${kind}`)
    trace(`${node.peer.nodeId} ${kind}`)
    if (kind === 'restarts') paths.stop(node)
    else node.clock.stall()
    for (const one of pause) obstacles.add(one)
    await watchFor(pause.length > 0 ? PAUSE_MS : durationMs, look)
    for (const one of pause) obstacles.delete(one)
    paths.resume(node)
    paths.start(node)
    await watchFor(BYPASS_MS, look)
  }

  await clock.advance(BYPASS_MS)
  for (let left = EPISODES; left > 0 && !failure; left--) {
    await clock.advance(random.below(2_000))
    pick([obstruct, clear, switchPower, switchTask])()
    await watchFor(BYPASS_MS, () => {})
    checker()
    if (random.float() >= 0.3) continue
    await watchFor(BYPASS_MS, () => {})
    await disturb()
  }
  const summary = [...events, ...nodes.map(({ sent }) => sent)].join()
  const digest = createHash('sha256').update(summary).digest('hex').slice(0, 16)
  return {
    digest,
    failure,
    lastEvents: failure ? events.slice(-60) : [],
    virtualMs: Math.round(clock.nowMs()),
    bypassed,
    replicas: placement.length,
  }
}
