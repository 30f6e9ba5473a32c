// Builds a message in version 4 of Alertmanager's webhook format. All alerts of a cluster form one group. As in Alertmanager, each message
// lists all firing alerts, and those that were resolved since the previous message.

import type { ChannelSettings } from '../../api/notify/records.ts'
import type { Labels } from '../../api/spec.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { DescribedAlert, Message } from './message.ts'

export interface AlertmanagerAlert {
  readonly status: 'firing' | 'resolved'
  readonly labels: Labels
  readonly annotations: Labels
  readonly startsAt: string
  readonly endsAt: string
  readonly generatorURL: string
  readonly fingerprint: string
}

export interface AlertmanagerBody {
  readonly receiver: string
  readonly status: 'firing' | 'resolved'
  readonly alerts: readonly AlertmanagerAlert[]
  readonly groupLabels: Labels
  readonly commonLabels: Labels
  readonly commonAnnotations: Labels
  readonly externalURL: string
  readonly version: '4'
  readonly groupKey: string
  readonly truncatedAlerts: number
}

/** Go's zero time */
const NO_END = '0001-01-01T00:00:00Z'

export function alertmanagerBody({ name, clusterName }: ChannelSettings, message: Message): AlertmanagerBody {
  const alerts = message.alerts.map((alert) => alertOf(clusterName, alert))
  // A test gets its own group, so that resolving it does not close a real incident.
  const groupLabels = { ...(message.kind === 'test' && { alertname: 'Test' }), cluster: clusterName }
  const pairs = Object.entries(groupLabels).map(([label, value]) => `${label}="${value}"`)
  return {
    receiver: name,
    status: alerts.some(({ status }) => status === 'firing') ? 'firing' : 'resolved',
    alerts,
    groupLabels,
    commonLabels: common(alerts.map(({ labels }) => labels)),
    commonAnnotations: common(alerts.map(({ annotations }) => annotations)),
    externalURL: '',
    version: '4',
    groupKey: `{}:{${pairs.join(', ')}}`,
    truncatedAlerts: message.leftOut,
  }
}

function alertOf(cluster: string, alert: DescribedAlert): AlertmanagerAlert {
  const { kind, state, severity, stack, summary, cause, advice, command } = alert
  const alertname = kind.replace(/(?:^|-)(.)/g, (_, letter: string) => letter.toUpperCase())
  return {
    status: state === 'ended' ? 'resolved' : 'firing',
    labels: withoutEmpty({ alertname, [alert.objectType]: alert.objectName, cluster, severity, stack }),
    annotations: withoutEmpty({ summary, description: cause, advice, command }),
    startsAt: formatTime(alert.startedMs),
    endsAt: state === 'ended' ? formatTime(alert.endedMs) : NO_END,
    generatorURL: '',
    fingerprint: alert.id,
  }
}

function withoutEmpty(labels: Labels): Labels {
  return Object.fromEntries(Object.entries(labels).filter(([, value]) => value !== ''))
}

function common([first = {}, ...others]: readonly Labels[]): Labels {
  return Object.fromEntries(Object.entries(first).filter(([name, value]) => others.every((one) => one[name] === value)))
}
