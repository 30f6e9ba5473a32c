// Releases and rollbacks of a service that moves out of the cluster, and back.

import t from 'tap'
import { externalHost } from '../../src/api/services/external-host.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { movingOut } from '../../src/manager/releases/moving-out.ts'
import { servingHost } from '../../src/manager/tasks/external.ts'
import { rollbackWarning } from '../../src/manager/tasks/external-rollback.ts'
import { hasEndpoints } from '../../src/manager/tasks/serving.ts'
import { aNetwork } from '../support/objects.ts'
import { after, ReleasedStack, shopService } from './support/released-stack.ts'

const HOST = 'db.example.net'
const ROLLS_BACK = { RollbackOnFailure: true }
const ONE = { Mode: { Replicated: { Replicas: 1 } } }

const inside = (image = 'ok:v1'): ServiceSpec => shopService('db', image, ONE)
const outside = (host = HOST, Labels = {}): ServiceSpec =>
  shopService('db', 'unused', {
    Mode: { Replicated: { Replicas: 0 } },
    Labels: { 'io.swarmctl.external': host, ...Labels },
  })
const web = (image: string): ServiceSpec => shopService('web', image, after('db:started'))
const hostOf = (stack: ReleasedStack): string | undefined => servingHost(stack.cluster.store, stack.service('db'))
const stepOf = (stack: ReleasedStack, name = 'db') =>
  stack.history.at(-1)?.steps.find(({ service }) => service === name)

t.test('the step ends after the last task, and the clients of the release get their new version then', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([inside('ok:stop-20000'), web('ok:v1'), shopService('idle', 'ok')])
  const idle = stack.taskIds('idle')
  const { release } = await stack.submit([outside(), web('ok:v2'), shopService('idle', 'ok')])
  await stack.pass(15_000)
  t.equal(hostOf(stack), undefined)
  t.match(stepOf(stack), { state: 'applied', reason: /leads to db.example.net only after task db.1 on \w+ has ended$/ })
  t.equal(stack.images.web, 'ok:v1')
  t.equal((await stack.endOf(release)).state, 'live')
  t.equal(hostOf(stack), HOST)
  t.same(stack.taskIds('idle'), idle)
})

t.test('a task on a node that is down holds the name, and the release says how to go on', async (t) => {
  for (const end of ['the node returns', 'node rm']) {
    const stack = await ReleasedStack.start(t)
    const { cluster } = stack
    await stack.deploy([inside()])
    const { nodeId } = cluster.running(stack.service('db').id)[0]!
    await cluster.takeDown(nodeId)
    await stack.pass(5_000)
    await stack.submit([outside()])
    await stack.pass(100_000)
    const reason = `on ${nodeId} has ended, and that node is down. Start it again. If it stays off, give it up with its volumes: run \`swarmctl node rm --force ${nodeId}\``
    t.match(stepOf(stack), { state: 'applied', reason })
    await stack.pass(40_000)
    t.match(stepOf(stack), { state: 'failed', reason })
    t.equal(hostOf(stack), undefined)
    if (end === 'node rm') await cluster.write([{ kind: 'remove', objectKind: 'node', id: nodeId }])
    else await cluster.heal(nodeId)
    await cluster.until(() => stack.history.at(-1)?.state === 'live', `the release recovers after ${end}`)
    t.equal(hostOf(stack), HOST)
  }
})

t.test('an automatic rollback returns the others, and leaves the side on which db is', async (t) => {
  const cases: Readonly<Record<string, readonly [ServiceSpec | undefined, ServiceSpec]>> = {
    added: [inside(), outside()],
    removed: [outside(), inside()],
    changed: [outside(), outside('192.0.2.7')],
    created: [undefined, outside()],
  }
  for (const [name, [before, next]] of Object.entries(cases)) {
    const stack = await ReleasedStack.start(t)
    await stack.deploy(before ? [before, web('ok:v1')] : [shopService('web', 'ok:v1')])
    for (const number of [3, 5]) {
      await stack.deploy([next, web('broken')], ROLLS_BACK)
      const back = await stack.untilRelease(number)
      t.match(back, { cause: 'take-back', state: 'live' }, name)
      if (number === 3)
        t.match(back.message, /^leaves db unchanged, because only a manual rollback changes io.swarmctl.external/)
      t.equal(stack.images.web, 'ok:v1')
      t.equal(hostOf(stack), externalHost(next))
      t.same(stack.service('db').spec.Mode, next.Mode)
    }
    await stack.pass(10_000)
    t.equal(stack.history.length, 5, 'the history agrees with the services')
    t.equal((await stack.submit([next])).outcome, 'unchanged')
  }
})

t.test('it returns the rest of a service whose host stays, and one whose step had not begun', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([outside(), web('ok:v1')])
  await stack.deploy([outside(HOST, { team: 'new' }), web('broken')], ROLLS_BACK)
  t.equal((await stack.untilRelease(3)).message, '')
  t.equal(stack.service('db').spec.Labels?.team, undefined)
  await stack.deploy([shopService('db', 'ok', after('web:healthy')), shopService('web', 'broken')], ROLLS_BACK)
  t.match(await stack.untilRelease(5), { state: 'live', message: /^$/ })
  t.equal(hostOf(stack), HOST)
})

t.test(
  'if the returning tasks fail, the rollback is no good release, and a manual one leads outside again',
  async (t) => {
    const stack = await ReleasedStack.start(t)
    await stack.deploy([outside(), shopService('web', 'ok:v1')])
    await stack.deploy([inside('broken'), shopService('web', 'ok:v2')], ROLLS_BACK)
    await stack.untilRelease(3)
    t.same(stack.summary, ['1 deploy live', '2 deploy failed', '3 take-back failed'])
    t.same(stack.images, { db: 'broken', web: 'ok:v1' })
    t.match(await stack.rollBack(), { state: 'live', restores: 1 })
    t.equal(hostOf(stack), HOST)
  },
)

t.test('a manual rollback brings the tasks back after an automatic one has left the label', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([inside(), web('ok:v1')])
  await stack.deploy([outside(), web('broken')], ROLLS_BACK)
  await stack.untilRelease(3)
  t.match(await stack.rollBack(), { state: 'live', restores: 1 })
  t.equal(hostOf(stack), undefined)
  t.equal(stack.cluster.running(stack.service('db').id).length, 1)
})

t.test('a service that the failed release has pruned returns on the side on which it was last', async (t) => {
  const stack = await ReleasedStack.start(t)
  const ingress = aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true } })
  await stack.cluster.write([{ kind: 'create', object: ingress }])
  const routed = (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    Labels: { ...spec.Labels, 'io.swarmctl.http': 'http://db.test:80' },
  })
  await stack.deploy([routed(inside()), shopService('web', 'ok:v1')])
  await stack.deploy([routed(outside()), shopService('web', 'broken')], ROLLS_BACK)
  await stack.untilRelease(3)
  await stack.deploy([routed(shopService('web', 'broken'))], { ...ROLLS_BACK, Prune: true })
  t.equal((await stack.untilRelease(5)).state, 'live')
  t.match(stepOf(stack), { action: 'create' })
  t.equal(hostOf(stack), HOST)
})

t.test('failure_action: rollback pauses instead of adding the label', async (t) => {
  const stack = await ReleasedStack.start(t)
  const { cluster } = stack
  await stack.deploy([{ ...inside(), UpdateConfig: { FailureAction: 'rollback' } }])
  const { id, spec } = stack.service('db')
  await cluster.changeService(id, () => ({
    spec: { ...spec, TaskTemplate: inside('broken').TaskTemplate! },
    specVersion: 0,
    previousSpec: outside(),
  }))
  await cluster.until(() => /paused|rollback/.test(stack.service('db').updateStatus?.State ?? ''), 'the update fails')
  t.match(stack.service('db').updateStatus, {
    State: /^paused/,
    Message: /not rolled back, because only a manual rollback/,
  })
  t.equal(stack.service('db').spec.Labels?.['io.swarmctl.external'], undefined)
})

t.test('the advice selects a node with a namesake by its id, and demotes a manager first', async (t) => {
  const stack = await ReleasedStack.start(t)
  const { cluster } = stack
  await stack.deploy([inside()])
  const { nodeId } = cluster.running(stack.service('db').id)[0]!
  await cluster.takeDown(nodeId)
  await stack.submit([outside()])
  await stack.pass(5_000)
  for (const { id } of cluster.store.list('node'))
    await cluster.changeNode(id, ({ description, spec }) => ({
      description: { ...description, Hostname: 'twin' },
      spec: { ...spec, Role: 'manager' },
    }))
  t.match(
    movingOut(cluster.store, stack.service('db')),
    `run \`swarmctl node demote ${nodeId}\` and then \`swarmctl node rm --force ${nodeId}\``,
  )
})

t.test('the warning names each service that changes its side or host, and no other', async (t) => {
  const warning = (move: string): string => `A rollback ${move}, without the writes since the move.`
  t.equal(rollbackWarning([outside(), inside()], [web('ok:v2'), web('ok:v1')]), warning(`brings db back from ${HOST}`))
  t.equal(rollbackWarning([outside('192.0.2.7'), outside()]), warning(`leads db back to ${HOST}`))
  t.equal(rollbackWarning([outside(), outside(HOST, { team: 'old' })], [outside(), undefined]), undefined)
})

t.test('a service that moves out takes no later scale, and runs no pre_start step', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([inside(), shopService('web', 'ok:v1')])
  const labels = { ...after('web:healthy').Labels, 'io.swarmctl.pre-start': '[{"command":["true"]}]' }
  const { release } = await stack.submit([outside(HOST, labels), shopService('web', 'ok:start-3000')])
  await stack.update('db', (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 2 } } }))
  t.equal((await stack.endOf(release)).state, 'live')
  t.notOk(stepOf(stack)?.runsPreStart)
  t.notOk(stack.cluster.tasks(stack.service('db').id).some(hasEndpoints))
})
