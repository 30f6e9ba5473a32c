// Builds the HTTP request for each type of receiver. Text from users is never interpreted as markup.

import { unescape as percentDecoded } from 'node:querystring'
import type { ChannelSettings } from '../../api/notify/records.ts'
import { escapeUnits } from '../../lib/text/escape-units.ts'
import { alertmanagerBody } from './alertmanager-body.ts'
import { chatText, chatTitle, worstNews } from './chat-text.ts'
import type { Message } from './message.ts'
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
        headers: { 'content-type': 'text/plain; charset=utf-8', title, ...NTFY_STYLES[worstNews(message) ?? 'none'] },
        body: chatText(message, NTFY_BYTES),
      }
  }
}

function json(body: object): Content {
  return { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
}

/** Slack interprets no markup, mention or link in `plain_text`. The outer `text` is for push notifications. */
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

/** Discord shows no markup or link in a code block, which only backticks can end. */
function discordBody(title: string, message: Message): object {
  const text = chatText(message, DISCORD_BYTES, (part) => part.replace(/`/g, escapeUnits))
  return {
    content: `**${title.replaceAll('_', '\\_')}**\n\`\`\`\n${text}\n\`\`\``,
    allowed_mentions: { parse: [] },
    flags: DISCORD_SUPPRESS_EMBEDS,
  }
}
