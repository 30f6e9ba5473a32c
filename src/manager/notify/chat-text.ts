// Formats a message as plain text for chats.

import type { Severity } from '../../api/observe/problems.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { DescribedAlert, Message } from './message.ts'

/** room for the last line, which counts what is left out */
const FOOTER_BYTES = 120

/** "prod: 2 new problems, 1 resolved, 3 still open" */
export function chatTitle(clusterName: string, { kind, alerts, leftOut }: Message): string {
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
export function worstNews(message: Message): Severity | undefined {
  const open = listed(message).filter(({ state }) => state !== 'ended')
  return open.some(({ severity }) => severity === 'critical') ? 'critical' : open[0]?.severity
}

/**
 * The body of a chat message. It includes each alert's cause and advice if the whole text fits into `maxBytes`. Otherwise it has one line
 * per alert, and ends with the number of alerts that did not fit.
 * @param escaped escapes a text for the receiver
 */
export function chatText(message: Message, maxBytes: number, escaped = (text: string): string => text): string {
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
