// Machines that shut down in order, under load and without a drain; engines that restart; a manager that stands still. It prints how long
// replicas were missing. LIVE_RESTORE=1 runs the engines with live-restore, SWARMD=PATH another build, and ONLY=WORD some of the tests.
// A run takes one of three pauses before a worker's engine stops (sampler.ts).

import { setTimeout as delay } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { namedLab } from '../e2e/support/named-lab.ts'
import { ask, startLoad } from '../e2e/support/outside.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { running, type TaskJson, taskContainers, tasksOf, wantedTasks } from '../e2e/support/workload.ts'
import { sampler } from './support/sampler.ts'

const WAIT_MS = 180_000
const PORT = 8080
const REPLICAS = 3
/** Longer than a node may be silent. */
const AWAY_MS = 12_000

const { LIVE_RESTORE, SWARMD, ONLY = '' } = process.env
const liveRestore = LIVE_RESTORE === '1'
t.setTimeout(1_800_000)
const lab = await namedLab(t, 'e2eshutdown', {
  managers: 1,
  workers: 2,
  liveRestore,
  swarmd: SWARMD ? { program: SWARMD } : {},
})
const cluster = await Cluster.form(lab)
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]

interface NodeJson {
  readonly ID: string
  readonly Status: { readonly State: string }
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string }
}
const node = (host: LabHost, asked = n1): Promise<NodeJson> => cluster.api(asked, 'GET', `/nodes/${host.name}`)
const create = (service: string, ...rest: readonly string[]) =>
  cluster.docker(n1, 'service', 'create', '-d', '--no-resolve-image', '--name', service, ...rest)
const states = async (service: string): Promise<readonly string[]> =>
  (await tasksOf(cluster, n1, service)).map(({ Status }) => Status.State).sort()
const signalNet = (host: LabHost) => host.exec(['pkill', '-TERM', '-f', 'swarmd-net.mjs'])

function test(title: string, run: (t: Test) => Promise<void>): void {
  if (title.includes(ONLY)) t.test(title, { timeout: 600_000 }, run)
}

/** Runs `fault` while clients ask the other hosts for a service with one replica on each host. */
async function underLoad(
  t: Test,
  victim: LabHost,
  fault: (tasks: readonly TaskJson[]) => Promise<void>,
): Promise<void> {
  await create('web', '--replicas', String(REPLICAS), '--publish', `${PORT}:8080`, 'hello:1')
  const tasks = await running(cluster, n1, 'web', REPLICAS, WAIT_MS)
  t.equal(new Set(tasks.map(({ NodeID }) => NodeID)).size, REPLICAS)
  const others = lab.hosts.filter((host) => host !== victim)
  for (const { address } of others) {
    const seen = new Set<string>()
    await waitFor(
      'all answer',
      async () => seen.add((await ask(lab, address, PORT)).hostname).size === REPLICAS,
      WAIT_MS,
    )
  }
  await delay(1_000)
  const load = startLoad(
    lab,
    25,
    others.map(({ address }) => `http://${address}:${PORT}/`),
  )
  await delay(1_000)
  await fault(tasks)
  await delay(1_000)
  const { sent, failed, failures, slowestMs } = await load.stop()
  t.comment(`${failed} of ${sent} requests lost, slowest ${slowestMs} ms`)
  t.strictSame(failures.slice(0, 3), [])
  await victim.boot()
  for (const host of lab.hosts) await waitFor('ready', async () => (await node(host)).Status.State === 'ready', WAIT_MS)
  await cluster.docker(n1, 'service', 'rm', 'web')
  await waitFor(
    'no container',
    async () => (await Promise.all(lab.hosts.map(taskContainers))).flat().length === 0,
    WAIT_MS,
  )
}

/** Prints how long it takes from now until all replicas run on other nodes. */
async function replaced(t: Test, since: string, nodeId: string, asked: LabHost): Promise<void> {
  const startMs = performance.now()
  const elsewhere = ({ NodeID, Status }: TaskJson): boolean => NodeID !== nodeId && Status.State === 'running'
  const areBack = async () => wantedTasks(await tasksOf(cluster, asked, 'web')).filter(elsewhere).length === REPLICAS
  await waitFor('the replicas are back', areBack, WAIT_MS)
  t.comment(`replicas back ${((performance.now() - startMs) / 1000).toFixed(1)} s after ${since}`)
}

async function shutDown(t: Test, host: LabHost, asked: LabHost, pauseMs: number | 'at once'): Promise<void> {
  const { ID } = await node(host, asked)
  const stopping = (async () => {
    const stopped = host.stopSwarmd()
    // Requests in the first moment after the signal can only be saved if the engine's signal comes after it.
    await (pauseMs === 'at once' ? delay(500) : stopped.then(() => delay(pauseMs)))
    await Promise.all([stopped, host.stopEngine()])
    await signalNet(host)
    await delay(500)
    await host.powerOff()
  })()
  await Promise.all([stopping, replaced(t, 'the signal to swarmd', ID, asked)])
  t.match(await node(host, asked), { Status: { State: 'down', Message: 'node has shut down' } })
}

const someOf = sampler(t)
for (const pauseMs of someOf([0, 3_000, 'at once'] as const))
  test(`a worker that shuts down loses no request (pause before its engine stops: ${pauseMs})`, (t) =>
    underLoad(t, n3, () => shutDown(t, n3, n1, pauseMs)))

test('a worker that is lost after its swarmd has stopped loses no request', (t) =>
  underLoad(t, n3, async () => {
    const { ID } = await node(n3)
    await n3.stopSwarmd()
    await delay(3_000)
    await Promise.all([n3.powerOff(), replaced(t, 'the loss of power', ID, n1)])
  }))

test('a restart of swarmd, and of swarmd-net meanwhile, touches no container', (t) =>
  underLoad(t, n3, async (tasks) => {
    const before = await taskContainers(n3)
    await n3.stopSwarmd()
    await delay(AWAY_MS)
    await signalNet(n3)
    await delay(AWAY_MS)
    await n3.startSwarmd()
    const hostname = before[0]?.slice(0, 12)
    await waitFor('its task answers', async () => (await ask(lab, n1.address, PORT)).hostname === hostname, WAIT_MS)
    t.same(await taskContainers(n3), before)
    t.equal((await tasksOf(cluster, n1, 'web')).length, tasks.length)
  }))

test('a stall of the only manager replaces no task', (t) =>
  underLoad(t, n1, async (tasks) => {
    n1.pause('swarmd')
    await delay(7_000)
    n1.resume('swarmd')
    await delay(AWAY_MS)
    t.equal((await tasksOf(cluster, n1, 'web')).length, tasks.length)
  }))

test('the successor of a task that writes starts only when that task has ended', async (t) => {
  await cluster.docker(n1, 'node', 'update', '--availability', 'pause', 'n2')
  const slow = ['busybox', 'sh', '-c', 'trap "sleep 6; exit 0" TERM; while :; do sleep 0.1; done']
  const data = ['--mount', 'type=bind,src=/tmp,dst=/data', '--label', 'io.swarmctl.binds=anywhere']
  await create('writer', '--constraint', 'node.role==worker', ...data, ...slow)
  const tasks = await running(cluster, n1, 'writer', 1, WAIT_MS)
  await cluster.docker(n1, 'node', 'update', '--availability', 'active', 'n2')
  await n3.stopSwarmd()
  await n3.stopEngine()
  await signalNet(n3)
  const [next] = await running(cluster, n1, 'writer', 1, WAIT_MS, tasks)
  if (liveRestore) await n3.powerOff()
  await n3.boot()
  const time = async (host: LabHost, field: string, task: TaskJson | undefined): Promise<number> => {
    const id = task?.Status.ContainerStatus?.ContainerID ?? ''
    return Date.parse((await host.docker(['inspect', '-f', `{{.State.${field}}}`, id])).stdout.trim())
  }
  // With live-restore, the container runs until the power goes, which the lab does later than a machine.
  if (!liveRestore) t.ok((await time(n2, 'StartedAt', next)) > (await time(n3, 'FinishedAt', tasks[0])))
  await cluster.docker(n1, 'service', 'rm', 'writer')
  await waitFor('ready', async () => (await node(n3)).Status.State === 'ready', WAIT_MS)
})

const RESTARTS: Readonly<Record<string, (finish: () => Promise<void>) => Promise<void>>> = {
  'a restart of the engine': async (finish) => {
    await finish()
    await n1.restartEngine()
  },
  'a reboot of the only manager': async (finish) => {
    await n1.stopSwarmd()
    await finish()
    await n1.stopEngine()
    await n1.powerOff()
    await n1.boot()
  },
}

for (const [what, restart] of Object.entries(RESTARTS))
  test(`after ${what}, only tasks that have exited with 0 by themselves are complete`, async (t) => {
    const policy = ['--constraint', 'node.hostname==n1', '--restart-condition', 'on-failure', '--restart-delay', '1s']
    const program = ['busybox', 'sh', '-c', 'trap "exit 0" TERM; until test -e /done; do sleep 0.1; done']
    await create('service', ...policy, ...program)
    await create('job', '--mode', 'replicated-job', ...policy, ...program)
    await create('finite', ...policy, ...program)
    for (const service of ['service', 'job', 'finite'])
      await waitFor(`${service} runs`, async () => (await states(service)).includes('running'), WAIT_MS)
    const id = (await tasksOf(cluster, n1, 'finite'))[0]?.Status.ContainerStatus?.ContainerID ?? ''
    await restart(async () => {
      await n1.docker(['exec', id, 'touch', '/done'])
      await n1.docker(['wait', id])
      await delay(1_000)
    })
    const survives = liveRestore && what.includes('engine')
    for (const service of ['service', 'job']) {
      const wanted = survives ? 'running' : 'failed,running'
      const isOver = (now: readonly string[]) => now.join() === wanted || now.includes('complete')
      await waitFor(`${service} runs again`, async () => isOver(await states(service)), WAIT_MS)
      t.equal((await states(service)).join(), wanted, service)
    }
    await waitFor('the end is reported', async () => (await states('finite')).join() !== 'running', WAIT_MS)
    t.same(await states('finite'), ['complete'])
    await cluster.docker(n1, 'service', 'rm', 'service', 'job', 'finite')
  })

test('a leader that shuts down loses no request', async (t) => {
  await cluster.docker(n1, 'node', 'promote', 'n2', 'n3')
  for (const host of [n2, n3])
    await waitFor('a manager', async () => (await node(host)).ManagerStatus?.Reachability === 'reachable', WAIT_MS)
  t.ok((await node(n1)).ManagerStatus?.Leader)
  await underLoad(t, n1, () => shutDown(t, n1, n2, 0))
})
