// A worker behind a firewall that lets it reach only one of three managers, which does not lead. Then a worker and a
// follower whose way to the leader falls silent in the middle of a session.
// A run takes one of the firewall's two verdicts (sampler.ts).

import { readFileSync } from 'node:fs'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { namedLab } from '../e2e/support/named-lab.ts'
import { taskContainers } from '../e2e/support/workload.ts'
import { sampler } from './support/sampler.ts'

const WAIT_MS = 120_000
t.setTimeout(900_000)
const lab = await namedLab(t, 'e2erelay', { managers: 3, workers: 1 })
const cluster = await Cluster.form(lab)
const [n1, n2, n3, n4] = [lab.host('n1'), lab.host('n2'), lab.host('n3'), lab.host('n4')]

/** The manager that has passed on each session of the worker; empty for a direct one. */
const sessions = (worker: LabHost = n4): readonly string[] =>
  readFileSync(worker.paths.swarmdLog, 'utf8')
    .split('\n')
    .filter((line) => line.includes('"session established"'))
    .map((line) => (JSON.parse(line) as { readonly via?: string }).via ?? '')

async function newSession(via: LabHost | undefined, cause: () => Promise<unknown>): Promise<void> {
  const before = sessions().length
  await cause()
  const startMs = performance.now()
  const isThere = async () => sessions().length > before && sessions().at(-1) === (via ? `${via.address}:2377` : '')
  await cluster.waitFor(`a session ${via ? `through ${via.name}` : 'without a relay'}`, isThere, WAIT_MS)
  t.comment(`a session after ${Math.round(performance.now() - startMs)} ms`)
}

async function firewall(verdict: string, closed: readonly LabHost[]): Promise<void> {
  const rule = `ip daddr { ${closed.map(({ address }) => address).join(', ')} } tcp dport 2377 ${verdict}`
  const table = `table ip wall { chain out { type filter hook output priority 0; ${rule}; }; }`
  t.equal((await n4.exec(['nft', table])).code, 0)
}

// The simulator checks how soon the worker returns. Here, a busy machine must not cost it its task.
await cluster.docker(n1, 'swarm', 'update', '--dispatcher-heartbeat', '30s')
const script = ['sh', '-c', 'trap exit TERM; echo hello from n4; sleep 9999 & wait']
const flags = ['--no-resolve-image', '--name', 'walled', '--constraint', 'node.hostname==n4']
await cluster.docker(n1, 'service', 'create', ...flags, 'busybox', ...script)

t.test('the end of a stream arrives over a slow line', async (t) => {
  const tc = (line: string) => n4.exec(['tc', 'qdisc', ...line.split(' ')])
  t.equal((await tc('replace dev eth0 root tbf rate 500kbit burst 16k latency 200ms')).code, 0)
  t.teardown(() => tc('del dev eth0 root'))
  const output = await cluster.swarmctl(n1, 'exec', 'walled', '--', 'head', '-c', '1000000', '/dev/zero')
  t.equal(output.length, 1_000_000)
})

const someOf = sampler(t)
for (const verdict of someOf(['drop', 'reject with tcp reset'])) {
  t.test(`the firewall's verdict is "${verdict}"`, async (t) => {
    t.setTimeout(400_000)
    const first = await cluster.leader()
    const closed = [n1, n2, n3].filter((host) => host !== first)
    const before = await taskContainers(n4)
    const exec = (host: LabHost) => cluster.swarmctl(host, 'exec', 'walled', 'echo', 'inside')
    await firewall(verdict, closed)
    t.equal(await exec(closed[0]!), 'inside\n', 'the leader passes on the stream that a follower wants')

    await newSession(first, () => first.restartSwarmd())
    for (const host of [first, ...closed]) {
      t.match(await cluster.docker(host, 'service', 'logs', 'walled'), 'hello from n4', `logs on ${host.name}`)
      t.equal(await exec(host), 'inside\n', `exec on ${host.name}`)
    }
    await newSession(first, () => n4.restartSwarmd())
    await newSession(first, () => first.restartSwarmd())
    t.strictSame(await taskContainers(n4), before, 'the node has kept its task')

    await cluster.docker(first, 'service', 'update', '--force', 'walled')
    t.notSame(await taskContainers(n4), before, 'and gets a new one')
    await newSession(undefined, () => n4.exec(['nft', 'delete table ip wall']))
  })
}

t.test('a node whose way to the leader falls silent is never down', async (t) => {
  t.setTimeout(800_000)
  const everywhere = ['--no-resolve-image', '--name', 'everywhere', '--mode', 'global']
  await cluster.docker(n1, 'service', 'create', ...everywhere, 'busybox', ...script)
  const leader = await cluster.leader()
  const follower = [n1, n2, n3].find((host) => host !== leader)!
  const downs = (): number => readFileSync(leader.paths.swarmdLog, 'utf8').split('"node is down"').length
  for (const host of [n4, follower]) {
    const before = { containers: await taskContainers(host), downs: downs() }
    const hasSession = (what: string, isRelayed: boolean) =>
      cluster.waitFor(what, async () => (sessions(host).at(-1) !== '') === isRelayed, WAIT_MS)
    for (const [from, to] of [
      [host, leader],
      [leader, host],
    ] as const) {
      await lab.cut(from.name, to.name, { oneWay: true })
      const startMs = performance.now()
      await hasSession('a follower relays', true)
      t.comment(`${from.name} to ${to.name}: a session after ${Math.round(performance.now() - startMs)} ms`)
      t.equal(await cluster.swarmctl(leader, 'exec', 'walled', 'echo', 'inside'), 'inside\n')
      await lab.heal()
      await hasSession('the session is direct again', false)
    }
    t.strictSame({ containers: await taskContainers(host), downs: downs() }, before, `${host.name} has lost nothing`)
  }
})
