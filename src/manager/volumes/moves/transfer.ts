// Copies a group of volumes to another node.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { SourceVolume } from '../../../api/volumes/commands.ts'
import { arrivalId } from '../../../api/volumes/folder-moves.ts'
import type { TransferJson } from '../../../api/volumes/json.ts'
import { isReverted, type Lineage, MAX_HOLDERS, parseLineage } from '../../../api/volumes/lineage.ts'
import type { VolumeCopy } from '../../../api/volumes/record.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { lineageOf, type VolumeGroup } from '../records/volume-users.ts'
import type { CheckedFolder } from './folder-checks.ts'
import { approach, type Leg, type LegContext, sendFrozen } from './legs.ts'

export interface TransferOptions extends LegContext {
  readonly group: VolumeGroup
  readonly toNodeId: string
  readonly history: string
  /** what the nodes have just said about the group's folders */
  readonly folders?: readonly CheckedFolder[]
  readonly onProgress: (transfer: TransferJson) => void
}

export class Transfer {
  /** After `finish`: the target has kept the last files of an emptied volume. */
  hasKept = false
  readonly #options: TransferOptions
  readonly #lineages = new Map<string, Lineage | undefined>()

  constructor(options: TransferOptions) {
    this.#options = options
  }

  /** The lineage of a volume's copy, available after `finish`. */
  lineageOf(volumeId: string): Lineage | undefined {
    return this.#lineages.get(volumeId)
  }

  /** Copies most of the data while tasks write to it. */
  approach(): Promise<void> {
    return approach(this.#legs(), this.#options)
  }

  /**
   * Copies the remaining changes while nothing writes to the volumes, and marks the copy as complete.
   * @param maxPauseMs how long the containers that write may be paused; 0 if their tasks have stopped
   */
  async finish(generation: number, maxPauseMs: number): Promise<VolumeCopy> {
    const { group, toNodeId, history, commands, clock, signal } = this.#options
    const holders = [...new Set([toNodeId, ...group.flatMap(({ copies }) => copies.map(({ nodeId }) => nodeId))])]
    const takenAt = formatTime(clock.wallMs())
    const hold = { maxPauseMs, holders: holders.slice(0, MAX_HOLDERS), history }
    const pauseMs = await sendFrozen(this.#legs(), hold, this.#options)
    for (const { id } of group.map(sourceOf))
      if ((await commands.call(toNodeId, { kind: 'seal', id, generation }, signal)) === true) this.hasKept = true
    return { nodeId: toNodeId, generation, takenAt, pauseMs }
  }

  #legs(): readonly Leg[] {
    const { group, toNodeId, folders, onProgress } = this.#options
    return group.map((volume) => {
      const keep =
        volume.copies.find((copy) => copy.nodeId === toNodeId && !copy.storedAs)?.generation ?? volume.meta.version
      const found = folders?.find(({ record }) => record.id === volume.id)?.source
      const folder = found && { folder: { isFile: found.kind === 'file', parents: found.parents } }
      return {
        nodeIds: [volume.nodeId, toNodeId],
        receive: { volume: sourceOf(volume), keep, ...folder },
        send: (copied) => ({
          volume: { ...sourceOf(volume), ...reachedBy(volume, copied) },
          isMove: volume.move !== undefined,
        }),
        onLineage: (lineage) => this.#lineages.set(volume.id, lineage),
        onProgress,
      }
    })
  }
}

/**
 * The least that the volume's node must have. Its disk may have been reset since its last survey. The receiver's copies count too, because
 * the record may not know the last one, after a change of leader or a restore.
 */
function reachedBy(volume: Volume, copied: unknown): Pick<SourceVolume, 'reached'> {
  const known = lineageOf(volume)
  if (!known) return {}
  const copies = (Array.isArray(copied) ? copied : []).flatMap((one) => parseLineage(one) ?? [])
  const { branch, state, past } = copies.reduce((latest, one) => (isReverted(latest, one) ? one : latest), known)
  return { reached: { branch, state, past } }
}

function sourceOf({ id, spec, stamp, move }: Volume): SourceVolume {
  return { id: move && isFolder(spec.Name) ? arrivalId(spec.Name, move.id) : id, name: spec.Name, stamp }
}
