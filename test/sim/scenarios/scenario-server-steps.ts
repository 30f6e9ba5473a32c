// A scenario in which releases change a step that may start a server on the data of a running database, and a user runs that step
// again, stops it and kills it.

import { PRE_START_LABEL } from '../../../src/api/hooks/pre-start.ts'
import type { Task } from '../../../src/api/objects.ts'
import type { ContainerSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { startService, stopService } from '../../../src/manager/control/services/stop-service.ts'
import { hasEnded, newest } from '../../../src/manager/tasks/slots.ts'
import { AWAITED_SCRIPT } from '../checks/cluster-databases.ts'
import { STACK } from '../checks/cluster-release-watch.ts'
import type { Program } from '../cluster/cluster-programs.ts'
import { migrationSpec } from '../users/cluster-releases.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const [DB, STEP] = [`${STACK}_db`, `${STACK}_migrate`]
const SCRIPT = ['sh', '-c', AWAITED_SCRIPT]
const SERVER: ContainerSpec = {
  Args: ['postgres'],
  Mounts: [{ Type: 'bind', Source: '/srv/db', Target: '/var/lib/postgresql/data' }],
}

export const SERVER_STEP_SCENARIOS = {
  async 'server step'(stage: Stage): Promise<void> {
    const Placement = { Constraints: [`node.hostname==${stage.cluster.leader()?.host}`] }
    const db = stage.spec(DB, 'good', 1, { ContainerSpec: SERVER, Placement })
    const deploy = (program: Program): Promise<void> =>
      stage.ask(stage.pipelines.deployment(withStep(stage, db, stage.image(program)), {}))
    const ends = (state: string): Promise<void> =>
      stage.expect(
        'a good change succeeds',
        `the release is ${state}, and db answers`,
        TIMEOUT_MS,
        () => stage.view.releasesOf(STACK).at(-1)?.state === state && stage.isWhole(DB),
      )
    for (const program of ['once', 'once', 'broken', 'once'] as const) {
      await deploy(program)
      await ends(program === 'broken' ? 'failed' : 'live')
    }
    await deploy('lengthy')
    const runs = (): boolean => stage.client.running().some(({ task }) => task.serverStep)
    await stage.expect('a good change succeeds', 'the step runs', TIMEOUT_MS, runs)
    await stage.ask(stage.pipelines.rollback())
    await ends('live')
    if (stage.settings.migration === 'pre_start') return
    await deploy('lengthy')
    await ends('live')
    await runByHand(stage, runs)
  },
}

/** The checks of migrations and of stops see whether the step gets a signal, runs twice, or is overtaken by the database. */
async function runByHand(stage: Stage, runs: () => boolean): Promise<void> {
  const scope = { kind: 'node' } as const
  const expect = (what: string, holds: () => boolean): Promise<void> =>
    stage.expect('a good change succeeds', what, TIMEOUT_MS, holds)
  const tasksOf = (name: string): readonly Task[] => stage.view.tasksOfService(stage.service(name).id)
  const isBack = (): boolean => stage.isWhole(DB) && newest(tasksOf(STEP))?.status.state === 'complete'
  await stage.force(STEP)
  await expect('the forced step runs', runs)
  await expect('the step completes, and db answers', isBack)
  for (const graceMs of [1_000, 0]) {
    await stage.force(STEP)
    await expect('the forced step runs', runs)
    for (const name of [DB, STEP])
      await stage.ask({
        text: `stop ${name} ${graceMs}`,
        scope,
        perform: (context) => stopService(context, name, graceMs),
      })
    await expect('all tasks end', () => [DB, STEP].flatMap(tasksOf).every(hasEnded))
    for (const name of [STEP, DB])
      await stage.ask({ text: `start ${name}`, scope, perform: (context) => startService(context, name) })
    await expect('the step has completed, and db answers', isBack)
  }
}

function withStep(stage: Stage, db: ServiceSpec, image: string): readonly ServiceSpec[] {
  const Labels = { [STACK_LABEL]: STACK }
  if (stage.settings.migration === 'pre_start')
    return [{ ...db, Labels: { ...Labels, [PRE_START_LABEL]: JSON.stringify([{ image, command: SCRIPT }]) } }]
  const step = migrationSpec('one-shot', image)
  const ContainerSpec = { ...SERVER, Image: image, Args: SCRIPT }
  return [
    { ...step, Name: STEP, Labels, TaskTemplate: { ...db.TaskTemplate, ...step.TaskTemplate, ContainerSpec } },
    { ...db, Labels: { ...Labels, [DEPENDS_ON_LABEL]: `${STEP}:completed` } },
  ]
}
