// A service asks for a port, alias, route or address that another one has given up, although old tasks of that one still have it.

import t, { type Test } from 'tap'
import { expanded, type RecordRow } from '../../src/api/messages/record-rows.ts'
import type { DataPlaneRecord, OverlayService } from '../../src/api/networks/data-plane.ts'
import type { Service } from '../../src/api/objects.ts'
import { decode } from '../../src/lib/encoding/codec.ts'
import { DataPlaneIndex } from '../../src/manager/dispatcher/data-plane-index.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { PlannedStack } from '../support/planned-stack.ts'
import { quickTest, soakTest } from '../support/soak.ts'

t.setTimeout(300_000)

const CREATE = 'service create --no-resolve-image'
const ROUTE = '--label io.swarmctl.http=http://a.test'
const FAILING = 'service update -d --no-resolve-image --update-order start-first --image broken'

async function serve(t: Test) {
  const shop = await PlannedStack.start(t)
  const { served } = shop
  const { store } = served.cluster
  const run = (line: string) => served.swarmctl(line.split(' '))
  const must = async (line: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await run(line)
    if (exitCode !== 0) throw new Error(`${line}: ${stderr}`)
    return stdout
  }
  const service = (name: string): Service => store.byName('service', name)!

  const index = new DataPlaneIndex(store)
  index.load()
  store.subscribe((events) => {
    for (const event of events) index.observe(event)
  })
  const node = { nodeId: 'n1', recordChanged: () => {} }
  /** The services of a network as the nodes are told them. */
  const records = (network: string): readonly OverlayService[] =>
    [...index.join(store.byName('network', network)!.id, node).entries.values()]
      .map((entry) => decode(Buffer.from(entry.item, 'latin1')) as DataPlaneRecord | RecordRow)
      .map(expanded)
      .flatMap((record) => (record.kind === 'overlay-service' ? record.service : []))
  const behind = (port: number): string =>
    records('ingress')
      .filter(({ ports, sharedPorts = [] }) => [...ports, ...sharedPorts].some(({ published }) => published === port))
      .map(({ name }) => name)
      .join()
  /** Leaves the old tasks of the service running beside a paused update. */
  const giveUp = async (name: string, flags: string): Promise<void> => {
    await must(`${FAILING} ${flags} ${name}`)
    await served.cluster.untilUpdate(service(name).id, 'paused')
  }
  return { shop, store, run, must, service, records, behind, giveUp }
}

quickTest('old tasks keep a port until another service serves on it, and the allocator takes nothing', async (t) => {
  const { shop, run, must, service, records, behind, giveUp } = await serve(t)
  await must('network create -d overlay --subnet 10.9.0.0/24 front')
  await must(`${CREATE} -q --name a -p 8001:80 -p 8002:80 -p 80 --network name=front,ip=10.9.0.2 ok`)
  t.match(await run(`${CREATE} --name b -p 8001:80 ok`), { exitCode: 1, stderr: /already in use by service 'a'/ })
  const running = () => shop.served.cluster.running(service('a').id).map(({ id }) => id)
  const old = running()
  await giveUp('a', '--publish-rm 80 --network-rm front')

  await must(`${CREATE} -q --name any -p 80 --network front ok`)
  t.same([behind(30_000), behind(30_001)], ['a', 'any'])
  await must(`${CREATE} -d --name b -p 8001:80 -p published=8002,target=80,mode=host broken`)
  await shop.served.pass(5_000)
  t.same([behind(8001), behind(8002)], ['a', 'a'])
  t.match(
    records('ingress').find(({ name }) => name === 'a'),
    { sharedPorts: [{ published: 8002 }] },
    'a container can bind the port',
  )
  await must('service update -q --no-resolve-image --image ok --network-add name=front,ip=10.9.0.2 b')
  t.ok(service('b').endpoint?.virtualIps.some(({ address }) => address === '10.9.0.2/24'))
  t.same([behind(8001), behind(8002)], ['b', ''])
  await must('service rm b')
  t.same([behind(8001), behind(8002), running()], ['a', 'a', old])
})

quickTest('after a failed swap, each port, route and alias leads to its old program', async (t) => {
  const { shop, store, records, behind } = await serve(t)
  const on = (port: number, name: string, image = 'ok') => ({
    image,
    ports: [`${port}:80`],
    networks: { default: { aliases: [name] } },
    deploy: {
      labels: { 'io.swarmctl.http': `http://${name}.test` },
      update_config: { order: 'start-first', monitor: '100ms' },
    },
  })
  const ways = (port: number, name: string): readonly unknown[] => [
    behind(port),
    routeTable(store)
      .get(`${name}.test`)
      ?.entries.find(({ isActive }) => isActive)?.service.spec.Name,
    ...records('shop_default').flatMap((record) => (record.aliases.includes(name) ? record.name : [])),
  ]
  const [x, y] = ['shop_x', 'shop_y'].map((name) => [name, name, name])
  await shop.deploy({ services: { x: on(8001, 'one'), y: on(8002, 'two') } })
  const seen = new Set<string>()
  store.subscribe(() => void seen.add(JSON.stringify([ways(8001, 'one'), ways(8002, 'two')])))

  const failed = await shop.deploy({ services: { x: on(8002, 'two', 'broken'), y: on(8001, 'one', 'broken') } })
  t.not(failed.refusal, '')
  t.same([...seen], [JSON.stringify([x, y])])
  t.match(await shop.deploy({ services: { x: on(8002, 'two'), y: on(8001, 'one') } }), { refusal: /^$/ })
  t.same([ways(8001, 'one'), ways(8002, 'two')], [y, x])
})

soakTest(
  'a deployer takes an allowed port and host from old tasks outside its stack, and does not hear of them',
  async (t) => {
    const { must, behind, giveUp } = await serve(t)
    await must(`${CREATE} -q --name hidden -p 8001:80 ${ROUTE} ok`)
    await giveUp('hidden', '--publish-rm 80 --label-rm io.swarmctl.http')
    await must('user create --role deployer --stack shop ci')
    await must('stack allow shop --port 8001 --host a.test')
    await must(`--as ci ${CREATE} -q --name shop_b --label com.docker.stack.namespace=shop -p 8001:80 ${ROUTE} ok`)
    t.equal(behind(8001), 'shop_b')
    t.notMatch(await must('audit --stack shop --format json'), 'hidden')
  },
)
