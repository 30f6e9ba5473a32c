// Creates the proxy's service with the first route, keeps it in line with the cluster's settings, and removes it with the last route. Also
// marks services as back ends if a setting or an upgrade has turned their labels into routes, or if the routes of other services call them.
// If the update to another image fails, it rolls the proxy and the cluster's label back to the previous image. So a failed change
// to the default image is not tried again until the user removes that label.

import { isDeepStrictEqual } from 'node:util'
import { serves } from '../../api/convergence/slot-task.ts'
import { httpSettings } from '../../api/http/proxy-settings.ts'
import { specsInUse } from '../../api/object-facts.ts'
import type { Cluster, Node, Service } from '../../api/objects.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { isOldNode, isUnsupportedCaddy, suitsOldNodes } from '../http/kept-caddy.ts'
import {
  hasSameSettings,
  newProxySpec,
  nextProxySpec,
  programOf,
  proxyObstacle,
  proxyService,
  proxySpec,
} from '../http/proxy-service.ts'
import { RoutePeers } from '../http/route-peers.ts'
import { changesRoutes, routeReader } from '../http/service-routes.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { type Change, objectsOf, type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { imageOf } from '../tasks/service-settings.ts'

const SERVICES_AT_ONCE = 50

export class ProxyController implements Controller {
  readonly name = 'HTTP proxy'
  /** true while the proxy is missing, for example because another service has its ports */
  #waits = false
  /** Whether an update has paused under this leader. One that 0.9.0 has left paused stays so, since an upgrade restarts no task. */
  #sawPause = false

  start(): readonly string[] {
    return ['cluster']
  }

  affected(event: StoreEvent, view: StoreView): readonly string[] {
    const isProxy = event.old?.kind === 'service' && event.old.httpRole === 'proxy'
    if (isProxy && !isPaused(event.old) && isPaused(event.new)) this.#sawPause = true
    const mayFree = this.#waits && (event.objectKind === 'service' || event.objectKind === 'network')
    return isProxy || mayFree || changesRoutes(event, view) || mayChangeProgram(event) ? ['cluster'] : []
  }

  reconcile(view: StoreView, _key: string, { random }: ReconcileContext): Decision {
    const cluster = view.cluster()
    const settings = httpSettings(cluster?.spec)
    const read = routeReader(view)
    const routed = view
      .list('service')
      .filter(
        (service) => service.httpRole !== 'proxy' && specsInUse(service).some((spec) => read(spec).routes.length > 0),
      )
    const asked = [...new RoutePeers(view).asked(read)].flatMap((id) => view.get('service', id) ?? [])
    const late = [...new Set([...routed, ...asked])].filter(({ httpRole }) => !httpRole).slice(0, SERVICES_AT_ONCE)
    const changes = late.map((service) => update({ ...service, httpRole: 'backend' }, service.spec))
    const proxy = proxyService(view)
    const isWanted = settings.isOn && routed.length > 0
    this.#waits = isWanted && !proxy
    const next = proxy && nextProxySpec(view, proxy.spec)
    if (proxy && !isWanted) changes.push({ kind: 'remove', objectKind: 'service', id: proxy.id })
    else if (proxy && next && !hasSameSettings(proxy.spec, next)) changes.push(update(proxy, next))
    else if (this.#waits && !proxyObstacle(view)) changes.push(create(random.id(), newProxySpec(view)))
    else if (proxy && cluster && this.#needsRollback(view, proxy))
      return { transactions: [rollBack(view, cluster, proxy), ...changes.map((change) => [change])] }
    return { transactions: changes.map((change) => [change]) }
  }

  /** There is no way back to an image that nodes cannot drive, so that update stays paused. */
  #needsRollback(view: StoreView, proxy: Service): boolean {
    const isOwnPause = this.#sawPause || !suitsOldNodes(programOf(proxy.spec))
    const hasWayBack = isChangingImage(proxy) && !isUnsupportedCaddy(imageOf(proxy.previousSpec))
    return isOwnPause && hasWayBack && hasFailedToRun(view, proxy)
  }
}

/** Whether the event may change what http/kept-caddy.ts decides. */
function mayChangeProgram(event: StoreEvent): boolean {
  const tasks = objectsOf(event, 'task')
  if (tasks.next?.httpRole === 'proxy') return serves(tasks.next) && !(tasks.old && serves(tasks.old))
  const { old, next } = objectsOf(event, 'node')
  return !isDeepStrictEqual(old && traitsOf(old), next && traitsOf(next))
}

function traitsOf(node: Node): readonly unknown[] {
  const { role, spec, status, description } = node
  return [isOldNode(node), role, spec, status, description.Hostname, description.Engine?.Labels]
}

function isPaused(object: StoreEvent['new']): boolean {
  return object?.kind === 'service' && object.updateStatus?.State === 'paused'
}

/** An image that a node could not pull is not rolled back: the old proxy serves on, and the user may still send a login. */
function hasFailedToRun(view: StoreView, proxy: Service): boolean {
  const failed = proxy.updateProgress?.failedTaskIds ?? []
  return isPaused(proxy) && failed.some((id) => view.get('task', id)?.status.state === 'failed')
}

/** Whether the proxy is in an unfinished update to another image. */
function isChangingImage({ httpRole, spec, previousSpec, updateStatus }: Service): boolean {
  const isUnfinished = updateStatus?.State === 'updating' || updateStatus?.State === 'paused'
  return httpRole === 'proxy' && isUnfinished && previousSpec !== undefined && imageOf(previousSpec) !== imageOf(spec)
}

/** The orchestrator cannot do this rollback: the label must change in the same transaction, or this controller would update again. */
function rollBack(view: StoreView, cluster: Cluster, proxy: Service): readonly Change[] {
  const image = imageOf(proxy.previousSpec)
  const { [PROXY.image.label]: named, ...others } = cluster.spec.Labels ?? {}
  const needsLabel = image !== PROXY.image.byDefault || named !== imageOf(proxy.spec)
  const spec = { ...cluster.spec, Labels: needsLabel ? { ...others, [PROXY.image.label]: image } : others }
  // The user may have tried the image again with `--force`, which must not restart the proxies that never had it.
  const TaskTemplate = { ...proxy.spec.TaskTemplate, ForceUpdate: proxy.previousSpec?.TaskTemplate?.ForceUpdate ?? 0 }
  const restored = proxySpec(view, httpSettings(spec), { ...proxy.spec, TaskTemplate }, programOf(proxy.previousSpec))
  const Message = `update to ${imageOf(proxy.spec)} rolled back: ${proxy.updateStatus?.Message}`
  return [
    updateTo({ ...cluster, spec }),
    updateTo({
      ...proxy,
      // By default a rollback stops each task before it starts the next, which would close the node's ports.
      spec: { ...restored, RollbackConfig: { ...proxy.spec.UpdateConfig } },
      specVersion: 0,
      previousSpec: undefined,
      previousSpecVersion: undefined,
      updateStatus: { ...proxy.updateStatus, State: 'rollback_started', Message },
      updateProgress: undefined,
    }),
  ]
}

/** Starts a rolling update, as `service update` does. An image becomes the rollback target only if all proxies have run it. */
function update(service: Service, spec: ServiceSpec): Change {
  return updateTo({
    ...service,
    spec,
    specVersion: 0,
    ...(!isChangingImage(service) && {
      previousSpec: service.spec,
      previousSpecVersion: service.specVersion,
      previousRegistryAuth: service.registryAuth,
    }),
    updateStatus: undefined,
    updateProgress: undefined,
  })
}

function create(id: string, spec: ServiceSpec): Change {
  const object: Service = {
    kind: 'service',
    id,
    meta: { version: 0, createdAt: '', updatedAt: '' },
    spec,
    specVersion: 0,
    previousSpec: undefined,
    previousSpecVersion: undefined,
    endpoint: undefined,
    updateStatus: undefined,
    jobStatus: undefined,
    updateProgress: undefined,
    registryAuth: '',
    previousRegistryAuth: '',
    httpRole: 'proxy',
  }
  return { kind: 'create', object }
}
