// The requests of `stack deploy --build`, below `/swarmd/stacks/{name}/images`. swarmctl offers an image, uploads the layers that this
// manager lacks, and lets the manager push it to the nodes. A deployer cannot use images or layers that were uploaded for another stack.

import { type BuiltImage, builtPrefix, parseBuiltImage, variantNames } from '../../../../api/images/built-image.ts'
import { fingerprint } from '../../../../api/images/image-content.ts'
import type { BuildPlatformsJson, OfferAnswer } from '../../../../api/images/json.ts'
import { LIMITS } from '../../../../api/limits.ts'
import type { Node } from '../../../../api/objects.ts'
import { sees } from '../../../../api/rbac/rights.ts'
import { isImageReference } from '../../../../api/validation/image-reference.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { CodedError, errorCode, errorMessage } from '../../../../lib/errors.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { forbidden } from '../../../../manager/rbac/rights-of.ts'
import { platformArchitecture } from '../../../../manager/tasks/architecture.ts'
import { asList, asObject, asText } from '../../../engine/engine-json.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import {
  commonLayers,
  completeImages,
  type EngineImage,
  engineImage,
  loadImage,
  NOT_LOADED,
  tagImage,
} from '../../engine/image-store.ts'
import { type Call, parameter, sendEmpty, sendJson } from '../../http/call.ts'
import type { RequestDescription } from '../../http/request-name.ts'
import { managerRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { imageSource } from './image-copy.ts'
import { canRun, isNative } from './image-platform.ts'
import { deliver } from './image-push.ts'
import { checkedArchive } from './image-upload.ts'

type Server = ServerContext<StreamAccess>
type Handler = (server: Server, call: Call, state: ManagerState) => Promise<void>

export function builtImageRoutes(server: Server): readonly Route[] {
  const route = (
    method: string,
    path: string,
    handle: Handler,
    options: RequestDescription & Pick<Route, 'recorded' | 'streamsBody'>,
  ): Route =>
    managerRoute(method, path, { action: 'deploy', object: 'stack', ...options }, async (call, state) => {
      if (!sees(call.rights, call.id)) throw forbidden('stack', `the stack ${call.id} is not one of yours`)
      await handle(server, call, state)
    })
  return [
    route('GET', '/swarmd/stacks/{id}/images/platforms', platforms, {
      purpose: 'Lists the platforms of the nodes that take tasks, for `stack deploy --build`.',
      answer: 'BuildPlatformsJson',
    }),
    route('POST', '/swarmd/stacks/{id}/images/offer', offer, {
      recorded: false,
      purpose: 'Says whether this manager has the built image `name`, or else how many of its layers.',
      body: 'ImageOffer',
      answer: 'OfferAnswer',
    }),
    route('POST', '/swarmd/stacks/{id}/images/load', load, {
      streamsBody: true,
      purpose: "Loads the built image `name` into this manager's engine.",
      body: 'a gzipped tar archive of UploadHead and layers',
    }),
    route('POST', '/swarmd/stacks/{id}/images/push', push, {
      purpose: 'Copies the built image `name` from this manager to the ready nodes that can run it.',
      answer: 'lines of PushLine',
    }),
  ]
}

async function platforms(_server: Server, call: Call, state: ManagerState): Promise<void> {
  const names = state.view
    .list('node')
    .filter(takesTasks)
    .flatMap(({ description: { Platform } }) =>
      Platform?.OS && Platform.Architecture ? [`${Platform.OS}/${platformArchitecture(Platform.Architecture)}`] : [],
    )
  const Platforms = [...groupBy(names, (name) => name)]
    .sort(([one, ones], [other, others]) => others.length - ones.length || compareText(one, other))
    .map(([name]) => name)
  sendJson(call, 200, { Platforms } satisfies BuildPlatformsJson)
}

async function offer(server: Server, call: Call): Promise<void> {
  const { name, promised } = namedVariant(call)
  const answer = (Present: boolean, Common = 0): void => sendJson(call, 200, { Present, Common } satisfies OfferAnswer)
  if (fits(await engineImage(server.engine, name), promised)) return answer(true)
  const others: EngineImage[] = []
  for await (const image of usableImages(server, call)) {
    // The engine already has the image, because it built the image or another service uses the same one.
    if (fits(image, promised)) {
      await tagImage(server.engine, image.id, name)
      return answer(true)
    }
    others.push(image)
  }
  const layers = asList(asObject(tryJson(call.body.toString())).Layers).map(asText)
  answer(false, await commonLayers(others, layers))
}

async function load(server: Server, call: Call): Promise<void> {
  const { name, promised } = namedVariant(call)
  const archive = checkedArchive(call.request, {
    fingerprint: promised,
    common: (layers) => commonLayers(usableImages(server, call), layers),
    isTrusted: call.rights.role === 'admin',
    maxBytes: LIMITS.builtImageBytes,
  })
  const [id = ''] = await loadImage(server.engine, archive).catch((error: unknown) => {
    throw errorCode(error) === NOT_LOADED ? new CodedError('CONFLICT', errorMessage(error)) : error
  })
  // The image is read back from the engine and checked again. The engine may have parsed the upload differently than swarmd, because Go
  // matches the names of JSON fields in any letter case.
  const loaded = id === '' ? undefined : await engineImage(server.engine, id)
  if (!fits(loaded, promised)) throw new CodedError('CONFLICT', `the engine did not make ${name} of the upload`)
  await tagImage(server.engine, loaded.id, name)
  sendEmpty(call, 204)
}

/** Sends a built image to the nodes. One that is down, drained or of another platform is skipped, and asks when it needs the image. */
async function push(server: Server, call: Call, { view }: ManagerState): Promise<void> {
  const { name, built } = namedImage(call)
  const sources = await Promise.all(
    variantNames(built).map(async (variant) => {
      const image = await engineImage(server.engine, variant)
      if (!image) throw new CodedError('NO_SUCH_OBJECT', `No such image: ${variant}`)
      return imageSource(server.engine, image, name)
    }),
  )
  const nodes = view.list('node').filter((node) => takesTasks(node) && node.status.state === 'ready')
  const deliveries = nodes.flatMap((node) => {
    const platform = node.description.Platform ?? {}
    const source =
      sources.find(({ image }) => isNative(image, platform)) ?? sources.find(({ image }) => canRun(image, platform))
    return source ? [{ node, source }] : []
  })
  await deliver(server, call, deliveries)
}

function namedImage(call: Call): { readonly name: string; readonly built: BuiltImage } {
  const name = parameter(call, 'name')
  const prefix = builtPrefix(call.id)
  const built = isImageReference(name) && name.startsWith(prefix) ? parseBuiltImage(name) : undefined
  if (built) return { name, built }
  throw refusal(`invalid name of a built image: it must be ${prefix}SERVICE:FINGERPRINT`)
}

function namedVariant(call: Call): { readonly name: string; readonly promised: string } {
  const { name, built } = namedImage(call)
  const [promised = '', ...more] = built.fingerprints
  if (more.length > 0) throw refusal('invalid name of a built image: each platform is sent by itself')
  return { name, promised }
}

function usableImages({ engine }: Server, { rights, id }: Call): AsyncIterable<EngineImage> {
  return completeImages(engine, rights.role === 'admin' ? '' : builtPrefix(id))
}

function fits(image: EngineImage | undefined, promised: string): image is EngineImage {
  return image !== undefined && image.isComplete !== false && fingerprint(image) === promised
}

const takesTasks = ({ spec }: Node): boolean => spec.Availability !== 'drain'
