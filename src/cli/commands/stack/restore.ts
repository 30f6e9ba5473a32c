// `swarmctl stack restore` creates the missing objects of a stack from a backup of the cluster. Existing objects stay
// unchanged.

import type { NetworkJson, SecretJson, ServiceJson } from '../../../api/docker-json.ts'
import type { ObjectsByKind } from '../../../api/objects.ts'
import type { NetworkSpec, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stack-plan.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Context } from '../../line/command.ts'
import type { Flags } from '../../line/flags.ts'
import { openBackup } from '../backup-file.ts'
import { checkStackName } from './stack-objects.ts'

type Kind = 'network' | 'secret' | 'config' | 'service'
type Of<K extends Kind> = ObjectsByKind[K]

export async function restoreStack(context: Context, flags: Flags, [stack = '']: readonly string[]): Promise<void> {
  if (!flags.changed('from')) throw new CliError('--from FILE is necessary: a file of "swarm backup"')
  checkStackName(stack)
  const { objects } = await openBackup(context, flags, flags.text('from'))
  const all = <K extends Kind>(kind: K) => objects.flatMap((object) => (object.kind === kind ? [object as Of<K>] : []))
  const ofStack = ({ spec }: Of<Kind>) => spec.Labels?.[STACK_LABEL] === stack
  const services = all('service').filter((service) => ofStack(service) && !service.preStartOf)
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
  const there = {
    // The answer also contains the local networks of this node.
    network: (await client.json<readonly NetworkJson[]>('GET', '/networks'))
      .filter(({ Scope }) => Scope === 'swarm')
      .map(({ Name }) => Name),
    secret: await namesOf(client, '/secrets'),
    config: await namesOf(client, '/configs'),
    service: await namesOf(client, '/services'),
  }
  const missing = ({ kind, spec }: Of<Kind>): boolean => {
    const { Name = '' } = spec
    const isThere = there[kind].includes(Name)
    context.stdout.write(isThere ? `Keeping ${kind} ${Name}: it exists\n` : `Creating ${kind} ${Name}\n`)
    return !isThere
  }
  for (const network of networks) {
    if (missing(network)) await client.json('POST', '/networks/create', { body: networkBody(network.spec) })
  }
  for (const payload of payloads) {
    if (missing(payload)) await client.json('POST', `/${payload.kind}s/create`, { body: payload.spec })
  }

  const names = new Map([...networks, ...payloads].map(({ id, spec }) => [id, spec.Name ?? '']))
  const ids = new Map<string, string>()
  for (const path of ['/secrets', '/configs'] as const) {
    for (const { ID, Spec } of await client.json<readonly SecretJson[]>('GET', path))
      ids.set(`${path} ${Spec.Name}`, ID)
  }
  const idOf = (path: '/secrets' | '/configs', id: string | undefined) =>
    id === undefined ? undefined : (ids.get(`${path} ${names.get(id)}`) ?? id)
  for (const service of services) {
    if (!missing(service)) continue
    const { spec, registryAuth } = service
    const headers = registryAuth === '' ? {} : { 'X-Registry-Auth': registryAuth }
    await client.json('POST', '/services/create', { body: pointedAnew(spec, names, idOf), headers })
  }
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
function pointedAnew(
  spec: ServiceSpec,
  names: ReadonlyMap<string, string>,
  idOf: (path: '/secrets' | '/configs', id: string | undefined) => string | undefined,
): object {
  const onNetworks = (list: ServiceSpec['Networks']) =>
    list?.map((network) => ({ ...network, Target: names.get(network.Target ?? '') ?? network.Target }))
  const { ContainerSpec: container } = spec.TaskTemplate ?? {}
  const credentials = container?.Privileges?.CredentialSpec
  return {
    ...spec,
    Networks: onNetworks(spec.Networks),
    TaskTemplate: {
      ...spec.TaskTemplate,
      Networks: onNetworks(spec.TaskTemplate?.Networks),
      ContainerSpec: container && {
        ...container,
        Secrets: container.Secrets?.map((one) => ({ ...one, SecretID: idOf('/secrets', one.SecretID) })),
        Configs: container.Configs?.map((one) => ({ ...one, ConfigID: idOf('/configs', one.ConfigID) })),
        Privileges: credentials?.Config
          ? {
              ...container.Privileges,
              CredentialSpec: { ...credentials, Config: idOf('/configs', credentials.Config) },
            }
          : container.Privileges,
      },
    },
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
