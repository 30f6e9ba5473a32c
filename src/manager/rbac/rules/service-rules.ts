// Finds everything in a service's spec that reaches beyond its stack.

import { dependenciesOf } from '../../../api/depends-on.ts'
import { preStartSteps } from '../../../api/hooks/pre-start.ts'
import type { Driver, ServiceSpec, TaskSpec, UpdateConfig } from '../../../api/spec.ts'
import { ANY, checkFields, type Fields, only } from './check-fields.ts'
import { CONTAINER, imageViolations } from './container-rules.ts'
import { settingViolations } from './label-rules.ts'
import { ATTACHMENT, isNeighbour, sharedNetworkViolations } from './network-rules.ts'
import { portViolations } from './port-rules.ts'
import { routeViolations } from './route-rules.ts'
import { nameViolations, ownsName } from './stack-names.ts'
import type { Scope, Violation } from './violation.ts'
import { volumeViolations } from './volume-rules.ts'

/** Drivers that only write files. The others connect from the node's own network, or write to its journal. */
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
  // Any constraint is allowed. Forbidding constraints would not keep a deployer's tasks off managers, where they may be placed anyway.
  Placement: {
    Constraints: ANY,
    Preferences: { Spread: { SpreadDescriptor: ANY } },
    MaxReplicas: ANY,
    Platforms: { Architecture: ANY, OS: ANY },
  },
  Networks: ATTACHMENT,
  LogDriver: logViolations,
  ForceUpdate: ANY,
  Runtime: only('privileges', 'runs no container', 'container'),
}

const SERVICE: Fields<ServiceSpec> = {
  Name: ANY,
  Labels: (labels) => settingViolations('service', labels),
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
export function serviceViolations(spec: ServiceSpec, scope: Scope): readonly Violation[] {
  return [
    ...nameViolations(spec, scope),
    ...checkFields(SERVICE, spec, scope),
    ...preStartSteps(spec.Labels).flatMap(({ image }) => (image === undefined ? [] : imageViolations(image, scope))),
    ...portViolations(spec, scope),
    ...volumeViolations(spec, scope),
    ...sharedNetworkViolations(spec, scope),
    ...routeViolations(spec, scope),
    ...dependencyViolations(spec, scope),
  ]
}

function logViolations(driver: Driver): readonly Violation[] {
  const { Name, Options = {} } = driver
  const isPlain =
    FILE_LOG_DRIVERS.includes(Name || 'none') && Object.keys(Options).every((one) => FILE_LOG_OPTION.test(one))
  return isPlain ? [] : [{ rule: 'log-driver', does: `sets up the log driver ${Name ?? ''}`, detail: Options }]
}

/** A dependency outside the stack is refused, because the messages of a waiting task reveal the state of the other service. */
function dependencyViolations({ Labels }: ServiceSpec, scope: Scope): readonly Violation[] {
  return dependenciesOf(Labels)
    .filter(({ service: name }) => {
      const service = scope.view.byName('service', name)
      return service ? !isNeighbour(service, scope) : !ownsName(scope, name)
    })
    .map(({ service }) => ({ rule: 'label', does: `depends on ${service}, which is not of its stack` }))
}
