// Refuses a rollback to built images that no node has any more. No registry has them, so the new tasks could not start.

import { parseBuiltImage, variantNames } from '../../../../api/images/built-image.ts'
import type { Node, Release } from '../../../../api/objects.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import { lastingRevisions } from '../../../../manager/releases/history.ts'
import type { Engine } from '../../../engine/engine.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { engineImage } from '../../engine/image-store.ts'
import { nodeEngine } from '../../engine/node-engine.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

type Server = ServerContext<StreamAccess>

/** Time limit for asking the nodes. A rollback is urgent, so if the time runs out, the images are assumed to exist. */
const TIMEOUT_MS = 5_000

/** @throws {CodedError} FAILED_PRECONDITION */
export async function requireBuiltImages(server: Server, state: ManagerState, target: Release): Promise<void> {
  const { view } = state
  const wanted = [...lastingRevisions(view, target)]
    .map(([service, { spec }]) => ({ service, image: imageOf(spec) }))
    .filter(({ service, image }) => parseBuiltImage(image) && image !== imageOf(view.byName('service', service)?.spec))
  if (wanted.length === 0) return
  const ended = new AbortController()
  const search = lostImages(
    server,
    state,
    wanted.map(({ image }) => image),
    ended.signal,
  )
  const late = sleep(server.clock, TIMEOUT_MS, ended.signal)
  const lost = await Promise.race([search.catch(() => undefined), late])
  ended.abort()
  const services = wanted.filter(({ image }) => lost?.has(image)).map(({ service }) => service)
  if (services.length === 0) return
  throw new CodedError(
    'FAILED_PRECONDITION',
    `no node that is up has the built image of ${services.join(', ')} in release ${target.number}: deploy its sources again with --build`,
  )
}

async function lostImages(
  server: Server,
  state: ManagerState,
  images: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlySet<string>> {
  const view = wholeView(state.view)
  const engineOf = (node: Node): Engine =>
    node.id === state.nodeId
      ? server.engine
      : nodeEngine(node, { view, dial: () => server.cluster.dialNode(node.id), clock: server.clock, signal })
  const lost = new Set(images)
  for (const node of view.list('node').filter(({ status }) => status.state !== 'down')) {
    for (const image of lost) if (!signal.aborted && (await hasImage(engineOf(node), image))) lost.delete(image)
  }
  return lost
}

async function hasImage(engine: Engine, image: string): Promise<boolean> {
  for (const name of new Set([image, ...variantNames(parseBuiltImage(image)!)]))
    if (await engineImage(engine, name)) return true
  return false
}

function imageOf(spec: ServiceSpec | undefined): string {
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? ''
}
