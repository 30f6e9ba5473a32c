// `POST /swarmd/images/push?name=`: copies an image from this machine to other nodes, so that a cluster needs no registry. Each node gets
// only the layers that it lacks. The answer is a stream of JSON lines with each node's progress.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Node } from '../../../api/objects.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import type { StreamAccess } from '../access/stream-access.ts'
import { Engine } from '../engine/engine.ts'
import {
  type EngineImage,
  engineImage,
  hasContainerdStore,
  type ImageContent,
  isSameImage,
} from '../engine/engine-image.ts'
import { asList, asObject, asText, parseJson } from '../engine/engine-json.ts'
import { type Call, parameter } from '../http/call.ts'
import type { Route } from '../http/router.ts'
import { requireManager } from '../node-state.ts'
import type { ServerContext } from '../server-context.ts'
import { planArchive, rewriteArchive } from './image-archive.ts'
import { type ImageContents, type ImageVariant, imageContents } from './image-contents.ts'
import { isNative, variantFor } from './image-platform.ts'

type Server = ServerContext<StreamAccess>

/**
 * Number of nodes that get the image at the same time. It is small, because each transfer reads the whole image from this machine's engine.
 */
const NODES_AT_ONCE = 2
/** Maximum number of images on the other node that are searched for common layers. */
const IMAGES_LOOKED_AT = 200
const MAX_ANSWER_BYTES = 1024 * 1024
/** The code of the error if the node's engine got the whole archive and made no image of it. */
const NOT_LOADED = 'IMAGE_NOT_LOADED'

export interface PushLine {
  readonly Node: string
  readonly State: 'present' | 'sending' | 'loaded' | 'failed'
  /** while sending: the number of sent layers and of all layers */
  readonly Layers?: number
  readonly Total?: number
  readonly Bytes?: number
  readonly Message?: string
}

type Progress = Omit<PushLine, 'Node'>

/** The image on this machine's engine. */
interface Image extends EngineImage {
  readonly name: string
}

interface Source {
  readonly image: Image
  /** reads the image at the first call */
  readonly contents: () => Promise<ImageContents>
}

export function imagePushRoutes(server: Server): readonly Route[] {
  return [
    {
      place: 'manager',
      method: 'POST',
      path: '/swarmd/images/push',
      action: 'administer',
      object: 'image',
      recorded: true,
      handle: (call) => push(server, call),
    },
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
  const image = { ...found, name }
  call.response.writeHead(200, { 'Content-Type': 'application/json' })
  call.response.flushHeaders()
  let read: Promise<ImageContents> | undefined
  const contents = (): Promise<ImageContents> => {
    read ??= save(server.engine, image).then((archive) => imageContents(archive, image.id))
    return read
  }
  const waiting = [...nodes]
  const next = async (): Promise<void> => {
    for (let node = waiting.shift(); node && !call.signal.aborted; node = waiting.shift()) {
      const Node = nameOf(node)
      const say = (line: Progress): void => void call.response.write(`${JSON.stringify({ Node, ...line })}\n`)
      try {
        await pushTo(server, node, { image, contents }, say)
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

async function pushTo(server: Server, node: Node, source: Source, say: (line: Progress) => void): Promise<void> {
  const { image } = source
  const platform = node.description.Platform ?? {}
  const variant = async (): Promise<ImageVariant> => variantFor((await source.contents()).variants, platform)
  // The engine describes only one platform of an image; to see the others, the whole image must be read.
  const wanted: ImageContent = isNative(image, platform) ? image : await variant()
  const dial = () => server.cluster.dialNode(node.id)
  const engine = new Engine({ kind: 'dialed', name: `node ${nameOf(node)}`, dial }, server.clock)
  const find = async (names: readonly string[]): Promise<EngineImage | undefined> => {
    for (const name of names) {
      const found = await engineImage(engine, name)
      if (found && isSameImage(found, wanted, image.id)) return found
    }
    return undefined
  }
  const giveName = async ({ id }: EngineImage): Promise<void> => {
    if (isTag(image)) await tag(engine, id, image.name)
    if (await find([image.name])) return
    throw new CodedError('UNKNOWN', `the node has the image as ${id}, but not by this name: push it with a tag`)
  }
  const present = await find([image.id, image.name])
  if (present) {
    await giveName(present)
    return say({ State: 'present' })
  }
  const Total = wanted.layers.length
  let Bytes = 0
  const send = async (common: number): Promise<{ readonly loaded: EngineImage; readonly Layers: number }> => {
    const plan = planArchive(await source.contents(), await variant(), common)
    say({ State: 'sending', Layers: plan.layers, Total })
    const archive = rewriteArchive(await save(server.engine, image), plan)
    archive.on('data', (chunk: Buffer) => {
      Bytes += chunk.length
    })
    const loaded = await find([image.id, ...(await load(engine, archive))])
    if (loaded) return { loaded, Layers: plan.layers }
    throw new CodedError(NOT_LOADED, `the engine loaded the archive, but does not have image ${image.id}`)
  }
  const common = await commonLayers(engine, wanted)
  // containerd's store may have a layer only in another compression, and no request shows that before the load.
  const { loaded, Layers } = await send(common).catch((error: unknown) => {
    if (common > 0 && errorCode(error) === NOT_LOADED) return send(0)
    throw error
  })
  await giveName(loaded)
  say({ State: 'loaded', Layers, Total, Bytes })
}

const nameOf = ({ id, description }: Node): string => description.Hostname ?? id

/** Otherwise the name is a digest, an id or the beginning of an id. */
function isTag({ id, name, tags }: Image): boolean {
  if (tags.includes(`${name}:latest`)) return true
  return !name.includes('@') && !name.startsWith('sha256:') && !id.startsWith(`sha256:${name}`)
}

/** How many layers, counted from the lowest, the node already has in one of its other images. */
async function commonLayers(engine: Engine, { layers }: ImageContent): Promise<number> {
  // containerd's store also loads an image whose layers it lacks, so it must be able to say afterwards whether one is complete.
  const needsProof = await hasContainerdStore(engine)
  const images = asList(parseJson((await engine.get(await engine.versionedPath(41, '/images/json'))).body))
  let most = 0
  for (const { Id } of images.slice(0, IMAGES_LOOKED_AT).map(asObject)) {
    const other = await engineImage(engine, asText(Id))
    if (!other || (needsProof && !other.isComplete)) continue
    const same = layers.findIndex((layer, at) => other.layers[at] !== layer)
    if (same === -1) return layers.length
    most = Math.max(most, same)
  }
  return most
}

/** Reads the whole image from the engine, as a `docker save` archive. */
async function save(engine: Engine, image: Image): Promise<Readable> {
  // By its id, because a build may move the tag between two exports. A digest can reach the node only in the archive.
  const name = image.name.includes('@') ? image.name : image.id
  const outgoing = engine.request({
    method: 'GET',
    path: await engine.versionedPath(41, `/images/${encodeURIComponent(name)}/get`),
    headers: { host: 'docker' },
  })
  outgoing.end()
  const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage]
  if (incoming.statusCode === 200) return incoming
  throw new CodedError('UNKNOWN', `the engine could not export the image: ${await textOf(incoming)}`)
}

/** @returns names and ids of the loaded images */
async function load(engine: Engine, archive: Readable): Promise<readonly string[]> {
  const outgoing = engine.request({
    method: 'POST',
    path: await engine.versionedPath(41, '/images/load?quiet=1'),
    headers: { host: 'docker', 'content-type': 'application/x-tar', 'transfer-encoding': 'chunked' },
  })
  const answered = once(outgoing, 'response') as Promise<[IncomingMessage]>
  answered.catch(() => {}) // prevents an unhandled rejection if `pipeline` fails first
  await pipeline(archive, outgoing)
  const [incoming] = await answered
  const text = await textOf(incoming)
  const lines = text.split('\n').map((line) => asObject(parseJson(line)))
  const problem = lines
    // containerd's store reports a layer that it could not unpack, on a full disk for example, only as progress.
    .map(({ error, stream }) => asText(error) || (/^Error unpacking .*/.exec(asText(stream))?.[0] ?? ''))
    .find((error) => error !== '')
  if (incoming.statusCode === 200 && problem === undefined) {
    return lines.flatMap(({ stream }) => /^Loaded image(?: ID)?: (\S+)/.exec(asText(stream))?.[1] ?? [])
  }
  throw new CodedError(NOT_LOADED, `the node's engine could not load the image: ${problem ?? text}`)
}

async function tag(engine: Engine, id: string, name: string): Promise<void> {
  const at = name.lastIndexOf(':')
  const hasTag = at > name.lastIndexOf('/')
  const query = new URLSearchParams({
    repo: hasTag ? name.slice(0, at) : name,
    tag: hasTag ? name.slice(at + 1) : 'latest',
  })
  const path = await engine.versionedPath(41, `/images/${encodeURIComponent(id)}/tag?${query.toString()}`)
  const { status, body } = await engine.get(path, 'POST')
  if (status >= 300) throw new CodedError('UNKNOWN', `the node's engine could not tag the image: ${body.trim()}`)
}

async function textOf(incoming: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of incoming) {
    size += (chunk as Buffer).length
    if (size <= MAX_ANSWER_BYTES) chunks.push(chunk as Buffer)
  }
  return Buffer.concat(chunks).toString('utf8').trim()
}
