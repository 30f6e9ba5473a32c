// A service takes a port, route or address that another one has given up, although old tasks of that one still have it.

import t, { type Test } from 'tap'
import { heldPorts } from '../../src/api/object-facts.ts'
import type { Service } from '../../src/api/objects.ts'
import { PlannedStack } from '../support/planned-stack.ts'
import { soakTest } from '../support/soak.ts'

t.setTimeout(300_000)

const CREATE = 'service create -q --no-resolve-image'
const ROUTE = '--label io.swarmctl.http=http://a.test'
const FAILING = 'service update -d --no-resolve-image --update-order start-first --image broken'

async function serve(t: Test) {
  const shop = await PlannedStack.start(t)
  const { served } = shop
  const run = (line: string) => served.swarmctl(line.split(' '))
  const must = async (line: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await run(line)
    if (exitCode !== 0) throw new Error(`${line}: ${stderr}`)
    return stdout
  }
  const service = (name: string): Service => served.cluster.store.byName('service', name)!
  const ports = (name: string) =>
    [...new Set(heldPorts(service(name)).flatMap((port) => port.PublishedPort || []))].sort((a, b) => a - b)
  /** Leaves the old tasks of the service running beside a paused update. */
  const giveUp = async (name: string, flags: string): Promise<void> => {
    await must(`${FAILING} ${flags} ${name}`)
    await served.cluster.untilUpdate(service(name).id, 'paused')
  }
  return { shop, run, must, service, ports, giveUp }
}

t.test('a request takes from old tasks what it names, and the allocator takes nothing', async (t) => {
  const { shop, run, must, service, ports, giveUp } = await serve(t)
  await must('network create -d overlay --subnet 10.9.0.0/24 front')
  await must(`${CREATE} --name a -p 8001:80 -p 8002:80 -p 80 --network name=front,ip=10.9.0.2 ok`)
  t.match(await run(`${CREATE} --name b -p 8001:80 ok`), { exitCode: 1, stderr: /already in use by service 'a'/ })
  const running = () => shop.served.cluster.running(service('a').id).map(({ id }) => id)
  const old = running()
  await giveUp('a', '--publish-rm 80 --network-rm front')

  await must(`${CREATE} --name any -p 80 --network front ok`)
  t.same([ports('any'), ports('a')], [[30_001], [8001, 8002, 30_000]])
  await must(`${CREATE} --name b -p 8001:80 --network name=front,ip=10.9.0.2 ok`)
  t.ok(service('b').endpoint?.virtualIps.some(({ address }) => address === '10.9.0.2/24'))
  t.same([ports('b'), ports('a')], [[8001], [8002, 30_000]])
  await must('service update -d --publish-add 8002:80 b')
  t.same([ports('b'), ports('a'), running()], [[8001, 8002], [30_000], old])
})

t.test('a release waits for the old tasks that it replaces, and takes from any others', async (t) => {
  const { shop, must, ports, giveUp } = await serve(t)
  const on = (port: number, image = 'ok') => ({
    image,
    ports: [`${port}:80`],
    deploy: { update_config: { order: 'start-first', monitor: '100ms' } },
  })
  await must(`${CREATE} --name other -p 8001:80 ok`)
  await giveUp('other', '--publish-rm 80')
  t.same(await shop.deploy({ services: { b: on(8001) } }), { refusal: '', replaced: {} })
  t.same([ports('other'), ports('shop_b')], [[], [8001]])

  const failed = await shop.deploy({ services: { a: on(8001), b: on(8002, 'broken') } })
  t.match(failed.refusal, 'shop_b')
  t.same([shop.service('a'), ports('shop_b')], [undefined, [8001, 8002]])
  t.match(await shop.deploy({ services: { a: on(8001), b: on(8002) } }), { refusal: /^$/ })
  t.same([ports('shop_a'), ports('shop_b')], [[8001], [8002]])
})

soakTest(
  'a deployer takes an allowed port and host from old tasks outside its stack, and does not hear of them',
  async (t) => {
    const { must, ports, giveUp } = await serve(t)
    await must(`${CREATE} --name hidden -p 8001:80 ${ROUTE} ok`)
    await giveUp('hidden', '--publish-rm 80 --label-rm io.swarmctl.http')
    await must('user create --role deployer --stack shop ci')
    await must('stack allow shop --port 8001 --host a.test')
    await must(`--as ci ${CREATE} --name shop_b --label com.docker.stack.namespace=shop -p 8001:80 ${ROUTE} ok`)
    t.same([ports('hidden'), ports('shop_b')], [[], [8001]])
    t.notMatch(await must('audit --stack shop --format json'), 'hidden')
  },
)
