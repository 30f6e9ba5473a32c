// Users run, stop, start, rename and remove plain containers on an attachable network, also while swarmd or the managers are away. In the
// end each running container has its address under its present name and no other, and no attachment is left without a container.

import { isAttachment } from '../../../src/api/object-facts.ts'
import { isTerminal } from '../../../src/api/spec.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { resolverOf } from '../checks/cluster-names.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { PlainContainer } from '../machine/simulated-plain-containers.ts'
import type { Requests } from './cluster-requests.ts'

const NETWORK = 'guests'
const CONTAINERS_MAX = 4

export class PlainContainerOperator {
  readonly #cluster: SimulatedCluster
  readonly #requests: Requests
  readonly #random: SeededRandom
  readonly #formerNames = new Set<string>()
  #made = 0

  constructor(cluster: SimulatedCluster, requests: Requests, random: SeededRandom) {
    this.#cluster = cluster
    this.#requests = requests
    this.#random = random
  }

  operate(): void {
    const cluster = this.#cluster
    const all = cluster.machines.flatMap((machine) =>
      machine.plainContainers.list().map((container) => ({ machine, container })),
    )
    const chosen = all[this.#random.below(CONTAINERS_MAX)]
    const name = `guest${++this.#made}`
    if (!chosen) {
      void this.#run(cluster.machines[this.#random.below(cluster.machines.length)]!, name)
      return
    }
    const { machine, container } = chosen
    if (!machine.on || machine.isStalled) return
    const choice = this.#random.float()
    if (choice < 0.3) {
      cluster.trace(machine.host, `${container.name} ${container.isStopped ? 'starts' : 'stops'}`)
      machine.plainContainers.put({ ...container, isStopped: !container.isStopped })
      return
    }
    const stays = choice < 0.7
    cluster.trace(machine.host, `${container.name} is ${stays ? `renamed to ${name}` : 'removed'}`)
    this.#formerNames.add(container.name)
    if (stays) {
      cluster.mark(`a plain container is renamed${machine.up && cluster.leader() ? '' : ' unseen'}`)
      machine.plainContainers.put({ ...container, name })
    } else machine.plainContainers.remove(container)
  }

  /** @returns texts for people; empty if everything is right */
  complaints(): readonly string[] {
    const { machines, rewinds } = this.#cluster
    const store = this.#cluster.leader()?.manager?.store
    const attachments = store?.list('task').filter((task) => isAttachment(task) && !isTerminal(task.status.state)) ?? []
    const unused = new Set(attachments.map(({ id }) => id))
    const wrong = machines.flatMap((machine) =>
      machine.plainContainers.list().flatMap((container) => {
        // A container loses its attachment with its node's membership, or with the entries that a new cluster lacks.
        const mayLack = container.nodeId !== machine.files?.nodeId || rewinds > 0
        if (unused.delete(container.attachmentId)) return this.#wrongNames(machine, container)
        return mayLack ? [] : [`${container.name} on ${machine.host} has lost its attachment`]
      }),
    )
    return [...wrong, ...[...unused].map((id) => `attachment ${id} has no container`)]
  }

  #wrongNames(machine: SimMachine, { id, name, networkId, address, isStopped }: PlainContainer): readonly string[] {
    const resolve = resolverOf(machine)
    return [
      ...[name, id.slice(0, 12)]
        .filter((one) => resolve(networkId, one).join() !== (isStopped ? '' : address))
        .map((one) => (isStopped ? `${one} has stopped and resolves` : `${one} does not resolve to ${address}`)),
      ...[...this.#formerNames]
        .filter((one) => resolve(networkId, one).length > 0)
        .map((one) => `the former name ${one} resolves`),
    ]
  }

  async #run(machine: SimMachine, name: string): Promise<void> {
    const leader = this.#cluster.leader()
    if (leader && !leader.manager?.store.byName('network', NETWORK)) {
      const spec = { Name: NETWORK, DriverConfiguration: { Name: 'overlay' }, Attachable: true, EnableIPv6: true }
      return this.#requests.track(leader, `create network ${NETWORK}`, () =>
        createNetwork(this.#requests.contextOf(leader), spec),
      )
    }
    const { attachments, files } = machine
    if (!attachments || !files || machine.isStalled) return
    try {
      const request = { network: NETWORK, containerName: name, aliases: [], addresses: [] }
      const { attachmentId, network, addresses } = await attachments.attach(request)
      if (machine.attachments !== attachments) return
      this.#cluster.trace(machine.host, `${name} runs with attachment ${attachmentId}`)
      const [address = ''] = addresses[0]?.split('/') ?? []
      machine.plainContainers.put({
        id: this.#random.id(),
        name,
        nodeId: files.nodeId,
        attachmentId,
        networkId: network.id,
        address,
        isStopped: false,
      })
      attachments.settled(attachmentId)
    } catch (error) {
      if (!(error instanceof CodedError)) this.#cluster.fail(error)
    }
  }
}
