// The usual way to retire a node, on real engines: drain, `swarm leave`, `node rm`. The service's task stops only when the test lets it, and
// writes its last rows then, so each move lasts as long as the test needs.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { type LabHost, swarmctlLauncher } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(3_600_000)
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)

const PROGRAM = `trap 'until rm /data/go; do sleep 1; done; seq 100 >>/data/rows; exit' TERM
  [ -e /data/rows ] || seq 100 >/data/rows; while :; do sleep 1; done`

const mayStop = (host: LabHost): Promise<string> => shell(host, `touch ${volumeDirectory(host, 'db')}/go`)
const isStopping = (): Promise<unknown> => lab.volume('db', ({ Move }) => Move?.Phase === 'stopping')
const stateOf = async (host: LabHost): Promise<string> => (await cluster.swarmState(host)).LocalNodeState
const isDown = (host: LabHost): Promise<unknown> =>
  lab.until(
    `${host.name} is down`,
    async () => (await lab.swarmctl(`node inspect --format {{.Status.State}} ${host.name}`)) === 'down\n',
  )

async function rowsOn(host: LabHost): Promise<number> {
  await lab.runningOn('db', host)
  return Number(await shell(host, `wc -l <${volumeDirectory(host, 'db')}/rows`))
}

async function join(host: LabHost): Promise<void> {
  const token = (await lab.swarmctl('swarm join-token --quiet worker')).trim()
  await cluster.swarmctl(host, 'swarm', 'join', '--token', token, `${n1.address}:2377`)
}

/**
 * Starts `swarm leave`, and returns when it says that it waits. A leave that begins while there is no leader does not wait, but is refused.
 * @returns a function that waits for the command's end
 */
async function waitingLeave(host: LabHost): Promise<() => Promise<{ code: unknown; stderr: string }>> {
  const argv = [swarmctlLauncher, 'swarm', 'leave']
  const child = spawn(productNode, argv, { env: host.clientEnv('swarmd'), stdio: ['ignore', 'ignore', 'pipe'] })
  const closed = once(child, 'close')
  let stderr = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text))
  await lab.until('the leave waits', async () => stderr.includes('Waiting for volume db') || child.exitCode !== null)
  return async () => ({ code: (await closed)[0], stderr })
}

await lab.swarmctl('node update --availability pause n3')
await lab.swarmctl(
  'service create --quiet --name db --no-resolve-image --label io.swarmctl.pull-policy=never --constraint node.hostname!=n1',
  ...'--stop-grace-period 30m --mount src=db,dst=/data busybox sh -c'.split(' '),
  PROGRAM,
)
await shell(n2, `head -c 60M /dev/urandom >${volumeDirectory(n2, 'db')}/big`)

t.test('a node does not leave with data that is not drained, or that no node can take', async (t) => {
  t.setTimeout(600_000)
  const refused = await cluster.tryDocker(n2, ['swarm', 'leave'])
  t.comment(refused.stderr)
  t.match(refused, { code: 1, stderr: /volume db: its node is not drained.*db would lose all of this data/ })
  t.match(await lab.refusal('node update --availability drain --detach=false n2'), 'no other node can take it')
  t.match(await n2.swarmctl(['swarm', 'leave']), { code: 1, stderr: /no other node can take it/ })
  await mayStop(n2)
  await lab.swarmctl('node update --availability active n2')
  await lab.until('the task has stopped', async () => (await rowsOn(n2)) === 200)
  await lab.swarmctl('node update --availability active n3')
})

t.test('docker’s drain, leave and rm in a row lose no row', async (t) => {
  t.setTimeout(600_000)
  await cluster.docker(n1, 'node', 'update', '--availability', 'drain', 'n2')
  const leaving = cluster.tryDocker(n2, ['swarm', 'leave'])
  await isStopping()
  t.equal(await stateOf(n2), 'active')
  for (const line of ['service ps db', 'why db', 'status']) {
    const namesTask = async (): Promise<boolean> =>
      (await n1.swarmctl(line.split(' '))).stdout.includes('the old task db.1 to stop, so that its volume can move')
    t.ok(await lab.until(`${line} names the task that holds up the move`, namesTask))
  }
  await mayStop(n2)
  t.match(await leaving, { code: 0, stdout: 'Node left the swarm.\n' })
  await isDown(n2)
  t.equal(await cluster.docker(n1, 'node', 'rm', 'n2'), 'n2\n')
  t.equal(await rowsOn(n3), 300)
  t.match(await n2.docker(['volume', 'ls', '--quiet']), { stdout: /^db\.moved-/m })
  await join(n2)
})

t.test('a drain shows its progress, and a leave whose client has gone does not happen', async (t) => {
  t.setTimeout(600_000)
  const draining = lab.swarmctl('node update --availability drain --detach=false n3')
  await isStopping()
  const impatient = `curl -sS --max-time 2 -X POST --unix-socket ${n3.paths.swarmdSocket} http://localhost/swarm/leave`
  t.match(await n3.exec(impatient.split(' ')), { code: 28 })
  await mayStop(n3)
  const progress = await draining
  t.comment(progress)
  t.match(progress, /volume db: moving to node n2[\s\S]*volume db: has left[\s\S]*Node n3 is drained/)
  t.equal(await rowsOn(n2), 400)
  t.equal(await stateOf(n3), 'active')
  await lab.swarmctl('node update --availability active n3')
})

t.test('without a manager, only the node without data leaves', async (t) => {
  t.setTimeout(600_000)
  await n1.stopSwarmd()
  const refused = await n2.swarmctl(['swarm', 'leave'])
  t.comment(refused.stderr)
  t.match(refused, { code: 1, stderr: /volume db: .*no manager/ })
  const left = await n3.swarmctl(['swarm', 'leave'])
  await n1.startSwarmd()
  if (!t.match(left, { code: 0 }, 'its volume has moved away')) return
  await isDown(n3)
  await lab.swarmctl('node rm n3')
  await join(n3)
})

t.test('a manager is told about its data; demoted, it waits through the loss of the leader', async (t) => {
  t.setTimeout(600_000)
  const hasRole = (host: LabHost, isManager: boolean): Promise<unknown> =>
    lab.until(`the role of ${host.name}`, async () => (await cluster.swarmState(host)).ControlAvailable === isManager)
  await lab.swarmctl('node promote n2 n3')
  for (const host of [n2, n3]) await hasRole(host, true)
  t.match(await n2.swarmctl(['swarm', 'leave']), { code: 1, stderr: /as a manager[\s\S]*volume db[\s\S]*node demote/ })
  await lab.swarmctl('node update --role worker --availability drain n2')
  await hasRole(n2, false)
  const left = await waitingLeave(n2)
  await isStopping()
  const leader = await cluster.leader()
  await leader.killSwarmd()
  await leader.startSwarmd()
  await isStopping()
  t.equal(await stateOf(n2), 'active')
  await mayStop(n2)
  const { code, stderr } = await left()
  t.equal(code, 0, 'it has left', { stderr })
  t.equal(await rowsOn(n3), 500)
  await isDown(n2)
  await lab.swarmctl('node rm n2')
  await lab.swarmctl('node demote n3')
  await hasRole(n3, false)
  await join(n2)
})

t.test('node rm keeps a lost node, and the node with its last copy stays, until the copy has taken over', async (t) => {
  t.setTimeout(600_000)
  await lab.swarmctl('volume copy db n2')
  await n3.powerOff()
  await isDown(n3)
  const refusal = await lab.refusal('node rm n3')
  t.comment(refusal)
  t.match(refusal, /its node is down.*lose the writes after[\s\S]*`swarmctl volume move --from-copy n3\/db n2`/)
  t.match(await n2.swarmctl(['swarm', 'leave']), { code: 1, stderr: /node n2 has its best copy/ })
  await lab.swarmctl('volume move --from-copy n3/db n2')
  t.equal(await lab.swarmctl('node rm n3'), 'n3\n')
  t.equal(await rowsOn(n2), 500)
})

t.test('with --force, both commands go on', async (t) => {
  t.setTimeout(600_000)
  await mayStop(n2)
  await cluster.swarmctl(n2, 'swarm', 'leave', '--force')
  await isDown(n2)
  t.match(await lab.refusal('node rm n2'), 'db would lose all of this data')
  t.equal(await lab.swarmctl('node rm --force n2'), 'n2\n')
})
