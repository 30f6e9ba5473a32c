// `swarmctl compose start`.

import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { neededServices } from '../stack/remove-in-order.ts'
import { plannedFilters, stackServices } from '../stack/stack-objects.ts'
import { type StackReading, waitForServices } from '../stack/wait.ts'
import { inCluster } from './in-cluster.ts'
import { isStillDue } from './is-still-due.ts'
import { pastTasks } from './past-tasks.ts'
import { deployedServices } from './services.ts'
import { setRunning } from './set-running.ts'

interface StartOptions {
  readonly quiet: boolean
  readonly timeoutMs: number
  /** `all` includes services that were not stopped, such as one that an earlier start has left failing. */
  readonly awaits: 'all' | 'stopped'
}

export async function start(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  context.outliveSession()
  const seconds = flags.int('wait-timeout') ?? 0
  if (seconds < 0) throw new CliError('--wait-timeout must not be negative')
  const { stack, services } = await deployedServices(context, flags, names)
  if (services.length === 0 || services.length < new Set(names).size) {
    const what = names.find((name) => !services.some(({ key }) => key === name)) ?? stack
    throw new CliError(`${quote(what)} has no container to start: use \`${PROGRAM} compose up -d\``)
  }
  // A rollback may have moved a stopped service out of the cluster.
  const startable = services.flatMap((one) => (one.service.StoppedAt ? one : inCluster(context, [one])))
  const named = startable.map(({ service }) => service.Spec.Name ?? '')
  // As under Compose, standard output stays empty.
  const aside = Object.create(context, { stdout: { value: context.stderr } }) as Context
  await startStopped(aside, stack, named, { quiet: false, timeoutMs: seconds * 1000, awaits: 'all' })
}

/** For `compose run`, which starts them under Compose too. */
export async function startDependencies(context: Context, stack: string, { Labels }: ServiceSpec): Promise<void> {
  const names = [...dependenciesOf(Labels).map(({ service }) => service), networkOwnerName(Labels)].filter(
    (name) => name !== undefined,
  )
  if (names.length > 0) await startStopped(context, stack, names, { quiet: true, timeoutMs: 0, awaits: 'stopped' })
}

/** Starts those of these services and of their dependencies that are stopped, and waits until they run. */
async function startStopped(
  context: Context,
  stack: string,
  names: readonly string[],
  { awaits, ...options }: StartOptions,
): Promise<void> {
  const client = await context.client()
  const all = await stackServices(client, stack)
  const needed = dependenciesFirst(all, names)
  const stopped = needed.filter(({ StoppedAt }) => StoppedAt)
  const awaited = awaits === 'all' ? needed : stopped
  if (awaited.length === 0) return
  const before = await tasksOf(client, stack)
  const nodes = await nodesOf(client)
  // The managers keep the order, so all services start even if this command is cut short.
  for (const service of stopped) await setRunning(client, service, 'start')
  const steps = all
    .flatMap(({ Spec }) => dependenciesOf(Spec.Labels))
    .filter(({ condition }) => condition === 'completed')
  const servers = awaited
    .filter(({ Spec, JobStatus }) => !JobStatus && !steps.some(({ service }) => service === Spec.Name))
    .filter((service) => service.StoppedAt || isStillDue(service, before, nodes, context.clock.wallMs()))
    .map(({ ID, Spec }) => ({ id: ID, name: Spec.Name ?? '', before: Spec }))
  const past = pastTasks(before.filter(({ ServiceID }) => stopped.some(({ ID }) => ID === ServiceID)))
  if (servers.length > 0)
    await waitForServices(context, stack, servers, {
      ...options,
      read: () => readStarted(client, stack, stopped, past),
    })
}

function dependenciesFirst(all: readonly ServiceJson[], names: readonly string[]): readonly ServiceJson[] {
  const needs = neededServices(all)
  const ordered = new Set<ServiceJson>()
  const add = (service: ServiceJson): void => {
    if (ordered.has(service)) return
    for (const needed of needs(service)) add(needed)
    ordered.add(service)
  }
  for (const service of all) if (names.includes(service.Spec.Name ?? '')) add(service)
  return [...ordered]
}

/** A start brings back each slot's version. So tasks of any version count, and the state of an earlier update does not. */
async function readStarted(
  client: ApiClient,
  stack: string,
  stopped: readonly ServiceJson[],
  past: ReadonlySet<string>,
): Promise<StackReading> {
  const services = (await stackServices(client, stack)).map(
    ({ UpdateStatus: _status, PreviousSpec: _previous, StoppedAt, ...service }): ServiceJson =>
      // A follower may not have the start yet.
      StoppedAt && !stopped.some((one) => one.StoppedAt === StoppedAt) ? { ...service, StoppedAt } : service,
  )
  const tasks = (await tasksOf(client, stack)).filter(({ ID }) => !past.has(ID))
  return {
    services: new Map(services.map((service) => [service.ID, service])),
    tasks: groupBy(tasks, ({ ServiceID = '' }) => ServiceID),
    nodes: await nodesOf(client),
  }
}

function nodesOf(client: ApiClient): Promise<readonly NodeJson[]> {
  return client.json<readonly NodeJson[]>('GET', '/nodes')
}

function tasksOf(client: ApiClient, stack: string): Promise<readonly TaskJson[]> {
  return client.json<readonly TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) })
}
