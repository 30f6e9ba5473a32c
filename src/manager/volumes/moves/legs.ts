// Sends volumes from node to node; a leg is the way of one volume. The bytes travel on a link, or else the leader relays them.

import type { Tunnel } from '../../../api/messages/tunnel.ts'
import type { Command, Progress } from '../../../api/volumes/commands.ts'
import type { TransferJson } from '../../../api/volumes/json.ts'
import { type Lineage, parseLineage } from '../../../api/volumes/lineage.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { errorCode } from '../../../lib/errors.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import type { Links, Way } from '../../links/links.ts'
import type { NodeCommands, OpenCommand } from '../../links/node-commands.ts'

export interface Leg {
  /** the sender and the receiver */
  readonly nodeIds: readonly [string, string]
  readonly receive: Pick<Command<'receive'>, 'volume' | 'keep' | 'folder'>
  /** @param copied the lineages of the receiver's copies, as it has sent them */
  readonly send: (copied: unknown) => Sending
  readonly onLineage?: (lineage: Lineage | undefined) => void
  readonly onProgress: (transfer: TransferJson) => void
}

export interface LegContext {
  readonly commands: NodeCommands
  readonly links: Links
  readonly clock: Clock
  readonly signal: AbortSignal
}

type Sending = Pick<Command<'send'>, 'volume' | 'isMove' | 'fileName'>
type Hold = Omit<Command<'hold'>, 'kind' | 'volumes' | 'isJoint'>

/** An open `receive` command, which waits for the data of one volume. */
interface Receiving {
  readonly leg: Leg
  readonly sending: Sending
  readonly command: OpenCommand
  readonly sinceMs: number
  readonly way: Way
}

/** An open `hold` command, with the volumes that it freezes. */
interface Holding {
  readonly freeze: OpenCommand
  readonly receivers: readonly Receiving[]
}

/** If a pass over the running volumes takes this long, much may have changed meanwhile, so another pass follows before the tasks pause. */
const LONG_PASS_MS = 5_000
const MAX_LIVE_PASSES = 3

/** Copies most of the data while tasks write to it. Each pair of nodes sends one volume at a time. */
export async function approach(legs: readonly Leg[], context: LegContext): Promise<void> {
  const { clock } = context
  const inTurn = async (some: readonly Leg[]): Promise<void> => {
    for (const leg of some)
      await withReceivers([leg], { isLive: true, pauses: false }, context, ([one]) => send(one!, () => {}, context))
  }
  for (let pass = 0; pass < MAX_LIVE_PASSES; pass++) {
    const startMs = clock.nowMs()
    await Promise.all([...groupBy(legs, ({ nodeIds }) => nodeIds.join()).values()].map(inTurn))
    if (clock.nowMs() - startMs < LONG_PASS_MS) return
  }
}

/**
 * Copies the remaining changes as they are at one moment, and returns the longest pause in milliseconds. No node reads a file before all
 * have paused their containers, so a write that one volume has cannot depend on one that another lacks.
 */
export function sendFrozen(legs: readonly Leg[], hold: Hold, context: LegContext): Promise<number> {
  // To keep the containers' pause short, the receivers connect and prepare before it, and sync their disks after it.
  return withReceivers(legs, { isLive: false, pauses: hold.maxPauseMs > 0 }, context, (receivers) => {
    // Two transfers that lock their nodes in the same order cannot wait for each other.
    const nodes = [...groupBy(receivers, ({ leg }) => leg.nodeIds[0])].sort(([a], [b]) => compareText(a, b))
    const isJoint = nodes.length > 1
    return withHolds(nodes, { ...hold, ...(isJoint && { isJoint }) }, context, async (holds) => {
      if (isJoint) for (const { freeze } of holds) freeze.tunnel.sendNote({ kind: 'pause' })
      await Promise.all(holds.map(({ freeze }) => freeze.expect('held')))
      return Math.max(...(await Promise.all(holds.map((one) => sendHeld(one, context)))))
    })
  })
}

function withHolds<T>(
  [first, ...rest]: readonly (readonly [string, readonly Receiving[]])[],
  hold: Omit<Command<'hold'>, 'kind' | 'volumes'>,
  context: LegContext,
  work: (holds: readonly Holding[]) => Promise<T>,
): Promise<T> {
  if (!first) return work([])
  const [nodeId, receivers] = first
  const volumes = receivers.map(({ sending }) => sending.volume)
  return context.commands.during(nodeId, { kind: 'hold', volumes, ...hold }, context.signal, async (freeze) => {
    if (hold.isJoint) await freeze.expect('locked')
    return withHolds(rest, hold, context, (others) => work([{ freeze, receivers }, ...others]))
  })
}

async function sendHeld({ freeze, receivers }: Holding, context: LegContext): Promise<number> {
  let unsent = receivers.length
  const onSent = (): void => {
    if (--unsent === 0) freeze.tunnel.sendNote({ kind: 'release' })
  }
  const [{ result }] = await Promise.all([freeze.expect('done'), ...receivers.map((one) => send(one, onSent, context))])
  return Number(result) || 0
}

function withReceivers<T>(
  [leg, ...rest]: readonly Leg[],
  pass: Pick<Command<'receive'>, 'isLive' | 'pauses'>,
  context: LegContext,
  work: (receivers: readonly Receiving[]) => Promise<T>,
): Promise<T> {
  if (!leg) return work([])
  const { commands, links, signal } = context
  return links.during(leg.nodeIds, signal, (way, linked) =>
    commands.during(
      leg.nodeIds[1],
      { kind: 'receive', ...leg.receive, ...pass, ...linkOf(way) },
      linked,
      async (command) => {
        const { sinceMs, copied } = await command.expect('ready')
        const receiving = { leg, sending: leg.send(copied), command, sinceMs: Number(sinceMs), way }
        return withReceivers(rest, pass, context, (others) => work([receiving, ...others]))
      },
    ),
  )
}

function send(
  { leg, sending, command: receiver, sinceMs, way }: Receiving,
  onSent: () => void,
  { commands, clock, signal }: LegContext,
): Promise<void> {
  const startMs = clock.nowMs()
  const show = ({ bytes, percent }: Progress): void =>
    leg.onProgress({
      Bytes: bytes,
      Percent: percent,
      ElapsedMs: Math.round(clock.nowMs() - startMs),
      Detour: way.detour ?? '',
    })
  return commands.during(
    leg.nodeIds[0],
    { kind: 'send', ...sending, sinceMs, ...linkOf(way) },
    signal,
    async (sender) => {
      const changes = await sender.expect('changes')
      leg.onLineage?.(parseLineage(changes.lineage))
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
