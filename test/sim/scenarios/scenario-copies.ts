// No container of a closed copy of a stack runs at a moment in which its node's data plane would let it out.

import { hasFeature } from '../../../src/api/feature-levels.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { AssignedTask } from '../../../src/api/worker-task.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { proposeCurrent } from '../../../src/manager/store/propose-current.ts'
import { storingCopy } from '../../../src/manager/store/stack-record.ts'
import { aCopy } from '../../support/a-copy.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const CLOSED = 'a closed copy reaches nothing outside'
const OPEN = 'an open copy reaches the outside'
const [STACK, WEB, NETWORK] = ['staging', 'staging_web', 'staging_default']

/** A node closes the container of a marked task unless it has a record of the task that is open. */
function getsOut({ isOld, dataPlane }: SimMachine, task: AssignedTask): boolean {
  const records = [...dataPlane.state.endpoints.values()].filter(({ taskId }) => taskId === task.id)
  return isOld || !task.isOfCopy || (records.length > 0 && records.every(({ closed }) => !closed))
}

export const COPY_SCENARIOS = {
  async 'closed copy'(stage: Stage): Promise<void> {
    const { cluster, client } = stage
    const machines = cluster.machines.filter(({ up, files, isOld }) => up && files && !isOld)
    if (machines.length < 2 || !hasFeature(stage.view.cluster(), 'stackCopies')) return
    const mark = (AllowsOutside: boolean | undefined): Promise<void> =>
      stage.ask({
        text: `mark ${STACK} with AllowsOutside ${AllowsOutside}`,
        perform: (context) => {
          const copy = AllowsOutside === undefined ? undefined : { ...aCopy(), AllowsOutside }
          return proposeCurrent(context, (view) =>
            storingCopy(view, STACK, copy, context.objectId, cluster.clock.wallMs()),
          )
        },
      })
    const runs = () => client.running().filter(({ task }) => task.serviceName === WEB)
    const observer = (): void => {
      const out = runs().find(({ machine, task }) => getsOut(machine, task))
      if (out) throw new ClusterViolation(CLOSED, `${out.task.id} gets out of ${out.machine.host}`)
    }
    const expectAll = (areOpen: boolean): Promise<void> =>
      stage.expect(areOpen ? OPEN : CLOSED, 'the running tasks follow the mark', 10_000, () =>
        runs().every(({ machine, task }) => getsOut(machine, task) === areOpen),
      )
    const whole = (): Promise<void> => stage.expect(CLOSED, `${WEB} answers`, TIMEOUT_MS, () => stage.isWhole(WEB))
    await mark(false)
    cluster.observers.add(observer)
    const Labels = { [STACK_LABEL]: STACK }
    await stage.ask({
      text: `create ${NETWORK}`,
      perform: (context) => createNetwork(context, { Name: NETWORK, Labels }),
    })
    await stage.establish({ ...stage.spec(WEB, 'good', undefined, { Networks: [{ Target: NETWORK }] }), Labels })
    await stage.crash(WEB)
    await stage.elect()
    await whole()
    await stage.changeNodes([stage.nodeOf(runs()[0]!.machine)], { Availability: 'drain' })
    await cluster.advance(60_000)
    await whole()
    cluster.observers.delete(observer)
    const ids = (): string =>
      runs()
        .map(({ task }) => task.id)
        .join()
    const before = ids()
    for (const allows of [true, false, undefined]) {
      await mark(allows)
      await expectAll(allows !== false)
    }
    if (ids() !== before) throw new ClusterViolation(OPEN, 'a change of the mark has replaced a task')
  },
}
