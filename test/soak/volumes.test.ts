// A real PostgreSQL under a stream of transactions, through updates, drains, moves and faults in random order. Only the loss of its node may
// lose acknowledged transactions, and only those after the time of the copy. The engine of n3 has XFS, so its copies use reflinks. SEED
// and ROUNDS are environment variables.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { useXfs, VolumeLab } from '../e2e/support/volume-lab.ts'
import { ownCluster } from './support/own-lab.ts'

const seed = Number(process.env.SEED ?? 1)
const rounds = Number(process.env.ROUNDS ?? 3)
const random = new SeededRandom(seed)
const cluster = await ownCluster(t)
t.setTimeout(3_600_000)
t.comment(`SEED=${seed} ROUNDS=${rounds}`)
const { hosts } = cluster.lab
const lab = new VolumeLab(cluster)
const xfsHost = cluster.lab.host('n3')
await useXfs(xfsHost)
await cluster.lab.loadImages('voting-app')

const labels = ['copies=1', 'copy-every=10s', 'copy-hook=psql -U postgres -c CHECKPOINT'].map(
  (label) => `volume-label=io.swarmctl.${label}`,
)
const quick = '--no-resolve-image --label io.swarmctl.pull-policy=never --restart-delay 1s --update-monitor 1s'
await lab.swarmctl(
  `service create --quiet --name db ${quick} --constraint node.hostname==n3 -p 5432:5432 -e POSTGRES_HOST_AUTH_METHOD=trust`,
  '--env=POSTGRES_INITDB_ARGS=--data-checksums --waldir=/var/run/postgresql/wal',
  `--mount=src=data,dst=/var/lib/postgresql/data,${labels.join(',')}`,
  // The log has its own volume, so a copy is valid only if both are from one moment.
  '--mount=src=wal,dst=/var/run/postgresql/wal',
  '--health-cmd=pg_isready -h 127.0.0.1',
  '--health-interval=3s',
  '--health-start-period=5m',
  'postgres:15-alpine',
)
await lab.swarmctl('service update --detach --constraint-rm node.hostname==n3 db')
const sql = (text: string): Promise<string> => lab.swarmctl('exec db.1 -- psql -U postgres -Atc', text)
await sql('create extension amcheck; create table rows (id int primary key, filler text)')

/** the time of each acknowledged row */
const acknowledged = new Map<number, number>()
const program = [
  process.execPath,
  `${import.meta.dirname}/support/transactions-program.js`,
  ...hosts.map(({ address }) => address),
]
const [command = '', ...args] = cluster.lab.clientArgv(program)
const writer = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
createInterface({ input: writer.stdout }).on('line', (line) =>
  acknowledged.set(...(line.split(' ').map(Number) as [number, number])),
)

async function boot(host: LabHost): Promise<void> {
  if (host === xfsHost) await useXfs(host)
  else await host.boot()
}

async function moved(from: LabHost): Promise<void> {
  await lab.volume('data', ({ Node }) => Node !== from.name)
}

/** Begins a move, and waits until it has reached a random point. */
async function halfMove(to: LabHost): Promise<void> {
  await lab.swarmctl(`volume move --detach data ${to.name}`)
  await delay(random.below(4_000))
}

/** `other` is a host that has neither the database nor the manager that the test asks. */
const EVENTS: Readonly<Record<string, (home: LabHost, other: LabHost) => Promise<unknown>>> = {
  'loss of the node': async (home) => {
    await lab.swarmctl('swarm update --label-add io.swarmctl.volumes.wait=1s')
    await home.powerOff()
    await moved(home)
    await lab.swarmctl('swarm update --label-rm io.swarmctl.volumes.wait')
    await boot(home)
  },
  update: () => lab.swarmctl('service update --quiet --force db'),
  'restart of the engine': (home) => home.restartEngine(),
  move: (_home, other) => lab.swarmctl(`volume move data ${other.name}`),
  drain: async (home) => {
    await lab.swarmctl(`node update --availability drain ${home.name}`)
    await moved(home)
    await lab.swarmctl(`node update --availability active ${home.name}`)
  },
  rebalance: async (home) => {
    await lab.swarmctl(
      `service create --quiet --name crowd ${quick} --replicas 2 --constraint node.hostname==${home.name} busybox`,
    )
    await lab.swarmctl('service rebalance --volumes db')
    await moved(home)
    await cluster.reset('crowd', lab.manager)
  },
  'move whose source loses power': async (home, other) => {
    await halfMove(other)
    await home.powerOff()
    await boot(home)
  },
  'move whose target loses power': async (_home, other) => {
    await halfMove(other)
    await other.powerOff()
    await boot(other)
  },
  'move whose leader is killed': async (_home, other) => {
    const leader = await cluster.leader(lab.manager)
    await halfMove(other)
    await leader.killSwarmd()
    await leader.startSwarmd()
  },
  'move whose link is cut': async (_home, other) => {
    await halfMove(other)
    await cluster.lab.cut(other.name)
    await delay(8_000)
    await cluster.lab.heal()
  },
}

/** Waits until all nodes are back, the database takes writes, and a new copy exists. Returns the database's host. */
async function settled(): Promise<LabHost> {
  await lab.until(
    'all nodes are ready',
    async () => (await lab.swarmctl('node ls --format {{.Status}}')) === 'Ready\n'.repeat(3),
  )
  const sinceMs = Date.now()
  const { Node } = await lab.volume(
    'data',
    ({ Move, Copies }) => !Move && Copies.some(({ TakenAt }) => Date.parse(TakenAt) > sinceMs),
  )
  await lab.runningOn('db', cluster.lab.host(Node))
  const { size } = acknowledged
  await lab.until('the database takes writes', async () => acknowledged.size > size + 20)
  return cluster.lab.host(Node)
}

t.test('no acknowledged transaction is lost, except those that a copy is known to lack', async (t) => {
  t.setTimeout(3_600_000)
  t.teardown(() => void writer.stdin.end())
  t.match(await lab.swarmctl('volume check'), /n3 +ok +\S+ +reflink/)
  let home = await settled()
  const deck: string[] = []
  for (let round = 1; round <= rounds; round++) {
    if (deck.length === 0) deck.push(...Object.keys(EVENTS))
    const [name = ''] = deck.splice(round === 1 ? 0 : random.below(deck.length), 1)
    const others = hosts.filter((host) => host !== home)
    lab.manager = others.splice(random.below(2), 1)[0]!
    const startMs = Date.now()
    await EVENTS[name]!(home, others[0]!)
    home = await settled()
    const promised = [...acknowledged]
    const stored = new Set(
      (await lab.until('the rows are read', () => sql('select id from rows'))).split('\n').map(Number),
    )
    const lost = promised.filter(([id]) => !stored.has(id))
    const { Recovery, Copies } = await lab.volume('data')
    const [fromMs, toMs] = [Date.parse(Recovery?.TakenAt ?? ''), Date.parse(Recovery?.LostAt ?? '')]
    const isExcused = (atMs: number): boolean => name === 'loss of the node' && atMs >= fromMs && atMs <= toMs
    t.same(
      lost.filter(([, atMs]) => !isExcused(atMs)),
      [],
      `${round}: ${name}`,
    )
    for (const [id] of lost) acknowledged.delete(id)
    const check = async (): Promise<{ code: number; stdout: string } | false> => {
      const result = await lab.manager.swarmctl(
        'exec db.1 -- pg_amcheck -U postgres --heapallindexed postgres'.split(' '),
      )
      return !/paused/.test(result.stderr + result.stdout) && result
    }
    t.hasStrict(
      await lab.until('pg_amcheck runs between two copies', check),
      { code: 0, stdout: '' },
      'pg_amcheck is clean',
    )
    const times = [startMs, ...promised.map(([, atMs]) => atMs).filter((atMs) => atMs > startMs)]
    const gapMs = Math.max(...times.map((atMs, at) => atMs - (times[at - 1] ?? atMs)))
    t.comment(
      `on ${home.name}: ${lost.length} of ${promised.length} rows lost, ${gapMs} ms without a write, pause ${Copies[0]?.PauseMs} ms`,
    )
  }
})
