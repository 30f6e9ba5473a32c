// `swarmctl route logs` prints the requests that the proxies have served. Most of each line comes from untrusted clients, so it must not be
// able to control the terminal or fake another field.

import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { type AccessEntry, type AccessLogLine, statusRangesOf } from '../../api/http/access-log.ts'
import { wordOf } from '../../api/routes/route-values.ts'
import { escapeUnits, printable } from '../../lib/text/escape-units.ts'
import type { Command, Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, parsed, switchType, textType } from '../line/flags.ts'
import { checkTail, sinceSeconds } from './service/logs.ts'

async function run(context: Context, flags: Flags, [of = '']: readonly string[]): Promise<void> {
  const follow = flags.on('follow')
  const query = {
    of: of.replace(/^https?:\/\/([^/]*).*/i, '$1'),
    status: flags.list('status').join(),
    since: sinceSeconds(flags.text('since'), context.clock.wallMs()),
    tail: flags.maybe('tail'),
    follow,
  }
  const options = { query, ...(follow && { signal: context.interrupted(), lasts: 'endless' as const }) }
  const body = await (await context.client()).stream('GET', '/swarmd/routes/logs', options)
  const format = flags.text('format').toLowerCase() === 'json' ? JSON.stringify : textLine
  context.endWithReader(0)
  let isWhole = true
  try {
    for await (const text of createInterface({ input: body })) {
      const line = JSON.parse(text) as AccessLogLine
      if ('Problem' in line) {
        isWhole = false
        context.stderr.write(`${printable(line.Problem)}\n`)
      } else if (!context.stdout.write(`${printable(format(line))}\n`)) await once(context.stdout, 'drain')
    }
  } catch (error) {
    if (follow && context.interrupted().aborted) return
    throw error
  }
  if (!isWhole) throw new CliError('the log is incomplete')
}

function textLine(entry: AccessEntry & { readonly Node: string }): string {
  const { Time, Node, Client, User, Method, Host, URI, Status, Bytes, DurationMs, Service, UserAgent } = entry
  const time = Time.replace(/(\.\d{3})\d+/, '$1')
  const words = [
    time,
    Node,
    Service,
    Client,
    User,
    Method,
    Host,
    URI,
    `${Status}`,
    `${Bytes}B`,
    `${DurationMs.toFixed(1)}ms`,
  ]
  return `${words.map((word) => word.replace(/[\s"\\]/g, escapeUnits) || '-').join(' ')} ${JSON.stringify(UserAgent)}`
}

export const routeLogsCommand: Command = {
  name: 'logs',
  usage: '[OPTIONS] [HOST|SERVICE]',
  summary: 'Fetch the requests that the proxies have served',
  examples: `  swarmctl route logs -f --tail 20 shop.example.com
  swarmctl route logs --since 10m --status 5xx --format json web`,
  flags: [
    { name: 'follow', short: 'f', type: switchType, help: 'Follow log output' },
    {
      name: 'format',
      type: parsed('string', (text) => wordOf(text, 'text', 'json')),
      help: 'Print each request as "text" or "json"',
      shownDefault: '"text"',
    },
    {
      name: 'since',
      type: textType,
      help: 'Show requests since timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "42m" for 42 minutes)',
    },
    {
      name: 'status',
      type: parsed('list', statusRangesOf),
      help: 'Show only answers with this status (e.g. "404", "5xx" or "400-403")',
    },
    {
      name: 'tail',
      short: 'n',
      type: parsed('string', checkTail),
      help: 'Number of past requests to show',
      shownDefault: '"all"',
    },
  ],
  operands: { min: 0, max: 1 },
  completeOperand: 'service',
  run,
}
