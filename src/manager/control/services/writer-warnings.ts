// Warns when a change of a service puts two of its tasks on one mount.

import { isPerTask, writtenMounts } from '../../../api/mounts/data-mounts.ts'
import { writtenData } from '../../../api/mounts/written-places.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import { copySettings, WRITERS_LABEL } from '../../../api/volumes/labels.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import { SHARING_ALTERNATIVES, tyingMounts } from '../../specs/sharing-checks.ts'
import type { StoreView } from '../../store/types.ts'
import { replicas } from '../../tasks/service-settings.ts'
import { staysTogether } from '../../tasks/shared-volumes.ts'
import { isSoleServer, mayShare } from '../../tasks/sole-server.ts'
import { startsFirst } from '../../tasks/update-run.ts'
import { tasksReplaced } from './tasks-replaced.ts'

/** Compose files often bind such files without `ro`, though no program writes to them. */
const CONFIGURATION_FILE = /^\/.*\.(conf|cnf|cfg|ini|toml|ya?ml|env|pem|crt|key|sh|sock)$/

/** @param replacedTasks how many tasks the spec replaces, if a plan has counted them */
export function writerWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  replacedTasks?: number,
): readonly string[] {
  const overlap = overlapWarning(view, spec)
  const isDue =
    overlap && (!before || overlap !== overlapWarning(view, before) || overlapsNow(view, spec, replacedTasks))
  return [...(isDue ? [overlap] : []), ...sharingWarning(view, spec, before)]
}

/** Whether the spec replaces tasks, and either starts the new ones first, or would if it were no database. */
function overlapsNow(view: StoreView, spec: ServiceSpec, replacedTasks: number | undefined): boolean {
  const service = view.byName('service', spec.Name ?? '')
  if (!service || spec.UpdateConfig?.Order !== 'start-first') return false
  if ((replacedTasks ?? tasksReplaced(view, service, spec).length) === 0) return false
  return isSoleServer(view, spec) || startsFirst(view, { ...service, spec, updateStatus: undefined })
}

function overlapWarning(view: StoreView, spec: ServiceSpec): string | undefined {
  if (spec.UpdateConfig?.Order !== 'start-first' && spec.RollbackConfig?.Order !== 'start-first') return undefined
  const mounts = unguardedMounts(view, spec)
  const mount = mounts.find(({ Type }) => Type !== 'bind') ?? mounts[0]
  if (!mount) return undefined
  if (isSoleServer(view, spec))
    return `${spec.Name} is a database server, so it is updated stop-first: with start-first, two servers would run on its data`
  const kind = mount.Type === 'bind' ? 'folder' : 'volume'
  // The volume of a project's folder has no place for a label, and the service's holds for all its mounts.
  return `with start-first, the old and the new task of ${spec.Name} write to the ${kind} ${mount.Source} at the same time, which damages most databases. The service's label ${WRITERS_LABEL}=1 stops the old task first; ${WRITERS_LABEL}=any ends this warning`
}

/**
 * Warns that replicas on one node would write to the same volume. The warning is given only when a service is scaled up from one replica,
 * because such a service is likely to be a database.
 */
function sharingWarning(view: StoreView, spec: ServiceSpec, before: ServiceSpec | undefined): readonly string[] {
  if (staysTogether(wholeView(view), spec)) {
    const text = togetherText(wholeView(view), spec)
    return text && text !== (before && togetherText(wholeView(view), before)) ? [text] : []
  }
  if (before?.Mode?.Replicated?.Replicas !== 1 || replicas(spec) < 2) return []
  const unguarded = unguardedMounts(view, spec).map(({ Source }) => Source)
  const shared = writtenMounts(spec).find(({ source, isPerSlot }) => !isPerSlot && unguarded.includes(source))
  if (!shared) return []
  return [
    isSoleServer(view, spec)
      ? `replicas of ${spec.Name} that meet on a node have one volume ${shared.source}, and only one database server runs on a directory, so the others wait. {{.Task.Slot}} in the volume's name gives each replica a new, empty volume, also the first`
      : `replicas of ${spec.Name} that meet on a node write to one volume ${shared.source}, also while the node of one is away, which damages most databases. The volume's label ${WRITERS_LABEL}=1 keeps them apart; ${WRITERS_LABEL}=any ends this warning`,
  ]
}

function togetherText(view: StoreView, spec: ServiceSpec): string | undefined {
  const names = replicas(spec) > 1 ? tyingMounts(view, spec).map(({ name }) => printable(name)) : []
  if (names.length === 0) return undefined
  return `the replicas of ${spec.Name} share the volume${names.length > 1 ? 's' : ''} ${names.join(', ')}, as in Compose, so they all run on one node. ${SHARING_ALTERNATIVES}`
}

/** The mounts that the service writes to and that have no label for the allowed number of writers. */
function unguardedMounts(view: StoreView, spec: ServiceSpec): readonly MountSpec[] {
  const { Name = '', Labels = {}, TaskTemplate = {} } = spec
  const slot = { spec: TaskTemplate, serviceId: '', serviceName: Name, serviceLabels: Labels, slot: 1 }
  const written = writtenData(slot).map(({ mount }) => mount)
  if (written.some(({ VolumeOptions }) => copySettings({ ...Labels, ...VolumeOptions?.Labels }).hasOneWriter)) return []
  return written
    .filter(({ Source = '' }) => !CONFIGURATION_FILE.test(Source) && !isPerTask(Source))
    .filter((mount) => !mayShare(view, spec, mount))
}
