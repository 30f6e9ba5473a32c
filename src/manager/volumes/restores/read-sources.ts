// Downloads the volumes of a copy from those of its source, all at one moment. The source's records and lineages stay as they are.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { TransferJson } from '../../../api/volumes/json.ts'
import { downloadId, type RestoreSource } from '../../../api/volumes/restore.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { approach, type Leg, type LegContext, sendFrozen } from '../moves/legs.ts'
import { nodeObstacle, sourceObstacle } from '../moves/targets.ts'
import { nodeName } from '../records/volume-texts.ts'
import { commonPauseMs, reachedField, readSettings } from './read-settings.ts'
import { awaitedNodes, type Restoring } from './restores.ts'

export interface ReadContext extends LegContext {
  readonly view: StoreView
  readonly onProgress: (transfer: TransferJson, volumeId: string) => void
}

/** Returns the moment of the data (RFC 3339). @throws {CodedError} CONFLICT, and the errors of the nodes */
export async function readSources(
  volumes: readonly Restoring[],
  generation: number,
  context: ReadContext,
): Promise<string> {
  const { view, commands, clock, signal } = context
  const sources = volumes.flatMap(({ restore }) => restore.from ?? [])
  const legs = volumes.map((volume) => legOf(volume, generation, context))
  const requireUnchanged = (): void => {
    if (volumes.some((volume) => awaitedNodes(view, volume).length > 0))
      throw new CodedError('NODE_UNREACHABLE', 'a node of the copy or of its source is down')
    requireReadable(view, sources)
  }
  requireUnchanged()
  await approach(legs, context)
  const settings = sources.map(({ nodeId, name }) => ({
    ...{ nodeId, name, isByDefault: isFolder(name) },
    ...readSettings(view, view.volumeAt(nodeId, name)),
  }))
  for (const { nodeId, name, hook: command } of settings)
    if (command) await commands.call(nodeId, { kind: 'hook', name, command }, signal)
  const takenAt = formatTime(clock.wallMs())
  await sendFrozen(legs, { maxPauseMs: commonPauseMs(settings), keepsLineages: true }, context)
  // A source that has moved meanwhile has left outdated files behind, which do not fit the others.
  requireUnchanged()
  for (const { nodeIds, receive } of legs)
    await commands.call(nodeIds[1], { kind: 'seal', id: receive.volume.id, generation }, signal)
  return takenAt
}

/** Why the source's data cannot be read where it was found; empty if it can. */
function readObstacle(view: StoreView, { nodeId, name, stamp }: RestoreSource): string {
  const record = view.volumeAt(nodeId, name)
  const hasLeft = view.volumesNamed(name).some(({ leftBehind }) => leftBehind.some((left) => left.nodeId === nodeId))
  if (record?.move) return 'it is being moved or restored'
  if (hasLeft || (stamp !== '' && record?.stamp !== stamp)) return 'it was moved or replaced meanwhile'
  if (record) return sourceObstacle(view, [record], 'backup')
  const obstacle = nodeObstacle(view.get('node', nodeId))
  return obstacle && `node ${nodeName(view, nodeId)} cannot send it: ${obstacle}`
}

export function requireReadable(view: StoreView, sources: readonly RestoreSource[]): void {
  for (const source of sources) {
    const obstacle = readObstacle(view, source)
    if (obstacle) throw new CodedError('CONFLICT', `cannot read ${source.name}: ${obstacle}`)
  }
}

function legOf({ id: volumeId, spec, restore }: Restoring, generation: number, context: ReadContext): Leg {
  const { nodeId, name, stamp, fileName } = restore.from!
  // With the id of the source's record, a copy of that volume to another node would take this pause for its own.
  const id = downloadId(volumeId, restore)
  const reached = reachedField(context.view.volumeAt(nodeId, name))
  const folder = isFolder(spec.Name) && { folder: { isFile: restore.isFile === true, parents: [] } }
  return {
    nodeIds: [nodeId, restore.toNodeId],
    receive: { volume: { id, name: spec.Name, stamp }, keep: generation, ...folder },
    send: () => ({ volume: { id, name, stamp, ...reached }, ...(fileName && { fileName }) }),
    onProgress: (transfer) => context.onProgress(transfer, volumeId),
  }
}
