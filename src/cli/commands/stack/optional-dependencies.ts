// Lets a cluster of 0.9.0 deploy a file with `required: false`, whose label it would refuse.

import { LEVELS } from '../../../api/feature-levels.ts'
import { OPTIONAL_DEPENDENCIES_LABEL } from '../../../api/stacks/depends-on.ts'
import type { WantedService } from '../../../api/stacks/stack-plan.ts'
import type { ApiClient } from '../../docker/client.ts'
import { featureLevel } from '../../docker/feature-level.ts'

/** The services, without the label if the cluster does not know it. */
export async function withKnownDependencies(
  client: ApiClient,
  services: readonly WantedService[],
  onWarning: (text: string) => void,
): Promise<readonly WantedService[]> {
  const names = services.flatMap(({ Spec }) => (Spec.Labels?.[OPTIONAL_DEPENDENCIES_LABEL] ? (Spec.Name ?? '') : []))
  if (names.length === 0 || (await featureLevel(client)) >= LEVELS.optionalDependencies) return services
  onWarning(
    `required: false needs feature level ${LEVELS.optionalDependencies}. Until every manager is upgraded, a failed dependency holds back ${names.join(', ')}`,
  )
  return services.map((service) => {
    const { [OPTIONAL_DEPENDENCIES_LABEL]: _optional, ...Labels } = service.Spec.Labels ?? {}
    return { ...service, Spec: { ...service.Spec, Labels } }
  })
}
