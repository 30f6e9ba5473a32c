// The kinds of simulation, by the names that docs/design/simulator.md describes.

import {
  drawBackupProfile,
  drawCopyProfile,
  drawDataProfile,
  drawFloorProfile,
  drawRbacProfile,
  drawReleaseProfile,
  drawResumeProfile,
} from './cluster/cluster-profile.ts'
import type { Marks } from './cluster/simulated-cluster.ts'
import { simulateCluster } from './cluster-simulation.ts'
import { simulateNodes } from './raft/raft-node-simulation.ts'
import { simulate } from './raft/raft-simulation.ts'
import { simulateCertificates } from './subsystems/certificate-simulation.ts'
import { simulateImages } from './subsystems/image-simulation.ts'
import { simulateLogs } from './subsystems/log-simulation.ts'
import { simulateNotifications } from './subsystems/notify-simulation.ts'
import { simulatePaths } from './subsystems/path-simulation.ts'
import { simulateProxyUpgrade } from './subsystems/proxy-upgrade-simulation.ts'
import { simulateRoutes } from './subsystems/route-simulation.ts'
import { simulateSchedules } from './subsystems/schedule-simulation.ts'
import { simulateUsage } from './subsystems/usage-simulation.ts'

export interface Outcome {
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

export type Simulator = (options: Options) => Outcome | Promise<Outcome>

const BY_KIND = {
  raft: simulate,
  nodes: simulateNodes,
  cluster: (options) => simulateCluster({ ...options, profile: { hasClient: true } }),
  data: (options) => simulateCluster({ ...options, drawProfile: drawDataProfile }),
  backups: (options) => simulateCluster({ ...options, drawProfile: drawBackupProfile }),
  copies: (options) => simulateCluster({ ...options, drawProfile: drawCopyProfile }),
  rbac: (options) => simulateCluster({ ...options, drawProfile: drawRbacProfile }),
  damage: (options) => simulateCluster({ ...options, profile: { damagesWorkers: true } }),
  hooks: (options) => simulateCluster({ ...options, profile: { hasHooks: true } }),
  causes: (options) => simulateCluster({ ...options, profile: { hasCauses: true, badImageRate: 0.6 } }),
  clocks: (options) => simulateCluster({ ...options, profile: { setsClocks: true, volumeOperationShare: 0 } }),
  releases: (options) => simulateCluster({ ...options, drawProfile: drawReleaseProfile }),
  external: (options) => simulateCluster({ ...options, drawProfile: drawReleaseProfile, profile: { movesOut: true } }),
  resume: (options) => simulateCluster({ ...options, drawProfile: drawResumeProfile }),
  floor: (options) => simulateCluster({ ...options, drawProfile: drawFloorProfile }),
  public: ({ seed, ...options }) =>
    simulateCluster({
      seed,
      ...options,
      ...(seed % 2 === 0 ? { profile: { publicAddresses: 'open' } } : RESTORED_PUBLIC),
    }),
  certificates: simulateCertificates,
  routes: simulateRoutes,
  proxy: simulateProxyUpgrade,
  paths: simulatePaths,
  schedules: simulateSchedules,
  images: simulateImages,
  logs: simulateLogs,
  notify: simulateNotifications,
  usage: simulateUsage,
} satisfies Record<string, Simulator>

export type Kind = keyof typeof BY_KIND
/** Only the operator of `data` removes the nodes that a restore has lost. */
const RESTORED_PUBLIC = {
  drawProfile: drawDataProfile,
  profile: { publicAddresses: 'firewalled', rewinds: 1 },
} as const

export const SIMULATORS: Readonly<Record<Kind, Simulator>> = BY_KIND

/** `passed`, or the failure and the last events. */
export function verdictOf({ failure, lastEvents = [] }: Outcome): string {
  return failure ? [failure.message, ...lastEvents].join('\n') : 'passed'
}
