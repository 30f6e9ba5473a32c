// An operator who draws from everything that swarmctl can do to data, at any moment and without regard for what is going on.

import { pinsLevel } from '../../../src/api/cluster/rollout.ts'
import type { Node, Service } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { createService, removeService, updateService } from '../../../src/manager/control/services/services.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Rewinds } from '../faults/cluster-rewinds.ts'
import type { Operation, OperatorContext } from '../users/cluster-operator.ts'
import type { DataCommands } from './data-commands.ts'
import { type DataStack, drawStack, readerOf, writerOf } from './data-stacks.ts'

export interface DataOperatorOptions {
  readonly cluster: SimulatedCluster
  readonly commands: DataCommands
  readonly rewinds: Rewinds
  readonly random: SeededRandom
}

/** Each operation with its weight. */
type Choices = readonly (readonly [number, () => Operation])[]

const MAX_STACKS = 2
const TYPING_MS = 500
const RUNNING_MS = 4_000

export class DataOperator {
  readonly #cluster: SimulatedCluster
  readonly #commands: DataCommands
  readonly #rewinds: Rewinds
  readonly #random: SeededRandom
  readonly #stacks: DataStack[] = []

  constructor({ cluster, commands, rewinds, random }: DataOperatorOptions) {
    this.#cluster = cluster
    this.#commands = commands
    this.#rewinds = rewinds
    this.#random = random
  }

  /** @param calm excludes operations that stop tasks */
  draw(view: StoreView, calm: boolean): Operation {
    const { profile, machines } = this.#cluster
    const random = this.#random
    if (this.#stacks.length < Math.min(profile.maxServices, MAX_STACKS)) {
      this.#stacks.push(drawStack(`db${this.#stacks.length + 1}`, random))
      return this.#deploy(this.#stacks.at(-1)!, 'a', this.#stacks.length > 1)
    }
    const stack = this.#pick(this.#stacks)!
    const writer = writerOf(view, stack)
    const { reader } = stack
    if (!writer && random.float() < 0.6) return this.#deploy(stack, this.#pick(['a', 'a', 'b'])!)
    if (reader && !readerOf(view, stack) && random.float() < 0.6)
      return this.#commands.command('service create', `${reader.Name}`, (context) => createService(context, reader, ''))
    if (calm) return this.#weighted(this.#harmless())
    const old = this.#pick(machines.filter(({ isOld }) => isOld))
    const isPinned = pinsLevel(view.cluster()?.spec)
    const needsPin = profile.pinsLevel && !isPinned
    if (old && random.float() < 0.25) return needsPin ? this.#commands.pinLevel(true) : this.#commands.upgrade(old)
    if (!old && isPinned && random.float() < 0.1) return this.#commands.pinLevel(false)
    if (random.float() < profile.nodeOperationShare) return this.#weighted(this.#onNodes(view))
    return this.#weighted([
      ...this.#harmless(),
      ...this.#onVolumes(view),
      ...(writer ? this.#onStack(stack, writer) : []),
    ])
  }

  #harmless(): Choices {
    const commands = this.#commands
    return [
      [3, () => commands.command('swarm backup', '', async ({ view }) => this.#rewinds.backUp(view))],
      [1, () => commands.check()],
      [2, () => commands.prune()],
    ]
  }

  #onVolumes(view: StoreView): Choices {
    const commands = this.#commands
    const all = view.list('volume')
    const volume = this.#pick(all)
    if (!volume) return []
    const used = this.#pick(all.filter(({ slots }) => slots.length > 0)) ?? volume
    const { id: nodeId } = this.#pick(view.list('node'))!
    return [
      [5, () => commands.move(used, nodeId)],
      [1.5, () => commands.copy(used, nodeId)],
      [1.5, () => commands.recover(used, this.#pick(used.copies)?.nodeId ?? nodeId)],
      [1, () => commands.stopMove(all.find(({ move }) => move) ?? used)],
      [0.7, () => commands.use(volume)],
      [1, () => commands.remove(volume, false)],
      [0.5, () => commands.remove(volume, true)],
    ]
  }

  #onStack(stack: DataStack, writer: Service): Choices {
    const commands = this.#commands
    const { Name = '', TaskTemplate } = writer.spec
    const scale = (Replicas: number) => (context: OperatorContext) =>
      update(context, writer, { Mode: { Replicated: { Replicas } } })
    const replicas = this.#pick([0, 1, 1, 1, 2, 2, 3])!
    const forced = { TaskTemplate: { ...TaskTemplate, ForceUpdate: (TaskTemplate?.ForceUpdate ?? 0) + 1 } }
    const remove = (context: OperatorContext) => removeService(context, writer.id)
    const renamed = { ...writer.spec, Name: `${stack.name}_writer-${Name.endsWith('a') ? 'b' : 'a'}` }
    const removeReader = async (context: OperatorContext): Promise<void> => {
      const reader = readerOf(context.view, stack)
      if (reader) await removeService(context, reader.id)
    }
    const create = (context: OperatorContext) => createService(context, renamed, '')
    return [
      [5, () => commands.command('service scale', `${Name}=${replicas}`, scale(replicas))],
      [1, () => commands.command('service scale to 0 and back', Name, inTurn(scale(0), scale(1)))],
      [2, () => commands.command('service scale up and back', Name, inTurn(scale(2), pause(RUNNING_MS), scale(1)))],
      [2, () => commands.command('service update --force', Name, (context) => update(context, writer, forced))],
      [1.5, () => commands.command('rename', `${Name} ${renamed.Name}`, inTurn(remove, create))],
      [1, () => commands.command('stack rm', stack.name, inTurn(remove, removeReader))],
    ]
  }

  #onNodes(view: StoreView): Choices {
    const commands = this.#commands
    const nodes = view.list('node')
    const node = this.#pick(nodes)!
    const closed = nodes.find(({ spec }) => spec.Availability === 'drain') ?? node
    const absent = this.#pick(nodes.filter(({ status }) => status.state !== 'ready')) ?? node
    const worker = this.#pick(nodes.filter(({ role }) => role === 'worker'))
    const machine = worker && this.#cluster.machineOf(worker.id)
    const isForced = this.#random.float() < 0.4
    const choices: Choices = [
      [2, () => commands.setAvailability(node, 'drain')],
      [4, () => commands.setAvailability(closed, 'active')],
      [2, () => commands.removeNode(absent, isForced)],
    ]
    if (!worker || machine?.files?.role !== 'worker') return choices
    return [...choices, [1, () => commands.leave(machine, isForced)], [1.5, () => this.#retire(worker)]]
  }

  /** The usual way to take a node out, without waiting for the drain. */
  #retire(node: Node): Operation {
    const commands = this.#commands
    const machine = this.#cluster.machineOf(node.id)!
    const steps = inTurn(
      commands.setAvailability(node, 'drain').perform,
      commands.leave(machine, false).perform,
      pause(TYPING_MS),
      commands.removeNode(node, false).perform,
    )
    return commands.command('drain, leave and rm', machine.host, steps)
  }

  #deploy(stack: DataStack, suffix: string, isFirstUp = false): Operation {
    const spec = { ...stack.writer, Name: `${stack.name}_writer-${suffix}` }
    const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
    const settings = JSON.stringify({ ...spec.Labels, ...mounts[0]?.VolumeOptions?.Labels }).replaceAll(
      'io.swarmctl.',
      '',
    )
    const subject = `${spec.Name} ${mounts.map(({ Source }) => Source).join()} ${spec.UpdateConfig?.Order} ${settings}`
    if (isFirstUp) return this.#commands.up(spec, subject)
    return this.#commands.command('stack deploy', subject, (context) => createService(context, spec, ''))
  }

  #weighted(choices: Choices): Operation {
    let left = this.#random.float() * choices.reduce((sum, [weight]) => sum + weight, 0)
    for (const [weight, make] of choices) {
      left -= weight
      if (left < 0) return make()
    }
    return choices[0]![1]()
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(items.length)]
  }
}

function inTurn(...steps: readonly Operation['perform'][]): Operation['perform'] {
  return async (context) => {
    for (const step of steps) await step(context)
  }
}

function pause(durationMs: number): Operation['perform'] {
  return ({ clock }) => sleep(clock, durationMs)
}

async function update(context: OperatorContext, { id }: Service, change: ServiceSpec): Promise<void> {
  const current = context.view.get('service', id)
  if (!current) throw new CodedError('NO_SUCH_OBJECT', 'the service was removed')
  const spec = { ...current.spec, ...change }
  const { version } = current.meta
  await updateService(context, { service: id, version, spec, registryAuth: '', registryAuthFrom: '', rollback: '' })
}
