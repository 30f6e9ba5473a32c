// `swarmctl backup run` asks the leader for a backup and follows it. The run does not depend on this client.

import type { RunJson, RunsJson, RunVolumeJson } from '../../../api/backups/json.ts'
import { bytesSize } from '../../../lib/go-text/units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { sleep } from '../../../lib/time/clock.ts'
import type { Command, Context } from '../../command.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, noWaitFlag } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { askBackups } from './ask-backups.ts'
import { bindAdvice, volumeReference } from './left-out-text.ts'

const POLL_MS = 250
const NAMED = 5
const INTERRUPTED = 130
/** An election, or the restart of the only manager, takes less. */
const OUTAGE_MS = 60_000

async function run(context: Context, flags: Flags): Promise<void> {
  const { ID } = await askBackups<{ readonly ID: string }>(context, 'POST', 'runs/create')
  if (flags.on('detach')) return void context.stdout.write('The backup runs in the background.\n')
  await awaitRun(context, ID)
}

/** Prints the run's progress. @throws {CliError} if it fails */
export async function awaitRun(context: Context, id: string): Promise<void> {
  const ended = await follow(context, id)
  if (ended.Error) throw new CliError(`nothing was backed up: ${ended.Error}`)
  context.stdout.write(context.pasteable(bindAdvice(ended.Volumes)))
  if (!ended.Failed) {
    context.stdout.write(`${summaryOf(ended)}\n`)
    if (ended.Loss) throw new CliError(`earlier snapshots are lost: see "${PROGRAM} status"`)
    return
  }
  const failed = [
    ...ended.Volumes.flatMap((volume) => (volume.State === 'failed' ? volumeReference(volume) : [])),
    ...ended.Steps.flatMap(({ Name, Failed }) => (Failed ? Name : [])),
  ]
  throw new CliError(
    `the backup has failed for ${failed.join(', ') || 'a volume'}; the cluster will try again${gapsOf(ended)
      .map((gap) => `; ${gap}`)
      .join('')}`,
  )
}

/** Only a run that has left nothing out, and has found data in each volume, is called complete. */
function summaryOf(ended: RunJson): string {
  const gaps = gapsOf(ended)
  return gaps.length > 0 ? `The backup has ended, but ${gaps.join('; ')}.` : 'The backup is complete.'
}

function gapsOf({ Volumes }: RunJson): readonly string[] {
  const skipped = Volumes.filter(({ State }) => State === 'skipped').map(volumeReference)
  const empty = Volumes.filter(({ Snapshot }) => Snapshot?.SizeBytes === 0).map(volumeReference)
  return [
    ...(skipped.length > 0 ? [`it leaves out ${someOf(skipped, NAMED)}`] : []),
    ...(empty.length > 0 ? [`it has found no data in ${someOf(empty, NAMED)}`] : []),
  ]
}

/** Prints each line when it is new. Lines are never overwritten, because a terminal's width would cut the reasons. */
async function follow(context: Context, id: string): Promise<RunJson> {
  const reader = new RetryingReader(context.clock, OUTAGE_MS)
  const interrupted = context.interrupted()
  const printed = new Set<string>()
  const print = (line: string): void => {
    if (!printed.has(line)) context.stdout.write(context.pasteable(`${line}\n`))
    printed.add(line)
  }
  while (!interrupted.aborted) {
    const runs = await reader.read(() => askBackups<RunsJson>(context, 'GET', 'runs'))
    if (runs?.RequestedID === id) {
      if (runs.Run?.EndedAt === '') print(`waiting for the backup that began at ${runs.Run.StartedAt.slice(0, 19)}Z`)
    } else if (runs) {
      // A later run is as good as the requested one.
      if (!runs.Run)
        throw new CliError("the backup was cancelled, because the cluster's repository or state was replaced")
      for (const line of linesOf(runs.Run)) print(line)
      if (runs.Run.EndedAt !== '') return runs.Run
    }
    await sleep(context.clock, POLL_MS, interrupted)
  }
  throw new CliError(`The backup continues in the background. "${PROGRAM} status" will report a failure.`, INTERRUPTED)
}

function linesOf({ Loss, Volumes, Steps }: RunJson): readonly string[] {
  return [
    ...(Loss ? [`LOST: ${Loss}`] : []),
    ...Volumes.flatMap((volume) => {
      const text = volumeText(volume)
      return text ? `${volumeReference(volume)}: ${text}` : []
    }),
    ...Steps.flatMap(({ Name, Failed, Message }) => (Message ? `${Name}: ${Failed ? 'FAILED: ' : ''}${Message}` : [])),
  ]
}

function volumeText({ State, Reason, Snapshot }: RunVolumeJson): string | undefined {
  if (Snapshot) {
    const { ID, SizeBytes, AddedBytes, PauseMs, IsEmptied } = Snapshot
    if (SizeBytes === 0) return `snapshot ${ID.slice(0, 8)}, EMPTY${IsEmptied ? ', although it had data before' : ''}`
    return `snapshot ${ID.slice(0, 8)}, ${bytesSize(SizeBytes)}, ${bytesSize(AddedBytes)} new, paused for ${PauseMs}ms`
  }
  if (State === 'pending') return Reason && `waiting: ${Reason}`
  return `${State === 'failed' ? 'FAILED' : 'not backed up'}: ${Reason}`
}

export const runCommand: Command = {
  name: 'run',
  usage: '[OPTIONS]',
  summary: "Back up the volumes, the images and the cluster's state now",
  examples: '  swarmctl backup run',
  flags: [noWaitFlag('the backup to end')],
  operands: { min: 0, max: 0 },
  run,
}
