// Everything needed to run a task's hooks. The plan is built together with the task's container, because secrets may be gone later:
// managers withdraw those that come from a driver, and a restarted swarmd has none.

import { stepContainer } from '../../api/hooks/step-container.ts'
import { type CommandHook, commandHooks, replicaSteps } from '../../api/hooks/task-hooks.ts'
import { taskName } from '../../api/objects.ts'
import { maskedSecretIds } from '../../api/stacks/project-files.ts'
import { ENDPOINT_PORTS_KEY } from '../../overlay/records/driver-options.ts'
import type { ResolvedTask } from '../executor.ts'
import { type ContainerBody, type ContainerBodyOptions, containerBody, NODE_ID_LABEL } from './container-body.ts'
import { expandContainerSpec } from './expand-spec.ts'
import { secretVariables } from './task-files.ts'
import type { ContainerNetworks } from './task-networks.ts'

/**
 * The container of a `pre_start` step has the node's id in this label instead of NODE_ID_LABEL, so that it is not mistaken
 * for the task's own container.
 */
export const STEP_NODE_LABEL = 'io.swarmctl.pre-start-node'

export interface PlannedStep {
  readonly number: number
  readonly timeoutMs: number
  readonly name: string
  readonly body: ContainerBody
  /** networks to connect after the container is created, since older engines accept only one at creation */
  readonly laterEndpoints: ContainerNetworks['endpoints']
}

export interface HookPlan {
  readonly pre_start: readonly PlannedStep[]
  readonly post_start: readonly CommandHook[]
  readonly pre_stop: readonly CommandHook[]
  /** values of secrets, which the output of a hook must not reveal */
  readonly hidden: readonly string[]
}

/**
 * Builds the plan of a task's hooks, with a request body for the container of each `pre_start` step.
 * @param options the options of the task's own container
 * @throws {CodedError} TASK_FAILED if the container of a step is invalid
 */
export function hookPlan(
  resolved: ResolvedTask,
  options: ContainerBodyOptions,
  laterEndpoints: ContainerNetworks['endpoints'],
): HookPlan {
  const { task } = resolved
  const { networks } = options
  // A step publishes no ports: they belong to the task's own container.
  const withoutPorts = { ...resolved, task: { ...task, endpoint: undefined } }
  const steps = replicaSteps(task.serviceLabels).map((step): PlannedStep => {
    const stepSpec = expandContainerSpec(resolved, stepContainer(task.spec.ContainerSpec ?? {}, step))
    // The step gets none of the task's container labels, so that a proxy which routes by labels sends it no requests.
    const spec = { ...stepSpec, Labels: {}, TTY: false, OpenStdin: false }
    const body = containerBody(withoutPorts, {
      ...options,
      triesLogOptions: false, // a step has no second attempt
      spec,
      secretVariables: secretVariables(resolved, spec),
      networks: networks && {
        ...networks,
        endpoints: Object.fromEntries(unpublished(Object.entries(networks.endpoints))),
        ports: [],
      },
    })
    return {
      number: step.number,
      timeoutMs: step.timeoutMs,
      name: `${taskName(task)}.pre-start-${step.number}`,
      body: {
        ...body,
        Labels: { ...(body.Labels as object), [NODE_ID_LABEL]: '', [STEP_NODE_LABEL]: task.nodeId },
        HostConfig: {
          ...withoutAnonymousVolumes(body.HostConfig as ContainerBody),
          ...(step.isPrivileged && { Privileged: true }),
        },
      },
      laterEndpoints: unpublished(laterEndpoints),
    }
  })
  return {
    pre_start: steps,
    post_start: commandHooks('post_start', task.serviceLabels),
    pre_stop: commandHooks('pre_stop', task.serviceLabels),
    hidden: maskedSecretIds(task.spec.ContainerSpec)
      .map((id) => Buffer.from(resolved.secrets.get(id)?.spec.Data ?? '', 'base64').toString())
      .concat([...(options.secretVariables?.values() ?? [])]),
  }
}

/** A step gets no anonymous volumes of its own, but those of the task's container (step-containers.ts). */
function withoutAnonymousVolumes(host: ContainerBody): ContainerBody {
  const mounts = (host.Mounts ?? []) as readonly { readonly Type: string; readonly Source?: string }[]
  return { ...host, Mounts: mounts.filter(({ Type, Source }) => Type !== 'volume' || Source) }
}

function unpublished(endpoints: ContainerNetworks['endpoints']): ContainerNetworks['endpoints'] {
  return endpoints.map(([name, settings]) => {
    const { [ENDPOINT_PORTS_KEY]: _ports, ...DriverOpts } = settings.DriverOpts ?? {}
    return [name, { ...settings, DriverOpts }]
  })
}
