/** Measures how many secrets of 256 bytes three managers store in a second, beside puts of that size on three etcd. */
import { randomBytes } from 'node:crypto'
import type { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { cpuMs } from '../support/usage.ts'
import { Etcd, putRequest } from './etcd.ts'
import { load } from './load.ts'
import type { LoadPlan } from './load-generator.ts'

const ETCD = 'etcd'
const VALUE_BYTES = 256
const LOADS = [
  { clients: 1, writes: 1000 },
  { clients: 32, writes: 5000 },
  { clients: 256, writes: 10_000 },
] as const

interface Side {
  readonly title: string
  readonly pids: readonly number[]
  readonly plan: (names: readonly string[]) => Promise<Omit<LoadPlan, 'clients'>>
  readonly cleanUp?: (names: readonly string[]) => Promise<unknown>
}

function ourSide(cluster: BenchCluster): Side {
  const socket = async (): Promise<string> => cluster.socket(await cluster.leader())
  return {
    title: cluster.title,
    pids: cluster.lab.managers.map((host) => cluster.pid(host)),
    plan: async (names) => ({
      socketPath: await socket(),
      requests: names.map((Name) => {
        const body = { Name, Data: randomBytes(VALUE_BYTES).toString('base64') }
        return { method: 'POST', path: '/secrets/create', body }
      }),
    }),
    cleanUp: async (names) => {
      const requests = names.map((name) => ({ method: 'DELETE', path: `/secrets/${name}` }))
      return load({ socketPath: await socket(), clients: 64, requests })
    },
  }
}

/** etcd needs no clean-up: the next round overwrites the same keys. */
function etcdSide(etcd: Etcd): Side {
  return {
    title: ETCD,
    pids: etcd.pids,
    plan: async (names) => ({
      socketPath: await etcd.leaderSocket(),
      grpc: true,
      requests: names.map((name) => putRequest(name, randomBytes(VALUE_BYTES))),
    }),
  }
}

async function write(side: Side, clients: number, count: number): Promise<{ perSecond: number; cpuMs: number }> {
  const names = Array.from({ length: count }, (_, at) => `secret-${at}`)
  const plan = await side.plan(names)
  const beforeMs = cpuMs(side.pids)
  const { elapsedMs } = await load({ ...plan, clients })
  const written = { perSecond: (1000 * count) / elapsedMs, cpuMs: (cpuMs(side.pids) - beforeMs) / count }
  await side.cleanUp?.(names)
  return written
}

async function compare(bench: Bench, sides: readonly Side[]): Promise<readonly Figure[]> {
  const part = bench.quick ? 0.2 : 1
  // warms up the daemons, because in practice they run for a long time
  for (const side of sides) await write(side, 8, 5000 * part)
  for (const side of sides) await write(side, 1, 2000 * part)
  const loads = LOADS.map((each) => ({ ...each, perSecond: new Values(), cpu: new Values() }))
  for (const round of rounds(bench)) {
    for (const { clients, writes, perSecond, cpu } of loads) {
      for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
        const written = await write(side, clients, writes * part)
        perSecond.add(side.title, written.perSecond)
        cpu.add(side.title, written.cpuMs)
        bench.say(
          `${side.title}, ${clients} clients: ${written.perSecond.toFixed(0)}/s, ${written.cpuMs.toFixed(2)} CPU-ms each`,
        )
      }
    }
  }
  return loads.flatMap(({ clients, perSecond, cpu }) => {
    const who = `${clients} client${clients > 1 ? 's' : ''}`
    const rate = { name: `secrets written, ${who}`, unit: '/s', better: 'higher' } as const
    return [
      perSecond.figure(bench, rate, ETCD),
      cpu.figure(bench, { name: `CPU of all managers a secret, ${who}`, unit: 'ms', better: 'lower' }, ETCD),
    ]
  })
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const etcd = new Etcd(bench.ours.lab.managers)
  try {
    return await compare(bench, [ourSide(bench.ours), etcdSide(etcd)])
  } finally {
    await etcd.close()
  }
}

export const secrets: Measure = { name: 'secrets', minutes: 1.5, run }
