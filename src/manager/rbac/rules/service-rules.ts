// Finds everything in a service's spec that reaches beyond its stack. A deployer's containers must keep Docker's default confinement, and
// may use only the secrets and configs of their own stack.

import { preStartSteps } from '../../../api/hooks/pre-start.ts'
import { builtPrefix, mayNameBuiltImage } from '../../../api/images/built-image.ts'
import type { Service } from '../../../api/objects.ts'
import type {
  ContainerSpec,
  Driver,
  Labels,
  Privileges,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from '../../../api/spec.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { ownerOf } from '../../tasks/pods.ts'
import { ANY, checkFields, type Fields, only } from './check-fields.ts'
import { externalViolations } from './external-rules.ts'
import { settingViolations } from './label-rules.ts'
import { mountViolations, volumeViolations } from './mount-rules.ts'
import { ATTACHMENT, isNeighbour, portViolations, sharedNetworkViolations } from './network-rules.ts'
import { routeViolations } from './route-rules.ts'
import { nameViolations, ownsName, stackIn } from './stack-names.ts'
import { isLocking, type Scope, type Violation } from './violation.ts'

/** Every container has these capabilities by default, so a deployer gains nothing by adding one after `cap_drop: ALL`. */
const DEFAULT_CAPABILITY =
  /^(CAP_)?(AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|KILL|MKNOD|NET_BIND_SERVICE|NET_RAW|SETFCAP|SETGID|SETPCAP|SETUID|SYS_CHROOT)$/i

/** Kubernetes' safe sysctls, and the usual settings of web servers. All concern only the container's own namespaces. */
const SAFE_SYSCTLS: ReadonlySet<string> = new Set([
  'kernel.shm_rmid_forced',
  'net.core.somaxconn',
  'net.ipv4.ip_local_port_range',
  'net.ipv4.ip_local_reserved_ports',
  'net.ipv4.ip_unprivileged_port_start',
  'net.ipv4.ping_group_range',
  'net.ipv4.tcp_fin_timeout',
  'net.ipv4.tcp_keepalive_intvl',
  'net.ipv4.tcp_keepalive_probes',
  'net.ipv4.tcp_keepalive_time',
  'net.ipv4.tcp_max_syn_backlog',
  'net.ipv4.tcp_syncookies',
  'net.ipv4.tcp_tw_reuse',
  'net.ipv6.conf.all.disable_ipv6',
])

/** Other ulimits, such as `rtprio` and `nice`, could give a process priority over the node's own processes. */
const SAFE_ULIMIT = /^(as|core|cpu|data|fsize|locks|memlock|msgqueue|nofile|nproc|rss|sigpending|stack)$/

/** Container labels that a deployer may not set, because swarmd, the engine and Compose trust them. */
const RESERVED_LABEL = /^(io\.swarmctl|com\.docker\.(swarm|compose))(\.|$)/i

/** Matches the image names that the engine interprets as an image id, or as the prefix of one. */
const IMAGE_ID = /^(sha256:)?[0-9a-f]+$/

const FILE = { Name: ANY, UID: ANY, GID: ANY, Mode: ANY } as const

const PRIVILEGES: Fields<Privileges> = {
  CredentialSpec: only('privileges', 'has a credential spec'),
  SELinuxContext: only('privileges', 'sets its SELinux context'),
  Seccomp: {
    Mode: only('privileges', 'replaces the seccomp profile', 'default'),
    Profile: only('privileges', 'has a seccomp profile'),
  },
  AppArmor: { Mode: only('privileges', 'disables AppArmor', 'default') },
  NoNewPrivileges: ANY,
}

const CONTAINER: Fields<ContainerSpec> = {
  Image: imageViolations,
  Labels: labelViolations,
  Command: ANY,
  Args: ANY,
  Hostname: ANY,
  Env: ANY,
  Dir: ANY,
  User: ANY,
  Groups: ANY,
  Privileges: PRIVILEGES,
  TTY: ANY,
  OpenStdin: ANY,
  ReadOnly: ANY,
  Mounts: (mounts, scope) => mounts.flatMap((mount) => mountViolations(mount, scope)),
  StopSignal: ANY,
  StopGracePeriod: ANY,
  Healthcheck: { Test: ANY, Interval: ANY, Timeout: ANY, Retries: ANY, StartPeriod: ANY, StartInterval: ANY },
  Hosts: ANY,
  DNSConfig: { Nameservers: ANY, Search: ANY, Options: ANY },
  Secrets: { File: FILE, SecretID: ofOwnStack('secret'), SecretName: ANY },
  Configs: { File: FILE, Runtime: ANY, ConfigID: ofOwnStack('config'), ConfigName: ANY },
  Isolation: only('privileges', 'chooses its isolation', 'default'),
  Init: ANY,
  Sysctls: (sysctls) =>
    Object.entries(sysctls)
      .filter(([name]) => !SAFE_SYSCTLS.has(name))
      .map(([name, detail]) => ({ rule: 'privileges', does: `sets the sysctl ${name}`, detail })),
  CapabilityAdd: (names) =>
    names
      .filter((name) => !DEFAULT_CAPABILITY.test(name))
      .map((name) => ({ rule: 'privileges', does: `adds the capability ${name}` })),
  CapabilityDrop: ANY,
  Ulimits: {
    Name: (name) => (SAFE_ULIMIT.test(name) ? [] : [{ rule: 'privileges', does: `sets the ulimit ${name}` }]),
    Soft: ANY,
    Hard: ANY,
  },
  OomScoreAdj: (score) => (score < 0 ? [{ rule: 'privileges', does: `lowers its OOM score to ${score}` }] : []),
}

/** The log drivers that only write files. The others connect from the node's own network, or write to its journal. */
const FILE_LOG_DRIVERS: readonly string[] = ['json-file', 'local', 'none']
const FILE_LOG_OPTION = /^(max-size|max-file|compress|mode|max-buffer-size|tag|(labels|env)(-regex)?)$/

const UPDATE: Fields<UpdateConfig> = {
  Parallelism: ANY,
  Delay: ANY,
  FailureAction: ANY,
  Monitor: ANY,
  MaxFailureRatio: ANY,
  Order: ANY,
}

const RESOURCES = {
  NanoCPUs: ANY,
  MemoryBytes: ANY,
  GenericResources: only('device', 'asks for generic resources of its node'),
} as const

const TASK: Fields<TaskSpec> = {
  ContainerSpec: CONTAINER,
  PluginSpec: only('privileges', 'installs a plugin'),
  NetworkAttachmentSpec: only('privileges', 'attaches a container of its node'),
  Resources: { Limits: { ...RESOURCES, Pids: ANY }, Reservations: RESOURCES, SwapBytes: ANY, MemorySwappiness: ANY },
  RestartPolicy: { Condition: ANY, Delay: ANY, MaxAttempts: ANY, Window: ANY },
  // Any constraint is allowed. Forbidding constraints would not keep a deployer's tasks off managers, where they may be placed anyway.
  Placement: {
    Constraints: ANY,
    Preferences: { Spread: { SpreadDescriptor: ANY } },
    MaxReplicas: ANY,
    Platforms: { Architecture: ANY, OS: ANY },
  },
  Networks: ATTACHMENT,
  LogDriver: logViolations,
  ForceUpdate: ANY,
  Runtime: only('privileges', 'runs no container', 'container'),
}

const SERVICE: Fields<ServiceSpec> = {
  Name: ANY,
  Labels: (labels) => settingViolations('service', labels),
  TaskTemplate: TASK,
  Mode: {
    Replicated: { Replicas: ANY },
    Global: ANY,
    ReplicatedJob: { MaxConcurrent: ANY, TotalCompletions: ANY },
    GlobalJob: ANY,
  },
  UpdateConfig: UPDATE,
  RollbackConfig: UPDATE,
  Networks: ATTACHMENT,
  EndpointSpec: {
    Mode: ANY,
    Ports: { Name: ANY, Protocol: ANY, TargetPort: ANY, PublishedPort: ANY, PublishMode: ANY },
  },
}

/** @param spec as it would be stored, with the ids of its networks */
export function serviceViolations(spec: ServiceSpec, scope: Scope): readonly Violation[] {
  return [...ownViolations(spec, scope), ...joinViolations(spec, scope)]
}

/** A joiner reaches all that the owner's network does, and what the owner serves on localhost. So it is confined only if the owner is. */
function joinViolations({ Labels }: ServiceSpec, scope: Scope): readonly Violation[] {
  const seen = new Set<Service>()
  for (
    let owner = ownerOf(scope.view, Labels);
    owner && !seen.has(owner);
    owner = ownerOf(scope.view, owner.spec.Labels)
  ) {
    seen.add(owner)
    const violation = ownViolations(owner.spec, scope).find(isLocking)
    if (violation)
      return [{ rule: 'network', does: `shares the network of ${owner.spec.Name}, which reaches beyond its stack` }]
  }
  return []
}

function ownViolations(spec: ServiceSpec, scope: Scope): readonly Violation[] {
  return [
    ...nameViolations(spec, scope),
    ...checkFields(SERVICE, spec, scope),
    ...preStartSteps(spec.Labels).flatMap(({ image }) => (image === undefined ? [] : imageViolations(image, scope))),
    ...portViolations(spec, scope),
    ...volumeViolations(spec, scope),
    ...sharedNetworkViolations(spec, scope),
    ...routeViolations(spec, scope),
    ...externalViolations(spec),
    ...dependencyViolations(spec, scope),
  ]
}

function logViolations(driver: Driver): readonly Violation[] {
  const { Name, Options = {} } = driver
  const isPlain =
    FILE_LOG_DRIVERS.includes(Name || 'none') && Object.keys(Options).every((one) => FILE_LOG_OPTION.test(one))
  return isPlain ? [] : [{ rule: 'log-driver', does: `sets up the log driver ${Name ?? ''}`, detail: Options }]
}

/** A dependency outside the stack is refused, because the messages of a waiting task reveal the state of the other service. */
function dependencyViolations({ Labels }: ServiceSpec, scope: Scope): readonly Violation[] {
  return dependenciesOf(Labels)
    .filter(({ service: name }) => {
      const service = scope.view.byName('service', name)
      return service ? !isNeighbour(service, scope) : !ownsName(scope, name)
    })
    .map(({ service }) => ({ rule: 'label', does: `depends on ${service}, which is not of its stack` }))
}

export function imageViolations(image: string, { stack }: Scope): readonly Violation[] {
  if (IMAGE_ID.test(image)) return [{ rule: 'image', does: `names its image by the id ${image}` }]
  const isForeign = mayNameBuiltImage(image) && !image.startsWith(builtPrefix(stack))
  return isForeign ? [{ rule: 'image', does: `uses the image ${image}, which was not built for its stack` }] : []
}

function labelViolations(labels: Labels, { stack }: Scope): readonly Violation[] {
  return Object.entries(labels)
    .filter(([name, value]) => (name === STACK_LABEL ? value !== stack : RESERVED_LABEL.test(name)))
    .map(([name, detail]) => ({ rule: 'label', does: `gives its containers the label ${name}`, detail }))
}

/** Allows only secrets or configs of the same stack, or those with an exception. An unknown id passes, because the API refuses it later. */
function ofOwnStack(kind: 'secret' | 'config'): (id: string, scope: Scope) => readonly Violation[] {
  return (id, { view, stack, exceptions }) => {
    const spec = view.get(kind, id)?.spec
    if (!spec || stackIn(spec) === stack || exceptions[`${kind}s`].includes(spec.Name ?? '')) return []
    const does = `uses the ${kind} ${spec.Name}, which is not of its stack`
    return [{ rule: 'foreign-secret', does, flag: `--${kind} ${spec.Name}` }]
  }
}
