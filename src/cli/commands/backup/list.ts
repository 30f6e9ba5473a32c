// `swarmctl backup ls` lists the snapshots in the repository.

import type { SnapshotJson } from '../../../api/backups/json.ts'
import { bytesSize, humanDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Command, Context } from '../../command.ts'
import { type Flags, formatFlag, quietFlag } from '../../line/flags.ts'
import { printListing, row } from '../../output/listing.ts'
import { askBackups } from './ask-backups.ts'

/** as restic shows an id */
const ID_LENGTH = 8

async function list(context: Context, flags: Flags, [name = '']: readonly string[]): Promise<void> {
  const snapshots = await askBackups<readonly SnapshotJson[]>(context, 'GET', 'snapshots', { query: { name } })
  const nowMs = context.clock.wallMs()
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    table: '{{.ID}}\t{{.Kind}}\t{{.Name}}\t{{.Node}}\t{{.Size}}\t{{.TakenAt}}\t{{.Age}}',
    headers: {
      ...{ ID: 'ID', Kind: 'KIND', Name: 'NAME', Stack: 'STACK', Node: 'NODE' },
      ...{ Size: 'SIZE', Run: 'RUN', TakenAt: 'TAKEN AT', Age: 'AGE' },
    },
    rows: snapshots.map(({ ID, Kind, Name, Run, TakenAt, Stack = '', Node = '', SizeBytes, Mark }) =>
      row('*swarmd.Snapshot', {
        ...{ ID: ID.slice(0, ID_LENGTH), Kind: Mark ?? Kind, Name, Stack, Node, Run: String(Run) },
        Size: SizeBytes === undefined ? '' : bytesSize(SizeBytes),
        TakenAt: `${TakenAt.slice(0, 19)}Z`,
        Age: humanDuration(nowMs - parseTime(TakenAt)),
      }),
    ),
  })
  if (name !== '' && snapshots.length === 0)
    context.stderr.write(`No snapshot belongs to a stack or volume named ${JSON.stringify(name)}.\n`)
}

export const listCommand: Command = {
  name: 'ls',
  aliases: ['list'],
  usage: '[OPTIONS] [STACK|VOLUME]',
  summary: 'List the snapshots in the repository, the newest last',
  examples: '  swarmctl backup ls\n  swarmctl backup ls shop_data',
  flags: [formatFlag, quietFlag('Only display IDs')],
  operands: { min: 0, max: 1 },
  completeOperand: 'stack',
  run: list,
}
