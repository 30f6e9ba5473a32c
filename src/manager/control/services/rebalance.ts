// Rebalancing through the API: plans, starts, shows and stops it.

import type { Node, Service } from '../../../api/objects.ts'
import type {
  RebalanceNodeJson,
  RebalancePlanJson,
  RebalanceRequestJson,
  RebalanceStatusJson,
} from '../../../api/responses/rebalance.ts'
import { MAX_REBALANCE_AT_ONCE } from '../../../api/settings/cluster.ts'
import { rebalanceSettings } from '../../../api/settings/cluster-settings.ts'
import { managerRefusal, refusal } from '../../../api/validation/refusal.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { isRebalancing, moveOrder, rebalanceProgress } from '../../orchestrator/rebalance-run.ts'
import type { ClusterMap } from '../../placement/cluster-map.ts'
import { redactedText, storedObject, wholeView } from '../../rbac/scoped-view.ts'
import { newRebalance, planMoves, type ServiceMoves } from '../../rebalance/rebalance-plan.ts'
import { obstacleOf } from '../../rebalance/rebalance-rules.ts'
import { movingVolume } from '../../rebalance/rebalance-volumes.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import type { ControlContext } from '../context.ts'

export interface RebalanceOptions {
  readonly services: readonly Service[]
  /** ids of the target nodes */
  readonly onto: readonly string[]
  readonly volumes: boolean
  readonly atOnce: number
}

/** @throws {CodedError} if a name is unknown, a node takes no tasks, or the number of parallel moves is invalid */
export function rebalanceOptions(view: StoreView, request: RebalanceRequestJson): RebalanceOptions {
  const { Services = [], Nodes = [], Volumes = false, AtOnce } = request
  const named = new Map(Services.map((input) => find(view, 'service', input)).map((service) => [service.id, service]))
  const services =
    Services.length === 0 ? view.list('service') : [...named.values()].sort((a, b) => compareText(a.id, b.id))
  const onto = [...new Set(Nodes.map((input) => openNode(find(view, 'node', input)).id))]
  const atOnce = AtOnce ?? rebalanceSettings(view.cluster()?.spec).atOnce
  if (atOnce < 1 || atOnce > MAX_REBALANCE_AT_ONCE) {
    throw refusal(`invalid number of moves at once ${atOnce}: must be 1 to ${MAX_REBALANCE_AT_ONCE}`)
  }
  return { services, onto, volumes: Volumes, atOnce }
}

function openNode(node: Node): Node {
  const availability = node.spec.Availability ?? 'active'
  const name = node.description.Hostname || node.id
  if (node.status.state !== 'ready') {
    throw managerRefusal('FAILED_PRECONDITION', `node ${name} takes no tasks: it is ${node.status.state}`)
  }
  if (availability === 'active') return node
  throw managerRefusal('FAILED_PRECONDITION', `node ${name} takes no tasks: its availability is ${availability}`)
}

/**
 * Plans the moves of each service; yields undefined where the computation may pause.
 * @param map must not be shared with other code, because the planned moves are entered into it
 */
export function planRebalance(
  view: StoreView,
  map: ClusterMap,
  { services, onto, volumes }: RebalanceOptions,
  nowMs: number,
): Generator<ServiceMoves | undefined, void> {
  return planMoves(view, map, { services, onto, volumes, nowMs })
}

/**
 * Starts the rebalancing of each service that has planned moves.
 * @returns ids of the started services; services that have changed in the meantime are left out
 */
export async function beginRebalance(
  context: ControlContext,
  options: RebalanceOptions,
  planned: readonly ServiceMoves[],
): Promise<readonly string[]> {
  const begun: string[] = []
  for (const { service, moves } of planned) {
    if (moves.length === 0) continue
    let isBegun = false
    await proposeCurrent(context, (view) => {
      const current = view.get('service', service.id)
      const isFree = current && !isRebalancing(current) && obstacleOf(view, current, options.volumes) === undefined
      isBegun = isFree === true
      if (!isFree) return undefined
      const { onto, volumes, atOnce } = options
      const run = { cause: 'a user requested it', atOnce, onto, volumes, planned: moves.length }
      const rebalance = newRebalance(run, context.clock.wallMs(), context.random)
      return [{ kind: 'update', object: { ...current, rebalance }, expectedVersion: current.meta.version }]
    })
    if (isBegun) begun.push(service.id)
  }
  return begun
}

/**
 * Stops the rebalancing of a service. Running tasks stay where they are; new tasks that do not run yet are removed.
 * @throws {CodedError} if the service is not being rebalanced
 */
export async function stopRebalance(context: ControlContext, input: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const service = find(view, 'service', input)
    if (!isRebalancing(service)) {
      throw managerRefusal('FAILED_PRECONDITION', `service ${service.spec.Name} is not being rebalanced`)
    }
    const endedAt = formatTime(context.clock.wallMs())
    const rebalance = { ...service.rebalance, state: 'stopped', message: 'a user stopped it', endedAt } as const
    return [{ kind: 'update', object: { ...service, rebalance }, expectedVersion: service.meta.version }]
  })
}

export function rebalancePlanJson(
  view: StoreView,
  planned: readonly ServiceMoves[],
  options: RebalanceOptions,
  begun: readonly string[],
): RebalancePlanJson {
  return {
    Moves: planned.flatMap(({ service, moves }) =>
      moves.map(({ task, toNodeId, reason }) => ({
        ServiceID: service.id,
        Service: service.spec.Name ?? '',
        Task: `${service.spec.Name}.${task.slot}`,
        TaskID: task.id,
        From: nodeJson(view, task.nodeId),
        To: nodeJson(view, toNodeId),
        Order: moveOrder(service),
        Reason: reason,
      })),
    ),
    Excluded: planned.flatMap(({ service, excluded }) =>
      excluded === undefined ? [] : [{ ServiceID: service.id, Service: service.spec.Name ?? '', Reason: excluded }],
    ),
    Services: planned.length,
    AtOnce: options.atOnce,
    Begun: begun,
  }
}

/** The progress or result of each service's last rebalancing. Services that were never rebalanced are left out. */
export function rebalanceStatus(
  view: StoreView,
  services: readonly Service[],
  nowMs: number,
): readonly RebalanceStatusJson[] {
  return services.flatMap((service) => {
    const { rebalance: run } = service
    if (!run) return []
    const [whole, stored] = [wholeView(view), storedObject(view, service)]
    const { underWay } = rebalanceProgress(whole, stored, run, { nowMs })
    const volume = run.state === 'running' ? movingVolume(whole, stored) : undefined
    const moving = underWay.map(({ task }) => task.slot)
    const message =
      run.message || (volume && `the volume ${volume.spec.Name} is moving`) || waitingFor(whole, stored, moving)
    const shown = run.state === 'running' ? underWay : []
    return {
      ServiceID: service.id,
      Service: service.spec.Name ?? '',
      State: run.state,
      Cause: run.cause,
      StartedAt: run.startedAt,
      EndedAt: run.endedAt,
      Planned: run.planned,
      Done: Math.max(0, run.begun - underWay.length - (volume ? 1 : 0)),
      UnderWay: shown.map(({ task, predecessor, stage }) => ({
        Task: `${service.spec.Name}.${task.slot}`,
        TaskID: task.id,
        From: nodeJson(view, predecessor?.nodeId ?? ''),
        To: nodeJson(view, task.nodeId),
        Stage: stage,
      })),
      Message: redactedText(view, message, service),
    }
  })
}

function waitingFor(view: StoreView, service: Service, moving: readonly number[]): string {
  if (!isRebalancing(service) || service.rebalance.waitsSince === '') return ''
  return obstacleOf(view, service, service.rebalance.volumes, moving)?.reason ?? ''
}

function nodeJson(view: StoreView, nodeId: string): RebalanceNodeJson {
  return { ID: nodeId, Hostname: view.get('node', nodeId)?.description.Hostname ?? '' }
}
