// The end of a folder case. The operator repairs the nodes, or leaves those with data as they are, and then knows only what the waits
// print. That has to be enough for every replica to run.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import { isFolder } from '../../../src/api/mounts/stored-folders.ts'
import type { Task } from '../../../src/api/objects.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { restoreVolumes } from '../../../src/manager/control/backups/restore.ts'
import { matchingVolumes } from '../../../src/manager/control/volumes/volumes.ts'
import { findProblems } from '../../../src/manager/problems/find-problems.ts'
import type { CaseNode } from './case-node.ts'
import { ties } from './folder-case.ts'
import type { Owned } from './folder-ledger.ts'
import type { FolderWorld } from './folder-world.ts'
import { LABELS } from './service-spec.ts'

/** Resolves with the refusal; empty if the command has succeeded. */
type Remedy = () => Promise<string>

const MOST_COMMANDS = 8
/** A failed move is repeated after 30 s, and a restart may have as long a delay. */
const MOST_SETTLES = 4

/** The data that ties the replicas which should run. */
export function wantedData({ cluster: { store }, ledger, given }: FolderWorld): readonly Owned[] {
  const wanted = store.list('task').filter(({ desiredState }) => desiredState === 'running' || desiredState === 'ready')
  return ledger.owned.filter(
    ({ service, slot, last }) =>
      (ties(given) || !isFolder(last.name)) &&
      wanted.some((task) => task.serviceName === service && task.slot === slot),
  )
}

export async function endWaits(world: FolderWorld): Promise<void> {
  const { given, ledger, members } = world
  const homes = wantedData(world).flatMap((one) => ledger.homesOf(one))
  const faulty = given.ending === 'repair' ? [] : ties(given) ? homes : members.slice(0, 1)
  for (const node of members) if (!faulty.includes(node)) await repair(world, node)
  const tried = new Set<string>()
  for (let task = await waiting(world); task && !world.failure; task = await waiting(world)) {
    const who = `${task.serviceName}.${task.slot}`
    const text = textOf(world, task)
    world.trace(`${who} waits: ${text}`)
    const isFree = tried.size > 0 || given.label === 'binds=anywhere'
    if (isFree && text.includes('bind source path does not exist') && createSource(world, task)) continue
    if (!hasRoom(world, task)) {
      const closed = members.find((node) => !isOpen(world, node))
      if (!closed) return
      await repair(world, closed)
      continue
    }
    if (tried.size === 0 && !hasCause(world)) return world.breach('wait-has-cause', `${who} waits: ${text}`)
    if (!dataMounts(task).some(({ name }) => text.includes(name)))
      return world.breach('wait-ends', `the wait of ${who} names no data: ${text}`)
    const offers = commandsIn(text).filter((line) => !tried.has(`${who} ${line}`) && remedyOf(world, task, line))
    const line = offers[(given.ending === 'repair' ? 0 : given.ending) % offers.length]
    if (!line || tried.size === MOST_COMMANDS) return world.breach('wait-ends', `no command lets ${who} run: ${text}`)
    tried.add(`${who} ${line}`)
    const refusal = await remedyOf(world, task, line)!()
    // For a mount point, the refusal says what to do.
    if (refusal && !refusal.includes('is a mount point'))
      world.breach('wait-ends', `${who} prints \`${line}\`, which is refused: ${refusal}`)
  }
}

/** Once the data is given up, a task needs its folder like a new one. Returns whether a node has lacked it. */
function createSource({ members, source }: FolderWorld, { nodeId }: Task): boolean {
  const lacking = members.filter(
    ({ name, isOn, folders }) => isOn && !folders.at(source) && (!nodeId || name === nodeId),
  )
  for (const { folders } of lacking) folders.set(source, [])
  return lacking.length > 0
}

async function repair(world: FolderWorld, node: CaseNode): Promise<void> {
  node.folders.mount()
  if (!node.isOn) node.powerOn()
  if (!isOpen(world, node)) await world.updateNode(node.name, { Availability: 'active', Labels: LABELS })
}

function isOpen({ cluster }: FolderWorld, { name, isOn, folders }: CaseNode): boolean {
  const { Availability, Labels } = cluster.store.get('node', name)?.spec ?? {}
  return isOn && !folders.lacksDisk && Availability === 'active' && Labels?.fit !== undefined
}

/** The newest task of a replica that has not come to run. */
async function waiting(world: FolderWorld): Promise<Task | undefined> {
  const { store, nodes } = world.cluster
  const runs = ({ id }: Task): boolean =>
    nodes.some(({ engine }) => engine.containers().some(({ taskId, state }) => taskId === id && state === 'running'))
  let found: Task | undefined
  for (let count = 0; count < MOST_SETTLES && (count === 0 || found); count++) {
    await world.settle()
    found = store.list('task').find((task) => ['ready', 'running'].includes(task.desiredState) && !runs(task))
  }
  return found
}

/** The open nodes that the task's constraints and its siblings leave it. */
function roomFor(
  world: FolderWorld,
  { spec: { Placement }, serviceId }: Task,
  getsSource = false,
): readonly CaseNode[] {
  const isTaken = ({ name }: CaseNode): boolean =>
    Placement?.MaxReplicas === 1 &&
    world.cluster.store.tasksOfNode(name).some((one) => one.serviceId === serviceId && one.status.state === 'running')
  return world.members.filter(
    (node) =>
      isOpen(world, node) &&
      !isTaken(node) &&
      !Placement?.Constraints?.includes(`node.hostname!=${node.name}`) &&
      (getsSource || world.given.isCreated || !isFolder(world.source) || node.folders.at(world.source)),
  )
}

function hasRoom(world: FolderWorld, task: Task): boolean {
  return roomFor(world, task).length > 0
}

/** Whether some data is on a node that is away or closed, or that a constraint excludes without releasing the data. */
function hasCause(world: FolderWorld): boolean {
  const { given, ledger, service } = world
  const constraints = service.spec.TaskTemplate?.Placement?.Constraints ?? []
  const yields =
    !given.isOfCompose &&
    given.level !== 'old' &&
    given.label === 'none' &&
    isFolder(world.source) &&
    given.company !== 'volume'
  const isBarred = (node: CaseNode): boolean =>
    !isOpen(world, node) || (!yields && constraints.includes(`node.hostname!=${node.name}`))
  const tying = ledger.owned.filter(({ last }) => ties(given) || !isFolder(last.name))
  const alwaysTies = given.isOfCompose || (ties(given) && given.label !== 'none') || given.company === 'volume'
  if (alwaysTies && tying.length === 0) return world.members.some(isBarred) || world.members.length < 3
  return tying.some((one) => ledger.homesOf(one).some(isBarred)) || (ties(given) && world.members.length < 3)
}

/** What `service ps` and `status` say. */
function textOf({ cluster: { store }, clock }: FolderWorld, { serviceName, status }: Task): string {
  const facts = { nowMs: clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  const problems = atOnce(findProblems(store, facts)).filter(({ Object: { Name } }) => Name === serviceName)
  const said = problems.flatMap(({ Cause, Advice, Command }) => [Cause, Advice, Command && `\`${Command}\``])
  return [...new Set([status.error, ...said])].filter(Boolean).join(' | ')
}

function commandsIn(text: string): readonly string[] {
  // The second command of such a pair works only after the first.
  const found = [
    ...text
      .replace(/after (`[^`]+`), `[^`]+`/g, '$1')
      .matchAll(/`swarmctl ([^`]+)`|label (io\.swarmctl\.\w+=anywhere)/g),
  ]
  return [...new Set(found.map(([, command, label]) => command?.replaceAll("'", '') ?? `--label-add ${label}`))]
}

/** undefined for a command that changes nothing, or that needs work by hand first. */
function remedyOf(world: FolderWorld, task: Task, line: string): Remedy | undefined {
  const { cluster, ledger } = world
  const words = line.split(' ')
  const places = words.flatMap((reference) => {
    const [volume] = matchingVolumes(cluster.store, reference)
    const [, host = volume?.nodeId, name = volume?.spec.Name] = /^(n\d)\/(.+)$/.exec(reference) ?? []
    const node = cluster.nodes.find((one) => one.name === (volume?.nodeId ?? host))
    return node && name ? [{ node, name, reference }] : []
  })
  const [place] = places
  const last = words.at(-1)!
  const service = cluster.store.byName('service', last) ? last : task.serviceName
  const [, label] = /--label-add (\S+)=anywhere/.exec(line) ?? []
  const [, constraint] = /--constraint-rm (\S+)/.exec(line) ?? []
  if (line.startsWith('node update --availability active'))
    return () => world.updateNode(last, { Availability: 'active' })
  if (constraint) return () => world.constrain((all) => all.filter((one) => one !== constraint), service)
  if (label)
    return () => {
      ledger.release(service)
      return world.updateService(
        line,
        (spec) => ({ ...spec, Labels: { ...spec.Labels, [label]: 'anywhere' } }),
        service,
      )
    }
  if (!place) return undefined
  const { node, name, reference } = place
  if (line.startsWith('volume use')) return () => world.use(node, name)
  if (line.startsWith('volume move')) {
    const others = roomFor(world, task, isFolder(name)).filter((one) => one !== node)
    const targets = /^NODE2?$/.test(last) ? others.map((one) => one.name) : [last]
    if (targets.length === 0) return undefined
    // An operator whose move is refused for one node tries the next.
    return async () => {
      let refusal = ''
      for (const to of targets) {
        refusal = await world.move(node, name, to)
        if (!refusal) break
      }
      return refusal
    }
  }
  if (line.startsWith('volume rm --force'))
    return async () => {
      const refusals = []
      for (const one of places) refusals.push(await world.giveUp(one.node, one.name, one.reference))
      return refusals.join('')
    }
  if (line.startsWith('backup restore'))
    return () => {
      world.named.add(name)
      world.named.add(world.source)
      for (const { spec } of cluster.store.servicesMounting(name)) ledger.release(spec.Name ?? '')
      ledger.release(service)
      return world.command(line, async () => {
        const plan = await restoreVolumes(cluster.maintenance(), { Name: reference, DryRun: true })
        const Agreed = plan.Volumes.map(({ Snapshot }) => Snapshot)
        return restoreVolumes(cluster.maintenance(), { Name: reference, Agreed })
      })
    }
  return undefined
}
