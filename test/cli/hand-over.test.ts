// A deployment is judged by the state that it wants, and its plan gives the same answer.

import t from 'tap'
import { PlannedStack } from '../support/planned-stack.ts'
import { quickTest, soakTest } from '../support/soak.ts'

t.setTimeout(300_000)

const QUICK = { update_config: { monitor: '100ms' }, restart_policy: { delay: '100ms' } }
const service = (more: object = {}, deploy: object = {}): object => ({
  image: 'ok',
  deploy: { ...QUICK, ...deploy },
  ...more,
})
const on = (port: number | string, more: object = {}): object => service({ ports: [`${port}:80`], ...more })
const portsOf = (shop: PlannedStack, ...names: readonly string[]): readonly unknown[] =>
  names.map((name) => shop.service(name).endpoint?.ports[0]?.PublishedPort)

quickTest('two services swap their ports, whatever depends on what, and a rollback swaps them back', async (t) => {
  const shop = await PlannedStack.start(t)
  const file = (a: number, b: number) => ({ services: { a: on(a), b: on(b, { depends_on: ['a'] }) } })
  await shop.deploy(file(8001, 8002))
  t.same(await shop.deploy(file(8002, 8001)), { refusal: '', replaced: { a: 1, b: 1 } })
  t.same(portsOf(shop, 'a', 'b'), [8002, 8001])
  t.match(await shop.served.swarmctl(['stack', 'rollback', '-q', 'shop']), { exitCode: 0 })
  t.same(portsOf(shop, 'a', 'b'), [8001, 8002])
  t.same(
    await shop.deploy(file(8002, 8003)),
    { refusal: '', replaced: { a: 1, b: 1 } },
    'b waits for a, and a for its port',
  )
  t.same(portsOf(shop, 'a', 'b'), [8002, 8003])
})

soakTest('a service takes the port of one without tasks, whose step is done at once', async (t) => {
  const shop = await PlannedStack.start(t)
  const idle = (port: number) => service({ ports: [`${port}:80`] }, { replicas: 0 })
  await shop.deploy({ services: { a: idle(8001), b: idle(8002) } })
  t.same(await shop.deploy({ services: { a: idle(8002), b: idle(8003) } }), { refusal: '', replaced: {} })
})

soakTest('two services swap their ports of the host', async (t) => {
  const shop = await PlannedStack.start(t)
  const onHost = (published: number) => service({ ports: [{ target: 80, published, mode: 'host' }] })
  await shop.deploy({ services: { a: onHost(8001), b: onHost(8002) } })
  t.same(await shop.deploy({ services: { a: onHost(8002), b: onHost(8001) } }), {
    refusal: '',
    replaced: { a: 1, b: 1 },
  })
})

soakTest('a swap waits for the migration of either service, and does not take place if that fails', async (t) => {
  const shop = await PlannedStack.start(t)
  const file = (image: string, a: number, b: number) => ({
    services: {
      a: on(a),
      b: on(b, { depends_on: { migrate: { condition: 'service_completed_successfully' } } }),
      migrate: { image, deploy: { mode: 'replicated-job', restart_policy: { condition: 'none' } } },
    },
  })
  await shop.deploy(file('exit-300:v1', 8001, 8002))
  const failed = await shop.deploy(file('broken', 8002, 8001))
  t.match(failed.refusal, 'shop_migrate')
  t.same([failed.replaced, portsOf(shop, 'a', 'b')], [{}, [8001, 8002]])
  t.same(await shop.deploy(file('exit-300:v2', 8002, 8001)), { refusal: '', replaced: { a: 1, b: 1 } })
})

soakTest('a new service takes the address that another no longer asks for', async (t) => {
  const shop = await PlannedStack.start(t)
  const networks = { front: { ipam: { config: [{ subnet: '10.9.0.0/24' }] } } }
  const [fixed, free] = [{ ipv4_address: '10.9.0.2' }, {}].map((front) => service({ networks: { front } }))
  await shop.deploy({ services: { b: fixed }, networks })
  t.same(await shop.deploy({ services: { a: fixed, b: free }, networks }), { refusal: '', replaced: {} })
  t.equal(shop.service('a').endpoint?.virtualIps[0]?.address, '10.9.0.2/24')
})

quickTest('the plan refuses what the deployment refuses, and neither changes anything', async (t) => {
  const shop = await PlannedStack.start(t)
  const subnet = (subnet: string) => ({ ipam: { config: [{ subnet }] } })
  const at = (ipv4_address: string) => service({ networks: { n: { ipv4_address } } })
  await shop.served.swarmctl('service create -d --no-resolve-image --name shop_taken -p 80 ok'.split(' '))
  await shop.served.swarmctl('network create -d overlay --subnet 10.7.0.0/24 other'.split(' '))
  await shop.deploy({ services: { a: service({}, { mode: 'global' }) } })
  const cases: readonly (readonly [object, RegExp])[] = [
    [{ services: { a: { image: 'ok', deploy: { mode: 'global-job' } } } }, /mode change is not allowed/],
    [{ services: { taken: service() } }, /shop_taken already exists/],
    [{ services: { b: on(30_000) } }, /port '30000' is already in use by service 'shop_taken'/],
    [
      { services: { b: service({}, { labels: { 'io.swarmctl.schedule': '@daily' } }) } },
      /only a job runs on a schedule/,
    ],
    [
      {
        services: {
          b: service({}, { labels: { 'io.swarmctl.http': 'a.test', 'io.swarmctl.http.basic-auth': 'users' } }),
        },
      },
      /service shop_b: .*secret not found: users/,
    ],
    [{ services: { b: at('10.7.0.5') }, networks: { n: subnet('10.7.0.0/24') } }, /failed to create network shop_n/],
    [{ services: { b: at('10.8.0.1') }, networks: { n: subnet('10.8.0.0/24') } }, /is the gateway/],
    [{ services: { b: at('10.8.0.5'), c: at('10.8.0.5') }, networks: { n: subnet('10.8.0.0/24') } }, /requested by/],
  ]
  for (const [file, text] of cases) {
    const { refusal } = await shop.plan(file)
    t.match(refusal, text)
    t.same(await shop.deploy(file), { refusal, replaced: {} })
  }
  t.same([shop.releases, shop.served.cluster.store.byName('network', 'shop_n')], [1, undefined])
})

soakTest(
  'the plan counts the tasks of a pod that end with their owner, and those of an update that is tried again',
  async (t) => {
    const shop = await PlannedStack.start(t)
    const joiner = service({ network_mode: 'host' }, { labels: { 'io.swarmctl.network-of': 'shop_a' } })
    const pod = (image: string) => ({ services: { a: service({ image }), b: joiner } })
    t.same(await shop.deploy(pod('ok')), { refusal: '', replaced: {} })
    t.same((await shop.plan(pod('ok:v2'))).replaced, { a: 1, b: 1 })
    t.match((await shop.stack(['plan'], pod('ok:v2'))).stdout, /~ service shop_b +replaces 1 task\n/)

    const three = (image: string) => ({ services: { c: service({ image }, { replicas: 3 }) } })
    await shop.deploy(three('ok'))
    await shop.deploy(three('missing:v2'))
    shop.served.cluster.push('missing:v2')
    const { replaced } = await shop.plan(three('missing:v2'))
    t.ok(replaced.c)
    t.same(await shop.deploy(three('missing:v2')), { refusal: '', replaced })
  },
)
