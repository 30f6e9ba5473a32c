// The labels of services, volumes and the cluster that decide where data stays and how it is copied. The API refuses invalid values; all
// other readers treat an invalid value as absent.

import { durationMs } from '../../lib/go-text/units.ts'
import type { Labels, ServiceSpec } from '../spec.ts'

/** On a service or the cluster. `stay`: a slot returns to its volumes. `anywhere`: it does not, as in Docker. */
export const VOLUMES_LABEL = 'io.swarmctl.volumes'
/** The same for bind mounts. */
export const BINDS_LABEL = 'io.swarmctl.binds'
/** On a volume, a service or the cluster: how long a node has to be down before a copy replaces its volume, or `never`. */
export const WAIT_LABEL = 'io.swarmctl.volumes.wait'

export const COPIES_LABEL = 'io.swarmctl.copies'
export const COPY_EVERY_LABEL = 'io.swarmctl.copy-every'
export const COPY_HOOK_LABEL = 'io.swarmctl.copy-hook'
export const COPY_MAX_PAUSE_LABEL = 'io.swarmctl.copy-max-pause'
/** A copy that lacks the writes of a longer time does not take over by itself. */
export const COPY_MAX_AGE_LABEL = 'io.swarmctl.copy-max-age'
/** `1`: no two tasks write to the volume at once, whatever their services ask for. */
export const WRITERS_LABEL = 'io.swarmctl.writers'
/** `true`: a node without a leader stops the volume's tasks before a copy can take over. */
export const FENCE_LABEL = 'io.swarmctl.fence'

/** swarmd sets it on a volume that holds replaced data. The value is the original name. */
export const KEPT_LABEL = 'io.swarmctl.kept-from'

export const MAX_COPIES = 8
const MAX_HOOK_LENGTH = 4096
const DEFAULT_MS = { every: 300_000, maxPause: 10_000, wait: 300_000, leastMaxAge: 900_000 }
/** By default, a copy may miss two refreshes and still take over. */
const PERIODS_OF_MAX_AGE = 3

export interface CopySettings {
  readonly copies: number
  readonly everyMs: number
  /** a shell command; empty: none */
  readonly hook: string
  readonly maxPauseMs: number
  /** Infinity: never */
  readonly waitMs: number
  readonly maxAgeMs: number
  readonly hasOneWriter: boolean
  readonly isFenced: boolean
}

interface Rule {
  readonly accepted: string
  accepts(value: string): boolean
}

function durationRule(least: string, most: string): Rule {
  return {
    accepted: `a duration from ${least} to ${most}`,
    accepts: (value) => {
      const givenMs = durationMs(value) ?? -1
      return givenMs >= durationMs(least)! && givenMs <= durationMs(most)!
    },
  }
}

export const PLACE_RULE: Rule = {
  accepted: 'stay or anywhere',
  accepts: (value) => value === 'stay' || value === 'anywhere',
}

export const WAIT_RULE: Rule = {
  accepted: 'never, or a duration such as 30s or 5m',
  accepts: (value) => value === 'never' || durationMs(value) !== undefined,
}

const SERVICE_RULES: ReadonlyMap<string, Rule> = new Map([
  [VOLUMES_LABEL, PLACE_RULE],
  [BINDS_LABEL, PLACE_RULE],
  [WAIT_LABEL, WAIT_RULE],
])

const VOLUME_RULES: ReadonlyMap<string, Rule> = new Map([
  [
    COPIES_LABEL,
    {
      accepted: `a number from 0 to ${MAX_COPIES}`,
      accepts: (value) => /^\d$/.test(value) && Number(value) <= MAX_COPIES,
    },
  ],
  [COPY_EVERY_LABEL, durationRule('1s', '8760h')],
  [COPY_MAX_PAUSE_LABEL, durationRule('100ms', '1h')],
  [COPY_MAX_AGE_LABEL, durationRule('1s', '87600h')],
  [WRITERS_LABEL, { accepted: '1 or any', accepts: (value) => value === '1' || value === 'any' }],
  [FENCE_LABEL, { accepted: 'true or false', accepts: (value) => value === 'true' || value === 'false' }],
  [
    COPY_HOOK_LABEL,
    {
      accepted: `a command of at most ${MAX_HOOK_LENGTH} characters`,
      accepts: (value) => value.length <= MAX_HOOK_LENGTH,
    },
  ],
  [WAIT_LABEL, WAIT_RULE],
])

export function copySettings(labels: Labels): CopySettings {
  const valid = (name: string): string => {
    const value = labels[name] ?? ''
    return VOLUME_RULES.get(name)?.accepts(value) ? value : ''
  }
  const everyMs = durationMs(valid(COPY_EVERY_LABEL)) ?? DEFAULT_MS.every
  return {
    copies: Number(valid(COPIES_LABEL)),
    everyMs,
    maxAgeMs: durationMs(valid(COPY_MAX_AGE_LABEL)) ?? Math.max(PERIODS_OF_MAX_AGE * everyMs, DEFAULT_MS.leastMaxAge),
    hasOneWriter: valid(WRITERS_LABEL) === '1',
    isFenced: valid(FENCE_LABEL) === 'true',
    hook: valid(COPY_HOOK_LABEL),
    maxPauseMs: durationMs(valid(COPY_MAX_PAUSE_LABEL)) ?? DEFAULT_MS.maxPause,
    waitMs: valid(WAIT_LABEL) === 'never' ? Infinity : (durationMs(valid(WAIT_LABEL)) ?? DEFAULT_MS.wait),
  }
}

/** The error in the first invalid label of a volume; undefined if all are valid. */
export function copyLabelProblem(labels: Labels | undefined): string | undefined {
  // A mistyped name would leave the user without copies, and without a sign of that.
  const unknown = Object.keys(labels ?? {}).find(
    (name) => /^io\.swarmctl\.(cop|writer|fenc)/i.test(name) && !VOLUME_RULES.has(name),
  )
  if (unknown) return `label ${unknown}: there is no such label; volumes have ${[...VOLUME_RULES.keys()].join(', ')}`
  return brokenRule(VOLUME_RULES, labels)
}

/** The error in the first invalid label of a service or its volumes; undefined if all are valid. */
export function volumeLabelProblem({ Labels = {}, TaskTemplate, Mode }: ServiceSpec): string | undefined {
  const misplaced = Object.keys(Labels).find((name) => VOLUME_RULES.has(name) && !SERVICE_RULES.has(name))
  if (misplaced) return `label ${misplaced}: set it on the volume, not on the service`
  for (const { Source, Target, VolumeOptions, ReadOnly } of TaskTemplate?.ContainerSpec?.Mounts ?? []) {
    const problem = copyLabelProblem(VolumeOptions?.Labels)
    if (problem) return `volume ${Source || Target}: ${problem}`
    if (ReadOnly || copySettings(VolumeOptions?.Labels ?? {}).copies === 0) continue
    if (!Source) return `volume ${Target}: label ${COPIES_LABEL} needs a volume with a name`
    if (Mode?.Global)
      return `volume ${Source}: label ${COPIES_LABEL} needs a replicated service, because a global task cannot move`
    if (Labels[VOLUMES_LABEL] === 'anywhere')
      return `volume ${Source}: label ${COPIES_LABEL} contradicts ${VOLUMES_LABEL}=anywhere`
  }
  return brokenRule(SERVICE_RULES, Labels)
}

function brokenRule(rules: ReadonlyMap<string, Rule>, labels: Labels | undefined): string | undefined {
  for (const [name, rule] of rules) {
    const value = labels?.[name]
    if (value === undefined || rule.accepts(value)) continue
    return `label ${name}: invalid value ${JSON.stringify(value.slice(0, 100))}: must be ${rule.accepted}`
  }
  return undefined
}

/** What the labels of a mount, its service and the cluster say about returning to the data; undefined if none says anything. */
export function labelledToStay(
  isBind: boolean,
  mount: Labels,
  service: Labels = {},
  cluster: Labels = {},
): boolean | undefined {
  const label = isBind ? BINDS_LABEL : VOLUMES_LABEL
  if (service[label] === undefined && copySettings(mount).copies > 0) return true
  const chosen = service[label] ?? cluster[label]
  return chosen === undefined ? undefined : chosen === 'stay'
}
