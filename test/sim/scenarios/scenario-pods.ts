// Scenarios with a pod: `app` runs in the network namespace of `vpn`.

import { SERVICE } from '../../../src/api/settings/services.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { Run } from '../checks/cluster-client.ts'
import type { ProgramEvent } from '../machine/simulated-engine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const PROPERTY = 'a joiner runs only in the network of its owner'
const [VPN, APP] = ['pod_vpn', 'pod_app']

export const POD_SCENARIOS = {
  async pod(stage: Stage): Promise<void> {
    const { client, settings } = stage
    const watch = (run: Run, event: ProgramEvent): void => check(stage, run, event)
    client.observers.add(watch)
    const inStack = { [STACK_LABEL]: 'pod' }
    const Labels = { ...inStack, [SERVICE.networkOf.label]: VPN, [DEPENDS_ON_LABEL]: `${VPN}:healthy` }
    const stopFirst = { UpdateConfig: { Parallelism: settings.parallelism }, RollbackConfig: {} }
    await stage.create({ ...stage.spec(APP, settings.program), ...stopFirst, Labels, EndpointSpec: {} })
    await stage.establish({ ...stage.spec(VPN, 'good'), ...stopFirst, Labels: inStack })
    await stage.succeeds(APP)

    await stage.updateTo(VPN, 'good')
    await stage.succeeds(VPN)
    await isWholeAgain(stage, 'an update of the owner')
    await stage.updateTo(APP, settings.program)
    await stage.succeeds(APP)

    await stage.withFault(client.answering(VPN)[0]!.machine, 'loses the programs of the owner', async () => {
      await stage.crash(VPN)
      await stage.expect(PROPERTY, 'the joiners stop', 11_000, () =>
        client.running().every((run) => !isStranded(stage, run)),
      )
      await isWholeAgain(stage, 'a crash of the owner')
    })

    // The managers miss the short loss of power, and replace the tasks during the long one.
    for (const awayMs of [2_000, 40_000]) {
      // Three ends within a minute of each other would look like a crash loop.
      await stage.cluster.advance(60_000)
      const worker = client.answering(VPN).find((run) => !run.machine.manager)?.machine
      if (!worker) continue
      await stage.withFault(worker, `loses its power for ${awayMs} ms`, async () => {
        worker.powerOff()
        await stage.cluster.advance(awayMs)
        worker.powerOn()
        await isWholeAgain(stage, 'a reboot')
      })
    }

    const { machine, task } = client.answering(VPN)[0]!
    await stage.changeNodes([stage.view.get('node', task.nodeId)!], { Availability: 'drain' })
    const hasLeft = (): boolean => client.running().every((run) => run.machine !== machine)
    await stage.expect('a good change succeeds', 'the pod has moved', TIMEOUT_MS, hasLeft)
    await isWholeAgain(stage, 'a drain')
    client.observers.delete(watch)
  },
}

function isWholeAgain(stage: Stage, after: string): Promise<void> {
  const isWhole = (): boolean =>
    stage.isWhole(VPN) && stage.isWhole(APP) && !stage.client.running().some((run) => isStranded(stage, run))
  return stage.expect('a good change succeeds', `the pod answers after ${after}`, TIMEOUT_MS, isWhole)
}

function ownerOf({ client }: Stage, { task, machine }: Run): Run | undefined {
  return client.running().find((run) => run.task.id === task.joinedTaskId && run.machine === machine)
}

function isStranded(stage: Stage, run: Run): boolean {
  return run.task.serviceName === APP && !ownerOf(stage, run)
}

function check(stage: Stage, run: Run, { kind }: ProgramEvent): void {
  const { id, serviceName } = run.task
  if (serviceName === APP && kind === 'start' && !ownerOf(stage, run)?.hasPassed)
    throw new ClusterViolation(PROPERTY, `${id} starts without a healthy owner`)
  if (kind === 'signal' && stage.client.running().some(({ task }) => task.joinedTaskId === id))
    throw new ClusterViolation(PROPERTY, `${id} is stopped before its joiner`)
}
