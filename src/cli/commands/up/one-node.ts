// Keeps a project on one node, for programs that count on that. Pure.

import { LEVELS } from '../../../api/feature-levels.ts'
import { isStandInName } from '../../../api/hooks/step-job.ts'
import { isSocketMount } from '../../../api/mounts/socket-checks.ts'
import { isPinnedTo, type NodePin, pinConstraint, projectPin } from '../../../api/projects/node-pin.ts'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { PROJECT_NODE_ID_LABEL, PROJECT_NODE_LABEL } from '../../../api/stacks/project-files.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { CliError } from '../../line/cli-error.ts'
import type { CopySite } from '../stack/copy/copy-site.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'

export interface NodeFacts {
  readonly stack: string
  readonly current: readonly ServiceSpec[]
  readonly nodes: readonly NodeJson[]
  /** the cluster's feature level; it matters only if a node is given */
  readonly level: number
}

export interface NodeChoice {
  /** undefined if the project may spread */
  readonly pin: NodePin | undefined
  readonly warnings: readonly string[]
}

export function hostnames(nodes: readonly NodeJson[]): readonly string[] {
  return nodes.flatMap(({ Description }) => Description?.Hostname ?? []).sort()
}

/**
 * @param given the value of --node: a host name, present or former, or a node's id. Without the flag, the project stays where an earlier
 * `up` has put it.
 * @throws {CliError}
 */
export function projectNode(given: string | undefined, { stack, current, nodes, level }: NodeFacts): NodeChoice {
  if (given === '') return { pin: undefined, warnings: [] }
  const pins = pinsOf(current)
  const named = given === undefined ? undefined : nodeCalled(given, nodes)
  // A repeated command must not move the project, even if its name has gone to another node. Nor does a new name change any spec.
  const isKept = (pin: NodePin): boolean =>
    given === undefined ||
    pinnedNodes(pin, nodes).some((node) => node === named || namesSince(pin, node).includes(given))
  const kept = pins.find(isKept)
  if (kept || given === undefined) return { pin: kept, warnings: kept ? keptWarnings(kept, given, nodes) : [] }
  if (!named)
    throw new CliError(
      `--node: no node has the host name ${quote(given)}: choose one of ${hostnames(nodes).join(', ')}`,
    )
  // Without an id, the pin may be the very one that has stayed with an earlier node of that name. But swarmctl 0.9.0 would drop the id.
  const plain = { stack, name: hostnameOf(named), nodeId: '' }
  const [first, second] = pinnedNodes(plain, nodes)
  const pin = (first === named && !second) || level < LEVELS.renamedNodes ? plain : { ...plain, nodeId: named.ID }
  if (!pinnedNodes(pin, nodes).includes(named))
    throw new CliError(
      `--node: for this project, ${quote(pin.name)} still means another node: finish the upgrade of the managers, or give ${named.ID} a new host name`,
    )
  return { pin, warnings: keptWarnings(pin, given, nodes) }
}

/** The programs of a new copy count on one node as those of its source do. But a drill must work when that node is lost. */
export function nodeOfSource(
  copy: CopySite | undefined,
  current: readonly ServiceSpec[],
  nodes: readonly NodeJson[],
): { readonly node?: string; readonly warnings: readonly string[] } {
  const [pin] = copy && current.length === 0 ? pinsOf(copy.specs) : []
  if (!copy || !pin) return { warnings: [] }
  const node = pinnedNodes(pin, nodes).find(
    ({ Status, Spec }) => Status?.State === 'ready' && Spec?.Availability === 'active',
  )
  const head = `${copy.source} is kept on ${printable(node ? hostnameOf(node) : pin.name)}`
  return node
    ? { node: node.ID, warnings: [`${head}, and so is its copy. To choose another node, add --node`] }
    : { warnings: [`${head}, which takes no tasks, so its copy may spread. To keep it on one node, add --node`] }
}

/** The job of a `pre_start` step may be left from before the project's last move. */
function pinsOf(specs: readonly ServiceSpec[]): readonly NodePin[] {
  return specs
    .filter(({ Name = '' }) => !isStandInName(Name))
    .flatMap(({ Labels, TaskTemplate }) => projectPin(Labels, TaskTemplate) ?? [])
}

/** Those that are down come last: a machine that has joined again leaves such a namesake behind. */
export function pinnedNodes(pin: NodePin, nodes: readonly NodeJson[]): readonly NodeJson[] {
  return downLast(nodes).filter(({ ID, Description = {}, PinMarks }) =>
    isPinnedTo(pin, { id: ID, description: Description, pinMarks: PinMarks }),
  )
}

function nodeCalled(given: string, all: readonly NodeJson[]): NodeJson | undefined {
  const nodes = downLast(all)
  const [former, another] = nodes.filter(({ FormerHostnames }) => FormerHostnames?.includes(given))
  return nodes.find((node) => node.ID === given || hostnameOf(node) === given) ?? (another ? undefined : former)
}

/** A name that the node gave up before the pin was made cannot be that of a repeated command. */
function namesSince({ name }: NodePin, { FormerHostnames: names = [] }: NodeJson): readonly string[] {
  return names.includes(name) ? names.slice(names.lastIndexOf(name)) : [name]
}

function keptWarnings(pin: NodePin, given: string | undefined, nodes: readonly NodeJson[]): readonly string[] {
  const pinned = pinnedNodes(pin, nodes)
  const [node] = pinned
  if (!node)
    return [`the project is kept on ${printable(pin.name)}, but no node is known by that name: choose one with --node`]
  if (given === undefined || pinned.some((one) => one.ID === given || hostnameOf(one) === given)) return []
  const namesake = downLast(nodes).find((one) => hostnameOf(one) === given)
  const move = namesake ? `. To move it to the node that has the name now, use --node ${namesake.ID}` : ''
  return [`the project is kept on ${printable(hostnameOf(node))}, which was called ${printable(given)}${move}`]
}

export function downLast(nodes: readonly NodeJson[]): readonly NodeJson[] {
  return nodes.toSorted((a, b) => Number(a.Status?.State === 'down') - Number(b.Status?.State === 'down'))
}

function hostnameOf({ Description }: NodeJson): string {
  return Description?.Hostname ?? ''
}

export function onNode(desired: DesiredStack, pin: NodePin | undefined): DesiredStack {
  if (!pin) return desired
  const labels = { [PROJECT_NODE_LABEL]: pin.name, ...(pin.nodeId && { [PROJECT_NODE_ID_LABEL]: pin.nodeId }) }
  return withSpecs(desired, ({ Labels, TaskTemplate: task, ...spec }) => {
    const Constraints = [...(task?.Placement?.Constraints ?? []), pinConstraint(pin)]
    const TaskTemplate = { ...task, Placement: { ...task?.Placement, Constraints } }
    return { ...spec, Labels: { ...Labels, ...labels }, TaskTemplate }
  })
}

/**
 * Warns that the Docker socket shows only one node's containers. Global services are exempt, because they run on every node.
 * @param node the one to suggest
 */
export function socketWarnings(wanted: readonly ServiceSpec[], nodeCount: number, node: string): readonly string[] {
  const placements = new Set(wanted.map(({ TaskTemplate }) => TaskTemplate?.Placement?.Constraints?.join() ?? ''))
  const isTogether = placements.size === 1 && /node\.(hostname|id) *==/.test([...placements].join())
  if (nodeCount < 2 || wanted.length < 2 || isTogether) return []
  return wanted
    .filter(({ Mode, TaskTemplate }) => Mode?.Replicated && TaskTemplate?.ContainerSpec?.Mounts?.some(isSocketMount))
    .map(
      ({ Name }) =>
        `service ${Name} binds the Docker socket, which shows only the containers of its own node. If it must see the whole project, keep that on one node: add --node ${node}`,
    )
}
