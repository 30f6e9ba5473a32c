// Metrics that Docker Swarm does not have. docs/reference/metrics.md describes them.

import { OBJECT_KINDS } from '../../api/kinds/kinds.ts'
import { VERSION } from '../../lib/version.ts'
import { REFUSALS } from '../../manager/loop/keyed-loop.ts'
import type { ManagerMetrics } from '../../manager/manager.ts'
import { nodeOfRaftId } from '../../manager/membership/node-of-raft-id.ts'
import type { DataPlaneStatistics } from '../../overlay/control/client.ts'
import type { RaftNodeStatus } from '../../raft/raft-node-types.ts'
import { each, type Metric, managerOf, one, type Reading, type Scrape } from './metric.ts'
import { PROBLEM_METRICS } from './problem-metrics.ts'
import { readinessOf } from './readiness.ts'
import { ROUTE_METRICS } from './route-metrics.ts'
import { JOB_METRICS, RELEASE_METRICS, SERVICE_METRICS, USAGE_METRICS } from './service-metrics.ts'
import { VOLUME_METRICS } from './volume-metrics.ts'

function raftOf({ membership }: Scrape): RaftNodeStatus | undefined {
  return membership?.manager?.raft
}

function planeOf({ dataPlane }: Scrape): DataPlaneStatistics | undefined {
  return dataPlane.kind === 'up' ? dataPlane.value : undefined
}

function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1000
}

function loops(scrape: Scrape, value: (loop: ManagerMetrics['loops'][number]) => number): readonly Reading[] {
  return each(
    'loop',
    (managerOf(scrape)?.loops ?? []).map((loop) => [loop.name, value(loop)] as const),
  )
}

function conflicts({ proposer }: ManagerMetrics): number {
  return [...proposer.outcomes].reduce((sum, [outcome, count]) => (REFUSALS.has(outcome) ? sum + count : sum), 0)
}

function addresses(scrape: Scrape, which: 'used' | 'usable'): readonly Reading[] {
  const { state } = scrape
  return (managerOf(scrape)?.addresses ?? []).map((use) => {
    const name = state.kind === 'manager' ? state.view.get('network', use.networkId)?.spec.Name : undefined
    return { value: use[which], labels: { network: name ?? use.networkId, subnet: use.subnet } }
  })
}

const CLUSTER: readonly Metric[] = [
  {
    kind: 'gauge',
    name: 'swarmctl_session',
    help: 'Whether a manager has accepted this node’s session',
    read: ({ membership }) => one(membership?.hasSession),
  },
  {
    kind: 'counter',
    name: 'swarmctl_sessions_total',
    help: 'Sessions that this manager has accepted, by how much of its assignments the worker had to get',
    labels: ['sent'],
    read: (scrape) => each('sent', Object.entries(managerOf(scrape)?.sessionStarts ?? {})),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_standby_connections',
    help: 'Nodes that this manager can call at once if it wins an election',
    read: (scrape) => one(managerOf(scrape)?.standbys),
  },
  {
    kind: 'histogram',
    name: 'swarmctl_heartbeat_latency_seconds',
    help: 'Time from sending a heartbeat to the manager’s answer',
    read: ({ membership }) => membership?.heartbeats,
  },
  {
    kind: 'gauge',
    name: 'swarmctl_certificate_expiry_seconds',
    help: 'Seconds until this node’s certificate expires',
    read: ({ membership, wallMs }) => one(seconds(membership && membership.certificateExpiresMs - wallMs)),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_store_objects',
    help: 'Objects in the store',
    labels: ['kind'],
    read: ({ state }) =>
      state.kind === 'manager'
        ? each(
            'kind',
            OBJECT_KINDS.map((kind) => [kind, state.view.count(kind)] as const),
          )
        : [],
  },
  {
    kind: 'gauge',
    name: 'swarmctl_network_addresses_used',
    help: 'Addresses in use, by subnet; for the ingress network, those of the fullest node’s block. On the leader',
    labels: ['network', 'subnet'],
    read: (scrape) => addresses(scrape, 'used'),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_network_addresses_usable',
    help: 'Addresses that can be used at the same time, counted like swarmctl_network_addresses_used',
    labels: ['network', 'subnet'],
    read: (scrape) => addresses(scrape, 'usable'),
  },
]

const RAFT: readonly Metric[] = [
  {
    kind: 'gauge',
    name: 'swarmctl_raft_has_leader',
    help: 'Whether this manager knows a leader',
    read: (scrape) => one(managerOf(scrape) && raftOf(scrape)?.leader !== undefined),
  },
  { kind: 'gauge', name: 'swarmctl_raft_term', help: 'Election epoch', read: (scrape) => one(raftOf(scrape)?.term) },
  {
    kind: 'gauge',
    name: 'swarmctl_raft_commit_index',
    help: 'Last entry that a quorum is known to have',
    read: (scrape) => one(raftOf(scrape)?.commit),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_raft_applied_index',
    help: 'Last entry that this manager has applied',
    read: (scrape) => one(raftOf(scrape)?.applied),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_raft_members',
    help: 'Members of the consensus group',
    labels: ['kind'],
    read: (scrape) => {
      const conf = raftOf(scrape)?.conf
      return conf
        ? each('kind', [
            ['voter', conf.voters.length],
            ['learner', conf.learners.length],
          ])
        : []
    },
  },
  {
    kind: 'gauge',
    name: 'swarmctl_raft_peer_reachable',
    help: 'Whether the leader can reach another manager. On the leader',
    labels: ['node_id'],
    read: (scrape) =>
      each(
        'node_id',
        (raftOf(scrape)?.peers ?? []).map(({ id, recentActive }) => [nodeOfRaftId(id), Number(recentActive)]),
      ),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_raft_peer_lag_entries',
    help: 'Entries that another manager does not have yet. On the leader',
    labels: ['node_id'],
    read: (scrape) => {
      const { peers = [], lastIndex = 0 } = raftOf(scrape) ?? {}
      return each(
        'node_id',
        peers.map(({ id, match }) => [nodeOfRaftId(id), lastIndex - match]),
      )
    },
  },
  {
    kind: 'counter',
    name: 'swarmctl_raft_leader_changes_total',
    help: 'Changes of the leader that this manager has seen',
    read: (scrape) => one(managerOf(scrape)?.raft.leaderChanges),
  },
  {
    kind: 'counter',
    name: 'swarmctl_raft_campaigns_total',
    help: 'Elections that this manager has started',
    read: (scrape) => one(managerOf(scrape)?.raft.campaigns),
  },
  {
    kind: 'counter',
    name: 'swarmctl_raft_snapshots_total',
    help: 'Snapshots taken, sent to and received from other managers',
    labels: ['kind'],
    read: (scrape) => {
      const raft = managerOf(scrape)?.raft
      if (!raft) return []
      return each('kind', [
        ['taken', raft.snapshotsTaken],
        ['sent', raft.snapshotsSent],
        ['received', raft.snapshotsReceived],
      ])
    },
  },
  {
    kind: 'histogram',
    name: 'swarmctl_raft_fsync_latency_seconds',
    help: 'Time for a durable write to the Raft log',
    read: (scrape) => managerOf(scrape)?.raft.sync,
  },
]

const WRITES: readonly Metric[] = [
  {
    kind: 'counter',
    name: 'swarmctl_proposals_total',
    help: 'Transactions proposed by this manager, by result',
    labels: ['outcome'],
    read: (scrape) => each('outcome', managerOf(scrape)?.proposer.outcomes ?? []),
  },
  {
    kind: 'counter',
    name: 'swarmctl_proposal_conflicts_total',
    help: 'Transactions refused because the state had changed; the managers decide again',
    read: (scrape) => {
      const manager = managerOf(scrape)
      return one(manager && conflicts(manager))
    },
  },
  {
    kind: 'gauge',
    name: 'swarmctl_proposals_queued',
    help: 'Transactions that wait to be written',
    read: (scrape) => one(managerOf(scrape)?.proposer.queuedNow),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_loop_queued',
    help: 'Keys that a control loop of the leader has not processed yet',
    labels: ['loop'],
    read: (scrape) => loops(scrape, ({ queued }) => queued),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_loop_in_flight',
    help: 'Keys with open proposals',
    labels: ['loop'],
    read: (scrape) => loops(scrape, ({ inFlight }) => inFlight),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_loop_problems',
    help: 'Keys that cannot be reconciled; the log and the service show the reason',
    labels: ['loop'],
    read: (scrape) => loops(scrape, ({ problems }) => problems.size),
  },
]

const MACHINE: readonly Metric[] = [
  {
    kind: 'gauge',
    name: 'swarmctl_build_info',
    help: 'Version of swarmd',
    labels: ['version'],
    read: () => [{ value: 1, labels: { version: VERSION } }],
  },
  {
    kind: 'gauge',
    name: 'swarmctl_ready',
    help: 'What /readyz says',
    read: (scrape) => one(readinessOf(scrape).ready),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_engine_up',
    help: 'Whether the local engine answers',
    read: ({ engine }) => one(engine.kind === 'up'),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_data_plane_up',
    help: 'Whether swarmd-net answers',
    read: ({ dataPlane }) => one(dataPlane.kind === 'up'),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_data_plane_problems',
    help: 'Problems of this node’s networks and ports; the node’s status message lists them',
    read: (scrape) => one(planeOf(scrape)?.problems.length),
  },
  {
    kind: 'counter',
    name: 'swarmctl_data_plane_repairs_total',
    help: 'Differences between the kernel and the plan that were repaired',
    read: (scrape) => one(planeOf(scrape)?.repairs),
  },
  {
    kind: 'counter',
    name: 'swarmctl_data_plane_masqueraded_connections_total',
    help: 'Connections whose container does not see the client’s address',
    read: (scrape) => one(planeOf(scrape)?.kernel?.masquerades),
  },
  {
    kind: 'counter',
    name: 'swarmctl_data_plane_dropped_packets_total',
    help: 'Dropped packets: between two networks, with another container’s source address, or to a tunnel from outside the cluster',
    labels: ['reason'],
    read: (scrape) => {
      const kernel = planeOf(scrape)?.kernel
      if (!kernel) return []
      return each('reason', [
        ['isolated', kernel.isolatedPackets],
        ['spoofed', kernel.spoofedPackets],
        ['guarded', kernel.guardedPackets],
      ])
    },
  },
  {
    kind: 'gauge',
    name: 'swarmctl_data_root_free_bytes',
    help: 'Free disk space where swarmd keeps its state',
    read: ({ diskBytes }) => (diskBytes ? one(diskBytes.free) : []),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_data_root_size_bytes',
    help: 'Size of the disk where swarmd keeps its state',
    read: ({ diskBytes }) => (diskBytes ? one(diskBytes.size) : []),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_disk_free_bytes',
    help: 'Free disk space where the engine and swarmd keep their state',
    labels: ['path'],
    read: ({ disk }) =>
      each(
        'path',
        disk.spaces.map(({ path, freeBytes }) => [path, freeBytes]),
      ),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_disk_pressure',
    help: 'Whether this node gets no new tasks because of low disk space',
    read: ({ disk }) => one(disk.pressure.length > 0),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_writes_refused',
    help: 'Whether this manager refuses to let the store grow because of low disk space',
    read: ({ disk, membership }) => one(membership?.manager && disk.manager.kind === 'low'),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_backup_timestamp_seconds',
    help: 'When this manager wrote its newest backup, in seconds since 1970; 0: it has none. While backups are scheduled',
    read: ({ membership }) => {
      const backups = membership?.manager?.backups
      return one(backups && (backups.lastMs ?? 0) / 1000)
    },
  },
  {
    kind: 'gauge',
    name: 'swarmctl_backup_problem',
    help: 'Whether a backup that this manager should have written is missing',
    read: ({ membership }) => {
      const backups = membership?.manager?.backups
      return one(backups && backups.problem !== '')
    },
  },
  {
    kind: 'counter',
    name: 'swarmctl_backup_failures_total',
    help: 'Attempts to write a scheduled backup that have failed',
    read: ({ membership }) => one(membership?.manager?.backups?.failures),
  },
  {
    kind: 'counter',
    name: 'swarmctl_cleaned_up_total',
    help: 'Unused images and stopped containers that were removed automatically',
    labels: ['kind'],
    read: ({ membership }) =>
      membership
        ? each('kind', [
            ['image', membership.cleanedUp.images],
            ['container', membership.cleanedUp.containers],
          ])
        : [],
  },
  {
    kind: 'gauge',
    name: 'swarmctl_event_loop_delay_p99_seconds',
    help: 'Delay of the event loop, 99th percentile since the last scrape',
    read: ({ loopDelay }) => one(seconds(loopDelay?.p99Ms)),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_event_loop_delay_max_seconds',
    help: 'Maximum delay of the event loop since the last scrape',
    read: ({ loopDelay }) => one(seconds(loopDelay?.maxMs)),
  },
  {
    kind: 'gauge',
    name: 'process_resident_memory_bytes',
    help: 'Resident memory size in bytes.',
    read: () => one(process.memoryUsage.rss()),
  },
  {
    kind: 'counter',
    name: 'process_cpu_seconds_total',
    help: 'Total user and system CPU time spent in seconds.',
    read: () => {
      const { user, system } = process.cpuUsage()
      return one((user + system) / 1e6)
    },
  },
  {
    kind: 'gauge',
    name: 'process_start_time_seconds',
    help: 'Start time of the process since unix epoch in seconds.',
    read: ({ wallMs }) => one(Math.round(wallMs / 1000 - process.uptime())),
  },
]

export const OWN_METRICS: readonly Metric[] = [
  ...MACHINE,
  ...CLUSTER,
  ...RAFT,
  ...ROUTE_METRICS,
  ...WRITES,
  ...USAGE_METRICS,
  ...VOLUME_METRICS,
  ...SERVICE_METRICS,
  ...PROBLEM_METRICS,
  ...JOB_METRICS,
  ...RELEASE_METRICS,
]
