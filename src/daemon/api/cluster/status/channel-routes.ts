// /swarmd/channels: where the cluster sends notifications.

import { channelJson, channelSpecDecoder, muteDecoder, type TestJson } from '../../../../api/responses/channel-json.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { createChannel, muteChannel, removeChannel, testChannel } from '../../../../manager/control/cluster/channels.ts'
import { httpSender } from '../../../notify/http-sender.ts'
import { decodeJson, sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

const FOR_ADMINS = { action: 'administer', object: 'channel' } as const

export function channelRoutes(server: ServerContext): readonly Route[] {
  const { clock } = server
  return [
    managerRoute(
      'GET',
      '/swarmd/channels',
      { ...FOR_ADMINS, purpose: 'Lists the channels for notifications.', answer: 'ChannelJson[]' },
      async (call, { view }) => {
        const channels = view.list('channel').toSorted((a, b) => compareText(a.name, b.name))
        sendJson(
          call,
          200,
          channels.map((channel) => channelJson(channel, clock.wallMs())),
        )
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/channels/create',
      { ...FOR_ADMINS, purpose: 'Creates a channel.', body: 'ChannelSpecJson', answer: '{ ID }' },
      async (call, state) => {
        await createChannel(controlOf(server, state, call), decodeJson(call, channelSpecDecoder))
        sendJson(call, 201, { ID: call.objectId })
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/channels/{id}/mute',
      { ...FOR_ADMINS, purpose: 'Mutes a channel for some seconds; 0 unmutes it.', body: 'MuteJson' },
      async (call, state) => {
        await muteChannel(controlOf(server, state, call), call.id, decodeJson(call, muteDecoder).Seconds ?? 0)
        sendEmpty(call, 200)
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/channels/{id}/test',
      { ...FOR_ADMINS, purpose: 'Sends a test message, even if the channel is muted.', answer: 'TestJson' },
      async (call, state) => {
        // Confirms the quorum first, because a leader that has lost it must not tell the channel that the cluster is alive.
        await server.cluster.readIndex()
        const result = await testChannel(controlOf(server, state, call), call.id, httpSender(clock), call.signal)
        sendJson(call, 200, { Error: result.kind === 'failed' ? result.error : '' } satisfies TestJson)
      },
    ),
    leaderRoute(
      'DELETE',
      '/swarmd/channels/{id}',
      { ...FOR_ADMINS, purpose: 'Removes a channel.' },
      async (call, state) => {
        await removeChannel(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    ),
  ]
}
