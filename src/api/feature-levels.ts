// What each feature level adds. A cluster's level is the highest that all its managers support, so a leader uses a feature only when every
// possible successor understands it too.

import { FINISH_COMMAND, pinsLevel } from './cluster/rollout.ts'
import type { SwarmSpec } from './spec.ts'
import { managerRefusal } from './validation/refusal.ts'

/** The level of 0.9.0, the oldest version that may run beside this one. Stored data of a lower level counts as this one. */
export const OLDEST_LEVEL = 17

/** The level from which each feature exists. A feature at or below `OLDEST_LEVEL` needs no entry. */
export const LEVELS = {
  /** A leader of 0.9.0 would kill a replaced task after its grace period, whatever time the command has given. */
  stopTimes: 18,
  /** A leader of 0.9.0 would wait for a failed dependency with `required: false`. */
  optionalDependencies: 18,
  /** A node of 0.9.0 would send the kept logs of all replicas and versions. */
  replicaLogs: 18,
  /** A manager of 0.9.0 does not tell clients which slots return after `compose start`. */
  returningSlots: 18,
  /** A leader of 0.9.0 would ignore `up --first-start`, and let a bad release keep its ten minutes. */
  firstStartTimes: 18,
  /** A leader of 0.9.0 would forget the volumes that a stack may mount. */
  volumeExceptions: 18,
  /** A leader of 0.9.0 would refuse a deployer the labels that mark external and hand-made secrets. */
  payloadMarks: 18,
  /** A leader of 0.9.0 would stop a project whose node gets another host name, and refuse a deployer's label with that node's id. */
  renamedNodes: 18,
  /** A node of 0.9.0 would ignore `volume restore --strip-components`, and restore the folder. */
  strippedFolders: 18,
  /** A leader of 0.9.0 would start a replica without the data in its folder. */
  folderData: 18,
  /** A leader or node of 0.9.0 would not finish the move of a folder. */
  folderMoves: 18,
  /** A leader of 0.9.0 would back up only the folders that a label names. */
  folderBackups: 18,
  /** A leader of 0.9.0 would give a project's second replica, a job or a reader an empty volume on another node. */
  sharedVolumes: 18,
  /** A leader of 0.9.0 would start a database on a fresh volume of its image. */
  imageDatabases: 18,
  /** A leader or node of 0.9.0 would start a replica without the project files that it has changed. */
  writtenFiles: 18,
  /** A leader of 0.9.0 would forget what Compose has had of a project. */
  movedIn: 18,
  /** A leader of 0.9.0 would open a port on every node, and a node of 0.9.0 cannot tell whether a port is meant for it. */
  limitedPorts: 18,
  /** A leader of 0.9.0 would ignore Traefik's limits, and drop the routes of a service with one of our labels for limits. */
  routeLimits: 18,
  /** A leader of 0.9.0 would end an encryption that no label asks for, and ignore that a joining node waits for it. */
  automaticEncryption: 18,
  /** A leader of 0.9.0 would change the proxy back to Caddy, and a node of 0.9.0 cannot run HAProxy. */
  haproxy: 18,
  /** A leader or node of 0.9.0 would let a copy of a stack act in its source's name, and would not read several nodes at one moment. */
  stackCopies: 18,
} as const
export type Feature = keyof typeof LEVELS

interface Leveled {
  readonly featureLevel: number
}

/** Whether `holder`, which is the cluster or a node, supports the feature. Returns false for undefined, which means no cluster yet. */
export function hasFeature(holder: Leveled | undefined, feature: Feature): boolean {
  return holder !== undefined && holder.featureLevel >= LEVELS[feature]
}

/**
 * Throws if the cluster's feature level is below `level`. Some manager is then too old for the feature: if it became the leader, it would
 * ignore the feature, or refuse other commands because of it.
 * @param what the feature's name in the message, in the singular: "an exception for a volume"
 * @throws {CodedError} FAILED_PRECONDITION
 */
export function requireLevel(
  cluster: (Leveled & { readonly spec?: SwarmSpec }) | undefined,
  level: number,
  what: string,
): void {
  const current = cluster?.featureLevel ?? 0
  if (current >= level) return
  const advice = pinsLevel(cluster?.spec)
    ? `an upgrade pins it there until "${FINISH_COMMAND}"`
    : 'upgrade swarmd on every manager first, and start any manager that is down'
  throw managerRefusal(
    'FAILED_PRECONDITION',
    `${what} needs feature level ${level} and the cluster is at ${current}: ${advice}`,
  )
}
