// `swarmctl volume move` and `swarmctl volume copy` ask the managers to move or copy a volume, and show its progress.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { TransferJson, VolumeJson } from '../../../api/volumes/json.ts'
import { bytesSize, humanDuration } from '../../../lib/go-text/units.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { NO_PROGRESS_MS, NoProgressTimer, noProgressText } from '../../../lib/time/no-progress.ts'
import type { Context } from '../../command.ts'
import { reference } from '../../docker/names.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'

const POLL_MS = 200
/**
 * After a move, the command waits this long for the volume's tasks to start, because the user usually needs them next. The command succeeds
 * even if they do not start.
 */
const START_WITHIN_MS = 20_000

const PHASES: Readonly<Record<string, string>> = {
  copying: 'copying while its tasks run',
  stopping: 'stopping its tasks and copying the rest',
  installing: 'switching over',
}

export function volumePath(volume: string): string {
  return `/swarmd/volumes/${encodeURIComponent(volume)}`
}

export async function move(context: Context, flags: Flags, [volume = '', node]: readonly string[]): Promise<void> {
  const client = await context.client()
  if (flags.on('stop') === (node !== undefined))
    throw new CliError('name either the node to which the volume moves, or --stop')
  if (node === undefined) {
    await client.text('DELETE', `${volumePath(volume)}/move`)
    context.stdout.write(`${volume}\n`)
    return
  }
  const query = { node: await reference(client, node), fromCopy: flags.on('from-copy') }
  const begun = await client.json<VolumeJson>('POST', `${volumePath(volume)}/move`, { query })
  if (begun.Move?.Warning) context.stderr.write(`WARNING: ${begun.Move.Warning}: see \`${PROGRAM} status\`\n`)
  const along = alongText(begun)
  if (along) context.stderr.write(along)
  let movedMs: number | undefined
  const ended = await follow(context, flags, begun, ({ Move, Problem, Starting, NodeID }) => {
    if (Move) return Problem ? undefined : Move.Wait ? `waiting: ${Move.Wait}` : PHASES[Move.Phase]
    movedMs ??= context.clock.nowMs()
    const isDue = Starting && NodeID === begun.Move?.NodeID && context.clock.nowMs() < movedMs + START_WITHIN_MS
    return isDue ? 'starting its tasks' : undefined
  })
  if (!ended) return
  if (ended.NodeID !== (begun.Move ?? begun).NodeID) {
    throw new CliError(
      `${ended.Problem?.Message ?? 'the move has ended early'}\nThe ${isFolder(ended.Name) ? 'directory' : 'volume'} is still on node ${ended.Node}.`,
    )
  }
  if (begun.Move?.Folders) return void context.stdout.write(context.pasteable(movedFoldersText(begun, begun.Move)))
  const hasData = begun.Move !== undefined && !flags.on('from-copy')
  const kept = hasData
    ? ` The data on node ${begun.Node} is kept under another name: see \`${PROGRAM} volume ls\`.`
    : ''
  context.stdout.write(context.pasteable(`${ended.Name} is on node ${ended.Node}.${kept}\n`))
}

/** Says at once what moves although the command has not named it, while the user can still stop the move. */
function alongText({ Name, Move }: VolumeJson): string {
  const { Folders = [], Volumes = [] } = Move ?? {}
  const names = [...Folders.map((folder) => folder.Name), ...Volumes].filter((name) => name !== Name)
  return names.length > 0 ? `Moving with ${Name}, because its services use them too: ${names.join(', ')}\n` : ''
}

function movedFoldersText(
  { Node: from }: VolumeJson,
  { Node, Folders = [], Volumes = [] }: NonNullable<VolumeJson['Move']>,
): string {
  const lines = Folders.flatMap(({ Name, KeptAs, ReplacedAs }) => [
    `${Name} is on node ${Node}. Node ${from} keeps the old one as ${KeptAs}.`,
    ...(ReplacedAs ? [`What node ${Node} had there is kept as ${ReplacedAs}.`] : []),
  ])
  const kept = `The data on node ${from} is kept under another name: see \`${PROGRAM} volume ls\`.`
  if (Volumes.length > 0)
    lines.push(`${Volumes.join(', ')} ${Volumes.length > 1 ? 'are' : 'is'} on node ${Node}. ${kept}`)
  return `${lines.join('\n')}\n`
}

export async function copy(context: Context, flags: Flags, [volume = '', node]: readonly string[]): Promise<void> {
  const client = await context.client()
  const query = { node: node && (await reference(client, node)) }
  const begun = await client.json<VolumeJson>('POST', `${volumePath(volume)}/copy`, { query })
  const ended = await follow(context, flags, begun, ({ CopyRequests: [next] }) => next && `copying to node ${next}`)
  for (const wanted of ended ? begun.CopyRequests : []) {
    const [before, after] = [begun, ended].map((state) => state?.Copies.find(({ Node }) => Node === wanted))
    if (!after || after.TakenAt === before?.TakenAt || ended?.Problem?.Node === wanted) {
      throw new CliError(ended?.Problem?.Message ?? `the copy to node ${wanted} has failed`)
    }
    context.stdout.write(`Node ${wanted} has a copy of ${begun.Name}. Containers were paused for ${after.PauseMs}ms.\n`)
  }
}

/**
 * Shows progress while `actionOf` returns a text.
 * @returns the volume at the end; undefined if the user does not wait
 */
async function follow(
  context: Context,
  flags: Flags,
  begun: VolumeJson,
  actionOf: (volume: VolumeJson) => string | undefined,
): Promise<VolumeJson | undefined> {
  if (flags.on('detach')) return void context.stdout.write(`${begun.Name}\n`)
  const client = await context.client()
  const reader = new RetryingReader(context.clock)
  const display = new ProgressDisplay(context.stdout, context.pasteable)
  const interrupted = context.interrupted()
  const noProgress = new NoProgressTimer()
  let volume = begun
  for (let action = actionOf(volume); action; action = actionOf(volume)) {
    // Once the move has ended, `Transfer` describes the next copy, so it is not shown.
    const transfer = begun.Move && !volume.Move ? undefined : volume.Transfer
    display.update({ id: begun.Name, action: `${action}${transfer ? `: ${transferText(transfer)}` : ''}` })
    if (noProgress.lastedMs(`${action} ${volume.Transfer?.Bytes}`, context.clock.nowMs()) >= NO_PROGRESS_MS) {
      throw new CliError(`${begun.Name} is still ${action}, but ${noProgressText(NO_PROGRESS_MS)}`)
    }
    await sleep(context.clock, POLL_MS, interrupted)
    if (interrupted.aborted) return void display.message('Operation continuing in background.')
    volume = (await reader.read(() => client.json<VolumeJson>('GET', volumePath(begun.ID)))) ?? volume
  }
  return volume
}

export function transferText(transfer: TransferJson): string {
  const { Detour } = transfer
  const way = Detour === undefined ? [] : [Detour === '' ? 'direct' : `through the leader (${Detour})`]
  // Zero bytes are shown as "looking for changes": each pass of a transfer starts at zero, and the last one often finds nothing to send.
  return [transfer.Bytes === 0 ? 'looking for changes' : progressText(transfer), ...way].join(', ')
}

function progressText({ Bytes, Percent, ElapsedMs }: TransferJson): string {
  const rate = `${bytesSize(Math.round((1000 * Bytes) / Math.max(1, ElapsedMs)))}/s`
  if (Percent === 0 || Percent === 100) return `${bytesSize(Bytes)}, ${rate}`
  const left = humanDuration((ElapsedMs * (100 - Percent)) / Percent).toLowerCase()
  return `${bytesSize(Bytes)} (${Percent}%), ${rate}, ${left} left`
}
