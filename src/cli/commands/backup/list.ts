// `swarmctl backup ls` lists the snapshots in the repository.

import type { SnapshotJson, UnreadableJson } from '../../../api/backups/json.ts'
import { otherClustersText } from '../../../api/backups/other-clusters.ts'
import { unreadableText } from '../../../api/backups/unreadable-text.ts'
import { bytesSize, humanDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, formatFlag, quietFlag } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { printListing, row } from '../../output/listing.ts'
import { askBackups } from './ask-backups.ts'
import { clusterFlag, clusterOf } from './cluster-flag.ts'

/** as restic shows an id */
const ID_LENGTH = 8

async function list(context: Context, flags: Flags, [name = '']: readonly string[]): Promise<void> {
  const cluster = clusterOf(flags)
  const isForScript = flags.on('quiet') || flags.changed('format')
  const query = { name, unreadable: 'true', ...((cluster || !isForScript) && { others: 'true' }) }
  const answer = await askBackups<readonly (SnapshotJson | UnreadableJson)[]>(context, 'GET', 'snapshots', { query })
  const all = answer.filter((one) => one.Kind !== 'unreadable')
  const unreadable = answer.flatMap(({ ID, Kind }) => (Kind === 'unreadable' ? ID : []))
  const snapshots = all.filter(({ Cluster = '' }) => Cluster === cluster)
  const others = otherClustersText(all)
  if (cluster && snapshots.length === 0) {
    const lack = `no other cluster with the id ${cluster} has snapshots${name && ` of ${name}`} here`
    throw new CliError(`${lack}\n${others || 'Only admins see other clusters.'}`)
  }
  const nowMs = context.clock.wallMs()
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    table: `{{.ID}}\t{{.Kind}}\t{{.Name}}\t${cluster && '{{.Stack}}\t'}{{.Node}}\t{{.Size}}\t{{.TakenAt}}\t{{.Age}}`,
    headers: {
      ...{ ID: 'ID', Kind: 'KIND', Name: 'NAME', Stack: 'STACK', Node: 'NODE' },
      ...{ Size: 'SIZE', Run: 'RUN', TakenAt: 'TAKEN AT', Age: 'AGE' },
    },
    rows: snapshots.map(({ ID, Kind, Name, Run, TakenAt, Stack = '', Node = '', SizeBytes }) =>
      row('*swarmd.Snapshot', {
        ...{ ID: ID.slice(0, ID_LENGTH), Kind, Name, Stack, Node, Run: String(Run) },
        Size: SizeBytes === undefined ? '' : bytesSize(SizeBytes),
        TakenAt: `${TakenAt.slice(0, 19)}Z`,
        Age: humanDuration(nowMs - parseTime(TakenAt)),
      }),
    ),
  })
  if (name !== '' && snapshots.length === 0)
    context.stderr.write(`No snapshot belongs to a stack or volume named ${JSON.stringify(name)}.\n`)
  if (unreadable.length > 0)
    context.stderr.write(
      `WARNING: the list leaves out ${unreadableText(unreadable)}: an admin can run \`${PROGRAM} backup repair\`.\n`,
    )
  if (others && !cluster) context.stderr.write(`${others}\n`)
}

export const listCommand: Command = {
  name: 'ls',
  aliases: ['list'],
  usage: '[OPTIONS] [STACK|VOLUME]',
  summary: 'List the snapshots in the repository, the newest last',
  examples:
    '  swarmctl backup ls\n  swarmctl backup ls shop_data\n  swarmctl backup ls --cluster ol7k0iydacr4g3zdkebgnp53l',
  flags: [clusterFlag, formatFlag, quietFlag('Only display IDs')],
  operands: { min: 0, max: 1 },
  completeOperand: 'stack',
  run: list,
}
