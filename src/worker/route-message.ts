// Hands each message of the leader to the part of the worker that it is for.

import type { Scope } from '../lib/async/scope.ts'
import type { AssignmentReceiver } from './assignments/assignment-receiver.ts'
import type { ImagePrefetcher } from './images/image-prefetcher.ts'
import type { ImageRequests } from './images/image-requests.ts'
import type { Attachments } from './network/attachments.ts'
import type { ProxyKeeper } from './proxy/proxy-keeper.ts'
import type { AgentMessage } from './session/session.ts'
import type { ManagerSession } from './session/session-keeper.ts'
import type { StatusSender } from './session/status-sender.ts'
import type { PlannedStop } from './shutdown/planned-stop.ts'
import type { StreamServer } from './streams/stream-server.ts'
import type { TaskManager } from './tasks/task-manager.ts'

export interface MessageRecipients {
  readonly receiver: Pick<AssignmentReceiver, 'receive'>
  readonly tasks: Pick<TaskManager, 'acknowledged' | 'withdrawn'>
  readonly statuses: Pick<StatusSender, 'acknowledged'>
  readonly attachments: Pick<Attachments, 'answered'>
  readonly images: Pick<ImageRequests, 'answered'>
  readonly prefetcher: Pick<ImagePrefetcher, 'set'>
  readonly proxies: Pick<ProxyKeeper, 'poke' | 'accept'>
  readonly stop: Pick<PlannedStop, 'bypassed'>
  readonly streams: Pick<StreamServer, 'serve'>
  /** runs the streams */
  readonly scope: Scope
  readonly onCluster: (message: Extract<AgentMessage, { kind: 'cluster' }>) => void
}

export function routeMessage(
  parts: MessageRecipients,
  message: AgentMessage,
  { session, ...leader }: ManagerSession,
): void {
  const { receiver, tasks, statuses, attachments, images, prefetcher, proxies, stop, streams, scope } = parts
  switch (message.kind) {
    case 'assignments':
      receiver.receive(message, session)
      if (!message.quiet) proxies.poke()
      return
    case 'status-ack':
      for (const { taskId, status } of statuses.acknowledged(message.sequence)) tasks.acknowledged(taskId, status)
      return
    case 'attachment':
      attachments.answered(message.requestId, message.answer)
      return
    case 'image':
      images.answered(message.taskId, message.problem)
      return
    case 'next-images':
      prefetcher.set(message.images)
      return
    case 'sites':
      proxies.accept(message)
      return
    case 'withdrawn':
      tasks.withdrawn(message.taskIds)
      return
    case 'bypassed':
      stop.bypassed(message.taskIds)
      return
    case 'cluster':
      parts.onCluster(message)
      return
    case 'open-stream':
      // A volume command is aborted when its session ends, because the next leader sends its own commands.
      scope.spawn('stream', (signal) =>
        streams.serve(message, leader, message.request.kind === 'volume' ? session.signal : signal),
      )
      return
  }
}
