// The service that runs the HTTP proxy, and the reasons why it cannot run.

import { serves } from '../../api/convergence/slot-task.ts'
import { type HttpSettings, httpSettings } from '../../api/http/proxy-settings.ts'
import { PROXY_FOLDER } from '../../api/http/site.ts'
import type { Node, Service } from '../../api/objects.ts'
import { PROXY_SERVICE } from '../../api/routes/route.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { PortConfig, ServiceSpec } from '../../api/spec.ts'
import { storedServiceSpec } from '../../api/validation/defaults.ts'
import { withoutGrpcPrefix } from '../../api/validation/refusal.ts'
import { errorMessage } from '../../lib/errors.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { checkIngress, checkPorts } from '../addresses/port-checks.ts'
import type { StoreView } from '../store/types.ts'
import { imageOf } from '../tasks/service-settings.ts'
import { hasEndpoints } from '../tasks/serving.ts'
import { leftOutNodes, type Program, wantedProgram } from './kept-caddy.ts'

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
 * @param current the program from which the proxy comes; undefined for a new proxy
 */
export function proxySpec(
  view: StoreView,
  settings: HttpSettings,
  spec: ServiceSpec,
  current: Program | undefined,
): ServiceSpec {
  const { ContainerSpec: { Command: _command, ...container } = {}, Placement } = spec.TaskTemplate ?? {}
  const isServing = proxyNodes(view).some(({ status }) => status.state === 'ready')
  const program = wantedProgram(view, settings, current, isServing)
  const exclusions = leftOutNodes(view, settings, program).map(({ id }) => `node.id!=${id}`)
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...container, ...program },
      Placement: { ...Placement, Constraints: [...settings.constraints, ...exclusions.sort(compareText)] },
    },
  }
}

export function newProxySpec(view: StoreView): ServiceSpec {
  return proxySpec(view, httpSettings(view.cluster()?.spec), storedServiceSpec(FIRST_SPEC, PROXY_SERVICE), undefined)
}

/** The spec that the existing proxy should have now. */
export function nextProxySpec(view: StoreView, spec: ServiceSpec): ServiceSpec {
  return proxySpec(view, httpSettings(view.cluster()?.spec), spec, programOf(spec))
}

/** Whether two specs agree in what only the cluster's settings decide. */
export function hasSameSettings(a: ServiceSpec, b: ServiceSpec): boolean {
  const constraints = ({ TaskTemplate }: ServiceSpec): string =>
    (TaskTemplate?.Placement?.Constraints ?? []).toSorted().join()
  return imageOf(a) === imageOf(b) && constraints(a) === constraints(b)
}

export function programOf(spec: ServiceSpec | undefined): Program {
  const { Command } = spec?.TaskTemplate?.ContainerSpec ?? {}
  return { Image: imageOf(spec), ...(Command && { Command }) }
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
