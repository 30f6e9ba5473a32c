// A cluster of 0.9.0 with a route, on virtual time, and the commands of its upgrade.

import { serves } from '../../../src/api/convergence/slot-task.ts'
import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import type { Node, Service, Task } from '../../../src/api/objects.ts'
import { PROXY } from '../../../src/api/settings/proxy.ts'
import type { Labels, SwarmSpec } from '../../../src/api/spec.ts'
import { requireRunnableImage } from '../../../src/manager/http/kept-caddy.ts'
import { programOf, proxyService } from '../../../src/manager/http/proxy-service.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { proposeCurrent } from '../../../src/manager/store/propose-current.ts'
import { updateTo } from '../../../src/manager/store/types.ts'
import { aNetwork } from '../../support/objects.ts'
import { imageOf, replicatedSpec, SmallCluster } from './small-cluster.ts'

export const CADDY = 'caddy:2.11.3'
export const HAPROXY = 'haproxy:3.2'
const OLD = { olderLevel: OLDEST_LEVEL }

export class ProxyCluster {
  readonly cluster: SmallCluster
  /** what becomes of a task of HAProxy on a new node */
  haproxyFault: SmallCluster['faultOf'] = () => undefined

  private constructor(cluster: SmallCluster) {
    this.cluster = cluster
    cluster.faultOf = (task) => {
      if (!this.canRun(task)) return 'broken'
      return isHaproxy(task) ? this.haproxyFault(task) : undefined
    }
  }

  /** @param old the nodes that still run 0.9.0, of n1, n2 and n3 */
  static async start({ old = [] as readonly string[], labels = {} as Labels, seed = 1 } = {}): Promise<ProxyCluster> {
    const cluster = await SmallCluster.start({
      seed,
      cluster: { featureLevel: OLDEST_LEVEL, spec: { Labels: labels } },
    })
    for (const id of old) await cluster.changeNode(id, () => OLD)
    await cluster.write([{ kind: 'create', object: aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true } }) }])
    return new ProxyCluster(cluster)
  }

  get proxy(): Service {
    return proxyService(this.cluster.store)!
  }

  get label(): string | undefined {
    return this.cluster.store.cluster()?.spec.Labels?.[PROXY.image.label]
  }

  /** The images that take requests, by node. */
  get images(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.serving.map((task) => [task.nodeId, imageOf(task)]))
  }

  get serving(): readonly Task[] {
    return this.cluster.tasks(this.proxy.id).filter(serves)
  }

  canRun(task: Task): boolean {
    const isOld = this.cluster.store.get('node', task.nodeId)?.olderLevel !== undefined
    return !isOld || (!isHaproxy(task) && task.spec.ContainerSpec?.Command !== undefined)
  }

  async addRoute(): Promise<void> {
    await this.cluster.create('web', replicatedSpec(0, { Labels: { 'io.swarmctl.http': 'http://a.test' } }))
    await this.settle()
  }

  settle(): Promise<void> {
    return this.cluster.clock.advance(60_000)
  }

  raiseLevel(): Promise<void> {
    return this.#changeCluster((spec) => spec, OWN_FEATURE_LEVEL)
  }

  /** As `swarm update` does; undefined removes the label. @throws {CodedError} if the leader refuses the image */
  setLabel(label: string, value: string | undefined): Promise<void> {
    return this.#changeCluster(({ Labels: { [label]: _former, ...others } = {}, ...spec }) => {
      const wanted = { ...spec, Labels: value === undefined ? others : { ...others, [label]: value } }
      const proxy = proxyService(this.cluster.store)
      requireRunnableImage(this.cluster.store, wanted, proxy && programOf(proxy.spec))
      return wanted
    })
  }

  joinOld(id: string): Promise<unknown> {
    return this.cluster.addNode(id, OLD)
  }

  setVersion(id: string, version: 'old' | 'new'): Promise<void> {
    const change = (version === 'old' ? OLD : { olderLevel: undefined }) as Partial<Node>
    return this.cluster.changeNode(id, () => change)
  }

  async #changeCluster(change: (spec: SwarmSpec) => SwarmSpec, level?: number): Promise<void> {
    const { store, log, clock } = this.cluster
    const written = proposeCurrent({ view: store, proposer: log }, (view) => {
      const stored = view.cluster()!
      return [updateTo({ ...stored, spec: change(stored.spec), featureLevel: level ?? stored.featureLevel })]
    })
    await clock.wait(written, 1_000, 'a write')
  }
}

export function isHaproxy(task: Task): boolean {
  return imageOf(task).includes('haproxy')
}
