// A scenario in which everyday commands would give a database a second server.

import { scalingBack } from '../../../src/api/database/empty-replicas-text.ts'
import { DATABASE_LABEL } from '../../../src/api/database/role.ts'
import type { ContainerSpec } from '../../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { clusterStatus, findProblems } from '../../../src/manager/problems/find-problems.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const ONE = 'one database server at a time'
const DIRECTORY = '/var/lib/postgresql/data'
const SERVER: ContainerSpec = {
  Args: ['postgres'],
  Mounts: [{ Type: 'bind', Source: '/srv/db', Target: DIRECTORY }],
}

export const SERVER_SCENARIOS = {
  async 'second database server'(stage: Stage): Promise<void> {
    const advises = (command: string) => (): boolean =>
      atOnce(findProblems(stage.view, factsOf(stage))).some(
        ({ Command, Severity }) => Command === command && Severity === 'critical',
      )
    // The scenario has one replica, so the drawn number decides whether a label or the guess makes the server.
    const isDeclared = stage.settings.replicas % 2 === 0
    const server = isDeclared ? { ...SERVER, Args: ['keeper'] } : SERVER
    await stage.establish(stage.spec('db', 'good', 1, { ContainerSpec: server }))
    const { machine, task } = stage.client.answering('db')[0]!
    const { engine } = machine
    const { containerId } = engine.containers().find(({ taskId }) => taskId === task.id)!
    if (isDeclared) await declare(stage, task.id)
    await stage.force('db')
    await stage.succeeds('db')
    await stage.withFault(machine, 'gets servers by hand', async () => {
      engine.restart(containerId)
      engine.runByHand.set('rescue', { ...server, Image: 'good:rescue' })
      await stage.expect(ONE, 'the second server is listed', 30_000, advises('docker kill rescue'))
      await stage.crash('db')
      await stage.expect(ONE, 'the wait is listed', 60_000, advises('docker stop rescue'))
      engine.runByHand.delete('rescue')
      await stage.expect(ONE, 'db answers again', TIMEOUT_MS, () => stage.isWhole('db'))
    })
    await runsBesideServer(stage)
    await hintsAtEmptyReplica(stage)
  },
}

/** The label protects the running task, without a restart. */
async function declare(stage: Stage, taskId: string): Promise<void> {
  await stage.update('db', { Labels: { ...stage.service('db').spec.Labels, [DATABASE_LABEL]: DIRECTORY } })
  const { machine, task } = stage.client.answering('db')[0]!
  const other = (): unknown => stage.view.get('task', taskId)?.status.cause?.OtherServer
  await stage.withFault(machine, 'gets a twin by hand', async () => {
    machine.engine.runByHand.set('twin', task.spec.ContainerSpec!)
    await stage.expect(ONE, 'the running task finds its twin', 30_000, () => other() !== undefined)
    machine.engine.runByHand.delete('twin')
    await stage.expect(ONE, 'the twin is gone', 30_000, () => other() === undefined)
  })
}

/** A script that may start a server waits for `db` only until another service awaits its completion. */
async function runsBesideServer(stage: Stage): Promise<void> {
  const ContainerSpec = { ...SERVER, Args: ['sh', '-c', 'test -e PG_VERSION || postgres --single'] }
  const Placement = { Constraints: [`node.id==${stage.client.answering('db')[0]!.task.nodeId}`] }
  await stage.create(stage.spec('init', 'good', 1, { ContainerSpec, Placement }))
  await stage.expect(ONE, 'init waits for db', 60_000, () =>
    stage.view.tasksOfService(stage.service('init').id).some(({ status }) => status.cause?.OtherServer?.IsAwaited),
  )
  await stage.create({ ...stage.spec('app', 'good', 0), Labels: { [DEPENDS_ON_LABEL]: 'init:completed' } })
  await stage.expect('a good change succeeds', 'init runs beside db', 60_000, () => stage.isWhole('init'))
}

/** `status` has a hint for as long as a single server with its default command or the label has a second replica. */
async function hintsAtEmptyReplica(stage: Stage): Promise<void> {
  if (stage.view.list('node').length < 2) return
  const hasHint = (): boolean =>
    (atOnce(clusterStatus(stage.view, factsOf(stage))).Hints ?? []).some(({ Command }) => Command === scalingBack('db'))
  await stage.scale('db', 2)
  await stage.expect(ONE, 'the second replica has a hint', 30_000, hasHint)
  await stage.scale('db', 1)
  await stage.expect(ONE, 'the hint ends, and db answers', TIMEOUT_MS, () => !hasHint() && stage.isWhole('db'))
}

function factsOf({ cluster }: Stage): Parameters<typeof findProblems>[1] {
  return { nowMs: cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }
}
