/** Faults of machines, for the table of lost requests. Each hits the last worker, and leaves the leader alone. */
import type { LabHost } from '../../lab/lab-host.ts'
import { must } from '../../lab/run.ts'
import { type BenchCluster, pause } from '../support/bench-cluster.ts'

export interface MachineFault {
  readonly name: string
  /** The cluster must have noticed the fault after this time. Requests that are lost earlier have a figure of their own. */
  readonly noticeMs: number
  /** true: the worker is gone, so clients ask the other nodes */
  readonly losesWorker?: boolean
  /** Runs before the fault's time counts. */
  readonly before?: (cluster: BenchCluster, leader: LabHost) => Promise<unknown>
  readonly begin: (cluster: BenchCluster) => Promise<unknown>
  readonly end: (cluster: BenchCluster) => Promise<unknown>
}

const TABLE = 'bench-dead-path'
/** A leader without its majority has stepped down after this time. */
const STEP_DOWN_MS = 5000

export const MACHINE_FAULTS: readonly MachineFault[] = [
  {
    name: 'a stopped engine',
    noticeMs: 3000,
    begin: (cluster) => brokenWorker(cluster).stopEngine(),
    end: (cluster) => brokenWorker(cluster).startEngine(),
  },
  {
    name: 'a dead path',
    noticeMs: 10_000,
    begin: (cluster) =>
      onBothEnds(cluster, ({ address }) => {
        const chain = `type filter hook prerouting priority raw; ip saddr ${address} udp dport 4789 drop;`
        return `table inet ${TABLE} { chain incoming { ${chain} }; }`
      }),
    end: (cluster) => onBothEnds(cluster, () => `delete table inet ${TABLE}`),
  },
  {
    name: 'a lost majority',
    noticeMs: 10_000,
    losesWorker: true,
    before: async (cluster, leader) => {
      await Promise.all(cluster.lab.managers.filter((host) => host !== leader).map((host) => cluster.killDaemon(host)))
      await pause(STEP_DOWN_MS)
    },
    begin: (cluster) => cluster.lab.cut(brokenWorker(cluster).name),
    end: async (cluster) => {
      await cluster.lab.heal(brokenWorker(cluster).name)
      await Promise.all(cluster.lab.managers.map((host) => cluster.startDaemon(host)))
    },
  },
]

export function brokenWorker({ lab }: BenchCluster): LabHost {
  const worker = lab.workers.at(-1)
  if (!worker) throw new Error('the lab has no workers')
  return worker
}

/** @param command for nft, given the host at the other end */
function onBothEnds(cluster: BenchCluster, command: (other: LabHost) => string): Promise<unknown> {
  const [a, b] = [brokenWorker(cluster), cluster.lab.hosts[0]!]
  return Promise.all([must(a.execArgv(['nft', command(b)])), must(b.execArgv(['nft', command(a)]))])
}
