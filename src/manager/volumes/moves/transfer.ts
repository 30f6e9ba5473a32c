// Copies a group of volumes to another node. The bytes travel on a link between the two nodes, or else the leader relays them.

import type { Tunnel } from '../../../api/messages/tunnel.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { Progress, SourceVolume } from '../../../api/volumes/commands.ts'
import { arrivalId } from '../../../api/volumes/folder-moves.ts'
import type { TransferJson } from '../../../api/volumes/json.ts'
import { isReverted, type Lineage, MAX_HOLDERS, parseLineage } from '../../../api/volumes/lineage.ts'
import type { VolumeCopy } from '../../../api/volumes/record.ts'
import { errorCode } from '../../../lib/errors.ts'
import { type Clock, formatTime } from '../../../lib/time/clock.ts'
import type { Links, Way } from '../../links/links.ts'
import type { NodeCommands, OpenCommand } from '../../links/node-commands.ts'
import { lineageOf, type VolumeGroup } from '../records/volume-users.ts'
import type { CheckedFolder } from './folder-checks.ts'

/** If a pass over the running volumes takes this long, much may have changed meanwhile, so another pass follows before the tasks pause. */
const LONG_PASS_MS = 5_000
const MAX_LIVE_PASSES = 3

export interface TransferOptions {
  readonly group: VolumeGroup
  readonly toNodeId: string
  readonly history: string
  /** what the nodes have just said about the group's folders */
  readonly folders?: readonly CheckedFolder[]
  readonly commands: NodeCommands
  readonly links: Links
  readonly onProgress: (transfer: TransferJson) => void
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** An open `receive` command on the target node, which waits for the data of one volume. */
interface Receiving {
  readonly volume: Volume
  readonly source: SourceVolume
  readonly command: OpenCommand
  readonly sinceMs: number
  readonly way: Way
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
  async approach(): Promise<void> {
    const { group, clock } = this.#options
    for (let pass = 0; pass < MAX_LIVE_PASSES; pass++) {
      const startMs = clock.nowMs()
      for (const volume of group)
        await this.#withReceivers([volume], true, ([receiving]) => this.#send(receiving!, () => {}))
      if (clock.nowMs() - startMs < LONG_PASS_MS) return
    }
  }

  /**
   * Copies the remaining changes while nothing writes to the volumes, and marks the copy as complete.
   * @param maxPauseMs how long the containers that write may be paused; 0 if their tasks have stopped
   */
  async finish(generation: number, maxPauseMs: number): Promise<VolumeCopy> {
    const { group, toNodeId, history, commands, clock, signal } = this.#options
    const holders = [...new Set([toNodeId, ...group.flatMap(({ copies }) => copies.map(({ nodeId }) => nodeId))])]
    const takenAt = formatTime(clock.wallMs())
    // To keep the containers' pause short, the receivers connect and prepare before it, and sync their disks after it.
    const pauseMs = await this.#withReceivers(group, false, (receivers) =>
      commands.during(
        group[0].nodeId,
        {
          kind: 'hold',
          volumes: receivers.map(({ source }) => source),
          maxPauseMs,
          holders: holders.slice(0, MAX_HOLDERS),
          history,
        },
        signal,
        async (freeze) => {
          await freeze.expect('held')
          let unsent = receivers.length
          const onSent = (): void => {
            if (--unsent === 0) freeze.tunnel.sendNote({ kind: 'release' })
          }
          const [{ result }] = await Promise.all([
            freeze.expect('done'),
            ...receivers.map((one) => this.#send(one, onSent)),
          ])
          return Number(result) || 0
        },
      ),
    )
    for (const { id } of group.map(sourceOf))
      if ((await commands.call(toNodeId, { kind: 'seal', id, generation }, signal)) === true) this.hasKept = true
    return { nodeId: toNodeId, generation, takenAt, pauseMs }
  }

  #withReceivers<T>(
    [volume, ...rest]: readonly Volume[],
    isLive: boolean,
    work: (receivers: readonly Receiving[]) => Promise<T>,
  ): Promise<T> {
    if (!volume) return work([])
    const { toNodeId, commands, links, signal } = this.#options
    const keep =
      volume.copies.find((copy) => copy.nodeId === toNodeId && !copy.storedAs)?.generation ?? volume.meta.version
    const pauses = !isLive && volume.move === undefined
    const found = this.#options.folders?.find(({ record }) => record.id === volume.id)?.source
    const folder = found && { folder: { isFile: found.kind === 'file', parents: found.parents } }
    return links.during([volume.nodeId, toNodeId], signal, (way, linked) =>
      commands.during(
        toNodeId,
        { kind: 'receive', volume: sourceOf(volume), keep, isLive, pauses, ...folder, ...linkOf(way) },
        linked,
        async (command) => {
          const { sinceMs, copied } = await command.expect('ready')
          const source = { ...sourceOf(volume), ...reachedBy(volume, copied) }
          const receiving = { volume, source, command, sinceMs: Number(sinceMs), way }
          return this.#withReceivers(rest, isLive, (others) => work([receiving, ...others]))
        },
      ),
    )
  }

  #send({ volume, source, command: receiver, sinceMs, way }: Receiving, onSent: () => void): Promise<void> {
    const { commands, onProgress, clock, signal } = this.#options
    const startMs = clock.nowMs()
    const show = ({ bytes, percent }: Progress): void =>
      onProgress({
        Bytes: bytes,
        Percent: percent,
        ElapsedMs: Math.round(clock.nowMs() - startMs),
        Detour: way.detour ?? '',
      })
    return commands.during(
      volume.nodeId,
      { kind: 'send', volume: source, sinceMs, isMove: volume.move !== undefined, ...linkOf(way) },
      signal,
      async (sender) => {
        const changes = await sender.expect('changes')
        this.#lineages.set(volume.id, parseLineage(changes.lineage))
        receiver.tunnel.sendNote(changes)
        if (way.link === undefined) relay(sender.tunnel, receiver.tunnel)
        const received = receiver.expect('done', show)
        const sent = sender.expect('done').then(onSent, async (error: unknown) => {
          // If one rsync fails, the other fails too, and the receiver's error has the cause.
          if (errorCode(error) === 'PROGRAM_FAILED') await received
          throw error
        })
        await Promise.all([sent, received])
      },
    )
  }
}

function relay(sender: Tunnel, receiver: Tunnel): void {
  sender.pipe(receiver).pipe(sender, { end: false })
  // The sender's connection may break after its last message. The receiver would then wait forever for the end of the data.
  sender.once('close', () => {
    if (!sender.readableEnded) receiver.destroy(sender.errored ?? undefined)
  })
}

function linkOf({ link }: Way): { readonly link?: string } {
  return link === undefined ? {} : { link }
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
