// Says in a plan what becomes of a service whose dependency wants no task.

import { externalHost } from '../../../api/services/external-host.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import type { StackPlan, WantedStack } from '../../../api/stacks/stack-plan.ts'
import { wantsNoTask } from '../../placement/dependencies.ts'
import type { StoreView } from '../../store/types.ts'
import { isGlobal } from '../../tasks/service-settings.ts'

export function dependencyWarnings(view: StoreView, { Services }: WantedStack, plan: StackPlan): readonly string[] {
  const kept = new Map(plan.Actions.filter(({ Kind }) => Kind === 'service').map(({ Name, Kept }) => [Name, Kept]))
  const specs = Services.map(({ Spec }) => withKeptScale(Spec, kept.get(Spec.Name ?? '')?.Replicas))
  const idle = new Map(specs.filter((spec) => wantsNoTask(view, spec)).map((spec) => [spec.Name, spec]))
  return specs.flatMap(({ Name, Labels }) =>
    dependenciesOf(Labels).flatMap(({ service, condition }) => {
      const other = idle.get(service)
      // A joiner needs its owner's task, whatever the condition.
      if (
        !other ||
        externalHost(other) ||
        idle.has(Name) ||
        condition !== 'started' ||
        service === networkOwnerName(Labels)
      )
        return []
      return `service ${Name} does not wait for ${service}, which has ${isGlobal(other) ? 'no node to run on' : '0 replicas'}`
    }),
  )
}

function withKeptScale(spec: ServiceSpec, Replicas: number | undefined): ServiceSpec {
  return Replicas === undefined ? spec : { ...spec, Mode: { Replicated: { Replicas } } }
}
