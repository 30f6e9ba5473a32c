// `POST /swarmd/images/push?name=`: copies an image from this machine to other nodes, so that a cluster needs no registry. Each node gets
// only the layers that it lacks. The answer is a stream of JSON lines with each node's progress.

import type { PushLine } from '../../../../api/images/json.ts'
import type { Node } from '../../../../api/objects.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { CodedError, errorMessage } from '../../../../lib/errors.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { engineImage } from '../../engine/image-store.ts'
import { nodeEngine } from '../../engine/node-engine.ts'
import { type Call, parameter } from '../../http/call.ts'
import { managerRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { copyImage, type ImageSource, imageSource } from './image-copy.ts'

type Server = ServerContext<StreamAccess>

/**
 * Number of nodes that get the image at the same time. It is small, because each transfer reads the whole image from this machine's engine.
 */
const NODES_AT_ONCE = 2

export interface Delivery {
  readonly node: Node
  readonly source: ImageSource
}

export function imagePushRoutes(server: Server): readonly Route[] {
  return [
    managerRoute(
      'POST',
      '/swarmd/images/push',
      {
        action: 'administer',
        object: 'image',
        recorded: true,
        purpose: 'Copies the image `name` from this manager to all ready nodes, or to those in `node=A,B`.',
        answer: 'lines of PushLine',
      },
      (call) => push(server, call),
    ),
  ]
}

/**
 * `?name=` is an image on this machine. `?node=` is a comma-separated list of node ids or hostnames; without it, all ready nodes get the
 * image.
 */
async function push(server: Server, call: Call): Promise<void> {
  const name = parameter(call, 'name')
  if (name === '') throw refusal('name is required: which image of this machine')
  const { view, nodeId: self } = requireManager(call.state())
  const wanted = parameter(call, 'node')
    .split(',')
    .filter((name) => name !== '')
  const nodes = chosen(view.list('node'), wanted).filter(({ id }) => id !== self)
  const found = await engineImage(server.engine, name)
  if (!found) throw new CodedError('NO_SUCH_OBJECT', `No such image: ${name} (on this machine: pull or build it first)`)
  const source = imageSource(server.engine, found, name)
  await deliver(
    server,
    call,
    nodes.map((node) => ({ node, source })),
  )
}

/** Answers the call with a PushLine for each step. A node that fails does not stop the others. */
export async function deliver(server: Server, call: Call, deliveries: readonly Delivery[]): Promise<void> {
  const { view, nodeId: self } = requireManager(call.state())
  call.response.writeHead(200, { 'Content-Type': 'application/json' })
  call.response.flushHeaders()
  const waiting = [...deliveries]
  const next = async (): Promise<void> => {
    for (let one = waiting.shift(); one && !call.signal.aborted; one = waiting.shift()) {
      const { node, source } = one
      const Node = node.description.Hostname ?? node.id
      const say = (line: Omit<PushLine, 'Node'>): void =>
        void call.response.write(`${JSON.stringify({ Node, ...line })}\n`)
      const dial = () => server.cluster.dialNode(node.id)
      const engine =
        node.id === self ? server.engine : nodeEngine(node, { view, dial, clock: server.clock, signal: call.signal })
      try {
        await copyImage(source, engine, node.description.Platform ?? {}, say)
      } catch (error) {
        say({ State: 'failed', Message: errorMessage(error) })
      }
    }
  }
  await Promise.all(Array.from({ length: NODES_AT_ONCE }, next))
  call.response.end()
}

function chosen(all: readonly Node[], wanted: readonly string[]): readonly Node[] {
  if (wanted.length === 0) return all.filter(({ status }) => status.state === 'ready')
  return wanted.map((name) => {
    const node = all.find(({ id, description }) => id === name || description.Hostname === name)
    if (!node) throw new CodedError('NO_SUCH_OBJECT', `node ${name} not found`)
    return node
  })
}
