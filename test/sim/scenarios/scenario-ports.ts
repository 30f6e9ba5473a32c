// A port that Compose had on one node is open in no other node's kernel, whatever happens to the service or to that node.

import { EVERY_NODE } from '../../../src/api/networks/publish-on.ts'
import { SERVICE } from '../../../src/api/settings/services.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { noteMovedIn } from '../../../src/manager/control/stacks/moved-in.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const STAYS = 'a port from Compose stays on its node'
const [TAKEN, NEW] = [5432, 5433]

function opens({ dataPlane }: SimMachine, port: number): boolean {
  return [...dataPlane.state.services.values()].some(({ ports }) => ports.some(({ published }) => published === port))
}

export const PORT_SCENARIOS = {
  async 'port from Compose'(stage: Stage): Promise<void> {
    const { cluster } = stage
    const machines = cluster.machines.filter(({ up, files }) => up && files)
    const [home, other] = machines.toReversed()
    if (!home || !other || stage.hasNodeWithout('limitedPorts')) return
    const range = { Protocol: 'tcp', First: TAKEN, Last: TAKEN, Service: '', Hostname: home.host }
    const note = (Ports: readonly (typeof range & { readonly NodeID: string })[]): Promise<void> =>
      stage.ask({ text: `note ${Ports.length} ports`, perform: (context) => noteMovedIn(context, 'shop', { Ports }) })
    const observer = (): void => {
      const wrong = cluster.machines.find((machine) => machine !== home && opens(machine, TAKEN))
      if (wrong) throw new ClusterViolation(STAYS, `${wrong.host} opens it`)
    }
    const expectOpen = (when: string): Promise<void> =>
      stage.expect(STAYS, `both ports are open ${when}`, TIMEOUT_MS, () => {
        observer()
        return opens(home, TAKEN) && machines.every((machine) => opens(machine, NEW))
      })
    cluster.observers.add(observer)
    await note([{ ...range, NodeID: stage.nodeOf(home).id }])
    const Labels = { [STACK_LABEL]: 'shop' }
    const Ports = [TAKEN, NEW].map((PublishedPort) => ({ PublishedPort, TargetPort: 80 }))
    await stage.establish({ ...stage.spec('shop_db', 'good'), Labels, EndpointSpec: { Ports } })
    await expectOpen('after the move')
    await stage.elect()
    await stage.changeNodes([stage.nodeOf(home)], { Availability: 'drain' })
    await cluster.until(() => stage.isWhole('shop_db'), TIMEOUT_MS, 'shop_db answers')
    await cluster.advance(60_000)
    await expectOpen('after an election and a drain')
    // The old tasks keep the port, although the spec loses it.
    await stage.update('shop_db', { EndpointSpec: { Ports: Ports.slice(1) } })
    await stage.succeeds('shop_db')
    await stage.update('shop_db', {}, 'previous')
    await expectOpen('after a rollback')
    await stage.exit('shop_db')
    cluster.observers.delete(observer)
    await stage.update('shop_db', { Labels: { ...Labels, [SERVICE.publishOn.label]: EVERY_NODE } })
    await stage.expect(STAYS, 'the label opens it', TIMEOUT_MS, () => machines.every((one) => opens(one, TAKEN)))
    await note([])
  },
}
