// What the cluster has, as far as an export depends on it. Pure.

import { isStandInName } from '../../../api/hooks/step-job.ts'
import { validKey } from '../../../api/projects/compose-key.ts'
import { isRunService } from '../../../api/projects/run-service.ts'
import type { MovedIn } from '../../../api/rbac/moved-in.ts'
import type { StackCopy } from '../../../api/rbac/stack-copy.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { scopedName } from '../../compose/names.ts'

export interface ClusterState {
  readonly stack: string
  /** of all stacks, because another one may write to the project's data */
  readonly services: readonly ServiceJson[]
  readonly tasks: readonly TaskJson[]
  readonly nodes: readonly NodeJson[]
  readonly volumes: readonly VolumeJson[]
  readonly movedIn: MovedIn
  /** undefined if the stack is no copy */
  readonly copy?: StackCopy | undefined
}

export interface DeployedService {
  /** in the cluster */
  readonly name: string
  /** undefined if it is not deployed */
  readonly service: ServiceJson | undefined
  /** the last one of its first replica that has got a node */
  readonly task: TaskJson | undefined
}

/** @param key in the Compose file */
export function deployedService({ stack, services, tasks }: ClusterState, key: string): DeployedService {
  const name = scopedName(stack, validKey(stack, key))
  const service = services.find(({ Spec }) => Spec.Name === name)
  const [task] = tasks
    .filter(({ ServiceID, NodeID }) => service && ServiceID === service.ID && NodeID)
    .toSorted((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0) || compareText(b.CreatedAt ?? '', a.CreatedAt ?? ''))
  return { name, service, task }
}

/** Without the jobs of one-off commands and steps. */
export function ownServices({ stack, services }: ClusterState): readonly ServiceJson[] {
  return services.filter(
    ({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack && !isStandInName(Spec.Name ?? '') && !isRunService(Spec),
  )
}

/** undefined if it was removed */
export function nodeOf({ nodes }: ClusterState, nodeId: string): NodeJson | undefined {
  return nodes.find(({ ID }) => ID === nodeId)
}

export function hostnameOf(cluster: ClusterState, nodeId: string): string {
  return nodeOf(cluster, nodeId)?.Description?.Hostname ?? nodeId
}
