// A real manager with more than a hundred workers, whose engines are simulated: many fall silent and return, the manager is restored from
// a backup, and many are lost for good.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Crowd } from '../../../bench/managers/crowd.ts'
import { serviceSpec } from '../../../bench/support/services.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { SPARED } from '../../../src/manager/tasks/missing-node.ts'
import { Cluster } from '../../e2e/support/cluster.ts'

interface NodeJson {
  readonly ID: string
  readonly Status: { readonly State: string; readonly Message?: string }
}

interface TaskJson {
  readonly ID: string
  readonly NodeID?: string
  readonly Status: { readonly State: string }
}

const WAIT_MS = 180_000
/** The rack alone is within the limit of 50 losses in a minute. Each of the others exceeds it together with the few. */
const WORKERS = { most: 55, rack: 45, few: 10 } as const
const ALL = WORKERS.most + WORKERS.rack + WORKERS.few
const REPLICAS = 2 * ALL

const name = 'e2ecrowd'
const dir = defaultLabDir(name)
const crowds: Crowd[] = []
t.setTimeout(900_000)
t.teardown(async () => {
  await Promise.all(crowds.map((crowd) => crowd.close()))
  await Lab.down({ name, dir })
})
const lab = await Lab.up({ name, dir, managers: 1, workers: 0, images: false, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const n1 = lab.host('n1')

const swarmctl = (...args: readonly string[]): Promise<string> => cluster.swarmctl(n1, ...args)
const until = (what: string, fact: () => Promise<boolean>): Promise<unknown> => cluster.waitFor(what, fact, WAIT_MS)
const tasks = (): Promise<readonly TaskJson[]> => cluster.api(n1, 'GET', '/tasks')
const taskIds = async (): Promise<readonly string[]> => (await tasks()).map(({ ID }) => ID).sort()

async function nodesIn(state: string): Promise<readonly NodeJson[]> {
  const nodes = await cluster.api<readonly NodeJson[]>(n1, 'GET', '/nodes')
  return nodes.filter(({ Status }) => Status.State === state)
}

async function containers(...some: readonly Crowd[]): Promise<number> {
  const reports = await Promise.all(some.map((crowd) => crowd.report()))
  return reports.reduce((sum, { runningContainers }) => sum + runningContainers, 0)
}

function allAreBack(): Promise<unknown> {
  return until('all workers have a session and are ready', async () => {
    const reports = await Promise.all(crowds.map((crowd) => crowd.report()))
    return reports.flatMap(({ sessions }) => sessions).length === ALL && (await nodesIn('ready')).length === ALL + 1
  })
}

await swarmctl('swarm', 'update', '--dispatcher-heartbeat', '10s')
await swarmctl('node', 'update', '--availability', 'drain', n1.name)
const token = (await swarmctl('swarm', 'join-token', '-q', 'worker')).trim()
function joined(workers: number): Crowd {
  const crowd = new Crowd(lab, { manager: `${n1.address}:2377`, token, first: 1 + 100 * crowds.length, workers })
  crowds.push(crowd)
  return crowd
}
const [most, rack, few] = [joined(WORKERS.most), joined(WORKERS.rack), joined(WORKERS.few)]
await Promise.race([allAreBack(), ...crowds.map((crowd) => crowd.failure())])
await swarmctl('network', 'create', '-d', 'overlay', '--subnet', '10.9.0.0/16', 'front')
const spec = serviceSpec('web', { replicas: REPLICAS })
await cluster.api(n1, 'POST', '/services/create', {
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, Networks: [{ Target: 'front' }] },
})
await until(
  'all tasks run',
  async () => (await tasks()).filter(({ Status }) => Status.State === 'running').length === REPLICAS,
)
const first = await taskIds()

t.test('most workers fall silent and return, and no task is replaced', async (t) => {
  const silent = WORKERS.most + WORKERS.few
  for (const crowd of [most, few]) crowd.silence()
  await until('they are not ready', async () => (await nodesIn('ready')).length === 1 + ALL - silent)
  t.equal((await nodesIn('unknown')).length, silent)
  t.match((await n1.swarmctl(['status'])).stdout, SPARED)
  t.match(await swarmctl('why', '--type', 'node', 'worker1'), SPARED)
  for (const crowd of [most, few]) crowd.resume()
  await allAreBack()
  t.same(await taskIds(), first)
  t.equal(await containers(...crowds), REPLICAS)
})

t.test('the manager is restored from a backup, and no task is replaced', async (t) => {
  const [passphrase, backup] = [join(n1.paths.dir, 'passphrase'), join(n1.paths.dir, 'backup.age')]
  writeFileSync(passphrase, 'secret')
  await swarmctl('swarm', 'backup', '--passphrase-file', passphrase, '-o', backup)
  await swarmctl('swarm', 'leave', '--force')
  const address = ['--advertise-addr', n1.address]
  await swarmctl('swarm', 'init', '--from-backup', backup, '--passphrase-file', passphrase, ...address)
  await allAreBack()
  t.same(await taskIds(), first)
  t.equal(await containers(...crowds), REPLICAS)
})

t.test('a lost rack is down at once, further nodes wait, and in the end all their tasks are replaced', async (t) => {
  t.setTimeout(600_000)
  rack.silence()
  await until('the rack is down', async () => (await nodesIn('down')).length === WORKERS.rack)
  few.silence()
  await until('the few are not ready', async () => (await nodesIn('ready')).length === 1 + WORKERS.most)
  const spared = await nodesIn('unknown')
  t.equal(spared.length, WORKERS.few)
  const isBypassed = ({ Status }: NodeJson): boolean => Status.Message?.includes('bypass') === true
  await until('they are bypassed', async () => (await nodesIn('unknown')).filter(isBypassed).length === WORKERS.few)

  const before = await taskIds()
  await swarmctl('node', 'update', '--availability', 'drain', spared[0]!.ID)
  await until('a drain replaces tasks', async () => (await taskIds()).some((id) => !before.includes(id)))
  // The drained node itself goes down at the leader's next look.
  const others = (await nodesIn('unknown')).filter(({ ID }) => ID !== spared[0]!.ID)
  t.equal(others.length, WORKERS.few - 1, 'before the wait is over')

  await until('all lost nodes are down', async () => (await nodesIn('down')).length === WORKERS.rack + WORKERS.few)
  await until('the others run all tasks', async () => (await containers(most)) === REPLICAS)
  const living = new Set((await nodesIn('ready')).map(({ ID }) => ID))
  const kept = (await tasks()).filter(({ ID, NodeID = '' }) => first.includes(ID) && living.has(NodeID))
  t.equal(kept.filter(({ Status }) => Status.State === 'running').length, 2 * WORKERS.most)
})
