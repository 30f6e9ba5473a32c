// Checks the data planes of a simulated cluster. When nothing is pending, each node's kernel has exactly the records that the store
// implies, and no connection goes to a stopped task. A service's task gets its stop signal only when no node sends it new connections, or
// after a minute.

import { isDeepStrictEqual } from 'node:util'
import { type DataPlaneKey, type DataPlaneRecord, dataPlaneKey } from '../../../src/api/networks/data-plane.ts'
import { withPortsOn } from '../../../src/api/networks/ports-on-node.ts'
import type { Node } from '../../../src/api/objects.ts'
import { isTerminal } from '../../../src/api/spec.ts'
import { deriveRecord, networksOfService, peerOf } from '../../../src/manager/dispatcher/data-plane-records.ts'
import { WITHDRAWAL_MAX_MS } from '../../../src/manager/dispatcher/withdrawals.ts'
import type { Store } from '../../../src/manager/store/store.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import { concessions } from '../../../src/manager/tasks/contests.ts'
import { hasEndpoints, isDraining } from '../../../src/manager/tasks/serving.ts'
import type { DesiredState } from '../../../src/overlay/records/desired-state.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { SimMachine } from './cluster-machine.ts'

/** How long managers wait for a node that does not answer; their clocks may be a little fast. */
const WITHDRAWAL_MS = 0.97 * WITHDRAWAL_MAX_MS

/** Stands in for SMALL_UP_TO, so that simulated clusters are small or large, and some change between the two. */
export const SIMULATED_SMALL_UP_TO = 5

function textOf(key: DataPlaneKey): string {
  return `${key.kind} ${key.id}`
}

export function recordsOf({ peers, networks, endpoints, services }: DesiredState): readonly DataPlaneRecord[] {
  return [
    ...[...peers.values()].map((peer): DataPlaneRecord => ({ kind: 'peer', peer })),
    ...[...networks.values()].map((network): DataPlaneRecord => ({ kind: 'overlay-network', network })),
    ...[...endpoints.values()].map((endpoint): DataPlaneRecord => ({ kind: 'end-point', endpoint })),
    ...[...services.values()].map((service): DataPlaneRecord => ({ kind: 'overlay-service', service })),
  ]
}

/** @param asSeenBy other nodes learn of a task's network only with its address there, which may come a moment later */
function networksOf(store: Store, nodeId: string, asSeenBy = nodeId): readonly string[] {
  const all = store.tasksOfNode(nodeId).flatMap((task) => (hasEndpoints(task) ? task.attachments : []))
  return all.filter(({ addresses }) => asSeenBy === nodeId || addresses.length > 0).map(({ networkId }) => networkId)
}

/** The nodes that the node may exchange packets with, or that decide its MTU. The relation is symmetric. */
function expectedPeers(store: Store, nodeId: string): readonly DataPlaneRecord[] {
  const nodes = store.list('node')
  const isSparse = nodes.length > SIMULATED_SMALL_UP_TO
  const mtuOf = (node: Node): number => node.dataPath?.mtu || Infinity
  const [narrowest] = nodes
    .filter((node) => mtuOf(node) < Infinity)
    .sort((a, b) => mtuOf(a) - mtuOf(b) || a.number - b.number)
  const talksToAll = (node: Node): boolean =>
    node.role === 'manager' ||
    node.manager !== undefined ||
    node === narrowest ||
    networksOf(store, node.id, nodeId).includes(store.ingressNetwork()?.id ?? '')
  const own = networksOf(store, nodeId).filter((id) => deriveRecord(store, { kind: 'overlay-network', id }))
  const needsAll = !isSparse || nodes.some((node) => node.id === nodeId && talksToAll(node))
  const isNeeded = (node: Node): boolean =>
    needsAll ||
    node.id === nodeId ||
    talksToAll(node) ||
    networksOf(store, node.id, nodeId).some((id) => own.includes(id))
  return nodes.filter(isNeeded).flatMap((node): readonly DataPlaneRecord[] => {
    const peer = peerOf(store, node)
    return peer ? [{ kind: 'peer', peer: isSparse ? { ...peer, sparse: true } : peer }] : []
  })
}

/** Derived from the whole store, without the dispatcher's bookkeeping. */
export function expectedRecords(store: Store, nodeId: string): readonly DataPlaneRecord[] {
  const ingress = store.ingressNetwork()
  const networks = new Set([...(ingress ? [ingress.id] : []), ...networksOf(store, nodeId)])
  const keys: DataPlaneKey[] = []
  for (const id of networks) keys.push({ kind: 'overlay-network', id })
  for (const service of store.list('service')) {
    for (const networkId of new Set([...networksOfService(service), ingress?.id ?? '']))
      if (networks.has(networkId)) keys.push({ kind: 'overlay-service', id: `${service.id}/${networkId}` })
  }
  for (const task of store.list('task')) {
    for (const { networkId } of task.attachments)
      if (networks.has(networkId)) keys.push({ kind: 'end-point', id: `${task.id}/${networkId}` })
  }
  const facts = { concessions: concessions(store, store.list('service')) }
  return [...expectedPeers(store, nodeId), ...keys.flatMap((key) => deriveRecord(store, key, facts) ?? [])]
}

/** @returns texts for people; empty if everything is right */
export function dataPlaneComplaints(store: Store, machines: readonly SimMachine[]): readonly string[] {
  const running = new Set(
    machines.flatMap(({ engine }) =>
      engine.containers().flatMap(({ taskId, state }) => (state === 'running' ? [taskId] : [])),
    ),
  )
  return machines.flatMap(({ host, files, dataPlane }): readonly string[] => {
    if (!files) return []
    const found = new Map(recordsOf(dataPlane.state).map((record) => [textOf(dataPlaneKey(record)), record]))
    const wrong: string[] = []
    const self = { nodeId: files.nodeId, awaitsEncryption: !!store.get('node', files.nodeId)?.awaitsEncryptionSince }
    for (const record of expectedRecords(store, files.nodeId)) {
      const text = textOf(dataPlaneKey(record))
      const own = record.kind === 'overlay-service' ? { ...record, service: withPortsOn(self, record.service) } : record
      if (!isDeepStrictEqual(found.get(text), own)) wrong.push(`${text} is ${found.has(text) ? 'old' : 'missing'}`)
      found.delete(text)
    }
    wrong.push(...[...found.keys()].map((text) => `${text} is left`))
    for (const { taskId, serviceId, serving } of dataPlane.state.endpoints.values())
      if (serving && serviceId !== '' && !running.has(taskId)) wrong.push(`${taskId} is served and does not run`)
    return wrong.map((what) => `data plane of ${host}: ${what}`)
  })
}

/** At no moment does a kernel have an end point without knowing the way to its node. @throws {ClusterViolation} */
function requirePeers({ host, dataPlane }: SimMachine): void {
  const { peers, endpoints } = dataPlane.state
  const numbers = new Set([...peers.values()].map(({ number }) => number))
  for (const { taskId, nodeNumber } of endpoints.values())
    if (!numbers.has(nodeNumber))
      throw new ClusterViolation(
        'an end point comes with its peer',
        `${host} has ${taskId}, but not node ${nodeNumber}`,
      )
}

/** @throws {ClusterViolation} */
function requireOneServiceForEachPort({ host, dataPlane }: SimMachine): void {
  const ports = [...dataPlane.state.services.values()]
    .flatMap(({ ports, portsAt = [], sharedPorts = [] }) => [...ports, ...portsAt, ...sharedPorts])
    .map(({ published, protocol }) => `${published}/${protocol}`)
  const twice = ports.find((port, at) => ports.indexOf(port) !== at)
  if (twice) throw new ClusterViolation('a port leads to one service', `${host} has ${twice} twice`)
}

/** Watches committed entries, and stop signals while no fault is active. */
export class DataPlaneWatch {
  /** when the first manager knew that a task has to stop */
  readonly #sinceMs = new Map<string, number>()

  /** @throws {ClusterViolation} */
  observe({ id, new: next }: StoreEvent, machines: readonly SimMachine[], nowMs: number): void {
    if (next?.kind === 'task' && next.attachments.length > 0) for (const machine of machines) requirePeers(machine)
    if (next?.kind === 'service') for (const machine of machines) requireOneServiceForEachPort(machine)
    const isOver = next?.kind === 'task' && isTerminal(next.status.state) && next.status.state !== 'orphaned'
    if (isOver && next.attachments.length > 0) {
      const running = machines.find(
        ({ engine, files }) =>
          files?.nodeId === next.nodeId &&
          engine.containers().some(({ taskId, state }) => taskId === id && state === 'running'),
      )
      if (running)
        throw new ClusterViolation(
          'an address is free when nobody has it',
          `${id} is over, and runs on ${running.host}`,
        )
    }
    if (next?.kind !== 'task' || !isDraining(next)) this.#sinceMs.delete(id)
    else if (!this.#sinceMs.has(id)) this.#sinceMs.set(id, nowMs)
  }

  /** @throws {ClusterViolation} */
  stopSignal(taskId: string, store: Store, machines: readonly SimMachine[], nowMs: number): void {
    const task = store.get('task', taskId)
    if (!task || !isDraining(task) || task.status.error !== '' || !store.get('service', task.serviceId)) return
    if (nowMs - (this.#sinceMs.get(taskId) ?? nowMs) >= WITHDRAWAL_MS) return
    for (const { host, dataPlane } of machines) {
      const endpoints = [...dataPlane.state.endpoints.values()].filter((one) => one.taskId === taskId)
      if (endpoints.some(({ serving }) => serving))
        throw new ClusterViolation(
          'nothing stops that is served',
          `${taskId} is told to stop, and ${host} still sends it connections`,
        )
    }
  }
}
