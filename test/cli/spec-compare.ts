// Gives equal texts for equivalent service specs: fields like in Go's structs, and sorted lists if their order has no meaning.

import type { PortConfig, ServiceSpec } from '../../src/api/spec.ts'
import { layoutJson } from '../../src/cli/output/format/json.ts'
import { encode } from '../../src/cli/output/shapes/shape.ts'
import { serviceSpecShape } from '../../src/cli/output/shapes/swarm.ts'
import { portKey } from '../../src/cli/ports.ts'
import { compareText } from '../../src/lib/text/compare-text.ts'

const byText = (a: unknown, b: unknown) => compareText(JSON.stringify(a), JSON.stringify(b))
const sorted = <T>(list: readonly T[] | null | undefined) => (list ? [...list].sort(byText) : list)

const sortedPorts = (ports: readonly PortConfig[] | null | undefined) =>
  ports && [...ports].sort((a, b) => compareText(portKey(a), portKey(b)))

export function comparableSpec(spec: ServiceSpec | undefined): string {
  const container = spec?.TaskTemplate?.ContainerSpec
  const reserved = spec?.TaskTemplate?.Resources?.Reservations
  const changed = {
    ...spec,
    TaskTemplate: {
      ...spec?.TaskTemplate,
      ContainerSpec: {
        ...container,
        Env: sorted(container?.Env),
        Mounts: sorted(container?.Mounts),
        Secrets: sorted(container?.Secrets),
        Configs: sorted(container?.Configs),
      },
      Resources: spec?.TaskTemplate?.Resources && {
        ...spec.TaskTemplate.Resources,
        Reservations: reserved && { ...reserved, GenericResources: sorted(reserved.GenericResources) },
      },
    },
    EndpointSpec: spec?.EndpointSpec && { ...spec.EndpointSpec, Ports: sortedPorts(spec.EndpointSpec.Ports) },
  }
  return layoutJson(encode(serviceSpecShape, changed), ' ')
}
