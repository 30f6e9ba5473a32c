// Says when the proxy is still Caddy, and keeps HAProxy off the nodes of 0.9.0. Such a node runs the spec's `Command`, and can drive only
// Caddy; newer nodes ignore that field. So a spec with a command is one for all nodes, and a spec without one leaves the old nodes out.
// This file goes with the worker's driver for Caddy.

import { hasFeature, LEVELS, requireLevel } from '../../api/feature-levels.ts'
import { type HttpSettings, httpSettings } from '../../api/http/proxy-settings.ts'
import { PROXY_FOLDER, PROXY_START_FILE } from '../../api/http/site.ts'
import type { Node } from '../../api/objects.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import type { ContainerSpec, SwarmSpec } from '../../api/spec.ts'
import { invalidArgument, managerRefusal } from '../../api/validation/refusal.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { StoreView } from '../store/types.ts'
import { nodeMeets, serviceConstraints } from '../tasks/constraint.ts'

/** What the proxy's tasks run. */
export type Program = Pick<ContainerSpec, 'Image' | 'Command'>

/** The default of 0.9.0. A leader of that version would change any other image back to it. */
const CADDY_IMAGE = 'caddy:2.11.3'
const FORMER_DEFAULT_IMAGES: readonly string[] = ['caddy:2.11', 'caddy:2.11.2', CADDY_IMAGE]
const CADDY_COMMAND: readonly string[] = ['caddy', 'run', '--config', `${PROXY_FOLDER}/${PROXY_START_FILE}`]
const MAX_NAMES = 8

export const OLD_NODES_ADVICE = `upgrade swarmd there, drain or remove such a node, or leave it out with the cluster label ${PROXY.placement.label}`

/**
 * The program that the proxy should have. The command changes only with the image, so that it never costs a restart.
 * @param current undefined for a new proxy
 * @param isServing whether some node's proxy takes requests. Only then does a former default give way: without a proxy to fall back on, an
 *   image that cannot be pulled would leave the cluster with none.
 */
export function wantedProgram(
  view: StoreView,
  settings: HttpSettings,
  current: Program | undefined,
  isServing: boolean,
): Program {
  const isReady = hasFeature(view.cluster(), 'haproxy') && blockingNodes(view, settings, current).length === 0
  const named = isReady && isUnsupportedCaddy(settings.image) ? undefined : settings.image
  const kept = FORMER_DEFAULT_IMAGES.find((former) => former === current?.Image)
  const Image = named ?? (isReady && (isServing || !kept) ? PROXY.image.byDefault : (kept ?? CADDY_IMAGE))
  if (current && Image === current.Image) return current
  // If the name tells nothing, the trial on an old node does.
  const isForOldNodes = isNamed('caddy', Image) || !(isReady || isNamed('haproxy', Image))
  return isForOldNodes ? { Image, Command: current?.Command ?? CADDY_COMMAND } : { Image }
}

/** The nodes that get no proxy with this program, although the settings give them one. They pass connections on, like any such node. */
export function leftOutNodes(view: StoreView, settings: HttpSettings, program: Program): readonly Node[] {
  return suitsOldNodes(program) ? [] : suitableNodes(view, settings).filter(isOldNode)
}

/**
 * The old nodes for which HAProxy waits. A node that is down counts, because it expects its proxy back. Once the old nodes are left out,
 * they count only if no other node would have a proxy.
 */
export function blockingNodes(view: StoreView, settings: HttpSettings, current: Program | undefined): readonly Node[] {
  const nodes = suitableNodes(view, settings).filter(({ spec }) => spec.Availability !== 'drain')
  const old = nodes.filter(isOldNode)
  return current && !suitsOldNodes(current) && old.length < nodes.length ? [] : old
}

export function suitsOldNodes({ Command = [] }: Program): boolean {
  return Command.length > 0
}

/** Whether the tag names a Caddy before 2.11. No node reports the version of its Caddy. */
export function isUnsupportedCaddy(image: string | undefined): boolean {
  const version = /(?:^|\/)caddy:v?(2\.\d+)(?:$|[-.@])/.exec(image ?? '')?.[1]
  return version !== undefined && compareVersions(version, '2.11') < 0
}

/**
 * Refuses a new image that some node, or a cluster that is rolled back to 0.9.0, could not run.
 * @throws {CodedError} INVALID_ARGUMENT, FAILED_PRECONDITION
 */
export function requireRunnableImage(view: StoreView, wanted: SwarmSpec, current: Program | undefined): void {
  const cluster = view.cluster()
  const settings = httpSettings(wanted)
  const { image } = settings
  if (image === undefined || image === httpSettings(cluster?.spec).image) return
  if (isUnsupportedCaddy(image)) throw invalidArgument(`the proxy cannot run ${image}, a Caddy before 2.11`)
  if (!isNamed('haproxy', image)) return
  requireLevel(cluster, LEVELS.haproxy, 'HAProxy')
  const old = blockingNodes(view, settings, current)
  if (old.length > 0)
    throw managerRefusal('FAILED_PRECONDITION', `swarmd is too old for HAProxy on ${namesOf(old)}: ${OLD_NODES_ADVICE}`)
}

export function namesOf(nodes: readonly Node[]): string {
  return someOf(nodes.map(({ id, description }) => description.Hostname || id).sort(compareText), MAX_NAMES)
}

/** A leader of 0.9.0 has stored no level for the nodes of its own version, so until such a node connects, only its version tells. */
export function isOldNode({ olderLevel = Infinity, description: { SwarmdVersion = '' } }: Node): boolean {
  return olderLevel < LEVELS.haproxy || compareVersions(SwarmdVersion, '0.10') < 0
}

function suitableNodes(view: StoreView, { constraints }: HttpSettings): readonly Node[] {
  const parsed = serviceConstraints({ TaskTemplate: { Placement: { Constraints: constraints } } })
  return view.list('node').filter((node) => nodeMeets(node, parsed))
}

function isNamed(program: 'caddy' | 'haproxy', image: string): boolean {
  return /([^/:@]*)[^/]*$/.exec(image)?.[1]?.includes(program) ?? false
}
