// The only manager and its disk are lost. Another machine restores the cluster from a scheduled backup, and a worker that kept running
// finds it, although the worker's certificate has expired in the meantime.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { readBackup } from '../../src/api/kinds/backup-archive.ts'
import { newAgeKey, openAgeFile } from '../../src/lib/crypto/age-file.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { expireIdentity } from './support/expired-identity.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { settled, taskContainers } from './support/workload.ts'

const WAIT_MS = 120_000
const SERVICE = 'backup-web'

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const { lab } = cluster
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const folder = join(n1.paths.swarmdData, 'backups')
const keyFile = join(n2.paths.swarmdData, 'backup-key.txt')
t.teardown(async () => {
  for (const host of lab.hosts) await host.boot()
  rmSync(folder, { recursive: true, force: true })
  rmSync(keyFile, { force: true })
})

t.test('a cluster is restored from a backup, and the containers of its workers keep running', async (t) => {
  const { identity, recipient } = await newAgeKey()
  writeFileSync(keyFile, identity, { mode: 0o600 })
  await cluster.docker(n1, 'network', 'create', '-d', 'overlay', 'backup-net')
  await n1.docker(['secret', 'create', 'backup-key', '-'], { to: 'swarmd', input: 'opens it' })
  const create = ['service', 'create', '-d', '--no-resolve-image', '--name', SERVICE, '--mode', 'global']
  await cluster.docker(n1, ...create, '--network', 'backup-net', '--secret', 'backup-key', 'busybox')
  await settled(cluster, n1, SERVICE, 3, WAIT_MS)
  const swarm = () => cluster.api<{ ID: string; JoinTokens: { Worker: string } }>(n2, 'GET', '/swarm')
  const token = (await cluster.docker(n1, 'swarm', 'join-token', '-q', 'worker')).trim()
  const ids = await cluster.docker(n1, 'network', 'ls', '-q', '--filter', 'driver=overlay')

  const schedule = [
    '--backup-every',
    '1h',
    '--backup-keep',
    '3',
    '--backup-to',
    folder,
    '--backup-recipient',
    recipient,
  ]
  await cluster.swarmctl(n1, 'swarm', 'update', ...schedule)
  const written = () => {
    try {
      return readdirSync(folder).filter((name) => name.endsWith('.age'))
    } catch {
      return []
    }
  }
  await cluster.waitFor('a backup is written', async () => written().length > 0, WAIT_MS, n1)
  const file = join(folder, written()[0]!)
  t.match(
    await cluster.swarmctl(n1, 'swarm', 'backup', 'inspect', '-i', keyFile, file),
    /Managers: +n1 .*\n(.*\n)*Whole: +yes/,
  )

  // n2 is the new machine.
  const before = await taskContainers(n3)
  t.equal(before.length, 1)
  await cluster.docker(n2, 'swarm', 'leave')
  await n1.killSwarmd()
  const startMs = new SystemClock().nowMs()
  const restored = await n2.swarmctl(['swarm', 'init', '--from-backup', file, '-i', keyFile])
  t.match(restored, { code: 0, stdout: `swarm rejoin ${n2.address}:2377` }, restored.stderr)
  t.match(restored.stdout, 'The restored cluster does not encrypt')
  t.comment(`restored after ${Math.round(new SystemClock().nowMs() - startMs)} ms`)
  t.equal((await swarm()).JoinTokens.Worker, token)
  t.equal(await cluster.docker(n2, 'network', 'ls', '-q', '--filter', 'driver=overlay'), ids)

  await n3.stopSwarmd()
  const { objects } = await readBackup(await openAgeFile(readFileSync(file), identity))
  expireIdentity(n3, objects.find((object) => object.kind === 'cluster')!.rootCa, 'worker')
  await n3.startSwarmd()
  t.match(await n3.swarmctl(['swarm', 'rejoin', '127.0.0.1:9']), {
    code: 1,
    stderr: /127\.0\.0\.1:9 refuses connections/,
  })
  t.match(await n3.swarmctl(['swarm', 'rejoin', `${n2.address}:2377`]), { code: 0, stdout: /found its swarm/ })
  t.match(await n3.swarmctl(['swarm', 'rejoin', `${n2.address}:2377`]), {
    code: 1,
    stderr: /is connected to the manager/,
  })
  t.same(await taskContainers(n3), before, 'the same container, and not restarted')

  await n1.startSwarmd()
  const advised = async () => {
    // An address without a manager keeps the node from rejoining before it has reached its own manager.
    const { stderr } = await n1.swarmctl(['swarm', 'rejoin', '127.0.0.1:9'])
    return /runs a second one.*"swarmctl (swarm leave --force)" here and "swarmctl ([^"]+)" there/.exec(stderr) ?? false
  }
  const [, here = '', there = ''] = await cluster.waitFor('the old manager leads itself', advised, WAIT_MS, n1)
  await cluster.swarmctl(n1, ...here.split(' '))
  await cluster.swarmctl(n2, ...there.split(' '))
  await cluster.swarmctl(n1, 'swarm', 'join', '--token', token, `${n2.address}:2377`)
  const statuses = () => cluster.docker(n2, 'node', 'ls', '--filter=name=n1', '--format={{.Status}}')
  await cluster.waitFor('n1 is listed once, and ready', async () => (await statuses()) === 'Ready\n', WAIT_MS, n2)
})
