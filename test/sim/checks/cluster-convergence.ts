// Lists what is still wrong in a cluster after all faults have ended and users have stopped. The list must become empty within a time
// limit: that is convergence.

import { isAttachment } from '../../../src/api/object-facts.ts'
import type { Node, Service, Task } from '../../../src/api/objects.ts'
import { compareTaskStates } from '../../../src/api/spec.ts'
import { addressHolder, hasRequested, requestedAddresses } from '../../../src/manager/addresses/static-addresses.ts'
import type { Manager } from '../../../src/manager/manager.ts'
import { nodeSuitsService } from '../../../src/manager/tasks/constraint.ts'
import { staleAddresses } from '../cluster/cluster-addresses.ts'
import { issueCertificate } from '../cluster/cluster-certificate.ts'
import { leftBehind } from '../cluster/cluster-checkers.ts'
import { dataPlaneComplaints } from '../cluster/cluster-data-plane.ts'
import { mayWait } from '../cluster/cluster-dependencies.ts'
import { encryptionComplaints } from '../cluster/cluster-encryption.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { isSound } from '../cluster/cluster-programs.ts'
import { rangeComplaints } from '../cluster/cluster-ranges.ts'
import { volumeComplaints, waitsForVolume } from '../cluster/cluster-volumes.ts'

/** @returns texts for people; empty if everything is right */
export function complaints(machines: readonly SimMachine[], seenOrphans: Set<string>): readonly string[] {
  const managers = machines.flatMap((machine) => (machine.manager ? [machine.manager] : []))
  const leaders = managers.filter((manager) => manager.isLeader)
  const leader = leaders[0]
  if (!leader || leaders.length > 1) return [`${leaders.length} leaders`]
  return [
    ...ofManagers(leader, managers),
    ...ofNodes(leader, machines),
    ...machines.flatMap((machine) => staleAddresses(leader.store, machine, machines)),
    ...ofTrust(leader, machines),
    ...leader.store.list('service').flatMap((service) => ofService(service, leader)),
    ...ofTasks(leader),
    ...volumeComplaints(leader.store),
    ...ofContainers(leader, machines, seenOrphans),
    ...dataPlaneComplaints(leader.store, machines),
    ...rangeComplaints(leader.store, machines),
    ...encryptionComplaints(leader.store),
  ]
}

function ofManagers(leader: Manager, managers: readonly Manager[]): readonly string[] {
  const { conf } = leader.raft.status()
  const nodes = realNodes(leader.store)
  const wanted = nodes.filter((node) => node.spec.Role === 'manager')
  return [
    ...wanted.flatMap((node) =>
      node.manager && conf.voters.includes(node.manager.raftId) ? [] : [`manager ${node.id} is no voter`],
    ),
    ...conf.members.flatMap(({ id }) =>
      wanted.some((node) => node.manager?.raftId === id) ? [] : [`member ${id} is no manager’s`],
    ),
    ...(conf.outgoing.length > 0 ? ['a membership change is under way'] : []),
    ...managers.flatMap((manager) => {
      const applied = manager.status()?.applied ?? 0
      const behind = applied !== leader.status()?.applied || manager.store.stateHash() !== leader.store.stateHash()
      return behind ? [`manager ${manager.nodeId} is at ${applied}`] : []
    }),
    ...(managers.length === wanted.length ? [] : [`${managers.length} managers run, ${wanted.length} are wanted`]),
  ]
}

/** Excludes nodes with nothing but a record: their machines never learned that their join was granted. */
function realNodes(store: Manager['store']): readonly Node[] {
  return store.list('node').filter((node) => node.description.Hostname !== undefined)
}

function ofNodes(leader: Manager, machines: readonly SimMachine[]): readonly string[] {
  const nodes = realNodes(leader.store)
  return [
    ...nodes.flatMap((node) => [
      ...(node.status.state === 'ready'
        ? []
        : [`node ${node.description.Hostname ?? node.id} is ${node.status.state}`]),
      ...(node.role === (node.spec.Role ?? 'worker') ? [] : [`node ${node.id} is still ${node.role}`]),
    ]),
    ...machines.flatMap(({ host, files }) =>
      !files || nodes.some((node) => node.id === files.nodeId && node.role === files.role)
        ? []
        : [`${host} is ${files.role} ${files.nodeId}`],
    ),
  ]
}

/** A rotation ends when every node has renewed. A record without a machine blocks it until somebody removes the record. */
function ofTrust({ store }: Manager, machines: readonly SimMachine[]): readonly string[] {
  const cluster = store.cluster()
  if (!cluster) return ['there is no cluster']
  const { issuerPem, rootsPem } = issueCertificate(cluster)
  const isHeldUp = realNodes(store).length < store.list('node').length
  return [
    ...(cluster.rootCa.rotation && !isHeldUp ? ['the root is still being rotated'] : []),
    ...machines.flatMap(({ host, files }) =>
      !files || (files.certificate.issuerPem === issuerPem && files.certificate.rootsPem.join() === rootsPem.join())
        ? []
        : [`${host} has a certificate of another root, or trusts others, than is wanted`],
    ),
  ]
}

function runs(task: Task): boolean {
  return task.desiredState === 'running' && task.status.state === 'running'
}

function ofService(service: Service, { store }: Manager): readonly string[] {
  const { spec } = service
  const live = store
    .tasksOfService(service.id)
    .filter(
      (task) =>
        compareTaskStates(task.desiredState, 'running') <= 0 && compareTaskStates(task.status.state, 'running') <= 0,
    )
  const found: string[] = []
  const lacks = (spec.TaskTemplate?.Networks ?? []).some(
    ({ Target = '' }) => !hasRequested(service, store.get('network', Target)),
  )
  if (lacks && !service.problem) found.push(`service ${spec.Name} has not the address that it asks for`)
  const behind = leftBehind(service, store)
  if (behind) found.push(behind)
  if (service.rebalance?.state === 'running') found.push(`service ${spec.Name} is still being rebalanced`)
  const placement = spec.TaskTemplate?.Placement
  const meets = (node: Node) => nodeSuitsService(node, spec)
  const open = realNodes(store).filter((node) => (node.spec.Availability ?? 'active') === 'active' && meets(node))
  const wanted = spec.Mode?.Replicated?.Replicas
  // The policy does not restart tasks that a fault has ended.
  const rests = spec.TaskTemplate?.RestartPolicy?.Condition === 'none'
  const waits = waitsForAddress(service, store)
  const lasts = !rests && !waits && !mayWait(store, service) && !waitsForVolume(store, service)
  const sound = isSound(spec.TaskTemplate) && live.every((task) => isSound(task.spec))
  const hostPort = (spec.EndpointSpec?.Ports ?? []).some((port) => port.PublishMode === 'host')
  const perNode = Math.min(placement?.MaxReplicas || Infinity, hostPort ? 1 : Infinity)
  // A known limitation: the new task of start-first may need the old one's place, or there may be no place at all.
  const startFirst = [spec.UpdateConfig, spec.RollbackConfig].some((config) => config?.Order === 'start-first')
  const trapped = (perNode < Infinity || open.length === 0 || waitsForVolume(store, service)) && startFirst
  const isKnown = waits
    ? service.problem?.code === 'ADDRESS_CONFLICT'
    : trapped && service.problem?.code === 'START_FIRST_BLOCKED'
  if (service.problem && !isKnown) {
    found.push(`service ${spec.Name}: ${service.problem.message}`)
  }
  if (wanted === undefined) {
    for (const node of realNodes(store)) {
      const there = live.filter((task) => task.nodeId === node.id)
      const least = sound && lasts && open.includes(node) ? 1 : 0
      const most = node.spec.Availability === 'drain' || !meets(node) ? 0 : 1
      if (there.filter(runs).length < least || (sound && there.length > most * (trapped ? 2 : 1)))
        found.push(`service ${spec.Name} has ${there.length} tasks on ${node.description.Hostname}`)
    }
  } else {
    const least = open.length === 0 ? 0 : Math.min(wanted, perNode * open.length)
    const running = live.filter(runs).length
    if (sound && lasts && running < least) found.push(`${running} of ${least} replicas of ${spec.Name} run`)
    if (sound && live.length > wanted * (trapped ? 2 : 1))
      found.push(`${live.length} tasks of ${spec.Name}, ${wanted} replicas are wanted`)
    if (sound && running >= wanted && !trapped && isUnderWay(service))
      found.push(`${spec.Name}: ${service.updateStatus?.State}`)
  }
  return found
}

/** Whether another service has the requested address. Otherwise, the service must have it. */
function waitsForAddress(service: Service, store: Manager['store']): boolean {
  return (service.spec.TaskTemplate?.Networks ?? []).some(({ Target = '' }) => {
    const network = store.get('network', Target)
    if (!network || hasRequested(service, network)) return false
    return addressHolder(store, network, requestedAddresses(service.spec.Labels, network), service.id) !== undefined
  })
}

function isUnderWay(service: Service): boolean {
  return ['updating', 'rollback_started'].includes(service.updateStatus?.State ?? '')
}

function ofTasks({ store }: Manager): readonly string[] {
  return store.list('task').flatMap((task) => {
    const text = `task ${task.id} of ${task.serviceName}`
    if (!store.get('service', task.serviceId) && !isAttachment(task)) return [`${text}, whose service is gone`]
    const ended = compareTaskStates(task.status.state, 'running') > 0
    const isWaitingJob = task.desiredState === 'complete' && task.status.state === 'pending'
    if (!ended && !isWaitingJob && compareTaskStates(task.desiredState, 'running') > 0)
      return [`${text} has not stopped`]
    if (task.nodeId !== '' && !ended && !store.get('node', task.nodeId)) return [`${text}, whose node is gone`]
    return []
  })
}

function ofContainers(leader: Manager, machines: readonly SimMachine[], seenOrphans: Set<string>): readonly string[] {
  const orphans = new Set<string>()
  const found: string[] = []
  const running = new Set<string>()
  for (const { host, engine, files } of machines) {
    for (const { taskId, state } of engine.containers()) {
      const task = leader.store.get('task', taskId)
      if (state === 'running') running.add(taskId)
      const wrong = !task || task.nodeId !== files?.nodeId
      const late = task && state === 'running' && compareTaskStates(task.status.state, 'running') > 0
      if (!wrong && !late) continue
      orphans.add(taskId)
      // a container may be about to stop, so it counts only if it was seen in the last check too
      if (seenOrphans.has(taskId)) found.push(`a ${state} container of ${taskId} is left on ${host}`)
    }
  }
  for (const task of leader.store.list('task'))
    if (runs(task) && !isAttachment(task) && !running.has(task.id) && isSound(task.spec))
      found.push(`task ${task.id} runs without a container`)
  seenOrphans.clear()
  for (const taskId of orphans) seenOrphans.add(taskId)
  return found
}
