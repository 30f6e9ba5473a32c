// The config that pipelines send with their releases, in a new version for each image of `web`. After a live release nothing unused may be
// left, and nothing may be removed that a service or a kept release uses, or that a deployment has called external.

import type { Config } from '../../../src/api/objects.ts'
import type { DeployRequest, ReleasedService } from '../../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { OUTLIVES_LABEL, STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { withReferences } from '../../../src/planner/plan-stack.ts'
import { STACK } from '../checks/cluster-release-watch.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const FILE = { Name: '/conf', UID: '0', GID: '0', Mode: 0o444 }

export function withConfig(view: StoreView, request: DeployRequest): DeployRequest {
  const web = request.Services.find(({ Spec }) => Spec.Name === `${STACK}_web`)
  if (!web) return request
  const Name = `${STACK}_conf.${web.Spec.TaskTemplate?.ContainerSpec?.Image?.replace(/\W/g, '-')}`
  const id = view.byName('config', Name)?.id
  const configs = [{ File: FILE, ConfigName: Name, ConfigID: id ?? '' }]
  const using: ReleasedService = { ...web, Spec: withReferences(web.Spec, { secrets: [], configs }) }
  // A real plan is older than its request, and so lacks the objects of a deployment that the leader is storing right now.
  const plannedAt = view.releasesOf(STACK).at(-1)?.baseIndex ?? 0
  const others = view.list('config').filter(({ spec }) => spec.Labels?.[STACK_LABEL] === STACK && spec.Name !== Name)
  // One old version becomes external. It must outlive the release even though it stays in the list to clean up.
  const external = others.length > 2 && !others.some(isExternal) ? others.slice(0, 1) : []
  const marks = external.map(({ spec: { Name = '', Labels }, meta }) => ({
    Spec: { Name, Labels: { ...Labels, [OUTLIVES_LABEL]: 'true' } },
    Version: meta.version,
  }))
  return {
    ...request,
    Services: request.Services.map((service) => (service === web ? using : service)),
    Configs: [...marks, ...(id ? [] : [{ Spec: { Name, Labels: { [STACK_LABEL]: STACK }, Data: btoa(Name) } }])],
    CleanUp: others.filter(({ meta }) => meta.version <= plannedAt).map((config) => config.id),
  }
}

export class ObjectWatch {
  readonly #cluster: SimulatedCluster
  /** what each release was asked to clean up */
  readonly #asked = new Map<string, readonly string[]>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    cluster.observers.add(({ old, new: next }, view) => {
      if (next?.kind === 'config' && isExternal(next)) cluster.mark('releases: a config becomes external')
      if (old?.kind !== 'config' || next || old.spec.Labels?.[STACK_LABEL] !== STACK) return
      cluster.mark('releases: a config is removed')
      if (usedConfigs(view).has(old.id) || isExternal(old))
        throw new ClusterViolation('a kept release can be restored', `the config ${old.spec.Name} is removed`)
    })
  }

  asked(releaseId: string, { CleanUp = [] }: DeployRequest): void {
    this.#asked.set(releaseId, CleanUp)
  }

  /** What must still settle when the faults are over. */
  complaints(): readonly string[] {
    const view = this.#cluster.leader()?.manager?.store
    const newest = view?.releasesOf(STACK).at(-1)
    if (!view || newest?.state !== 'live') return []
    const used = usedConfigs(view)
    return (this.#asked.get(newest.id) ?? [])
      .filter((id) => view.get('config', id) && !used.has(id) && !isExternal(view.get('config', id)!))
      .map((id) => `release ${newest.number} has left the unused config ${id}`)
  }
}

function isExternal({ spec }: Config): boolean {
  return spec.Labels?.[OUTLIVES_LABEL] !== undefined
}

function usedConfigs(view: StoreView): ReadonlySet<string | undefined> {
  const specs: readonly (ServiceSpec | undefined)[] = [
    ...view.servicesOfStack(STACK).flatMap(({ spec, previousSpec }) => [spec, previousSpec]),
    ...view.releasesOf(STACK).flatMap(({ revisionIds }) => revisionIds.map((id) => view.get('revision', id)?.spec)),
  ]
  return new Set(specs.flatMap((spec) => spec?.TaskTemplate?.ContainerSpec?.Configs ?? []).map((one) => one.ConfigID))
}
