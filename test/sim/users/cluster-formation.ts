// Creates a simulated cluster, and lets machines join it.

import type { Node } from '../../../src/api/objects.ts'
import { CLUSTER } from '../../../src/api/settings/cluster.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { ingressNetwork } from '../../../src/manager/addresses/ingress-network.ts'
import { nextNodeNumber } from '../../../src/manager/addresses/node-number.ts'
import { createCluster, newNode } from '../../../src/manager/ca/create-cluster.ts'
import { aCluster } from '../../support/objects.ts'
import { complaints } from '../checks/cluster-convergence.ts'
import { AUDIT_RECORDS } from '../checks/cluster-rbac-watch.ts'
import { issueCertificate } from '../cluster/cluster-certificate.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Requests } from './cluster-requests.ts'

export interface Formation {
  readonly cluster: SimulatedCluster
  readonly requests: Requests
  readonly random: SeededRandom
}

const FORMATION_MS = 60_000

export async function formCluster(formation: Formation): Promise<void> {
  const { cluster, random } = formation
  const [first, ...others] = cluster.machines as [SimMachine, ...SimMachine[]]
  const { rebalanceOnJoin, rebalanceAtOnce, taskHistory, lateWorkers } = cluster.profile
  const { featureLevel, address } = first
  const Labels = {
    [CLUSTER.rebalanceAtOnce.label]: `${rebalanceAtOnce}`,
    ...(rebalanceOnJoin && { [CLUSTER.rebalance.label]: 'on-join' }),
    ...(cluster.profile.resumes && { [CLUSTER.resume.label]: 'true' }),
    ...(Number.isFinite(cluster.profile.rbacEveryMs) && { 'io.swarmctl.audit.records': `${AUDIT_RECORDS}` }),
  }
  const record = aCluster({
    id: random.id(),
    meta: { version: 1, createdAt: '', updatedAt: '' },
    spec: { Name: 'default', Labels, Orchestration: { TaskHistoryRetentionLimit: taskHistory } },
    featureLevel,
    rootCa: createCluster({ wallMs: cluster.clock.wallMs(), random, featureLevel }).rootCa,
  })
  const node = nodeOf(formation, first, 'manager')
  const raftId = `${node.id}-${random.id().slice(0, 8)}`
  const objects = [
    record,
    { ...node, number: 1, manager: { raftId, address, featureLevel }, meta: { ...node.meta, version: 1 } },
    ingressNetwork({ cluster: record, id: 'ingress', wallMs: 0 }),
  ]
  const identity = { nodeId: node.id, clusterId: record.id, certificate: issueCertificate(record) }
  const booted = first.bootstrap({ index: 1, objects }, { ...identity, role: 'manager', raftId, joined: true })
  await cluster.settled(booted, 'the first manager starts')
  await cluster.until(() => cluster.leader() !== undefined, FORMATION_MS, 'the first manager leads')
  for (const machine of others.slice(0, others.length - lateWorkers))
    await join(formation, machine, machine.host.startsWith('m') ? 'manager' : 'worker')
  await cluster.until(() => complaints(cluster.machines, new Set()).length === 0, FORMATION_MS, 'the cluster forms')
}

/** Advances time until the machine has its certificate. */
export async function join(formation: Formation, machine: SimMachine, role: Node['role']): Promise<void> {
  const leader = formation.cluster.leader()
  if (leader) await formation.cluster.settled(admit(formation, leader, machine, role), `${machine.host} joins`)
}

/** Joins like the CA: creates the record first, then the node comes with its certificate. */
export async function admit(
  formation: Formation,
  leader: SimMachine,
  machine: SimMachine,
  role: Node['role'],
): Promise<void> {
  const { machines } = formation.cluster
  const node = nodeOf(formation, machine, role)
  await formation.requests.propose(leader, [{ kind: 'create', object: node }])
  // The leader may have failed in the meantime. Any manager has the cluster object, perhaps an older one.
  const records = machines.flatMap(({ manager }) => manager?.store.cluster() ?? [])
  const [record] = records.toSorted((a, b) => b.meta.version - a.meta.version)
  if (!record || !machine.on || machine.files) return
  const managers = machines.flatMap(({ files, address }) =>
    files?.role === 'manager' ? [{ nodeId: files.nodeId, address }] : [],
  )
  const certificate = issueCertificate(record)
  machine.join({ nodeId: node.id, clusterId: record.id, role, certificate, raftId: '', joined: false }, managers)
}

function nodeOf({ cluster, random }: Formation, { host }: SimMachine, role: Node['role']): Node {
  const view = cluster.leader()?.manager?.store
  const number = (view && nextNodeNumber(view)) ?? 1
  const wallMs = cluster.clock.wallMs()
  return newNode({ id: random.id(), role, availability: 'active', number, address: host, wallMs })
}
