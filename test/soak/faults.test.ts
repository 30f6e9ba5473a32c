// Faults one after another, chosen by a seed, on real processes during a stream of writes. After each one, the cluster
// has to recover with all acknowledged writes. SEED and ROUNDS are environment variables.

import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { freshCluster } from '../e2e/support/fresh-cluster.ts'
import { settled } from '../e2e/support/workload.ts'
import { startWriters, storedSecrets } from '../e2e/support/writers.ts'

const WAIT_MS = 300_000
const SERVICE = 'soak'
const REPLICAS = 6
const WRITE_PAUSE_MS = 50
const seed = Number(process.env.SEED ?? 4)
const rounds = Number(process.env.ROUNDS ?? 4)
const random = new SeededRandom(seed)
const cluster = await freshCluster(t)
t.setTimeout(3_600_000)
const { lab } = cluster
t.comment(`SEED=${seed} ROUNDS=${rounds}`)

interface Fault {
  readonly name: string
  readonly begin: (host: LabHost) => Promise<void>
  readonly end: (host: LabHost) => Promise<void>
  /** maximum time between the fault and its end */
  readonly holdMs: number
}

async function oneWay(host: LabHost, cut: (other: LabHost) => Promise<void>): Promise<void> {
  for (const other of lab.hosts) if (other !== host) await cut(other)
}

/** After each of these, the other two managers have a quorum. */
const faults: readonly Fault[] = [
  { name: 'SIGKILL of swarmd', begin: (host) => host.killSwarmd(), end: (host) => host.startSwarmd(), holdMs: 4_000 },
  { name: 'SIGTERM of swarmd', begin: (host) => host.stopSwarmd(), end: (host) => host.startSwarmd(), holdMs: 4_000 },
  {
    name: 'SIGSTOP of swarmd',
    begin: async (host) => host.pause('swarmd'),
    end: async (host) => host.resume('swarmd'),
    holdMs: 12_000,
  },
  {
    name: 'SIGKILL of the engine',
    begin: (host) => host.killEngine(),
    end: (host) => host.startEngine(),
    holdMs: 4_000,
  },
  { name: 'a cut cable', begin: (host) => lab.cut(host.name), end: (host) => lab.heal(host.name), holdMs: 15_000 },
  {
    name: 'nothing that it sends arrives',
    begin: (host) => oneWay(host, (other) => lab.cut(host.name, other.name, { oneWay: true })),
    end: () => lab.heal(),
    holdMs: 15_000,
  },
  {
    name: 'nothing that it is sent arrives',
    begin: (host) => oneWay(host, (other) => lab.cut(other.name, host.name, { oneWay: true })),
    end: () => lab.heal(),
    holdMs: 15_000,
  },
  { name: 'a power loss', begin: (host) => host.powerOff(), end: (host) => host.boot(), holdMs: 12_000 },
]
const pick = <T>(list: readonly T[]): T => {
  const picked = list[random.below(list.length)]
  if (picked === undefined) throw new Error('there is nothing to choose from')
  return picked
}
const create = ['service', 'create', '-d', '--no-resolve-image', '--restart-delay', '100ms']
await cluster.docker(cluster.manager(), ...create, '--name', SERVICE, '--replicas', String(REPLICAS), 'busybox')
await settled(cluster, cluster.manager(), SERVICE, REPLICAS, WAIT_MS)

for (let round = 1; round <= rounds; round++) {
  const { name, begin, end, holdMs } = pick(faults)
  const host = pick(lab.hosts)
  const heldMs = random.below(holdMs)
  await t.test(`${round}: ${name} on ${host.name}`, async (t) => {
    const prefix = `soak-${round}`
    const wasLeader = (await cluster.leader()) === host
    const writers = startWriters(
      lab.hosts.filter((other) => other !== host),
      prefix,
      2,
      WRITE_PAUSE_MS,
    )
    await writers.more(20, WAIT_MS)
    await begin(host)
    await delay(heldMs)
    await end(host)
    await writers.more(20, WAIT_MS)
    const longestMs = await writers.stop()
    await settled(cluster, host, SERVICE, REPLICAS, WAIT_MS)
    for (const asked of lab.hosts) {
      const stored = await storedSecrets(cluster, asked, prefix)
      const lost = [...writers.acknowledged].filter(([secret, id]) => stored.get(secret) !== id)
      t.strictSame(lost, [], `all ${writers.acknowledged.size} writes are on ${asked.name}`)
    }
    const role = wasLeader ? 'leader' : 'follower'
    t.comment(`on a ${role}: ${writers.acknowledged.size} writes, never ${Math.round(longestMs)} ms without one`)
    for (const id of writers.acknowledged.values()) await cluster.api(host, 'DELETE', `/secrets/${id}`)
  })
}
