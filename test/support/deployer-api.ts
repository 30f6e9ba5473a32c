// A manager with two stacks that an admin has made through the API: `shop`, whose deployer is `ci`, and `blog`. Every id, name and value
// that only `blog` has contains "blog" or CANARY.

import { setTimeout } from 'node:timers/promises'
import type { Test } from 'tap'
import type { AuditRecord } from '../../src/api/cluster/audit.ts'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import type { StoreObject, Volume } from '../../src/api/objects.ts'
import type { ContainerSpec, Labels, ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import type { Answer } from './api-client.ts'
import { NODE_ID } from './api-cluster.ts'
import { type Client, type RbacApi, rbacApi, type UserClient } from './rbac-api.ts'

export const CANARY = 'CANARY'
export const FILE = { Name: 'file', UID: '0', GID: '0', Mode: 0o444 }

export interface DeployerApi extends RbacApi {
  readonly ci: UserClient
  /** Creates an object as the admin. @returns its id */
  make(kind: 'service' | 'network' | 'secret' | 'config', body: object): Promise<string>
  idOf(kind: 'service' | 'network' | 'secret' | 'config', name: string): string
  /** Posts a spec for the service of its name. */
  update(client: Client, spec: ServiceSpec, query?: string, headers?: Record<string, string>): Promise<Answer>
  addVolume(name: string, over?: Partial<Volume>): void
  /** everything but the audit log */
  objects(): readonly StoreObject[]
  /** Waits for a record, because a refusal is recorded after its answer. */
  recordOf(outcome: AuditRecord['Outcome']): Promise<AuditRecord>
}

/** What a test adds to a plain service. */
export interface Extra {
  readonly labels?: Labels
  readonly container?: ContainerSpec
  readonly task?: TaskSpec
  readonly service?: ServiceSpec
}

export const inStack = (stack: string, more: Labels = {}): Labels => ({ [STACK_LABEL]: stack, ...more })

export function serviceOf(stack: string, name: string, { labels, container, task, service }: Extra = {}): ServiceSpec {
  return {
    Name: `${stack}_${name}`,
    Labels: inStack(stack, labels),
    TaskTemplate: { ContainerSpec: { Image: 'app:1', Labels: inStack(stack), ...container }, ...task },
    ...service,
  }
}

export async function deployerApi(t: Pick<Test, 'teardown'>): Promise<DeployerApi> {
  const rbac = await rbacApi(t)
  const { cluster, admin } = rbac
  const { store } = cluster
  cluster.addIngress()
  const api: DeployerApi = {
    ...rbac,
    ci: await rbac.user('ci', { role: 'deployer', stacks: ['shop'] }),
    make: async (kind, body) => {
      const { status, text, json } = await admin.ask('POST', `/${kind}s/create`, { body })
      if (status !== 201) throw new Error(text)
      const { ID, Id } = json as { ID?: string; Id: string }
      return ID ?? Id
    },
    idOf: (kind, name) => store.byName(kind, name)!.id,
    update: (client, spec, query = '', headers = {}) => {
      const version = store.byName('service', spec.Name ?? '')?.meta.version
      return client.ask('POST', `/services/${spec.Name}/update?version=${version}${query}`, { body: spec, headers })
    },
    addVolume: (Name, over = {}) => {
      const given = { spec: { Name, Labels: {} }, nodeId: NODE_ID, storage: 'plain', ...over } as const
      cluster.apply([{ kind: 'create', object: newVolume(cluster.random.id(), given) }])
    },
    objects: () => [...allObjects(store)].filter(({ kind }) => kind !== 'audit'),
    recordOf: async (outcome) => {
      for (;;) {
        const records = store.list('audit').map(({ json }) => JSON.parse(json) as AuditRecord)
        const found = records.find(({ Outcome }) => Outcome === outcome)
        if (found) return found
        await setTimeout(20)
      }
    },
  }
  await addStacks(api)
  return api
}

async function addStacks(api: DeployerApi): Promise<void> {
  await api.make('network', { Name: 'front', Driver: 'overlay' })
  for (const stack of ['shop', 'blog']) {
    const [Labels, text] = [inStack(stack), stack === 'blog' ? CANARY : 'text']
    await api.make('network', { Name: `${stack}_default`, Driver: 'overlay', Labels })
    await api.make('secret', { Name: `${stack}_key`, Labels, Data: btoa(text) })
    await api.make('config', { Name: `${stack}_page`, Labels, Data: btoa(text) })
  }
  const data = {
    Type: 'volume' as const,
    Source: 'blog_data',
    Target: '/data',
    VolumeOptions: { Labels: inStack('blog') },
  }
  const services: Readonly<Record<string, Extra>> = {
    web: {
      labels: {
        'io.swarmctl.http': 'news.example.com',
        'traefik.http.middlewares.login.headers.customrequestheaders.x-key': CANARY,
      },
      container: {
        Env: [`KEY=${CANARY}`],
        Secrets: [{ File: FILE, SecretID: api.idOf('secret', 'blog_key'), SecretName: 'blog_key' }],
      },
      task: {
        Networks: [
          { Target: 'blog_default', Aliases: ['web'] },
          { Target: 'front', Aliases: ['web'] },
        ],
      },
      service: { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8081 }] } },
    },
    db: {
      container: { Mounts: [data] },
      task: { Networks: [{ Target: 'blog_default', Aliases: ['db', 'postgres'] }] },
    },
  }
  for (const [name, extra] of Object.entries(services)) await api.make('service', serviceOf('blog', name, extra))
  const slots = [{ service: 'blog_db', serviceId: api.idOf('service', 'blog_db'), slot: 1, stack: 'blog' }]
  api.addVolume('blog_data', { spec: { Name: 'blog_data', Labels: inStack('blog') }, slots })
}
