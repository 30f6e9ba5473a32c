// The ingress network: published ports on every node, the client's own address in the container, and updates, drains and faults of the
// node's programs that no client notices.

import { spawn } from 'node:child_process'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { insideOf } from './support/inside.ts'
import { type Answer, ask, askByDatagram, askOn, startLoad } from './support/outside.ts'
import { tasksOf, wantedTasks } from './support/workload.ts'

const WAIT_MS = 120_000
const RATE = 200
const PORT = 8080
const HEALTH = ['--health-cmd', 'healthy', '--health-interval', '1s', '--health-retries', '20']
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const { lab } = cluster
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]

const create = (name: string, ...flags: string[]): Promise<string> =>
  cluster.docker(n1, 'service', 'create', '-d', '--no-resolve-image', '--name', name, ...flags)

async function running(service: string, count: number): Promise<void> {
  await cluster.waitFor(
    `${count} tasks of ${service} run`,
    async () =>
      wantedTasks(await tasksOf(cluster, n1, service)).filter((task) => task.Status.State === 'running').length ===
      count,
    WAIT_MS,
  )
}

/** Resolves when every host answers on the port. */
async function open(port: number): Promise<void> {
  await cluster.waitFor(
    `port ${port} is open on every node`,
    async () => (await Promise.all(lab.hosts.map((host) => ask(lab, host.address, port)))).length,
    WAIT_MS,
  )
}

async function remove(...services: string[]): Promise<void> {
  await cluster.docker(n1, 'service', 'rm', ...services)
}

quickTest('every node answers on a published port, and the container sees the client’s address', async (t) => {
  await create(
    'mesh-one',
    '--publish',
    `${PORT}:8080`,
    '--publish',
    `${PORT}:8080/udp`,
    '--constraint',
    'node.hostname==n2',
    'hello:1',
  )
  await running('mesh-one', 1)
  await open(PORT)
  const answers: Answer[] = []
  for (const host of lab.hosts) {
    const answer = await ask(lab, host.address, PORT)
    t.equal(answer.client, lab.clientAddress, `TCP by ${host.name}`)
    answers.push(answer)
    // Each node has its own source port, because a used port would be changed on the way to this task.
    for (const sourcePort of [0, 20_000 + answers.length]) {
      const datagram = await askByDatagram(lab, host.address, PORT, sourcePort)
      t.equal(datagram.client, lab.clientAddress, `UDP by ${host.name}`)
      if (sourcePort > 0) t.equal(datagram.port, sourcePort, `UDP by ${host.name} keeps the client's port`)
    }
  }
  t.equal(new Set(answers.map((answer) => answer.hostname)).size, 1, 'one task answers for all nodes')
  for (const host of lab.hosts) {
    for (const address of ['127.0.0.1', host.address]) {
      t.ok((await askOn(host, `http://${address}:${PORT}/`)).hostname, `${host.name} reaches it at ${address}`)
    }
  }
  const held = await n3.exec(['ss', '-Hltn', `sport = :${PORT}`])
  t.match(held.stdout, String(PORT), 'ss shows the port')
  const taken = await n3.exec([
    process.execPath,
    '-e',
    `require('net').createServer().on('error', (e) => console.log(e.code)).listen(${PORT}, '0.0.0.0')`,
  ])
  t.match(taken.stdout, 'EADDRINUSE', 'nobody else on the node gets it')
})

quickTest('connections survive restarts of swarmd and swarmd-net', async (t) => {
  // on a busy machine, swarmd may start so slowly that its node would be down
  await cluster.docker(n1, 'swarm', 'update', '--dispatcher-heartbeat', '60s')
  const connections = await Promise.all(lab.hosts.map((host) => steadyConnection(host)))
  const load = startLoad(
    lab,
    50,
    lab.hosts.map((host) => `http://${host.address}:${PORT}/`),
  )
  await n2.killSwarmd()
  await pause(3_000)
  await n2.startSwarmd()
  const killed = await n2.exec(['pkill', '-KILL', '-f', 'swarmd-net.mjs'])
  t.equal(killed.code, 0, 'swarmd-net was running')
  await pause(3_000)
  const result = await load.stop()
  t.strictSame(result.failures, [], `SIGKILL of swarmd and of swarmd-net: none of ${result.sent} was lost`)
  for (const connection of connections) {
    const answers = connection.answers()
    t.ok(answers > 4 && connection.isOpen(), `a connection through ${connection.host.name} goes on: ${answers} answers`)
  }
})

quickTest('the port of a removed service is given back', async (t) => {
  await remove('mesh-one')
  const isFree = async () => (await n3.exec(['ss', '-Hltn', `sport = :${PORT}`])).stdout === ''
  await t.resolves(cluster.waitFor('the port is free', isFree, WAIT_MS))
})

const CALLS = `
  const { get } = require('http')
  const [name, rate, seconds] = process.argv.slice(1)
  const result = { sent: 0, answered: 0, versions: {}, failures: [] }
  const call = () => {
    result.sent++
    get({ host: name, port: 8080, agent: false, timeout: 5000 }, (response) => {
      response.setEncoding('utf8').on('data', (text) => {
        const version = /version=(\\S+)/.exec(text)[1]
        result.versions[version] = (result.versions[version] ?? 0) + 1
      }).on('end', () => result.answered++)
    }).on('timeout', function () { this.destroy(new Error('timed out')) })
      .on('error', (error) => result.failures.push(error.code || error.message))
  }
  const timer = setInterval(call, 1000 / rate)
  setTimeout(() => clearInterval(timer), seconds * 1000)
  process.on('exit', () => console.log(JSON.stringify(result)))
`

soakTest('a port answers that was added together with a constraint that the node meets', async (t) => {
  await create('mesh-placed', 'hello:1')
  await running('mesh-placed', 1)
  const flags = ['--no-resolve-image', '--publish-add', '8097:8080', '--constraint-add', 'node.platform.os==linux']
  await cluster.swarmctl(n1, 'service', 'update', ...flags, 'mesh-placed')
  await t.resolves(open(8097))
  await remove('mesh-placed')
})

soakTest('a rolling update of a service without a virtual address loses no request by name', async (t) => {
  await cluster.docker(n1, 'network', 'create', '-d', 'overlay', 'mesh-names')
  const replicas = 4
  const update = ['--update-delay', '0s', '--update-monitor', '1s', '--replicas', String(replicas)]
  const network = ['--network', 'mesh-names']
  await create('mesh-direct', '--endpoint-mode', 'dnsrr', ...network, ...HEALTH, ...update, 'hello:1')
  await create('mesh-caller', ...network, 'hello:1')
  await running('mesh-direct', replicas)
  await running('mesh-caller', 1)
  const caller = (await insideOf(cluster, 'mesh-caller'))[0]
  if (!caller) throw new Error('mesh-caller runs')
  const results: { sent: number; answered: number; versions: Record<string, number>; failures: string[] }[] = []
  let isComplete = false
  const calling = (async () => {
    // once more after the end of the update
    for (let last = false; !last; ) {
      last = isComplete
      const { stdout } = await caller.exec('node', '-e', CALLS, 'mesh-direct', '50', '4')
      results.push(JSON.parse(stdout) as (typeof results)[number])
    }
  })()
  await cluster.docker(n1, 'service', 'update', '-d', '--no-resolve-image', '--image', 'hello:2', 'mesh-direct')
  await cluster.waitFor('the update is complete', () => updated('mesh-direct', 'hello:2', replicas), WAIT_MS)
  isComplete = true
  await calling
  const sent = results.reduce((sum, each) => sum + each.sent, 0)
  t.strictSame(
    results.flatMap(({ failures }) => failures),
    [],
    `none of ${sent} was lost`,
  )
  t.equal(
    results.reduce((sum, each) => sum + each.answered, 0),
    sent,
  )
  t.same(Object.keys(results.at(-1)?.versions ?? {}), ['2'], 'nobody was sent to the old version afterwards')
  await remove('mesh-direct', 'mesh-caller')
})

/** Answers /slow after 5 s, and other requests at once with the number of slow ones. Ends at its stop signal without finishing any. */
const SLOW_SERVER = `
  let slow = 0
  process.on('SIGTERM', () => process.exit())
  require('http').createServer((request, response) => {
    if (request.url !== '/slow') return response.end(String(slow))
    slow++
    setTimeout(() => response.end('done'), 5000)
  }).listen(8080)
`

soakTest('a task that stops finishes a slow request first', async (t) => {
  await create('mesh-slow', '--publish', '8083:8080', '--entrypoint', 'node', 'hello:1', '-e', SLOW_SERVER)
  const get = (path: string) => lab.client(['curl', '-sS', '--max-time', '60', `http://${n1.address}:8083${path}`])
  await cluster.waitFor('the task answers', async () => (await get('/')).stdout === '0', WAIT_MS)
  const slow = get('/slow')
  await cluster.waitFor('the task has read the request', async () => (await get('/')).stdout === '1', WAIT_MS)
  await cluster.docker(n1, 'service', 'scale', '-d', 'mesh-slow=0')
  t.same(await slow, { code: 0, stdout: 'done', stderr: '' })
  await remove('mesh-slow')
})

soakTest(
  'a port that the host itself uses is not published there, and the node reports which program has it',
  async (t) => {
    const [command = '', ...args] = n2.execArgv([
      process.execPath,
      '-e',
      `require('http').createServer((q, r) => r.end('mine')).listen(8099, '0.0.0.0'); process.stdin.on('end', () => process.exit()).resume()`,
    ])
    const child = spawn(command, args, { stdio: ['pipe', 'ignore', 'inherit'] })
    t.teardown(() => child.stdin.end())
    await cluster.waitFor(
      'the host has the port',
      async () => (await n2.exec(['ss', '-Hltn', 'sport = :8099'])).stdout !== '',
      WAIT_MS,
    )
    await create('mesh-taken', '--publish', '8099:8080', 'hello:1')
    await running('mesh-taken', 1)
    for (const host of [n1, n3]) {
      await cluster.waitFor(
        `${host.name} serves it`,
        async () => (await ask(lab, host.address, 8099)).hostname,
        WAIT_MS,
      )
    }
    const mine = await lab.client(['curl', '-sS', '--max-time', '5', `http://${n2.address}:8099/`])
    t.equal(mine.stdout, 'mine', "the host's own program goes on")
    await cluster.waitFor(
      'the node says so',
      async () => {
        const node = await cluster.api<{ Status: { Message?: string } }>(n1, 'GET', '/nodes/n2')
        return /8099\/tcp/.test(node.Status.Message ?? '') && /node/.test(node.Status.Message ?? '')
      },
      WAIT_MS,
    )
    child.stdin.end()
    await cluster.waitFor('n2 serves it then', async () => (await ask(lab, n2.address, 8099)).hostname, WAIT_MS)
    await remove('mesh-taken')
  },
)

// The remaining tests share mesh-four. It starts this late because its health checks are expensive.
soakTest('one node spreads connections in turn over all tasks of the cluster', async (t) => {
  await create('mesh-four', '--publish', `${PORT}:8080`, '--replicas', '4', ...HEALTH, 'hello:1')
  await running('mesh-four', 4)
  await open(PORT)
  for (const host of lab.hosts) {
    await cluster.waitFor(
      `${host.name} knows all four`,
      async () => {
        const count = new Map<string, number>()
        for (let number = 0; number < 40; number++) {
          const { hostname } = await ask(lab, host.address, PORT)
          count.set(hostname, (count.get(hostname) ?? 0) + 1)
        }
        return count.size === 4 && [...count.values()].every((value) => value === 10)
      },
      WAIT_MS,
    )
    t.pass(`${host.name}: 10 of 40 each`)
  }
})

for (const [order, version] of [
  ['stop-first', '2'],
  ['start-first', '1'],
] as const) {
  soakTest(
    `a rolling update (${order}) of 4 replicas under ${RATE} requests/s through all nodes loses none`,
    async (t) => {
      await cluster.docker(
        n1,
        ...['service', 'update', '-d', '--no-resolve-image', '--update-order', order, '--update-delay', '0s'],
        ...['--update-monitor', '1s'],
        'mesh-four',
      )
      await cluster.waitFor(
        'the settings are in',
        async () => {
          const list = wantedTasks(await tasksOf(cluster, n1, 'mesh-four'))
          return list.length === 4 && list.every((task) => task.Status.State === 'running') && updated('mesh-four')
        },
        WAIT_MS,
      )
      const load = startLoad(
        lab,
        RATE,
        lab.hosts.map((host) => `http://${host.address}:${PORT}/`),
      )
      await pause(1_000)
      await cluster.docker(
        n1,
        'service',
        'update',
        '-d',
        '--no-resolve-image',
        '--image',
        `hello:${version}`,
        'mesh-four',
      )
      await cluster.waitFor('the update is complete', () => updated('mesh-four', `hello:${version}`), WAIT_MS)
      await pause(1_000)
      const result = await load.stop()
      t.comment(JSON.stringify(result))
      t.strictSame(result.failures, [], `none of ${result.sent} was lost`)
      t.ok(result.versions[version], 'the new version answered')
      t.equal(result.answered, result.sent)
    },
  )
}

/** Whether the update has ended and all tasks run this image. */
async function updated(service: string, image?: string, replicas = 4): Promise<boolean> {
  const shown = await cluster.api<{ UpdateStatus?: { State: string } }>(n1, 'GET', `/services/${service}`)
  const filters = encodeURIComponent(JSON.stringify({ service: [service], 'desired-state': ['running'] }))
  const tasks = await cluster.api<readonly { Status: { State: string }; Spec: { ContainerSpec: { Image: string } } }[]>(
    n1,
    'GET',
    `/tasks?filters=${filters}`,
  )
  const isDone = shown.UpdateStatus === undefined || shown.UpdateStatus.State === 'completed'
  const run = tasks.filter(
    ({ Status, Spec }) => Status.State === 'running' && (!image || Spec.ContainerSpec.Image === image),
  )
  return isDone && run.length === replicas && tasks.length === replicas
}

soakTest('draining a node loses no request', async (t) => {
  const load = startLoad(
    lab,
    RATE,
    lab.hosts.map((host) => `http://${host.address}:${PORT}/`),
  )
  await pause(1_000)
  await cluster.docker(n1, 'node', 'update', '--availability', 'drain', 'n3')
  const n3Id = (await cluster.swarmState(n3)).NodeID
  await cluster.waitFor(
    'n3 has no task, and all four run elsewhere',
    async () => {
      const list = await tasksOf(cluster, n1, 'mesh-four')
      const there = list.filter((task) => task.NodeID === n3Id && task.Status.State === 'running')
      const elsewhere = list.filter((task) => task.NodeID !== n3Id && task.Status.State === 'running')
      return there.length === 0 && elsewhere.length === 4
    },
    WAIT_MS,
  )
  await pause(1_000)
  const result = await load.stop()
  t.comment(JSON.stringify(result))
  t.strictSame(result.failures, [], `none of ${result.sent} was lost`)
  await cluster.docker(n1, 'node', 'update', '--availability', 'active', 'n3')
})

soakTest('an update waits for a node whose swarmd-net is suspended, and loses no request', async (t) => {
  const load = startLoad(
    lab,
    RATE,
    lab.hosts.map((host) => `http://${host.address}:${PORT}/`),
  )
  await pause(1_000)
  t.equal((await n3.exec(['pkill', '-STOP', '-f', 'swarmd-net.mjs'])).code, 0, 'swarmd-net was running')
  // no new task may need the suspended node
  const elsewhere = ['--constraint-add', 'node.hostname!=n3']
  await cluster.docker(
    n1,
    'service',
    'update',
    '-d',
    '--no-resolve-image',
    ...elsewhere,
    '--image',
    'hello:2',
    'mesh-four',
  )
  const draining = async () => {
    const list = await tasksOf(cluster, n1, 'mesh-four')
    return list.filter(({ Status }) => Status.State === 'running' && Status.Message === 'draining').map(({ ID }) => ID)
  }
  const first = await cluster.waitFor('a task drains', async () => (await draining())[0], WAIT_MS)
  // longer than a normal change takes, but too short for a replacement of swarmd-net
  await pause(4_000)
  t.ok((await draining()).includes(first), 'it runs while n3 may send it connections')
  await n3.exec(['pkill', '-CONT', '-f', 'swarmd-net.mjs'])
  await cluster.waitFor('the update is complete', () => updated('mesh-four', 'hello:2'), WAIT_MS)
  await pause(1_000)
  const result = await load.stop()
  t.comment(JSON.stringify(result))
  t.strictSame(result.failures, [], `none of ${result.sent} was lost`)
})

interface SteadyConnection {
  readonly host: LabHost
  readonly answers: () => number
  readonly isOpen: () => boolean
}

/** One connection from the client through `host`, with a request twice a second. */
async function steadyConnection(host: LabHost): Promise<SteadyConnection> {
  const script = `
    const socket = require('net').connect(${PORT}, '${host.address}')
    socket.on('data', (data) => process.stdout.write(String(data).includes('200 OK') ? 'y' : ''))
    socket.on('error', () => process.exit(1)).on('close', () => process.exit(1))
    setInterval(() => socket.write('GET / HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n'), 500)
    process.stdin.on('end', () => process.exit(0)).resume()
  `
  const [command = '', ...args] = lab.clientArgv([process.execPath, '-e', script])
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  t.teardown(() => child.stdin.end())
  let answers = 0
  child.stdout.on('data', (data: Buffer) => {
    answers += data.length
  })
  await cluster.waitFor(`a connection through ${host.name} answers`, async () => answers > 0, WAIT_MS)
  return { host, answers: () => answers, isOpen: () => child.exitCode === null && child.signalCode === null }
}

soakTest('prefer-local keeps traffic on its first node; affinity sends a client to one task', async (t) => {
  await remove('mesh-four')
  await create(
    'mesh-local',
    '--mode',
    'global',
    '--publish',
    '8081:8080',
    '--label',
    'io.swarmctl.prefer-local=true',
    'hello:1',
  )
  await create(
    'mesh-sticky',
    '--replicas',
    '3',
    '--publish',
    '8082:8080',
    '--label',
    'io.swarmctl.affinity=client',
    'hello:1',
  )
  await running('mesh-local', 3)
  await running('mesh-sticky', 3)
  await open(8081)
  await open(8082)
  const namesBy = async (host: LabHost, port: number): Promise<readonly string[]> => {
    const names = new Set<string>()
    for (let number = 0; number < 9; number++) names.add((await ask(lab, host.address, port)).hostname)
    return [...names]
  }
  await cluster.waitFor(
    'each node answers by its own task',
    async () => {
      const all = await Promise.all(lab.hosts.map((host) => namesBy(host, 8081)))
      return all.every((names) => names.length === 1) && new Set(all.flat()).size === 3
    },
    WAIT_MS,
  )
  await cluster.waitFor('one task answers the client', async () => (await namesBy(n1, 8082)).length === 1, WAIT_MS)
  t.pass()
  await remove('mesh-sticky')
})

soakTest('after a flush of all rules traffic continues', async (t) => {
  // the flush removes the engine's own rules too
  t.teardown(() => n2.restartEngine())
  await n2.exec(['nft', 'flush', 'ruleset'])
  await t.resolves(cluster.waitFor('n2 answers again', () => ask(lab, n2.address, 8081), WAIT_MS))
})
