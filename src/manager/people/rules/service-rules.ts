// Everything in a service's spec that reaches beyond its stack.

import { dependenciesOf } from '../../../api/depends-on.ts'
import { preStartSteps } from '../../../api/hooks/pre-start.ts'
import type { Driver, ServiceSpec, TaskSpec, UpdateConfig } from '../../../api/spec.ts'
import type { Breach, Scope } from './breach.ts'
import { CONTAINER, imageBreaches } from './container-rules.ts'
import { ANY, type Fields, judgeFields, only } from './judge-fields.ts'
import { settingBreaches } from './label-rules.ts'
import { ATTACHMENT, isNeighbour, sharedNetworkBreaches } from './network-rules.ts'
import { portBreaches } from './port-rules.ts'
import { routeBreaches } from './route-rules.ts'
import { nameBreaches, ownsName } from './stack-names.ts'
import { volumeBreaches } from './volume-rules.ts'

/** The other drivers connect from the node's own network, or write to its journal. */
const FILE_LOG_DRIVERS: readonly string[] = ['json-file', 'local', 'none']
const FILE_LOG_OPTION = /^(max-size|max-file|compress|mode|max-buffer-size|tag|(labels|env)(-regex)?)$/

const UPDATE: Fields<UpdateConfig> = {
  Parallelism: ANY,
  Delay: ANY,
  FailureAction: ANY,
  Monitor: ANY,
  MaxFailureRatio: ANY,
  Order: ANY,
}

const RESOURCES = {
  NanoCPUs: ANY,
  MemoryBytes: ANY,
  GenericResources: only('device', 'asks for generic resources of its node'),
} as const

const TASK: Fields<TaskSpec> = {
  ContainerSpec: CONTAINER,
  PluginSpec: only('privileges', 'installs a plugin'),
  NetworkAttachmentSpec: only('privileges', 'attaches a container of its node'),
  Resources: { Limits: { ...RESOURCES, Pids: ANY }, Reservations: RESOURCES, SwapBytes: ANY, MemorySwappiness: ANY },
  RestartPolicy: { Condition: ANY, Delay: ANY, MaxAttempts: ANY, Window: ANY },
  // Forbidding a constraint would keep no task off a manager: the scheduler uses every active node.
  Placement: {
    Constraints: ANY,
    Preferences: { Spread: { SpreadDescriptor: ANY } },
    MaxReplicas: ANY,
    Platforms: { Architecture: ANY, OS: ANY },
  },
  Networks: ATTACHMENT,
  LogDriver: logBreaches,
  ForceUpdate: ANY,
  Runtime: only('privileges', 'runs no container', 'container'),
}

const SERVICE: Fields<ServiceSpec> = {
  Name: ANY,
  Labels: (labels) => settingBreaches('service', labels),
  TaskTemplate: TASK,
  Mode: {
    Replicated: { Replicas: ANY },
    Global: ANY,
    ReplicatedJob: { MaxConcurrent: ANY, TotalCompletions: ANY },
    GlobalJob: ANY,
  },
  UpdateConfig: UPDATE,
  RollbackConfig: UPDATE,
  Networks: ATTACHMENT,
  EndpointSpec: {
    Mode: ANY,
    Ports: { Name: ANY, Protocol: ANY, TargetPort: ANY, PublishedPort: ANY, PublishMode: ANY },
  },
}

/** @param spec as it would be stored, with the ids of its networks */
export function serviceBreaches(spec: ServiceSpec, scope: Scope): readonly Breach[] {
  return [
    ...nameBreaches(spec, scope),
    ...judgeFields(SERVICE, spec, scope),
    ...preStartSteps(spec.Labels).flatMap(({ image }) => (image === undefined ? [] : imageBreaches(image, scope))),
    ...portBreaches(spec, scope),
    ...volumeBreaches(spec, scope),
    ...sharedNetworkBreaches(spec, scope),
    ...routeBreaches(spec, scope),
    ...dependencyBreaches(spec, scope),
  ]
}

function logBreaches(driver: Driver): readonly Breach[] {
  const { Name, Options = {} } = driver
  const isPlain =
    FILE_LOG_DRIVERS.includes(Name || 'none') && Object.keys(Options).every((one) => FILE_LOG_OPTION.test(one))
  return isPlain ? [] : [{ rule: 'log-driver', does: `sets up the log driver ${Name ?? ''}`, detail: Options }]
}

/** The messages of a waiting task tell the state of the other service. */
function dependencyBreaches({ Labels }: ServiceSpec, scope: Scope): readonly Breach[] {
  return dependenciesOf(Labels)
    .filter(({ service: name }) => {
      const service = scope.view.byName('service', name)
      return service ? !isNeighbour(service, scope) : !ownsName(scope, name)
    })
    .map(({ service }) => ({ rule: 'label', does: `depends on ${service}, which is not of its stack` }))
}
