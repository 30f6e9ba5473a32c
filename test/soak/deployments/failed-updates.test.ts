// Clients ask a service by name, by published port and by route while updates change each of them. No request is lost, whether the update
// fails and is rolled back, or succeeds.

import t, { type Test } from 'tap'
import { httpsLoad } from '../../../lab/https-load.ts'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { ask, startLoad } from '../../e2e/support/outside.ts'
import { Web } from '../../e2e/support/web.ts'

const LONG = { timeout: 600_000 }
const RATE = 10

t.setTimeout(1_800_000)
const lab = await namedLab(t, 'e2efailed', { managers: 1, workers: 1, images: 'https' })
const web = new Web(await Cluster.form(lab))
const addresses = lab.hosts.map(({ address }) => address)
const swarmctl = (line: string): Promise<string> => web.swarmctl(...line.split(' '))

/** With $BROKEN, it listens too, so that it would answer what reaches it, but only with errors. */
const PROGRAM = `const { PORT, BROKEN } = process.env
require('node:http').createServer((request, response) => request.resume().on('end', () =>
  response.writeHead(BROKEN ? 500 : 200).end('version=' + PORT + ' hostname=h pid=1 client=c port=' + PORT))).listen(PORT)
process.on('SIGTERM', () => setTimeout(process.exit, 1000))`
const ASKER = `while :; do timeout 10 wget -q -O /dev/null http://api./ && echo ok || echo "lost: $?"; sleep 0.2; done`
const OFFLINE = '-q --no-resolve-image -l io.swarmctl.pull-policy=never --init'
const UPDATES = '--update-order start-first --rollback-order start-first --update-monitor 2s --rollback-monitor 2s'

async function create(service: string, flags: string): Promise<void> {
  const health = [
    '--health-cmd',
    'wget -q -O /dev/null http://127.0.0.1:$PORT/',
    '--health-interval',
    '1s',
    '--health-retries',
    '8',
  ]
  const line = `service create ${OFFLINE} ${UPDATES} --name ${service} -e PORT=80 ${flags}`
  await web.swarmctl(...line.split(' '), ...health, 'echo:1', 'node', '-e', PROGRAM)
}

async function update(service: string, flags: string, state: string): Promise<void> {
  await swarmctl(`service update -d --no-resolve-image ${flags} ${service}`)
  const template = '{{if .UpdateStatus}}{{.UpdateStatus.State}}{{end}}'
  await web.waitFor(
    `${service} is ${state}`,
    async () => (await web.swarmctl('service', 'inspect', '-f', template, service)).trim() === state,
  )
}

async function untilOpen(port: number, at: readonly string[] = addresses): Promise<void> {
  for (const address of at) await web.waitFor(`port ${port} answers`, () => ask(lab, address, port))
}

async function byPort(t: Test, port: number, at: readonly string[], work: () => Promise<unknown>): Promise<void> {
  await untilOpen(port, at)
  const clients = startLoad(
    lab,
    RATE,
    at.map((address) => `http://${address}:${port}/`),
  )
  await work()
  const { failures, sent } = await clients.stop()
  t.strictSame(failures, [], `by port: none of ${sent} is lost`)
}

async function byRoute(t: Test, work: () => Promise<unknown>): Promise<void> {
  const load = { addresses, host: 'shop.test', ca, keepAlive: false, pauseMs: 100, maxMs: 600_000 }
  const { answered, failures } = await httpsLoad(lab, load, work)
  t.ok(answered > 0)
  t.same(failures, {}, `by route: none of ${answered} is lost`)
}

await swarmctl('swarm update --dispatcher-heartbeat 2m')
await web.set(`image=${PROXY_IMAGE}`)
for (const network of ['old', 'new']) await swarmctl(`network create -d overlay ${network}`)
await create('shop', '--replicas 2 --network name=old,alias=api -p 8081:80 -l io.swarmctl.http=shop.test:80')
await web.tasks('swarmctl_proxy', 2)
const ca = await swarmctl('route ca')
web.trust(ca)
for (const host of lab.hosts) await web.until(200, 'https://shop.test', [], host)

const HOST_MODE = '--publish-rm 80 --publish-add published=8081,target=80,mode=host'
const FAILING = {
  'the network, the mode of the port and the host of the route': `--network-rm old --network-add new ${HOST_MODE} --label-add io.swarmctl.http=other.test:80`,
  'the alias, and the numbers of the port and of the route':
    '--network-rm old --network-add name=old,alias=other --env-add PORT=81 --publish-rm 80 --publish-add 8082:81 --label-add io.swarmctl.http=shop.test:81',
  'dnsrr without a port or a route': '--endpoint-mode dnsrr --publish-rm 80 --label-rm io.swarmctl.http',
}

t.test('updates that fail', LONG, async (t) => {
  await web.swarmctl(...`service create ${OFFLINE} --name asker --network old echo:1 sh -c`.split(' '), ASKER)
  for (const [title, flags] of Object.entries(FAILING))
    await t.test(title, LONG, (t) =>
      byPort(t, 8081, addresses, () =>
        byRoute(t, async () => {
          await update('shop', `--env-add BROKEN=1 ${flags}`, 'paused')
          await swarmctl('service rollback -q shop')
        }),
      ),
    )
  const answers = (await swarmctl('service logs --raw asker')).trim().split('\n')
  t.strictSame([...new Set(answers)], ['ok'], `by name: none of ${answers.length} is lost`)
  await swarmctl('service rm asker')
})

t.test('an update that moves the program to another port', LONG, async (t) => {
  const flags = '--env-add PORT=81 --publish-rm 80 --publish-add 8081:81 --label-add io.swarmctl.http=shop.test:81'
  await byPort(t, 8081, addresses, () => byRoute(t, () => update('shop', flags, 'completed')))
  t.match(await web.ask('https://shop.test'), { body: 'version=81' })
})

t.test('two services swap their ports and routes', LONG, async (t) => {
  const deploy = (left: 1 | 2, BROKEN = ''): Promise<string> => {
    const service = (PORT: number, number: number): object => ({
      image: 'echo:1',
      pull_policy: 'never',
      init: true,
      command: ['node', '-e', PROGRAM],
      environment: { PORT, BROKEN },
      healthcheck: { test: `wget -q -O /dev/null http://127.0.0.1:${PORT}/`, interval: '1s', retries: 8 },
      ports: [`810${number}:${PORT}`],
      deploy: {
        labels: { 'io.swarmctl.http': `http://n${number}.test:${PORT}` },
        update_config: { order: 'start-first', monitor: '2s' },
      },
    })
    const file = web.file('swap.yml', JSON.stringify({ services: { x: service(80, left), y: service(81, 3 - left) } }))
    return swarmctl(`stack deploy -q --resolve-image never -c ${file} swap`)
  }
  const answers = async (): Promise<readonly (string | undefined)[]> => [
    ...(await Promise.all([8101, 8102].map(async (port) => (await ask(lab, addresses[0]!, port)).version))),
    ...(await Promise.all(
      [1, 2].map(async (n) => /version=(\d+)/.exec((await web.ask(`http://n${n}.test`)).body)?.[1]),
    )),
  ]
  await deploy(1)
  for (const n of [1, 2]) await web.until(200, `http://n${n}.test`)
  await byPort(t, 8101, addresses, async () => {
    await t.rejects(deploy(2, '1'))
    t.strictSame(await answers(), ['80', '81', '80', '81'], 'after a failure, each client has its old program')
    await deploy(2)
  })
  await web.waitFor('the programs have changed places', async () => (await answers()).join() === '81,80,81,80')
  await swarmctl('stack rm swap')
})

// The data plane publishes the host-mode ports of a task with a route, and the engine those of other tasks.
for (const [service, port, flags] of [
  ['plain', 8091, '--network old'],
  ['routed', 8092, '-l io.swarmctl.http=routed.test:80'],
] as const)
  t.test(`a port changes its mode and back: ${service}`, LONG, async (t) => {
    await create(service, `-p ${port}:80 --constraint node.role==manager ${flags}`)
    const mode = (one: string): string => `--publish-rm 80 --publish-add published=${port},target=80,mode=${one}`
    await byPort(t, port, addresses.slice(0, 1), async () => {
      await update(service, `--env-add BROKEN=1 ${mode('host')}`, 'paused')
      await update(service, '--env-rm BROKEN', 'completed')
      await update(service, `--env-add BROKEN=1 ${mode('ingress')}`, 'paused')
      await update(service, '--env-rm BROKEN', 'completed')
    })
    await untilOpen(port)
  })
