// `swarmctl node update --detach=false` waits until a drained node's tasks have left and its volumes have moved, and shows the progress.

import {
  type BlockerJson,
  blockersProgress,
  blockersText,
  type DrainJson,
  lastingBlockers,
} from '../../api/volumes/retirement.ts'
import { poll } from '../../lib/async/poll.ts'
import { NO_PROGRESS_MS, NoProgressTimer, noProgressText } from '../../lib/time/no-progress.ts'
import type { Context } from '../command.ts'
import { isUnknownRoute } from '../docker/client.ts'
import { RetryingReader } from '../docker/retrying-reader.ts'
import { CliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'
import { ProgressDisplay } from '../output/progress-display.ts'
import { transferText } from './volume/transfers.ts'

const POLL_MS = 200

/** Names the folders that a drain leaves behind, for a command that does not wait for it. */
export async function warnAboutFolders(context: Context, nodeId: string, name: string): Promise<void> {
  const client = await context.client()
  // The drain has begun, so the command succeeds also on a Docker Engine, which lacks this route.
  const drain = await client.json<DrainJson>('GET', `/swarmd/nodes/${nodeId}/drain`).catch(() => undefined)
  const folders = drain?.Obstacles.filter(({ IsDatabase }) => IsDatabase) ?? []
  if (folders.length > 0)
    context.stderr.write(
      `WARNING: while node ${name} is drained, replicas wait for their data, or borrow that of another replica:\n${blockersText(folders)}\n`,
    )
  nameFolders(context, drain, name)
}

function nameFolders(context: Context, drain: DrainJson | undefined, name: string): void {
  for (const { Path, Replicas } of drain?.Folders ?? [])
    context.stderr.write(
      `The folder ${Path} stays on node ${name}. The removed replica ${Replicas.join(', ')} had its data there.\n`,
    )
}

/**
 * @param name the node's name or id as the user has typed it, for messages
 * @throws {CliError} with the cause if the drain cannot end
 */
export async function followDrain(context: Context, nodeId: string, name: string): Promise<void> {
  const client = await context.client()
  const reader = new RetryingReader(context.clock)
  const display = new ProgressDisplay(context.stdout, context.pasteable)
  const interrupted = context.interrupted()
  const read = (): Promise<DrainJson> =>
    client.json<DrainJson>('GET', `/swarmd/nodes/${nodeId}/drain`).catch((error: unknown) => {
      if (!isUnknownRoute(error)) throw error
      throw new CliError(
        `the drain has begun, but a Docker Engine cannot report its progress: watch \`${PROGRAM} node ps ${name}\``,
      )
    })
  const noProgress = new NoProgressTimer()
  let first: readonly BlockerJson[] | undefined
  let shown: readonly BlockerJson[] = []
  const drained = await poll(context.clock, { everyMs: POLL_MS, signal: interrupted }, async () => {
    const drain = await reader.read(read)
    if (!drain) return false
    const { Availability, Holds } = drain
    if (Availability !== 'drain')
      throw new CliError(`the drain has ended early: node ${name} is set to ${Availability}`)
    first ??= Holds
    const lasting = lastingBlockers(Holds, first)
    if (lasting.length > 0) throw new CliError(`node ${name} is drained, but not empty:\n${blockersText(lasting)}`)
    if (noProgress.lastedMs(blockersProgress(Holds), context.clock.nowMs()) >= NO_PROGRESS_MS) {
      throw new CliError(`node ${name} is drained, but ${noProgressText(NO_PROGRESS_MS)}:\n${blockersText(Holds)}`)
    }
    const staying = new Set(Holds.map(({ Subject }) => Subject))
    for (const { Subject } of shown) if (!staying.has(Subject)) display.update({ id: Subject, action: 'has left' })
    for (const { Subject, State, Transfer } of Holds)
      display.update({ id: Subject, action: `${State}${Transfer ? `: ${transferText(Transfer)}` : ''}` })
    shown = Holds
    return Holds.length === 0 && drain
  })
  display.message(
    drained ? `Node ${name} is drained: no task or volume needs it any more.` : 'Operation continuing in background.',
  )
  nameFolders(context, drained, name)
}
