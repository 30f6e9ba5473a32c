// Performs the steps of a case: requests go through the API's handlers, and faults happen to the machines.

import type { Node } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { updateNode } from '../../../src/manager/control/cluster/nodes.ts'
import { beginRebalance, planRebalance, rebalanceOptions } from '../../../src/manager/control/services/rebalance.ts'
import { updateService } from '../../../src/manager/control/services/services.ts'
import { moveVolume } from '../../../src/manager/control/volumes/volumes.ts'
import { ClusterMap } from '../../../src/manager/placement/cluster-map.ts'
import { type Action, type Case, servicesOf, wrapped } from './case.ts'
import type { CaseCluster } from './case-cluster.ts'
import { type CaseNode, LEADER } from './case-node.ts'
import { LABELS, volumeName, withProgram } from './service-spec.ts'

const NODE_CHANGES = {
  drain: { Availability: 'drain' },
  activate: { Availability: 'active' },
  unlabel: { Labels: {} },
  label: { Labels: LABELS },
} as const

/**
 * Resolves when the request is answered or the fault is over. A step without an object, such as the move of no volume, does nothing.
 * @param version the tag of the image that an update gives
 * @throws {CodedError} the API's refusal
 */
export async function perform(cluster: CaseCluster, given: Case, action: Action, version: number): Promise<void> {
  const service = wrapped(servicesOf(given), 'service' in action ? action.service : 0)
  const node = wrapped(cluster.nodes, 'node' in action ? action.node : 0)
  const isJob = service.shape.program === 'job'
  const forMs = 'seconds' in action ? action.seconds * 1_000 : 0
  switch (action.kind) {
    case 'update':
      return changeService(cluster, service.name, (spec) =>
        withProgram(spec, service, isJob ? 'job' : action.program, version),
      )
    case 'rollback':
      if (isJob) return
      return changeService(cluster, service.name, (spec) => spec, 'previous')
    case 'scale': {
      if (service.shape.replicas === 'global' || isJob) return
      const Mode = { Replicated: { Replicas: action.replicas } }
      return changeService(cluster, service.name, (spec) => ({ ...spec, Mode }))
    }
    case 'drain':
    case 'activate':
    case 'unlabel':
    case 'label':
      return changeNode(cluster, node.name, NODE_CHANGES[action.kind])
    case 'rebalance':
      return rebalance(cluster, action.withVolumes)
    case 'move': {
      const { replicas } = service.shape
      const place =
        replicas === 'global' ? wrapped(cluster.nodes, action.replica).name : `${(action.replica % replicas) + 1}`
      return moveVolume(cluster.request(), volumeName(service.name, place), node.name)
    }
    case 'crash':
    case 'docker stop': {
      const crashes = cluster.nodes.flatMap(({ engine }) =>
        engine
          .containers()
          .filter(({ taskId, state }) => state === 'running' && serviceOf(cluster, taskId) === service.name)
          .map(({ taskId }) => ({ engine, taskId })),
      )
      if (crashes.length === 0) return
      const { engine, taskId } = wrapped(crashes, action.replica)
      return action.kind === 'crash' ? engine.crash(taskId, 1) : engine.stopByHand(taskId)
    }
    case 'cut':
      return cluster.cut([node.name], forMs)
    case 'cut leader':
      return cluster.cut([LEADER.host], forMs)
    case 'split':
      return cluster.cut([LEADER.host, node.name], forMs)
    case 'power off':
      return reboot(cluster, node, forMs)
    case 'reboot leader':
      await Promise.all([cluster.rebootLeader(forMs), reboot(cluster, node, forMs)])
      return
    case 'kill swarmd':
      node.killSwarmd()
      await sleep(cluster.clock, forMs)
      return node.startSwarmd()
    case 'election':
      return cluster.elect()
  }
}

async function reboot({ clock }: CaseCluster, node: CaseNode, forMs: number): Promise<void> {
  if (!node.isOn) return
  node.powerOff()
  await sleep(clock, forMs)
  node.powerOn()
}

function serviceOf({ store }: CaseCluster, taskId: string): string | undefined {
  return store.get('task', taskId)?.serviceName
}

export async function changeService(
  cluster: CaseCluster,
  name: string,
  change: (spec: ServiceSpec) => ServiceSpec,
  rollback = '',
): Promise<void> {
  const { id, meta, spec } = cluster.store.byName('service', name)!
  const update = { service: id, version: meta.version, spec: change(spec), rollback }
  await updateService(cluster.request(), { ...update, registryAuth: '', registryAuthFrom: '' })
}

export async function changeNode(cluster: CaseCluster, id: string, change: Partial<Node['spec']>): Promise<void> {
  const { meta, spec } = cluster.store.get('node', id)!
  const observation = { leaderId: undefined, reachability: () => 'reachable' as const }
  await updateNode(cluster.request(), observation, id, meta.version, { ...spec, ...change })
}

export async function rebalance(cluster: CaseCluster, Volumes: boolean): Promise<void> {
  const { store, clock } = cluster
  const map = new ClusterMap()
  for (const _ of map.build(store)) void _
  const options = rebalanceOptions(store, { Volumes })
  const planned = [...planRebalance(store, map, options, clock.wallMs())].filter((one) => one !== undefined)
  await beginRebalance(cluster.request(), options, planned)
}
