// The data plane while its host changes: engines that are killed or restarted while containers run, other MTUs, a cold boot in
// either order, and two nodes in one network namespace.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { startInHost } from '../../../lab/host-process.ts'
import { swarmdProgram } from '../../../lab/lab-host.ts'
import { switchNetns } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { NETWORK_ID_KEY } from '../../../src/overlay/records/driver-options.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { addressesOf, fetchFrom, type Inside, insideOf, pings } from '../../e2e/support/inside.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { ask } from '../../e2e/support/outside.ts'
import { FILE_TIMEOUT_MS } from '../../e2e/support/shared-lab.ts'
import { beside, steady } from '../../e2e/support/steady.ts'

const WAIT_MS = 120_000
const PORT = 8080
const name = 'e2elife'
t.setTimeout(FILE_TIMEOUT_MS)
const log = (line: string): void => t.comment(line)
const lab = await namedLab(t, name, { managers: 1, workers: 1, liveRestore: true, log })
const cluster = await Cluster.form(lab)
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

const running = (service: string, count: number): Promise<readonly Inside[]> =>
  cluster.waitFor(
    `${count} tasks of ${service} run`,
    async () => {
      const found = await insideOf(cluster, service)
      return found.length === count && found
    },
    WAIT_MS,
  )

function on(list: readonly Inside[], host: { readonly name: string }): Inside {
  const found = list.find((inside) => inside.host.name === host.name)
  if (!found) throw new Error(`no task on ${host.name}`)
  return found
}

const overlayAddress = async (inside: Inside): Promise<string> =>
  (await addressesOf(inside)).find((address) => address.startsWith('10.')) ?? ''

await cluster.docker(n1, 'network', 'create', '-d', 'overlay', 'life')
await cluster.docker(
  n1,
  ...['service', 'create', '-d', '--no-resolve-image', '--name', 'life-web', '--network', 'life', '--mode', 'global'],
  ...['--publish', `${PORT}:8080`, 'hello:1'],
)
await running('life-web', 2)

for (const [how, action] of [
  [
    'a kill',
    async () => {
      await n2.killEngine()
      await pause(1_000)
      await n2.startEngine()
    },
  ],
  ['a restart', () => n2.restartEngine()],
] as const) {
  t.test(`with live-restore, ${how} of the engine breaks no connection, and new tasks start afterwards`, async (t) => {
    const web = await running('life-web', 2)
    const before = on(web, n2).containerId
    const inner = steady(await beside(on(web, n1)), 'tcp', await overlayAddress(on(web, n2)), PORT)
    const outer = steady(lab.clientArgv([]), 'tcp', n2.address, PORT)
    for (const { end } of [inner, outer]) t.teardown(end)
    await cluster.waitFor('both connections answer', async () => inner.answers() > 1 && outer.answers() > 1, WAIT_MS)
    await action()
    const seen = { inner: inner.answers(), outer: outer.answers() }
    await cluster.waitFor(
      'both go on',
      async () => inner.answers() > seen.inner + 2 && outer.answers() > seen.outer + 2,
      WAIT_MS,
    )
    t.ok(inner.isOpen() && outer.isOpen(), 'the connections between containers and from outside are open')
    t.equal(on(await running('life-web', 2), n2).containerId, before, 'the container is the same')
    await cluster.docker(n1, 'service', 'update', '-d', '--force', '--no-resolve-image', 'life-web')
    await cluster.waitFor(
      'a new container answers on n2',
      async () => {
        const now = await insideOf(cluster, 'life-web')
        return (
          now.length === 2 && on(now, n2).containerId !== before && (await fetchFrom(on(now, n1), 'life-web')).client
        )
      },
      WAIT_MS,
    )
  })
}

t.test('an overlay follows the MTU of the links below it', async (t) => {
  for (const mtu of [1400, 9001]) {
    for (const host of [n1, n2]) {
      await must(['ip', '-n', switchNetns(name), 'link', 'set', `p${host.plan.number}`, 'mtu', String(mtu)])
      await must([...host.execArgv(['ip', 'link', 'set', 'eth0', 'mtu', String(mtu)])])
    }
    await must(['ip', '-n', switchNetns(name), 'link', 'set', 'br0', 'mtu', String(mtu)])
    await cluster.waitFor(
      `the overlay has ${mtu - 50}`,
      async () => {
        const web = await insideOf(cluster, 'life-web')
        const shown = await Promise.all(web.map((inside) => inside.exec('ip', 'link', 'show')))
        return (
          web.length === 2 &&
          shown.every(({ stdout }) =>
            [...stdout.matchAll(/eth\d.* mtu (\d+)/g)].every((match) => match[1] === String(mtu - 50)),
          )
        )
      },
      WAIT_MS,
    )
    const web = await running('life-web', 2)
    const size = String(mtu - 50 - 28)
    const address = await overlayAddress(on(web, n2))
    const ping = await on(web, n1).exec('ping', '-c', '1', '-W', '2', '-s', size, address)
    t.equal(ping.code, 0, `${mtu}: an echo request of ${size} bytes passes`)
    const bulk = await on(web, n1).exec('node', '-e', TRANSFER, address)
    t.equal(bulk.stdout.trim(), '1048576', `${mtu}: a megabyte passes`)
  }
})

/** Posts a megabyte to a task, which answers as soon as it reads. The connection ends when all data was acknowledged. */
const TRANSFER = `
  const socket = require('net').connect(8080, process.argv[1], () => {
    const body = Buffer.alloc(1 << 20)
    socket.write('POST / HTTP/1.1\\r\\nHost: x\\r\\nConnection: close\\r\\nContent-Length: ' + body.length + '\\r\\n\\r\\n')
    socket.write(body, () => console.log(body.length))
  })
  socket.resume().on('error', (e) => { console.error(e.code); process.exit(1) })
`

for (const [order, boot] of [
  [
    'swarmd first, then the engine',
    async () => {
      await n2.powerOn()
      await n2.startSwarmd()
      await pause(1_000)
      const began = performance.now()
      await n2.startEngine()
      return performance.now() - began
    },
  ],
  [
    'the engine first, swarmd a second later',
    async () => {
      await n2.powerOn()
      const began = performance.now()
      const engine = n2.startEngine()
      await pause(1_000)
      await Promise.all([engine, n2.startSwarmd()])
      return performance.now() - began
    },
  ],
] as const) {
  t.test(`a cold boot, ${order}: names, overlays and ports work again`, async (t) => {
    await n2.powerOff()
    t.comment(`the engine was ready after ${Math.round(await boot())} ms`)
    await cluster.waitFor(
      'n2 serves the port, and its task is reached over the overlay',
      async () => {
        await ask(lab, n2.address, PORT)
        const web = await insideOf(cluster, 'life-web')
        const [one, two] = [on(web, n1), on(web, n2)]
        await fetchFrom(two, 'life-web')
        return (await pings(one, await overlayAddress(two))) && (await pings(two, await overlayAddress(one)))
      },
      WAIT_MS,
    )
    t.pass()
  })
}

t.test('a node that joins again serves a port beside its former ingress network, which Docker keeps', async (t) => {
  const { NodeID } = await cluster.swarmState(n2)
  await cluster.swarmctl(n2, 'swarm', 'leave')
  await cluster.swarmctl(n1, 'node', 'rm', '--force', NodeID)
  const token = (await cluster.docker(n1, 'swarm', 'join-token', '-q', 'worker')).trim()
  await cluster.swarmctl(n2, 'swarm', 'join', '--availability', 'pause', '--token', token, `${n1.address}:2377`)

  // Docker keeps an empty network only by a rare race. A container on it gets the same refusal.
  const { Id } = await cluster.api<{ Id: string }>(n1, 'GET', '/networks/ingress')
  const option = `${NETWORK_ID_KEY}=${Id}`
  const former = `network create -d swarmctl --ipam-driver swarmctl --ipam-opt ${option} -o ${option} --label ${option}`
  const holder = 'run -d --rm --name holder --network ingress --ip 100.64.200.9 busybox sleep 600'
  const engine = async (line: string): Promise<boolean> => (await n2.docker(line.split(' '))).code === 0
  await cluster.waitFor('the driver answers', () => engine(`${former} --subnet 100.64.0.0/11 ingress`), WAIT_MS)
  await cluster.waitFor('the driver knows the network', () => engine(holder), WAIT_MS)
  t.notOk(await engine('network rm ingress'))

  await cluster.swarmctl(n1, 'node', 'update', '--availability', 'active', (await cluster.swarmState(n2)).NodeID)
  await running('life-web', 2)
  const names = new Set<string>()
  await cluster.waitFor(
    'both tasks answer at the port of n2',
    async () => names.add((await ask(lab, n2.address, PORT)).hostname).size === 2,
    WAIT_MS,
  )
  t.ok(await engine(`network inspect ingress.${Id}`))
  await engine('rm -f holder')
})

t.test('two nodes in one network namespace share an overlay, and each published port has one owner', async (t) => {
  const own = join(n2.paths.dir, 'second')
  mkdirSync(own, { recursive: true })
  const [engineSocket, swarmdSocket] = [join(own, 'docker.sock'), join(own, 'swarmd.sock')]
  const [init] = [n2.process('init')]
  if (!init) throw new Error('n2 is off')
  const common = {
    initPid: init.pid,
    env: { PATH: process.env.PATH ?? '', HOME: '/root' },
    readyMs: WAIT_MS,
    onExit: log,
  }
  await startInHost({
    ...common,
    title: 'a second engine',
    logFile: join(own, 'engine.log'),
    socketPath: engineSocket,
    argv: [
      ...['dockerd', `--data-root=${join(own, 'docker')}`, '--exec-root=/run/docker2', '--pidfile=/run/docker2.pid'],
      ...[`--host=unix://${engineSocket}`, '--bridge=none', '--iptables=false', '--storage-driver=overlay2'],
      ...['--config-file=/dev/null', '--exec-opt=native.cgroupdriver=cgroupfs'],
    ].filter((flag) => !flag.startsWith('--config-file')),
  })
  await startInHost({
    ...common,
    title: 'a second swarmd',
    logFile: join(own, 'swarmd.log'),
    socketPath: swarmdSocket,
    argv: [
      ...[process.execPath, swarmdProgram],
      ...[`--engine=unix://${engineSocket}`, `--host=unix://${swarmdSocket}`, `--data-root=${join(own, 'swarmd')}`],
      ...['--exec-root=/run/swarmd2', '--pidfile=/run/swarmd2.pid', `--swarm-default-advertise-addr=${n2.address}`],
    ],
  })
  const images = await must(['sh', '-c', `ls -t ${join(lab.dir, '../.build/lab-images')}/base-*.tar | head -1`])
  await must(['docker', '-H', `unix://${engineSocket}`, 'load', '-q', '-i', images.trim()], { timeoutMs: WAIT_MS })
  const token = (await cluster.docker(n1, 'swarm', 'join-token', '-q', 'worker')).trim()
  const join2 = ['swarm', 'join', '--listen-addr', '0.0.0.0:2378', '--token', token, `${n1.address}:2377`]
  await must(['docker', '-H', `unix://${swarmdSocket}`, ...join2], { timeoutMs: WAIT_MS })
  const answers = await cluster.waitFor(
    'three nodes run the service, and the port answers on each host',
    async () => {
      const filters = encodeURIComponent(JSON.stringify({ service: ['life-web'], 'desired-state': ['running'] }))
      const tasks = await cluster.api<readonly { Status: { State: string } }[]>(n1, 'GET', `/tasks?filters=${filters}`)
      if (tasks.filter(({ Status }) => Status.State === 'running').length !== 3) return false
      const names = new Set<string>()
      for (let number = 0; number < 6; number++) names.add((await ask(lab, n2.address, PORT)).hostname)
      return names.size === 3 && names
    },
    WAIT_MS,
  )
  t.equal(answers.size, 3, 'the task of the second node answers through the first')
  const node = await cluster.waitFor(
    'the second node reports which program has the port',
    async () => {
      const nodes = await cluster.api<readonly { Status: { Message?: string } }[]>(n1, 'GET', '/nodes')
      return nodes.find(({ Status }) => /8080\/tcp/.test(Status.Message ?? ''))?.Status.Message
    },
    WAIT_MS,
  )
  t.match(node, /swarmd-net|node/)
})
