// `swarmctl backup recover` brings a whole cluster back from its repository, on a machine that is in no cluster.

import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import type { RecoveredJson, RecoverLine, RecoverRequest } from '../../../api/backups/recover-json.ts'
import { errorCode } from '../../../lib/errors.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { localZone } from '../../../lib/time/time-zone.ts'
import type { Command, Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, switchType, textType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { noteRestoredEncryption } from '../encryption-notes.ts'
import { warnOfRestoredUsers } from '../rbac-shared.ts'
import { warnOfRestoredPorts } from '../restored-ports.ts'
import { availability, joinFlags, listenAddress, printJoinCommands, printUnlockKey } from '../swarm/commands.ts'
import { parseMoment } from '../volume/parse-moment.ts'
import { WHICH_RESTORE } from '../which-backup.ts'
import { passwordOf, REPOSITORY_FLAGS, readRepositoryFlags } from './repository-flags.ts'

const MAX_NAMED_VOLUMES = 10
const OLD_MACHINES = `An old worker can join after "${PROGRAM} swarm leave". Its volumes may be newer than the backup:
they are kept, and "${PROGRAM} volume use" goes back to them.
Old managers with a majority go on as a second cluster. Save its state with "${PROGRAM} swarm backup" there,
and then run "${PROGRAM} swarm leave --force" on each.`

async function recover(context: Context, flags: Flags, [address = '']: readonly string[]): Promise<void> {
  const options: RecoverRequest = {
    ...momentOf(context, flags),
    Cluster: flags.text('cluster'),
    Rehearsal: flags.on('rehearsal'),
    TrustWorkers: flags.on('trust-workers'),
    ListenAddr: listenAddress(flags),
    AdvertiseAddr: flags.text('advertise-addr'),
    DataPathAddr: flags.text('data-path-addr'),
    Availability: availability(flags),
  }
  const body: RecoverRequest = {
    ...options,
    Access: await readRepositoryFlags(context, flags, address),
    ...(flags.changed('old-password-file') && {
      OldPassword: await passwordOf(context, flags, 'old-password-file', ''),
    }),
  }
  const client = await context.client()
  context.stdout.write('Reading the repository. This may take some minutes.\n')
  const recovered = await follow(context, client, body)
  context.stdout.write(context.pasteable(report(recovered)))
  if (!recovered.Rehearsal) context.stdout.write(context.pasteable(`${OLD_MACHINES}\n\n`))
  await noteRestoredEncryption(context, client)
  await warnOfRestoredPorts(context, client, recovered.NodeID)
  await warnOfRestoredUsers(context, client)
  await printJoinCommands(context, client, recovered.NodeID, ['worker'])
  await printUnlockKey(context, client)
  context.stdout.write(context.pasteable(`"${PROGRAM} status" shows what still waits.\n`))
  if (recovered.FailedImages.length > 0)
    throw new CliError(section('The cluster is recovered, but lacks these images:', recovered.FailedImages).trim())
}

function momentOf({ environment: { TZ }, clock }: Context, flags: Flags): Pick<RecoverRequest, 'At' | 'Snapshot'> {
  if (!flags.changed('at')) return {}
  const { AgoMs, ...moment } = parseMoment(flags.text('at'), clock.wallMs(), localZone(TZ))
  return AgoMs === undefined ? moment : { At: formatTime(clock.wallMs() - AgoMs) }
}

async function follow(context: Context, client: ApiClient, body: RecoverRequest): Promise<RecoveredJson> {
  const answer = await client.stream('POST', '/swarmd/backups/recover', { body })
  for await (const text of linesOf(answer)) {
    const line = JSON.parse(text) as RecoverLine
    if ('Recovered' in line) return line.Recovered
    if ('Error' in line) throw new CliError(line.Error)
    if ('Warning' in line) context.stderr.write(`WARNING: ${line.Warning}\n`)
    else context.stdout.write(context.pasteable(`${line.Progress}\n`))
  }
  throw new CliError('the connection to swarmd has ended before the cluster was recovered: repeat the command')
}

/** A lost connection only ends the lines. */
async function* linesOf(answer: Readable): AsyncIterable<string> {
  try {
    yield* createInterface({ input: answer })
  } catch (error) {
    if (errorCode(error) !== 'ECONNRESET') throw error
  }
}

function report({ StateTakenAt, Rehearsal, IsRepeated, Restoring, Unplaced, Notices }: RecoveredJson): string {
  const volumes = someOf([...new Set(Restoring.map(({ Name }) => Name))].sort(), MAX_NAMED_VOLUMES)
  return [
    `The cluster ${IsRepeated ? 'was recovered already,' : 'is recovered'} as of ${StateTakenAt.slice(0, 19)}Z. Its former nodes are given up.\n`,
    Rehearsal
      ? 'This is a rehearsal: it sends no notification, runs no schedule, orders no certificate, and only reads the repository.\n'
      : '',
    volumes && `Services start when their volumes are restored: ${volumes}\n`,
    '\n',
    section('These services wait for a node:', Unplaced),
    section('Check these:', Notices),
  ].join('')
}

function section(title: string, lines: readonly string[]): string {
  return lines.length === 0 ? '' : `${title}\n${lines.map((line) => `  - ${line}\n`).join('')}\n`
}

export const recoverCommand: Command = {
  name: 'recover',
  usage: '[OPTIONS] REPOSITORY',
  summary: 'Restore the whole cluster from its repository, on a new machine',
  seeAlso: WHICH_RESTORE,
  examples: `  swarmctl backup recover s3:https://s3.example.com/shop \\
    --password-file key --env-file s3.env

  # Try it on a spare machine, beside the living cluster
  swarmctl backup recover /mnt/nas/shop --password-file key --rehearsal

  # If workers have survived, keep them and their newer data instead
  restic -r /mnt/nas/shop -p key restore latest --tag kind=state --target .
  swarmctl swarm init --from-backup state.age --identity identity.age \\
    --passphrase-file key`,
  flags: [
    ...joinFlags,
    ...REPOSITORY_FLAGS,
    {
      name: 'at',
      type: textType,
      help: 'Take the last state up to this time or age, or the snapshot with this ID',
      shownDefault: 'latest',
      complete: [],
    },
    { name: 'cluster', type: textType, help: 'Recover this cluster, if the repository has several', complete: [] },
    {
      name: 'old-password-file',
      type: textType,
      help: 'Also try the password in this file on the state, if restic has changed it',
    },
    { name: 'rehearsal', type: switchType, help: 'Try the recovery beside the living cluster, without acting for it' },
    { name: 'trust-workers', type: switchType, help: 'Also load the images that only a worker had' },
  ],
  operands: { min: 1, max: 1 },
  run: recover,
}
