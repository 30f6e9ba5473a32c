// Faults of real processes: acknowledged writes survive, and containers are replaced only where they are lost. n3 is a worker at
// the beginning and at the end, and the third manager in between.

import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { DAMAGES, damageFile } from '../support/file-damage.ts'
import { firstOrRest, quickTest, soakTest } from '../support/soak.ts'
import { DamagedNode } from './support/damaged-node.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { electionsSince, markLogs, newestRaftFile } from './support/raft-log.ts'
import { settled, taskContainers, tasksOf, wantedTasks } from './support/workload.ts'
import { startWriters, storedSecrets, whatWasSeen } from './support/writers.ts'

const WAIT_MS = 120_000
/** How long a client may wait for the error that there is no leader. */
const REFUSAL_MS = 60_000
const SERVICE = 'faults-web'
const REPLICAS = 3

const cluster = await freshCluster(t, { workers: ['n3'] })
const { lab } = cluster
t.teardown(async () => {
  for (const host of lab.hosts) await host.boot()
})
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const others = (host: LabHost): LabHost[] => lab.hosts.filter((other) => other !== host)

const allContainers = () => Promise.all(lab.hosts.map(taskContainers))
const tasks = (asked: LabHost) => tasksOf(cluster, asked, SERVICE)
const settle = (asked: LabHost, replicas = REPLICAS) => settled(cluster, asked, SERVICE, replicas, WAIT_MS)

const seconds = (ms: number): string => (ms / 1_000).toFixed(1)

const idOf = async (host: LabHost): Promise<string> => (await cluster.swarmState(host)).NodeID

function nodeState(asked: LabHost, nodeId: string): Promise<string> {
  return cluster.api<{ Status: { State: string } }>(asked, 'GET', `/nodes/${nodeId}`).then((node) => node.Status.State)
}

async function rejoined(host: LabHost, asked: LabHost): Promise<void> {
  const id = await idOf(host)
  await cluster.waitFor(`${host.name} is back`, async () => (await nodeState(asked, id)) === 'ready', WAIT_MS, asked)
}

const service = ['service', 'create', '-d', '--no-resolve-image', '--name', SERVICE, '--replicas', String(REPLICAS)]
await cluster.docker(n1, ...service, '--restart-delay', '100ms', 'busybox')
await settle(n1)

quickTest('a power loss moves the node’s tasks; when it returns, it does not start replaced ones', async (t) => {
  const nodeId = await idOf(n3)
  const [first = [], second = []] = await allContainers()
  await n3.powerOff()
  const offMs = performance.now()
  await cluster.waitFor('the node is down', async () => (await nodeState(n1, nodeId)) === 'down', WAIT_MS)
  const downMs = performance.now()
  const moved = await settle(n1)
  t.comment(`it was called down after ${seconds(downMs - offMs)} s; its tasks ran elsewhere`)
  t.comment(`${seconds(performance.now() - offMs)} s after its power was gone`)
  t.notOk(moved.some((task) => task.NodeID === nodeId))
  for (const line of [...first, ...second]) {
    t.ok((await Promise.all([n1, n2].map(taskContainers))).flat().includes(line), 'a container that was not concerned')
  }
  await n3.boot()
  await rejoined(n3, n1)
  // Stopped containers stay as history.
  const superseded = async () =>
    (await tasks(n1)).filter((task) => task.NodeID === nodeId && task.DesiredState !== 'running')
  await cluster.waitFor(
    'what it had is over, and it says so',
    async () => (await superseded()).every((task) => ['failed', 'shutdown', 'complete'].includes(task.Status.State)),
    WAIT_MS,
  )
  await settle(n1)
})

t.test('a worker that is promoted keeps its containers', async (t) => {
  const before = await allContainers()
  await cluster.docker(n1, 'node', 'promote', 'n3')
  const isVoter = async () =>
    (await cluster.docker(n1, 'node', 'inspect', '-f', '{{.ManagerStatus.Reachability}}', 'n3')) === 'reachable\n'
  await cluster.waitFor(
    'n3 is a manager',
    async () => (await cluster.swarmState(n3)).ControlAvailable && isVoter(),
    WAIT_MS,
  )
  t.strictSame(await allContainers(), before)
  // on a busy machine, swarmd may start so slowly that its node would be down
  await cluster.docker(n1, 'swarm', 'update', '--dispatcher-heartbeat', '60s')
})

for (const [fault, prefix, end] of firstOrRest([
  ['SIGKILL', 'faults-kill', (host: LabHost) => host.killSwarmd()],
  ['SIGTERM', 'faults-term', (host: LabHost) => host.stopSwarmd()],
])) {
  t.test(`${fault} of the leader during a stream of writes loses no acknowledged write and no container`, async (t) => {
    const before = await allContainers()
    const tasksBefore = await tasks(n1)
    const leader = await cluster.leader()
    const rest = others(leader)
    const [asked = n1] = rest
    const stream = startWriters(rest, prefix)
    await stream.more(20, WAIT_MS)
    await end(leader)
    await stream.more(60, WAIT_MS)
    const longestMs = await stream.stop()
    t.comment(`${fault}: at most ${Math.round(longestMs)} ms between two acknowledged writes`)

    const stored = await storedSecrets(cluster, asked, prefix)
    const lost = [...stream.acknowledged].filter(([name, id]) => stored.get(name) !== id)
    t.strictSame(lost, [], `${stream.acknowledged.size} writes were acknowledged`)
    t.not((await cluster.leader(asked)).name, leader.name)

    await leader.startSwarmd()
    await rejoined(leader, asked)
    t.strictSame(await storedSecrets(cluster, leader, prefix), stored, 'the one that was gone says the same')
    t.strictSame(await allContainers(), before, 'no container was touched')
    t.strictSame(
      wantedTasks(await tasks(asked))
        .map((task) => task.ID)
        .toSorted(),
      wantedTasks(tasksBefore)
        .map((task) => task.ID)
        .toSorted(),
      'no task was moved',
    )
  })
}

for (const [at, damage] of (['was set back to a snapshot', 'has a wrong byte in its log'] as const).entries()) {
  soakTest(`a follower that ${damage} gets a new copy by itself, and touches no container`, async (t) => {
    const before = await allContainers()
    const leader = await cluster.leader()
    const [follower = n1] = others(leader)
    const directory = join(follower.paths.swarmdData, 'swarm')
    const snapshot = join(t.testdir(), 'swarm')
    const setAside = (): number => readdirSync(directory).filter((name) => name.startsWith('damaged-')).length
    const setAsideBefore = setAside()
    const mark = markLogs(lab.hosts)
    await follower.killSwarmd()
    cpSync(directory, snapshot, { recursive: true, filter: (path) => !path.endsWith('/reserve') })
    await follower.startSwarmd()
    const prefix = `faults-damage${at}`
    const stream = startWriters([follower], prefix)
    await stream.more(10, WAIT_MS)
    await stream.stop()
    const stored = await storedSecrets(cluster, follower, prefix)
    await follower.killSwarmd()
    if (damage === 'was set back to a snapshot') {
      rmSync(directory, { recursive: true })
      cpSync(snapshot, directory, { recursive: true })
    } else await damageFile(newestRaftFile(follower, '.log'), 'a wrong byte', undefined)
    await follower.startSwarmd()

    // A new leader has no acknowledgement to miss, so the follower then only catches up.
    const catchesUp = () => damage === 'was set back to a snapshot' && electionsSince(mark, lab.hosts).length > 0
    const isHealed = async () =>
      (setAside() > setAsideBefore || catchesUp()) && (await cluster.swarmState(follower)).ControlAvailable
    await cluster.waitFor('it is a manager again', isHealed, WAIT_MS, leader)
    t.strictSame(await storedSecrets(cluster, follower, prefix), stored)
    t.strictSame(await allContainers(), before, 'no container was touched')
  })
}

soakTest('a follower whose files are all damaged at once goes on with the same containers', async (t) => {
  const leader = await cluster.leader()
  const [follower = n1] = others(leader)
  const node = new DamagedNode(cluster, follower, leader)
  await node.prepare()
  for (const damage of DAMAGES) {
    await node.damage(damage, (name) => !name.endsWith('.copy'))
    await node.check()
    const isManager = async () => (await cluster.swarmState(follower)).ControlAvailable
    t.ok(await cluster.waitFor('it is a manager again', isManager, WAIT_MS, leader), damage)
  }
  await node.remove()
})

soakTest(
  'without a quorum writes and reads fail in limited time, and the return of one manager is enough to recover',
  async (t) => {
    const before = await allContainers()
    const [survivor = n1, ...killed] = lab.hosts
    const stream = startWriters(lab.hosts, 'faults-quorum')
    await stream.more(20, WAIT_MS)
    await Promise.all(killed.map((host) => host.killSwarmd()))
    const goneMs = performance.now()
    const asked = async (args: readonly string[]) => ({
      ...(await cluster.tryDocker(survivor, args, { timeoutMs: REFUSAL_MS })),
      tookMs: performance.now() - goneMs,
    })
    const no = {
      code: 1,
      stderr:
        /The swarm does not have a leader\. It's possible that too few managers are online\. Make sure more than half of the managers are online\./,
    }
    const [write, read] = await Promise.all([
      asked(['config', 'create', 'faults-none', '/etc/hostname']),
      asked(['service', 'ls']),
    ])
    t.comment(`a write was refused after ${seconds(write.tookMs)} s: ${write.stderr.trim()}`)
    t.comment(`a read after ${seconds(read.tookMs)} s: ${read.stderr.trim()}`)
    t.match(write, no, 'a write')
    t.match(read, no, 'a read')
    t.match(await asked(['ps', '-q']), { code: 0 }, 'the machine itself answers')
    t.strictSame(await allContainers(), before, 'containers run on')

    const [first = n2, second = n3] = killed
    const returnMs = performance.now()
    await first.startSwarmd()
    await cluster.waitFor(
      'writes are taken again',
      async () => (await cluster.tryDocker(survivor, ['config', 'create', 'faults-again', '/etc/hostname'])).code === 0,
      WAIT_MS,
      survivor,
    )
    t.comment(`writes were taken again ${seconds(performance.now() - returnMs)} s after one of the two was started`)
    // An isolated leader may have accepted the write already; its answer then says that the result is unknown.
    const found = await cluster.docker(survivor, 'config', 'ls', '-q', '--filter', 'name=faults-none')
    if (!write.stderr.includes('It is unknown whether')) t.equal(found, '', 'refused is refused')
    await second.startSwarmd()
    await rejoined(second, survivor)
    await stream.stop()
    for (const line of whatWasSeen(stream.attempts, goneMs)) t.comment(line)
    for (const host of lab.hosts) {
      const stored = await storedSecrets(cluster, host, 'faults-quorum')
      const lost = [...stream.acknowledged].filter(([name, id]) => stored.get(name) !== id)
      t.strictSame(lost, [], `all ${stream.acknowledged.size} acknowledged writes are on ${host.name}`)
    }
    t.strictSame(await allContainers(), before, 'no container was touched')
  },
)

soakTest('a manager that is demoted keeps its task', async (t) => {
  const before = await taskContainers(n3)
  await cluster.docker(n1, 'node', 'demote', 'n3')
  await cluster.waitFor('n3 is a worker', async () => !(await cluster.swarmState(n3)).ControlAvailable, WAIT_MS, n1)
  await settle(n1)
  t.not(before.length, 0)
  t.strictSame(await taskContainers(n3), before)
})

soakTest(
  'a swarmd that is killed and returns after three seconds keeps its containers, and no task moves',
  async (t) => {
    const before = await allContainers()
    const tasksBefore = wantedTasks(await tasks(n1))
    t.not(before[2]?.length, 0, 'the worker has containers')
    await n3.killSwarmd()
    await delay(3_000)
    await n3.startSwarmd()
    await rejoined(n3, n1)
    t.strictSame(await allContainers(), before)
    t.strictSame(
      wantedTasks(await tasks(n1)).map((task) => task.ID),
      tasksBefore.map((task) => task.ID),
    )
  },
)

for (const [what, end] of [
  ['a restart', () => n3.stopEngine()],
  ['SIGKILL', () => n3.killEngine()],
] as const) {
  soakTest(`${what} of its engine, with which its containers end, causes their replacement`, async (t) => {
    const nodeId = await idOf(n3)
    const [first, second, third = []] = await allContainers()
    await end()
    await n3.startEngine()
    const backMs = performance.now()
    await settle(n1)
    t.comment(`its ${third.length} tasks ran again ${seconds(performance.now() - backMs)} s after the engine answered`)
    const now = (await allContainers()).flat()
    t.strictSame(
      [...(first ?? []), ...(second ?? [])].filter((line) => !now.includes(line)),
      [],
      'no other was touched',
    )
    const states = (await tasks(n1)).map(({ Status }) => Status.State)
    t.notOk(states.includes('complete'), 'a task that the engine has ended is not complete')
    // The scheduler may have placed the replaced tasks on any node.
    await cluster.docker(n1, 'service', 'scale', '-d', `${SERVICE}=${2 * REPLICAS}`)
    const more = await settle(n1, 2 * REPLICAS)
    t.not(more.filter((task) => task.NodeID === nodeId).length, 0, 'it is worked with again')
    await cluster.docker(n1, 'service', 'scale', '-d', `${SERVICE}=${REPLICAS}`)
    await settle(n1)
  })
}
