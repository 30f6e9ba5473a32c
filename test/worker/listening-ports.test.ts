// The ports of a real process, from the kernel's tables. It shares this test's network, as a container on the network host does.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { open } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import t from 'tap'
import { hasOpenPort, listeningPorts, socketCount } from '../../src/worker/docker/container-processes.ts'

const SERVER = `
  const open = (host) => new Promise((resolve) => {
    const server = require('net').createServer().listen(0, host, () => resolve(server.address().port))
  })
  Promise.all(['0.0.0.0', undefined, '127.0.0.1', '127.0.0.11'].map(open)).then((ports) => console.log(JSON.stringify(ports)))
  process.stdin.resume().on('end', () => process.exit())`

t.test('only the listeners of a container’s own processes count, and those on loopback are told apart', async (t) => {
  const stranger = createServer().listen(0)
  t.teardown(() => stranger.close())
  const shell = spawn('sh', ['-c', '"$0" -e "$1"; true', process.execPath, SERVER])
  const [line] = await once(shell.stdout, 'data')
  const reachable = (JSON.parse(String(line)) as number[]).slice(0, 2).sort((a, b) => a - b)
  const container = { pid: shell.pid!, containerId: '' }
  t.same(await listeningPorts(container), { ports: reachable, isOnLoopback: true })
  t.equal(await listeningPorts({ ...container, containerId: 'another' }), undefined, 'its pid was used again')
  shell.stdin.end()
  await once(shell, 'exit')
  t.equal(await listeningPorts(container), undefined)
})

t.test('a table is not read while the kernel counts no socket in it', async (t) => {
  const table = (port: string): string => `sl\n0: 00000000:${port} 00000000:0000 0A 0 0 0 0 0 1\n`
  const task = (inUse: number, inUse6: number | undefined) => ({
    cgroup: '',
    ns: { net: t.fixture('symlink', 'task') },
    net: {
      ...{ tcp: table('0050'), sockstat: `sockets: used 9\nTCP: inuse ${inUse} orphan 0\nUDP: inuse 0 mem 0\n` },
      ...(inUse6 !== undefined && { tcp6: table('0051'), sockstat6: `TCP6: inuse ${inUse6}\nUDP6: inuse 0\n` }),
    },
  })
  const self = { ns: { net: t.fixture('symlink', 'host') } }
  const proc = t.testdir({ self, 1: task(0, 0), 2: task(1, 0), 3: task(0, 10), 4: task(1, 1), 5: task(1, undefined) })
  const found = await Promise.all([1, 2, 3, 4, 5].map((pid) => listeningPorts({ pid, containerId: '' }, proc)))
  t.same(
    found.map((one) => one?.ports),
    [[], [80], [81], [80, 81], [80]],
  )
  const counts = [1, 2, 3, 4, 5, 6].map((pid) => socketCount({ pid }, proc))
  t.same(counts, [0, 1, 10, 2, 1, undefined])
})

t.test('a UDP server has an open port, but a client and the name server have none', async (t) => {
  const sockets = [
    '00000000:0035 0:0 07',
    '00000000:CA6C 0:0 07',
    '00000000:CA6D 0:0 07',
    '0B00007F:0035 0:0 07',
    '0200000A:0035 0:0 01',
  ]
  const tasks = sockets.map((socket) => ({
    cgroup: '',
    ns: { net: t.fixture('symlink', 'task') },
    net: { udp: `sl\n0: ${socket} 0 0 0 0 0 1\n`, sockstat: 'TCP: inuse 0\n' },
  }))
  const proc = t.testdir({
    self: { ns: { net: t.fixture('symlink', 'host') } },
    ...Object.fromEntries(tasks.entries()),
  })
  const found = await Promise.all(
    tasks.map((_, pid) => hasOpenPort({ pid, containerId: '' }, { exposedUdp: [51_820], isJoiner: false }, proc)),
  )
  t.same(found, [true, true, false, false, false])
  t.notOk(
    await hasOpenPort({ pid: 0, containerId: '' }, { exposedUdp: [], isJoiner: true }, proc),
    'the port of its pod',
  )
})

t.test('the name server in every container is not the program', async (t) => {
  const task = (address: string) => ({
    cgroup: '',
    ns: { net: t.fixture('symlink', 'task') },
    net: { tcp: `sl\n0: ${address}:0050 00000000:0000 0A 0 0 0 0 0 1\n`, sockstat: 'TCP: inuse 1\n' },
  })
  const proc = t.testdir({
    self: { ns: { net: t.fixture('symlink', 'host') } },
    1: task('0B00007F'),
    2: task('0100007F'),
  })
  t.same(await listeningPorts({ pid: 1, containerId: '' }, proc), { ports: [], isOnLoopback: false })
  t.same(await listeningPorts({ pid: 2, containerId: '' }, proc), { ports: [], isOnLoopback: true })
})

t.test('listeners that fill several pages of the table are all found', async (t) => {
  const servers = Array.from({ length: 120 }, (_, at) => createServer().listen(0, at % 2 ? '0.0.0.0' : undefined))
  for (const server of servers) t.teardown(() => server.close())
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port).sort((a, b) => a - b)
  t.same((await listeningPorts({ pid: process.pid, containerId: '' }))?.ports, ports)
})

t.test('a short table takes one read', async (t) => {
  const proc = t.testdir({ 1: { cgroup: '', net: { sockstat: 'TCP: inuse 1\n' } } })
  // A second read of this pipe would never return.
  execFileSync('mkfifo', [`${proc}/1/net/tcp`])
  const table = await open(`${proc}/1/net/tcp`, 'r+')
  t.teardown(() => table.close())
  await table.write('sl\n0: 0B00007F:0050 00000000:0000 0A 0 0 0 0 0 1\n')
  t.same(await listeningPorts({ pid: 1, containerId: '' }, proc), { ports: [], isOnLoopback: false })
})
