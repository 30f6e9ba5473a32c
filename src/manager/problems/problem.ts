// Shared by all kinds of problems: their input, and the rules for a problem's texts.

import type { Node, Service } from '../../api/objects.ts'
import type { ProblemJson, ProblemObject } from '../../api/observe/problems.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { TIMES } from '../../api/times.ts'
import { beforeCommand } from '../../lib/text/before-command.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs, isFromTheFuture } from '../loop/waits.ts'
import { redactedText, storedObject } from '../rbac/scoped-view.ts'
import { withoutValues } from '../rbac/shown-texts.ts'
import type { StoreView } from '../store/types.ts'
import type { Onsets } from './onsets.ts'

/** The inputs of the problem list that are not in the store. */
export interface ProblemFacts {
  /** the current wall time */
  readonly nowMs: number
  /** false: this manager reaches no leader, so its store may be outdated */
  readonly hasLeader: boolean
  /** an address of this manager that its machine no longer has */
  readonly lostAddress?: string | undefined
  /** Whether this manager reaches the given manager. A follower knows only whether it reaches the leader. */
  readonly reachability: (nodeId: string) => 'reachable' | 'unreachable' | 'unknown'
  /** Remembers when problems began. Without it, `Since` of a long crash loop is only the oldest failure that the store still has. */
  readonly onsets?: Onsets
}

/** A problem without the fields that identify the affected object. */
export type Finding = Omit<ProblemJson, 'Key' | 'Object' | 'Stack'>

/**
 * The rights with which a problem's texts are redacted. They are a viewer's for every reader, because the texts are also sent to chat
 * rooms.
 */
export const VIEWER: Rights = { role: 'viewer' }

export const RESTORE_ADDRESS =
  'Restore that address, or give its link exactly one new address, which the node then takes.'

/** How a node gets the address of a flag. The only manager must not leave, because the cluster would end with it. */
export function readdressing(view: StoreView, { id }: Node): string {
  const [first, second] = view.managers()
  return first?.id === id && !second
    ? 'run `swarmctl swarm init --force-new-cluster` on it'
    : 'let it leave and join again'
}

/** How long the list shows an incident that the cluster has already repaired, such as an update that it has rolled back. */
const NOTICE_MS = 3_600_000
/** Long enough for the cluster's own texts, of which the longest lists a command for each choice between diverged volumes. */
const MAX_CAUSE_LENGTH = 4_000

/**
 * Makes the finding a problem of the service. A service has at most one problem, so the key stays the same when the kind of problem
 * changes.
 */
export function ofService(view: StoreView, service: Service, finding: Finding): ProblemJson {
  const { Name = '', Labels } = service.spec
  // Find the values to redact in the stored spec, because a restricted caller's view has already hidden them in `service.spec`.
  const { spec, previousSpec = {} } = storedObject(view, service)
  const redacted = (cause: string): string =>
    redactedText(
      view,
      [spec, previousSpec].reduce((text, each) => withoutValues(text, each, VIEWER), cause),
    )
  return {
    Key: serviceKey(Name),
    Object: { Type: 'service', ID: service.id, Name },
    Stack: Labels?.[STACK_LABEL] ?? '',
    ...finding,
    Cause: redacted(finding.Cause),
    ...(finding.CauseLines && { CauseLines: finding.CauseLines.map((line) => oneLine(redacted(line))) }),
  }
}

export function serviceKey(name: string): string {
  return `service/${name}`
}

/** @param part distinguishes the problems of one node */
export function ofNode(node: Node, part: string, finding: Finding): ProblemJson {
  const object: ProblemObject = { Type: 'node', ID: node.id, Name: node.description.Hostname || node.id }
  return { Key: `node/${node.id}/${part}`, Object: object, Stack: '', ...finding }
}

export function isRecent(time: string, nowMs: number): boolean {
  return ageMs(parseTime(time), nowMs) < NOTICE_MS
}

/** Whether the node's swarmd was stopped on purpose, and the grace period for its restart has not ended. */
export function isAway(node: Node | undefined, nowMs: number): boolean {
  const untilMs = parseTime(node?.awayUntil ?? '')
  return untilMs > nowMs && !isFromTheFuture(untilMs - TIMES.plannedStopMs, nowMs)
}

export function oldest<T extends { readonly since: string }>(all: readonly T[]): T | undefined {
  return all.reduce<T | undefined>((first, one) => (first && first.since <= one.since ? first : one), undefined)
}

/** A command of swarmctl, quoted for a shell. */
export function command(...words: readonly string[]): string {
  return shellText(['swarmctl', ...words])
}

/** Collapses and truncates a text, because errors of engines and registries may have many lines. */
export function oneLine(text: string): string {
  const line = text.replace(/\s+/g, ' ').trim()
  if (line.length <= MAX_CAUSE_LENGTH) return line
  const fitting = [...line].slice(0, MAX_CAUSE_LENGTH - 1).join('')
  return `${beforeCommand(line, fitting.length)}…`
}
