// Guarded routes in a mixed cluster: the leader's production dispatcher, proxy controller and store, while auth servers
// come and go, labels, password files and leaders change, and workers are upgraded and set back.

import { createHash } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import type { Site } from '../../../src/api/http/site.ts'
import type { Labels } from '../../../src/api/spec.ts'
import { STACK_LABEL, VERSION_OF_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { Scope } from '../../../src/lib/async/scope.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { formatTime } from '../../../src/lib/time/clock.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { createSecret, removeUnused } from '../../../src/manager/control/secrets-configs.ts'
import { createControlLoops } from '../../../src/manager/control-loops.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { Dispatched, type FakeWorker, node } from '../../manager/support/dispatched.ts'
import { ANN } from '../../support/htpasswd.ts'
import { aService } from '../../support/objects.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

export interface RouteSimulationResult {
  readonly digest: string
  readonly failure: Error | undefined
  readonly lastEvents: readonly string[]
  readonly virtualMs: number
}

const NODES: readonly string[] = ['n1', 'n2']
const STACKS: readonly string[] = ['a', 'b']
const OPERATIONS = 40
const LOGIN_HOST = 'login.test'
const LEVELS_OF_WORKERS = [OLDEST_LEVEL, OWN_FEATURE_LEVEL, OWN_FEATURE_LEVEL]

/** Each stack has a guarded and an open host, and from time to time a service `auth`. */
function labelsOf(stack: string, isTraefik: boolean): Labels {
  const own = { 'io.swarmctl.http': `http://${stack}.test`, 'io.swarmctl.http.forward-auth': 'http://auth' }
  const traefik = {
    'traefik.http.routers.r.rule': `Host(\`${stack}.test\`)`,
    'traefik.http.routers.r.entrypoints': 'web',
    'traefik.http.routers.r.middlewares': 'm',
    'traefik.http.middlewares.m.forwardauth.address': 'http://tasks.auth',
  }
  return { [STACK_LABEL]: stack, ...(isTraefik ? traefik : own) }
}

export async function simulateRoutes(options: {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}): Promise<RouteSimulationResult> {
  const random = new SeededRandom(options.seed)
  const world = await Dispatched.start(...NODES.map((id, at) => node(id, { number: at + 1 })))
  const { store, clock } = world
  const shared = { view: store, subscribe: store.subscribe.bind(store), proposer: world, clock, random, log: silentLog }
  const workers = new Map<string, { readonly worker: FakeWorker; readonly level: number }>()
  const events: string[] = []
  let scope = new Scope()
  const pick = <T>(all: readonly T[]): T => all[Math.floor(random.float() * all.length)]!
  const trace = (line: string): void => {
    events.push(line)
    options.onTrace?.(line)
  }
  // A controller may write the same object just then, and the operator's change is refused.
  const write = (change: Parameters<Dispatched['write']>[0][number]) =>
    world.write([change]).catch(() => trace('refused'))
  const put = (id: string, Labels: Labels, httpRole?: 'backend') => {
    const old = store.get('service', id)
    const spec = { ...aService(id).spec, Mode: { Replicated: { Replicas: 0 } }, Labels }
    return old
      ? write({ kind: 'update', object: { ...old, spec, specVersion: 0 }, expectedVersion: old.meta.version })
      : write({ kind: 'create', object: aService(id, { spec, ...(httpRole && { httpRole }) }) })
  }
  const raise = (featureLevel: number) => {
    const old = store.cluster()!
    const object = { ...old, featureLevel, spec: { Labels: { 'io.swarmctl.http.traefik-labels': 'on' } } }
    return write({ kind: 'update', object, expectedVersion: old.meta.version })
  }
  const connect = async (id: string, level: number): Promise<void> => {
    trace(`${id} connects at level ${level}`)
    workers.get(id)?.worker.hangUp()
    workers.set(id, { worker: await world.session(id, { featureLevel: level }), level })
  }
  const elect = async (): Promise<void> => {
    trace('a new leader')
    await clock.wait(scope.close(), 1_000)
    await world.stopLeading()
    world.lead()
    scope = new Scope()
    setMaxListeners(0, scope.signal)
    for (const loop of createControlLoops(shared)) scope.spawn('loop', (signal) => loop.run({ signal }))
    await clock.advance(10)
    for (const id of NODES) await connect(id, workers.get(id)?.level ?? OLDEST_LEVEL)
  }
  /** the user in each usable version of the password file, by the version's name, oldest first */
  const logins = new Map<string, string>()
  let versions = 0
  const request = (work: Promise<unknown>): Promise<boolean> =>
    clock.wait(
      work.then(
        () => true,
        (error: unknown) => {
          if (!(error instanceof CodedError)) throw error
          return false
        },
      ),
      1_000,
    )
  const editLogin = async (how: 'good' | 'bad' | 'bad and unchecked'): Promise<void> => {
    await clock.advance(1)
    const [Name, user] = [`staff.${++versions}`, `user${versions}`]
    const Data = btoa(how === 'good' ? ANN.replace('ann', user) : `${user}:plain`)
    const spec = { Name, Labels: { [VERSION_OF_LABEL]: 'staff' }, Data }
    trace(`${Name} is ${how}`)
    // Stored data may have a file that today's leader would refuse.
    if (how === 'bad and unchecked') {
      const now = formatTime(clock.wallMs())
      const meta = { version: 0, createdAt: now, updatedAt: now }
      await write({ kind: 'create', object: { kind: 'secret', id: random.id(), meta, spec } })
    } else if ((await request(createSecret({ ...shared, objectId: random.id() }, spec))) && how === 'good')
      logins.set(Name, user)
  }
  const removeLogin = async (): Promise<void> => {
    const name = pick(store.list('secret')).spec.Name ?? ''
    trace(`${name} is to go`)
    if (await request(removeUnused({ ...shared, objectId: random.id() }, 'secret', name))) logins.delete(name)
  }
  const operate = (stack: string): Promise<unknown> =>
    pick([
      elect,
      () => editLogin(pick(['good', 'bad', 'bad and unchecked'] as const)),
      removeLogin,
      () => connect(pick(NODES), pick(LEVELS_OF_WORKERS)),
      () => put(`${stack}_app`, labelsOf(stack, pick([true, false]))),
      () => raise(Math.max(store.cluster()!.featureLevel, pick([OLDEST_LEVEL, OWN_FEATURE_LEVEL]))),
      () => {
        const id = `${stack}_auth`
        trace(`${id} ${store.get('service', id) ? 'goes' : 'comes'}`)
        return store.get('service', id)
          ? write({ kind: 'remove', objectKind: 'service', id })
          : put(id, { [STACK_LABEL]: stack })
      },
    ])()
  const judge = (isSettled: boolean): void => {
    for (const [id, { worker }] of workers) {
      const heard = worker.heardOf('sites').flatMap(({ set }) => set)
      for (const site of heard) checkSite(site, id)
      if (!isSettled) continue
      const last = new Map(heard.map(({ host, routes }) => [host, routes[0]?.steps.map(({ kind }) => kind).join()]))
      if (last.get('open.test') !== 'headers')
        throw new ClusterViolation('convergence', `${id} has lost the open route`)
      const [login] = heard.findLast(({ host }) => host === LOGIN_HOST)?.routes[0]?.steps ?? []
      if (login?.kind !== 'basic-auth' || login.users[0]?.name !== [...logins.values()].at(-1))
        throw new ClusterViolation('convergence', `${id} lacks the newest usable password file`)
      for (const stack of STACKS) {
        const auth = store.get('service', `${stack}_auth`)
        if ((auth && !auth.httpRole) || last.get(`${stack}.test`) !== (auth ? 'forward-auth' : 'unavailable'))
          throw new ClusterViolation('convergence', `${id} has ${last.get(`${stack}.test`)} for ${stack}.test`)
      }
    }
  }

  await raise(OLDEST_LEVEL)
  await clock.wait(createNetwork({ ...shared, objectId: random.id() }, { Name: 'ingress', Ingress: true }), 1_000)
  await put('open', { 'io.swarmctl.http': 'http://open.test', 'io.swarmctl.http.response-header.X-A': 'b' }, 'backend')
  await editLogin('good')
  await put('login', { 'io.swarmctl.http': `http://${LOGIN_HOST}`, 'io.swarmctl.http.basic-auth': 'staff' }, 'backend')
  for (const stack of STACKS) await put(`${stack}_app`, labelsOf(stack, true), 'backend')
  await elect()
  let failure: Error | undefined
  try {
    for (let left = OPERATIONS; left > 0; left--) {
      await operate(pick(STACKS))
      const pauseMs = left === 1 ? 1_000 : pick([0, 10, 1_000])
      await clock.advance(pauseMs)
      judge(pauseMs === 1_000)
    }
  } catch (error) {
    if (!(error instanceof ClusterViolation)) throw error
    failure = error
  }
  await clock.wait(scope.close(), 1_000)
  const digest = createHash('sha256').update(events.join()).digest('hex').slice(0, 16)
  return { digest, failure, lastEvents: failure ? events : [], virtualMs: Math.round(clock.nowMs()) }
}

function checkSite({ host, routes }: Site, nodeId: string): void {
  for (const { steps } of routes) {
    const isGuarded = steps.some((step) =>
      host === LOGIN_HOST
        ? step.kind === 'basic-auth'
        : step.kind === 'unavailable' || (step.kind === 'forward-auth' && step.peer.serviceId === `${host[0]}_auth`),
    )
    if (host !== 'open.test' && !isGuarded)
      throw new ClusterViolation(
        'no proxy serves a route without its guard',
        `${nodeId} got ${JSON.stringify(steps)} for ${host}`,
      )
  }
}
