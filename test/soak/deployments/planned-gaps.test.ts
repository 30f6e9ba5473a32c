// What clients get while a service's only task is replaced: by its name, its published port and its route, and when nothing may be held.
// Runs alone: on a busy machine, a start takes longer than the 10 s of a hold.

import t, { type Test } from 'tap'
import { httpsLoad } from '../../../lab/https-load.ts'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { startLoad } from '../../e2e/support/outside.ts'
import { Web } from '../../e2e/support/web.ts'

const LONG = { timeout: 600_000 }
/** exit codes of curl */
const CURL = { answered: 0, refused: 7, waits: 28 } as const

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2egaps'
t.setTimeout(1_800_000)
const lab = await namedLab(t, name, { managers: 1, workers: 1, images: 'https' })
const web = new Web(await Cluster.form(lab))
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const swarmctl = (line: string, ...more: string[]): Promise<string> => web.swarmctl(...line.split(' '), ...more)

const OFFLINE = '--no-resolve-image -l io.swarmctl.pull-policy=never --init --update-monitor 1s'
const SERVE = `exec node -e 'require("node:http").createServer((request, response) => request.resume().on("end", () =>
  response.end(process.env.HOSTNAME + "\\n"))).listen(80, () => console.log("listens"))'`

async function curl(port: number, seconds = 1): Promise<{ readonly code: number; readonly stdout: string }> {
  return lab.client(['curl', '-s', '-m', String(seconds), `http://${n2.address}:${port}/`])
}

function until(port: number, outcome: keyof typeof CURL): Promise<unknown> {
  return web.waitFor(`port ${port}: ${outcome}`, async () => (await curl(port)).code === CURL[outcome])
}

/** The task listens after $DELAY seconds. */
async function create(t: Test, service: string, flags: string, before = 'true'): Promise<void> {
  await swarmctl(
    `service create -q ${OFFLINE} --name ${service} ${flags} echo:1 sh -c`,
    `${before}; sleep $DELAY; ${SERVE}`,
  )
  t.teardown(() => swarmctl(`service rm ${service}`))
  await untilListening(service)
}

async function untilListening(service: string, except = ''): Promise<string> {
  return web.waitFor(`${service} listens`, async () => {
    const [id = ''] = await web.tasks(service, 1)
    return id !== except && (await swarmctl(`service logs --raw ${id}`)).includes('listens') && id
  })
}

async function replace(service: string, flags = '--force'): Promise<void> {
  const [old] = await web.tasks(service, 1)
  await swarmctl(`service update -d --no-resolve-image ${flags} ${service}`)
  await untilListening(service, old)
}

await swarmctl('swarm update --dispatcher-heartbeat 2m')
await web.set(`image=${PROXY_IMAGE}`)
await swarmctl('network create -d overlay --ipv6 --subnet 10.9.0.0/24 --subnet fd00:9::/64 back')

t.test('no request by name is lost, over IPv4 or IPv6', LONG, async (t) => {
  await create(t, 'api', '--network back -e DELAY=2')
  const addresses =
    (await swarmctl('service inspect api -f', '{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}')).match(/\S+(?=\/)/g) ??
    []
  const hosts = ['api.', ...addresses.map((address) => (address.includes(':') ? `[${address}]` : address))]
  t.equal(hosts.length, 3)
  const asker = `while :; do for h in '${hosts.join("' '")}'; do (timeout 20 wget -q -O - "http://$h/" 2>/dev/null || echo lost $h $(date +%T)) & done; sleep 0.5; done`
  await swarmctl(`service create -q ${OFFLINE} --name asker --network back echo:1 sh -c`, asker)
  t.teardown(() => swarmctl('service rm asker'))
  const answers = async () => new Set((await swarmctl('service logs --raw asker')).trim().split('\n'))
  await web.waitFor('the first task has answered', async () => !(await answers()).has(''))
  await replace('api')
  await web.waitFor('the second task has answered', async () => (await answers()).size >= 2)
  await replace('api', '--health-cmd true --health-interval 1s')
  await web.waitFor('the third task has answered', async () => (await answers()).size >= 3)
  t.strictSame(
    [...(await answers())].filter((line) => line.startsWith('lost')),
    [],
  )
})

t.test('a route waits for longer than its usual 5 s, also for a client that keeps its connection', LONG, async (t) => {
  await create(t, 'shop', '-l io.swarmctl.http=shop.test:80 -e DELAY=5')
  await web.tasks('swarmctl_proxy', 2)
  const ca = await swarmctl('route ca')
  web.trust(ca)
  for (const host of lab.hosts) await web.until(200, 'https://shop.test', [], host)
  const load = {
    addresses: [n1.address, n2.address],
    host: 'shop.test',
    ca,
    keepAlive: true,
    pauseMs: 100,
    maxMs: 600_000,
  }
  const { answered, failures } = await httpsLoad(lab, load, () => replace('shop'))
  t.ok(answered > 0)
  t.same(failures, {})
})

t.test('a drain loses no request, and the successor’s own calls do not wait', LONG, async (t) => {
  const calls = `for h in self. $(ip route | awk '/default/ {print $3}'):8081; do timeout 5 wget -q -O - http://$h/ 2>&1; done`
  await create(t, 'self', '--network back -p 8081:80 -e DELAY=1', `sleep 1; ${calls}`)
  await until(8081, 'answered')
  const clients = startLoad(lab, 10, [`http://${n1.address}:8081/`, `http://${n2.address}:8081/`])
  const old = await untilListening('self')
  const node = (await swarmctl('service ps self --format {{.Node}} -f', `id=${old}`)).trim()
  await swarmctl(`node update --availability drain ${node}`)
  const id = await untilListening('self', old)
  await swarmctl(`node update --availability active ${node}`)
  t.strictSame((await clients.stop()).failures, [])
  t.equal((await swarmctl(`service logs --raw ${id}`)).match(/refused/g)?.length, 2)
})

t.test('a silent connection does not use up the wait of the others', LONG, async (t) => {
  await create(t, 'polled', '-p 8084:80 -e DELAY=0')
  await until(8084, 'answered')
  const silent = lab.client(['timeout', '25', 'bash', '-c', `exec 3<>/dev/tcp/${n1.address}/8084; cat <&3`])
  await swarmctl('service update -d --no-resolve-image --force polled')
  await until(8084, 'waits')
  // Linux repeats a SYN after 1, 3, 7 and 15 s.
  t.equal((await curl(8084, 20)).code, CURL.answered)
  await silent
})

const REFUSED: Readonly<Record<string, { readonly flags: string; readonly change: () => Promise<unknown> }>> = {
  'with the label': {
    flags: '-l io.swarmctl.planned-gap=refuse -e DELAY=3',
    change: () => swarmctl('service update -d --no-resolve-image --force plain'),
  },
  'after a slow start': {
    flags: '-e DELAY=11',
    change: () => swarmctl('service update -d --no-resolve-image --env-add DELAY=3 plain'),
  },
  'after a crash': {
    flags: '-e DELAY=1 --constraint node.hostname==n1',
    change: async () => n1.docker(['kill', (await n1.docker(['ps', '-qf', 'name=plain'])).stdout.trim()]),
  },
}
for (const [title, { flags, change }] of Object.entries(REFUSED))
  t.test(`clients are refused at once ${title}`, LONG, async (t) => {
    await create(t, 'plain', `-p 8082:80 ${flags}`)
    await until(8082, 'answered')
    const old = await untilListening('plain')
    const clients = startLoad(lab, 10, [`http://${n2.address}:8082/`])
    await change()
    await untilListening('plain', old)
    t.match((await clients.stop()).failures.map(({ error }) => error).join(), 'ECONNREFUSED')
  })

t.test('a node ends the hold by itself if the leader dies', LONG, async (t) => {
  await create(t, 'alone', '-p 8083:80 -e DELAY=0')
  await until(8083, 'answered')
  await swarmctl('service update -d --no-resolve-image --env-add DELAY=600 alone')
  await until(8083, 'waits')
  await n1.killSwarmd()
  await t.resolves(until(8083, 'refused'))
  await n1.startSwarmd()
  await web.waitFor('the leader is back', () => swarmctl('service ls'))
})
