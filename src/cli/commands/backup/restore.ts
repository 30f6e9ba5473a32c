// `swarmctl backup restore` asks the managers to restore volumes, and shows the progress. The restore goes on without the client.

import type {
  RestoredVolumeJson,
  RestoreJson,
  RestoreRequest,
  RestoreStopJson,
} from '../../../api/backups/restore-json.ts'
import { DAMAGED_SUFFIX } from '../../../api/messages/backup-commands.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { listedReference } from '../../../api/volumes/references.ts'
import { bytesSize } from '../../../lib/go-text/units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { localZone } from '../../../lib/time/time-zone.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, noWaitFlag, switchType, textType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { confirm } from '../../prompts.ts'
import { momentText } from '../volume/moment-text.ts'
import { parseMoment } from '../volume/parse-moment.ts'
import { followProgress, type Reading, type VolumeProgress } from '../volume/restore-progress.ts'
import { WHICH_RESTORE } from '../which-backup.ts'
import { askBackups } from './ask-backups.ts'
import { clusterFlag, clusterOf } from './cluster-flag.ts'

/** The command waits this long for the tasks to start again. It succeeds even if they do not. */
const START_WITHIN_MS = 30_000

async function restore(context: Context, flags: Flags, [Name = '']: readonly string[]): Promise<void> {
  const { stdout, clock, environment } = context
  const named = { Name, IsStack: flags.on('stack') }
  if (flags.on('stop')) return stop(context, flags, named)
  const [at, To] = [flags.text('at'), flags.text('to')]
  if (flags.changed('to') && !To) throw new CliError('--to needs the name of a new volume')
  const moment = flags.changed('at') ? parseMoment(at, clock.wallMs(), localZone(environment.TZ)) : {}
  const Cluster = clusterOf(flags)
  const body: RestoreRequest = {
    ...named,
    ...moment,
    ...(To && { To }),
    ...(Cluster && { Cluster }),
    ...(flags.on('only') && { Only: true }),
    ...(flags.on('partial') && { Partial: true }),
    Force: flags.on('force'),
  }
  const { State, Volumes } = await begin(context, flags, body)
  if (State === 'done') {
    stdout.write(`That restore is done already, so nothing was changed.${To ? '' : ' --force repeats it.'}\n`)
    return
  }
  if (State === 'running') stdout.write('That restore is under way already.\n')
  if (flags.on('dry-run') || flags.on('detach')) return
  const restored = await follow(context, Volumes, `${PROGRAM} backup restore --stop ${shellText([To || Name])}`)
  for (const volume of restored) {
    const late = volume.Starting ? ` Its tasks have not started yet: see \`${PROGRAM} status\`.` : ''
    stdout.write(context.pasteable(`${volume.Name} is restored on node ${volume.Node}.${keptText(volume)}${late}\n`))
  }
  if (flags.on('partial')) stdout.write(`Each file that could not be read in full ends with "${DAMAGED_SUFFIX}".\n`)
}

/** Shows the plan before anything changes. At a terminal, asks for confirmation if it restores more than the user named. */
async function begin(context: Context, flags: Flags, request: RestoreRequest): Promise<RestoreJson> {
  const { stdin, stdout, clock } = context
  const send = (more: RestoreRequest): Promise<RestoreJson> =>
    askBackups<RestoreJson>(context, 'POST', 'restores/create', { body: { ...request, ...more } })
  const plan = await send({ DryRun: true })
  const nowMs = clock.wallMs()
  const shown = linesOf(plan, nowMs)
  for (const line of shown) stdout.write(context.pasteable(`${line}\n`))
  if (plan.State !== 'planned') return plan
  const { Folders = [] } = plan
  const unnamed = plan.Unnamed.filter((name) => !Folders.includes(name)).join(', ')
  if (unnamed) stdout.write(`This also restores ${unnamed}; --only restores ${request.Name} alone.\n`)
  const folders = Folders.join(', ')
  if (folders)
    stdout.write(
      `This replaces ${folders}, which programs of the host may use too; --only restores the volumes alone.\n`,
    )
  if (flags.on('dry-run')) return plan
  const asks = (unnamed || folders) && stdin.isTTY && stdout.isTTY && !flags.on('yes')
  if (folders && !asks && !flags.on('yes'))
    throw new CliError(`Nothing was restored. Without a terminal, add --yes to replace ${folders}.`)
  const question = folders
    ? `Restore all of this, and replace ${folders}?`
    : `Restore all ${plan.Volumes.length} volumes?`
  if (asks && !(await confirm(context, `${question} [y/N] `))) throw new CliError('Nothing was restored.')
  const begun = await send(asks || folders ? { Agreed: plan.Volumes.map(({ Snapshot }) => Snapshot) } : {})
  // A run may have ended since the plan.
  for (const line of linesOf(begun, nowMs)) if (!shown.includes(line)) stdout.write(context.pasteable(`${line}\n`))
  return begun
}

function linesOf({ State, Volumes, Notes }: RestoreJson, nowMs: number): readonly string[] {
  const lines = Volumes.map(({ Name, Snapshot, TakenAt, SizeBytes }) => {
    const time = momentText(TakenAt, nowMs)
    return `${Name} ${State === 'done' ? 'was restored earlier from' : 'gets'} the snapshot ${Snapshot.slice(0, 8)} of ${time}, ${bytesSize(SizeBytes)}.`
  })
  return [...lines, ...Notes]
}

function keptText(volume: VolumeJson): string {
  const { Name, Restored } = volume
  const { KeptAs, Replaced, ReplacedSnapshot } = Restored ?? {}
  if (ReplacedSnapshot)
    return ` The disk had no room for its former data, so that is in the repository: \`${PROGRAM} backup restore ${shellText([listedReference(volume)])} --at ${ReplacedSnapshot.slice(0, 8)}\` goes back to it.`
  if (Replaced && isFolder(Name))
    return ` Its former contents are kept in ${Replaced.Name}: to go back, scale its services to 0, and exchange the two.`
  if (!KeptAs && Replaced && !isKeptOnItsNode(volume))
    return ` If node ${Replaced.NodeReference ?? Replaced.Node} returns, it keeps the former data as ${Replaced.Name}.`
  const kept = KeptAs ?? (Replaced && listedReference(Replaced))
  if (!kept) return ''
  return ` Its former data is kept: after scaling its services to 0, \`${PROGRAM} volume use ${kept}\` goes back to it.`
}

async function stop(context: Context, flags: Flags, body: RestoreRequest): Promise<void> {
  const other = ['at', 'to', 'cluster', 'only', 'force', 'dry-run'].find((name) => flags.changed(name))
  if (other) throw new CliError(`--stop takes only the name of a volume or stack, and no --${other}`)
  const { Stopped, Notes = [] } = await askBackups<RestoreStopJson>(context, 'POST', 'restores/stop', { body })
  context.stdout.write(
    Stopped.length > 0
      ? `Stopped the restore of ${Stopped.join(', ')}.\n`
      : `No restore of ${body.Name} is under way.\n`,
  )
  for (const note of Notes) context.stderr.write(`${note}\n`)
}

/** Returns the restored volumes; none if the user has interrupted the wait. */
async function follow(
  context: Context,
  wanted: readonly RestoredVolumeJson[],
  stopCommand: string,
): Promise<readonly VolumeJson[]> {
  const { clock } = context
  const client = await context.client()
  const goesOn = `The cluster keeps trying; \`${stopCommand}\` ends that.`
  const query = {
    filters: JSON.stringify({
      name: wanted.map(({ Name }) => (isFolder(Name) ? Name : Name.slice(Name.indexOf('/') + 1))),
    }),
  }
  let doneMs: number | undefined
  const read = async (): Promise<Reading<readonly VolumeJson[]>> => {
    const listed = await client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes', { query })
    requireNoFailure(wanted, listed, goesOn)
    const volumes = wanted.map((one) => current(one, listed))
    const isDone = volumes.every(({ Restore }) => !Restore)
    if (isDone) doneMs ??= clock.nowMs()
    const isLate = doneMs !== undefined && clock.nowMs() - doneMs >= START_WITHIN_MS
    return {
      volumes: volumes.map((volume, at) => progressOf(wanted[at]!.Name, volume)),
      messages: volumes
        .flatMap(({ Restore }) => Restore?.Advice ?? [])
        .map((advice) => `The restore waits, because ${advice}.`),
      result: isDone && (isLate || !volumes.some(isSettling)) ? volumes : undefined,
    }
  }
  const restored = await followProgress(context, { title: 'the restore', advice: goesOn, read })
  if (!restored) context.stdout.write('Operation continuing in background.\n')
  return restored ?? []
}

/** The replaced data gets its record a moment after the restore, and `volume use` needs that. */
function isSettling(volume: VolumeJson): boolean {
  const { Name, Starting, Restored } = volume
  return Boolean(Starting) || (!isFolder(Name) && isKeptOnItsNode(volume) && !Restored?.KeptAs)
}

/** Whether the replaced data is on the volume's own node, and not on a lost one, which may have the same host name. */
function isKeptOnItsNode({ Node, NodeReference, Restored }: VolumeJson): boolean {
  const replaced = Restored?.Replaced
  return replaced?.Node === Node && replaced.NodeReference === NodeReference
}

function requireNoFailure(wanted: readonly RestoredVolumeJson[], listed: readonly VolumeJson[], goesOn: string): void {
  const failed = listed.find(({ ID, Problem }) => Problem?.Action === 'restore' && wanted.some((one) => one.ID === ID))
  if (failed) throw new CliError(`${failed.Problem?.Message}\n${failed.Restore ? goesOn : 'No data was replaced.'}`)
}

/** @throws {CliError} if the volume's restore was stopped */
function current({ ID, RestoreID, Name }: RestoredVolumeJson, listed: readonly VolumeJson[]): VolumeJson {
  const volume = listed.find((one) => one.ID === ID)
  if (volume && [volume.Restore?.ID, volume.Restored?.ID].includes(RestoreID)) return volume
  throw new CliError(`the restore of ${Name} was stopped`)
}

function progressOf(name: string, { Restore, Transfer, Starting }: VolumeJson): VolumeProgress {
  if (!Restore) return { name, status: Starting && 'starting its tasks' }
  return { name, status: Restore.Status, transfer: Transfer }
}

export const restoreCommand: Command = {
  name: 'restore',
  usage: '[OPTIONS] STACK|[NODE/]VOLUME',
  summary: 'Restore the data of a volume or stack, and keep the replaced data',
  seeAlso: WHICH_RESTORE,
  examples: `  # Download while the service runs, then stop it, switch, and start it again
  ${PROGRAM} backup restore shop_data --at '2 hours ago'

  # All volumes of a stack, from one run
  ${PROGRAM} backup restore shop --at '2026-03-01 14:30'

  # Look at old data without touching a service
  ${PROGRAM} backup restore shop_data --at yesterday --to shop_yesterday

  # Take the data of another cluster that writes to the same repository
  ${PROGRAM} backup restore shop --cluster ol7k0iydacr4g3zdkebgnp53l`,
  flags: [
    {
      name: 'at',
      type: textType,
      help: 'Take the last backup up to this time or age, or the snapshot with this ID',
      shownDefault: 'latest',
    },
    clusterFlag,
    noWaitFlag('the restore'),
    { name: 'dry-run', type: switchType, help: 'Only show which snapshots would be taken' },
    {
      name: 'force',
      type: switchType,
      help: 'Restore again what was restored from the same snapshot within the last hour',
    },
    {
      name: 'only',
      type: switchType,
      help: 'Leave out the volumes that were read together with the named one, and folders without a label',
    },
    { name: 'partial', type: switchType, help: 'Take what is readable of a damaged snapshot' },
    { name: 'stack', type: switchType, help: 'Restore the stack, if a volume has the same name' },
    { name: 'stop', type: switchType, help: 'Stop the restore that is under way' },
    { name: 'to', type: textType, help: 'Restore into a new volume of this name' },
    {
      name: 'yes',
      short: 'y',
      type: switchType,
      help: "Do not ask before a node's folder is replaced, or more volumes than were named",
    },
  ],
  operands: { min: 1, max: 1 },
  completeOperand: 'stack',
  run: restore,
}
