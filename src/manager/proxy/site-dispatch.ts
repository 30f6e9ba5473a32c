// Sends the sites, with their private keys, to the nodes that run the HTTP proxy and to no others: all sites first, then only changes.

import { isDeepStrictEqual } from 'node:util'
import { DEFAULT_PROXY_SETTINGS, proxySettings } from '../../api/http/proxy-settings.ts'
import type { Site, SitesMessage } from '../../api/http/site.ts'
import type { OverlayEndpoint } from '../../api/networks/data-plane.ts'
import type { Task } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { Timer } from '../../lib/time/clock.ts'
import type { Session } from '../dispatcher/session.ts'
import type { SiteFeed, SiteFeedOptions } from '../dispatcher/site-feed.ts'
import { clusterDirectory } from '../http/acme-settings.ts'
import { ownRoutePorts } from '../http/live-routes.ts'
import { proxyService } from '../http/proxy-service.ts'
import { routeTable } from '../http/route-table.ts'
import { changesRoutes } from '../http/service-routes.ts'
import { siteOf } from '../http/sites.ts'
import { ACCOUNT_ID, thumbprintOf } from '../http/web-certificates.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { getsTraffic, hasEndpoints } from '../tasks/serving.ts'

/** Changes are collected for this long and then sent together, because finding the changed sites means deriving all of them. */
const GATHER_MS = 20
const SITES_PER_MESSAGE = 100

export class SiteDispatch implements SiteFeed {
  readonly #options: SiteFeedOptions
  /** the sessions for which `begins` was called */
  readonly #served = new WeakSet<Session>()
  /** the sessions that have received all of `#sites`, and now need only changes */
  #current = new WeakSet<Session>()
  readonly #sites = new Map<string, { readonly site: Site; readonly json: string }>()
  #thumbprint = ''
  #settings = DEFAULT_PROXY_SETTINGS
  #timer: Timer | undefined

  constructor(options: SiteFeedOptions) {
    this.#options = options
  }

  begins(session: Session): void {
    this.#served.add(session)
    this.#flushSoon()
  }

  observe(events: readonly StoreEvent[]): void {
    const { view } = this.#options
    if (events.some((event) => changesTasks(event) || changesRoutes(event, view) || changesServingHost(event, view)))
      this.#flushSoon()
  }

  routePortsOf(task: Task): OverlayEndpoint['routePorts'] {
    return ownRoutePorts(this.#options.view, task)
  }

  clear(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#sites.clear()
    this.#current = new WeakSet()
  }

  #flushSoon(): void {
    if (!proxyService(this.#options.view)) this.clear()
    else this.#timer ??= this.#options.clock.setTimer(GATHER_MS, () => this.#flush())
  }

  #flush(): void {
    this.#timer = undefined
    const { view, sessions } = this.#options
    const tasks = view.tasksOfService(proxyService(view)?.id ?? '')
    const nodes = new Set(tasks.filter(hasEndpoints).map(({ nodeId }) => nodeId))
    const change = this.#refresh()
    const settings = proxySettings(view.cluster()?.spec)
    // If the proxy settings have changed, every proxy needs a message, even if no site has changed.
    if (!isDeepStrictEqual(settings, this.#settings)) this.#current = new WeakSet()
    this.#settings = settings
    for (const session of sessions.values()) {
      if (!nodes.has(session.nodeId) || !this.#served.has(session)) this.#current.delete(session)
      else if (!this.#current.has(session)) {
        this.#current.add(session)
        this.#send(session, { set: [...this.#sites.values()].map(({ site }) => site), removed: [] }, true)
      } else if (change) this.#send(session, change, false)
    }
  }

  /** Derives `#sites` again, and returns the changed and the removed sites; undefined if there are none. */
  #refresh(): Pick<SitesMessage, 'set' | 'removed'> | undefined {
    const { view } = this.#options
    const table = routeTable(view)
    const removed = [...this.#sites.keys()].filter((host) => !table.has(host))
    for (const host of removed) this.#sites.delete(host)
    const set: Site[] = []
    for (const [host, routes] of table) {
      const site = siteOf(view, host, routes)
      const json = JSON.stringify(site)
      if (!site || json === this.#sites.get(host)?.json) continue
      this.#sites.set(host, { site, json })
      set.push(site)
    }
    const before = this.#thumbprint
    const usesAcme = clusterDirectory(view.cluster()?.spec) ?? [...table.values()].some(({ acme }) => acme)
    const account = usesAcme && view.get('certificate', ACCOUNT_ID)
    this.#thumbprint = account ? thumbprintOf(account) : ''
    return set.length + removed.length > 0 || before !== this.#thumbprint ? { set, removed } : undefined
  }

  #send(session: Session, { set, removed }: Pick<SitesMessage, 'set' | 'removed'>, complete: boolean): void {
    for (let at = 0; at === 0 || at < set.length; at += SITES_PER_MESSAGE) {
      session.send({
        kind: 'sites',
        complete: complete && at === 0,
        more: at + SITES_PER_MESSAGE < set.length,
        set: set.slice(at, at + SITES_PER_MESSAGE),
        removed: at === 0 ? removed : [],
        thumbprint: this.#thumbprint,
        settings: this.#settings,
      })
    }
  }
}

/**
 * Whether a proxy's task has come or gone, or a back end's task has begun or ceased to serve. That can change which nodes need the sites,
 * which version of a route applies, and whether a canary gets requests.
 */
function changesTasks({ old, new: next }: StoreEvent): boolean {
  const [before, after] = [old, next].map((task) => {
    if (task?.kind !== 'task' || !task.httpRole) return false
    return task.httpRole === 'proxy' ? hasEndpoints(task) : getsTraffic(task)
  })
  return before !== after
}

/** Whether a task of an external service has begun or ended. The task may be older than the service's routes, and so have no role. */
function changesServingHost({ old, new: next }: StoreEvent, view: StoreView): boolean {
  const [before, after] = [old, next].map((task) => task?.kind === 'task' && hasEndpoints(task))
  const task = next ?? old
  if (before === after || task?.kind !== 'task') return false
  return externalHost(view.get('service', task.serviceId)?.spec) !== undefined
}
