// `swarmctl compose start`.

import { LEVELS } from '../../../api/feature-levels.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { type Dependency, dependenciesOf, onlyOptional } from '../../../api/stacks/depends-on.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { setRunning } from '../stack/set-running.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { awaitWithSteps, isStep } from './await-steps.ts'
import { cutSteps, refuseHalfDoneData } from './cut-steps.ts'
import { hasMissingReplica } from './has-missing-replica.ts'
import { inCluster } from './in-cluster.ts'
import { neededToStart } from './needed-to-start.ts'
import { lastTasks, pastTasks } from './past-tasks.ts'
import { deployedServices } from './services.ts'
import { nodesOf, readStarted, tasksOf } from './started-reading.ts'
import { nameUnsentEdits } from './unsent-edits.ts'

interface StartOptions {
  readonly quiet: boolean
  readonly timeoutMs: number
  /** `all` includes services that were not stopped, such as one that an earlier start has left failing. */
  readonly awaits: 'all' | 'stopped'
  /** the dependencies of a one-off command; `strict`: the failure of an optional dependency counts too */
  readonly needs: readonly Dependency[] | 'strict'
}

export async function start(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  context.outliveSession()
  const seconds = flags.int('wait-timeout') ?? 0
  if (seconds < 0) throw new CliError('--wait-timeout must not be negative')
  const { stack, services, all } = await deployedServices(context, flags, names)
  if (services.length === 0 || services.length < new Set(names).size) {
    const what = names.find((name) => !services.some(({ key }) => key === name)) ?? stack
    throw new CliError(`${quote(what)} has no container to start: use \`${PROGRAM} compose up -d\``)
  }
  // A rollback may have moved a stopped service out of the cluster.
  const startable = services.flatMap((one) => (one.service.StoppedAt ? one : inCluster(context, [one])))
  const named = startable.map(({ service }) => service.Spec.Name ?? '')
  const needed = await neededToStart(context, flags, { all, names: named, given: names })
  await nameUnsentEdits(
    context,
    flags,
    needed
      .filter(({ Spec, StoppedAt }) => StoppedAt || named.includes(Spec.Name ?? ''))
      .map((service) => ({ key: (service.Spec.Name ?? '').slice(stack.length + 1), service })),
  )
  // As under Compose, standard output stays empty.
  const aside = Object.create(context, { stdout: { value: context.stderr } }) as Context
  const needs = flags.on('wait') ? 'strict' : []
  await startStopped(aside, stack, { all, needed }, { quiet: false, timeoutMs: seconds * 1000, awaits: 'all', needs })
}

/** For `compose run`, which starts them under Compose too. */
export async function startDependencies(
  context: Context,
  flags: Flags,
  stack: string,
  given: string,
  { Labels }: ServiceSpec,
): Promise<void> {
  const needs = dependenciesOf(Labels)
  const names = [...needs.map(({ service }) => service), networkOwnerName(Labels)].filter((name) => name !== undefined)
  if (names.length === 0) return
  const all = await stackServices(await context.client(), stack)
  const needed = await neededToStart(context, flags, { all, names, given: [given] })
  await startStopped(context, stack, { all, needed }, { quiet: true, timeoutMs: 0, awaits: 'stopped', needs })
}

/** Starts those of the needed services that are stopped, and waits until they run. */
async function startStopped(
  context: Context,
  stack: string,
  { all, needed }: Readonly<Record<'all' | 'needed', readonly ServiceJson[]>>,
  { awaits, needs, ...options }: StartOptions,
): Promise<void> {
  const client = await context.client()
  const stopped = needed.filter(({ StoppedAt }) => StoppedAt)
  const awaited = awaits === 'all' ? needed : stopped
  if (awaited.length === 0) return
  const before = await tasksOf(client, stack)
  const nodes = await nodesOf(client)
  const cut = cutSteps(all, before)
  refuseHalfDoneData(cut, stopped)
  // The managers keep the order, so all services start even if this command is cut short.
  for (const service of stopped) await setRunning(client, service, 'start')
  const steps = stopped.filter((service) => cut.some(({ step }) => step === service))
  const failed = await failedMigrations(client, stopped, before)
  const servers = awaited
    .filter((service) => !service.JobStatus && !isStep(all, service) && !failed.includes(service))
    .filter((service) => service.StoppedAt || hasMissingReplica(service, before, nodes, context.clock.wallMs()))
  const past = pastTasks(before.filter(({ ServiceID }) => stopped.some(({ ID }) => ID === ServiceID)))
  const optional =
    needs === 'strict' ? [] : onlyOptional([...needs, ...needed.flatMap(({ Spec }) => dependenciesOf(Spec.Labels))])
  await awaitWithSteps(
    context,
    { stack, services: [...steps, ...servers], steps, before },
    { ...options, optional, read: () => readStarted(client, stack, stopped, past) },
  )
}

/** The managers repeat no failed migration. They know one from its release too, when no deployed service awaits it any more. */
async function failedMigrations(
  client: ApiClient,
  stopped: readonly ServiceJson[],
  tasks: readonly TaskJson[],
): Promise<readonly ServiceJson[]> {
  const staysFailed = ({ Status: { State }, StoppedWithService }: TaskJson): boolean =>
    !StoppedWithService && (State === 'failed' || State === 'rejected')
  const found = stopped.filter(({ ID }) => {
    const last = lastTasks(tasks.filter(({ ServiceID }) => ServiceID === ID))
    return last.length > 0 && last.every(staysFailed)
  })
  return found.length > 0 && (await featureLevel(client)) >= LEVELS.returningSlots ? found : []
}
