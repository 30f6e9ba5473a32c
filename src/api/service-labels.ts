// Service labels that change how managers and nodes treat a service. They are labels, because Docker's API has no
// fields for them, and because every client and Compose file can set labels. The API refuses invalid values with
// `serviceLabelProblem`; all other readers treat an invalid value as absent.

import { durationMs } from '../lib/go-text/units.ts'
import { DEPENDS_ON_LABEL, dependsOnProblem } from './depends-on.ts'
import { labelRoutes } from './http/route-labels.ts'
import { publishProblem } from './publish-addresses.ts'
import { settingProblem } from './settings/refusals.ts'
import type { Labels } from './spec.ts'
import { staticAddressProblem } from './static-addresses.ts'

/** How long the open connections of a stopping task may continue, in Go's format (`2s`, `1m30s`); `0s`: not at all. */
export const DRAIN_LABEL = 'io.swarmctl.drain'
/**
 * `client`: all connections from one client address go to the same task; `none`: each connection may go to another
 * task.
 */
export const AFFINITY_LABEL = 'io.swarmctl.affinity'
/**
 * Published ports whose connections stay on the node that receives them, if it runs tasks of the service: `true` (all
 * ports), `false` (none), or a list such as `8080,5353/udp`.
 */
export const PREFER_LOCAL_LABEL = 'io.swarmctl.prefer-local'

/**
 * How long an update waits for a new task to run, as a duration. The update fails if the task takes longer; `0s`: no
 * limit.
 */
export const PROGRESS_DEADLINE_LABEL = 'io.swarmctl.update.progress-deadline'

/**
 * Longest delay between restarts of a task that keeps failing, as a duration. `0s`: the delay does not grow, as in
 * Docker.
 */
export const RESTART_MAX_DELAY_LABEL = 'io.swarmctl.restart.max-delay'

/**
 * When a node asks the registry for a task's image: `always`, `missing` (only if the node has no such image), or
 * `never`.
 */
export const PULL_POLICY_LABEL = 'io.swarmctl.pull-policy'

export type PullPolicy = 'always' | 'missing' | 'never'

const DEFAULT_DRAIN_MS = 2_000
const DEFAULT_RESTART_MAX_DELAY_MS = 300_000
const MAX_DRAIN_MS = 3_600_000
interface LocalPort {
  readonly published: number
  /** undefined: all protocols */
  readonly protocol: string | undefined
}

function localPorts(text: string): readonly LocalPort[] | undefined {
  const ports = text.split(',').map((part): LocalPort | undefined => {
    const match = /^\s*(\d{1,5})(?:\/(tcp|udp|sctp))?\s*$/.exec(part)
    const published = Number(match?.[1] ?? 0)
    return match && published >= 1 && published <= 65_535 ? { published, protocol: match[2] } : undefined
  })
  return ports.every((port) => port !== undefined) ? ports : undefined
}

/** How long the connections of a stopping task may continue. */
export function drainTimeMs(labels: Labels | undefined): number {
  const given = labels?.[DRAIN_LABEL]
  const wanted = given === undefined ? undefined : durationMs(given)
  return wanted === undefined ? DEFAULT_DRAIN_MS : Math.min(wanted, MAX_DRAIN_MS)
}

/** How long an update waits for a new task to run; undefined: no time limit. */
export function progressDeadlineMs(labels: Labels | undefined): number | undefined {
  const given = labels?.[PROGRESS_DEADLINE_LABEL]
  return (given === undefined ? undefined : durationMs(given)) || undefined
}

/**
 * The longest delay between restarts of a task that keeps failing. A restart policy with a longer delay takes
 * precedence.
 */
export function restartMaxDelayMs(labels: Labels | undefined): number {
  const given = labels?.[RESTART_MAX_DELAY_LABEL]
  return (given === undefined ? undefined : durationMs(given)) ?? DEFAULT_RESTART_MAX_DELAY_MS
}

export function pullPolicy(labels: Labels | undefined): PullPolicy {
  const given = labels?.[PULL_POLICY_LABEL]
  return given === 'missing' || given === 'never' ? given : 'always'
}

export function hasClientAffinity(labels: Labels | undefined): boolean {
  return labels?.[AFFINITY_LABEL] === 'client'
}

export function prefersLocal(
  labels: Labels | undefined,
  port: { readonly protocol: string; readonly published: number },
) {
  const given = labels?.[PREFER_LOCAL_LABEL] ?? 'false'
  if (given === 'true' || given === 'false') return given === 'true'
  return (localPorts(given) ?? []).some(
    ({ published, protocol = port.protocol }) => published === port.published && protocol === port.protocol,
  )
}

/** The error in the first invalid label; undefined if all labels are valid. */
export function serviceLabelProblem(labels: Labels | undefined): string | undefined {
  for (const [name, value] of Object.entries(labels ?? {})) {
    const found = labelProblem(name, value)
    if (found) return `label ${name}: ${found}`
  }
  return labelRoutes(labels).problems[0]
}

function labelProblem(name: string, value: string): string | undefined {
  const quoted = JSON.stringify(value)
  switch (name) {
    case DRAIN_LABEL: {
      const drainMs = durationMs(value)
      if (drainMs === undefined) return `invalid duration ${quoted}: write it like 500ms, 2s or 1m30s`
      return drainMs > MAX_DRAIN_MS ? `${quoted} is longer than 1h` : undefined
    }
    case PROGRESS_DEADLINE_LABEL:
    case RESTART_MAX_DELAY_LABEL:
      return durationMs(value) === undefined ? `invalid duration ${quoted}: write it like 90s, 5m or 1m30s` : undefined
    case AFFINITY_LABEL:
      return value === 'client' || value === 'none' ? undefined : `invalid value ${quoted}: must be client or none`
    case PREFER_LOCAL_LABEL:
      if (value === 'true' || value === 'false' || localPorts(value)) return undefined
      return `invalid value ${quoted}: must be true, false or published ports such as 8080,5353/udp`
    case DEPENDS_ON_LABEL:
      return dependsOnProblem(value)
    case PULL_POLICY_LABEL:
      if (value === 'always' || value === 'missing' || value === 'never') return undefined
      return `invalid value ${quoted}: must be always, missing or never`
    default:
      return publishProblem(name, value) ?? staticAddressProblem(name, value) ?? settingProblem('service', name, value)
  }
}
