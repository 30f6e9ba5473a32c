// `swarmctl stack restore` creates the missing objects of a stack from a backup of the cluster. Existing objects stay
// unchanged.

import type { JobJson } from '../../../api/cron/json.ts'
import { standInOf } from '../../../api/hooks/step-job.ts'
import { LIMITS } from '../../../api/limits.ts'
import type { ObjectsByKind, StoreObject } from '../../../api/objects.ts'
import { nameByHistory } from '../../../api/projects/current-name.ts'
import type { ReleasedService } from '../../../api/releases/json.ts'
import type { NetworkJson, SecretJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import type { NetworkSpec, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { readCopy } from '../../docker/stack-copy.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { openBackup } from '../backup-file.ts'
import { jobPath } from '../job-output.ts'
import { makePlan } from './make-plan.ts'
import { ReleaseWatch } from './release/release-watch.ts'
import { fitsOneRequest, type SentRequest, StackReleases } from './release/stack-releases.ts'
import { checkStackName } from './stack-objects.ts'

type Kind = 'network' | 'secret' | 'config' | 'service'
type Of<K extends Kind> = ObjectsByKind[K]
type IdOf = (path: '/secrets' | '/configs', id: string | undefined) => string

/** What a backup has of one stack. */
interface StackBackup {
  readonly stack: string
  readonly objects: readonly Of<Exclude<Kind, 'service'>>[]
  readonly services: readonly Of<'service'>[]
  readonly containerName: (service: Of<'service'>) => string | undefined
  readonly isMissing: (object: Of<Kind>) => boolean
}

export async function restoreStack(context: Context, flags: Flags, [stack = '']: readonly string[]): Promise<void> {
  if (!flags.changed('from')) throw new CliError('--from FILE is required: name a file that "swarm backup" wrote')
  checkStackName(stack)
  const { objects } = await openBackup(context, flags, flags.text('from'))
  const all = <K extends Kind>(kind: K) => objects.flatMap((object) => (object.kind === kind ? [object as Of<K>] : []))
  const ofStack = ({ spec }: Of<Kind>) => spec.Labels?.[STACK_LABEL] === stack
  const services = all('service').filter((service) => ofStack(service) && !standInOf(service))
  const used = new Set(services.flatMap(({ spec }) => usedBy(spec)))
  const wanted = <K extends Exclude<Kind, 'service'>>(kind: K) =>
    all(kind).filter((object) => ofStack(object) || used.has(object.id))
  const networks = wanted('network').filter(({ spec }) => !spec.Ingress)
  const payloads = [...wanted('secret'), ...wanted('config')]
  if (services.length + networks.length + payloads.length === 0) {
    const known = new Set(all('service').flatMap(({ spec }) => spec.Labels?.[STACK_LABEL] ?? []))
    throw new CliError(`the backup has no stack "${stack}": it has ${[...known].sort().join(', ') || 'none'}`)
  }

  const client = await context.client()
  const copy = objects.flatMap((one) => (one.kind === 'stack' && one.name === stack && one.copy) || [])[0]
  // As an ordinary stack, it would run its schedules and reach the outside with its source's passwords.
  if (copy && !(await readCopy(client, stack)))
    throw new CliError(`the backup has ${stack} as a copy, which it no longer is: deploy it from its files instead`)
  const there = {
    // Only networks with the scope `swarm` count, because the answer also contains the local networks of this node.
    network: (await client.json<readonly NetworkJson[]>('GET', '/networks'))
      .filter(({ Scope }) => Scope === 'swarm')
      .map(({ Name }) => Name),
    secret: await namesOf(client, '/secrets'),
    config: await namesOf(client, '/configs'),
    service: await namesOf(client, '/services'),
  }
  const isMissing = ({ kind, spec }: Of<Kind>): boolean => !there[kind].includes(spec.Name ?? '')
  const containerName = containerNamesIn(objects, stack)
  const backup: StackBackup = { stack, objects: [...networks, ...payloads], services, containerName, isMissing }
  const asRelease = services.some(isMissing) && (await canRestoreAsRelease(client, backup))
  await (asRelease ? restoreAsRelease : restoreOneByOne)(context, client, backup)
}

function containerNamesIn(objects: readonly StoreObject[], stack: string): StackBackup['containerName'] {
  const history = objects
    .flatMap((one) => (one.kind === 'release' && one.stack === stack ? [one] : []))
    .toSorted((a, b) => a.number - b.number)
  const revisions = new Map(objects.flatMap((one) => (one.kind === 'revision' ? [[one.id, one] as const] : [])))
  return (service) =>
    nameByHistory(history, service, ({ revisionIds }) =>
      revisionIds.map((id) => revisions.get(id)).find((one) => one?.spec.Name === service.spec.Name),
    )
}

/** Whether the leader can restore the services as one release. Such a release does not run the services' migrations again. */
async function canRestoreAsRelease(client: ApiClient, { stack, services }: StackBackup): Promise<boolean> {
  const nothing = { Networks: [], Secrets: [], Configs: [], Services: [], Prune: false }
  const { Surplus, Base } = await makePlan(client, stack, nothing)
  const present = Base.filter(({ Kind }) => Kind === 'service').map(({ Name }) => Name)
  const count = new Set([...present, ...services.map(({ spec }) => spec.Name)]).size
  return Surplus !== undefined && count <= LIMITS.releaseServices
}

/** Creates the missing objects in one release. Returns when the services exist, without waiting for their tasks. */
async function restoreAsRelease(context: Context, client: ApiClient, backup: StackBackup): Promise<void> {
  const missing = backup.objects.filter(backup.isMissing)
  const payloads = (kind: Kind) => missing.filter((one) => one.kind === kind).map(({ spec }) => ({ Spec: spec }))
  const whole: SentRequest = {
    Services: await missingServices(client, backup),
    Networks: missing.flatMap((one) => (one.kind === 'network' ? networkBody(one.spec) : [])),
    Secrets: payloads('secret'),
    Configs: payloads('config'),
  }
  const fits = fitsOneRequest(whole)
  if (!fits) await createObjects(context, client, backup)
  const request = fits ? whole : { Services: await missingServices(client, backup) }
  const releases = new StackReleases(client, context.clock, backup.stack)
  const watch = new ReleaseWatch(context, releases, { quiet: true, timeoutMs: 0 })
  const { Release } = await watch.whenFree(() => releases.deploy({ ...request, Restore: true, Detach: true }))
  for (const object of [...(fits ? backup.objects : []), ...backup.services]) announce(context, backup, object)
  const refused = (await watch.untilApplied(Release)).Steps.filter(({ ServiceID }) => ServiceID === undefined)
  await restorePauses(context, client, backup)
  const lines = refused.map(
    ({ Service, Reason = 'another change was made meanwhile' }) =>
      `failed to create service ${Service}: ${printable(Reason)}`,
  )
  if (lines.length > 0) throw new CliError(lines.join('\n'))
}

async function restoreOneByOne(context: Context, client: ApiClient, backup: StackBackup): Promise<void> {
  await createObjects(context, client, backup)
  const missing = new Map((await missingServices(client, backup)).map((service) => [service.Spec.Name, service]))
  for (const service of backup.services) {
    announce(context, backup, service)
    const { Spec: body, RegistryAuth: auth } = missing.get(service.spec.Name) ?? {}
    if (body) await client.json('POST', '/services/create', { body, headers: auth ? { 'X-Registry-Auth': auth } : {} })
  }
  await restorePauses(context, client, backup)
}

/** A pause is not part of the spec, so a job that was created again would follow its schedule. */
async function restorePauses({ stdout }: Context, client: ApiClient, backup: StackBackup): Promise<void> {
  const paused = backup.services.filter((one) => backup.isMissing(one) && one.schedule?.pausedBy !== undefined)
  if (paused.length === 0) return
  for (const { ID, Name, Schedule } of await client.json<readonly JobJson[]>('GET', '/swarmd/jobs')) {
    if (!Schedule || !paused.some(({ spec }) => spec.Name === Name)) continue
    stdout.write(`Pausing job ${Name}: it is paused in the backup\n`)
    await client.text('POST', `${jobPath(ID)}/pause`)
  }
}

async function createObjects(context: Context, client: ApiClient, backup: StackBackup): Promise<void> {
  for (const object of backup.objects) {
    announce(context, backup, object)
    const body = object.kind === 'network' ? networkBody(object.spec) : object.spec
    if (backup.isMissing(object)) await client.json('POST', `/${object.kind}s/create`, { body })
  }
}

function announce({ stdout }: Context, { isMissing }: StackBackup, object: Of<Kind>): void {
  const what = `${object.kind} ${object.spec.Name}`
  stdout.write(isMissing(object) ? `Creating ${what}\n` : `Keeping ${what}: it exists\n`)
}

/**
 * The services in the backup that the cluster lacks. A reference to a secret or config that does not exist yet has an empty id; the leader
 * fills in the id if that object is sent with the release.
 */
async function missingServices(
  client: ApiClient,
  { objects, services, containerName, isMissing }: StackBackup,
): Promise<readonly ReleasedService[]> {
  const names = new Map(objects.map(({ id, spec }) => [id, spec.Name ?? '']))
  const ids = new Map<string, string>()
  for (const path of ['/secrets', '/configs'] as const) {
    for (const { ID, Spec } of await client.json<readonly SecretJson[]>('GET', path))
      ids.set(`${path} ${Spec.Name}`, ID)
  }
  const idOf: IdOf = (path, id = '') => (names.has(id) ? (ids.get(`${path} ${names.get(id)}`) ?? '') : id)
  return services.filter(isMissing).map((service) => {
    const { spec, registryAuth } = service
    const ContainerName = containerName(service)
    return {
      Spec: withNewIds(spec, names, idOf),
      ...(registryAuth !== '' && { RegistryAuth: registryAuth }),
      ...(ContainerName !== undefined && { ContainerName }),
    }
  })
}

async function namesOf(client: ApiClient, path: string): Promise<readonly string[]> {
  return (await client.json<readonly (SecretJson | ServiceJson)[]>('GET', path)).map(({ Spec }) => Spec.Name ?? '')
}

/** Ids of the networks, secrets and configs that a service refers to. */
function usedBy({ TaskTemplate, Networks = [] }: ServiceSpec): readonly string[] {
  const { ContainerSpec: container = {}, Networks: attached = [] } = TaskTemplate ?? {}
  const references = [
    ...[...Networks, ...attached].map(({ Target }) => Target),
    ...(container.Secrets ?? []).map(({ SecretID }) => SecretID),
    ...(container.Configs ?? []).map(({ ConfigID }) => ConfigID),
    container.Privileges?.CredentialSpec?.Config,
  ]
  return references.filter((id) => id !== undefined)
}

/**
 * Replaces the ids of networks, secrets and configs in the spec, because objects that were created again have new ids.
 */
function withNewIds(spec: ServiceSpec, names: ReadonlyMap<string, string>, idOf: IdOf): ServiceSpec {
  const onNetworks = ({ Networks }: Pick<ServiceSpec, 'Networks'>) =>
    Networks && {
      Networks: Networks.map(({ Target = '', ...rest }) => ({ ...rest, Target: names.get(Target) ?? Target })),
    }
  const { TaskTemplate: task = {} } = spec
  const { Secrets, Configs, Privileges } = task.ContainerSpec ?? {}
  const credentials = Privileges?.CredentialSpec
  const ContainerSpec = task.ContainerSpec && {
    ...task.ContainerSpec,
    ...(Secrets && { Secrets: Secrets.map((one) => ({ ...one, SecretID: idOf('/secrets', one.SecretID) })) }),
    ...(Configs && { Configs: Configs.map((one) => ({ ...one, ConfigID: idOf('/configs', one.ConfigID) })) }),
    ...(credentials?.Config && {
      Privileges: { ...Privileges, CredentialSpec: { ...credentials, Config: idOf('/configs', credentials.Config) } },
    }),
  }
  return {
    ...spec,
    ...onNetworks(spec),
    TaskTemplate: { ...task, ...onNetworks(task), ...(ContainerSpec && { ContainerSpec }) },
  }
}

/** Converts a stored network to the body of `POST /networks/create`. */
function networkBody({ DriverConfiguration: driver, IPAMOptions: ipam, ...spec }: NetworkSpec): object {
  return {
    Name: spec.Name,
    Driver: driver?.Name || 'overlay',
    Scope: 'swarm',
    ConfigFrom: spec.ConfigFrom,
    Options: driver?.Options,
    Labels: spec.Labels,
    EnableIPv4: spec.EnableIPv4,
    EnableIPv6: spec.EnableIPv6,
    Internal: spec.Internal,
    Attachable: spec.Attachable,
    IPAM: { Driver: ipam?.Driver?.Name, Options: ipam?.Driver?.Options, Config: ipam?.Configs },
  }
}
