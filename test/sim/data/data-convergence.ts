// Lists what is still wrong with data after the faults have ended and the operator has followed the cluster's advice.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task } from '../../../src/api/objects.ts'
import { copySettings } from '../../../src/api/volumes/labels.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { nodeSuitsTask } from '../../../src/manager/tasks/constraint.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { type Claim, START_TAKES_MS } from './data-claims.ts'
import { allDisks, contentsAt, isSameLine } from './data-contents.ts'
import { isTiedReader } from './data-limits.ts'

/** how long a copy may take after it is due */
const COPY_TAKES_MS = 30_000

interface Running {
  readonly cluster: SimulatedCluster
  readonly view: StoreView
  readonly machine: SimMachine
  readonly task: Task
}

/** @param claims those whose data the operator has never given up, because other data is promised no seniority */
export function dataComplaints(
  cluster: SimulatedCluster,
  view: StoreView,
  claims: readonly Claim[],
): readonly string[] {
  return cluster.machines.flatMap((machine) =>
    [...machine.volumes.running.values()].flatMap((task) => {
      const running = { cluster, view, machine, task }
      const who = `${task.serviceName}.${task.slot} on ${machine.host}`
      const found = [strayReader(running), wrongSurvivor(running, claims), staleCopy(running), forgottenImage(running)]
      return found.flatMap((complaint) => (complaint ? [`${who} ${complaint}`] : []))
    }),
  )
}

/** A reader follows the writer only to a node that its constraints allow. */
function strayReader({ cluster, view, machine, task }: Running): string | undefined {
  const isWrittenOn = ({ files, volumes }: SimMachine, name: string): boolean => {
    const node = view.get('node', files?.nodeId ?? '')
    return volumes.writersOf(name).length > 0 && (!node || nodeSuitsTask(node, task))
  }
  const stray = dataMounts(task).find(
    ({ name, writes }) =>
      !writes && contentsAt(machine, name).length === 0 && cluster.machines.some((one) => isWrittenOn(one, name)),
  )
  return stray && !task.volumeNotice && !isTiedReader(cluster, view, task)
    ? `reads an empty ${stray.name}, which is written elsewhere`
    : undefined
}

/** Scaling up and down again must not leave the newcomer's data in place of the first slot's. */
function wrongSurvivor({ view, machine, task }: Running, claims: readonly Claim[]): string | undefined {
  if (task.slot === 1 || view.get('service', task.serviceId)?.spec.Mode?.Replicated?.Replicas !== 1) return undefined
  const ownSinceMs = contentsAt(machine, dataMounts(task)[0]?.name ?? '')[0]?.wallMs ?? 0
  const isOlder = ({ slot, writes: [first] = [] }: Claim): boolean =>
    slot === 1 && first !== undefined && first.wallMs + START_TAKES_MS < ownSinceMs
  const lost = dataMounts({ ...task, slot: 1 }).find(({ name }) =>
    claims.some((one) => one.name === name && isOlder(one)),
  )
  return lost && `is the only replica, and does not have the first one's ${lost.name}`
}

/** After `down`, only the volume's record can tell `up` which image has written the data. */
function forgottenImage({ view, task }: Running): string | undefined {
  const claims = view
    .volumesOfNode(task.nodeId)
    .filter(({ spec }) => dataMounts(task).some(({ name, writes }) => writes && name === spec.Name))
    .flatMap(({ slots }) => slots.filter(({ serviceId, slot }) => serviceId === task.serviceId && slot === task.slot))
  const image = task.spec.ContainerSpec?.Image
  const wrong = claims.find((claim) => claim.image !== undefined && claim.image !== image)
  return wrong && `runs ${image}, but its volume remembers ${wrong.image}`
}

function staleCopy({ cluster, view, machine, task }: Running): string | undefined {
  const stale = dataMounts(task).find(({ name, labels, writes: isWriter }) => {
    const { copies, everyMs } = copySettings(labels)
    const hasPlace = cluster.machines.some(({ files, volumes }) => {
      const node = view.get('node', files?.nodeId ?? '')
      const isFree = ![...volumes.running.values()].flatMap(dataMounts).some((mount) => mount.name === name)
      return node && isFree && nodeSuitsTask(node, task)
    })
    const sinceMs = cluster.clock.wallMs() - everyMs - COPY_TAKES_MS
    const hasCopy = allDisks(cluster.machines).some(
      ({ kind, writes }) =>
        kind === 'copy' && isSameLine(writes, contentsAt(machine, name)) && writes.at(-1)!.wallMs > sinceMs,
    )
    return isWriter && copies > 0 && hasPlace && !hasCopy && !isConstrainedByReader(view, name)
  })
  return stale && `has no fresh copy of ${stale.name}`
}

/** A copy may lie only where all users of the volume can run. */
function isConstrainedByReader(view: StoreView, name: string): boolean {
  return view
    .list('task')
    .some(
      (task) =>
        task.spec.Placement?.Constraints?.length && dataMounts(task).some((one) => one.name === name && !one.writes),
    )
}
