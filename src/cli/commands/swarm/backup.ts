// `swarmctl swarm backup` writes the state of the cluster to an encrypted file, or shows the contents of such a file.

import { once } from 'node:events'
import type { Backup } from '../../../api/kinds/backup-archive.ts'
import { KINDS } from '../../../api/kinds/kinds.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { newAgeKey, openAgeFile, sealWithPassphrase } from '../../../lib/crypto/age-file.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { syncOutput, writeFileDurably } from '../../../lib/files/durable-file.ts'
import { bytesSize, humanDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { VERSION } from '../../../lib/version.ts'
import type { Command, Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { BROKEN_PIPE, CliError } from '../../line/cli-error.ts'
import { type Flags, formatFlag, quietFlag, switchType, textType, uintType } from '../../line/flags.ts'
import { printListing, row } from '../../output/listing.ts'
import { openBackup, passphrase } from '../backup-file.ts'
import { openFlags } from '../open-flags.ts'
import { WHICH_BACKUP } from '../which-backup.ts'

const WAYS = ['recipient', 'passphrase-file', 'unlock-key']

async function backup(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [verb, path] = operands
  if (verb === 'inspect' && path !== undefined && operands.length === 2) return inspect(context, flags, path)
  if (verb !== undefined)
    throw new CliError(`unknown operand "${verb}": use "swarm backup inspect FILE" to show a backup`)
  const output = flags.text('output')
  if (output === '' && context.stdout.isTTY) {
    throw new CliError('cowardly refusing to write a backup to a terminal: use --output FILE, or redirect')
  }
  if (flags.changed('identity')) throw new CliError('--identity opens a backup: to seal one, give --recipient')
  const ways = WAYS.filter((name) => flags.changed(name))
  if (ways.length > 1) throw new CliError(`--${ways[0]} and --${ways[1]} cannot be combined`)
  const client = await context.client()
  const sealed = await sealedBackup(context, flags, client)
  await write(context, output, sealed)
  context.stderr.write(`Backup written: ${bytesSize(sealed.length)}\n`)
}

async function sealedBackup(context: Context, flags: Flags, client: ApiClient): Promise<Uint8Array> {
  const recipient = flags.text('recipient')
  if (recipient !== '') return await fetchBackup(client, recipient, flags.uint('snapshot'))
  const secret = flags.on('unlock-key') ? await unlockKey(client) : await newPassphrase(context, flags)
  // The manager encrypts a backup only with a public key, never with a passphrase. So swarmctl sends a temporary public key, decrypts the
  // answer, and encrypts it again with the passphrase. The decryption proves that the answer is whole. Its content is not read, because a
  // newer manager may write a format that this version does not know.
  const key = await newAgeKey()
  const archive = await openAgeFile(await fetchBackup(client, key.recipient, flags.uint('snapshot')), key.identity)
  return await sealWithPassphrase(archive, secret)
}

/** The manager's state, or one of its snapshots, sealed for `recipient`. */
export async function fetchBackup(client: ApiClient, recipient: string, snapshot?: number): Promise<Buffer> {
  const path = snapshot === undefined ? '/swarmd/backup' : `/swarmd/snapshots/${snapshot}/backup`
  const response = await client.stream('GET', path, {
    query: { recipient },
    // Without this header, a manager of 0.9.0 writes the nested format.
    headers: { 'User-Agent': `swarmctl/${VERSION}` },
  })
  const sealed = Buffer.concat(await response.toArray())
  if (sealed.length === Number(response.headers['content-length'])) return sealed
  throw new CliError('the connection to the manager ended before the backup was whole')
}

async function newPassphrase(context: Context, flags: Flags): Promise<string> {
  const first = await passphrase(context, flags, 'Passphrase for the backup: ')
  if (flags.changed('passphrase-file') || !context.stdin.isTTY) return first
  if (first === (await passphrase(context, flags, 'Once more: '))) return first
  throw new CliError('the passphrases differ')
}

async function unlockKey(client: ApiClient): Promise<string> {
  const { UnlockKey } = await client.json<{ readonly UnlockKey: string }>('GET', '/swarm/unlockkey')
  if (UnlockKey !== '') return UnlockKey
  throw new CliError('no unlock key is set: autolock is not turned on')
}

/** Writes to the file or to stdout. If the output is a file, the promise resolves after the data is synced to disk. */
async function write(context: Context, output: string, sealed: Uint8Array): Promise<void> {
  try {
    if (output !== '') return await writeFileDurably(output, sealed, 0o600)
    context.endWithReader(BROKEN_PIPE)
    const { stdout } = context
    if (!stdout.write(sealed)) await once(stdout, 'drain')
    syncOutput(stdout)
  } catch (error) {
    throw new CliError(`failed to write the backup: ${errorMessage(error)}`)
  }
}

async function inspect(context: Context, flags: Flags, path: string): Promise<void> {
  const found = await openBackup(context, flags, path)
  context.stdout.write(described(found, context.clock.wallMs()))
}

function described({ manifest, objects }: Backup, wallMs: number): string {
  const counts = manifest.parts.filter(({ name }) => name !== 'cluster.jsonl')
  const names = objects.flatMap((object) =>
    object.kind === 'service' ? (object.spec.Labels?.[STACK_LABEL] ?? []) : [],
  )
  const managers = objects.flatMap((object) =>
    object.kind === 'node' && object.manager
      ? [`${object.description.Hostname ?? object.id} ${object.manager.address}`]
      : [],
  )
  const rows = [
    ['Swarm', manifest.clusterId],
    ['Created', `${manifest.createdAt} (${humanDuration(wallMs - parseTime(manifest.createdAt))} ago)`],
    ['Index', String(manifest.index)],
    ['Written by', `swarmd ${manifest.version}, feature level ${manifest.featureLevel}`],
    ['Managers', managers.join(', ') || 'none'],
    ['Stacks', [...new Set(names)].sort().join(', ') || 'none'],
    ...counts.map(({ name, count }) => [titleOf(name), String(count)]),
    ['Whole', 'yes'],
  ]
  return rows.map(([name, value]) => `${`${name}:`.padEnd(11)} ${value}\n`).join('')
}

/**
 * The row title for a file of the backup. The file of stack objects is titled `Exceptions`, because they hold the stacks' rbac exceptions,
 * and because another row, `Stacks`, lists the stacks that have services.
 */
function titleOf(file: string): string {
  return file === KINDS.stack.backup.file
    ? 'Exceptions'
    : `${file[0]!.toUpperCase()}${file.slice(1).replace('.jsonl', '')}`
}

export const backupCommand: Command = {
  name: 'backup',
  usage: '[OPTIONS] | inspect FILE',
  summary: 'Save the cluster state, without volumes, to an encrypted file',
  seeAlso: WHICH_BACKUP,
  examples: `  swarmctl swarm backup > swarm.age             # asks for a passphrase
  swarmctl swarm backup --recipient age1… -o swarm.age
  swarmctl swarm backup --snapshot 120034 > earlier.age
  swarmctl swarm backup inspect swarm.age
  swarmctl swarm init --from-backup swarm.age   # on a new machine`,
  flags: [
    ...openFlags.map((flag) =>
      flag.name === 'passphrase-file' ? { ...flag, help: 'Seal or open with the passphrase in this file' } : flag,
    ),
    { name: 'output', short: 'o', type: textType, help: 'Write to this file instead of STDOUT' },
    { name: 'recipient', short: 'r', type: textType, help: 'Seal for the owner of this age key (age1…)' },
    {
      name: 'snapshot',
      type: uintType,
      help: 'Take this earlier state of the manager, see "swarm snapshots"',
      complete: [],
    },
    { name: 'unlock-key', type: switchType, help: 'Seal with the unlock key of the swarm' },
  ],
  operands: { min: 0, max: 2 },
  run: backup,
}

interface SnapshotJson {
  readonly Index: number
  readonly Term: number
  readonly SizeBytes: number
  /** The time at which a newer snapshot replaced this one; undefined for the latest snapshot. */
  readonly ReplacedAt?: string
}

/** `swarmctl swarm snapshots` lists the snapshots of the cluster's state on this manager's disk, or shows the contents of one snapshot. */
async function showSnapshots(context: Context, flags: Flags, [index]: readonly string[]): Promise<void> {
  const client = await context.client()
  if (index !== undefined) {
    const contents = await client.json<object>('GET', `/swarmd/snapshots/${encodeURIComponent(index)}`)
    context.stdout.write(`${JSON.stringify(contents, undefined, 4)}\n`)
    return
  }
  const snapshots = await client.json<readonly SnapshotJson[]>('GET', '/swarmd/snapshots')
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    table: '{{.Index}}\t{{.Term}}\t{{.Size}}\t{{.Replaced}}',
    headers: { Index: 'INDEX', Term: 'TERM', Size: 'SIZE', Replaced: 'REPLACED', ReplacedAt: 'REPLACED AT' },
    rows: snapshots.map(({ Index, Term, SizeBytes, ReplacedAt = '' }) =>
      row('*swarm.Snapshot', {
        ID: String(Index),
        Index: String(Index),
        Term: String(Term),
        Size: bytesSize(SizeBytes),
        Replaced: ReplacedAt === '' ? '' : `${humanDuration(context.clock.wallMs() - parseTime(ReplacedAt))} ago`,
        ReplacedAt,
      }),
    ),
  })
}

export const snapshotsCommand: Command = {
  name: 'snapshots',
  usage: '[OPTIONS] [INDEX]',
  summary: 'List the snapshots on the disk of this manager, or show what is in one',
  examples: `  swarmctl swarm update --max-snapshots 3     # keep three earlier states
  swarmctl swarm snapshots
  swarmctl swarm snapshots 120034             # what is in one
  swarmctl swarm init --force-new-cluster --from-snapshot 120034`,
  flags: [formatFlag, quietFlag('Only display indexes')],
  operands: { min: 0, max: 1 },
  run: showSnapshots,
}
