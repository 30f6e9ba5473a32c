// Names what Compose cannot take along, and what an export has changed for that reason. Pure.

import { CRONJOB_SCHEDULE_LABEL } from '../../../api/cron/swarm-cronjob.ts'
import { labelRoutes } from '../../../api/http/route-labels.ts'
import { isSystemPath, isWithin } from '../../../api/mounts/bind-sources.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { isExternal } from '../../compose/is-external.ts'
import { PROGRAM } from '../../line/program.ts'
import { deployedService, ownServices } from './cluster-state.ts'
import { storedOf } from './layout.ts'
import { type ExportPlan, hasOwnData, isIdle, isOwnNetwork, valuePlace } from './override.ts'

export function leftBehind(plan: ExportPlan): readonly string[] {
  return [
    ...new Set([...ofCopy(plan), ...ofServices(plan), ...ofObjects(plan), ...ofMounts(plan), ...ofOtherData(plan)]),
  ]
}

function ofCopy({ cluster: { copy } }: ExportPlan): readonly string[] {
  if (!copy || copy.AllowsOutside) return []
  return [`the closure of this copy: under Compose, its containers reach the outside with the data of ${copy.Source}`]
}

function ofServices({ project, cluster, layout }: ExportPlan): readonly string[] {
  const lines = [...project.model.services].flatMap(([key, service]) => {
    const labels = deployedService(cluster, key).service?.Spec.Labels
    const isRouted = labelRoutes(labels).routes.length > 0 || labels?.['traefik.enable'] === 'true'
    const replicas = service.scale ?? service.deploy?.replicas ?? 1
    return [
      isRouted && `the routes and certificates of ${key}: publish its port, or add a proxy`,
      isExternal(service) && `the external service ${key}: its name does not resolve, so give its clients the host`,
      isIdle(service) &&
        !isExternal(service) &&
        `the schedule of ${key}: let cron call "docker compose run --rm ${key}"`,
      labels?.[CRONJOB_SCHEDULE_LABEL] !== undefined && `the swarm-cronjob schedule of ${key}`,
      replicas > 1 && hasOwnData(key, layout) && `the further replicas of ${key}, because each needs its own data`,
    ].filter((line) => line !== false)
  })
  const known = [...project.model.services.keys()].map((key) => deployedService(cluster, key).name)
  const orphans = ownServices(cluster).filter(({ Spec }) => !known.includes(Spec.Name ?? ''))
  return [
    ...lines,
    ...orphans.map(({ Spec }) => `the service ${Spec.Name}, which these files lack: name its file with --file`),
  ]
}

function ofObjects(plan: ExportPlan): readonly string[] {
  const { project } = plan
  const values = (['secrets', 'configs'] as const).flatMap((section) =>
    [...project.model[section]].flatMap(([key, object]) => {
      const place = valuePlace(section, key, object, plan)
      const what = `${object.external ? 'external ' : ''}${section.slice(0, -1)} ${key}`
      return place && object.value === undefined ? `the ${what}: write its value to ./${place} before you start` : []
    }),
  )
  const networks = [...project.model.networks].flatMap(([key, { external }]) =>
    external && isOwnNetwork(key, project) ? `the external network ${key}: the project gets one of its own` : [],
  )
  return [...values, ...networks]
}

function ofMounts({ layout }: ExportPlan): readonly string[] {
  return layout.mounts.flatMap(({ service, origin, place }) => {
    if (origin.kind === 'foreign')
      return `the data of the volume ${origin.name}, which the cluster does not store: ${service} mounts the same storage`
    if (origin.kind === 'empty') return `the volume ${origin.name}, which no node has: it starts empty`
    if (origin.kind !== 'host' || place !== undefined || isSystemPath(origin.path)) return []
    return `the path ${origin.path}: ${service} mounts what Compose's machine has there`
  })
}

/** That of further replicas, of services that the files lack, and of mounts that the project no longer has. */
function ofOtherData({ cluster: { stack, volumes, services }, layout }: ExportPlan): readonly string[] {
  const stored = storedOf(layout)
  const isExported = ({ NodeID, Name }: VolumeJson): boolean =>
    stored.some(({ nodeId, name }) => nodeId === NodeID && isWithin(Name, name))
  const isOfOtherStack = (slot: string): boolean =>
    services.some(({ Spec }) => slot.startsWith(`${Spec.Name}.`) && Spec.Labels?.[STACK_LABEL] !== stack)
  const isOwn = ({ Name, Labels, Slots, Stacks }: VolumeJson): boolean =>
    Labels[STACK_LABEL] === stack ||
    Stacks?.includes(stack) === true ||
    Slots.some((slot) => slot.startsWith(`${stack}_`) && !isOfOtherStack(slot)) ||
    stored.some(({ name }) => name === Name)
  return volumes
    .filter((one) => isOwn(one) && one.State !== 'kept' && !isExported(one))
    .map(({ Node, Name, Slots }) => {
      const what = `the data in ${Node}/${Name}${Slots.length > 0 ? `, of ${Slots.join(', ')}` : ''}`
      return Name.startsWith('/') ? what : `${what}: \`${PROGRAM} volume backup\` saves it`
    })
}
