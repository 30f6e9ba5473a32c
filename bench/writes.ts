/**
 * Measures how many services a second the API creates, and how much processor time that takes. The services have no
 * replicas, so that only the writes count.
 */
import type { BenchCluster } from './bench-cluster.ts'
import { load } from './load.ts'
import { type Bench, type Figure, type Measure, rounds, sampleOf, sides, Values } from './measure.ts'
import { removeServices, serviceSpec } from './services.ts'

const CLIENTS = [1, 8, 32] as const
const WARM_UP = [8, 1, 1, 32] as const
const TARGETS: Readonly<Record<number, number>> = { 1: 2.5, 8: 7, 32: 10 }
const TARGET_AGAINST_BUILD = 0.9

interface Written {
  readonly perSecond: number
  readonly cpuMsPerWrite: number
}

async function write(cluster: BenchCluster, clients: number, count: number): Promise<Written> {
  const socketPath = cluster.socket(await cluster.leader())
  const requests = Array.from({ length: count }, (_, index) => ({
    method: 'POST',
    path: '/services/create',
    body: serviceSpec(`w${String(index).padStart(6, '0')}`, { replicas: 0 }),
  }))
  const cpuMs = cluster.cpuMs()
  const { elapsedMs } = await load({ socketPath, clients, requests })
  const written = { perSecond: count / (elapsedMs / 1000), cpuMsPerWrite: (cluster.cpuMs() - cpuMs) / count }
  await removeServices(cluster)
  return written
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const count = bench.quick ? 500 : 1000
  // Warms up the daemons, because in practice they run for a long time. V8 optimises the code for an entry only after
  // thousands of entries, so a single client writes too.
  for (const clients of bench.quick ? [8] : WARM_UP) {
    for (const cluster of sides(bench, 0)) await write(cluster, clients, count)
  }
  const loads = CLIENTS.map((clients) => ({ clients, perSecond: new Values(), cpu: new Values() }))
  const term = bench.ours.raftTerm()
  // Each round measures all numbers of clients. So they are affected equally if the time runs out or the machine gets
  // slower.
  for (const round of rounds(bench)) {
    for (const { clients, perSecond, cpu } of loads) {
      for (const cluster of sides(bench, round)) {
        const written = await write(cluster, clients, count)
        perSecond.add(cluster.title, written.perSecond)
        cpu.add(cluster.title, written.cpuMsPerWrite)
        bench.say(
          `${cluster.title}, ${clients} clients: ${written.perSecond.toFixed(0)} services/s, ` +
            `${written.cpuMsPerWrite.toFixed(2)} CPU-ms each`,
        )
      }
    }
  }
  const elections: Figure = {
    ...{ name: 'elections while writes were measured', unit: '', better: 'lower' },
    ...{ ours: sampleOf([bench.ours.raftTerm() - term]), target: 0 },
  }
  const figures = loads.flatMap(({ clients, perSecond, cpu }) => {
    const who = `${clients} client${clients > 1 ? 's' : ''}`
    const target = bench.theirs?.to === 'swarmd' ? TARGET_AGAINST_BUILD : TARGETS[clients]
    return [
      perSecond.figure(bench, {
        name: `services created, ${who}`,
        unit: '/s',
        better: 'higher',
        ...(target !== undefined && { target }),
      }),
      cpu.figure(bench, { name: `CPU of all hosts a write, ${who}`, unit: 'ms', better: 'lower' }),
    ]
  })
  return [...figures, elections]
}

export const writes: Measure = { name: 'writes', minutes: 3, run }
