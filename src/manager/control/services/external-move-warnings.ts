// Warns when a change leads a service's names to other data: out of the cluster, back into it, or to another host. The cluster copies no
// data and restarts no client.

import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Service, Volume } from '../../../api/objects.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { revisionsIn } from '../../releases/history.ts'
import type { StoreView } from '../../store/types.ts'
import { replicas } from '../../tasks/service-settings.ts'
import { mayRun } from '../../tasks/slots.ts'
import { lineageOf } from '../../volumes/records/volume-users.ts'

const MAX_NAMES = 10

/** @param view what the caller may see, before the service gets `spec` */
export function externalMoveWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const current = view.byName('service', spec.Name ?? '')
  const [from, to] = [externalHost(current?.spec), externalHost(spec)]
  if (!current || from === to) return []
  const clients = clientsOf(view, current)
  const restart =
    clients.length > 0
      ? [
          `These services may keep the old address or connections, and may need a restart: ${someOf(clients, MAX_NAMES)}`,
        ]
      : []
  return [[...moveSentences(view, current, spec, from, to), ...restart].join('. ')]
}

function moveSentences(
  view: StoreView,
  current: Service,
  spec: ServiceSpec,
  from: string | undefined,
  to: string | undefined,
): readonly string[] {
  const dated = (volume: Volume): string => {
    const time = lastUse(view, current, volume)
    return `${titleOf(volume)}${time && ` (last known use ${time.slice(0, 19)}Z)`}`
  }
  if (to === undefined) {
    const old = volumesOf(view, current, spec).map((volume) => `${dated(volume)} lacks what was written to ${from}`)
    return [`service ${spec.Name} no longer stands for ${from}`, ...old]
  }
  if (from !== undefined) return [`service ${spec.Name} now stands for ${to} instead of ${from}`]
  const describe = view.tasksOfService(current.id).some(mayRun) ? titleOf : dated
  const left = volumesOf(view, current, current.spec).map((volume) => `${describe(volume)} stays, and is not copied`)
  return [`service ${spec.Name} stands for ${to} as soon as its last task has ended`, ...left]
}

function titleOf({ spec: { Name } }: Volume): string {
  return isFolder(Name) ? `Its folder ${pathOfFolder(Name)}` : `Its volume ${Name}`
}

/** RFC 3339; empty if unknown. A volume's record may miss the end of a task that was scaled away, which the stack's history has. */
function lastUse(view: StoreView, { spec: { Name = '', Labels } }: Service, volume: Volume): string {
  const history = view.releasesOf(Labels?.[STACK_LABEL] ?? '')
  const specs = history.map((release) => revisionsIn(view, release).get(Name)?.spec)
  const ranAt = history.findLastIndex(({ state }, at) => state === 'live' && specs[at] && replicas(specs[at]) > 0)
  const move = ranAt < 0 ? undefined : history.find((_, at) => at > ranAt && !(specs[at] && replicas(specs[at]) > 0))
  return [volume.usedAt, lineageOf(volume)?.writtenAt ?? '', move?.meta.createdAt ?? ''].sort(compareText).at(-1)!
}

/** The volumes and folders to which the replicas of `spec` write. */
function volumesOf(view: StoreView, { id }: Service, spec: ServiceSpec): readonly Volume[] {
  const { Name = '', Labels = {}, TaskTemplate = {} } = spec
  const slots = Array.from({ length: Math.min(MAX_NAMES, Math.max(1, replicas(spec))) }, (_, at) => at + 1)
  const names = slots
    .flatMap((slot) =>
      dataMounts({ spec: TaskTemplate, serviceId: id, serviceName: Name, serviceLabels: Labels, slot }),
    )
    .flatMap(({ name, writes }) => (writes ? name : []))
  return [...new Set(names)].flatMap((name) => {
    const named = view.volumesNamed(name)
    const own = named.filter((volume) => volume.slots.some(({ service }) => service === Name))
    return own.length > 0 ? own : named
  })
}

/** The cluster does not know who connects, so every service with a task on one of the same networks counts. */
function clientsOf(view: StoreView, service: Service): readonly string[] {
  const networks = new Set(networksOf(service))
  return view
    .list('service')
    .filter((other) => other.id !== service.id && other.httpRole !== 'proxy')
    .filter((other) => networksOf(other).some((id) => networks.has(id)) && view.tasksOfService(other.id).some(mayRun))
    .map(({ spec }) => spec.Name ?? '')
    .sort(compareText)
}

function networksOf({ spec }: Service): readonly string[] {
  return (spec.TaskTemplate?.Networks ?? []).map(({ Target = '' }) => Target)
}
