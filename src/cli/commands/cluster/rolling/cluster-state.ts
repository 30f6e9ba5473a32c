// What a rollout reads from the managers, and the facts about nodes and services that follow from it. Pure.

import { serves, slotTask } from '../../../../api/convergence/slot-task.ts'
import type { ProblemJson } from '../../../../api/observe/problems.ts'
import type { NodeJson, ServiceJson, SwarmJson, TaskJson } from '../../../../api/responses/docker-json.ts'
import type { RebalanceStatusJson } from '../../../../api/responses/rebalance.ts'
import type { VolumeJson } from '../../../../api/volumes/json.ts'
import { isReady } from '../node-state.ts'

/** Only requests that managers of 0.9.0 know too, because an upgrade begins with them. */
export interface ClusterState {
  readonly swarm: SwarmJson
  readonly nodes: readonly NodeJson[]
  /** with `ServiceStatus` */
  readonly services: readonly ServiceJson[]
  readonly tasks: readonly TaskJson[]
  readonly volumes: readonly VolumeJson[]
  readonly rebalances: readonly RebalanceStatusJson[]
  readonly problems: readonly ProblemJson[]
}

export function nodeOf({ nodes }: ClusterState, id: string | undefined): NodeJson | undefined {
  return nodes.find(({ ID }) => ID === id)
}

export function isJob({ Spec, JobStatus }: ServiceJson): boolean {
  return Boolean(Spec.Mode?.ReplicatedJob ?? Spec.Mode?.GlobalJob ?? JobStatus)
}

export function servingTasks(state: ClusterState, service: ServiceJson): readonly TaskJson[] {
  return state.tasks.filter(
    (task) => task.ServiceID === service.ID && serves(slotTask(task)) && isReady(nodeOf(state, task.NodeID)),
  )
}

/** The services that serve from this node alone, so that its reboot would interrupt them. */
export function servicesOnlyOn(state: ClusterState, nodeId: string): readonly ServiceJson[] {
  return state.services.filter((service) => {
    const tasks = isJob(service) ? [] : servingTasks(state, service)
    return tasks.length > 0 && tasks.every(({ NodeID }) => NodeID === nodeId)
  })
}
