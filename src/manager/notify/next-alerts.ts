// Decides what to report to a channel: which problems become alerts, and which alerts are resolved.

import { LIMITS } from '../../api/limits.ts'
import type { Alert } from '../../api/notify/records.ts'
import type { Channel } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { beforeCommand } from '../../lib/text/before-command.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { type LastingProblem, type ProblemWatch, SETTLE_MS } from './problem-watch.ts'

/** A new or resolved problem waits this long, so that problems with the same cause are sent in one message. */
const GATHER_MS = 5_000
/** Size limits for an alert's texts. With them, a channel with the maximum number of alerts fits into one transaction. */
const NAME_BYTES = 128
const SUMMARY_BYTES = 300

/** Returns the channel's updated alerts; undefined if no change is due. */
export function nextAlerts(channel: Channel, watch: ProblemWatch, wallMs: number): readonly Alert[] | undefined {
  const alerts = new Map(channel.alerts.map((alert) => [alert.id, alert]))
  let isDue = false
  for (const alert of channel.alerts) {
    const forMs = watch.endedForMs(alert.id)
    if (alert.state === 'ended' || forMs < 0) continue
    alerts.set(alert.id, { ...alert, state: 'ended', endedMs: Math.max(alert.startedMs, wallMs - SETTLE_MS) })
    isDue ||= forMs >= GATHER_MS
  }
  for (const lasting of problemsOf(channel, watch)) {
    const known = alerts.get(lasting.id)
    if (known ? !isNews(lasting.problem, known) : alerts.size >= LIMITS.channelAlerts) continue
    alerts.set(lasting.id, newAlert(lasting, known, wallMs))
    isDue ||= lasting.forMs >= GATHER_MS
  }
  return isDue ? [...alerts.values()] : undefined
}

/**
 * The channel's alerts plus those of `news` that it does not have yet; undefined if there are none to add. A channel that must wait for its
 * rate limit stores new alerts this way, so that it can report them later.
 */
export function withNewAlerts({ alerts }: Channel, news: readonly Alert[]): readonly Alert[] | undefined {
  const known = new Set(alerts.map(({ id }) => id))
  const begun = news.filter(({ id }) => !known.has(id))
  return begun.length > 0 ? [...alerts, ...begun] : undefined
}

/**
 * The lasting problems that pass the channel's filters. A failure of the channel itself is left out, because the channel could deliver that
 * alert only after it has recovered.
 */
export function problemsOf({ id, stacks, severity }: Channel, watch: ProblemWatch): readonly LastingProblem[] {
  return watch
    .lasting()
    .filter(({ problem }) => problem.Object.ID !== id && (severity === 'warning' || problem.Severity === 'critical'))
    .filter(({ problem }) => stacks.length === 0 || stacks.includes(problem.Stack))
}

function isNews({ Severity }: ProblemJson, known: Alert): boolean {
  return known.state === 'ended' || (Severity === 'critical' && known.severity === 'warning')
}

function newAlert({ id, problem, forMs }: LastingProblem, known: Alert | undefined, wallMs: number): Alert {
  return {
    id,
    state: 'new',
    kind: problem.Kind,
    severity: problem.Severity,
    objectType: problem.Object.Type,
    objectName: clipped(problem.Object.Name, NAME_BYTES),
    stack: clipped(problem.Stack, NAME_BYTES),
    summary: clipped(problem.Summary, SUMMARY_BYTES),
    startedMs: known?.startedMs ?? (parseTime(problem.Since) || Math.round(wallMs - forMs - SETTLE_MS)),
    endedMs: 0,
  }
}

const ELLIPSIS_BYTES = 3

export function clipped(text: string, maxBytes: number): string {
  const line = printable(text)
  if (Buffer.byteLength(line) <= maxBytes) return line
  const { read } = new TextEncoder().encodeInto(line, new Uint8Array(maxBytes - ELLIPSIS_BYTES))
  return `${beforeCommand(line, read)}…`
}
