// Removes settings that give containers access to their node, such as host devices, if the cluster does not allow these
// settings. `docker stack deploy` always ignores them.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { powerfulLabel } from '../../../api/services/container-labels.ts'
import { CLUSTER } from '../../../api/settings/cluster.ts'
import { allowsHostAccess } from '../../../api/settings/cluster-settings.ts'
import { CONTAINER_LABEL_PREFIX } from '../../../api/settings/containers.ts'
import type { Labels, SwarmSpec } from '../../../api/spec.ts'
import type { WantedService } from '../../../api/stacks/stack-plan.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'

const ADVICE = `to allow it to all who may create services: ${PROGRAM} swarm update --label-add ${CLUSTER.hostAccess.label}=allow`

export interface AllowedServices {
  readonly services: readonly WantedService[]
  /** A warning that names the removed settings and tells how to allow them; undefined if nothing was removed. */
  readonly warning: string | undefined
}

export function withoutHostAccess(services: readonly WantedService[], cluster: SwarmSpec | undefined): AllowedServices {
  if (allowsHostAccess(cluster)) return { services, warning: undefined }
  const lines: string[] = []
  const allowed = services.map((service) => {
    const { Name = '', Labels = {} } = service.Spec
    const { labels, names } = withoutAccessLabels(Labels)
    if (names.length === 0) return service
    lines.push(`  ${Name}: ${names.join(', ')}`)
    return { ...service, Spec: { ...service.Spec, Labels: labels } }
  })
  if (lines.length === 0) return { services, warning: undefined }
  return {
    services: allowed,
    warning: `Ignoring options that give access to the hosts (${ADVICE}):\n${lines.join('\n')}`,
  }
}

/**
 * Refuses a deployment that would take host access away from a running service. Call it if the cluster does not allow host access.
 * @throws {CliError} if a service already runs with such a setting and the Compose files still have it, because the deployment would
 * replace the service's tasks by tasks without the setting
 */
export function refuseLostAccess(wanted: readonly WantedService[], current: readonly ServiceJson[]): void {
  const held = new Map(current.map(({ Spec }) => [Spec.Name, withoutAccessLabels(Spec.Labels ?? {}).names]))
  const lines = wanted.flatMap(({ Spec: { Name, Labels = {} } }) => {
    const lost = withoutAccessLabels(Labels).names.filter((name) => held.get(Name)?.includes(name))
    return lost.length === 0 ? [] : [`  ${Name}: ${lost.join(', ')}`]
  })
  if (lines.length === 0) return
  throw new CliError(
    `nothing is deployed, because running services would lose options that this cluster no longer allows:\n${lines.join('\n')}\nRemove the options from the file, or name only other services after the stack; ${ADVICE}`,
  )
}

/**
 * Removes the labels that give a container access to its node, and returns the names of their settings. Labels of privileged hooks are
 * kept, because a service must not start without its hooks; the cluster then refuses the service.
 */
function withoutAccessLabels(labels: Labels): { readonly labels: Labels; readonly names: readonly string[] } {
  const powerful = Object.entries(labels).filter(
    ([label, value]) => label.startsWith(CONTAINER_LABEL_PREFIX) && powerfulLabel({ [label]: value }),
  )
  const gone = new Set(powerful.map(([label]) => label))
  return {
    labels: Object.fromEntries(Object.entries(labels).filter(([label]) => !gone.has(label))),
    names: [...gone].map((label) => label.slice(CONTAINER_LABEL_PREFIX.length)),
  }
}
