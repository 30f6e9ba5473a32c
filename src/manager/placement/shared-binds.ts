// Brings services together that bind the same directory, if one of them writes to it. A job must run where the writer's data is, because a
// backup of an empty directory would succeed, unless its constraints send it elsewhere. A reader may also run where that path has files, which
// may be a mirror. A second writer only prefers that node, because it may work with a directory of its own.

import { hasFeature } from '../../api/feature-levels.ts'
import { standInOf } from '../../api/hooks/step-job.ts'
import {
  type BindSource,
  bindSources,
  EMPTY_FOLDER,
  isSystemPath,
  isWithin,
  overlaps,
} from '../../api/mounts/bind-sources.ts'
import { dataFolders } from '../../api/mounts/data-folders.ts'
import type { Node, Service, Task, Volume } from '../../api/objects.ts'
import { BINDS_LABEL, labelledToStay } from '../../api/volumes/labels.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import { folderMark, hasDefaultBindRules, hasSameFolder, isSharedPath, lacksContents } from '../tasks/bind-data.ts'
import { nodeSuitsService, nodeSuitsTask } from '../tasks/constraint.ts'
import { hadContents } from '../tasks/folder-ties.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { isGlobal, isJobService } from '../tasks/service-settings.ts'
import { isDown, isLive } from '../tasks/slots.ts'
import { closedText } from './closed-text.ts'
import { isHomeOf } from './disk-pressure-filter.ts'
import type { Filter } from './filter.ts'
import type { NodeInfo } from './node-info.ts'

/** A bind mount of the task, and one of another service with files in common. */
interface Share {
  readonly own: BindSource
  readonly other: BindSource
  readonly service: Service
}

/** The nodes on which other services have written to one bind source of a job, each with the writer's own source. Never empty. */
interface Need {
  readonly own: BindSource
  readonly places: readonly { readonly node: Node; readonly source: BindSource }[]
}

/** A folder of another service, and the source of the mount through which a task reads it. */
export interface ReadFolder {
  readonly path: string
  readonly record: Volume
}

const NOT_AVAILABLE = 'data of a bind mount not available'

/** Caches `sourcesOf`, because each placement compares its task with all services. */
const sourcesByService = new WeakMap<Service, readonly BindSource[]>()

/** The paths of the task's bind mounts that it shares with other services. */
export function sharedPaths(view: StoreView, task: Task): readonly string[] {
  return [...new Set(sharesOf(view, task).map(({ own }) => own.path))]
}

/** Tests for the nodes that the task prefers, the best first. As with volumes, only the first replica of a writer joins other services. */
export function sharedBindPreferences(view: StoreView, task: Task): readonly ((info: NodeInfo) => boolean)[] {
  const shares = sharesOf(view, task).filter(({ own }) => !own.holdsData || task.slot <= 1 || runsAsJob(view, task))
  if (shares.length === 0) return []
  const among = (nodes: readonly Node[]): ((info: NodeInfo) => boolean) => {
    const ids = new Set(nodes.map(({ id }) => id))
    return ({ node }) => ids.has(node.id)
  }
  const mayFollow = (node: Node, { service, other }: Share): boolean =>
    hasOnDisk(node, other) && nodeSuitsService(node, service.spec)
  const suitsAll = ({ node }: NodeInfo): boolean => shares.every((share) => mayFollow(node, share))
  const readsNothing = ({ node }: NodeInfo): boolean =>
    shares.some(({ own }) => !own.holdsData && lacksContents(node, own.path))
  return [
    among(shares.flatMap((share) => nodesWithData(view, share))),
    among(shares.flatMap((share) => nodesOfTasks(view, share))),
    // A writer that is placed later can join only one node, and the replicas on the others would read an empty folder for good.
    (info) => suitsAll(info) && readsNothing(info) && info.activeOf(task.serviceId) > 0,
    suitsAll,
  ]
}

/**
 * Keeps a job on the nodes where other services have written to its bind sources. Returns undefined if its constraints exclude all of them,
 * or if the task is not a job's.
 */
export function sharedBindFilter(view: StoreView, task: Task): Filter | undefined {
  const needs = needsOf(view, task).flatMap((need) => {
    const places = need.places.filter(({ node }) => nodeSuitsTask(node, task))
    return places.length > 0 ? [{ ...need, places }] : []
  })
  const lost = lostShare(view, task)
  if (needs.length === 0 && !lost) return undefined
  const lacksLost = (node: Node): boolean => lost !== undefined && lacksContents(node, lost.own.path)
  const unmetOn = (node: Node): Need | undefined => needs.find((need) => !isMet(need, node))
  const reason = (info: NodeInfo): string => {
    const need = unmetOn(info.node) ?? needs[0]
    const place = need ? placeText(need) : `${lost?.other.path} on a node that was removed`
    return `another service has written to ${place}; the job's label ${BINDS_LABEL}=anywhere runs it without that data`
  }
  return {
    check: ({ node }) => !unmetOn(node) && !lacksLost(node),
    what: NOT_AVAILABLE,
    explain: (nodes) => `${NOT_AVAILABLE} on ${countText(nodes, 'node')}`,
    reason,
    dependsOnTasks: true,
  }
}

/**
 * Keeps a reader from nodes that have nothing where another service has its data. A node on which the slot has run passes, because the
 * slot's other data or its pod may keep it there. If its constraints exclude the data, volumes/placement/excluded-data.ts decides.
 */
export function readFolderFilter(view: StoreView, task: Task): Filter | undefined {
  const read = task.nodeId || !hasFeature(view.cluster(), 'folderData') ? [] : readFolders(view, task)
  if (read.length === 0) return undefined
  const lackingOn = (node: Node): ReadFolder | undefined => read.find(({ path }) => lacksContents(node, path))
  return {
    check: ({ node }) => !lackingOn(node) || isHomeOf(view, task, node.id),
    what: NOT_AVAILABLE,
    explain: (nodes) => `${NOT_AVAILABLE} on ${countText(nodes, 'node')}`,
    reason: ({ node }) => {
      const { spec, nodeId } = (lackingOn(node) ?? read[0]!).record
      const home = view.get('node', nodeId)
      const place = home ? `node ${home.description.Hostname || home.id}${closedText(home)}` : 'a node that was removed'
      return `another service has written to ${spec.Name} on ${place}; the label ${BINDS_LABEL}=anywhere starts this one without that data`
    },
    dependsOnTasks: true,
  }
}

/** Empty for a job, which `sharedBindFilter` holds back. */
export function readFolders(view: StoreView, task: Task): readonly ReadFolder[] {
  if (task.standsFor || runsAsJob(view, task)) return []
  return sharesOf(view, task)
    .filter(({ own }) => !own.holdsData)
    .flatMap((share) => readableFolders(view, task, share).map((record) => ({ path: share.own.path, record })))
}

/** The other service's folders in which the reader would find files. Logs are no data. */
function readableFolders(view: StoreView, task: Task, { own, other, service }: Share): readonly Volume[] {
  if (!dataFolders(slotOf(service, 1)).some(({ path }) => path === other.path)) return []
  return view.volumesOfService(service.spec.Name ?? '').filter((record) => {
    if (!overlaps(record.spec.Name, own.path) || !hadContents(record) || record.retiredNode) return false
    const home = view.get('node', record.nodeId)
    if (!home) return true
    const hasFiles = [own, other].every(({ path }) => !lacksContents(home, path))
    return hasFiles && !isSharedPath(home, other.path) && nodeSuitsTask(home, task)
  })
}

function placeText({ own, places }: Need): string {
  const { node, source } = places[0]!
  const state = lacksPart(node, own) ? ', whose disk is missing' : closedText(node)
  return `${source.path} on node ${node.description.Hostname || node.id}${state}`
}

/** A folder of the job whose writer has its data only on a node that was removed by force. */
function lostShare(view: StoreView, task: Task): Share | undefined {
  const isLost = (share: Share): boolean =>
    view
      .volumesOfService(share.service.spec.Name ?? '')
      .some(
        (record) =>
          overlaps(record.spec.Name, share.other.path) &&
          hadContents(record) &&
          !view.get('node', record.nodeId) &&
          !record.retiredNode,
      ) &&
    share.other.holdsData &&
    nodesWithData(view, share).length === 0
  return task.nodeId === '' && runsAsJob(view, task) ? sharesOf(view, task).find(isLost) : undefined
}

/** The notice for a job that runs apart from what another service has written to its bind sources; otherwise undefined. */
export function sharedBindNotice(view: StoreView, task: Task, nodeId: string): string | undefined {
  const node = view.get('node', nodeId)
  const need = node && needsOf(view, task).find((one) => !isMet(one, node))
  if (!need) return undefined
  const { id, description } = need.places[0]!.node
  return `runs without the data that another service has in ${need.own.path} on node ${description.Hostname || id}`
}

function needsOf(view: StoreView, task: Task): readonly Need[] {
  const shares = task.nodeId === '' && runsAsJob(view, task) ? sharesOf(view, task) : []
  return [...groupBy(shares, ({ own }) => own.path).values()].flatMap((same) => {
    const places = same.flatMap((share) => nodesWithData(view, share).map((node) => ({ node, source: share.other })))
    return places.length > 0 ? [{ own: same[0]!.own, places }] : []
  })
}

function isMet({ own, places }: Need, node: Node): boolean {
  if (lacksPart(node, own)) return false
  // The writer's node may serve its directory to the others.
  if (node.description.BindSources?.[own.path] === 'network') return true
  return places.some((place) => {
    const mark = folderMark(place.node, place.source.path)
    // A job may be there to fill the writer's empty folder.
    const counts = mark !== EMPTY_FOLDER || isDown(place.node)
    return place.node.id === node.id || (counts && hasSameFolder(node, place.source, mark))
  })
}

/** The worker holds a task back only if its source is within such a folder, because an agent that binds a parent must run on. */
function lacksPart({ description }: Node, { path }: BindSource): boolean {
  return description.MissingDisks?.some((folder) => folder !== path && isWithin(folder, path)) === true
}

function sharesOf(view: StoreView, task: Task): readonly Share[] {
  const sources = bindSources(task).filter(({ path }) => !isSystemPath(path))
  if (sources.length === 0) return []
  const name = (task.standsFor ?? task).serviceName
  const { Labels = task.serviceLabels, ...spec } = view.byName('service', name)?.spec ?? {}
  if (isGlobal(spec) || !hasDefaultBindRules(view, Labels)) return []
  const meet = (own: BindSource, other: BindSource): boolean =>
    (own.holdsData || other.holdsData) && overlaps(own.path, other.path)
  const isShared = (other: BindSource): boolean => sources.some((own) => meet(own, other))
  const sharing = view.list('service').filter((service) => sourcesOf(service).some(isShared))
  return sharing.flatMap((service) => {
    const shares = sourcesOf(service).flatMap((other) =>
      sources.flatMap((own) => (meet(own, other) ? { own, other, service } : [])),
    )
    const isFree = (): boolean => labelledToStay(true, {}, service.spec.Labels, view.cluster()?.spec.Labels) === false
    return service.spec.Name === name || isFree() ? [] : shares
  })
}

function sourcesOf(service: Service): readonly BindSource[] {
  const known = sourcesByService.get(service)
  if (known) return known
  const all = isGlobal(service.spec) || standInOf(service) ? [] : bindSources(slotOf(service, 1))
  const sources = all.filter(({ path }) => !isSystemPath(path))
  sourcesByService.set(service, sources)
  return sources
}

/** A one-off command or `pre_start` step counts as the service that it stands in for. */
function runsAsJob(view: StoreView, task: Task): boolean {
  const service = view.byName('service', (task.standsFor ?? task).serviceName)
  return service !== undefined && isJobService(service)
}

/** The nodes on which the other service keeps data in the directory or, if it has none, those on which it has left such data. */
function nodesWithData(view: StoreView, share: Share): readonly Node[] {
  const { service, other } = share
  if (!other.holdsData || isJobService(service)) return []
  const name = service.spec.Name ?? ''
  const nodesOf = (records: readonly Volume[]): readonly Node[] =>
    records
      .flatMap(({ nodeId, spec }) => (overlaps(spec.Name, other.path) ? (view.get('node', nodeId) ?? []) : []))
      .filter((node) => !isSharedPath(node, other.path))
  const current = [...nodesOfTasks(view, share), ...nodesOf(view.volumesOfService(name))]
  if (current.length > 0) return current
  return nodesOf(view.volumesLeftBy(name))
}

/** The nodes on whose own disks the other service's tasks use the directory. The finished tasks of a job count too. */
function nodesOfTasks(view: StoreView, { service, other }: Share): readonly Node[] {
  return view
    .tasksOfService(service.id)
    .flatMap((task) => (isLive(task) ? (view.get('node', task.nodeId) ?? []) : []))
    .filter((node) => hasOnDisk(node, other))
}

function hasOnDisk({ description }: Node, { path, isCreated }: BindSource): boolean {
  const state = description.BindSources?.[path]
  return state === 'local' || (isCreated && state === 'missing')
}
