// Creates, mutes, tests and removes notification channels.

import { LIMITS } from '../../../api/limits.ts'
import type { Channel } from '../../../api/objects.ts'
import { type ChannelSpecJson, settingsFromJson } from '../../../api/responses/channel-json.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { changeChannel } from '../../notify/change-channel.ts'
import { channelRequest } from '../../notify/channel-request.ts'
import { testMessages } from '../../notify/message.ts'
import { nextOutcome } from '../../notify/pace.ts'
import type { Sender, SendResult } from '../../notify/sender.ts'
import { isRehearsal } from '../../store/is-rehearsal.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { type ControlContext, proposeRemoval } from '../context.ts'
import { requireCluster } from './cluster.ts'

export async function createChannel(context: ControlContext, spec: ChannelSpecJson): Promise<void> {
  const { objectId: id, clock } = context
  await proposeCurrent(context, (view) => {
    // An earlier attempt was applied, but its response was lost.
    if (view.get('channel', id)) return undefined
    const cluster = requireCluster(view)
    const settings = settingsFromJson(spec, cluster.id)
    if (view.byName('channel', settings.name))
      throw new CodedError('CONFLICT', `channel ${settings.name} already exists`)
    if (view.count('channel') >= LIMITS.channels)
      throw refusal(
        `the cluster has ${LIMITS.channels} channels, which is the limit: remove one with "swarmctl notify rm"`,
      )
    const now = formatTime(clock.wallMs())
    const meta = { version: 0, createdAt: now, updatedAt: now }
    const state = { alerts: [], paceMs: 0, remindedMs: 0, mutedUntilMs: 0 }
    return [{ kind: 'create', object: { kind: 'channel', id, meta, ...settings, ...state } }]
  })
}

export async function removeChannel(context: ControlContext, name: string): Promise<void> {
  const id = context.removal?.id ?? requireChannel(context.view, name).id
  await proposeRemoval(context, 'channel', id, () => [{ kind: 'remove', objectKind: 'channel', id }])
}

/** @param seconds 0 unmutes the channel */
export async function muteChannel(context: ControlContext, name: string, seconds: number): Promise<void> {
  const { id, type } = requireChannel(context.view, name)
  if (type === 'heartbeat')
    throw refusal(`${name} is a heartbeat, and its silence would raise the alarm: pause the check at its receiver`)
  if (seconds > LIMITS.muteDays * 86_400) throw refusal(`a channel can be muted for ${LIMITS.muteDays} days at most`)
  const mutedUntilMs = seconds === 0 ? 0 : context.clock.wallMs() + seconds * 1_000
  await changeChannel(context, id, () => ({ mutedUntilMs }))
}

/** Sends a test message at once, even if the channel is muted or rate-limited, and stores the outcome. */
export async function testChannel(
  context: ControlContext,
  name: string,
  send: Sender,
  signal: AbortSignal,
): Promise<SendResult> {
  const channel = requireChannel(context.view, name)
  if (isRehearsal(context.view)) throw refusal('this cluster is a rehearsal, which sends nothing: use the real cluster')
  let result: SendResult = { kind: 'delivered' }
  for (const message of testMessages(channel, context.clock.wallMs()))
    if (result.kind === 'delivered') result = await send(channelRequest(channel, message), signal)
  if (signal.aborted) return result
  await changeChannel(context, channel.id, (current) => ({
    outcome: nextOutcome(current, result, context.clock.wallMs()),
  }))
  return result
}

function requireChannel(view: StoreView, name: string): Channel {
  const channel = view.byName('channel', name)
  if (!channel) throw new CodedError('NO_SUCH_OBJECT', `channel ${name} not found`)
  return channel
}
