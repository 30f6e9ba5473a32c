// The sites that a leader derives from the labels of services, by the production code and without a cluster.

import type { Site } from '../../src/api/http/site.ts'
import type { Certificate, Config, Secret } from '../../src/api/objects.ts'
import type { Labels } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { routeReader } from '../../src/manager/http/service-routes.ts'
import { siteOf } from '../../src/manager/http/sites.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { decodeEntry, encodeEntry, encodeTransaction } from '../../src/manager/store/entry.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Change } from '../../src/manager/store/types.ts'
import { aCluster, aService, aTask, statusOf } from './objects.ts'
import { TASK_PORT } from './recording-tasks.ts'

/** The labels of each service, by its name, which is also its id. */
export type Services = Readonly<Record<string, Labels>>

export interface Surroundings {
  /** labels of the cluster; Traefik's labels are on by default */
  readonly cluster?: Labels
  readonly objects?: readonly (Secret | Config)[]
}

export interface LabelSites {
  readonly store: Store
  readonly sites: readonly Site[]
  /** what `why` would say about the labels */
  readonly problems: readonly string[]
}

const context = { nowMs: Date.now(), random: new SeededRandom(1) }
const certificates = new Map<string, Certificate>()
export const WEB_ROOT: Certificate = newWebRoot('test', context)

/** Each service has a running task that exposes TASK_PORT. A host keeps its certificate from call to call. */
export function labelSites(services: Services, { cluster, objects = [] }: Surroundings = {}): LabelSites {
  const store = new Store()
  let index = 0
  const create = (object: Extract<Change, { kind: 'create' }>['object']): void => {
    const bytes = encodeTransaction([{ kind: 'create', object }])
    const { wallMs, transactions } = decodeEntry(encodeEntry(context.nowMs + index, undefined, [bytes]))
    const [result] = store.apply(++index, wallMs, transactions)
    if (result?.kind !== 'applied') throw new Error(result?.message)
  }
  const Labels = { 'io.swarmctl.http.traefik-labels': 'on', ...cluster }
  create(aCluster({ spec: { Name: 'default', Labels } }))
  for (const object of objects) create(object)
  for (const [name, labels] of Object.entries(services)) {
    create(aService(name, { spec: { ...aService(name).spec, Labels: labels }, httpRole: 'backend' }))
    create(
      aTask(`${name}.1`, name, { httpRole: 'backend', status: statusOf('running', { exposedPorts: [TASK_PORT] }) }),
    )
  }
  const table = [...routeTable(store)]
  for (const [host] of table.filter(([, { certificate }]) => certificate !== 'none')) {
    certificates.set(host, certificates.get(host) ?? newHostCertificate(WEB_ROOT, host, context))
    create(certificates.get(host)!)
  }
  const read = routeReader(store)
  return {
    store,
    sites: table.flatMap(([host, routes]) => siteOf(store, host, routes) ?? []),
    problems: [
      ...store.list('service').flatMap(({ spec }) => read(spec).problems),
      ...table.flatMap(([, { entries }]) => entries.flatMap(({ problems }) => problems)),
    ],
  }
}
