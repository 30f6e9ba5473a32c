// Keeps a project on one node, for programs that count on that. Pure.

import { isSocketMount } from '../../../api/mounts/socket-checks.ts'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { PROJECT_NODE_LABEL } from '../../../api/stacks/project-files.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { CliError } from '../../line/cli-error.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'

export interface NodeFacts {
  readonly stack: string
  readonly current: readonly ServiceSpec[]
  readonly nodes: readonly NodeJson[]
  /** the cluster's feature level; it matters only if a node is given */
  readonly level: number
}

export interface NodeChoice {
  /** a host name; empty if the project may spread */
  readonly pin: string
  readonly warnings: readonly string[]
}

export function hostnames(nodes: readonly NodeJson[]): readonly string[] {
  return nodes.flatMap(({ Description }) => Description?.Hostname ?? []).sort()
}

/**
 * @param given the value of --node. Without the flag, the project stays where an earlier `up` has put it.
 * @throws {CliError}
 */
export function projectNode(given: string | undefined, { current, nodes }: NodeFacts): NodeChoice {
  const pin = given ?? current.map(({ Labels }) => Labels?.[PROJECT_NODE_LABEL]).find(Boolean) ?? ''
  if (!given || hostnames(nodes).includes(given)) return { pin, warnings: [] }
  throw new CliError(`--node: no node has the host name ${quote(given)}: choose one of ${hostnames(nodes).join(', ')}`)
}

export function onNode(desired: DesiredStack, node: string): DesiredStack {
  if (node === '') return desired
  return withSpecs(desired, ({ Labels, TaskTemplate: task, ...spec }) => {
    const Constraints = [...(task?.Placement?.Constraints ?? []), `node.hostname==${node}`]
    const TaskTemplate = { ...task, Placement: { ...task?.Placement, Constraints } }
    return { ...spec, Labels: { ...Labels, [PROJECT_NODE_LABEL]: node }, TaskTemplate }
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
