// Creates the proxy's service with the first route, keeps it in line with the cluster's settings, and removes it with the last route. Also
// marks services as back ends if a setting or an upgrade has turned their labels into routes, or if the routes of other services call them.

import { httpSettings } from '../../api/http/proxy-settings.ts'
import { specsInUse } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { followsSettings, proxyObstacle, proxyService, proxySpec } from '../http/proxy-service.ts'
import { RoutePeers } from '../http/route-peers.ts'
import { changesRoutes, routeReader } from '../http/service-routes.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { type Change, type StoreEvent, type StoreView, updateTo } from '../store/types.ts'

const SERVICES_AT_ONCE = 50

export class ProxyController implements Controller {
  readonly name = 'HTTP proxy'
  /** true while the proxy is missing, for example because another service has its ports */
  #waits = false

  start(): readonly string[] {
    return ['cluster']
  }

  affected(event: StoreEvent, view: StoreView): readonly string[] {
    const isProxy = event.old?.kind === 'service' && event.old.httpRole === 'proxy'
    const mayFree = this.#waits && (event.objectKind === 'service' || event.objectKind === 'network')
    return isProxy || mayFree || changesRoutes(event, view) ? ['cluster'] : []
  }

  reconcile(view: StoreView, _key: string, { random }: ReconcileContext): Decision {
    const settings = httpSettings(view.cluster()?.spec)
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
    else if (this.#waits && !proxyObstacle(view)) changes.push(create(random.id(), proxySpec(settings)))
    return { transactions: changes.map((change) => [change]) }
  }
}

/** Starts a rolling update, as `service update` does. */
function update(service: Service, spec: ServiceSpec): Change {
  return updateTo({
    ...service,
    spec,
    specVersion: 0,
    previousSpec: service.spec,
    previousSpecVersion: service.specVersion,
    previousRegistryAuth: service.registryAuth,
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
