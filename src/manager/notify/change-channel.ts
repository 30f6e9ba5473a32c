// Updates a stored channel. Both the notifier and API requests use this.

import type { ChannelState } from '../../api/notify/records.ts'
import type { Channel } from '../../api/objects.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { proposeCurrent } from '../store/propose-current.ts'

/** Applies `change` to the stored channel. Nothing is written if the channel is gone, or already has these values. */
export async function changeChannel(
  context: Pick<LoopOptions, 'view' | 'proposer'>,
  id: string,
  change: (channel: Channel) => Partial<ChannelState>,
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const channel = view.get('channel', id)
    if (!channel) return undefined
    const fields = change(channel)
    if (Object.entries(fields).every(([field, value]) => channel[field as keyof ChannelState] === value))
      return undefined
    return [{ kind: 'update', object: { ...channel, ...fields }, expectedVersion: channel.meta.version }]
  })
}
