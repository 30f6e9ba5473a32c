// A change of the proxy's image on virtual time. test/soak/proxy/proxy-image.test.ts has real proxies.

import t, { type Test } from 'tap'
import { PROXY } from '../../src/api/settings/proxy.ts'
import { proxyService } from '../../src/manager/http/proxy-service.ts'
import { updateProblem } from '../../src/manager/problems/updates.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aNetwork } from '../support/objects.ts'
import { imageOf, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

async function start(t: Test) {
  const cluster = await SmallCluster.start()
  t.teardown(() => cluster.stop())
  const { store } = cluster
  const setImage = (image: string) => {
    const stored = store.cluster()!
    return cluster.write([updateTo({ ...stored, spec: { ...stored.spec, Labels: { [PROXY.image.label]: image } } })])
  }
  await setImage('ok')
  await cluster.write([{ kind: 'create', object: aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true } }) }])
  await cluster.create('web', replicatedSpec(0, { Labels: { 'io.swarmctl.http': 'http://a.test' } }))
  await cluster.until(() => proxyService(store) !== undefined, 'the proxy')
  const { id } = proxyService(store)!
  await cluster.untilRunning(id, 3)
  const running = () => cluster.running(id).map((task) => task.id)
  return { cluster, id, setImage, running, label: () => store.cluster()?.spec.Labels?.[PROXY.image.label] }
}

t.test('an image that fails is rolled back with its label, and the running proxies stay', async (t) => {
  const { cluster, id, setImage, running, label } = await start(t)
  const before = running()
  for (const image of ['broken', 'broken']) {
    await setImage(image)
    await cluster.until(() => label() === 'ok', 'the old label')
    await cluster.untilUpdate(id, 'rollback_completed')
    t.same(running(), before)
  }
})

t.test('an image that cannot be pulled keeps its label, so that a login can follow', async (t) => {
  const { cluster, id, setImage, running, label } = await start(t)
  const before = running()
  await setImage('missing')
  await cluster.untilUpdate(id, 'paused')
  await cluster.clock.advance(10_000)
  t.same([label(), running()], ['missing', before])
  t.match(
    updateProblem(cluster.store, cluster.service(id), 0)?.Command,
    /^swarmctl service update --force /,
    'a rollback would be refused',
  )
})

t.test('an image that fails on the last node is taken back from the others without a gap', async (t) => {
  const { cluster, id, setImage } = await start(t)
  const nodes = () => new Set(cluster.running(id).map(({ nodeId }) => nodeId))
  await setImage('ok:start-900')
  await cluster.untilRunning(id, 1, 'ok:start-900')
  const changed = cluster.running(id).find((task) => imageOf(task) !== 'ok')!.nodeId
  for (const node of nodes()) if (node !== changed) cluster.failOn(node)
  let fewest = 3
  await cluster.until(() => {
    fewest = Math.min(fewest, nodes().size)
    return cluster.service(id).updateStatus?.State === 'rollback_completed'
  }, 'the rollback')
  t.same([fewest, cluster.running(id).map(imageOf)], [3, ['ok', 'ok', 'ok']])
})

t.test('a second change during an update goes back to the image that all proxies ran', async (t) => {
  const { cluster, id, setImage, label } = await start(t)
  await setImage('broken:start-5000')
  await cluster.untilUpdate(id, 'updating')
  await setImage('broken')
  await cluster.untilUpdate(id, 'rollback_completed')
  t.equal(label(), 'ok')
})
