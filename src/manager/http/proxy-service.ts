// The service that runs Caddy, and the reasons why it cannot run.

import { serves } from '../../api/convergence/slot-task.ts'
import { type HttpSettings, httpSettings } from '../../api/http/proxy-settings.ts'
import { PROXY_FOLDER, PROXY_START_FILE } from '../../api/http/site.ts'
import type { Cluster, Node, Service } from '../../api/objects.ts'
import { PROXY_SERVICE } from '../../api/routes/route.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { PortConfig, ServiceSpec } from '../../api/spec.ts'
import { storedServiceSpec } from '../../api/validation/defaults.ts'
import { withoutGrpcPrefix } from '../../api/validation/refusal.ts'
import { errorMessage } from '../../lib/errors.ts'
import { checkIngress, checkPorts } from '../addresses/port-checks.ts'
import type { StoreView } from '../store/types.ts'
import { hasEndpoints } from '../tasks/serving.ts'

const FORMER_DEFAULT_IMAGES: readonly string[] = ['caddy:2.11', 'caddy:2.11.2']

const port = (Protocol: 'tcp' | 'udp', number: number): PortConfig => ({
  Protocol,
  TargetPort: number,
  PublishedPort: number,
  PublishMode: 'ingress',
})

const FIRST_SPEC: ServiceSpec = {
  Labels: { [SERVICE.preferLocal.label]: 'true' },
  Mode: { Global: {} },
  TaskTemplate: {
    ContainerSpec: {
      Command: ['caddy', 'run', '--config', `${PROXY_FOLDER}/${PROXY_START_FILE}`],
      CapabilityDrop: ['ALL'],
      CapabilityAdd: ['CAP_NET_BIND_SERVICE'],
      StopGracePeriod: 30e9,
      // The source is a placeholder that workers replace. It is stored in the specs of existing proxies.
      Mounts: [{ Type: 'bind', Source: '/run/swarmd/proxy-needs-feature-level-5', Target: PROXY_FOLDER }],
    },
  },
  UpdateConfig: { Parallelism: 1, Order: 'start-first', FailureAction: 'pause', Monitor: 2e9 },
  EndpointSpec: { Mode: 'vip', Ports: [port('tcp', 80), port('tcp', 443), port('udp', 443)] },
}

/**
 * The spec of the proxy's service. The cluster's settings decide its image and constraints. A user's other changes to `spec`, such as
 * limits and logging, are kept.
 */
export function proxySpec({ image, constraints }: HttpSettings, spec: ServiceSpec): ServiceSpec {
  const { ContainerSpec, Placement } = spec.TaskTemplate ?? {}
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...ContainerSpec, Image: wantedImage(image, ContainerSpec?.Image) },
      Placement: { ...Placement, Constraints: constraints },
    },
  }
}

export function newProxySpec(cluster: Cluster | undefined): ServiceSpec {
  return proxySpec(httpSettings(cluster?.spec), storedServiceSpec(FIRST_SPEC, PROXY_SERVICE))
}

export function followsSettings({ TaskTemplate }: ServiceSpec, { image, constraints }: HttpSettings): boolean {
  const sorted = (list: readonly string[] = []): string => list.toSorted().join()
  const current = TaskTemplate?.ContainerSpec?.Image
  return current === wantedImage(image, current) && sorted(TaskTemplate?.Placement?.Constraints) === sorted(constraints)
}

/**
 * The proxy's image: the one that the settings name, or else the default. A proxy that runs a former default image keeps it after an
 * upgrade, because its nodes may be unable to pull another image.
 */
function wantedImage(named: string | undefined, current: string | undefined): string {
  return named ?? FORMER_DEFAULT_IMAGES.find((former) => former === current) ?? PROXY.image.byDefault
}

export function proxyService(view: StoreView): Service | undefined {
  const service = view.byName('service', PROXY_SERVICE)
  return service?.httpRole === 'proxy' ? service : undefined
}

/** The nodes whose proxy takes requests. */
export function proxyNodes(view: StoreView): readonly Node[] {
  const tasks = view.tasksOfService(proxyService(view)?.id ?? '').filter(serves)
  return tasks.flatMap(({ nodeId }) => view.get('node', nodeId) ?? []).filter(({ status }) => status.state !== 'down')
}

/** The nodes that are down and had a proxy. Such a proxy may outlive `swarmd` and keep serving its last routes. */
export function lostProxyNodes(view: StoreView): readonly Node[] {
  const tasks = view.tasksOfService(proxyService(view)?.id ?? '').filter(hasEndpoints)
  const ids = new Set(tasks.map(({ nodeId }) => nodeId))
  return view
    .list('node')
    .filter(({ id, status, description }) => status.state === 'down' && (ids.has(id) || description.Proxy))
}

/** Why the cluster cannot have its proxy, as text for users; undefined if it can. */
export function proxyObstacle(view: StoreView): string | undefined {
  if (!httpSettings(view.cluster()?.spec).isOn) return 'no proxy runs: the cluster has the label io.swarmctl.http=off'
  if (proxyService(view)) return undefined
  if (view.byName('service', PROXY_SERVICE)) return `no proxy runs: another service has the name ${PROXY_SERVICE}`
  try {
    checkPorts(view, FIRST_SPEC)
    checkIngress(view, FIRST_SPEC)
    return undefined
  } catch (error) {
    return `no proxy runs: ${withoutGrpcPrefix(errorMessage(error))}`
  }
}
