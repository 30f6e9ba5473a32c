// Gives each host with HTTPS a certificate that the cluster signs, and renews it. With ACME, this certificate is used until AcmeOrders
// replaces it. A certificate from ACME is kept until it expires, even if its route is removed, because ACME servers limit new orders.

import { namedDirectory } from '../http/order-plan.ts'
import { routeTable } from '../http/route-table.ts'
import { changesRoutes } from '../http/service-routes.ts'
import {
  ACCOUNT_ID,
  HOST_PREFIX,
  isNotValidYet,
  newHostCertificate,
  newKey,
  newWebRoot,
  ROOT_ID,
} from '../http/web-certificates.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import type { Change, StoreEvent, StoreView } from '../store/types.ts'

/** The most certificates that one pass changes, because creating one blocks the leader for a few milliseconds. */
const CHANGES_AT_ONCE = 20
/** Wake up at least this often, because timers do not notice when the wall clock is set. */
const CLOCK_CHECK_MS = 30_000

export class CertificateController implements Controller {
  readonly name = 'web certificates'
  readonly #clockCheckMs: number

  constructor(clockCheckMs = CLOCK_CHECK_MS) {
    this.#clockCheckMs = clockCheckMs
  }

  start(): readonly string[] {
    return ['cluster']
  }

  affected(event: StoreEvent, view: StoreView): readonly string[] {
    return changesRoutes(event, view) ? ['cluster'] : []
  }

  reconcile(view: StoreView, _key: string, context: ReconcileContext): Decision {
    const cluster = view.cluster()
    const root = view.get('certificate', ROOT_ID)
    const hosts = new Map(
      [...routeTable(view)].filter(([, { certificate }]) => certificate === 'acme' || certificate === 'cluster'),
    )
    if (!cluster || (!root && hosts.size === 0)) return NOTHING
    if (!root) {
      const objects = [newWebRoot(cluster.id, context), newKey(ACCOUNT_ID)]
      return { transactions: [objects.map((object) => ({ kind: 'create', object }))] }
    }
    const changes: Change[] = []
    let requeueAtMs = context.nowMs + this.#clockCheckMs
    const isDue = (atMs: number): boolean => {
      if (atMs > context.nowMs) requeueAtMs = Math.min(requeueAtMs, atMs)
      return atMs <= context.nowMs && changes.length < CHANGES_AT_ONCE
    }
    for (const [host, routes] of hosts) {
      const old = view.get('certificate', `${HOST_PREFIX}${host}`)
      const renewMs = old && !isNotValidYet(old, context.nowMs) ? old.renewMs : 0
      if ((old?.issuer && namedDirectory(cluster.spec, routes)) || !isDue(renewMs)) continue
      const object = { ...old, ...newHostCertificate(root, host, context) }
      changes.push(old ? { kind: 'update', object, expectedVersion: old.meta.version } : { kind: 'create', object })
    }
    for (const { id, issuer, expiresMs, failure, meta } of view.list('certificate')) {
      if (!id.startsWith(HOST_PREFIX) || hosts.has(id.slice(HOST_PREFIX.length))) continue
      if (isDue(issuer ? expiresMs : (failure?.retryMs ?? 0)))
        changes.push({ kind: 'remove', objectKind: 'certificate', id, expectedVersion: meta.version })
    }
    return { transactions: changes.length > 0 ? [changes] : [], requeueAtMs }
  }
}
