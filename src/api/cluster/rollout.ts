// What `swarmctl cluster upgrade` and `cluster reboot` keep in the cluster's labels. The labels are no settings, because they are written
// while the managers run an older version, which refuses every setting that it does not know.

import { tryJson } from '../../lib/encoding/try-json.ts'
import type { SwarmSpec } from '../spec.ts'

export const ROLLOUT_LABEL_PREFIX = 'io.swarmctl-rollout.'
/** While the cluster has this label, its feature level does not rise. The value identifies the upgrade. The name keeps an older word. */
export const PIN_LABEL = `${ROLLOUT_LABEL_PREFIX}hold`
/** The JSON of the `Rollout` that has not ended. */
export const ROLLOUT_LABEL = `${ROLLOUT_LABEL_PREFIX}progress`

export const FINISH_COMMAND = 'swarmctl cluster upgrade --finish'
/** How long a machine may take to reboot. */
export const REBOOT_MS = 15 * 60_000

const KINDS = ['upgrade', 'rollback', 'reboot'] as const
export type RolloutKind = (typeof KINDS)[number]

export const ROLLOUT_COMMANDS: Readonly<Record<RolloutKind, string>> = {
  upgrade: 'swarmctl cluster upgrade',
  rollback: 'swarmctl cluster upgrade --rollback',
  reboot: 'swarmctl cluster reboot',
}

/** One pass over the nodes. Any run of the same command continues it. */
export interface Rollout {
  readonly kind: RolloutKind
  /** Identifies the run that may go on. A later run writes its own id, and the earlier one then stops. */
  readonly runId: string
  /** RFC 3339 */
  readonly startedAt: string
  /** What was wrong at the start, and by how much. The rollout waits only for what is new or worse. */
  readonly tolerated: Readonly<Record<string, number>>
  readonly doneNodeIds: readonly string[]
  /** The only node that may be changed now. `bootId` is its machine's before the change, so that nobody reboots it twice. */
  readonly turn?: { readonly nodeId: string; readonly bootId: string } | undefined
}

export function pinsLevel(spec: SwarmSpec | undefined): boolean {
  return spec?.Labels?.[PIN_LABEL] !== undefined
}

/** undefined if there is none, or if somebody has damaged the label */
export function rolloutOf(spec: SwarmSpec | undefined): Rollout | undefined {
  const value = tryJson(spec?.Labels?.[ROLLOUT_LABEL] ?? '') as Partial<Rollout> | null | undefined
  if (!value) return undefined
  const { kind, runId, startedAt, tolerated, doneNodeIds, turn } = value
  const texts: readonly unknown[] = [runId, startedAt, ...(turn === undefined ? [] : [turn?.nodeId, turn?.bootId])]
  const isValid =
    KINDS.some((known) => known === kind) &&
    texts.every((text) => typeof text === 'string') &&
    tolerated instanceof Object &&
    Array.isArray(doneNodeIds)
  return isValid ? (value as Rollout) : undefined
}

export function hasRebootTurn(spec: SwarmSpec | undefined, nodeId: string): boolean {
  const rollout = rolloutOf(spec)
  return rollout?.kind === 'reboot' && rollout.turn?.nodeId === nodeId
}
