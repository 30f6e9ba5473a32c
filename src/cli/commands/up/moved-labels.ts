// Gives services the labels for `expose`, and for the node and the host names that they had under Compose. None replaces a task. They depend on
// what the plan does with a service, so the first plan uses the deployed values. Pure.

import { releaseSteps } from '../../../api/hooks/pre-start.ts'
import { exposedKeys } from '../../../api/networks/exposed-keys.ts'
import { EVERY_NODE, labelOfPlaces, placeOfPort } from '../../../api/networks/publish-on.ts'
import { hasJobMode } from '../../../api/object-facts.ts'
import { mayKeepHostname } from '../../../api/projects/may-keep-hostname.ts'
import type { MovedIn, PublishOn } from '../../../api/rbac/moved-in.ts'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import { formerNodeName, networkOwnerName } from '../../../api/services/service-labels.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import { formerHostnamesText } from '../../../api/stacks/former-hostnames.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { PROGRAM } from '../../line/program.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'
import { hasChanges } from '../stack/plan-text.ts'
import { hostTies } from './host-ties.ts'
import type { ComposeContainer } from './installation.ts'
import type { MountedPath } from './project-paths.ts'
import { hostPortNode } from './taken-ports.ts'

/** The entries of `expose`, for every service of the project, by its name in the cluster. */
export type Exposed = ReadonlyMap<string, readonly string[]>

export interface Move {
  readonly exposed: Exposed
  readonly current: readonly ServiceSpec[]
  readonly installation: {
    readonly containers: readonly Pick<ComposeContainer, 'service' | 'node' | 'hostname' | 'endedMs'>[]
  }
  readonly nodes: readonly NodeJson[]
  readonly movedIn: MovedIn
  readonly paths?: readonly Pick<MountedPath, 'folder'>[]
}

const EXPOSE = SERVICE.expose.label
const FORMER_NODE = SERVICE.formerNode.label
const FORMER_HOSTNAMES = SERVICE.formerHostnames.label
const PUBLISH_ON = SERVICE.publishOn.label
const KEPT = [FORMER_NODE, FORMER_HOSTNAMES, PUBLISH_ON]
const NAMED_TIES = 3

export function exposedBy(stack: string, { services }: ComposeModel): Exposed {
  return new Map([...services].map(([key, { expose = [] }]) => [scopedName(stack, key), expose]))
}

export function withDeployedLabels(
  desired: DesiredStack,
  current: readonly ServiceSpec[],
  exposed: Exposed,
  remembered: readonly PublishOn[] = [],
): DesiredStack {
  return withSpecs(desired, (spec) => {
    const { Labels = {} } = current.find(({ Name }) => Name === spec.Name) ?? { Labels: formerPlaces(spec, remembered) }
    const stays = (label: string): boolean =>
      KEPT.includes(label) || (label === EXPOSE && exposeText(spec, exposed) !== '')
    const kept = Object.entries(Labels).filter(([label]) => stays(label))
    return kept.length > 0 ? { ...spec, Labels: { ...Object.fromEntries(kept), ...spec.Labels } } : spec
  })
}

/**
 * The label that puts the ports of a new service where they were. A firewall knows only numbers, so a port that was limited to a node stays
 * there under another service's name too. Only the same service gets a port on every node again.
 */
function formerPlaces({ Name, EndpointSpec }: ServiceSpec, remembered: readonly PublishOn[]): Labels {
  const value = labelOfPlaces(EndpointSpec?.Ports ?? [], (port) => {
    const places = remembered.flatMap(({ Service, Value }) => {
      const place = placeOfPort({ [PUBLISH_ON]: Value }, port)
      return place && (Service === Name || (port.PublishedPort && place !== EVERY_NODE)) ? place : []
    })
    return places.at(-1)
  })
  return value ? { [PUBLISH_ON]: value } : {}
}

/** @param plan of the services with their deployed labels; the result is `desired` itself if no service gets anything */
export function withMovedLabels(desired: DesiredStack, plan: StackPlan, move: Move): DesiredStack {
  const all = desired.services.map(({ Spec }) => Spec)
  const next = withSpecs(desired, (spec) => {
    const action = actionOf(plan, spec)?.Action
    // A new spec would run a job or a migration again.
    if (action === 'none' && (hasJobMode(spec) || releaseSteps(spec.Labels).length > 0)) return spec
    const isTied = action === 'create' && hostTies(spec, all).length > 0
    const node = formerNodeName(spec.Labels) ?? (isTied ? composeNode(spec, move) : '')
    const hostnames = action === 'create' ? composeHostnames(spec, move) : ''
    const added = Object.entries({
      [EXPOSE]: exposeText(spec, move.exposed),
      [FORMER_NODE]: node,
      [FORMER_HOSTNAMES]: hostnames,
    }).filter(([label, text]) => text !== '' && text !== spec.Labels?.[label])
    return added.length > 0 ? { ...spec, Labels: { ...spec.Labels, ...Object.fromEntries(added) } } : spec
  })
  if (next.services.every(({ Spec }, at) => Spec === all[at])) return desired
  return hasChanges(plan)
    ? next
    : { ...next, services: next.services.filter(({ Spec }) => !hasJobMode(Spec)), prune: false }
}

/** @param plan of `desired` */
export function movedWarnings(desired: DesiredStack, plan: StackPlan, move: Move): readonly string[] {
  const all = desired.services.map(({ Spec }) => Spec)
  return all.flatMap((spec) => {
    const { Action, Tasks } = actionOf(plan, spec) ?? {}
    const { Name = '', Labels } = spec
    // The temporary service of `compose run` is not part of the project.
    if (Action === 'none' || !move.exposed.has(Name)) return []
    const before = move.current.find((one) => one.Name === Name)
    const invalid = (move.exposed.get(Name) ?? []).filter((entry) => !exposedKeys(entry))
    const waits = before && !Tasks && Labels?.[EXPOSE] && Labels[EXPOSE] !== before.Labels?.[EXPOSE]
    return [
      ...invalid.map((entry) => `service ${Name}: ignoring expose ${printable(entry)}, which is not a port or range`),
      ...(waits
        ? [
            `service ${Name} is not restarted for \`expose\`. To apply it now, run \`${PROGRAM} service update --force ${Name}\``,
          ]
        : []),
      ...(before ? [] : pinAdvice(spec, all, move)),
    ]
  })
}

function pinAdvice(spec: ServiceSpec, all: readonly ServiceSpec[], move: Move): readonly string[] {
  // Such a service goes where its folder goes, and nowhere else.
  const followsFolder = spec.TaskTemplate?.ContainerSpec?.Mounts?.some(({ Source }) =>
    move.paths?.some(({ folder }) => folder && folder.Path === Source),
  )
  const isPlaced = spec.TaskTemplate?.Placement?.Constraints?.length || networkOwnerName(spec.Labels) || followsFolder
  const preferred = formerNodeName(spec.Labels)
  const node = printable(preferred ?? composeNode(spec, move))
  const ties = hostTies(spec, all).filter(({ isCommon }) => node !== '' || !isCommon)
  if (move.nodes.length < 2 || isPlaced || ties.length === 0) return []
  const uses = someOf([...new Set(ties.map(({ what }) => printable(what)))], NAMED_TIES)
  const fate = preferred
    ? `so it starts on ${node}, where Compose ran it. It moves if that node is drained or down`
    : 'but may start on any node'
  return [
    `service ${spec.Name} uses ${uses}, ${fate}. To pin it, add \`deploy: {placement: {constraints: [node.hostname==${node || 'NODE'}]}}\``,
  ]
}

/** Without Compose's containers, a host-mode port still tells the node. */
function composeNode(spec: ServiceSpec, { installation, movedIn, nodes }: Move): string {
  const container = installation.containers.find(({ service, node }) => service === spec.Name && node !== '')
  return container?.node ?? hostPortNode(spec, movedIn.Ports ?? [], nodes) ?? ''
}

function composeHostnames(spec: ServiceSpec, { installation }: Move): string {
  if (!mayKeepHostname(spec) || spec.Labels?.[FORMER_HOSTNAMES]) return ''
  return formerHostnamesText(installation.containers.filter(({ service }) => service === spec.Name))
}

function exposeText({ Name = '' }: ServiceSpec, exposed: Exposed): string {
  return (exposed.get(Name) ?? []).filter((entry) => exposedKeys(entry)).join()
}

function actionOf({ Actions }: StackPlan, spec: ServiceSpec): StackPlan['Actions'][number] | undefined {
  return Actions.find(({ Kind, Name }) => Kind === 'service' && Name === spec.Name)
}
