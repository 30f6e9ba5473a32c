// The change from Caddy to HAProxy: the leader's production loops and store, while the level rises, old workers join, return and are
// upgraded, the image is missing or fails, and an operator changes the label.

import { createHash } from 'node:crypto'
import { hasFeature } from '../../../src/api/feature-levels.ts'
import { PROXY } from '../../../src/api/settings/proxy.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { programOf } from '../../../src/manager/http/proxy-service.ts'
import { objectsOf } from '../../../src/manager/store/types.ts'
import { imageOf } from '../../../src/manager/tasks/service-settings.ts'
import { CADDY, HAPROXY, isHaproxy, ProxyCluster } from '../../manager/support/proxy-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { RouteSimulationResult } from './route-simulation.ts'

const OPERATIONS = 30
const MAX_WORKERS = 4
const SETTLE_MS = 60_000
/** After one command: new constraints, a trial and its rollback, and as many that the command before has left. */
const MAX_CHANGES_OF_SPEC = 6
const LABELS = [undefined, undefined, HAPROXY, 'haproxy:next', 'caddy:2.11.4', 'own:1']

export async function simulateProxyUpgrade(options: {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}): Promise<RouteSimulationResult> {
  const random = new SeededRandom(options.seed)
  const pick = <T>(all: readonly T[]): T => all[Math.floor(random.float() * all.length)]!
  const workers = ['n2', 'n3']
  const world = await ProxyCluster.start({ old: workers.filter(() => pick([true, false])), seed: options.seed })
  const { cluster } = world
  const { store, clock } = cluster
  const events: string[] = []
  const trace = (line: string): void => {
    events.push(line)
    options.onTrace?.(line)
  }
  let failure: ClusterViolation | undefined
  let changesOfSpec = 0
  const check = (holds: boolean, ...violation: ConstructorParameters<typeof ClusterViolation>): void => {
    if (!holds) failure ??= new ClusterViolation(...violation)
  }
  const commands: Readonly<Record<string, (id: string) => unknown>> = {
    'the level rises': () => world.raiseLevel(),
    'a new leader': () => cluster.elect(),
    upgrade: (id) => world.setVersion(id, 'new'),
    'set back': (id) => world.setVersion(id, 'old'),
    drain: (id) => cluster.setAvailability(id, 'drain'),
    activate: (id) => cluster.setAvailability(id, 'active'),
    'take down': (id) => cluster.takeDown(id),
    'bring back': (id) => cluster.bringBack(id),
    'an old worker joins': () =>
      workers.length < MAX_WORKERS && world.joinOld(`n${workers.push(`n${workers.length + 2}`) + 1}`),
    'the fate of HAProxy changes': (id) => {
      const [where, fault] = [pick([id, 'n1', undefined]), pick([undefined, 'missing', 'broken', 'broken'] as const)]
      trace(`  ${fault ?? 'works'} on ${where ?? 'all nodes'}`)
      world.haproxyFault = ({ nodeId }) => ((where ?? nodeId) === nodeId ? fault : undefined)
    },
    'the label changes': async () => {
      const image = pick(LABELS)
      trace(`  to ${image}`)
      await world.setLabel(PROXY.image.label, image).catch((error: unknown) => {
        if (!(error instanceof CodedError)) throw error
        trace('  refused')
      })
    },
  }

  // Old workers that keep coming would hide the trials, so half of the seeds have none of them.
  const leftOut = pick<readonly string[]>([[], ['set back', 'an old worker joins']])
  const names = Object.keys(commands).filter((name) => !leftOut.includes(name))
  await world.addRoute()
  await commands['the fate of HAProxy changes']!('n2')
  store.subscribe((changes) => {
    for (const { old, next } of changes.map((event) => objectsOf(event, 'service'))) {
      if (!old || !next || old.specVersion === next.specVersion) continue
      trace(`  the image is ${imageOf(next.spec)}`)
      check(++changesOfSpec <= MAX_CHANGES_OF_SPEC, 'a failed proxy is not tried again', 'the spec keeps changing')
    }
    // Nothing happens to n1, the manager.
    check('n1' in world.images, 'a change of the proxy leaves no gap', 'n1 has no proxy')
    const { Image = '', Command } = programOf(world.proxy.spec)
    const mayRollBack = !hasFeature(store.cluster(), 'haproxy')
    const suits = Command !== undefined && !Image.includes('haproxy')
    check(suits || !mayRollBack, 'an old node has only a proxy that it can run', `level 17 has ${Image}`)
  })
  for (let left = OPERATIONS; left > 0 && !failure; left--) {
    const [name, id] = [pick(names), pick(workers)]
    trace(`${name} (${id})`)
    changesOfSpec = 0
    await commands[name]!(id)
    const pauseMs = pick([0, 10, 500, SETTLE_MS])
    await clock.advance(pauseMs)
    const unfit = pauseMs === SETTLE_MS && cluster.running(world.proxy.id).find((task) => !world.canRun(task))
    if (unfit) check(false, 'an old node has only a proxy that it can run', `${unfit.nodeId} keeps ${unfit.id}`)
  }

  trace('the operator mends everything, and follows the advice of status')
  world.haproxyFault = () => undefined
  for (const id of workers)
    for (const name of ['upgrade', 'activate', 'bring back', 'the level rises']) {
      changesOfSpec = 0
      await commands[name]!(id)
    }
  await world.settle()
  changesOfSpec = 0
  await world.setLabel(PROXY.image.label, undefined)
  await world.settle()
  if (world.proxy.updateStatus?.State?.endsWith('paused')) await cluster.force(world.proxy.id)
  await world.settle()
  const isDone = world.serving.length === workers.length + 1 && world.serving.every(isHaproxy)
  check(isDone, 'convergence', `${CADDY} has not given way: ${JSON.stringify(world.images)}`)
  await cluster.stop()
  const digest = createHash('sha256').update(events.join()).digest('hex').slice(0, 16)
  return { digest, failure, lastEvents: failure ? events : [], virtualMs: Math.round(clock.nowMs()) }
}
