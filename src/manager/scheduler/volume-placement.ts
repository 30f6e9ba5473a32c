// The scheduler's interface to volumes. The implementation is injected, so the scheduler does not import volumes/.

import type { DataMount, SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../api/objects.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import type { Filter } from '../placement/filter.ts'
import type { NodeInfo } from '../placement/node-info.ts'
import type { Change, StoreView } from '../store/types.ts'

export interface VolumePlacement {
  /** The mounts whose data the cluster keeps track of. A task without such mounts is placed without regard to volumes. */
  readonly trackedMounts: (view: StoreView, slot: SlotSpec) => readonly DataMount[]
  /** The filter that keeps the task on nodes that have its data; undefined if the task has no local data. */
  readonly volumeFilter: (view: StoreView, task: Task, others: readonly Filter[]) => VolumeFilter | undefined
  readonly filtersWithVolumes: (view: StoreView, task: Task) => readonly Filter[]
  /** Where a task without data should go, so that the services with which it shares volumes can run there too. */
  readonly companionNodes: (view: StoreView, task: Task) => CompanionNodes
  /** The tasks that moving volumes are about to bring to a node, each with that node. */
  readonly arrivingTasks: (view: StoreView, except: readonly Volume[]) => readonly Task[]
  /** What has to be stored together with the task's assignment to the node. */
  readonly bindVolumes: (view: StoreView, task: Task, nodeId: string, context: ReconcileContext) => Binding
  /** The changes that give a waiting task's slot a claim on the existing data that it waits for. */
  readonly claimFoundData: (view: StoreView, task: Task) => Pick<Binding, 'changes' | 'places'>
  /** Whether a task on a silent node has lost the data of its slot. */
  readonly isDataTakenOver: (view: StoreView, task: Task) => boolean
  /** Tells the user why a task waits for the volume. */
  readonly waitText: (view: StoreView, volume: Volume, refusal: HomeRefusal, nowMs: number) => string
  /** Tells the user why the task's volumes, which are on different nodes, cannot come together; undefined if that is not so. */
  readonly apartText: (view: StoreView, task: Task) => string | undefined
}

/** Why the volume's node does not take the task. */
export interface HomeRefusal {
  /** empty if the node is not the cause */
  readonly obstacle: string
  /** the whole text of the wait, if the node would take the task but for another writer */
  readonly writer?: string | undefined
}

export type NodeTest = (info: NodeInfo) => boolean

export interface CompanionNodes {
  /** the names of the volumes of those services */
  readonly names: readonly string[]
  /** The task goes to a node that passes the earliest of these tests, or else to any node. */
  readonly preferences: readonly NodeTest[]
}

export interface VolumeFilter extends Filter {
  /** the volumes that tie the task to nodes; those that no node can provide come first */
  readonly needed: readonly Volume[]
  /** Tells the user why the task waits, if it does not wait for one specific volume; otherwise undefined. */
  readonly waitText: string | undefined
  /** a node that already has data for a new slot; the task goes there if it fits */
  readonly preferredNodeId: string | undefined
  /** a task on the node that must not write at the same time as this one */
  readonly rivalOn: (nodeId: string) => Task | undefined
}

export interface Binding {
  readonly changes: readonly Change[]
  /** fields to store in the task */
  readonly fields: Pick<Task, 'requiredVolumes' | 'volumeNotice' | 'soleWriterOf' | 'stopAloneAfterMs'>
  /** `node/name` of each volume record that `changes` writes. Another binding that writes the same record has to wait for this one. */
  readonly places: readonly string[]
}
