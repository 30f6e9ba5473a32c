// Lets a request reach the container of a task on any node, for as long as its caller may.

import { type Node, type Task, taskName } from '../../../api/objects.ts'
import { CodedError } from '../../../lib/errors.ts'
import { requireConfined } from '../../../manager/rbac/require-confined.ts'
import { wholeView } from '../../../manager/rbac/scoped-view.ts'
import { PEER_MINOR, versionPrefix } from '../../engine/api-version.ts'
import type { Engine } from '../../engine/engine.ts'
import { passRaw } from '../engine/pass-raw.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'
import { callerHeader } from '../http/passed-headers.ts'
import type { Header, RawRequest } from '../http/raw-request.ts'
import { requireManager } from '../node-state.ts'
import { containerIdOf } from './task-containers.ts'

export const UPGRADE: readonly Header[] = [
  ['Connection', 'Upgrade'],
  ['Upgrade', 'tcp'],
]

/**
 * Checks the caller's right to the task now, and again while the request is open. Returns the task's node.
 * @throws {CodedError} NO_SUCH_OBJECT, FORBIDDEN, NODE_UNREACHABLE
 */
export function enterTask(authorized: AuthorizedRequest, task: Task): Node {
  authorized.trail.concerns('container', containerIdOf(task))
  authorized.require(() => {
    const { view } = requireManager(authorized.state())
    // The stream continues if the task was deleted from the store, because its last lines may not have arrived yet.
    const isGone = wholeView(view).get('task', task.id) === undefined
    if (!isGone && !view.get('task', task.id)) throw noSuchContainer(taskName(task))
    if (authorized.name.action === 'exec' && authorized.rights.role !== 'admin') requireConfined(wholeView(view), task)
  })
  const node = requireManager(authorized.state()).view.get('node', task.nodeId)
  if (!node) throw new CodedError('NODE_UNREACHABLE', `the node of task ${taskName(task)} has left the cluster`)
  return node
}

export function containerPath(task: Task): string {
  return `/containers/${encodeURIComponent(containerIdOf(task))}`
}

/** Connects the client to the stream at `path` of a node's API. No part of the client's request reaches the node. */
export function upgradeAtNode(
  { caller }: AuthorizedRequest,
  { client }: RawRequest,
  node: Engine,
  path: string,
): Promise<number> {
  const headers = [...Object.entries({ host: 'docker', 'content-length': '0', ...callerHeader(caller) }), ...UPGRADE]
  const url = `${versionPrefix(PEER_MINOR)}${path}`
  return passRaw(node, { method: 'POST', url, headers, client }, Buffer.alloc(0))
}

export function noSuchContainer(reference: string): CodedError {
  return new CodedError('NO_SUCH_OBJECT', `No such container: ${reference}`)
}
