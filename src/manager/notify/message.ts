// What a channel's next message says, in no receiver's format yet, and what the channel knows once it is delivered.

import type { Alert, ChannelRecord, ChannelState } from '../../api/notify/records.ts'
import type { Channel } from '../../api/objects.ts'
import { redactNames } from '../rbac/redact-names.ts'
import type { StoreView } from '../store/types.ts'
import { clipped } from './clipped.ts'
import { problemsOf } from './next-alerts.ts'
import { afterMessage } from './pace.ts'
import { alertId, type ProblemWatch } from './problem-watch.ts'

const REMIND_MS = 4 * 3_600_000
const TEXT_BYTES = 300

export interface DescribedAlert extends Alert {
  readonly cause: string
  readonly advice: string
  readonly command: string
}

export interface Message {
  /** `news`: the alerts that are new or have ended matter; `reminder`: all do */
  readonly kind: 'news' | 'reminder' | 'test'
  /** all of the channel, critical ones first */
  readonly alerts: readonly DescribedAlert[]
  /** problems for which the channel has no room */
  readonly leftOut: number
}

/** undefined if there is nothing to say */
export function dueMessage(channel: Channel, watch: ProblemWatch, wallMs: number): Message | undefined {
  const { alerts, remindedMs } = channel
  const reminds =
    Math.abs(wallMs - remindedMs) >= REMIND_MS && alerts.some(({ id, state }) => state === 'told' && watch.current(id))
  if (!reminds && alerts.every(({ state }) => state === 'told')) return undefined
  const ids = new Set(alerts.map(({ id }) => id))
  return {
    kind: reminds ? 'reminder' : 'news',
    alerts: alerts
      .map((alert) => described(alert, watch))
      .sort((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical')),
    leftOut: problemsOf(channel, watch).filter(({ id }) => !ids.has(id)).length,
  }
}

/** The chat of some stacks learns as little about the others as their users do. */
export function redactedMessage(view: StoreView, { stacks }: Channel, message: Message): Message {
  if (stacks.length === 0) return message
  const shown = (cause: string): string => redactNames(view, { role: 'viewer', stacks }, cause)
  return { ...message, alerts: message.alerts.map((alert) => ({ ...alert, cause: shown(alert.cause) })) }
}

export function afterDelivery(channel: ChannelRecord, { kind }: Message, wallMs: number): Partial<ChannelState> {
  const { alerts, remindedMs } = channel
  const namesAll = kind === 'reminder' || alerts.every(({ state }) => state !== 'told')
  return {
    alerts: alerts.flatMap((alert): Alert[] => (alert.state === 'ended' ? [] : [{ ...alert, state: 'told' }])),
    paceMs: afterMessage(channel, wallMs),
    remindedMs: namesAll ? wallMs : remindedMs,
  }
}

/** A webhook also gets the end of the test, so that it leaves no open incident. */
export function testMessages({ name, type }: Channel, wallMs: number): readonly Message[] {
  const alert: DescribedAlert = {
    id: alertId(`test/${name}`),
    state: 'new',
    kind: 'test',
    severity: 'warning',
    objectType: 'channel',
    objectName: name,
    stack: '',
    summary: `this is a test of the channel ${name}`,
    startedMs: wallMs,
    endedMs: 0,
    cause: '',
    advice: 'Nothing is wrong.',
    command: '',
  }
  const alerts: readonly DescribedAlert[] =
    type === 'webhook' ? [alert, { ...alert, state: 'ended', endedMs: wallMs }] : [alert]
  return alerts.map((one) => ({ kind: 'test', alerts: [one], leftOut: 0 }))
}

function described(alert: Alert, watch: ProblemWatch): DescribedAlert {
  const problem = alert.state === 'ended' ? undefined : watch.current(alert.id)
  const { Summary = alert.summary, Cause = '', Advice = '', Command = '' } = problem ?? {}
  return {
    ...alert,
    summary: clipped(Summary, TEXT_BYTES),
    cause: clipped(Cause, TEXT_BYTES),
    advice: clipped(Advice, TEXT_BYTES),
    // A part of a command could do harm.
    command: clipped(Command, TEXT_BYTES) === Command ? Command : '',
  }
}
