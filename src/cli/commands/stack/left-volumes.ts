// Says which volumes of `up` a `stack deploy` would replace with other data.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import { leftByCreation, leftByUpdate, leftVolumeText } from '../../../api/projects/left-project-volumes.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { placesOf } from '../../../api/volumes/data-places.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import type { ApiClient } from '../../docker/client.ts'
import type { DesiredStack } from './desired-stack.ts'
import { stackServices } from './stack-objects.ts'

/** One text for each such volume. @param mayLeave the volumes that the user has agreed to leave */
export async function leftVolumeTexts(
  client: ApiClient,
  { desired, plan }: { readonly desired: DesiredStack; readonly plan: StackPlan },
  mayLeave: readonly string[],
): Promise<readonly string[]> {
  const wanted = desired.services.map(({ Spec }) => Spec).filter((spec) => placesOf(spec).length > 0)
  // A Docker Engine has no store version, and `up` does not deploy to it.
  if (wanted.length === 0 || plan.StoreVersion === undefined) return []
  const current = (await stackServices(client, plan.Stack)).map(({ Spec }) => Spec)
  const volumes = await client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes')
  const folders = volumes.flatMap(({ Name, Source }) => (isFolder(Name) && Source ? Name : []))
  return wanted.flatMap((spec) => {
    const before = current.find(({ Name }) => Name === spec.Name)
    const left = before ? leftByUpdate(before, spec, volumes, folders) : leftByCreation(spec, current, volumes, folders)
    return left.filter(([old]) => !mayLeave.includes(old.source)).map((one) => leftVolumeText(spec, one))
  })
}
