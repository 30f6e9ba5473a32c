// A database with a volume moves out of the cluster in a release that fails, and a manual rollback brings it back.

import type { ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { parseTime } from '../../../src/lib/time/clock.ts'
import { rollBackRelease } from '../../../src/manager/control/stacks/store-release.ts'
import { STACK } from '../checks/cluster-release-watch.ts'
import type { Program } from '../cluster/cluster-programs.ts'
import { STORE, STORE_NETWORK, storeSpec } from '../users/cluster-moves-out.ts'
import { CALLER } from '../users/cluster-releases.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const PROPERTY = 'a service returns to its volume'
const HOST = 'db.example.net'
const VOLUME = 'store-data'
const WEB = `${STACK}_web`

export const EXTERNAL_SCENARIOS = {
  async 'move out and back'(stage: Stage): Promise<void> {
    const { cluster, client, pipelines } = stage
    const web = (program: Program): ServiceSpec => ({
      ...stage.spec(WEB, program, 2, { Networks: [{ Target: STORE_NETWORK.Name }] }),
      Labels: { [STACK_LABEL]: STACK },
    })
    const deploy = async (specs: readonly ServiceSpec[], number: number): Promise<void> => {
      await stage.ask(pipelines.deployment(specs, { RollbackOnFailure: true }))
      await expectLive(stage, number)
    }
    const inside = storeSpec(stage.image('stubborn'))
    const ContainerSpec = { ...inside.TaskTemplate?.ContainerSpec, Mounts: [{ Source: VOLUME, Target: '/data' }] }
    await deploy([{ ...inside, TaskTemplate: { ...inside.TaskTemplate, ContainerSpec } }, web('good')], 1)
    const place = (): string =>
      stage.view
        .volumesNamed(VOLUME)
        .map(({ id, nodeId }) => `${id} ${nodeId}`)
        .join()
    const [before, { nodeId }] = [place(), client.answering(STORE)[0]!.task]
    await cluster.advance(60_000)
    const movedMs = cluster.clock.wallMs()
    await deploy([storeSpec('unused', HOST), web('broken')], 3)
    const leadsOutside = (): boolean =>
      client
        .answering(WEB)
        .every(({ machine }) =>
          [...machine.dataPlane.state.services.values()].some(({ external }) => external === HOST),
        )
    await stage.expect('a good change succeeds', 'the name leads outside', 1_000, leadsOutside)
    await cluster.advance(120_000)
    let warning = ''
    await stage.ask({
      text: 'stack rollback',
      perform: async (context) => {
        warning = [...(await rollBackRelease(context, CALLER, STACK, {})).warnings.values()].flat().join()
      },
    })
    await expectLive(stage, 4)
    if (place() !== before || client.answering(STORE)[0]?.task.nodeId !== nodeId)
      throw new ClusterViolation(PROPERTY, `the volume was ${before}, and is ${place()}`)
    const [, date = ''] = /volume store-data \(last known use (\S+)\).*need a restart: app_web$/.exec(warning) ?? []
    const isTrue = Math.abs(parseTime(date) - movedMs) < 30_000
    if (!isTrue) throw new ClusterViolation(PROPERTY, `it left at ${movedMs} ms, and the rollback says: ${warning}`)
  },
}

function expectLive(stage: Stage, number: number): Promise<void> {
  const isLive = (): boolean =>
    stage.view.releasesOf(STACK).some((one) => one.number === number && one.state === 'live')
  return stage.expect('a good change succeeds', `release ${number} is live`, TIMEOUT_MS, isLive)
}
