/**
 * swarmd-net on its own host, with a real engine and without swarmd: Docker's driver protocol, and that traffic continues while its
 * processes are killed or replaced.
 */
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import type { DataPlaneRecord } from '../../src/api/networks/data-plane.ts'
import type { Network } from '../../src/api/objects.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { callControl } from '../../src/overlay/control/control-client.ts'
import { NetClient } from '../../src/overlay/control/net-client.ts'
import type { DesiredChange } from '../../src/overlay/records/desired-state.ts'
import { NETWORK_ID_KEY } from '../../src/overlay/records/driver-options.ts'
import { DockerExecutor } from '../../src/worker/docker/docker-executor.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { META, makeResolvedTask, makeTask } from '../worker/task-factory.ts'
import { FILE_TIMEOUT_MS } from './support/shared-lab.ts'
import { waitFor } from './support/wait-for.ts'

const name = 'e2enet'
const dir = defaultLabDir(name)
const WAIT_MS = 60_000
const program = join(projectRoot, 'dist/swarmd-net.mjs')

t.setTimeout(FILE_TIMEOUT_MS)
const lab = await Lab.up({ name, dir, managers: 1, workers: 0, swarmd: false })
t.teardown(() => Lab.down({ name, dir }))
const host = lab.host('n1')
const stateDir = join(host.paths.dir, 'net')
const runDir = join(host.paths.dir, 'net-run')
const control = join(runDir, 'control.sock')
const logFile = join(host.paths.dir, 'swarmd-net.log')
const flags = [`--state-dir=${stateDir}`, `--run-dir=${runDir}`]

function start(own: readonly string[] = flags): void {
  const log = openSync(logFile, 'a')
  const [file = '', ...args] = host.execArgv([process.execPath, program, 'start', ...own])
  spawn(file, args, { detached: true, stdio: ['ignore', log, log] }).unref()
}

const version = () => waitFor('swarmd-net answers', () => callControl(control, 'Version', {}), WAIT_MS)
const kill = (pid: number) => host.exec(['kill', '-9', String(pid)])

async function docker(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await host.docker(args, { timeoutMs: 60_000 })
  if (code !== 0) throw new Error(`docker ${args.join(' ')}: ${stderr}`)
  return stdout.trim()
}

const self = { nodeId: 'node1', number: 1, address: host.address, dataPathPort: 4789 }
const [INGRESS, OVERLAY] = ['ingress0', 'overlay0']
const port = (published: number) => ({ protocol: 'tcp', published, target: 8080, preferLocal: false }) as const
const web = { serviceId: 'web0', name: 'web', aliases: [], affinity: false }
const task = {
  taskId: 'task0',
  nodeNumber: 1,
  serviceId: 'web0',
  serviceName: 'web',
  slot: 1,
  name: 'web.1.task0',
  hostname: 'web1',
  aliases: [],
  serving: true,
  encrypted: false,
}
const network = { internal: false, encrypted: false, attachable: false, mtu: 0 }
const peer = {
  nodeId: 'node1',
  hostname: 'n1',
  number: 1,
  address: host.address,
  port: 4789,
  mtu: 1500,
  encryptionKeys: [],
  encryptionProblem: '',
}
const records = (published: readonly number[]): readonly DataPlaneRecord[] => [
  { kind: 'peer', peer },
  {
    kind: 'overlay-network',
    network: {
      ...network,
      id: INGRESS,
      name: 'ingress',
      vni: 4096,
      subnets: [{ subnet: '100.64.0.0/11', gateway: '100.64.0.1' }],
      ingress: true,
    },
  },
  {
    kind: 'overlay-network',
    network: {
      ...network,
      id: OVERLAY,
      name: 'front',
      vni: 4097,
      subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
      ingress: false,
    },
  },
  { kind: 'end-point', endpoint: { ...task, networkId: OVERLAY, addresses: ['10.0.1.10'] } },
  { kind: 'end-point', endpoint: { ...task, networkId: INGRESS, addresses: ['100.64.2.10'] } },
  { kind: 'overlay-service', service: { ...web, networkId: OVERLAY, virtualIps: ['10.0.1.2'], ports: [] } },
  { kind: 'overlay-service', service: { ...web, networkId: INGRESS, virtualIps: [], ports: published.map(port) } },
]
let revision = 0
function complete(published: readonly number[]): DesiredChange {
  revision++
  return { self, revision, complete: true, set: records(published), removed: [] }
}

/** Creates the engine's part of a cluster network, as the worker does. */
async function createNetwork(
  networkName: string,
  id: string,
  subnet: string,
  gateway: string,
  driver = 'swarmctl',
): Promise<void> {
  const option = `${NETWORK_ID_KEY}=${id}`
  const ipam = ['--ipam-driver', driver, '--ipam-opt', option, '--subnet', subnet, '--gateway', gateway]
  await docker('network', 'create', '-d', driver, ...ipam, '-o', option, networkName)
}

async function run(container: string, image: string, places: readonly string[][], ...command: string[]): Promise<void> {
  const [first = [], ...others] = places
  const resolv = `${join(host.paths.dir, 'resolv.conf')}:/etc/resolv.conf:ro`
  await docker('create', '--name', container, '-v', resolv, '--network', ...first, image, ...command)
  for (const place of others) await docker('network', 'connect', ...place.slice(1), place[0] ?? '', container)
  await docker('start', container)
}

start()
writeFileSync(join(host.paths.dir, 'resolv.conf'), 'nameserver 169.254.77.53\noptions ndots:0 timeout:30\n')

t.test(
  'an increment is refused before the complete state; `Apply` answers when the kernel has the change',
  async (t) => {
    const { facts, instance } = await version()
    t.match(facts, { driver: 'swarmctl', dnsAddress: '169.254.77.53' })
    t.equal(instance, 0)
    const increment = { ...complete([8080]), complete: false }
    await t.rejects(callControl(control, 'Apply', increment), { code: 'DATA_PLANE_RESYNC' })
    await callControl(control, 'Apply', complete([8080]))
    const { stdout } = await host.exec(['ip', '-n', 'swarmctl', '-br', 'link', 'show', 'type', 'bridge'])
    t.match(stdout, /^brg .*^br4097 /ms)
    const { report } = await callControl(control, 'Report', {})
    t.match(report, { port: 4789, mtu: 1500 })
    t.strictSame(report.problems, [])
    t.match(report.routes, [/^10\.77\.\d+\.0\/24$/, '172.17.0.0/16'], "without the data plane's own routes")
  },
)

t.test('a container has its addresses, one default route and DNS', async (t) => {
  await createNetwork('front', OVERLAY, '10.0.1.0/24', '10.0.1.1')
  await createNetwork('ingress', INGRESS, '100.64.2.0/23', '100.64.2.1')
  await createNetwork('swarmctl_egress', 'egress', '100.96.0.0/16', '100.96.0.1')
  await run('web', 'hello:1', [
    ['front', '--ip', '10.0.1.10'],
    ['ingress', '--ip', '100.64.2.10'],
  ])
  await run('client', 'hello:1', [['front', '--ip', '10.0.1.20'], ['swarmctl_egress']])
  for (const address of ['10.0.1.10/24', '100.64.2.10/23']) {
    t.match(await docker('exec', 'web', 'ip', '-4', 'addr'), address)
  }
  t.match(await docker('exec', 'web', 'ip', 'route'), /^default via 100\.64\.2\.1 /m)
  t.match(
    await docker('exec', 'client', 'ip', 'route'),
    /^default via 100\.96\.0\.1 /m,
    'through the egress network only',
  )
  const inspected = JSON.parse(await docker('inspect', '-f', '{{json .NetworkSettings.Networks}}', 'client'))
  t.match(inspected, {
    front: { IPAddress: '10.0.1.20', MacAddress: '02:42:0a:00:01:14' },
    swarmctl_egress: { IPAddress: '100.96.0.2' },
  })
  t.match(await docker('exec', 'client', 'nslookup', 'web'), '10.0.1.2')
  t.match(
    await docker('exec', 'client', 'wget', '-q', '-O-', 'http://web:8080/').catch(() => fetchIn('client', 'web')),
    'client=10.0.1.20',
  )
})

const FETCH = `require('http').get({host:process.argv[1],port:8080,agent:false,timeout:3000},r=>r.pipe(process.stdout)).on('timeout',function(){this.destroy(new Error('timed out'))}).on('error',e=>{console.error(e.message);process.exit(1)})`
const fetchIn = (container: string, target: string) => docker('exec', container, 'node', '-e', FETCH, target)

quickTest('networks that are not the cluster’s, or unknown to this node, are refused with a reason', async (t) => {
  const plain = ['network', 'create', '-d', 'swarmctl', '--ipam-driver', 'swarmctl', '--subnet', '10.9.9.0/24', 'own']
  t.match((await host.docker(plain)).stderr, 'this driver is for the networks of the cluster')
  await createNetwork('ghost', 'unknown0', '10.0.9.0/24', '10.0.9.1')
  const ghost = await host.docker(['run', '--rm', '--network', 'ghost', '--ip', '10.0.9.5', 'busybox', 'true'])
  t.match(ghost.stderr, 'this node has not received network unknown0 from the managers yet')
  await docker('network', 'rm', 'ghost')
})

soakTest('a task on a network that has not arrived yet does not fail, and starts once it is there', async (t) => {
  const [clock, log, never] = [new SystemClock(), silentLog, new AbortController().signal]
  const { build } = await version()
  const idle = async (): Promise<void> => {}
  const net = { socketPath: control, stateDirectory: stateDir, program, start: idle, remove: idle, clock, log }
  const dataPlane = new NetClient({ ...net, build: async () => build })
  // The executor would mount a tmpfs on any other folder, which the host's mount namespace does not see.
  const execRoot = mkdtempSync('/dev/shm/tasks-')
  t.teardown(() => rmSync(execRoot, { recursive: true }))
  const executor = new DockerExecutor({
    nodeId: 'node1',
    engine: host.paths.engineSocket,
    execRoot,
    dataPlane,
    clock,
    log,
  })
  t.teardown(() => dataPlane.close())
  const subnets = [{ subnet: '10.0.8.0/24', gateway: '10.0.8.1', ipRange: '' }]
  const late: Network = {
    kind: 'network',
    id: 'late0',
    meta: META,
    spec: { Name: 'late', Internal: true },
    allocated: { vni: 4099, subnets },
  }
  const spec = { ContainerSpec: { Image: 'busybox', Command: ['sleep', '600'] } }
  const attachments = [{ networkId: late.id, addresses: ['10.0.8.5/24'], aliases: [] }]
  const task = { ...makeTask({ id: 'late', spec, serviceLabels: { 'io.swarmctl.pull-policy': 'never' } }), attachments }
  const resolved = { ...makeResolvedTask(task), networks: new Map([[late.id, late]]) }
  const begin = async () => executor.start(await executor.prepare(resolved, never))

  await t.rejects(begin(), { code: 'NETWORK_UNKNOWN' }, 'the worker tries again after this code')
  const record = { ...network, id: late.id, name: 'late', vni: 4099, subnets, ingress: false, internal: true }
  const set = [{ kind: 'overlay-network', network: record }] as const
  await callControl(control, 'Apply', { self, revision: ++revision, complete: false, set, removed: [] })
  const started = await begin()
  t.equal(started.state, 'running')
  await executor.remove(started, never)
  await docker('network', 'rm', 'late')
})

soakTest('an address can be reused after its container ended, even if the engine did not report that', async (t) => {
  for (const round of [1, 2]) {
    await run(`short${round}`, 'busybox', [['front', '--ip', '10.0.1.30']])
    t.equal((await host.docker(['exec', 'client', 'ping', '-c', '1', '-W', '2', '10.0.1.30'])).code, 0)
    await docker('rm', '-f', `short${round}`)
  }
  await run('lost', 'busybox', [['front', '--ip', '10.0.1.31']])
  await host.killEngine()
  await host.startEngine()
  await docker('rm', '-f', 'lost', 'web', 'client')
  await run('found', 'busybox', [['front', '--ip', '10.0.1.31']])
  await run('web', 'hello:1', [
    ['front', '--ip', '10.0.1.10'],
    ['ingress', '--ip', '100.64.2.10'],
  ])
  await run('client', 'hello:1', [['front', '--ip', '10.0.1.20'], ['swarmctl_egress']])
  await docker('exec', 'client', 'ping', '-c', '1', '-W', '2', '10.0.1.31')
  await docker('rm', '-f', 'found')
})

/** Resolves names and opens connections to them until /tmp/stop exists; one connection stays open all the time. */
const LOAD = `
const http = require('http'), { lookup } = require('dns'), { existsSync } = require('fs')
const seen = { requests: 0, lookups: 0, failures: [], slowestMs: 0, kept: 0 }
const agent = new http.Agent({ keepAlive: true, maxSockets: 1 })
const sockets = new Set()
const note = (what) => (e) => seen.failures.push(what + ': ' + e.message)
const ask = (options, done) => {
  const began = Date.now()
  const request = http.get({ port: 8080, timeout: 60000, ...options }, (r) => { r.resume(); r.on('end', () => { seen.slowestMs = Math.max(seen.slowestMs, Date.now() - began); done() }) })
  request.on('socket', (s) => options.agent && sockets.add(s))
  request.on('timeout', () => request.destroy(new Error('timed out')))
  request.on('error', (e) => { note(options.host)(e); done() })
}
const each = (work) => { const next = () => existsSync('/tmp/stop') ? ended() : work(() => setTimeout(next, 5)); next() }
let running = 3
const ended = () => { if (--running === 0) { seen.kept = sockets.size; console.log(JSON.stringify(seen)); process.exit(0) } }
each((next) => ask({ host: 'web', agent: false }, () => { seen.requests++; next() }))
each((next) => ask({ host: '10.0.1.2', agent }, () => { seen.requests++; next() }))
each((next) => lookup('tasks.web', (e, address) => { if (e) note('lookup')(e); else if (address !== '10.0.1.10') note('lookup')(new Error(address)); seen.lookups++; next() }))
`

quickTest('killing or replacing server and holder interrupts no connection and no DNS query', async (t) => {
  const load = host.docker(['exec', 'client', 'node', '-e', LOAD], { timeoutMs: 120_000 })
  const first = await version()
  await kill(first.pid)
  const second = await version()
  t.not(second.pid, first.pid)
  t.equal(second.holderPid, first.holderPid, 'the holder started another server')

  await kill(second.holderPid)
  const third = await waitFor(
    'another holder',
    async () => {
      const now = await version()
      return now.holderPid !== second.holderPid && now
    },
    WAIT_MS,
  )
  t.equal(third.pid, second.pid, 'the server continued and started another holder')

  await kill(third.pid)
  const fourth = await version()
  t.equal(fourth.holderPid, third.holderPid, 'the new holder starts servers, too')

  await callControl(control, 'Upgrade', { program })
  const fifth = await waitFor(
    'another server',
    async () => {
      const now = await version()
      return now.pid !== fourth.pid && now
    },
    WAIT_MS,
  )
  t.equal(fifth.holderPid, fourth.holderPid)
  await t.rejects(callControl(control, 'Upgrade', { program: '/nowhere.mjs' }), { code: 'NO_PROGRAM' })

  await docker('exec', 'client', 'touch', '/tmp/stop')
  const { stdout, stderr } = await load
  const seen = JSON.parse(stdout || 'null')
  t.same(seen?.failures, [], stderr)
  t.equal(seen.kept, 1, 'the open connection was never replaced')
  t.ok(seen.requests > 30 && seen.lookups > 30, stdout)
  t.comment(stdout)
})

soakTest('a container starts while the server is being replaced', async (t) => {
  const { pid } = await version()
  await kill(pid)
  await run('meanwhile', 'busybox', [['front', '--ip', '10.0.1.40']])
  t.match(await docker('exec', 'client', 'ping', '-c', '1', '-W', '2', '10.0.1.40'), ' 0% packet loss')
  await docker('rm', '-f', 'meanwhile')
})

soakTest('after server and holder were both killed, ports stay open and another swarmd-net can start', async (t) => {
  for (const pause of ['0', '0.02']) {
    const { pid, holderPid } = await version()
    await host.exec(['sh', '-c', `kill -9 ${holderPid}; sleep ${pause}; kill -9 ${pid}`])
    t.match(await curl('127.0.0.1:8080'), 'hello version=1', 'the kernel continues')
    // a new holder that received only some of the sockets ends; one that received all of them starts a server
    const settled = async () => (await processes()) === '' || (await callControl(control, 'Version', {})).pid !== pid
    await waitFor('no process, or another server', settled, WAIT_MS)
    if ((await processes()) === '') start()
    t.not((await version()).pid, pid)
    t.same((await callControl(control, 'Report', {})).report.problems, [], 'it could reserve all ports')
    t.match(await curl('127.0.0.1:8080'), 'hello version=1', `taken over after ${pause} s`)
  }
})

soakTest('a published port is reserved; one that another program has is reported and not served', async (t) => {
  const listen = (at: number) =>
    `require('net').createServer().on('error',e=>{console.log(e.code);process.exit()}).listen(${at},'0.0.0.0',()=>{console.log('listens');process.exit()})`
  t.equal((await host.exec(['node', '-e', listen(8080)])).stdout, 'EADDRINUSE\n')
  t.match((await host.exec(['ss', '-Hltn', 'sport = :8080'])).stdout, 'LISTEN')
  t.match(await curl('127.0.0.1:8080'), 'hello version=1')
  t.match(await curl('localhost:8080'), 'hello version=1', 'also for clients that try [::1] first')

  const [file = '', ...args] = host.execArgv([
    'node',
    '-e',
    `require('net').createServer(s=>s.end('mine')).listen(9090)`,
  ])
  const owner = spawn(file, args, { stdio: 'ignore' })
  t.teardown(() => owner.kill('SIGKILL'))
  await waitFor('somebody listens', async () => (await host.exec(['ss', '-Hltn', 'sport = :9090'])).stdout, WAIT_MS)
  await callControl(control, 'Apply', complete([8080, 9090]))
  const { report } = await callControl(control, 'Report', {})
  t.match(report.problems, [
    { code: 'PORT_IN_USE', subject: '9090/tcp', message: /in use on this node by node \(process \d+\)/ },
  ])
  const ask = `require('net').connect(9090,'127.0.0.1').on('data',d=>console.log(''+d))`
  t.equal((await host.exec(['node', '-e', ask])).stdout, 'mine\n', 'the other program keeps it')

  await host.exec(['pkill', '-KILL', '-f', 'listen.9090.'])
  await waitFor(
    'the port is served after that program ended',
    async () => (await curl('127.0.0.1:9090')).includes('hello'),
    WAIT_MS,
  )
  t.same((await callControl(control, 'Report', {})).report.problems, [])

  await callControl(control, 'Apply', complete([]))
  t.equal((await host.exec(['node', '-e', listen(8080)])).stdout, 'listens\n', 'the port is free again')
})

soakTest('a network that the kernel refuses is reported until it can be created', async (t) => {
  const foreign = ['type', 'vxlan', 'id', '4200', 'local', host.address, 'dstport', '4789']
  t.equal((await host.exec(['ip', 'link', 'add', 'foreign', ...foreign])).code, 0)
  const subnets = [{ subnet: '10.0.9.0/24', gateway: '10.0.9.1' }]
  const refused = { ...network, id: 'refused', name: 'taken', vni: 4200, subnets, ingress: false }
  const change = complete([])
  await callControl(control, 'Apply', {
    ...change,
    set: [...change.set, { kind: 'overlay-network', network: refused }],
  })
  const problems = async () => (await callControl(control, 'Report', {})).report.problems
  t.match(await problems(), [{ code: 'NETWORK_UNUSABLE', subject: 'refused', message: /^cannot create network taken/ }])
  await host.exec(['ip', 'link', 'delete', 'foreign'])
  await waitFor('the network is created', async () => (await problems()).length === 0, WAIT_MS)
  await callControl(control, 'Apply', complete([]))
})

const curl = async (where: string) => (await host.exec(['curl', '-s', '-m', '20', `http://${where}/`])).stdout

soakTest('it starts from its saved state, without swarmd', async (t) => {
  await callControl(control, 'Apply', complete([8080]))
  await callControl(control, 'Stop', {})
  await waitFor('it has ended', async () => (await processes()) === '', WAIT_MS)
  t.match(await fetchIn('client', '10.0.1.2'), 'hello', 'the kernel continues')
  await host.exec(['ip', 'netns', 'exec', 'swarmctl', 'nft', 'flush', 'ruleset'])
  start()
  await version()
  t.match(await curl('127.0.0.1:8080'), 'hello version=1')
  t.match(await fetchIn('client', 'web'), 'hello')
})

const processes = async () => (await host.exec(['pgrep', '-f', 'swarmd-net.mjs'])).stdout.trim()

quickTest('a second swarmd-net on the same state directory is refused', async (t) => {
  const second = await host.exec([process.execPath, program, 'start', ...flags])
  t.equal(second.code, 1)
  t.match(second.stderr, /another swarmd-net runs on .*\/net/)
})

/** Descriptors of listening sockets from which this process does not read, as systemd does. */
async function listenWithoutServing(paths: readonly string[]): Promise<readonly number[]> {
  const specs = paths.map((path) => ({ kind: 'unix', name: path, path }))
  const opener = spawn(process.execPath, [program, 'open', JSON.stringify(specs)], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  const held: { readonly fd: number }[] = []
  await new Promise<void>((resolve) => {
    opener.on('message', (_, handle) => {
      held.push(handle as unknown as { readonly fd: number })
      if (held.length === paths.length) opener.send('done', () => resolve())
    })
  })
  t.teardown(() => held.splice(0)) // keeps the handles open until then
  return held.map(({ fd }) => fd)
}

soakTest('sockets of systemd are served, with the calls that already wait on them', async (t) => {
  const paths = ['plugin', 'control'].map((each) => join(host.paths.dir, `sd-${each}.sock`))
  const fds = await listenWithoutServing(paths)
  const sdFlags = ['plugin', 'run', 'state'].map((each) => `--${each}-dir=${join(host.paths.dir, 'sd', each)}`)
  const command = `LISTEN_PID=$$ LISTEN_FDS=2 LISTEN_FDNAMES=plugin:control exec "$0" "$@" start --supervised ${sdFlags.join(' ')}`
  const [file = '', ...args] = host.execArgv(['sh', '-c', command, process.execPath, program])
  const log = openSync(logFile, 'a')
  const child = spawn(file, args, { stdio: ['ignore', log, log, ...fds] })
  const answer = await callControl(paths[1] ?? '', 'Version', {})
  t.equal(answer.instance, 1, 'the second node on this machine')
  t.equal(answer.facts.driver, 'swarmctl1')
  const ended = new Promise((resolve) => child.once('exit', resolve))
  await kill(answer.holderPid)
  await ended
  const gone = async () => (await host.exec(['kill', '-0', String(answer.pid)])).code !== 0
  await waitFor('the server ends, so that systemd restarts it', gone, WAIT_MS)
})

soakTest('two nodes share the host’s network namespace, one overlay and one published port', async (t) => {
  const root = join(host.paths.dir, 'second')
  const secondFlags = ['run', 'state'].map((each) => `--${each}-dir=${join(root, each)}`)
  start(secondFlags)
  const secondControl = join(root, 'run', 'control.sock')
  const { facts } = await waitFor('the second answers', () => callControl(secondControl, 'Version', {}), WAIT_MS)
  t.equal(facts.driver, 'swarmctl1')
  const { report } = await callControl(secondControl, 'Report', {})
  t.equal(report.port, 4799, 'another port for its tunnels')

  const other = { ...task, taskId: 'task2', nodeNumber: 2, name: 'web.2.task2', slot: 2 }
  const more: readonly DataPlaneRecord[] = [
    { kind: 'peer', peer: { ...peer, nodeId: 'node2', number: 2, port: 4799 } },
    { kind: 'end-point', endpoint: { ...other, networkId: OVERLAY, addresses: ['10.0.1.50'] } },
    {
      kind: 'end-point',
      endpoint: { ...task, taskId: 'task3', serviceId: 'client0', networkId: OVERLAY, addresses: ['10.0.1.20'] },
    },
  ]
  const shared = complete([8080])
  const change = { ...shared, set: [...shared.set, ...more] }
  await callControl(control, 'Apply', change)
  await callControl(secondControl, 'Apply', { ...change, self: { ...self, nodeId: 'node2', number: 2 } })
  await createNetwork('front1', OVERLAY, '10.0.1.0/24', '10.0.1.1', 'swarmctl1')
  await run('other', 'hello:1', [['front1', '--ip', '10.0.1.50']])
  t.match(await fetchIn('client', '10.0.1.50'), 'client=10.0.1.20', 'from the first node’s container')
  t.match(await fetchIn('other', '10.0.1.10'), 'client=10.0.1.50', 'and to it')
  const answers = [await fetchIn('client', 'web'), await fetchIn('client', 'web')]
  t.equal(new Set(answers.map((text) => / hostname=(\S+)/.exec(text)?.[1])).size, 2, 'tasks on both nodes answer')

  t.match((await callControl(secondControl, 'Report', {})).report.problems, [
    { code: 'PORT_IN_USE', subject: '8080/tcp', message: /by swarmd-net \(process \d+\)/ },
  ])
  t.match(await curl('127.0.0.1:8080'), 'hello version=1', 'the first node serves it')

  await docker('rm', '-f', 'other')
  await docker('network', 'rm', 'front1')
  t.equal((await host.exec([process.execPath, program, 'remove', ...secondFlags])).code, 0)
  await callControl(control, 'Apply', complete([8080]))
  t.match(await fetchIn('client', 'web'), 'hello', 'the first node still works')
})

t.test('after leaving the cluster it removes everything from the kernel; `remove` deletes the rest', async (t) => {
  for (const container of ['web', 'client']) await docker('rm', '-f', container)
  for (const each of ['front', 'ingress', 'swarmctl_egress']) await docker('network', 'rm', each)
  const nothing = { self: undefined, revision: ++revision, complete: true, set: [], removed: [] }
  await callControl(control, 'Apply', nothing)
  t.equal((await host.exec(['ip', 'netns', 'list'])).stdout, '')
  t.match((await callControl(control, 'Report', {})).report.problems, [{ code: 'NOT_IN_CLUSTER' }])
  // as after a kill during the removal
  await host.exec(['ip', 'netns', 'add', 'swarmctl'])
  await kill((await version()).pid)
  await version()
  t.equal((await host.exec(['ip', 'netns', 'list'])).stdout, '', 'the next start completes the removal')
  await callControl(control, 'Apply', complete([8080]))
  const removed = await host.exec([process.execPath, program, 'remove', ...flags])
  t.equal(removed.code, 0, removed.stderr)
  t.equal(await processes(), '')
  t.equal((await host.exec(['ip', 'netns', 'list'])).stdout, '')
  t.notMatch((await host.exec(['ip', '-br', 'link'])).stdout, 'fab0')
  t.notMatch((await host.exec(['nft', 'list', 'tables'])).stdout, 'swarmctl')
  t.notMatch((await host.exec(['iptables-save'])).stdout, 'fab0')
  t.notOk(existsSync(stateDir))
  t.notOk(existsSync(runDir))
  t.equal((await host.exec([process.execPath, program, 'remove', ...flags])).code, 0, 'a second run is no error')
})
