// Builds the job of a one-off command. Like the job of a `pre_start` step, it acts as one replica of the service, but gets no traffic.

import { posix } from 'node:path'
import { oneOffName, type StandsFor } from '../../../api/hooks/step-job.ts'
import type { OneOffRequest } from '../../../api/jobs/one-off.ts'
import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { withFreshVolumes } from '../../../api/mounts/fresh-volumes.ts'
import type { Service, Task } from '../../../api/objects.ts'
import { containerLabel } from '../../../api/services/container-labels.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import { VOLUME } from '../../../api/settings/volumes.ts'
import type { ContainerSpec, MountSpec, ServiceSpec, TaskSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { storedServiceSpec } from '../../../api/validation/defaults.ts'
import { validateServiceSize } from '../../../api/validation/sizes.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { sharedBindFilter } from '../../placement/shared-binds.ts'
import { newService, type Writer } from '../../specs/service-changes.ts'
import { checkStart } from '../../specs/start-checks.ts'
import type { StoreView } from '../../store/types.ts'
import { followsBindData } from '../../tasks/bind-data.ts'
import { folderClaims } from '../../tasks/folder-ties.ts'
import { mountSettings, slotOf } from '../../tasks/mount-settings.ts'
import { isJob } from '../../tasks/service-settings.ts'
import { hasEnded, isLive, isRunning, newest } from '../../tasks/slots.ts'
import { neededVolumes } from '../../volumes/claims/needed-volumes.ts'
import { replicaOf, STAND_IN_MODE, standInLabels, standInTask } from '../../volumes/claims/stand-in.ts'
import { excludedData } from '../../volumes/placement/excluded-data.ts'
import { hasLastingSlot } from '../../volumes/records/volume-users.ts'
import { hostnameHidesServer } from './one-off-hostname.ts'
import { nodeOfMounts } from './one-off-node.ts'

const ALSO_KEPT = [STACK_LABEL, containerLabel('privileged'), SERVICE.networkOf.label]

/**
 * @param view the whole store
 * @throws {CodedError} CONFLICT if a volume's only writer is another task, or no node has all data; the errors of an invalid spec
 */
export function oneOffJob(
  view: StoreView,
  writer: Writer,
  { id, service, request }: { readonly id: string; readonly service: Service; readonly request: OneOffRequest },
): Service {
  const standsFor = replicaOf(view, service.spec, service, service.id)
  const { Mounts: added = [] } = request
  const own = service.spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
  const addedSources = added.flatMap(({ Source }) =>
    Source && !own.some((one) => one.Source === Source) ? Source : [],
  )
  const fresh = { ...service, spec: withFreshVolumes(service.spec) }
  const mounting = withMounts(fresh, added)
  requireNoSoleWriter(view, mounting, standsFor)
  const nodeId =
    added.length > 0
      ? nodeOfMounts(view, slotOf(mounting, standsFor.slot), addedSources, request.NodeID)
      : nodeOfLocalData(view, fresh, standsFor)
  const HasHostname = request.HasHostname === true && !hostnameHidesServer(view, service)
  const wanted: ServiceSpec = {
    ...STAND_IN_MODE,
    Labels: standInLabels(service.spec, ALSO_KEPT),
    TaskTemplate: taskSpec(mounting, { ...request, HasHostname }, nodeId),
  }
  const spec = storedServiceSpec(wanted, oneOffName(standsFor.serviceName, id))
  validateServiceSize(spec, undefined)
  checkStart(view, spec, undefined)
  // For the service's own volumes, its `plainVolumes` apply whoever runs the command.
  const { plainVolumes: ofCaller = [], ...job } = newService(writer, id, spec, service.registryAuth)
  const plainVolumes = [...(service.plainVolumes ?? []), ...ofCaller.filter((name) => addedSources.includes(name))]
  return {
    ...job,
    ...(plainVolumes.length > 0 && { plainVolumes }),
    oneOff: {
      task: {
        ...(request.ConsoleSize?.length === 2 && { consoleSize: request.ConsoleSize }),
        ...(addedSources.length > 0 && { addedSources }),
      },
      standsFor,
      renewedAt: formatTime(writer.wallMs),
    },
  }
}

function withMounts(service: Service, added: readonly MountSpec[]): Service {
  if (added.length === 0) return service
  const { TaskTemplate: task = {} } = service.spec
  const targetOf = ({ Target = '' }: MountSpec): string => posix.resolve('/', Target)
  const kept = task.ContainerSpec?.Mounts?.filter((mount) => !added.some((one) => targetOf(one) === targetOf(mount)))
  const ContainerSpec = { ...task.ContainerSpec, Mounts: [...(kept ?? []), ...added] }
  return { ...service, spec: { ...service.spec, TaskTemplate: { ...task, ContainerSpec } } }
}

function taskSpec({ spec }: Service, request: OneOffRequest, nodeId: string | undefined): TaskSpec {
  const { TaskTemplate: template = {} } = spec
  const { Args = [], Env = [], Hostname } = template.ContainerSpec ?? {}
  const variables = new Map([...Env, ...(request.Env ?? [])].map((one) => [one.split('=', 1)[0], one]))
  const container: ContainerSpec = {
    ...template.ContainerSpec,
    ...(request.Entrypoint?.length && { Command: request.Entrypoint }),
    Args: request.Cmd ?? (request.Entrypoint?.length ? [] : Args),
    ...(request.Env?.length && { Env: [...variables.values()] }),
    ...(request.User && { User: request.User }),
    ...(request.WorkingDir && { Dir: request.WorkingDir }),
    TTY: request.Tty ?? false,
    OpenStdin: request.OpenStdin ?? false,
    Healthcheck: { Test: ['NONE'] },
  }
  const task = standInTask(template, container, spec.Labels?.[STACK_LABEL])
  const Constraints = [...(task.Placement?.Constraints ?? []), `node.id==${nodeId}`]
  return {
    ...task,
    ...(request.HasHostname && Hostname && { ContainerSpec: { ...task.ContainerSpec, Hostname } }),
    ...(nodeId && { Placement: { ...task.Placement, Constraints } }),
    // The output is for the client alone. It may be a whole database dump, which must not stay in a log.
    LogDriver: { Name: 'none' },
  }
}

/**
 * The node of the replica's task, if the replica has data that no volume record ties to a node: a bind mount, or the volume of a service
 * without numbered slots.
 */
function nodeOfLocalData(view: StoreView, service: Service, { slot }: StandsFor): string | undefined {
  const mounts = service.spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
  if (!mounts.some(({ Type = 'volume' }) => Type === 'bind' || (Type === 'volume' && slot === 0))) return undefined
  // The scheduler finds these nodes itself, and names the data if the command has to wait.
  const claims = followsBindData(view, service) ? folderClaims(view, { ...slotOf(service, slot), oneOff: {} }) : []
  if (claims.some(({ folder }) => !folder.isLog)) return undefined
  const placed = view.tasksOfSlot(service.id, slot).filter(({ nodeId }) => view.get('node', nodeId))
  const last = newest(placed.filter(isRunning)) ?? newest(placed)
  // A job follows the service whose data it mounts, and that service may have moved since the job's last run.
  const next = last && { ...last, nodeId: '' }
  const follows = next && (sharedBindFilter(view, next) || followsVolume(view, next))
  return follows ? undefined : last?.nodeId
}

function followsVolume(view: StoreView, task: Task): boolean {
  if (hasLastingSlot(view, task)) return false
  return neededVolumes(view, task).length > 0 || excludedData(view, task) !== undefined
}

/** Refuses the command at once, because its task would wait for the volume for as long as the other writer exists. */
function requireNoSoleWriter(view: StoreView, service: Service, { serviceName: name, slot }: StandsFor): void {
  for (const mount of dataMounts(slotOf({ id: service.id, spec: service.spec }, slot))) {
    if (!mount.writes || mount.isBind) continue
    const isWriter = (task: Task): boolean =>
      isLive(task) &&
      !hasEnded(task) &&
      dataMounts(task).some((one) => one.writes && one.name === mount.name) &&
      (task.soleWriterOf?.includes(mount.name) || mountSettings(view, service.id, mount, undefined).hasOneWriter)
    const others = view
      .servicesMounting(mount.source)
      .filter(({ oneOff }) => oneOff?.standsFor.serviceId === service.id)
    const writer = [service, ...others].find(({ id }) => view.tasksOfService(id).some(isWriter))
    if (!writer) continue
    const advice = isJob(writer.spec)
      ? 'wait until it has ended'
      : `run the command in its container with \`swarmctl exec ${name} -- COMMAND\`, or stop it first with \`swarmctl service scale ${name}=0\``
    throw new CodedError(
      'CONFLICT',
      `volume ${mount.name} allows one writer (${VOLUME.writers.label}=1), which is ${writer.spec.Name}: ${advice}`,
    )
  }
}
