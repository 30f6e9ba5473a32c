// Converts an import file to the same form as a Compose file, so that the code of `stack deploy` can create the
// objects.

import type { ConfigReference, SecretReference, SecretSpec, ServiceSpec } from '../../../../api/spec.ts'
import type { WantedNetwork, WantedService } from '../../../../api/stacks/stack-plan.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import type { NetworkCreate } from '../../../compose/convert-objects.ts'
import type { DesiredStack } from '../../stack/desired-stack.ts'
import type { SwarmFile } from './swarm-file.ts'

/**
 * @param contents the contents of secrets in base64, by name. A secret without contents and without a driver is left
 * out.
 */
export function wantedOf(file: SwarmFile, contents: ReadonlyMap<string, string>): DesiredStack {
  return {
    networks: { own: sorted(file.networks).map(networkOf), external: [] },
    secrets: sorted(file.secrets).flatMap(([Name, spec]): SecretSpec[] => {
      const Data = contents.get(Name)
      if (spec.Driver) return [{ ...spec, Name }]
      return Data === undefined ? [] : [{ ...spec, Name, Data }]
    }),
    configs: sorted(file.configs).map(([Name, spec]) => ({ ...spec, Name })),
    services: sorted(file.services)
      .filter(([, spec]) => !isPlugin(spec))
      .map(([name, spec]) => serviceOf(name, spec)),
    prune: false,
  }
}

/** Whether the service installs a plugin on the nodes instead of running containers. */
export const isPlugin = ({ TaskTemplate }: ServiceSpec): boolean =>
  TaskTemplate?.PluginSpec !== undefined || TaskTemplate?.Runtime === 'plugin'

const sorted = <T>(objects: ReadonlyMap<string, T>) => [...objects].toSorted(([a], [b]) => compareText(a, b))

function networkOf([Name, network]: readonly [string, Omit<WantedNetwork, 'Name'>]): NetworkCreate {
  const { Driver = 'overlay', Labels = {} } = network
  return { ...network, Name, Driver, ...(Driver !== 'overlay' && { Scope: 'swarm' }), Labels }
}

/**
 * Moves the references to secrets and configs out of the spec, because their ids are known only after these objects are
 * created.
 */
function serviceOf(name: string, spec: ServiceSpec): WantedService {
  const { TaskTemplate = {} } = spec
  const { Secrets, Configs, ...container } = TaskTemplate.ContainerSpec ?? {}
  return {
    Spec: { ...spec, Name: name, TaskTemplate: { ...TaskTemplate, ContainerSpec: container } },
    Secrets: (Secrets ?? []) as readonly SecretReference[],
    Configs: (Configs ?? []) as readonly ConfigReference[],
    KeepImage: false,
  }
}
