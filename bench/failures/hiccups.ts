/** Faults that pass and harm no container, for the table of containers stopped without need. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { cgroupMounts, hostCgroup } from '../../lab/cgroups.ts'
import type { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { childrenOf, identify, type ProcessId, resume, signal } from '../../lab/processes.ts'
import { must } from '../../lab/run.ts'
import { pause } from '../support/bench-cluster.ts'
import { pidsOf } from '../support/usage.ts'
import { withSlowCable } from './slow-cable.ts'

export interface Hiccup {
  readonly name: string
  readonly hits: LabHost['role']
  /** Resolves when the fault is over. */
  readonly happen: (lab: Lab, host: LabHost) => Promise<void>
}

const SECONDS = {
  full: { cuts: [3, 8, 40], frozen: 20, slow: 300, busy: 60 },
  quick: { cuts: [8], frozen: 8, slow: 10, busy: 10 },
} as const
const SLOW = { delayMs: 80, loss: 0.03 } as const
/** The busy host has half of each 100 ms on a core, so that two of them leave the machine a core for the other hosts. */
const BUSY = { loops: 32, quotaUs: 50_000 } as const
const VICTIMS = { worker: 'a worker', manager: 'the only manager' } as const

export function hiccups(isQuick: boolean): readonly Hiccup[] {
  const { cuts, frozen, slow, busy } = isQuick ? SECONDS.quick : SECONDS.full
  const roles = ['worker', 'manager'] as const
  return [
    ...roles.flatMap((hits) =>
      cuts.map(
        (seconds): Hiccup => ({
          name: `${VICTIMS[hits]} is cut off for ${seconds} s`,
          hits,
          happen: (lab, host) => cut(lab, host, seconds),
        }),
      ),
    ),
    ...roles.map(
      (hits): Hiccup => ({
        name: `${VICTIMS[hits]} is frozen for ${frozen} s`,
        hits,
        happen: (lab, host) => freeze(lab, host, frozen),
      }),
    ),
    {
      name: `a worker has ${SLOW.delayMs} ms of delay and ${SLOW.loss * 100} % loss for ${slow} s`,
      hits: 'worker',
      happen: (lab, host) => withSlowCable(lab, host, SLOW, () => pause(slow * 1000)),
    },
    {
      name: `a worker's processors are all taken for ${busy} s`,
      hits: 'worker',
      happen: (lab, host) => overload(lab, host, busy),
    },
  ]
}

async function cut(lab: Lab, host: LabHost, seconds: number): Promise<void> {
  await lab.cut(host.name)
  await pause(seconds * 1000)
  await lab.heal(host.name)
}

/** The cable is cut too, because the kernel of a frozen machine neither answers nor forwards. */
async function freeze(lab: Lab, host: LabHost, seconds: number): Promise<void> {
  const withOffspring = (id: ProcessId): readonly ProcessId[] => [id, ...childrenOf(id.pid).flatMap(withOffspring)]
  const all = outsideContainers(host)
    .flatMap((pid) => identify(pid) ?? [])
    .flatMap(withOffspring)
  for (const id of all) signal(id, 'SIGSTOP')
  try {
    await cut(lab, host, seconds)
  } finally {
    for (const id of all) resume(id)
  }
}

/**
 * Limits the host's cgroup, and fills it with busy loops that end by themselves. The daemons share one cgroup with the loops, as on a
 * machine that gives no unit a share of its own. They stay there, without the limit.
 */
async function overload(lab: Lab, host: LabHost, seconds: number): Promise<void> {
  const { folder, limit } = processorsOf(lab, host)
  const members = join(folder, 'system/cgroup.procs')
  mkdirSync(join(folder, 'system'), { recursive: true })
  for (const pid of outsideContainers(host)) {
    try {
      writeFileSync(members, `${pid}`)
    } catch (error) {
      if (identify(pid)) throw error
    }
  }
  const loop = `timeout ${seconds} sh -c 'while :; do :; done'`
  limit(BUSY.quotaUs)
  try {
    await must(
      host.execArgv(['sh', '-ec', `echo 0 >"$0"; for _ in $(seq ${BUSY.loops}); do ${loop} & done; wait`, members]),
    )
  } finally {
    limit(undefined)
  }
}

function outsideContainers(host: LabHost): readonly number[] {
  const init = host.process('init')
  if (!init) throw new Error(`${host.name} is switched off`)
  return pidsOf(init.pid, /./)
}

/** The host's cgroup in the hierarchy that has the processors, of version 1 or 2. */
function processorsOf(
  lab: Lab,
  host: LabHost,
): { readonly folder: string; readonly limit: (quotaUs: number | undefined) => void } {
  for (const folder of cgroupMounts().map((mount) => join(mount, hostCgroup(lab.name, host.name)))) {
    const [first, second] = [join(folder, 'cpu.cfs_quota_us'), join(folder, 'cpu.max')]
    if (existsSync(first)) return { folder, limit: (quotaUs) => writeFileSync(first, `${quotaUs ?? -1}`) }
    if (existsSync(second)) return { folder, limit: (quotaUs) => writeFileSync(second, `${quotaUs ?? 'max'}`) }
  }
  throw new Error(`no cgroup can limit the processors of ${host.name}`)
}
