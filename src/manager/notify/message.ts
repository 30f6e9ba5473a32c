// The content of a channel's next message, independent of the receiver's format, and the channel's state after its delivery.

import type { Alert, ChannelRecord, ChannelState } from '../../api/notify/records.ts'
import type { Channel } from '../../api/objects.ts'
import { redactNames } from '../rbac/shown-texts.ts'
import type { StoreView } from '../store/types.ts'
import { clipped, problemsOf } from './next-alerts.ts'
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
  /** `news` is about the new and resolved alerts; `reminder` is about all alerts */
  readonly kind: 'news' | 'reminder' | 'test'
  /** all alerts of the channel, critical ones first */
  readonly alerts: readonly DescribedAlert[]
  /** how many problems have no alert, for example because the channel has reached its limit of alerts */
  readonly leftOut: number
}

/** The message that the channel should get now; undefined if it has no new or resolved alerts and no reminder is due. */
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

/** For a channel that is limited to some stacks, hides the names that a viewer of those stacks may not see. */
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

/** The messages of a test. A webhook also gets a message that resolves the test alert, so that no incident stays open. */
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
    // A truncated command could do harm, so leave it out.
    command: clipped(Command, TEXT_BYTES) === Command ? Command : '',
  }
}
