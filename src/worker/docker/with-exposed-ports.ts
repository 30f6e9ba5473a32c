// Gives a container the ports of Compose's `expose`. They are for programs that read the engine, and mean nothing to the cluster.

import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { ResolvedTask } from '../executor.ts'
import { type ContainerBody, OWN_PORTS_MARK } from './container-body.ts'

/** @param ofImage the image's `ExposedPorts`; called only if the task exposes more */
export async function withExposedPorts(
  body: ContainerBody,
  { task, joinedContainerId }: ResolvedTask,
  ofImage: () => Promise<object | null | undefined>,
): Promise<ContainerBody> {
  const keys = settingValue(SERVICE.expose, task.serviceLabels)
  // The engine refuses exposed ports for a container in the network of another.
  if (!keys || joinedContainerId) return body
  const published = body.ExposedPorts as object | undefined
  return {
    ...body,
    ExposedPorts: { ...published, ...Object.fromEntries(keys.map((key) => [key, {}])) },
    Labels: {
      ...(body.Labels as object),
      [OWN_PORTS_MARK]: Object.keys({ ...(await ofImage()), ...published }).join(),
    },
  }
}
