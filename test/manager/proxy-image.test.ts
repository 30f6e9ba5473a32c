// A change of the proxy's image on virtual time, and what is said about its version. test/soak/proxy/proxy-image.test.ts has real proxies.

import t, { type Test } from 'tap'
import { faultyProtocols, knownChanges } from '../../src/api/http/caddy-versions.ts'
import { PROXY } from '../../src/api/settings/proxy.ts'
import { proxyService } from '../../src/manager/http/proxy-service.ts'
import { proxyHints } from '../../src/manager/problems/proxy-hints.ts'
import { updateProblem } from '../../src/manager/problems/updates.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aNetwork } from '../support/objects.ts'
import { imageOf, replicatedSpec, SmallCluster, withImage } from './support/small-cluster.ts'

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
    /^swarmctl why /,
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

t.test('an update that was paused before an upgrade stays paused', async (t) => {
  const { cluster, id, label } = await start(t)
  await cluster.stop()
  await cluster.changeService(id, ({ spec }) => ({
    previousSpec: { ...spec, TaskTemplate: withImage(spec.TaskTemplate, 'older') },
    updateStatus: { State: 'paused' },
  }))
  cluster.elect()
  await cluster.clock.advance(10_000)
  t.same([label(), cluster.service(id).updateStatus?.State], ['ok', 'paused'])
})

t.test('status has a hint while a proxy reports a build with known faults', async (t) => {
  const { cluster } = await start(t)
  const report = (GoVersion: string) =>
    cluster.changeNode('n2', ({ description }) => ({
      description: { ...description, Proxy: { Thumbprint: '', Problem: '', GoVersion } },
    }))
  await report('1.26.8')
  t.match(proxyHints(cluster.store), [
    { Summary: 'faults in HTTP/2,', Command: `--label-add ${PROXY.image.label}=IMAGE` },
  ])
  await report('1.26.9')
  t.same(proxyHints(cluster.store), [])

  const Labels = { 'io.swarmctl.http': 'http://b.test', 'io.swarmctl.http.max-body': '1m' }
  await cluster.create('upload', replicatedSpec(0, { Labels }))
  for (const [faulty, fixed] of [
    ['1.26.10', '1.26.11'],
    ['1.27.3', '1.27.4'],
  ] as const) {
    await report(faulty)
    t.match(proxyHints(cluster.store), [{ Summary: 'faults in HTTP/1,', Advice: fixed }])
    await report(fixed)
    t.same(proxyHints(cluster.store), [])
  }
})

t.test('faults follow from the version of Go, or else from the tag', async (t) => {
  t.same(faultyProtocols('caddy:2.11.2', undefined), ['HTTP/2', 'HTTP/3', 'TLS'])
  t.same(faultyProtocols('mirror.test:5000/library/caddy:2.11.4-alpine', undefined), ['HTTP/2', 'TLS'])
  t.same(faultyProtocols('own:2.1.0', undefined), [])
  t.same(faultyProtocols('caddy:2.11.3', '1.26.10'), [])
  for (const go of ['1.25.13', '1.27.1']) t.same(faultyProtocols('caddy:2', go), ['HTTP/2'])
  for (const go of ['1.27.2', '1.28']) t.same(faultyProtocols('caddy:2', go), [])
})

t.test('the known changes are those after the default, and all of them if the tag names no version', async (t) => {
  t.same(knownChanges(PROXY.image.byDefault), [])
  t.match(knownChanges('caddy:2.11.4').join(), /^[^,]*underscore[^,]*$/)
  t.equal(knownChanges('caddy:2.11.7').length, 2)
  t.equal(knownChanges('caddy:2').length, 2)
})
