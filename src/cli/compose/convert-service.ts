// Converts a service of a Compose file to the same ServiceSpec that `docker stack deploy` sends. The references to
// secrets and configs have only names; stack/apply-plan.ts adds the ids.

import { SERVICE } from '../../api/settings/services.ts'
import type {
  ConfigReference,
  ContainerSpec,
  EndpointSpec,
  HealthConfig,
  NetworkAttachmentConfig,
  Privileges,
  RestartPolicy,
  SecretReference,
  ServiceMode,
  ServiceSpec,
  UpdateConfig,
} from '../../api/spec.ts'
import { STACK_IMAGE_LABEL } from '../../api/stacks/stack-plan.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { cut, ValueError } from '../../lib/go-text/strconv.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { effectiveCapabilities } from '../capabilities.ts'
import { addressLabels, publishedPorts } from './convert-addresses.ts'
import { extraLabels, tmpfsMounts } from './convert-container.ts'
import { convertMount } from './convert-mount.ts'
import { networksOf } from './convert-objects.ts'
import { nonEmpty, platformConstraints, resources } from './convert-resources.ts'
import { awaited, isAwaitedToComplete } from './dependencies.ts'
import { compact } from './fields.ts'
import type {
  ComposeModel,
  DeployModel,
  FileObjectModel,
  FileReferenceModel,
  HealthcheckModel,
  ServiceModel,
  UpdateModel,
} from './model.ts'
import { isUserDefinedNetwork, scopedName, stackLabels } from './names.ts'
import { ComposeError } from './node.ts'

/** A service's spec, and separately its references to secrets and configs, which have no ids yet. */
export interface NamedSpec {
  readonly spec: ServiceSpec
  readonly secrets: readonly SecretReference[]
  /** The last reference may be for the credential spec. In this case it has `Runtime` instead of `File`. */
  readonly configs: readonly ConfigReference[]
}

/** @throws {ComposeError} if a setting cannot be converted */
export function convertService(stack: string, name: string, service: ServiceModel, compose: ComposeModel): NamedSpec {
  try {
    return convert(stack, name, service, compose)
  } catch (error) {
    if (error instanceof ComposeError) throw new ComposeError(error.at, `service ${name}: ${error.reason}`)
    if (error instanceof ValueError) throw new ComposeError(service.at, `service ${name}: ${error.message}`)
    throw error
  }
}

function convert(stack: string, name: string, service: ServiceModel, compose: ComposeModel): NamedSpec {
  const deploy: DeployModel = service.deploy ?? {}
  const hosts = (service.extra_hosts ?? []).map((line) => {
    const at = line.indexOf(':')
    return `${line.slice(at + 1)} ${line.slice(0, at)}`
  })
  const container = compact<ContainerSpec>({
    Image: service.image,
    Labels: stackLabels(stack, service.labels),
    // An empty entrypoint disables the image's entrypoint. The engine expects [''] for this.
    Command: service.entrypoint?.length === 0 ? [''] : service.entrypoint,
    Args: nonEmpty(service.command),
    // The hostname is empty if the file uses a variable that is not set. docker ignores an empty hostname.
    Hostname: service.hostname || undefined,
    Env: nonEmpty(
      [...(service.environment ?? [])]
        .map(([key, value]) => (value === null ? key : `${key}=${value}`))
        .sort(compareText),
    ),
    Dir: service.working_dir || undefined,
    User: service.user || undefined,
    Privileges: privileges(service),
    TTY: service.tty || undefined,
    OpenStdin: service.stdin_open || undefined,
    ReadOnly: service.read_only || undefined,
    Groups: nonEmpty(service.group_add),
    Mounts: nonEmpty([
      ...(service.volumes ?? []).map((mount) => convertMount(stack, mount, compose.volumes)),
      ...tmpfsMounts(service),
    ]),
    StopSignal: service.stop_signal || undefined,
    StopGracePeriod: service.stop_grace_period,
    Healthcheck: service.healthcheck && healthcheck(service.healthcheck),
    Hosts: nonEmpty(hosts),
    DNSConfig: dns(service),
    Isolation: service.isolation || undefined,
    Init: service.init,
    Sysctls: service.sysctls?.size ? Object.fromEntries(service.sysctls) : undefined,
    ...effectiveCapabilities(service.cap_add ?? [], service.cap_drop ?? []),
    Ulimits: nonEmpty(ulimits(service)),
    OomScoreAdj: service.oom_score_adj || undefined,
  })
  const placement = deploy.placement ?? {}
  const preferences = (placement.preferences ?? []).map(({ spread = '' }) => ({ Spread: { SpreadDescriptor: spread } }))
  const spec = compact<ServiceSpec>({
    Name: scopedName(stack, name),
    Labels: {
      ...extraLabels(stack, service, awaited(compose.services, name)),
      ...addressLabels(stack, service, compose),
      ...stackLabels(stack, deploy.labels),
      [STACK_IMAGE_LABEL]: service.image ?? '',
    },
    TaskTemplate: compact({
      ContainerSpec: container,
      Resources: resources(service),
      RestartPolicy: isOneShot(name, service, compose) ? oneShotPolicy(service) : restartPolicy(service),
      Placement: compact({
        Constraints: nonEmpty([...(placement.constraints ?? []), ...platformConstraints(service)]),
        Preferences: nonEmpty(preferences),
        MaxReplicas: placement.max_replicas_per_node || undefined,
      }),
      Networks: networks(stack, name, service, compose),
      LogDriver:
        service.logging &&
        compact({
          Name: service.logging.driver || undefined,
          Options: service.logging.options && Object.fromEntries(service.logging.options),
        }),
    }),
    Mode: mode(service),
    UpdateConfig: deploy.update_config && updateConfig(deploy.update_config),
    RollbackConfig: deploy.rollback_config && updateConfig(deploy.rollback_config),
    EndpointSpec: endpoint(service),
  })
  return {
    spec,
    secrets: fileReferences(stack, 'secret', service.secrets ?? [], compose.secrets).map(({ File, name }) => ({
      File,
      SecretName: name,
    })),
    configs: [
      ...fileReferences(stack, 'config', service.configs ?? [], compose.configs).map(({ File, name }) => ({
        File,
        ConfigName: name,
      })),
      ...credentialConfig(stack, service, compose.configs),
    ],
  }
}

function privileges(service: ServiceModel): Privileges {
  const spec = service.credential_spec ?? {}
  const used = Object.entries({ Config: spec.config, File: spec.file, Registry: spec.registry }).filter(
    ([, value]) => value,
  )
  const names = used.map(([name]) => `"${name}"`)
  if (names.length === 2)
    throw new ValueError(`invalid credential spec: cannot specify both ${names[0]} and ${names[1]}`)
  if (names.length > 2) {
    throw new ValueError(
      `invalid credential spec: cannot specify both ${names.slice(0, -1).join(', ')}, and ${names.at(-1)}`,
    )
  }
  const [only] = used
  return only ? { CredentialSpec: { [only[0]]: only[1] } } : {}
}

function healthcheck(check: HealthcheckModel): HealthConfig {
  if (check.disable) {
    if (check.test?.length) throw new ValueError("test and disable can't be set at the same time")
    return { Test: ['NONE'] }
  }
  return compact<HealthConfig>({
    Test: nonEmpty(check.test),
    Interval: check.interval || undefined,
    Timeout: check.timeout || undefined,
    StartPeriod: check.start_period || undefined,
    StartInterval: check.start_interval || undefined,
    Retries: check.retries || undefined,
  })
}

function dns(service: ServiceModel): ContainerSpec['DNSConfig'] {
  const { dns: servers, dns_search: search, dns_opt: options } = service
  if (!servers && !search && !options) return undefined
  return compact({ Nameservers: nonEmpty(servers), Search: nonEmpty(search), Options: nonEmpty(options) })
}

function ulimits(service: ServiceModel) {
  return [...(service.ulimits ?? [])]
    .map(([Name, { single, soft = 0, hard = 0 }]) =>
      single
        ? { Name, Soft: single, Hard: single }
        : compact({ Name, Soft: soft || undefined, Hard: hard || undefined }),
    )
    .sort((a, b) => compareText(a.Name, b.Name))
}

/**
 * Converts deploy.restart_policy, or else `restart`. As in docker, `restart: "no"` has no effect: the cluster's default
 * policy applies.
 */
function restartPolicy(service: ServiceModel): RestartPolicy | undefined {
  const policy = service.deploy?.restart_policy
  if (policy) {
    return compact<RestartPolicy>({
      Condition: (policy.condition || undefined) as RestartPolicy['Condition'],
      Delay: policy.delay,
      MaxAttempts: policy.max_attempts,
      Window: policy.window,
    })
  }
  const restart = service.restart ?? ''
  if (restart === '' || restart === 'no') return undefined
  const { before: name, after: attempts, found } = cut(restart, ':')
  if (name === '') throw new ValueError('invalid restart policy format: no policy provided before colon')
  if (found && !/^[-+]?[0-9]+$/.test(attempts)) {
    throw new ValueError('invalid restart policy format: maximum retry count must be an integer')
  }
  if (name === 'always' || name === 'unless-stopped') return { Condition: 'any' }
  if (name === 'on-failure') return { Condition: 'on-failure', MaxAttempts: Number(attempts) }
  throw new ValueError(`unknown restart policy: ${restart}`)
}

/** Whether others wait for the completion of a service that is no job. */
function isOneShot(name: string, { deploy }: ServiceModel, { services }: ComposeModel): boolean {
  return !deploy?.mode?.endsWith('-job') && isAwaitedToComplete(services, name)
}

/** The default condition `any` would run a one-shot service again and again, so it applies only if the file asks for it. */
function oneShotPolicy(service: ServiceModel): RestartPolicy {
  return { Condition: service.restart === 'no' ? 'none' : 'on-failure', ...restartPolicy(service) }
}

function updateConfig(source: UpdateModel): UpdateConfig {
  return compact<UpdateConfig>({
    Parallelism: source.parallelism ?? 1,
    Delay: source.delay || undefined,
    FailureAction: (source.failure_action || undefined) as UpdateConfig['FailureAction'],
    Monitor: source.monitor || undefined,
    MaxFailureRatio: source.max_failure_ratio ?? 0,
    Order: (source.order || undefined) as UpdateConfig['Order'],
  })
}

function mode({ deploy = {}, scale, keyAt, at }: ServiceModel): ServiceMode {
  const { mode = '' } = deploy
  if (scale !== undefined && deploy.replicas !== undefined && scale !== deploy.replicas) {
    throw new ComposeError(
      keyAt.get('scale') ?? at,
      'scale and deploy.replicas say different things: only use one of them',
    )
  }
  const replicas = deploy.replicas ?? scale
  if (mode === 'global' || mode === 'global-job') {
    if (replicas !== undefined) {
      throw new ValueError('replicas can only be used with replicated or replicated-job mode')
    }
    return mode === 'global' ? { Global: {} } : { GlobalJob: {} }
  }
  if (mode === 'replicated-job') {
    return { ReplicatedJob: replicas === undefined ? {} : { MaxConcurrent: replicas, TotalCompletions: replicas } }
  }
  if (mode !== '' && mode !== 'replicated') throw new ValueError(`Unknown mode: ${mode}`)
  return { Replicated: replicas === undefined ? {} : { Replicas: replicas } }
}

function endpoint(service: ServiceModel): EndpointSpec {
  const ports = publishedPorts(service).toSorted((a, b) => (a.PublishedPort ?? 0) - (b.PublishedPort ?? 0))
  const mode = service.deploy?.endpoint_mode?.toLowerCase()
  return compact<EndpointSpec>({ Mode: (mode || undefined) as EndpointSpec['Mode'], Ports: nonEmpty(ports) })
}

/** The networks of a service. Its name in the Compose file is an alias on each of them. */
function networks(
  stack: string,
  name: string,
  service: ServiceModel,
  compose: ComposeModel,
): readonly NetworkAttachmentConfig[] {
  if (service.joins !== undefined && service.network_mode !== 'host') return []
  const nodeNetwork = networkMode(service)
  if (nodeNetwork !== undefined) return [{ Target: nodeNetwork }]
  if (service.deploy?.labels?.get(SERVICE.networkOf.label) && !service.networks?.size) return []
  return [...networksOf(service)]
    .map(([key, attachment]) => {
      const network = compose.networks.get(key)
      if (!network && key !== 'default') {
        throw new ComposeError(attachment?.at ?? service.at, `undefined network ${quote(key)}`)
      }
      const target = network?.name || scopedName(stack, key)
      const aliases = [...(attachment?.aliases ?? []), ...(isUserDefinedNetwork(target) ? [name] : [])]
      return compact<NetworkAttachmentConfig>({
        Target: target,
        Aliases: nonEmpty(aliases),
        DriverOpts: attachment?.driver_opts?.size ? Object.fromEntries(attachment.driver_opts) : undefined,
      })
    })
    .sort((a, b) => compareText(a.Target ?? '', b.Target ?? ''))
}

/** The value of `network_mode`: host, none or bridge. These are networks that every node has. */
function networkMode({ network_mode: mode = '', networks, keyAt, at }: ServiceModel): string | undefined {
  if (mode === '') return undefined
  const where = keyAt.get('network_mode') ?? at
  if (!['host', 'none', 'bridge'].includes(mode)) {
    const reason = /^(?:service|container):/.test(mode)
      ? 'tasks of services may run on different nodes, unless you deploy with `swarmctl up`'
      : 'name networks under `networks`'
    throw new ComposeError(where, `network_mode: ${quote(mode)} cannot be: it must be host, none or bridge; ${reason}`)
  }
  if (networks?.size) throw new ComposeError(where, 'network_mode and networks cannot be used together')
  return mode
}

const DEFAULT_FILE_MODE = 0o444

/** @throws {ComposeError} if two references have the same target file */
function fileReferences(
  stack: string,
  kind: 'secret' | 'config',
  references: readonly FileReferenceModel[],
  objects: ReadonlyMap<string, FileObjectModel>,
) {
  const targets = new Set<string>()
  return references.map((reference) => {
    const file = fileReference(stack, kind, reference, objects)
    if (targets.has(file.File.Name)) {
      throw new ComposeError(reference.at, `duplicate ${kind} target for ${file.name} not allowed`)
    }
    targets.add(file.File.Name)
    return file
  })
}

function fileReference(
  stack: string,
  kind: 'secret' | 'config',
  reference: FileReferenceModel,
  objects: ReadonlyMap<string, FileObjectModel>,
) {
  const source = reference.source ?? ''
  const object = objects.get(source)
  if (!object) throw new ComposeError(reference.at, `undefined ${kind} ${quote(source)}`)
  return {
    name: object.name || scopedName(stack, source),
    File: {
      Name: reference.target || source,
      UID: reference.uid || '0',
      GID: reference.gid || '0',
      Mode: reference.mode ?? DEFAULT_FILE_MODE,
    },
  }
}

/**
 * If a config contains the credential spec, the service must refer to this config. `Runtime` means that the config does
 * not become a file in the container.
 */
function credentialConfig(
  stack: string,
  service: ServiceModel,
  configs: ReadonlyMap<string, FileObjectModel>,
): readonly ConfigReference[] {
  const key = service.credential_spec?.config
  if (!key) return []
  const object = configs.get(key)
  if (!object) throw new ComposeError(service.at, `undefined config ${quote(key)}`)
  return [{ Runtime: {}, ConfigName: object.name || scopedName(stack, key) }]
}
