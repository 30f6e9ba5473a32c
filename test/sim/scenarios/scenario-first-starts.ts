// Scenarios with new tasks that fail their health checks for a while or for ever, and with a database that passes its check too soon.

import type { DeployRequest } from '../../../src/api/releases/json.ts'
import type { ServiceSpec, TaskSpec } from '../../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { STACK } from '../checks/cluster-release-watch.ts'
import type { Program } from '../cluster/cluster-programs.ts'
import { STORE_NETWORK } from '../users/cluster-moves-out.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const [WEB, DB, ONCE] = [`${STACK}_web`, `${STACK}_db`, `${STACK}_once`]
const Healthcheck = { Test: ['CMD', 'true'] }

export const FIRST_START_SCENARIOS = {
  async 'bad release without data'(stage: Stage): Promise<void> {
    if (stage.hasNodeWithout('firstStartTimes')) return
    await succeed(stage, [member(stage, WEB, 'good')])
    await deploy(stage, [member(stage, WEB, 'ailing')])
    await expectReturn(stage, 45_000)
    await succeed(stage, [member(stage, WEB, 'warming')])
  },

  async 'bad release with data'(stage: Stage): Promise<void> {
    if (stage.hasNodeWithout('firstStartTimes')) return
    const web = (program: Program): ServiceSpec =>
      member(stage, WEB, program, { Mounts: [{ Source: 'first-start', Target: '/data' }] })
    await succeed(stage, [web('good')])
    await succeed(stage, [web('migrating')])
    const bad = [web('ailing')]
    await deploy(stage, bad)
    await stage.cluster.advance(40_000)
    await deploy(stage, bad, { FirstStartMs: 30_000 })
    await expectReturn(stage, 120_000)
  },

  async 'database that listens late'(stage: Stage): Promise<void> {
    if (stage.hasNodeWithout('firstStartTimes')) return
    const web = member(stage, WEB, 'needy', { Env: [`NEEDS=${DB}`] })
    const Labels = { ...web.Labels, [DEPENDS_ON_LABEL]: `${DB}:healthy` }
    const unrestarted = member(stage, ONCE, 'needy', { Env: [`NEEDS=${DB}`, `URL=postgres://${DB}/shop`] })
    await deploy(stage, [
      attached(member(stage, DB, 'importing')),
      { ...web, Labels },
      attached({ ...unrestarted, Labels }, { RestartPolicy: { Condition: 'none' } }),
    ])
    const state = (): string | undefined => stage.view.releasesOf(STACK).at(-1)?.state
    await stage.cluster.until(() => state() !== 'running', 2 * TIMEOUT_MS, 'the release ends')
    await stage.expect('a first deployment waits for its database', 'it is live', 0, () => state() === 'live')
  },
}

function member(stage: Stage, name: string, program: Program, more: TaskSpec['ContainerSpec'] = {}): ServiceSpec {
  const spec = stage.spec(name, program, 1, { ContainerSpec: { Healthcheck, ...more } })
  return {
    ...spec,
    Labels: { [STACK_LABEL]: STACK, 'io.swarmctl.first-start': '10m', 'io.swarmctl.image-volumes': 'keep' },
  }
}

function attached(spec: ServiceSpec, more: TaskSpec = {}): ServiceSpec {
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ...more, Networks: [{ Target: STORE_NETWORK.Name }] } }
}

function deploy(
  stage: Stage,
  specs: readonly ServiceSpec[],
  more: Omit<DeployRequest, 'Services'> = {},
): Promise<void> {
  return stage.ask(stage.pipelines.deployment(specs, { RollbackOnFailure: true, ...more }))
}

async function succeed(stage: Stage, specs: readonly ServiceSpec[]): Promise<void> {
  await deploy(stage, specs)
  const { id } = stage.view.releasesOf(STACK).at(-1)!
  const isLive = (): boolean => stage.view.get('release', id)?.state === 'live'
  await stage.expect('a good change succeeds', 'the release is live', TIMEOUT_MS, isLive)
}

function expectReturn(stage: Stage, withinMs: number): Promise<void> {
  return stage.expect('a bad release ends in time', 'the last good release is back', withinMs, () => {
    const { cause, state } = stage.view.releasesOf(STACK).at(-1)!
    return cause === 'take-back' && state === 'live'
  })
}
