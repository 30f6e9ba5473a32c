// `swarmctl stats` shows what the tasks of the cluster use, now or over the last hours.

import { USAGE_GROUPS, type UsageGroup, type UsageJson, type UsageRowJson } from '../../../api/observe/usage.ts'
import { usageSinceMs } from '../../../api/observe/usage-report.ts'
import { wordOf } from '../../../api/routes/route-values.ts'
import { compareNatural } from '../../../lib/go-text/natural-order.ts'
import { ValueError } from '../../../lib/go-text/strconv.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Command, Context } from '../../command.ts'
import { reference } from '../../docker/names.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, formatFlag, parsed, textType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { highest, usageTable } from './usage-table.ts'

const ORDERS = ['name', 'cpu', 'memory', 'net'] as const
type Order = (typeof ORDERS)[number]

/** Maximum number of nodes that are named as not answering. In a large outage, a line for each would push the table off the screen. */
const MAX_NAMED_NODES = 10

/** Sort keys. Rows with a higher value come first. */
const WEIGHTS: Readonly<Record<Order, (row: UsageRowJson) => number>> = {
  name: () => 0,
  cpu: (row) => (row.Series?.Mean ?? row).Cores,
  memory: ({ Series, MemoryBytes }) => (Series ? (highest(Series.PeakMemoryBytes) ?? 0) : MemoryBytes),
  net: (row) => (row.Series?.Mean ?? row).ReceivedBytesPerSecond + (row.Series?.Mean ?? row).SentBytesPerSecond,
}

async function run(context: Context, flags: Flags, services: readonly string[]): Promise<void> {
  const client = await context.client()
  const by = wordOf(flags.text('by') || 'service', ...USAGE_GROUPS) as UsageGroup
  const since = flags.text('since')
  const query = new URLSearchParams([
    ['by', by],
    ['since', since],
    ['stack', flags.text('stack')],
    ['node', await reference(client, flags.text('node'))],
    ...services.map((service): [string, string] => ['service', service]),
  ])
  const { Rows, Missing } = await client.json<UsageJson>('GET', `/swarmd/stats?${query.toString()}`)
  const weight = WEIGHTS[wordOf(flags.text('sort') || 'name', ...ORDERS) as Order]
  const rows = [...Rows].sort((a, b) => weight(b) - weight(a) || compareNatural(a.Name, b.Name))
  context.stdout.write(usageTable(rows, { by, hasHistory: since !== '', format: flags.text('format') }))
  if (Missing.length > 0) throw new CliError(missingLines(Missing).join('\n'))
}

function missingLines(missing: UsageJson['Missing']): readonly string[] {
  const lines = missing
    .slice(0, MAX_NAMED_NODES)
    .map(({ Node, Reason }) => printable(`the usage on node ${Node} is missing: ${Reason}`))
  return missing.length > lines.length ? [...lines, `the usage on ${missing.length} nodes is missing in all`] : lines
}

function checkSince(text: string): void {
  if (usageSinceMs(text) === undefined) throw new ValueError('must be a duration of up to 24h, such as 30m')
}

export const statsCommand: Command = {
  name: 'stats',
  usage: '[OPTIONS] [SERVICE...]',
  summary: 'Show the CPU, memory and traffic of services, stacks or nodes',
  examples: `  # Who eats this node?
  ${PROGRAM} stats --node worker-1 --sort cpu

  # Is the memory limit right?
  ${PROGRAM} stats --since 24h shop_web

  # How full are the nodes?
  ${PROGRAM} stats --by node`,
  flags: [
    {
      name: 'by',
      type: parsed('string', (text) => wordOf(text, ...USAGE_GROUPS)),
      help: 'One row for each "service", "stack", "task" or "node"',
      shownDefault: '"service"',
      complete: USAGE_GROUPS,
    },
    formatFlag,
    { name: 'node', type: textType, help: 'Count only the tasks on this node', complete: 'node' },
    {
      name: 'since',
      type: parsed('duration', checkSince),
      help: 'Show means, peaks and plots of this time (at most "24h")',
    },
    {
      name: 'sort',
      type: parsed('string', (text) => wordOf(text, ...ORDERS)),
      help: 'Sort by "name", "cpu", "memory" or "net"',
      shownDefault: '"name"',
      complete: ORDERS,
    },
    { name: 'stack', type: textType, help: 'Count only the services of this stack', complete: 'stack' },
  ],
  operands: { min: 0, max: undefined },
  completeOperand: 'service',
  run,
}
