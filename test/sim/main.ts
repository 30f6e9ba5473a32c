// Repeats simulated runs: `node build/test/sim/main.js [KIND:]SEED [COUNT] [--trace]`. KIND is `raft` (only the core), `nodes` (complete
// RaftNodes), `cluster` (managers and workers), `data` (a small cluster with an operator of volumes), `rbac` (one with restricted users),
// `releases` (one with pipelines), `hooks` (one whose services have hooks), `causes` (one whose failures have causes),
// `clocks` (one with wrong clocks), `backups` (one that backs up and restores its volumes), `damage` (one whose workers lose their storage),
// `certificates`, `schedules`, `notify`, `logs`, `routes`, `paths`, `images` or `usage`; without it, all simulators run the seed.
// A range of seeds prints one line for each that fails, and how often the runs have reached each rare branch.

import { drawBackupProfile, drawDataProfile, drawRbacProfile, drawReleaseProfile } from './cluster/cluster-profile.ts'
import type { Marks } from './cluster/simulated-cluster.ts'
import { simulateCluster } from './cluster-simulation.ts'
import { simulateNodes } from './raft/raft-node-simulation.ts'
import { simulate } from './raft/raft-simulation.ts'
import { simulateCertificates } from './subsystems/certificate-simulation.ts'
import { simulateImages } from './subsystems/image-simulation.ts'
import { simulateLogs } from './subsystems/log-simulation.ts'
import { simulateNotifications } from './subsystems/notify-simulation.ts'
import { simulatePaths } from './subsystems/path-simulation.ts'
import { simulateRoutes } from './subsystems/route-simulation.ts'
import { simulateSchedules } from './subsystems/schedule-simulation.ts'
import { simulateUsage } from './subsystems/usage-simulation.ts'

interface Outcome {
  readonly digest: string
  readonly failure: Error | undefined
  readonly virtualMs: number
  readonly lastEvents?: readonly string[]
  readonly marks?: Marks
}

interface Options {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}

const SIMULATORS: Readonly<Record<string, (options: Options) => Outcome | Promise<Outcome>>> = {
  raft: simulate,
  nodes: simulateNodes,
  cluster: (options) => simulateCluster({ ...options, profile: { hasClient: true } }),
  data: (options) => simulateCluster({ ...options, drawProfile: drawDataProfile }),
  backups: (options) => simulateCluster({ ...options, drawProfile: drawBackupProfile }),
  rbac: (options) => simulateCluster({ ...options, drawProfile: drawRbacProfile }),
  damage: (options) => simulateCluster({ ...options, profile: { damagesWorkers: true } }),
  hooks: (options) => simulateCluster({ ...options, profile: { hasHooks: true } }),
  causes: (options) => simulateCluster({ ...options, profile: { hasCauses: true, badImageRate: 0.6 } }),
  clocks: (options) => simulateCluster({ ...options, profile: { setsClocks: true, volumeOperationShare: 0 } }),
  releases: (options) => simulateCluster({ ...options, drawProfile: drawReleaseProfile }),
  certificates: simulateCertificates,
  routes: simulateRoutes,
  paths: simulatePaths,
  schedules: simulateSchedules,
  images: simulateImages,
  logs: simulateLogs,
  notify: simulateNotifications,
  usage: simulateUsage,
}

/** How many characters of a failed run's end are printed. */
const MESSAGE_MAX = 4_000

async function repeat(kind: string, first: number, count: number, trace: boolean): Promise<number> {
  let failures = 0
  let virtualMs = 0
  const reached = new Map<string, { readonly times: number; readonly seeds: number; readonly first: number }>()
  for (let seed = first; seed < first + count; seed++) {
    const options = { seed, ...(trace ? { onTrace: (line: string) => console.log(line) } : {}) }
    const { digest, failure, lastEvents = [], marks = {}, ...figures } = await SIMULATORS[kind]!(options)
    virtualMs += figures.virtualMs
    for (const [branch, times] of Object.entries(marks)) {
      const before = reached.get(branch) ?? { times: 0, seeds: 0, first: seed }
      reached.set(branch, { ...before, times: before.times + times, seeds: before.seeds + 1 })
    }
    if (failure) failures++
    if (!failure && count > 1) continue
    if (!trace && count === 1) for (const line of lastEvents) console.log(line)
    const outcome = failure ? `FAILED: ${failure.message.slice(0, MESSAGE_MAX)}` : 'passed'
    console.log(`${kind}:${seed} ${outcome} ${JSON.stringify(figures)} digest ${digest}`)
  }
  if (reached.size > 0) console.log('  times  seeds  first seed  branch')
  for (const branch of [...reached.keys()].sort()) {
    const { times, seeds, first: seed } = reached.get(branch)!
    console.log(`${`${times}`.padStart(7)}${`${seeds}`.padStart(7)}${`${seed}`.padStart(12)}  ${branch}`)
  }
  const hours = (virtualMs / 3_600_000).toFixed(2)
  if (count > 1) console.log(`${kind}: ${count} seeds from ${first}, ${hours} virtual hours: ${failures} failed`)
  return failures
}

const [what = '1', countText = '1'] = process.argv.slice(2).filter((argument) => !argument.startsWith('--'))
const [seedText = '', ...kinds] = what.split(':').reverse()
const first = Number(seedText || Number.NaN)
const count = Number(countText)
const known = kinds.every((kind) => SIMULATORS[kind] !== undefined) && kinds.length <= 1
if (!known || !Number.isSafeInteger(first) || !Number.isSafeInteger(count) || count < 1) {
  console.error(
    `usage: main.js [KIND:]SEED [COUNT] [--trace], where KIND is one of ${Object.keys(SIMULATORS).join(', ')}`,
  )
  process.exit(2)
}

let failures = 0
for (const kind of kinds.length > 0 ? kinds : Object.keys(SIMULATORS))
  failures += await repeat(kind, first, count, process.argv.includes('--trace'))
process.exitCode = failures > 0 ? 1 : 0
