// What clients get from real programs that listen late, move their port, answer with 500 or are not ready, through the real proxy.

import t from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import type { TaskJson } from '../../../src/api/responses/docker-json.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'
import { Web } from '../../e2e/support/web.ts'

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const { lab } = cluster
const one = cluster.manager()
await lab.loadImages('https')
const web = new Web(cluster)
await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname==n1')

interface Shop {
  readonly listensAfterS?: number
  readonly port?: number
  readonly routePort?: number
  readonly status?: number
  readonly version: string
  /** the update's progress deadline */
  readonly deadline?: string
}

/** It has a random port and one on loopback from its start. */
const SERVER = `
  const [delay, port, status] = process.argv.slice(1).map(Number)
  process.on('SIGTERM', () => process.exit())
  const server = () => require('http').createServer((request, response) => response.writeHead(status).end())
  server().listen(0)
  server().listen(9000, '127.0.0.1')
  setTimeout(() => server().listen(port), delay * 1000)
`

function deploy({ listensAfterS = 0, port = 8080, routePort = 8080, status = 200, version, deadline }: Shop) {
  const service = {
    image: 'hello:1',
    entrypoint: ['node', '-e', SERVER, ...[listensAfterS, port, status].map(String)],
    environment: { VERSION: version },
    healthcheck: { disable: true },
    deploy: {
      replicas: 2,
      update_config: { order: 'start-first', monitor: '8s' },
      labels: {
        'io.swarmctl.http': `http://shop.test:${routePort}`,
        'io.swarmctl.update.max-5xx-increase': '0.05',
        ...(deadline && { 'io.swarmctl.update.progress-deadline': deadline }),
      },
    },
  }
  const file = web.file('shop.json', JSON.stringify({ services: { web: service } }))
  const flags = ['--resolve-image=never', '--rollback-on-failure', '--detach=false', '-c', file]
  return one.swarmctl(['-H', `unix://${one.paths.swarmdSocket}`, 'stack', 'deploy', ...flags, 'shop'])
}

/** The result of the work, and the statuses that a client has got meanwhile. */
async function underLoad<T>(work: Promise<T>): Promise<readonly [T, readonly string[]]> {
  const statuses = new Set<string>()
  let isOver = false
  const load = async (): Promise<void> => {
    while (!isOver) {
      const flags = ['-s', '-m', '20', '--rate', '20/s', '-H', 'Host: shop.test', '-w', '%{http_code} ']
      const { stdout } = await lab.client(['curl', ...flags, `http://${one.address}/[1-40]`])
      for (const status of stdout.match(/\b\d{3}\b/g) ?? []) statuses.add(status)
    }
  }
  const [result] = await Promise.all([work.finally(() => (isOver = true)), load()])
  return [result, [...statuses].sort()]
}

async function tasksOf(service: string): Promise<readonly TaskJson[]> {
  return cluster.api(one, 'GET', `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`)
}

t.test('a release without requests is live, and says that its answers were not judged', async (t) => {
  t.match(await deploy({ version: '1' }), { code: 0 })
  t.match(await deploy({ version: '2' }), { code: 0, stderr: /shop_web: 5xx answers not judged: too few requests/ })
  await web.until(200, 'http://shop.test')
})

t.test('a program that listens late behind the proxy loses no request, and its answers are judged', async (t) => {
  const [result, statuses] = await underLoad(deploy({ version: '3', listensAfterS: 12 }))
  t.match(result, { code: 0, stderr: /^(?!.*Warning)/s })
  t.same(statuses, ['200'])
})

t.test('a route with a wrong port fails its release, which is rolled back', async (t) => {
  t.match(await deploy({ version: '3', listensAfterS: 12, routePort: 8081 }), {
    code: 1,
    stderr: /now cannot connect: no task listens on port 8081, only on ports 8080, \d+\n.*has returned to release 3/s,
  })
  await web.until(200, 'http://shop.test')
})

t.test('a version that listens on another port than its route loses no request, and is rolled back', async (t) => {
  const [result, statuses] = await underLoad(deploy({ version: '4', port: 8081, deadline: '40s' }))
  t.match(result, { code: 1, stderr: /does not listen on port 8080, only on ports 8081, \d+.*has returned/s })
  t.same(statuses, ['200'])
})

t.test('new tasks that answer with 500 fail their release, which is rolled back', async (t) => {
  const [result] = await underLoad(deploy({ version: '4', status: 500 }))
  t.match(result, { code: 1, stderr: /requests to new tasks got 5xx, and 0 of \d+ to old ones.*has returned/s })
  await web.swarmctl('stack', 'rm', 'shop')
})

t.test('a program that moves its port is updated with a warning', async (t) => {
  const command = (port: number) => `exec httpd -f -p ${port}`
  const flags = ['-q', '--no-resolve-image', '--init', '--update-monitor=5s']
  await web.swarmctl('service', 'create', ...flags, '--name=moves', '--replicas=2', 'busybox', 'sh', '-c', command(80))
  const update = ['service', 'update', ...flags, '--args', `sh -c '${command(81)}'`, 'moves']
  const warning = 'the task does not listen on port 80, only on port 81'
  t.match(await one.swarmctl(['-H', `unix://${one.paths.swarmdSocket}`, ...update]), { code: 0, stderr: warning })
  t.match(await web.swarmctl('service', 'ps', '--no-trunc', 'moves'), warning)
  t.match(await web.swarmctl('why', 'moves'), warning)
  await web.swarmctl('service', 'rm', 'moves')
})

t.test('a healthy version that listens only on loopback fails its update, and the other replica serves', async (t) => {
  const check = ['--health-cmd=wget -qO- http://127.0.0.1/', '--health-interval=1s']
  const flags = ['-q', '--no-resolve-image', '--init', '--label=io.swarmctl.update.progress-deadline=40s', '-p=8091:80']
  const server = ['busybox', 'sh', '-c', 'echo hi >/tmp/index.html; exec httpd -f -p $AT:80 -h /tmp']
  await web.swarmctl('service', 'create', ...flags, ...check, '--replicas=2', '-e=AT=0.0.0.0', '--name=deaf', ...server)
  const update = ['service', 'update', '-q', '--no-resolve-image', '--env-add=AT=127.0.0.1', 'deaf']
  t.match(await one.swarmctl(['-H', `unix://${one.paths.swarmdSocket}`, ...update]), {
    code: 1,
    stderr: 'does not listen on port 80, or only on its loopback address',
  })
  const { stdout } = await lab.client(['curl', '-s', '-m', '2', `http://${one.address}:8091/?[1-6]`])
  t.equal(stdout.match(/hi/g)?.length, 6)
  await web.swarmctl('service', 'rm', 'deaf')
})

t.test('replicas that listen only when they see each other in tasks.NAME get through an update', async (t) => {
  const flags = ['-q', '--no-resolve-image', '--init', '--label=io.swarmctl.update.progress-deadline=90s', '-p=8092:80']
  const meet = 'until [ $(nslookup -type=a tasks.pair. | grep -c "^Address: 10") = 2 ]; do sleep 1; done'
  const server = ['busybox', 'sh', '-c', `${meet}; echo v$V >/tmp/index.html; exec httpd -f -h /tmp`]
  const answer = async () => (await lab.client(['curl', '-s', '-m', '2', `http://${one.address}:8092/?[1-6]`])).stdout
  await web.swarmctl('network', 'create', '-d', 'overlay', 'pair')
  await web.swarmctl(
    'service',
    'create',
    ...flags,
    '--network=pair',
    '--replicas=2',
    '-e=V=1',
    '--name=pair',
    ...server,
  )
  await web.waitFor('both answer', async () => (await answer()).match(/v1/g)?.length === 6)
  await web.swarmctl('service', 'update', '-q', '--no-resolve-image', '--env-add=V=2', 'pair')
  t.equal((await answer()).match(/v2/g)?.length, 6)
  await web.swarmctl('service', 'rm', 'pair')
})

t.test('a task whose readiness check fails leaves its published port, and returns', async (t) => {
  const check = ['--health-cmd=test ! -e /tmp/sick', '--health-interval=1s', '--health-retries=1']
  const flags = ['-q', '--no-resolve-image', '--init', '--label=io.swarmctl.health-check=readiness', '-p=8090:80']
  await web.swarmctl('service', 'create', ...flags, ...check, '--name=ready', 'busybox', 'httpd', '-f')
  const [id = ''] = await web.tasks('ready', 1)
  const answers = async () => (await lab.client(['curl', '-s', '-m', '2', `http://${one.address}:8090/`])).code === 0
  await web.waitFor('it answers', answers)
  await web.swarmctl('exec', id, 'touch', '/tmp/sick')
  await web.waitFor('it gets no traffic', async () => !(await answers()))
  t.match(await web.swarmctl('why', 'ready'), /not ready/)
  await web.swarmctl('exec', id, 'rm', '/tmp/sick')
  await web.waitFor('it answers again', answers)
  t.same(
    (await tasksOf('ready')).map(({ ID }) => ID),
    [id],
  )
  await web.swarmctl('service', 'rm', 'ready')
})

t.test('a task says that its node has ended it, with any exit code, but not after its own crash', async (t) => {
  const n3 = lab.host('n3')
  const flags = ['-q', '--no-resolve-image', '--init', '--constraint=node.hostname==n3', '--restart-delay=1s']
  await web.swarmctl('service', 'create', ...flags, '--name=ends', 'busybox', 'sleep', '1d')
  const faults: readonly (readonly [string, (id: string) => Promise<unknown>, true | undefined])[] = [
    ['a crash', (id) => web.swarmctl('exec', id, 'kill', '1').catch(() => {}), undefined],
    ['a restart of the engine', () => n3.stopEngine().then(() => n3.startEngine()), true],
    ['a kill of the engine', () => n3.killEngine().then(() => n3.startEngine()), true],
    ['a power loss', () => n3.powerOff().then(() => n3.boot()), true],
  ]
  for (const [what, cause, EndedByNode] of faults) {
    const [id = ''] = await web.tasks('ends', 1)
    await cause(id)
    const { Status } = await web.waitFor('the task has ended', async () =>
      (await tasksOf('ends')).find(({ ID, Status }) => ID === id && Status.State !== 'running'),
    )
    // If the node was down for long, managers have given up its task first.
    if (Status.State === 'shutdown') continue
    t.match(Status, { State: 'failed', Err: /^task: non-zero exit \(\d+\)$/ }, what)
    t.equal(Status.Cause?.EndedByNode, EndedByNode, what)
  }
})
