// People who use `swarmctl run`, and whose clients may die at any step. A command starts at most once, and only after its client has asked.
// It never has the host name under which its service's server is reached. In the end, none is left.

import { ONE_OFF_RENEW_MS } from '../../../src/api/jobs/one-off.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import type { ControlContext } from '../../../src/manager/control/context.ts'
import { createOneOff, oneOffJson, renewOneOff } from '../../../src/manager/control/services/one-offs.ts'
import { removeService } from '../../../src/manager/control/services/services.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { hasEnded, isLive } from '../../../src/manager/tasks/slots.ts'
import type { Client } from '../checks/cluster-client.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Requests } from './cluster-requests.ts'

const MOST_RENEWALS = 10

export class OneOffUsers {
  readonly #cluster: SimulatedCluster
  readonly #requests: Requests
  readonly #random: SeededRandom
  /** ids of the jobs whose client has asked for the start, and whose container has not started yet */
  readonly #mayStart = new Set<string>()
  /** the services whose command got the host name of a running or starting task */
  readonly #hiding: string[] = []

  constructor(cluster: SimulatedCluster, requests: Requests, client: Client, random: SeededRandom) {
    this.#cluster = cluster
    this.#requests = requests
    this.#random = random
    client.observers.add(({ task }, event) => {
      if (!task.oneOff || event.kind !== 'start') return
      cluster.mark('one-off: a command starts')
      if (!this.#mayStart.delete(task.serviceId))
        throw new ClusterViolation('a one-off command starts once, for its client', task.serviceName)
    })
  }

  async run(service: string): Promise<void> {
    let id = ''
    await this.#ask(`run ${service}`, async (context) => {
      const before = serverTasks(context.view, service)
      id = await createOneOff(context, service, { Cmd: ['shell'], HasHostname: true })
      if (!serverTasks(context.view, service).some((task) => before.includes(task))) return
      this.#cluster.mark('one-off: a server has the host name')
      if (context.view.get('service', id)?.spec.TaskTemplate?.ContainerSpec?.Hostname) this.#hiding.push(service)
    })
    let hasAsked = false
    for (let left = this.#random.below(MOST_RENEWALS); id !== '' && left > 0; left--) {
      await sleep(this.#cluster.clock, ONE_OFF_RENEW_MS)
      await this.#ask(`renew ${id}`, (context) => {
        const starts = oneOffJson(context.view, id).State === 'created'
        if (starts && !hasAsked) this.#mayStart.add(id)
        hasAsked ||= starts
        return renewOneOff(context, id, starts ? { mayStart: true } : {})
      })
    }
    if (id === '') return
    if (this.#random.float() < 0.5) this.#cluster.mark('one-off: a client dies')
    else await this.#ask(`service rm ${id}`, (context) => removeService(context, id))
  }

  complaints(): readonly string[] {
    const services = this.#cluster.leader()?.manager?.store.list('service') ?? []
    return [
      ...services.flatMap(({ oneOff, spec }) => (oneOff ? [`the one-off command ${spec.Name} is left`] : [])),
      ...this.#hiding.map((name) => `a one-off command has hidden the server ${name} behind its own host name`),
    ]
  }

  async #ask(text: string, perform: (context: ControlContext) => Promise<unknown>): Promise<void> {
    const leader = this.#cluster.leader()
    if (leader && !leader.isStalled)
      await this.#requests.track(leader, text, () => perform(this.#requests.contextOf(leader)))
  }
}

/** The ids of the service's tasks that others reach, or will reach, under their host name. */
function serverTasks(view: StoreView, service: string): readonly string[] {
  return view
    .tasksOfService(view.byName('service', service)?.id ?? '')
    .filter(
      (task) => isLive(task) && !hasEnded(task) && task.spec.ContainerSpec?.Hostname && task.spec.Networks?.length,
    )
    .map(({ id }) => id)
}
