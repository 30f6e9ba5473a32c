// The interface to a node's volumes, and the code that executes the leader's orders with it. EngineVolumes uses a real engine and disk;
// the simulator has its own. api/volumes/orders.ts says what each order does.

import type { Duplex } from 'node:stream'
import type { OrderNote } from '../../api/node-order.ts'
import type { Task } from '../../api/objects.ts'
import type { Tunnel } from '../../api/tunnel.ts'
import { branchOf, installed, type Lineage } from '../../api/volumes/lineage.ts'
import type { Changes, Inventory, Order, Progress, VolumeNote, VolumeOrder } from '../../api/volumes/orders.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { CodedError } from '../../lib/errors.ts'

/** The sender, as the receiver sees it. */
export interface Sender {
  readonly bytes: Duplex
  changesSince(sinceMs: number): Promise<Changes>
  onProgress(progress: Progress): void
}

/** The receiver, as the sender sees it. */
export interface Receiver {
  readonly bytes: Duplex
  onChanges(changes: Changes): void
}

export interface NodeVolumes {
  /** Why the node cannot send or receive volumes; empty if it can. */
  problem(): Promise<string>
  has(volume: RequiredVolume): Promise<boolean>
  /** Notes beside the task's volumes that it is about to write to them. */
  beginWriting(task: Task): Promise<void>
  list(order: Order<'list'>): Promise<Inventory>
  hook(order: Order<'hook'>, signal: AbortSignal): Promise<void>
  hold(order: Order<'hold'>, whileHeld: () => Promise<unknown>, signal: AbortSignal): Promise<number>
  send(order: Order<'send'>, receiver: Receiver, signal: AbortSignal): Promise<void>
  receive(order: Order<'receive'>, sender: Sender, signal: AbortSignal): Promise<void>
  seal(order: Order<'seal'>): Promise<void>
  install(order: Order<'install'>): Promise<Lineage | undefined>
  choose(order: Order<'choose'>): Promise<void>
  rename(order: Order<'rename'>): Promise<void>
  remove(order: Order<'remove'>): Promise<void>
  drop(order: Order<'drop'>): Promise<void>
}

export function volumeGone(name: string): CodedError {
  return new CodedError('VOLUME_MISSING', `the volume ${name} was removed from this node`)
}

/** The lineage of the volume that an order makes of a copy. */
export function lineageAfter(order: Order<'install'>, copy: Lineage | undefined, stillAt: string): Lineage {
  const { volume, isKept, replaces = [], history = '' } = order
  const { name, stamp } = volume
  if (isKept && copy) return { ...copy, stamp, stillAt }
  return installed(name, copy, { branch: branchOf(name, stamp), stamp, replaces, history, stillAt })
}

export function unknownOrder(): CodedError {
  return new CodedError('STREAM_UNKNOWN', 'this node does not know this order: upgrade its swarmd')
}

/** @param bytes leads to the other node of a transfer */
export function applyVolumeOrder(
  volumes: NodeVolumes,
  order: VolumeOrder,
  tunnel: Tunnel,
  bytes: Duplex,
  signal: AbortSignal,
): Promise<unknown> {
  const ask = (note: VolumeNote): Promise<OrderNote> => {
    tunnel.sendNote(note)
    return tunnel.nextNote()
  }
  switch (order.kind) {
    case 'list':
      return volumes.list(order)
    case 'hook':
      return volumes.hook(order, signal)
    case 'hold':
      return volumes.hold(order, () => ask({ kind: 'held' }), signal)
    case 'send':
      return volumes.send(
        order,
        { bytes, onChanges: (changes) => tunnel.sendNote({ kind: 'changes', ...changes }) },
        signal,
      )
    case 'receive': {
      const sender: Sender = {
        bytes,
        changesSince: async (sinceMs) => (await ask({ kind: 'ready', sinceMs })) as Changes,
        onProgress: (progress) => tunnel.sendNote({ kind: 'progress', ...progress }),
      }
      return volumes.receive(order, sender, signal)
    }
    case 'seal':
      return volumes.seal(order)
    case 'install':
      return volumes.install(order)
    case 'choose':
      return volumes.choose(order)
    case 'rename':
      return volumes.rename(order)
    case 'remove':
      return volumes.remove(order)
    case 'drop':
      return volumes.drop(order)
    default:
      throw unknownOrder()
  }
}
