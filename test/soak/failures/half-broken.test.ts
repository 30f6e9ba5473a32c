// Machines whose engine stops, is killed or hangs, and clones of a worker and of a manager, on real processes.

import { cpSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { run } from '../../../lab/run.ts'
import type { StatusJson } from '../../../src/api/observe/problems.ts'
import type { NodeJson, TaskJson } from '../../../src/api/responses/docker-json.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

const WAIT_MS = 120_000
const LONG = { timeout: 600_000 }

t.setTimeout(1_800_000)
const lab = await namedLab(t, 'e2ehalf', { managers: 1, workers: 2, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const [n1, n2, spare] = lab.hosts as [LabHost, LabHost, LabHost]

const swarmctl = (line: string, ...more: readonly string[]): Promise<string> =>
  cluster.swarmctl(n1, ...line.split(' '), ...more)
const until = (what: string, fact: () => Promise<unknown>): Promise<unknown> => waitFor(what, fact, WAIT_MS)
const listed = async (): Promise<string> =>
  (await cluster.api<StatusJson>(n1, 'GET', '/swarmd/status')).Problems.map(({ Summary }) => Summary).join('; ')
const isListed = (what: RegExp): Promise<unknown> => until(`${what} is listed`, async () => what.test(await listed()))
const running = async (): Promise<readonly TaskJson[]> =>
  (await cluster.api<TaskJson[]>(n1, 'GET', '/tasks')).filter(({ Status }) => Status.State === 'running')
const ids = async (): Promise<readonly string[]> => (await running()).map(({ ID }) => ID).sort()
const nodeOfN2 = (): Promise<NodeJson> => cluster.api(n1, 'GET', '/nodes/n2')
const n2Id = (await cluster.swarmState(n2)).NodeID
const onN2 = async (): Promise<readonly TaskJson[]> => (await running()).filter(({ NodeID }) => NodeID === n2Id)

async function lostOfSix({ address }: LabHost): Promise<number> {
  const script = `for i in 1 2 3 4 5 6; do curl -fs -m 5 -o /dev/null http://${address}:8081/etc/hostname || echo; done`
  return (await run(lab.clientArgv(['sh', '-c', script]))).stdout.length
}

/** Two replicas on each node. As the first process, httpd ignores SIGTERM. */
async function deployAnew(): Promise<void> {
  await n1.swarmctl(['service', 'rm', 'web'])
  await until('the list is empty', async () => (await listed()) === '' && (await running()).length === 0)
  await swarmctl('service create --no-resolve-image --name web --replicas 4 -p 8081:80 busybox httpd -f -h /')
  await until('all replicas answer', async () => (await lostOfSix(n1)) === 0)
}

async function bootClone(of: LabHost): Promise<void> {
  await spare.stopSwarmd()
  const swarm = join(spare.paths.swarmdData, 'swarm')
  rmSync(swarm, { recursive: true, force: true })
  of.pause('swarmd')
  cpSync(join(of.paths.swarmdData, 'swarm'), swarm, { recursive: true, filter: (path) => !path.includes('reserve') })
  of.resume('swarmd')
  await spare.startSwarmd()
}

await cluster.swarmctl(spare, 'swarm', 'leave')
await swarmctl('node rm --force n3')

t.test('the tasks of a stopped engine are replaced, and its node is down until the engine returns', LONG, async (t) => {
  await deployAnew()
  await n2.stopEngine()
  await isListed(/node n2 has a Docker Engine that does not answer, so it is down/)
  t.match(readFileSync(n2.paths.swarmdLog, 'utf8'), /"isShuttingDown":true/, 'the stop signals were noticed')
  await until('all replicas run on n1', async () => (await running()).length === 4 && (await onN2()).length === 0)
  await until('both nodes lead to them', async () => (await lostOfSix(n1)) + (await lostOfSix(n2)) === 0)
  await n2.startEngine()
  await until('the list is empty', async () => (await listed()) === '')
  t.match(await nodeOfN2(), { Status: { State: 'ready' } })
})

for (const [what, begin, end] of [
  ['frozen', async () => n2.pause('engine'), async () => n2.resume('engine')],
  ['killed', () => n2.killEngine(), () => n2.startEngine()],
] as const) {
  t.test(`the containers of a ${what} engine keep serving, and one that ends is replaced`, LONG, async (t) => {
    await deployAnew()
    const before = await ids()
    await begin()
    await isListed(/node n2 has a Docker Engine that does not answer, so it can neither/)
    t.same([await ids(), await lostOfSix(n1)], [before, 0])
    const [ended, kept] = await onN2()
    const { Status } = await cluster.api<{ Status: { ContainerStatus: { PID: number } } }>(
      n1,
      'GET',
      `/tasks/${ended?.ID}`,
    )
    await n2.exec(['sh', '-c', `kill -9 ${Status.ContainerStatus.PID}`])
    const isReplaced = async () => (await ids()).length === 4 && !(await ids()).includes(ended?.ID ?? '')
    await until('the task is replaced', isReplaced)
    t.same(
      (await onN2()).map(({ ID }) => ID),
      [kept?.ID],
    )
    await end()
  })
}

for (const first of [n2, n1]) {
  t.test(`the clone of a ${first.role} is refused and named, and can leave`, LONG, async (t) => {
    if (first === n2) await deployAnew()
    const before = await ids()
    await bootClone(first)
    await isListed(new RegExp(`a clone of node ${first.name} runs at ${spare.address}`))
    const info = ['info', '--format', '{{.Swarm.LocalNodeState}} {{.Swarm.Error}}']
    const says = async (): Promise<string> => (await spare.docker(info, { to: 'swarmd' })).stdout
    await until('the clone says what it is', async () => (await says()).startsWith('error this machine is a clone'))
    t.match(readFileSync(spare.paths.swarmdLog, 'utf8'), /this machine is a clone/)
    await first.restartSwarmd()
    await cluster.swarmctl(spare, 'swarm', 'leave', '--force')
    await until('the list is empty', async () => (await listed()) === '')
    t.same([await ids(), (await spare.docker(['ps', '-aq'])).stdout, await lostOfSix(n1)], [before, '', 0])
  })
}
