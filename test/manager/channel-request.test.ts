// Each type of channel gets a request within its receiver's limits, in which what users wrote stays text.

import t from 'tap'
import type { ProblemJson } from '../../src/api/observe/problems.ts'
import { settingsFromJson } from '../../src/api/responses/channel-json.ts'
import { channelRequest } from '../../src/manager/notify/channel-request.ts'
import { type Attempt, NotifiedCluster } from '../sim/subsystems/notified-cluster.ts'

const HOSTILE = '<!channel> @everyone ``` <b>&[x](https://evil.test) *a*\r\nTitle: x\u001b[2J\u202e'
const SHOWN = String.raw`<!channel> @everyone ${'```'} <b>&[x](https://evil.test) *a*\u000d\u000aTitle: x\u001b[2J\u202e`

async function requestsAbout(count: number, over: Partial<ProblemJson>): Promise<Readonly<Record<string, Attempt>>> {
  const cluster = new NotifiedCluster()
  for (const Type of ['webhook', 'slack', 'discord', 'ntfy']) await cluster.create(Type, { Type, ClusterName: 'a_b_c' })
  for (let at = 0; at < count; at++) cluster.begin(`web${at}`, over)
  await cluster.clock.advance(60_000)
  await cluster.stop()
  t.equal(cluster.attempts.length, 4, 'one message for each channel')
  return Object.fromEntries(cluster.attempts.map((attempt) => [attempt.channel, attempt]))
}

t.test('markup, mentions, links and escape codes stay text', async (t) => {
  const { webhook, slack, discord, ntfy } = await requestsAbout(1, { Summary: HOSTILE, Severity: 'critical' })
  const text = (summary: string) => `CRITICAL: ${summary}\n  no suitable node\n  Add a node.\n  $ swarmctl why web0`
  const title = 'a_b_c: 1 new problem'
  const inSlack = SHOWN.replace('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
  t.same(JSON.parse(slack!.body), {
    text: title,
    mrkdwn: false,
    blocks: [
      { type: 'header', text: { type: 'plain_text', text: title, emoji: false } },
      { type: 'section', text: { type: 'plain_text', text: text(inSlack), emoji: false } },
    ],
  })
  t.same(JSON.parse(discord!.body), {
    content: `**a\\_b\\_c: 1 new problem**\n\`\`\`\n${text(SHOWN.replaceAll('`', '\\u0060'))}\n\`\`\``,
    allowed_mentions: { parse: [] },
    flags: 4,
  })
  t.equal(discord!.url, 'http://127.0.0.1/discord?wait=true')
  t.has(ntfy, { body: text(SHOWN), headers: { title, priority: '4', 'content-type': 'text/plain; charset=utf-8' } })
  t.has(JSON.parse(webhook!.body), {
    version: '4',
    commonLabels: { alertname: 'ReplicasMissing', service: 'web0', stack: 'shop', severity: 'critical' },
    commonAnnotations: { summary: SHOWN },
  })
})

t.test('500 problems are one message within the limit of each receiver', async (t) => {
  for (const Summary of ['web is down', '&`'.repeat(400), '😀'.repeat(400)]) {
    const { webhook, slack, discord, ntfy } = await requestsAbout(500, { Summary })
    const { blocks } = JSON.parse(slack!.body) as { blocks: readonly { text: { text: string } }[] }
    const { content } = JSON.parse(discord!.body) as { content: string }
    for (const [text, size, limit] of [
      [blocks[1]!.text.text, blocks[1]!.text.text.length, 3_000],
      [content, content.length, 2_000],
      [ntfy!.body, Buffer.byteLength(ntfy!.body), 4_095],
    ] as const) {
      const lines = text.match(/WARNING: /g)?.length ?? 0
      t.ok(size <= limit && lines > 0 && !/\p{Cs}/u.test(text))
      t.match(text, `... and ${500 - lines} more.`)
    }
    t.match(JSON.parse(webhook!.body), { alerts: { length: 500 }, truncatedAlerts: 0 })
  }
})

t.test('a command that does not fit is left out, not cut', async (t) => {
  const { ntfy } = await requestsAbout(1, { Command: `swarmctl volume rm ${'a'.repeat(300)}` })
  t.notMatch(ntfy!.body, 'volume rm')
})

t.test('credentials move from the address into a header', async (t) => {
  const sent = (Type: string, credentials: string) => {
    const Address = `https://${credentials}@127.0.0.1/topic?a=b`
    const { url, headers } = channelRequest(settingsFromJson({ Name: 'ops', Type, Address }, 'id'))
    t.equal(url, 'https://127.0.0.1/topic?a=b')
    return headers.authorization
  }
  const basic = (pair: string) => `Basic ${Buffer.from(pair).toString('base64')}`
  t.equal(sent('webhook', 'ann:p%2Fä@ss'), basic('ann:p/ä@ss'))
  t.equal(sent('webhook', 'ann:100%'), basic('ann:100%'))
  t.equal(sent('heartbeat', 'key'), basic('key:'))
  t.equal(sent('ntfy', 'tk_abc'), 'Bearer tk_abc')
  t.equal(sent('ntfy', ':tk_abc'), basic(':tk_abc'))
})
