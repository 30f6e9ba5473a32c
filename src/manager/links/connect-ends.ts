// The leader's side of the notes that make a link (api/links/orders.ts).

import { isIPv6 } from 'node:net'
import type { Node } from '../../api/objects.ts'
import { CodedError } from '../../lib/errors.ts'
import { MAX_MESSAGE_LENGTH, type OpenOrder } from './node-orders.ts'

/** The code of the error if a node has waited for the other one in vain. */
export const NO_CONNECTION = 'LINK_UNREACHABLE'

export interface End {
  readonly node: Node
  readonly order: OpenOrder
}

/** @throws {CodedError} NO_CONNECTION; LINK_UNHEARD if neither node can listen; the errors of the orders */
export async function connectEnds(ends: readonly [End, End], port: number): Promise<void> {
  const deaf = await Promise.all(ends.map(async (end) => problemOf(end, await end.order.expect('listening'))))
  if (deaf.every(Boolean)) throw new CodedError('LINK_UNHEARD', deaf.join('; '))
  const dials = ends.map(async ({ order }, at) => {
    if (deaf[1 - at]) return deaf[1 - at]!
    const { address } = ends[1 - at]!.node.status
    order.tunnel.sendNote({ kind: 'dial', address: `${isIPv6(address) ? `[${address}]` : address}:${port}` })
    return problemOf(ends[at]!, await order.expect('dialed'))
  })
  const dialer = await new Promise<number>((resolve, reject) => {
    for (const [at, dial] of dials.entries()) dial.then((problem) => problem === '' && resolve(at), reject)
    Promise.all(dials).then((problems) => reject(new CodedError(NO_CONNECTION, problems.join('; '))), reject)
  })
  for (const [at, { order }] of ends.entries())
    order.tunnel.sendNote({ kind: 'use', end: at === dialer ? 'dialed' : 'accepted' })
  // A node that still dials gives up now, and says so first.
  await Promise.all(ends.map(({ order }, at) => dials[at]!.then(() => order.expect('linked'))))
}

function problemOf({ node }: End, { problem }: { readonly problem: unknown }): string {
  return problem === ''
    ? ''
    : `on ${node.description.Hostname ?? node.id}, ${String(problem).slice(0, MAX_MESSAGE_LENGTH)}`
}
