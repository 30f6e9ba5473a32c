// Tells whether the replicas of a database server each have data of their own, and know nothing of each other.

import { startsLoneServer } from '../../api/database/guess.ts'
import { databaseLabel, databaseRole } from '../../api/database/role.ts'
import { taskHookLabel } from '../../api/hooks/task-hooks.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import type { Service } from '../../api/objects.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { VOLUME } from '../../api/settings/volumes.ts'
import type { ContainerSpec, ServiceSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsTask } from './constraint.ts'
import { slotOf } from './mount-settings.ts'
import { serviceRole } from './service-role.ts'
import { replicas, serviceKind } from './service-settings.ts'
import { isSoleServer } from './sole-server.ts'

/** Some images set up replication from variables, and keep their default command. */
const REPLICATION_VARIABLE = /^\w*(REPLICA|CLUSTER|(MASTER|PRIMARY)_HOST)\w*=./

/** A service that has had several replicas from its start was meant that way. */
export function hasBeenSingle({ spec, wasSingle }: Pick<Service, 'spec' | 'wasSingle'>): boolean {
  return wasSingle === true || (serviceKind(spec) === 'replicated' && replicas(spec) === 1)
}

/** @param view the whole store */
export function hasEmptyReplicas(view: StoreView, spec: ServiceSpec): boolean {
  if (serviceKind(spec) !== 'replicated' || replicas(spec) < 2) return false
  if (settingValue(VOLUME.emptyReplicas, spec.Labels) === 'allow') return false
  return runsAlone(spec) && isSoleServer(view, spec) && mayGetOtherData(view, spec)
}

/**
 * Whether the spec shows all that the server reads at its start, and so proves that its replicas know nothing of each other. A mounted file
 * or a hook may set up replication, and a template gives each replica a part of its own.
 */
export function cannotReplicate({ Labels, TaskTemplate }: ServiceSpec): boolean {
  if (taskHookLabel(Labels)) return false
  const container = TaskTemplate?.ContainerSpec ?? {}
  const { Mounts = [], Configs = [], Secrets = [] } = container
  const data = databaseRole(container, undefined)?.place?.mount
  const hasFiles =
    Configs.length > 0 ||
    Secrets.some(({ File }) => File?.Name?.startsWith('/') && !File.Name.startsWith('/run/secrets/')) ||
    Mounts.some((mount) => mount !== data && mount.Type !== 'tmpfs')
  return startsLoneServer(container) && !hasFiles && !JSON.stringify(container).includes('{{')
}

/** The options of an unknown image may set up replication, so it then counts only if the user has labelled it. */
function runsAlone({ Labels, TaskTemplate }: ServiceSpec): boolean {
  const container = TaskTemplate?.ContainerSpec ?? {}
  if (container.Env?.some((entry) => REPLICATION_VARIABLE.test(entry))) return false
  const label = databaseLabel(Labels)
  return label === undefined ? hasDefaultCommand(container) || startsLoneServer(container) : label !== 'none'
}

function hasDefaultCommand(container: ContainerSpec): boolean {
  const { Command = [], Args = [] } = container
  const words = Command.length + Args.length
  // A file may spell out the default command, such as `postgres`.
  const isServerItself = databaseRole(container, undefined) !== undefined
  return words === 0 || (words === 1 && !Args[0]?.startsWith('-') && isServerItself)
}

/** A second server on the same directory does not start: on a network file system, or if only one node may run the service. */
function mayGetOtherData(view: StoreView, spec: ServiceSpec): boolean {
  const slot = slotOf({ id: '', spec }, 1)
  const mount = serviceRole(view, spec)?.place?.mount
  const [data] = dataMounts({ ...slot, spec: { ContainerSpec: { Mounts: mount ? [mount] : [] } } })
  // Without a mount, each replica has a volume of the image.
  if (!mount || data?.isPerSlot) return true
  const nodes = view.list('node')
  return data !== undefined && nodes.filter((node) => nodeSuitsTask(node, slot)).length > 1
}
