// A server step is a one-shot service or a `pre_start` step whose script names a database server, and which can write to the directory of a
// server that awaits it. The two never run at once. This file finds such steps; server-gap.ts lets the two take turns.

import { posix } from 'node:path'
import { endsWithExit } from '../../api/convergence/exit-meaning.ts'
import type { DataPlace } from '../../api/database/place.ts'
import { databaseRole } from '../../api/database/role.ts'
import { releaseSteps } from '../../api/hooks/pre-start.ts'
import { stepContainer } from '../../api/hooks/step-container.ts'
import { overlaps } from '../../api/mounts/bind-sources.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import { writtenData } from '../../api/mounts/written-places.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import type { ContainerSpec, Labels, MountSpec, ServiceSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { allowsAnyWriters } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'
import { isAwaitedToComplete } from './migrations.ts'
import { serviceRole } from './service-role.ts'
import { isJob } from './service-settings.ts'
import { isLive, mayRun, newest, slotKey } from './slots.ts'
import { isSoleServer } from './sole-server.ts'
import { awaitsStart } from './stopped-service.ts'

interface Step {
  readonly form: 'one-shot' | 'pre_start'
  /** the service that is the step, or has it */
  readonly spec: ServiceSpec
  readonly container: ContainerSpec | undefined
}

/** What a new task of the service stores as `Task.serverStep`. */
export function serverStepOf(view: StoreView, service: Service, task: Task): Task['serverStep'] {
  const { spec, preStartOf } = service
  const container = task.spec.ContainerSpec
  if (!writesToMount(task) || (isJob(spec) && !preStartOf) || !databaseRole(container, spec.Labels)) return undefined
  const release = view.get('release', preStartOf?.releaseId ?? service.releaseId ?? '')
  const deployed = release?.revisionIds.flatMap((id) => view.get('revision', id)?.spec ?? []) ?? []
  const owner = preStartOf ? deployed.find(({ Name }) => Name === preStartOf.service) : spec
  if (!owner) return undefined
  const step: Step = { form: preStartOf ? 'pre_start' : 'one-shot', spec: owner, container }
  const servers = awaitingServers(view, step, deployed)
  if (servers.length === 0) return undefined
  const isAsked = preStartOf !== undefined || isDeploying(release, service, deployed) || isRerun(view, task)
  return { stops: isAsked ? namesToStop(view, step, servers) : [] }
}

/**
 * The names of the servers that a release would stop for this form of step.
 * @param deployed all specs of the release
 */
export function serversToStop(
  view: StoreView,
  spec: ServiceSpec,
  form: Step['form'],
  deployed: readonly ServiceSpec[],
): readonly string[] {
  const own = spec.TaskTemplate?.ContainerSpec ?? {}
  const containers = form === 'one-shot' ? [own] : releaseSteps(spec.Labels).map((step) => stepContainer(own, step))
  const names = containers.flatMap((container) => {
    const step = { form, spec, container }
    return namesToStop(view, step, awaitingServers(view, step, deployed))
  })
  return [...new Set(names)]
}

/** The step's mounts through which it can write to the server's directory, if both are on one node. */
export function mountsOnData(step: SlotSpec, server: SlotSpec, { mount, path }: DataPlace): readonly MountSpec[] {
  const directory = locationOf(server, mount, path)
  return (step.spec.ContainerSpec?.Mounts ?? []).filter(
    (own) => own.Source && !own.ReadOnly && overlaps(locationOf(step, own, own.VolumeOptions?.Subpath), directory),
  )
}

/** @param deployed the specs of the step's release. Its servers get theirs only after the step, but await it already. */
function awaitingServers(view: StoreView, step: Step, deployed: readonly ServiceSpec[]): readonly Service[] {
  const { form, spec, container } = step
  if (form === 'one-shot' && (isJob(spec) || !endsWithExit(spec.TaskTemplate))) return []
  // The label of a service describes its own program, and not that of its `pre_start` steps.
  if (!databaseRole(container, form === 'one-shot' ? spec.Labels : undefined)) return []
  const services = view.list('service')
  const waiters = waitersFor(step, [...services.map((service) => service.spec), ...deployed])
  const slot = firstSlot({ ...spec, TaskTemplate: { ...(container && { ContainerSpec: container }) } })
  return services.filter(({ spec: server }) => {
    if (!waiters.has(server.Name ?? '') || isJob(server) || isAwaitedToComplete(view, server)) return false
    const place = isSoleServer(view, server) ? serviceRole(view, server)?.place : undefined
    const mounts = place ? mountsOnData(slot, firstSlot(server), place) : []
    return mounts.some((mount) => !allowsAnyWriters(spec.Labels, mount))
  })
}

/** The names of the services that start only after the step, also through other services. */
function waitersFor({ form, spec: { Name = '' } }: Step, specs: readonly ServiceSpec[]): ReadonlySet<string> {
  const dependants = (name: string, isToComplete: boolean): readonly string[] =>
    specs.flatMap((spec) => (dependsOn(spec.Labels, name, isToComplete) ? (spec.Name ?? '') : []))
  const names = new Set(form === 'pre_start' ? [Name] : dependants(Name, true))
  for (const name of names) for (const other of dependants(name, false)) names.add(other)
  return names
}

function dependsOn(labels: Labels | undefined, name: string, isToComplete: boolean): boolean {
  return dependenciesOf(labels).some(
    ({ service, condition }) => service === name && (!isToComplete || condition === 'completed'),
  )
}

/** A release stops no service of another stack. A server that still waits for its first start need not stop, and the step keeps its retries. */
function namesToStop(view: StoreView, { spec }: Step, servers: readonly Service[]): readonly string[] {
  const hasBegun = (task: Task): boolean => isLive(task) && (mayRun(task) || task.origin?.predecessorId !== undefined)
  return servers
    .filter((server) => server.spec.Labels?.[STACK_LABEL] === spec.Labels?.[STACK_LABEL])
    .filter(({ id }) => view.tasksOfService(id).some(hasBegun))
    .map((server) => server.spec.Name ?? '')
}

/** Whether the release is applying the service's spec. A service keeps its `releaseId` when a user updates or scales it. */
function isDeploying(release: Release | undefined, service: Service, deployed: readonly ServiceSpec[]): boolean {
  const { Name, TaskTemplate: own } = service.spec
  const state = release?.steps.find((step) => step.service === Name)?.state
  const asked = deployed.find((spec) => spec.Name === Name)?.TaskTemplate
  return (
    release?.cause === 'deploy' &&
    (state === 'waiting' || state === 'applied') &&
    service.scaled === undefined &&
    (own?.ForceUpdate ?? 0) === (asked?.ForceUpdate ?? 0) &&
    specsEqual(own?.ContainerSpec, asked?.ContainerSpec)
  )
}

/** Whether the new task is the first of its slot since a user has forced an update, or has started a step that a stop had cut short. */
function isRerun(view: StoreView, task: Task): boolean {
  const isEarlier = (one: Task): boolean => slotKey(one) === slotKey(task) && one.desiredState !== 'remove'
  const last = newest(view.tasksOfService(task.serviceId).filter(isEarlier))
  return last !== undefined && ((task.spec.ForceUpdate ?? 0) > (last.spec.ForceUpdate ?? 0) || awaitsStart(last))
}

function firstSlot({ Name = '', Labels = {}, TaskTemplate = {} }: ServiceSpec): SlotSpec {
  return { spec: TaskTemplate, serviceId: '', serviceName: Name, serviceLabels: Labels, slot: 1 }
}

/** A path that begins with a folder of the node, or with the name of a volume. */
function locationOf(slot: SlotSpec, mount: MountSpec, below = ''): string {
  const [data] = writtenData({ ...slot, spec: { ContainerSpec: { Mounts: [mount] } } })
  return posix.join(data?.place ?? mount.Source ?? '', below, '.')
}
