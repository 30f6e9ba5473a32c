// Creates the proxy's service with the first route, keeps it in line with the cluster's settings, and removes it with the last route. Also
// marks services as back ends if a setting or an upgrade has turned their labels into routes, or if the routes of other services call them.
// If the update to another image fails, it rolls the proxy and the cluster's label back to the previous image.

import { httpSettings } from '../../api/http/proxy-settings.ts'
import { specsInUse } from '../../api/object-facts.ts'
import type { Cluster, Service } from '../../api/objects.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { followsSettings, newProxySpec, proxyObstacle, proxyService, proxySpec } from '../http/proxy-service.ts'
import { RoutePeers } from '../http/route-peers.ts'
import { changesRoutes, routeReader } from '../http/service-routes.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { type Change, type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { imageOf } from '../tasks/service-settings.ts'

const SERVICES_AT_ONCE = 50

export class ProxyController implements Controller {
  readonly name = 'HTTP proxy'
  /** true while the proxy is missing, for example because another service has its ports */
  #waits = false
  /** Whether an update has paused under this leader. One that was paused before an upgrade stays so, since an upgrade replaces no proxy. */
  #sawPause = false

  start(): readonly string[] {
    return ['cluster']
  }

  affected(event: StoreEvent, view: StoreView): readonly string[] {
    const isProxy = event.old?.kind === 'service' && event.old.httpRole === 'proxy'
    if (isProxy && !isPaused(event.old) && isPaused(event.new)) this.#sawPause = true
    const mayFree = this.#waits && (event.objectKind === 'service' || event.objectKind === 'network')
    return isProxy || mayFree || changesRoutes(event, view) ? ['cluster'] : []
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
    if (proxy && !isWanted) changes.push({ kind: 'remove', objectKind: 'service', id: proxy.id })
    else if (proxy && !followsSettings(proxy.spec, settings))
      changes.push(update(proxy, proxySpec(settings, proxy.spec)))
    else if (this.#waits && !proxyObstacle(view)) changes.push(create(random.id(), newProxySpec(cluster)))
    else if (proxy && cluster && this.#sawPause && isChangingImage(proxy) && hasFailedToRun(view, proxy))
      return { transactions: [rollBack(cluster, proxy), ...changes.map((change) => [change])] }
    return { transactions: changes.map((change) => [change]) }
  }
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
function rollBack(cluster: Cluster, proxy: Service): readonly Change[] {
  const image = imageOf(proxy.previousSpec)
  const spec = { ...cluster.spec, Labels: { ...cluster.spec.Labels, [PROXY.image.label]: image } }
  const Message = `update to ${imageOf(proxy.spec)} rolled back: ${proxy.updateStatus?.Message}`
  return [
    updateTo({ ...cluster, spec }),
    updateTo({
      ...proxy,
      // By default a rollback stops each task before it starts the next, which would close the node's ports.
      spec: { ...proxySpec(httpSettings(spec), proxy.spec), RollbackConfig: { ...proxy.spec.UpdateConfig } },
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
