// The users of a simulated cluster. They choose random requests and send them to the manager that they believe to be the leader, through
// the API's handlers.

import { hasFeature } from '../../../src/api/feature-levels.ts'
import { PUBLISH_LABEL_PREFIX, publishLabel } from '../../../src/api/networks/publish-addresses.ts'
import { staticAddresses, staticAddressLabel } from '../../../src/api/networks/static-addresses.ts'
import type { Network, Node, Service } from '../../../src/api/objects.ts'
import { forcedUpdate } from '../../../src/api/services/forced-update.ts'
import { SERVICE } from '../../../src/api/settings/services.ts'
import type { Labels, PortConfig, ServiceSpec, SwarmSpec, UpdateConfig } from '../../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { formatAddress, parseCidr } from '../../../src/lib/ip/cidr.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { requireCluster, updateCluster } from '../../../src/manager/control/cluster/cluster.ts'
import { removeNode, updateNode } from '../../../src/manager/control/cluster/nodes.ts'
import { createNetwork, removeNetwork } from '../../../src/manager/control/networks/networks.ts'
import { createSecret, removeUnused } from '../../../src/manager/control/secrets-configs.ts'
import {
  beginRebalance,
  planRebalance,
  rebalanceOptions,
  stopRebalance,
} from '../../../src/manager/control/services/rebalance.ts'
import { createService, removeService, updateService } from '../../../src/manager/control/services/services.ts'
import type { MaintenanceContext } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import { ClusterMap } from '../../../src/manager/placement/cluster-map.ts'
import { makeJoinToken } from '../../../src/manager/trust/join-token.ts'
import { noExternalCa } from '../../support/no-external-ca.ts'
import { drawHookLabels } from '../checks/cluster-hooks.ts'
import { encryptionSwitch } from '../cluster/cluster-encryption.ts'
import { imageIn, loginAt, renewedLogin } from '../cluster/cluster-logins.ts'
import type { ClusterProfile } from '../cluster/cluster-profile.ts'
import { FAILING_LATE, PROGRAMS, type Registry, SLOW_TO_SERVE } from '../cluster/cluster-programs.ts'
import { rangeMoves } from '../cluster/cluster-ranges.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const NANOS_PER_MS = 1e6

export interface OperatorContext extends MaintenanceContext {
  readonly observation: {
    readonly leaderId: string | undefined
    readonly reachability: (nodeId: string) => 'reachable' | 'unreachable' | 'unknown'
  }
}

export interface Operation {
  readonly text: string
  readonly scope:
    | { readonly kind: 'service'; readonly name: string }
    | { readonly kind: 'node' }
    | { readonly kind: 'other' }
  /** the new spec, if the operation changes only the image */
  readonly image?: ServiceSpec
  readonly perform: (context: OperatorContext) => Promise<unknown>
}

export function clusterUpdate(text: string, change: (spec: SwarmSpec) => SwarmSpec): Operation {
  const perform = async (context: OperatorContext) => {
    const cluster = requireCluster(context.view)
    const rotate = { workerToken: false, managerToken: false, unlockKey: false }
    const newToken = (digest: string) => makeJoinToken(digest, context.random)
    await updateCluster(context, cluster.meta.version, change(cluster.spec), rotate, newToken, noExternalCa)
  }
  return { text, scope: { kind: 'other' }, perform }
}

export function nodeUpdate({ id, description }: Node, change: Partial<Node['spec']>): Operation {
  const perform = async (context: OperatorContext) => {
    const current = context.view.get('node', id)
    if (!current) throw new CodedError('NOT_FOUND', 'the node was removed')
    await updateNode(context, context.observation, id, current.meta.version, { ...current.spec, ...change })
  }
  return { text: `node update ${description.Hostname} ${JSON.stringify(change)}`, scope: { kind: 'node' }, perform }
}

export function rebalancing(what: string, request: Parameters<typeof rebalanceOptions>[1]): Operation {
  const perform = async (context: OperatorContext) => {
    const { view } = context
    const map = new ClusterMap()
    for (const _ of map.build(view)) void _
    const options = rebalanceOptions(view, request)
    const planned = [...planRebalance(view, map, options, context.clock.wallMs())].filter((one) => one !== undefined)
    await beginRebalance(context, options, planned)
  }
  return { text: `rebalance ${what}`, scope: { kind: 'other' }, perform }
}

const ROOT_ROTATION = clusterUpdate('rotate the root', ({ CAConfig, ...spec }) => ({
  ...spec,
  CAConfig: { ...CAConfig, ForceRotate: (CAConfig?.ForceRotate ?? 0) + 1 },
}))

/** As `docker stack rm`, which does not wait between a service and its networks. */
async function removeAsStack(context: OperatorContext, { id, spec }: Service): Promise<void> {
  await removeService(context, id)
  for (const { Target = '' } of spec.TaskTemplate?.Networks ?? []) {
    await removeNetwork(context, Target).catch((error: unknown) => {
      if (!(error instanceof CodedError)) throw error
      const [, taskId = ''] = /in use by task (\S+)/.exec(error.message) ?? []
      if (context.view.get('task', taskId)?.serviceId !== id) return
      throw new ClusterViolation('a removed service holds no network', error.message)
    })
  }
}

interface Named {
  readonly id: string
  readonly spec: { readonly Name?: string }
}

export class Operator {
  readonly #random: SeededRandom
  readonly #profile: ClusterProfile
  readonly #registry: Registry
  /** images that each service has had, the latest last */
  readonly #images = new Map<string, string[]>()
  #made = 0

  constructor(random: SeededRandom, profile: ClusterProfile, registry: Registry) {
    this.#random = random
    this.#profile = profile
    this.#registry = registry
  }

  /** @param calm excludes operations that disturb running tasks */
  draw(context: OperatorContext, calm: boolean): Operation {
    const { view } = context
    // The operator of data has the services with volumes.
    const services = view.list('service').filter(({ spec }) => !spec.TaskTemplate?.ContainerSpec?.Mounts)
    const share = this.#random.float()
    if (share < 0.03) return ROOT_ROTATION
    if (share < 0.06) {
      const [label, value] = share < 0.045 ? this.#pick(rangeMoves(view))! : encryptionSwitch(view)
      return clusterUpdate(`set ${label} to ${value}`, (spec) => ({
        ...spec,
        Labels: { ...spec.Labels, [label]: value },
      }))
    }
    if (!calm && this.#random.float() < this.#profile.nodeOperationShare) return this.#nodeOperation(context)
    if (services.length === 0 || (services.length < this.#profile.maxServices && this.#random.float() < 0.3))
      return this.#create(context)
    const service = this.#pick(services)!
    return this.#random.float() < 0.1 ? this.#rebalance(service, calm) : this.#change(service, context)
  }

  /** The checker of availability reads the effect on replicas from the store. */
  #rebalance(service: Service, calm: boolean): Operation {
    const name = service.spec.Name ?? ''
    const scope = { kind: 'other' } as const
    const kind = this.#random.float()
    if (kind < 0.1) {
      const perform = (context: OperatorContext) => stopRebalance(context, service.id)
      return { text: `stop the rebalancing of ${name}`, scope, perform }
    }
    const AtOnce = this.#random.float() < 0.5 ? 1 + this.#random.below(4) : undefined
    const request = { ...(kind < 0.7 ? { Services: [service.id] } : {}), ...(AtOnce ? { AtOnce } : {}), Volumes: !calm }
    return rebalancing(kind < 0.7 ? name : 'everything', request)
  }

  #create({ view }: OperatorContext): Operation {
    const name = `s${++this.#made}`
    if (this.#random.float() < 0.1) {
      const content =
        this.#made % 2 === 0
          ? { Data: Buffer.from(`secret of ${name}`).toString('base64') }
          : { Driver: { Name: 'vault' } }
      return {
        text: `create secret ${name}`,
        scope: { kind: 'other' },
        perform: (context) => createSecret(context, { Name: name, ...content }),
      }
    }
    if (this.#random.float() < 0.15) {
      const kind = this.#random.float()
      const driver = kind < 0.7 ? 'overlay' : 'macvlan'
      const spec = { Name: name, DriverConfiguration: { Name: driver }, Scope: 'swarm', EnableIPv6: kind < 0.3 }
      return {
        text: `create ${driver} network ${name}`,
        scope: { kind: 'other' },
        perform: (context) => createNetwork(context, spec),
      }
    }
    const networks = view.list('network').filter((network) => !network.spec.Ingress)
    const others = view.list('service').flatMap(({ spec: { Name } }) => Name ?? [])
    const spec = this.#spec(name, view.list('secret'), networks, this.#dependsOn(others))
    return {
      text: `create ${name} ${describe(spec)}`,
      scope: { kind: 'service', name },
      perform: (context) => createService(context, spec, ''),
    }
  }

  /** Dependencies on existing services, or on one that may be created later; empty: none. */
  #dependsOn(others: readonly string[]): string {
    const random = this.#random
    if (random.float() > 0.25) return ''
    const one = () => {
      const name = random.float() < 0.8 ? this.#pick(others) : undefined
      const condition = this.#pick(['started', 'healthy', 'healthy', 'completed'] as const)!
      const awaited = name ?? `s${this.#made + 1 + random.below(4)}`
      return `${awaited}:${condition === 'completed' && mayEndForGood(awaited) ? 'started' : condition}`
    }
    return random.float() < 0.3 ? `${one()},${one()}` : one()
  }

  #spec(Name: string, secrets: readonly Named[], networks: readonly Network[], dependsOn: string): ServiceSpec {
    const random = this.#random
    const global = random.float() < 0.2
    const secret = random.float() < 0.3 ? this.#pick(secrets) : undefined
    const attached = networks.filter(() => random.float() < 0.3)
    const port = random.float()
    const published = 30_000 + this.#made
    const Ports =
      port < 0.15
        ? [{ TargetPort: 80, PublishedPort: published, PublishMode: 'ingress' as const, Protocol: 'tcp' as const }]
        : port < 0.25
          ? [{ TargetPort: 80, PublishedPort: published, PublishMode: 'host' as const, Protocol: 'tcp' as const }]
          : port < 0.35
            ? [{ TargetPort: 80, PublishMode: 'ingress' as const, Protocol: 'tcp' as const }]
            : undefined
    const addresses = { ...this.#ownAddress(attached[0]), ...this.#publishedAt(Ports) }
    const drain = random.float()
    const restart = random.float()
    return {
      Name,
      Labels: {
        ...addresses,
        ...(this.#profile.hasHooks && drawHookLabels(random)),
        ...(dependsOn !== '' && { [DEPENDS_ON_LABEL]: dependsOn }),
        ...(drain < 0.3 && { [SERVICE.drain.label]: drain < 0.1 ? '0s' : '5s' }),
        ...(restart < 0.3 && { [SERVICE.restartMaxDelay.label]: restart < 0.1 ? '0s' : '30s' }),
      },
      TaskTemplate: {
        ContainerSpec: {
          Image: this.#image(),
          ...(random.float() < (this.#profile.hasCauses ? 0.9 : 0.4) && { Healthcheck: { Test: ['CMD', 'true'] } }),
          ...(secret && {
            Secrets: [
              {
                SecretID: secret.id,
                SecretName: secret.spec.Name ?? '',
                File: { Name: 's', UID: '0', GID: '0', Mode: 0o444 },
              },
            ],
          }),
        },
        RestartPolicy: {
          Condition: this.#pick(mayEndForGood(Name) ? (['any', 'on-failure', 'none'] as const) : (['any'] as const))!,
          Delay: (300 + Math.floor(random.float() * 4_000)) * NANOS_PER_MS,
        },
        ...(attached.length > 0 && { Networks: attached.map(({ id }) => ({ Target: id })) }),
        ...(random.float() < 0.2 && { Resources: { Reservations: { NanoCPUs: 1e8 } } }),
        Placement: {
          ...(random.float() < 0.3 && {
            Constraints: [random.float() < 0.6 ? 'node.role==worker' : 'node.labels.zone!=b'],
          }),
          ...(random.float() < 0.15 && !global && { MaxReplicas: 1 + random.below(3) }),
        },
      },
      Mode: global ? { Global: {} } : { Replicated: { Replicas: random.below(this.#profile.maxReplicas + 1) } },
      UpdateConfig: this.#updateConfig(true),
      RollbackConfig: this.#updateConfig(false),
      ...(Ports && { EndpointSpec: { Ports } }),
    }
  }

  /** One of few addresses, so that two services may request the same. */
  #ownAddress(network: Network | undefined): Labels {
    const cidr = parseCidr(network?.allocated?.subnets[0]?.subnet ?? '')
    if (!network || !cidr || this.#random.float() > 0.7) return {}
    const value = cidr.base + BigInt(200 + this.#random.below(3))
    return { [staticAddressLabel(network.spec.Name ?? '')]: formatAddress({ family: cidr.family, value }) }
  }

  #publishedAt(ports: readonly PortConfig[] | undefined): Labels {
    const { PublishedPort: published = 0, Protocol: protocol = 'tcp' } = ports?.[0] ?? {}
    if (published === 0 || this.#random.float() > 0.4) return {}
    return { [publishLabel({ protocol, published })]: '127.0.0.1' }
  }

  #updateConfig(update: boolean): UpdateConfig {
    const random = this.#random
    return {
      Parallelism: random.below(4),
      Delay: random.float() < 0.5 ? 0 : Math.floor(random.float() * 3_000) * NANOS_PER_MS,
      FailureAction: this.#pick(
        update ? (['pause', 'continue', 'rollback'] as const) : (['pause', 'continue'] as const),
      )!,
      Monitor: (500 + Math.floor(random.float() * 5_000)) * NANOS_PER_MS,
      MaxFailureRatio: random.float() < 0.7 ? 0 : random.float() * 0.5,
      Order: random.float() < 0.5 ? 'start-first' : 'stop-first',
    }
  }

  #image(): string {
    const random = this.#random
    const bad = random.float() < this.#profile.badImageRate
    const { hasClient, hasCauses } = this.#profile
    const sound = this.#pick(['good', 'good', 'good', 'slow', 'stubborn', ...(hasClient ? SLOW_TO_SERVE : [])])!
    const failing = hasCauses ? ['sick', 'crashy'] : [...PROGRAMS, ...(hasClient ? FAILING_LATE : [])]
    return imageIn(bad ? this.#pick(failing)! : sound, ++this.#made)
  }

  /** A new image, the current one again, or an earlier one. */
  #nextImage({ id, spec }: Service): string {
    const given = this.#images.get(id) ?? [spec.TaskTemplate?.ContainerSpec?.Image ?? '']
    const kind = this.#random.float()
    const image = (kind < 0.25 ? given.at(-1) : kind < 0.45 ? this.#pick(given) : undefined) ?? this.#image()
    this.#images.set(id, [...given, image])
    return image
  }

  /** The spec with other aliases, without its second network, and with other numbers for its ports in ingress mode. */
  #reachedOtherwise(spec: ServiceSpec): ServiceSpec {
    const Networks = spec.TaskTemplate?.Networks?.slice(0, 1).map((one) => ({ ...one, Aliases: [`v${this.#made}`] }))
    const Ports = spec.EndpointSpec?.Ports?.map((port) =>
      port.PublishMode === 'host' ? port : { ...port, PublishedPort: 20_000 + this.#made },
    )
    return {
      ...spec,
      Labels: Object.fromEntries(
        Object.entries(spec.Labels ?? {}).filter(([label]) => !label.startsWith(PUBLISH_LABEL_PREFIX)),
      ),
      TaskTemplate: { ...spec.TaskTemplate, ...(Networks && { Networks }) },
      ...(Ports && { EndpointSpec: { ...spec.EndpointSpec, Ports } }),
    }
  }

  #change(service: Service, { view }: OperatorContext): Operation {
    const { spec } = service
    const name = spec.Name ?? ''
    const scope = { kind: 'service', name } as const
    const kind = this.#random.float()
    const update = (next: ServiceSpec, rollback = '', login = loginAt) => {
      return (context: OperatorContext) => {
        const version = context.view.get('service', service.id)?.meta.version ?? 0
        return updateService(context, {
          service: service.id,
          version,
          spec: next,
          registryAuth: login(next, version),
          registryAuthFrom: '',
          rollback,
          stopGraceMs: hasFeature(context.view.cluster(), 'stopTimes') ? STOP_TIMES_MS[version % 8] : undefined,
        })
      }
    }
    if (kind < 0.4) {
      const Image = this.#nextImage(service)
      const TaskTemplate = { ...spec.TaskTemplate, ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, Image } }
      const next = kind < 0.2 ? this.#reachedOtherwise({ ...spec, TaskTemplate }) : { ...spec, TaskTemplate }
      const isPushed = this.#random.float() < 0.7
      const perform = (context: OperatorContext) => {
        if (isPushed) this.#registry.pushed.add(Image)
        return update(next)(context)
      }
      return { text: `${isPushed ? 'push and ' : ''}update ${name} ${describe(next)}`, scope, image: next, perform }
    }
    if (kind < 0.45) return { text: `renew the login of ${name}`, scope, perform: update(spec, '', renewedLogin) }
    if (kind < 0.6 && spec.Mode?.Replicated) {
      const Replicas = this.#random.below(this.#profile.maxReplicas + 1)
      const next = { ...spec, Mode: { Replicated: { Replicas } } }
      return { text: `scale ${name} to ${Replicas}`, scope, perform: update(next) }
    }
    if (kind < 0.7) {
      const ForceUpdate = forcedUpdate(spec.TaskTemplate, kind < 0.67 ? 'restart' : 'recreate')
      const next = { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate } }
      return { text: `force ${name}`, scope, image: next, perform: update(next) }
    }
    if (kind < 0.8 && service.previousSpec)
      return { text: `roll back ${name}`, scope, perform: update(spec, 'previous') }
    if (kind < 0.84 && spec.TaskTemplate?.Networks) {
      return { text: `remove ${name} and its networks`, scope, perform: (context) => removeAsStack(context, service) }
    }
    if (kind < 0.88) {
      return { text: `remove ${name}`, scope, perform: (context) => removeService(context, service.id) }
    }
    const secret = spec.TaskTemplate?.ContainerSpec?.Secrets?.[0]?.SecretID
    if (kind < 0.9 && secret)
      return {
        text: `remove secret of ${name}`,
        scope: { kind: 'other' },
        perform: (context) => removeUnused(context, 'secret', secret),
      }
    const network = spec.TaskTemplate?.Networks?.[0]?.Target
    if (kind < 0.92 && network)
      return {
        text: `remove network of ${name}`,
        scope: { kind: 'other' },
        perform: (context) => removeNetwork(context, network),
      }
    if (kind < 0.95) {
      const { [DEPENDS_ON_LABEL]: _before, ...labels } = spec.Labels ?? {}
      const dependsOn = this.#dependsOn(view.list('service').flatMap(({ spec: { Name } }) => Name ?? []))
      const next = { ...spec, Labels: { ...labels, ...(dependsOn !== '' && { [DEPENDS_ON_LABEL]: dependsOn }) } }
      return { text: `${name} depends on ${dependsOn || 'nothing'}`, scope, perform: update(next) }
    }
    const attached = network === undefined ? undefined : view.get('network', network)
    if (kind < 0.98 && attached) {
      const next = { ...spec, Labels: { ...spec.Labels, ...this.#ownAddress(attached) } }
      return { text: `address of ${name} ${describe(next)}`, scope, perform: update(next) }
    }
    const next = { ...spec, UpdateConfig: this.#updateConfig(true), RollbackConfig: this.#updateConfig(false) }
    return { text: `configure updates of ${name}`, scope, perform: update(next) }
  }

  #nodeOperation({ view }: OperatorContext): Operation {
    const node = this.#pick(view.list('node').filter((one) => one.description.Hostname !== undefined))!
    const name = node.description.Hostname ?? node.id
    const scope = { kind: 'node' } as const
    const kind = this.#random.float()
    if (kind < 0.2) return nodeUpdate(node, { Availability: 'drain' })
    if (kind < 0.3) return nodeUpdate(node, { Availability: 'pause' })
    if (kind < 0.55) return nodeUpdate(node, { Availability: 'active' })
    if (kind < 0.65) {
      const zone = this.#random.float() < 0.5 ? 'a' : 'b'
      return nodeUpdate(node, { Labels: { zone } })
    }
    if (kind < 0.75) return nodeUpdate(node, { Role: 'manager' })
    if (kind < 0.9) return nodeUpdate(node, { Role: 'worker' })
    const force = this.#random.float() < 0.5
    return {
      text: `remove node ${name}${force ? ' by force' : ''}`,
      scope,
      perform: (context) => removeNode(context, node.id, force),
    }
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(items.length)]
  }
}

/** The `-t` of an update, by the service's version. Most have none. */
const STOP_TIMES_MS = [1_000, 12_000]

function describe({ Labels, TaskTemplate, Mode, UpdateConfig }: ServiceSpec): string {
  const health = TaskTemplate?.ContainerSpec?.Healthcheck ? ' with a health check' : ''
  const { Order, Parallelism, FailureAction } = UpdateConfig ?? {}
  const size = Mode?.Global ? 'global' : `×${Mode?.Replicated?.Replicas}`
  const after = Labels?.[DEPENDS_ON_LABEL] ? ` after ${Labels[DEPENDS_ON_LABEL]}` : ''
  const own = staticAddresses(Labels).map(({ network, addresses }) => ` at ${addresses.join()} of ${network}`)
  return `${TaskTemplate?.ContainerSpec?.Image}${health} ${size} (${Order}, ${Parallelism}, ${FailureAction})${after}${own.join('')}`
}

/**
 * Nobody waits for the completion of these services. That would make them migrations, which the cluster never stops, and most of their
 * programs never end. The pipelines have real migrations.
 */
function mayEndForGood(name: string): boolean {
  return Number(name.slice(1)) % 2 === 0
}
