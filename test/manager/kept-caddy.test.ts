// The change from Caddy to HAProxy on virtual time. test/release-check/proxy-upgrade.test.ts has real proxies.

import t, { type Test } from 'tap'
import { PROXY } from '../../src/api/settings/proxy.ts'
import type { ProxyReport, ServiceSpec } from '../../src/api/spec.ts'
import { isUnsupportedCaddy } from '../../src/manager/http/kept-caddy.ts'
import { programOf } from '../../src/manager/http/proxy-service.ts'
import { proxyHints } from '../../src/manager/problems/proxy-hints.ts'
import { updateProblem } from '../../src/manager/problems/updates.ts'
import { keepingOpenUpdate } from '../../src/manager/specs/open-update.ts'
import { withRoutesChecked } from '../../src/manager/specs/route-checks.ts'
import { CADDY, HAPROXY, isHaproxy, ProxyCluster } from './support/proxy-cluster.ts'
import { withImage } from './support/small-cluster.ts'

const IMAGE = PROXY.image.label
const everywhere = (image: string) => ({ n1: image, n2: image, n3: image })

async function start(t: Test, options: Parameters<typeof ProxyCluster.start>[0] & { hasRoute?: false } = {}) {
  const world = await ProxyCluster.start(options)
  const { cluster } = world
  t.teardown(() => cluster.stop())
  if (options.hasRoute !== false) await world.addRoute()
  return {
    world,
    cluster,
    after: (act: Promise<unknown>) => act.then(() => world.settle()),
    ids: () => world.serving.map(({ id }) => id),
    hints: () => proxyHints(cluster.store),
    problem: () => updateProblem(cluster.store, world.proxy, cluster.clock.wallMs()),
    report: (more: Partial<ProxyReport>) =>
      cluster.changeNode('n2', ({ description }) => ({
        description: { ...description, Proxy: { Thumbprint: '', Problem: '', ...more } },
      })),
  }
}

t.test('a first route gets HAProxy only at level 18 and without old nodes', async (t) => {
  for (const [isRaised, old, image] of [
    [false, [], CADDY],
    [true, ['n3'], CADDY],
    [true, [], HAPROXY],
  ] as const) {
    const { world } = await start(t, { old, hasRoute: false })
    if (isRaised) await world.raiseLevel()
    await world.addRoute()
    t.same(world.images, everywhere(image))
  }
})

t.test("level 18 replaces Caddy and its command, and keeps a user's changes", async (t) => {
  const { world, cluster, after, hints } = await start(t, { labels: { [PROXY.placement.label]: 'node.id!=n3' } })
  const own = { LogDriver: { Name: 'local' }, Resources: { Limits: { MemoryBytes: 1e9 } } }
  await after(cluster.update(world.proxy.id, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...own } })))
  await after(world.raiseLevel())
  t.same([world.images, world.label, hints()], [{ n1: HAPROXY, n2: HAPROXY }, undefined, []])
  t.strictSame(programOf(world.proxy.spec), { Image: HAPROXY })
  t.has(world.proxy.spec.TaskTemplate, own)
  const rolledBack = { ...world.proxy, spec: world.proxy.previousSpec! }
  t.throws(() => withRoutesChecked(cluster.store, rolledBack, world.proxy.spec), /only the cluster labels/)
})

t.test('with ports in host mode, Caddy serves on until the user accepts a gap', async (t) => {
  const { world, cluster, after, ids } = await start(t)
  const EndpointSpec = { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] } as const
  const change = (more: ServiceSpec) => after(cluster.update(world.proxy.id, (spec) => ({ ...spec, ...more })))
  await change({ EndpointSpec })
  const before = ids()
  await after(world.raiseLevel())
  t.same([ids(), world.proxy.problem?.code], [before, 'START_FIRST_BLOCKED'])
  await change({ UpdateConfig: { ...world.proxy.spec.UpdateConfig, Order: 'stop-first' } })
  t.same([world.images, world.proxy.spec.EndpointSpec], [everywhere(HAPROXY), EndpointSpec])
})

t.test('below level 18, a former default and a paused update stay, and HAProxy is refused', async (t) => {
  const { world, cluster, after, ids } = await start(t, { labels: { [IMAGE]: 'caddy:2.11.2' } })
  const before = ids()
  await after(world.setLabel(IMAGE, undefined))
  await t.rejects(world.setLabel(IMAGE, 'mirror.test/haproxy:3.2.31'), /HAProxy needs feature level 18/)
  await cluster.stop()
  await cluster.kill(world.serving[0]!)
  await cluster.changeService(world.proxy.id, ({ spec }) => ({
    previousSpec: { ...spec, TaskTemplate: withImage(spec.TaskTemplate, 'older') },
    updateStatus: { State: 'paused' },
    updateProgress: {
      id: 'u',
      specVersion: 0,
      failedTaskIds: before,
      failedSlots: [],
      totalSlots: 3,
      lastSlotDoneAt: '',
    },
  }))
  cluster.elect()
  await world.settle()
  t.same([world.images, world.label], [everywhere('caddy:2.11.2'), undefined])
})

t.test('a failed trial is rolled back once, and status names the label that this sets', async (t) => {
  const { world, cluster, after, hints, problem, report } = await start(t)
  world.haproxyFault = ({ nodeId }) => (nodeId === 'n3' ? 'broken' : undefined)
  await after(world.raiseLevel())
  await report({})
  t.same([world.images, world.label], [everywhere(CADDY), CADDY])
  t.match(programOf(world.proxy.spec).Command, ['caddy'])
  t.match(problem()?.Advice, `has set its label ${IMAGE} to ${CADDY}`)
  t.match(hints(), [{ Advice: 'fails its trial', Command: `--label-rm ${IMAGE}` }])
  const { specVersion } = world.proxy
  cluster.elect()
  await world.settle()
  t.equal(world.proxy.specVersion, specVersion)
  world.haproxyFault = () => undefined
  await after(world.setLabel(IMAGE, undefined))
  t.same(world.images, everywhere(HAPROXY))
})

t.test('a rollback after a forced second try restarts no Caddy', async (t) => {
  const { world, cluster, after, ids } = await start(t)
  const before = ids()
  world.haproxyFault = () => 'missing'
  await after(world.raiseLevel())
  world.haproxyFault = () => 'broken'
  await after(
    cluster.changeService(world.proxy.id, (current) => {
      const spec = { ...current.spec, TaskTemplate: { ...current.spec.TaskTemplate, ForceUpdate: 1 } }
      const next = { ...current, spec, specVersion: 0, previousSpec: current.spec, updateStatus: undefined }
      return keepingOpenUpdate(cluster.store, current, next, cluster.clock.wallMs())
    }),
  )
  t.same([ids(), world.label], [before, CADDY])
})

t.test('a rollback to the default image leaves no label', async (t) => {
  const { world, after } = await start(t)
  await after(world.raiseLevel())
  await after(world.setLabel(IMAGE, 'haproxy:broken'))
  t.same([world.images, world.label], [everywhere(HAPROXY), undefined])
})

t.test('if a node cannot pull HAProxy, its Caddy serves on, also after a crash', async (t) => {
  const { world, cluster, after, problem } = await start(t)
  world.haproxyFault = ({ nodeId }) => (nodeId === 'n2' ? 'missing' : undefined)
  await after(world.raiseLevel())
  t.same([world.images.n2, world.label], [CADDY, undefined])
  t.match(problem(), { Advice: `Let n2 pull or load ${HAPROXY}`, Command: 'service update --force swarmctl_proxy' })
  await after(cluster.kill(world.serving.find(({ nodeId }) => nodeId === 'n2')!))
  t.equal(world.images.n2, CADDY)
  world.haproxyFault = () => undefined
  await after(cluster.force(world.proxy.id))
  t.same(world.images, everywhere(HAPROXY))
})

t.test('while no Caddy serves, the change waits for one', async (t) => {
  const { world, cluster, after, hints } = await start(t, { labels: { [PROXY.placement.label]: 'node.id==n1' } })
  world.haproxyFault = () => 'missing'
  await after(cluster.setAvailability('n1', 'drain'))
  await after(world.raiseLevel())
  t.match(hints(), [{ Summary: 'only while a Caddy serves' }])
  await after(cluster.setAvailability('n1', 'active'))
  t.same([world.images, world.proxy.updateStatus?.State], [{ n1: CADDY }, 'paused'])
})

t.test('a label keeps its image, and the reports tell whether that is a Caddy', async (t) => {
  const { world, after, ids, hints, report } = await start(t, { labels: { [IMAGE]: 'own:1' } })
  const before = ids()
  await after(world.raiseLevel())
  t.same([ids(), hints()], [before, []])
  await report({ HAProxy: '3.2.31' })
  t.same(hints(), [])
  await report({ Problem: '', ...{ GoVersion: '1.26.0', HasAllSteps: true } })
  t.match(hints(), [{ Summary: 'keeps the proxy on Caddy (own:1)' }])
  world.haproxyFault = () => 'missing'
  await after(world.setLabel(IMAGE, HAPROXY))
  t.same(hints(), [], 'the report is about the former image')
})

t.test('a Caddy before 2.11 gives way to the default, and is no way back', async (t) => {
  const old = 'mirror.test:5000/caddy:2.10.2-alpine'
  const { world, cluster, after, hints } = await start(t, { labels: { [IMAGE]: old } })
  t.same(world.images, everywhere(old))
  world.haproxyFault = () => 'broken'
  await after(world.raiseLevel())
  t.same([world.images, world.proxy.updateStatus?.State], [everywhere(old), 'paused'])
  world.haproxyFault = () => undefined
  await after(cluster.force(world.proxy.id))
  t.same(world.images, everywhere(HAPROXY))
  t.match(hints(), [{ Summary: 'has no effect' }])
  await t.rejects(world.setLabel(IMAGE, 'caddy:2.6'), /a Caddy before 2.11/)
  t.same(['caddy:2', 'caddy:2.11', 'caddy:2.12.0', 'own:2.6.0'].filter(isUnsupportedCaddy), [])
})

t.test('the change waits for an old node, even one that is down, until a deliberate act', async (t) => {
  const acts: readonly ((world: ProxyCluster) => Promise<unknown>)[] = [
    (world) => world.setVersion('n3', 'new'),
    (world) => world.cluster.setAvailability('n3', 'drain'),
    (world) => world.cluster.write([{ kind: 'remove', objectKind: 'node', id: 'n3' }]),
    (world) => world.setLabel(PROXY.placement.label, 'node.hostname!=n3'),
  ]
  for (const act of acts) {
    const { world, cluster, after, hints } = await start(t, { old: ['n3'] })
    await cluster.takeDown('n3')
    await after(world.raiseLevel())
    t.equal(world.images.n1, CADDY)
    t.match(hints(), [{ Summary: /too old on n3$/ }])
    await t.rejects(world.setLabel(IMAGE, HAPROXY), /too old for HAProxy on n3/)
    await after(act(world))
    t.same(world.images, { n1: HAPROXY, n2: HAPROXY })
  }
})

t.test('a node counts as old by its version before it has met the new leader', async (t) => {
  const { world, cluster, after } = await start(t)
  const report = (SwarmdVersion: string) =>
    cluster.changeNode('n3', ({ description }) => ({ description: { ...description, SwarmdVersion } }))
  await report('0.9.0+c6368a69d')
  await after(world.raiseLevel())
  t.same(world.images, everywhere(CADDY))
  await after(report('0.10.0+5f0bed2c4'))
  t.same(world.images, everywhere(HAPROXY))
})

t.test('an image whose name tells nothing fails its trial on an old node', async (t) => {
  const { world, after } = await start(t, { old: ['n3'] })
  await world.raiseLevel()
  await after(world.setLabel(IMAGE, 'own:2'))
  t.same(world.images, everywhere('own:2'))
  await after(world.setLabel(IMAGE, 'own:haproxy'))
  t.same([world.images, world.label], [everywhere('own:2'), 'own:2'])
})

t.test('an old node that joins later gets no proxy until its upgrade, and stalls no update', async (t) => {
  const { world, after, ids, hints } = await start(t)
  await after(world.raiseLevel())
  const before = ids()
  await after(world.joinOld('n4'))
  t.same(ids(), before)
  t.match(hints(), [{ Summary: 'no proxy runs on n4,' }])
  await after(world.setLabel(IMAGE, 'haproxy:next'))
  t.same([world.images, world.proxy.updateStatus?.State], [everywhere('haproxy:next'), 'completed'])
  await after(world.setVersion('n4', 'new'))
  t.same([world.serving.filter(isHaproxy).length, hints()], [4, []])
})

t.test('if only old nodes are left for the proxy, it returns to Caddy', async (t) => {
  const { world, after } = await start(t)
  await after(world.raiseLevel())
  await after(world.joinOld('n4'))
  await after(world.setLabel(PROXY.placement.label, 'node.id==n4'))
  t.same(world.images, { n4: CADDY })
})
