// Builds the HTTP request for each type of receiver. Text from users is never interpreted as markup.

import { unescape as percentDecoded } from 'node:querystring'
import type { ChannelSettings } from '../../api/notify/records.ts'
import type { Severity } from '../../api/observe/problems.ts'
import type { Labels } from '../../api/spec.ts'
import { countText } from '../../lib/text/count-text.ts'
import { escapeUnits } from '../../lib/text/escape-units.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { DescribedAlert, Message } from './message.ts'
import type { ChannelRequest } from './sender.ts'

type Content = Pick<ChannelRequest, 'headers' | 'body'>

/** A Slack text object has up to 3,000 characters. */
const SLACK_BYTES = 3_000
/** Discord's `content` has up to 2,000 characters, including the title. */
const DISCORD_BYTES = 1_700
/** ntfy turns a message of 4,096 bytes or more into an attachment. */
const NTFY_BYTES = 4_000
const DISCORD_SUPPRESS_EMBEDS = 4
const NTFY_STYLES = {
  critical: { priority: '4', tags: 'rotating_light' },
  warning: { priority: '3', tags: 'warning' },
  none: { priority: '2', tags: 'white_check_mark' },
} as const

/** Builds the request that delivers `message`. A channel of the type `heartbeat` gets a plain GET request without the message. */
export function channelRequest(channel: ChannelSettings, message?: Message): ChannelRequest {
  const url = new URL(channel.address)
  const authorization = authorizationOf(channel, url)
  url.username = ''
  url.password = ''
  // Without `wait`, Discord answers before it has stored the message, and does not report errors.
  if (channel.type === 'discord') url.searchParams.set('wait', 'true')
  const content = message && contentOf(channel, message)
  return {
    method: content ? 'POST' : 'GET',
    url: url.href,
    headers: { ...content?.headers, ...(authorization && { authorization }) },
    body: content?.body ?? '',
  }
}

function authorizationOf({ type }: ChannelSettings, { username, password }: URL): string {
  if (username === '' && password === '') return ''
  if (type === 'ntfy' && password === '') return `Bearer ${username}`
  return `Basic ${Buffer.from(percentDecoded(`${username}:${password}`)).toString('base64')}`
}

function contentOf(channel: ChannelSettings, message: Message): Content | undefined {
  // The title needs no escaping: only the cluster's name comes from a user, and it has only letters, digits, "_", "." and "-".
  const title = chatTitle(channel.clusterName, message)
  switch (channel.type) {
    case 'heartbeat':
      return undefined
    case 'webhook':
      return json(alertmanagerBody(channel, message))
    case 'slack':
      return json(slackBody(title, message))
    case 'discord':
      return json(discordBody(title, message))
    case 'ntfy':
      return {
        headers: {
          'content-type': 'text/plain; charset=utf-8',
          title,
          ...NTFY_STYLES[highestSeverity(message) ?? 'none'],
        },
        body: chatText(message, NTFY_BYTES),
      }
  }
}

function json(body: object): Content {
  return { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
}

/** Slack interprets no markup, mention or link in `plain_text`. The top-level field `text` is what push notifications show. */
function slackBody(title: string, message: Message): object {
  const entities = (text: string): string =>
    text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
  return {
    text: title,
    mrkdwn: false,
    blocks: [
      { type: 'header', text: { type: 'plain_text', text: title, emoji: false } },
      { type: 'section', text: { type: 'plain_text', text: chatText(message, SLACK_BYTES, entities), emoji: false } },
    ],
  }
}

/** The text goes into a code block, where Discord renders no markup or link. Backticks are escaped, because they could end the block. */
function discordBody(title: string, message: Message): object {
  const text = chatText(message, DISCORD_BYTES, (part) => part.replace(/`/g, escapeUnits))
  return {
    content: `**${title.replaceAll('_', '\\_')}**\n\`\`\`\n${text}\n\`\`\``,
    allowed_mentions: { parse: [] },
    flags: DISCORD_SUPPRESS_EMBEDS,
  }
}

/** The bytes reserved for a chat message's last line, which says how many alerts were left out. */
const FOOTER_BYTES = 120

/** The title of a chat message, such as "prod: 2 new problems, 1 resolved, 3 still open". */
function chatTitle(clusterName: string, { kind, alerts, leftOut }: Message): string {
  if (kind === 'test') return `${clusterName}: test`
  const count = (state: DescribedAlert['state']): number => alerts.filter((alert) => alert.state === state).length
  const [added, ended, open] = [count('new'), count('ended'), count('told') + leftOut]
  const parts = [
    ...(added > 0 ? [countText(added, 'new problem')] : []),
    ...(ended > 0 ? [`${ended} resolved`] : []),
    ...(open > 0 ? [`${open} still open`] : []),
  ]
  return `${clusterName}: ${parts.join(', ')}`
}

/** The highest severity among the open alerts that the message lists; undefined if it lists only resolved ones. */
function highestSeverity(message: Message): Severity | undefined {
  const open = listed(message).filter(({ state }) => state !== 'ended')
  return open.some(({ severity }) => severity === 'critical') ? 'critical' : open[0]?.severity
}

/**
 * The body of a chat message. It includes each alert's cause and advice if the whole text fits into `maxBytes`. Otherwise it has one line
 * per alert, and ends with the number of alerts that did not fit.
 * @param escaped escapes a text for the receiver
 */
function chatText(message: Message, maxBytes: number, escaped = (text: string): string => text): string {
  const alerts = listed(message)
  const whole = escaped(alerts.map((alert) => [headline(alert), ...details(alert)].join('\n')).join('\n\n'))
  if (Buffer.byteLength(whole) <= maxBytes) return whole
  const lines: string[] = []
  let leftBytes = maxBytes - FOOTER_BYTES
  for (const alert of alerts) {
    const line = escaped(headline(alert))
    leftBytes -= Buffer.byteLength(line) + 1
    if (leftBytes < 0) break
    lines.push(line)
  }
  const more = alerts.length - lines.length
  return [...lines, `${more > 0 ? `... and ${more} more. ` : ''}"swarmctl status" shows all open problems.`].join('\n')
}

function listed({ kind, alerts }: Message): readonly DescribedAlert[] {
  const states = kind === 'reminder' ? ['new', 'told', 'ended'] : ['new', 'ended']
  return states.flatMap((state) => alerts.filter((alert) => alert.state === state))
}

function headline({ kind, state, severity, summary }: DescribedAlert): string {
  const label = kind === 'test' ? 'TEST' : state === 'ended' ? 'RESOLVED' : severity.toUpperCase()
  return `${label}: ${summary}`
}

function details({ cause, advice, command }: DescribedAlert): readonly string[] {
  return [cause, advice, command && `$ ${command}`].filter((line) => line !== '').map((line) => `  ${line}`)
}

// A webhook gets version 4 of Alertmanager's format. All alerts of a cluster form one group. As in Alertmanager, each message lists all
// firing alerts, and those that were resolved since the previous message.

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

/** Go's zero time, which Alertmanager sends as `endsAt` of a firing alert. */
const NO_END = '0001-01-01T00:00:00Z'

function alertmanagerBody({ name, clusterName }: ChannelSettings, message: Message): AlertmanagerBody {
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
