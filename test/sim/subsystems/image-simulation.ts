// Images from peers: the leader's production dispatcher and store, and the workers' production requests, while tasks come and go, nodes
// lose images, sessions and power, transfers and the registry fail, the registry deletes an image, and leaders change. Archives take the
// ways of image-paths.ts.

import { createHash } from 'node:crypto'
import { copyName } from '../../../src/api/images/copy-name.ts'
import { encodeLogin } from '../../../src/api/images/registry-login.ts'
import type { Node, Task } from '../../../src/api/objects.ts'
import { SERVICE } from '../../../src/api/settings/services.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import type { ImageOrigin } from '../../../src/manager/dispatcher/image-sources.ts'
import { ImageRequests } from '../../../src/worker/images/image-requests.ts'
import { Dispatched, type FakeWorker, node } from '../../manager/support/dispatched.ts'
import { aService, aTask, statusOf } from '../../support/objects.ts'
import type { Marks } from '../cluster/simulated-cluster.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'
import { ImagePaths } from './image-paths.ts'
import type { RouteSimulationResult } from './route-simulation.ts'

const NODES: readonly string[] = ['m1', 'm2', 'w1', 'w2']
const BUILT: readonly string[] = ['a', 'b'].map((letter) => `swarmctl.invalid/shop/web:${letter.repeat(25)}`)
const PRIVATE = `private:1@sha256:${'c'.repeat(64)}`
/** Only the service of `pushed:1` has a pull policy. */
const IMAGES: readonly string[] = [...BUILT, 'pushed:1', PRIVATE]
/** Only `web` has a login that opens PRIVATE. The others name the image too: one of another stack, and one without the login. */
const SERVICES = [
  { id: 'web', stack: 'shop', password: 'right' },
  { id: 'stranger', stack: 'other', password: 'guessed' },
  { id: 'neighbour', stack: 'shop', password: '' },
] as const
const OPERATIONS = 110
const CALM_MS = 20_000

/** `deleted`: the registry answers every login that it has no such image. */
type RegistryState = 'up' | 'down' | 'deleted'

interface Machine {
  readonly images: Set<string>
  readonly requests: ImageRequests
  /** all images that its tasks have ever named */
  readonly assigned: Set<string>
  worker: FakeWorker | undefined
}

export async function simulateImages(options: {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}): Promise<RouteSimulationResult & { readonly copies: number; readonly marks: Marks }> {
  const random = new SeededRandom(options.seed)
  const world = await Dispatched.start(...NODES.map((id) => node(id, { role: id[0] === 'm' ? 'manager' : 'worker' })))
  const { clock } = world
  const machines = new Map<string, Machine>(
    NODES.map((id) => [
      id,
      { images: new Set(), requests: new ImageRequests(), assigned: new Set(), worker: undefined },
    ]),
  )
  const events: string[] = []
  const unanswered = new Set<string>()
  /** by id: the containers of PRIVATE, and whether their service's own login has brought the image */
  const containers = new Map<string, { readonly nodeId: string; readonly isOwn: boolean }>()
  const receiving = new Set<string>()
  let failure: Error | undefined
  let isCalm = false
  let registry: RegistryState = 'up'
  let hasRegistryFailed = false
  let [tasks, copies, failureRate] = [0, 0, 0.2]
  const pick = <T>(all: readonly T[]): T => all[random.below(all.length)]!
  const trace = (line: string): void => {
    events.push(line)
    options.onTrace?.(line)
  }
  const ensure = (isTrue: boolean, invariant: ClusterProperty, detail: string): void => {
    if (!isTrue) failure ??= new ClusterViolation(invariant, detail)
  }
  const marks: Record<string, number> = {}
  const paths = new ImagePaths({
    world,
    nodeIds: NODES,
    random: random.fork(),
    mark: (branch) => {
      marks[branch] = (marks[branch] ?? 0) + 1
    },
    fail: (violation) => {
      failure ??= violation
    },
  })
  paths.setFaultRate(failureRate)

  world.copyImage = async ({ node: from, name, containerId }: ImageOrigin, to: Node, signal: AbortSignal) => {
    const image = containerId ? PRIVATE : name
    const what = `${name} from ${from.id} to ${to.id}`
    const [source, target] = [machines.get(from.id)!, machines.get(to.id)!]
    const container = containers.get(containerId ?? '')
    ensure(target.assigned.has(image) && name !== PRIVATE, 'a node gets only images that its tasks may run', what)
    if (containerId) {
      const isOwn = container?.isOwn === true && container.nodeId === from.id && name === copyName('web', PRIVATE)
      ensure(
        isOwn && hasRegistryFailed,
        'an image of a registry goes only to a service that has run it, as a copy',
        what,
      )
    } else
      ensure(
        BUILT.includes(image) || from.role === 'manager',
        'a worker sends only images whose names prove them',
        what,
      )
    // An engine keeps the image of a container.
    const isThere = (): boolean => container !== undefined || source.images.has(image)
    ensure(!receiving.has(to.id), 'a node gets one image at a time', what)
    receiving.add(to.id)
    await sleep(clock, random.below(800), signal)
    const isSent = isThere() && from.id !== to.id
    const isRelayed = await (isSent ? paths.pass(image, [from.id, to.id], signal) : Promise.resolve(false)).finally(
      () => receiving.delete(to.id),
    )
    ensure(!(isRelayed && isCalm), 'without faults, the leader carries no data', what)
    if (signal.aborted || !source.worker || !target.worker || random.float() < failureRate) throw new Error('lost')
    if (!isThere()) return false
    trace(`copied ${what}`)
    copies++
    if (container) marks['images: from a container'] = 1
    target.images.add(name)
    return true
  }
  const cut = (id: string): void => {
    const machine = machines.get(id)!
    machine.worker?.hangUp()
    machine.worker = undefined
    paths.endSession(id)
    machine.requests.sessionEnded()
  }
  const connect = async (id: string): Promise<void> => {
    trace(`${id} connects`)
    cut(id)
    const [machine, worker] = [machines.get(id)!, await world.session(id, { address: id })]
    machine.worker = worker
    worker.onMessage = (message) => {
      if (message.kind === 'image') machine.requests.answered(message.taskId, message.problem)
    }
    machine.requests.sessionBegan((message) => worker.say(message))
  }
  const elect = async (): Promise<void> => {
    trace('a new leader')
    await world.stopLeading()
    paths.newLeader()
    world.lead()
    await clock.advance(10)
    for (const id of NODES) await connect(id)
  }
  /** `askerId` is another node than `nodeId` if a worker asks for a task that is not its own. */
  const startTask = async (
    nodeId: string,
    image: string,
    askerId: string,
    serviceId = 'web',
  ): Promise<{ answer: Promise<string> }> => {
    const id = `t${++tasks}`
    const serviceLabels = image === 'pushed:1' ? { [SERVICE.pullPolicy.label]: 'never' } : {}
    const spec = { ContainerSpec: { Image: image } }
    machines.get(nodeId)!.assigned.add(image)
    const object = aTask(id, serviceId, { nodeId, slot: tasks, spec, serviceLabels, status: statusOf('preparing') })
    await world.write([{ kind: 'create', object }])
    trace(`${askerId} asks for ${image} of ${id} on ${nodeId}`)
    unanswered.add(id)
    const failed = image === PRIVATE && { isRegistryDown: registry === 'down', isDeleted: registry === 'deleted' }
    const asked = machines.get(askerId)!.requests.ask({ taskId: id, ...failed }, new AbortController().signal)
    return { answer: asked.finally(() => unanswered.delete(id)) }
  }
  /** The right login pulls the image. Any other service runs it only if `web` has brought it to the node. */
  const runPrivate = async (nodeId: string, serviceId: string): Promise<void> => {
    const isOwn = serviceId === 'web'
    const isThere = [...containers.values()].some((container) => container.nodeId === nodeId)
    if (!isThere && (!isOwn || registry !== 'up')) return
    const id = `t${++tasks}`
    const status = statusOf('running', { container: { ContainerID: id } })
    const fields: Partial<Task> = { nodeId, slot: tasks, spec: { ContainerSpec: { Image: PRIVATE } }, status }
    trace(`${serviceId} runs ${PRIVATE} on ${nodeId}`)
    containers.set(id, { nodeId, isOwn })
    await world.write([{ kind: 'create', object: aTask(id, serviceId, fields) }])
  }
  const setRegistry = (state: RegistryState): void => {
    trace(`the registry: ${state}`)
    registry = state
    hasRegistryFailed ||= state !== 'up'
  }
  const operate = (id: string, image: string): unknown =>
    pick([
      elect,
      () => connect(id),
      () => cut(id),
      () => machines.get(id)!.images.add(image),
      () => machines.get(id)!.images.delete(image),
      () => startTask(id, image, id),
      () => startTask(id, image, id),
      () => startTask(id, image, pick(NODES)),
      () => startTask(id, PRIVATE, id, pick(SERVICES).id),
      () => runPrivate(id, pick(SERVICES).id),
      () => setRegistry(registry === 'up' ? pick(['down', 'deleted']) : 'up'),
    ])()

  for (const { id, stack, password } of SERVICES) {
    const spec = { ...aService(id).spec, Labels: { [STACK_LABEL]: stack } }
    await world.write([{ kind: 'create', object: aService(id, { spec, registryAuth: encodeLogin({ password }) }) }])
  }
  for (const id of NODES) await connect(id)
  for (let left = OPERATIONS; left > 0 && !failure; left--) {
    await operate(pick(NODES), pick(IMAGES))
    await clock.advance(pick([0, 100, 1_000, 6_000]))
  }
  failureRate = 0
  paths.setFaultRate(0)
  for (const id of NODES) if (!machines.get(id)!.worker) await connect(id)
  await clock.advance(CALM_MS)
  ensure(unanswered.size === 0, 'convergence', `no answer for ${[...unanswered].join()}`)
  ensure(paths.openSockets === 0, 'a link ends with its transfer', `${paths.openSockets} sockets are open`)
  paths.newLeader()
  isCalm = true
  setRegistry('up')
  for (const image of IMAGES) {
    const id = pick(NODES)
    machines.get(id)!.images.delete(image)
    const holders = NODES.filter((other) => machines.get(other)!.images.has(image))
    const isDue = BUILT.includes(image)
      ? holders.length > 0
      : image === 'pushed:1' && holders.some((one) => one[0] === 'm')
    const problem = await clock.wait((await startTask(id, image, id)).answer, CALM_MS)
    const isRight = (problem === '') === isDue && machines.get(id)!.images.has(image) === isDue
    ensure(isRight, 'convergence', `${id} heard "${problem}" of ${image}, which ${holders.join() || 'no nodes'} have`)
  }
  for (const { id } of SERVICES) await runPrivate('w1', id)
  for (const state of ['down', 'deleted'] as const) {
    setRegistry(state)
    for (const { id } of SERVICES) {
      const problem = await clock.wait((await startTask('w2', PRIVATE, 'w2', id)).answer, CALM_MS)
      ensure((problem === '') === (id === 'web'), 'convergence', `${id} heard "${problem}" (registry: ${state})`)
    }
  }
  await paths.tryEachFault(['m1', 'w1'])
  await world.stopLeading()
  const digest = createHash('sha256').update(events.join()).digest('hex').slice(0, 16)
  return { digest, failure, lastEvents: failure ? events : [], virtualMs: Math.round(clock.nowMs()), copies, marks }
}
