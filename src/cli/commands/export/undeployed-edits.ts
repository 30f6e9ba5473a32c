// Finds where today's files and variables differ from what has run. Compose will follow the files, which may be those of another checkout.

import type { Context } from '../../command.ts'
import type { Flags } from '../../line/flags.ts'
import { withFlags } from '../compose/flags.ts'
import { editedFiles, silentPlan } from '../compose/unsent-edits.ts'
import { deployedService } from './cluster-state.ts'
import type { ExportPlan } from './override.ts'

const SETTING = /^(?:TaskTemplate\.ContainerSpec|EndpointSpec)\.(\w+(?:\[.*?\])?)/
/** The export takes images and mounts from the cluster, and the cluster adds labels of its own. */
const UNCOMPARED = /^(?:Image|Mounts|Labels|Mode)\b/
const PAYLOAD = /^(?:Secrets|Configs)\b/

/** One line for each service that differs. It names no value, which could be a password. undefined if `up` would refuse these files. */
export async function undeployedEdits(
  context: Context,
  flags: Flags,
  { project, cluster }: ExportPlan,
): Promise<readonly string[] | undefined> {
  const services = [...project.model.services.keys()].flatMap((key) => {
    const { service } = deployedService(cluster, key)
    return service ? [{ key, service }] : []
  })
  const planned = await silentPlan(context, withFlags(flags, { 'resolve-image': 'never' }), services)
  if (!planned) return undefined
  return services.flatMap(({ key, service: { Spec } }) => {
    const action = planned.prepared.plan.Actions.find(({ Kind, Name }) => Kind === 'service' && Name === Spec.Name)
    const files = editedFiles(planned, Spec)
    const settings = (action?.Changes ?? [])
      .flatMap(({ Path }) => SETTING.exec(Path)?.[1] ?? [])
      .filter((name) => !UNCOMPARED.test(name) && !(files.length > 0 && PAYLOAD.test(name)))
    const names = [...new Set([...settings, ...files])]
    return names.length > 0 ? `${key}: ${names.join(', ')}` : []
  })
}
