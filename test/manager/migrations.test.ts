// A job or one-shot service whose completion others wait for runs once and to its end.

import t from 'tap'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import type { Task } from '../../src/api/objects.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { createKey, createRequest } from '../../src/lib/crypto/x509.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { createCluster } from '../../src/manager/ca/create-cluster.ts'
import { listJobs } from '../../src/manager/control/services/jobs.ts'
import { updateService } from '../../src/manager/control/services/services.ts'
import { restoredCluster } from '../../src/manager/membership/restored-cluster.ts'
import { stepWrite } from '../../src/manager/releases/step-writes.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { isLive } from '../../src/manager/tasks/slots.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { imageOf, nanos } from './support/small-cluster.ts'

const MODES = {
  job: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
  'one-shot service': { Replicated: { Replicas: 1 } },
}
const [OLD, LONG] = ['exit-100', 'exit-40000']

/** What has become of each task of `migrate` that has run, such as "exit-100 complete". */
function runs({ cluster }: ReleasedStack): readonly string[] {
  const last = new Map<string, Task>()
  for (const { new: task } of cluster.events) {
    if (
      task?.kind === 'task' &&
      task.serviceName === 'migrate' &&
      (task.status.state === 'running' || last.has(task.id))
    )
      last.set(task.id, task)
  }
  return [...last.values()].map((task) => `${imageOf(task)} ${task.status.state}`)
}

async function running(shop: ReleasedStack): Promise<Task> {
  const find = () =>
    shop.cluster.store.list('task').find((task) => task.serviceName === 'migrate' && task.status.state === 'running')
  await shop.cluster.until(() => find() !== undefined, 'a migration that runs')
  return find()!
}

for (const [kind, Mode] of Object.entries(MODES)) {
  const migrate = (image: string, Constraints: readonly string[] = []): ServiceSpec =>
    shopService('migrate', image, {
      Mode,
      ...(kind !== 'job' && { UpdateConfig: { Parallelism: 1, FailureAction: 'rollback' } }),
      TaskTemplate: {
        RestartPolicy: { Condition: image.includes('missing') ? 'none' : 'on-failure', Delay: nanos(100) },
        Placement: { Constraints },
      },
    })
  const web = (image: string) => shopService('web', image, after('migrate:completed'))
  const ONCE = [`${OLD} complete`, `${LONG} complete`]

  /** The second release has begun its migration. */
  const migrating = async (test: Parameters<typeof ReleasedStack.start>[0]) => {
    const shop = await ReleasedStack.start(test)
    await shop.deploy([migrate(OLD), web('ok:v1')])
    const { release } = await shop.submit([migrate(LONG, ['node.labels.old!=true']), web('ok:v2')])
    return { shop, release, task: await running(shop) }
  }

  t.test(`${kind}: others get their specs only when it is complete`, async (t) => {
    const { shop, release } = await migrating(t)
    await shop.pass(35_000)
    t.equal(shop.images.web, 'ok:v1')
    t.equal((await shop.endOf(release)).state, 'live')
    t.same(runs(shop), ONCE)
  })

  t.test(`${kind}: a release that overtakes it with the same migration waits for it too`, async (t) => {
    const { shop } = await migrating(t)
    const { release } = await shop.submit([migrate(LONG, ['node.labels.old!=true']), web('ok:v3')])
    await shop.pass(30_000)
    t.equal(shop.images.web, 'ok:v1')
    t.equal((await shop.endOf(release)).state, 'live')
  })

  t.test(`${kind}: neither a drain, a node's new label nor its loss for a while stops or doubles it`, async (t) => {
    const events = [
      ({ cluster }: ReleasedStack, id: string) => cluster.setAvailability(id, 'drain'),
      ({ cluster }: ReleasedStack, id: string) =>
        cluster.changeNode(id, ({ spec }) => ({ spec: { ...spec, Labels: { old: 'true' } } })),
      async (shop: ReleasedStack, id: string) => {
        await shop.cluster.takeDown(id)
        await shop.pass(55_000)
        await shop.cluster.bringBack(id)
      },
    ]
    for (const event of events) {
      const { shop, release, task } = await migrating(t)
      await event(shop, task.nodeId)
      t.equal((await shop.endOf(release)).state, 'live')
      t.same(runs(shop), ONCE)
    }
  })

  t.test(`${kind}: a node that stays away fails the release, which goes on when the user runs it again`, async (t) => {
    const { shop, release, task } = await migrating(t)
    await shop.cluster.takeDown(task.nodeId)
    t.match((await shop.endOf(release)).steps[0], { state: 'failed', reason: /lost its node n\d, so its outcome/ })
    t.equal(runs(shop).length, 2)
    await shop.cluster.force(task.serviceId)
    await shop.pass(90_000)
    t.same([shop.summary.at(-1), shop.images.web], ['2 deploy live', 'ok:v2'])
  })

  t.test(`${kind}: an update by hand runs after its end`, async (t) => {
    const { shop, task } = await migrating(t)
    await shop.cluster.setImage(task.serviceId, 'exit-200')
    await shop.pass(30_000)
    t.same(runs(shop), [`${OLD} complete`, `${LONG} running`])
    await shop.pass(30_000)
    t.same(runs(shop), [...ONCE, 'exit-200 complete'])
  })

  t.test(`${kind}: a deployment that changes or prunes it waits for its end`, async (t) => {
    for (const next of [[migrate('exit-200')], []]) {
      const { shop } = await migrating(t)
      const files = next.length > 0 ? [...next, web('ok:v3')] : [shopService('web', 'ok:v3')]
      t.equal((await shop.deploy(files, { Prune: true })).state, 'live')
      t.same(runs(shop), [...ONCE, ...next.map(() => 'exit-200 complete')])
    }
  })

  t.test(`${kind}: an automatic rollback removes it after its end, and returns the others at once`, async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([shopService('web', 'ok:v1'), shopService('work', 'ok')])
    await shop.deploy([migrate(LONG), web('ok:v2'), shopService('work', 'crash-2000')], { RollbackOnFailure: true })
    await shop.pass(10_000)
    t.same(shop.images, { migrate: LONG, web: 'ok:v1', work: 'ok' })
    t.equal((await shop.untilRelease(3)).state, 'live')
    t.same([runs(shop), shop.images.migrate], [[`${LONG} complete`], undefined])
  })

  t.test(`${kind}: it is not removed at the moment in which it gets its node`, async (t) => {
    const shop = await ReleasedStack.start(t)
    const { cluster } = shop
    await shop.deploy([shopService('web', 'ok:v1')])
    const { release } = await shop.submit([migrate(LONG, ['node.id==later']), web('ok:v2')])
    await shop.pass(1_000)
    const service = shop.service('migrate')
    const step = { service: 'migrate', action: 'remove', state: 'waiting' } as const
    const context = { nowMs: cluster.clock.wallMs(), random: new SeededRandom(1) }
    const pruning = { ...cluster.store.get('release', release.id)!, revisionIds: [] }
    const removal = stepWrite(cluster.store, pruning, step, service, context).filter(({ kind }) => kind !== 'check')
    await cluster.addNode('later')
    await running(shop)
    await t.rejects(cluster.write(removal), { code: 'OUT_OF_SEQUENCE' })
  })

  t.test(`${kind}: a rollback lets it finish and runs no old one, also if it creates the service`, async (t) => {
    const { shop } = await migrating(t)
    t.equal((await shop.rollBack()).state, 'live')
    await shop.pass(60_000)
    await shop.deploy([shopService('web', 'ok:v3')], { Prune: true })
    t.equal((await shop.rollBack()).state, 'live')
    await shop.pass(60_000)
    t.same([runs(shop), shop.images.migrate, shop.summary.at(-1)], [ONCE, OLD, '5 rollback live'])
    t.equal(listJobs(shop.cluster.store).length, kind === 'job' ? 1 : 0)
    t.equal((await shop.deploy([migrate('exit-200'), web('ok:v4')])).state, 'live')
    t.same(runs(shop), [...ONCE, 'exit-200 complete'])
  })

  t.test(`${kind}: service rollback runs no old one`, async (t) => {
    const { shop, release } = await migrating(t)
    await shop.endOf(release)
    const { id, meta, spec } = shop.service('migrate')
    const request = { service: id, version: meta.version, spec, registryAuth: '', registryAuthFrom: '' }
    await shop.request((context) => updateService(context, { ...request, rollback: 'previous' }))
    await shop.pass(60_000)
    t.same([runs(shop), shop.images.migrate], [ONCE, OLD])
    if (kind === 'job') return
    await shop.update('migrate', (old) => ({ ...old, Labels: { ...old.Labels, team: 'a' } }))
    await shop.pass(60_000)
    t.same(runs(shop), ONCE, 'nor does a label afterwards')
  })

  t.test(`${kind}: service rollback lets no service start before any migration has completed`, async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([migrate('missing:exit-100'), web('ok:v1')])
    await shop.update('migrate', (old) => ({ ...old, TaskTemplate: migrate('missing:exit-200').TaskTemplate! }))
    const { id, meta, spec } = shop.service('migrate')
    const request = { service: id, version: meta.version, spec, registryAuth: '', registryAuthFrom: '' }
    await shop.request((context) => updateService(context, { ...request, rollback: 'previous' }))
    await shop.pass(30_000)
    t.same(shop.cluster.running(shop.service('web').id), [])
  })

  t.test(`${kind}: after a rollback, the same migration can be deployed with a repaired service`, async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([migrate(OLD), web('ok:v1')])
    await shop.deploy([migrate('exit-200'), web('ok:v2')])
    await shop.rollBack()
    t.equal((await shop.deploy([migrate('exit-200'), web('ok:v3')])).state, 'live')
    t.equal(shop.images.web, 'ok:v3')
  })

  t.test(`${kind}: its failure runs no old one, and the same files try it again`, async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([migrate(OLD), web('ok:v1')])
    const files = [migrate('missing:exit-200'), web('ok:v2')]
    t.equal((await shop.deploy(files)).state, 'failed')
    await shop.pass(60_000)
    shop.cluster.push('missing:exit-200')
    t.equal((await shop.deploy(files)).state, 'live')
    t.same(runs(shop), [`${OLD} complete`, 'missing:exit-200 complete'])
  })

  t.test(`${kind}: a restored backup does not start it, and the next deployment does`, async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([migrate(OLD), web('ok:v1')])
    const files = [migrate(LONG, ['node.labels.db==true']), web('ok:v2')]
    await shop.submit(files)
    await shop.pass(1_000)
    await shop.cluster.stop()
    const { store, clock } = shop.cluster
    const [wallMs, random] = [clock.wallMs(), new SeededRandom(1)]
    const cluster = createCluster({ wallMs, random, featureLevel: OWN_FEATURE_LEVEL })
    const { state } = restoredCluster({
      backup: { index: store.index, objects: allObjects(store).map((one) => (one.kind === 'cluster' ? cluster : one)) },
      requestPem: createRequest({ keyPem: createKey(), subject: { commonName: 'x' } }),
      address: '10.0.0.9:2377',
      host: '10.0.0.9',
      availability: 'drain',
      awaitNodesMs: 0,
      wallMs,
      random,
    })
    shop.cluster.log.restore(state)
    shop.cluster.elect()
    await shop.cluster.changeNode('n1', ({ spec }) => ({ spec: { ...spec, Labels: { db: 'true' } } }))
    await shop.pass(90_000)
    t.same(runs(shop), [`${OLD} complete`])
    t.equal((await shop.deploy(files)).state, 'live')
    t.same(runs(shop), ONCE)
  })
}

t.test('a job that nobody waits for leaves a lost node, and its completion elsewhere counts', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { release } = await shop.submit([shopJob('migrate', LONG, { TaskTemplate: {} })])
  const { id, nodeId } = await running(shop)
  await shop.cluster.takeDown(nodeId)
  t.equal((await shop.endOf(release)).state, 'live')
  t.notOk(isLive(shop.cluster.store.get('task', id)!))
})
