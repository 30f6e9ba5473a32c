// Under Compose, a container sees an edit of a mounted file at once. This finds the edits that a deployed service has not got.

import { Writable } from 'node:stream'
import { namesInLabels } from '../../../api/http/route-uses.ts'
import { commonBindSources } from '../../../api/mounts/bind-sources.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { packedPath } from '../stack/project-files.ts'
import { planFolderEdits } from '../up/data-plan.ts'
import { type PlannedProject, planProject } from '../up/plan-project.ts'
import { dataSite } from '../up/up.ts'
import { upCommandText } from '../up/up-command.ts'
import { volumeMounts } from '../up/volume-origins.ts'
import { withFlags } from './flags.ts'
import type { ProjectService } from './services.ts'

/** Listing this many files takes about a tenth of a second. */
const QUICK_FILES = 10_000

/**
 * Names the edits that these services lack, on standard error. For a command that would make a program read them under Compose. It says
 * nothing if the project's files are not at hand.
 */
export async function nameUnsentEdits(
  context: Context,
  flags: Flags,
  services: readonly ProjectService[],
): Promise<void> {
  const planned = await silentPlan(context, withFlags(flags, { 'resolve-image': 'never' }), services.filter(hasMounts))
  if (planned) await warnOfEdits(context, withSmallFolders(planned), services)
}

/** Whether an edit on this machine can concern the service. A secret or config that its routes read counts as mounted. */
export function hasMounts({ service: { Spec } }: ProjectService): boolean {
  const mayBeFolder = commonBindSources(Spec).some(({ isCreated }) => isCreated)
  return mayBeFolder || payloadsOf(Spec).length > 0 || volumeMounts(Spec).length > 0 || routePayloadsOf(Spec).length > 0
}

/** A plan that builds, prints and changes nothing; undefined without services, or if the project cannot be planned. */
export async function silentPlan(
  context: Context,
  flags: Flags,
  services: readonly ProjectService[],
): Promise<PlannedProject | undefined> {
  if (services.length === 0) return undefined
  const nowhere = { value: new Writable({ write: (_chunk, _encoding, done) => done() }) }
  const silent = Object.create(context, { stdout: nowhere, stderr: nowhere }) as Context
  const choice = { builds: 'kept', services: services.map(({ key }) => key), isForEdits: true } as const
  return await planProject(silent, withFlags(flags, { 'dry-run': true }), choice).catch(ignoreCliError)
}

/** The plan without the data folders that may take long to list. */
function withSmallFolders(planned: PlannedProject): PlannedProject {
  const { project, paths, volumes } = planned
  const small = volumes.filter(({ Source }) => Source && Source.Files <= QUICK_FILES).map(({ Name }) => Name)
  return {
    ...planned,
    paths: paths.filter(({ volume, folder }) => {
      const name = volume ? scopedName(project.name, volume.name) : folder?.Path
      return name === undefined || small.includes(name)
    }),
  }
}

/** Names the edits in files and in data that these planned services lack, each with the command that sends it and restarts them. */
export async function warnOfEdits(
  context: Context,
  planned: PlannedProject,
  services: readonly ProjectService[],
): Promise<void> {
  const edited = services.map(({ key, service: { Spec } }) => ({
    key,
    mounted: editedFiles(planned, Spec),
    routed: editedRouteFiles(planned, Spec),
  }))
  const keys = edited.flatMap(({ key, mounted, routed }) => (mounted.length + routed.length > 0 ? key : []))
  const restarted = edited.flatMap(({ key, mounted }) => (mounted.length > 0 ? key : []))
  const files = printable([...new Set(edited.flatMap(({ mounted, routed }) => [...mounted, ...routed]))].join(', '))
  const restart = restarted.length > 0 ? ` and restart ${restarted.join(', ')}` : ''
  if (keys.length > 0)
    context.stderr.write(
      `These edits have not arrived: ${files}\nTo send them${restart}, run: ${printable(upCommandText([], keys))}\n`,
    )
  const wanted = planned.prepared.desired.services
    .map(({ Spec }) => Spec)
    .filter(({ Name }) => services.some(({ service }) => service.Spec.Name === Name))
  const data = await planFolderEdits(dataSite(context, planned, wanted)).catch(ignoreCliError)
  for (const text of data?.warnings ?? []) context.stderr.write(`${text}\n`)
}

/** The mounted paths, secrets and configs whose present contents the deployed service lacks. */
export function editedFiles({ prepared: { desired, plan } }: PlannedProject, deployed: ServiceSpec): readonly string[] {
  const { Secrets = [], Configs = [] } = desired.services.find(({ Spec }) => Spec.Name === deployed.Name) ?? {}
  const wanted = payloadsOf({ TaskTemplate: { ContainerSpec: { Secrets, Configs } } })
  const has = payloadsOf(deployed)
  return plan.Actions.filter(
    ({ Kind, Base, Name }) => wanted.includes(`${Kind} ${Base}`) && !has.includes(`${Kind} ${Name}`),
  ).map(({ Kind, Base }) => packedPath(desired, Base) ?? `${Kind} ${Base}`)
}

/** A route reads the newest version of a secret or config, so it lacks just the contents that are not stored yet. */
function editedRouteFiles({ prepared: { plan } }: PlannedProject, deployed: ServiceSpec): readonly string[] {
  return plan.Actions.filter(({ Action }) => Action === 'create' || Action === 'rotate')
    .map(({ Kind, Base }) => `${Kind} ${Base}`)
    .filter((name) => routePayloadsOf(deployed).includes(name))
}

function routePayloadsOf({ Labels }: ServiceSpec): readonly string[] {
  return (['secret', 'config'] as const).flatMap((kind) =>
    namesInLabels(Labels?.[STACK_LABEL] ?? '', Labels, kind).map((name) => `${kind} ${name}`),
  )
}

function payloadsOf({ TaskTemplate }: ServiceSpec): readonly string[] {
  const { Secrets = [], Configs = [] } = TaskTemplate?.ContainerSpec ?? {}
  return [
    ...Secrets.map(({ SecretName }) => `secret ${SecretName}`),
    ...Configs.map(({ ConfigName }) => `config ${ConfigName}`),
  ]
}
