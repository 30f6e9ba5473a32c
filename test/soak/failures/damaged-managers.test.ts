// Damaged Raft state on managers that cannot simply get a new copy: a locked one, two of three, and one with an older membership file.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'
import { newestRaftFile } from '../../e2e/support/raft-log.ts'
import { settled, taskContainers } from '../../e2e/support/workload.ts'
import { damageFile, filesBelow } from '../../support/file-damage.ts'

const WAIT_MS = 120_000
const SERVICE = 'damaged-web'

const cluster = await freshCluster(t)
const { lab } = cluster
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]

const pathOf = (host: LabHost, ...names: string[]): string => join(host.paths.swarmdData, 'swarm', ...names)
const setAside = (host: LabHost) => readdirSync(pathOf(host)).filter((name) => name.startsWith('damaged-'))
const containers = () => Promise.all(lab.hosts.map(taskContainers))
const until = (what: string, fact: () => Promise<boolean>) => cluster.waitFor(what, fact, WAIT_MS, n1)
const isManager = (host: LabHost) =>
  until(`${host.name} is a manager`, async () => (await cluster.swarmState(host)).ControlAvailable)
const isDamaged = (host: LabHost) =>
  until(`${host.name} is damaged`, async () => (await cluster.swarmState(host)).LocalNodeState === 'error')

await cluster.docker(
  n1,
  'service',
  'create',
  '-d',
  '--no-resolve-image',
  '--name',
  SERVICE,
  '--mode',
  'global',
  'busybox',
)
await settled(cluster, n1, SERVICE, 3, WAIT_MS)
// on a busy machine, swarmd may start so slowly that its node would be down
await cluster.docker(n1, 'swarm', 'update', '--dispatcher-heartbeat', '60s')
const before = await containers()

t.test('a locked manager gets a new copy after its unlock', async (t) => {
  await cluster.docker(n1, 'swarm', 'update', '--autolock')
  const key = await cluster.docker(n1, 'swarm', 'unlock-key', '-q')
  const isSealed = (host: LabHost): boolean =>
    !readFileSync(pathOf(host, 'identity.json'), 'utf8').includes('PRIVATE KEY')
  await until('the keys are sealed', async () => lab.hosts.every(isSealed))
  await n3.killSwarmd()
  rmSync(pathOf(n3, 'raft', 'CURRENT'))
  await n3.startSwarmd()
  t.match(await n3.swarmctl(['swarm', 'unlock'], { input: key }), { code: 0 })
  await isManager(n3)
  t.equal(setAside(n3).length, 1)
  t.ok(isSealed(n3))
  await cluster.docker(n1, 'swarm', 'update', '--autolock=false')
  await until('the keys are open', async () => !lab.hosts.some(isSealed))
})

t.test('two damaged managers of three change nothing until the whole one starts a new cluster', async (t) => {
  for (const host of [n2, n3]) await host.killSwarmd()
  for (const host of [n2, n3]) await damageFile(newestRaftFile(host, '.log'), 'empty', undefined)
  const files = await filesBelow(pathOf(n2, 'raft'))
  for (const host of [n2, n3]) await host.startSwarmd()
  for (const host of [n2, n3]) await isDamaged(host)
  t.match(await n1.swarmctl(['node', 'ls']), { code: 1, stderr: /does not have a leader/ })
  t.match(await n2.swarmctl(['status']), { code: 1, stderr: /--force-new-cluster` on one whose state is whole/ })
  t.same(await filesBelow(pathOf(n2, 'raft')), files)

  await cluster.swarmctl(n1, 'swarm', 'init', '--force-new-cluster')
  await until('n2 is a worker', async () => (await cluster.swarmState(n2)).LocalNodeState === 'active')
  t.same(await filesBelow(pathOf(n2, setAside(n2)[0]!, 'raft')), files)
  await cluster.docker(n1, 'node', 'promote', 'n2')
  await isManager(n2)
  t.strictSame(await containers(), before)
})

t.test('an only manager whose membership file is older than its log keeps the log', async (t) => {
  const membership = (): readonly (readonly [string, Buffer])[] =>
    readdirSync(pathOf(n1))
      .filter((name) => name.startsWith('membership.json'))
      .map((name) => [pathOf(n1, name), readFileSync(pathOf(n1, name))])
  await cluster.docker(n1, 'node', 'demote', 'n2')
  await until('n2 is a worker', async () => !(await cluster.swarmState(n2)).ControlAvailable)
  const older = membership()
  await cluster.swarmctl(n1, 'swarm', 'init', '--force-new-cluster')
  await n1.stopSwarmd()
  for (const [path, bytes] of older) writeFileSync(path, bytes)
  await n1.startSwarmd()
  await isDamaged(n1)
  await cluster.swarmctl(n1, 'swarm', 'init', '--force-new-cluster')
  t.equal(await cluster.docker(n1, 'service', 'ls', '--format', '{{.Name}}'), `${SERVICE}\n`)
  t.strictSame(await containers(), before)
})
