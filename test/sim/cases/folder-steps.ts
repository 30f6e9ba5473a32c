// Performs the steps of a folder case. A step that makes no sense where it stands, such as the unmount of a busy disk, does nothing.

import { isFolder } from '../../../src/api/mounts/stored-folders.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { removeNode } from '../../../src/manager/control/cluster/nodes.ts'
import { createService, removeService } from '../../../src/manager/control/services/services.ts'
import { pruneVolumes } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import { stopMove } from '../../../src/manager/control/volumes/volumes.ts'
import { volumeBlockers } from '../../../src/manager/volumes/removal/retirement.ts'
import { MOUNT_POINT } from '../machine/simulated-folders.ts'
import { wrapped } from './case.ts'
import type { CaseNode } from './case-node.ts'
import { checkBackup } from './folder-backups.ts'
import { type FolderStep, ties } from './folder-case.ts'
import type { FolderGuard } from './folder-guard.ts'
import { FIT, jobSpec, mainSpec } from './folder-specs.ts'
import { wantedData } from './folder-waits.ts'
import type { FolderWorld } from './folder-world.ts'
import { rebalance } from './perform.ts'

/** Longer than a node waits for a leader before it acts alone. */
const ALONE_MS = 90_000
const SILENCE_MS = 330_000

export async function performFolderStep(
  world: FolderWorld,
  { kind, node: number }: FolderStep,
  guard: FolderGuard | undefined,
): Promise<unknown> {
  const { cluster, clock, ledger, members, source, given } = world
  const homes = ledger.owned.filter(({ service }) => service === world.main).flatMap((one) => ledger.homesOf(one))
  const byData = members.toSorted((a, b) => Number(!homes.includes(a)) - Number(!homes.includes(b)))
  const [node, other] = [wrapped(byData, number), wrapped(byData, number + 1)]
  world.trace(`STEP ${kind} (${node.name})`)
  switch (kind) {
    case 'drain':
    case 'activate':
      return world.updateNode(node.name, { Availability: kind === 'drain' ? 'drain' : 'active' })
    case 'unlabel':
      return world.updateNode(node.name, { Labels: {} })
    case 'power off':
      return node.isOn && node.powerOff()
    case 'power on':
      return members.find(({ isOn }) => !isOn)?.powerOn()
    case 'cut':
      return clock.wait(cluster.cut([node.name], ALONE_MS), 2 * ALONE_MS)
    case 'long silence':
      if (node.isOn) node.powerOff()
      return clock.advance(SILENCE_MS)
    case 'crash':
      return crash(node)
    case 'election':
      return clock.wait(cluster.elect(), ALONE_MS)
    case 'restart swarmd':
      node.killSwarmd()
      await clock.advance(1_000)
      return node.startSwarmd()
    case 'update':
      return world.updateService('--force', ({ TaskTemplate: task, ...spec }) => ({
        ...spec,
        TaskTemplate: { ...task, ForceUpdate: (task?.ForceUpdate ?? 0) + 1 },
      }))
    case 'scale to 0':
    case 'scale to 1':
    case 'scale to 2':
      return scale(world, Number(kind.at(-1)))
    case 'add a constraint that all meet':
      return world.constrain((all) => [...all, 'node.role==worker'])
    case 'rule out':
      return world.constrain(() => [FIT, `node.hostname!=${node.name}`])
    case 'lift constraints':
      return world.constrain(() => [FIT])
    case 'rebalance':
      return world.command('rebalance --volumes', () => rebalance(cluster, true))
    case 'move':
      return source && move(world, node, other)
    case 'stop the move':
      return world.command('volume move --stop', () => stopMove(cluster.request(), `${byData[0]!.name}/${source}`))
    case 'move the volume':
      return world.move(node, 'shop_own-1', other.name)
    case 'copy by hand':
      return copy(world, node, other)
    case 'move by hand':
      return moveByHand(world, node, other)
    case 'empty by hand':
      return empty(world, node)
    case 'unmount':
      if (!isBusy(node)) node.folders.unmount()
      return
    case 'reboot without the disk':
      return rebootWithoutDisk(world, node)
    case 'resume without the disk': {
      const away = cluster.rebootLeader(ALONE_MS)
      await rebootWithoutDisk(world, node)
      return clock.wait(away, 2 * ALONE_MS)
    }
    case 'crash alone without the disk': {
      const away = cluster.cut([node.name], ALONE_MS)
      await world.settle()
      crash(node)
      node.folders.unmount()
      return clock.wait(away, 2 * ALONE_MS)
    }
    case 'mount':
      for (const one of members) one.folders.mount()
      return
    case 'give up':
      return isFolder(source) && world.giveUp(node, source)
    case 'prune':
      return world.command('volume prune', () => pruneVolumes(cluster.maintenance()))
    case 'retire':
      return members.length > 2 && retire(world, node)
    case 'remove by force':
      if (members.length <= 2) return
      if (node.isOn) node.powerOff()
      return world.command(`node rm --force ${node.name}`, () => removeNode(cluster.request(), node.name, true))
    case 'deploy again':
      return guard ? downAndUp(world, guard, number > 0) : redeploy(world, world.main)
    case 'rename':
      return source && redeploy(world, `${world.main}2`)
    case 'run a job':
      if (!source) return
      await deploy(world, jobSpec(given, other.name))
      await world.settle()
      return remove(world, 'shop_job')
    case 'back up':
      return checkBackup(world)
  }
}

export function deploy(world: FolderWorld, spec: ServiceSpec): Promise<string> {
  return world.command(`service create ${spec.Name}`, () => createService(world.cluster.request(), spec, ''))
}

function remove(world: FolderWorld, name: string): Promise<string> {
  return world.command(`service rm ${name}`, () => removeService(world.cluster.request(), name))
}

async function redeploy(world: FolderWorld, name: string): Promise<void> {
  const { Mode = {}, TaskTemplate: { Placement = {} } = {} } = world.service.spec
  await remove(world, world.main)
  await world.settle()
  if (name !== world.main) world.ledger.rename(world.main, name, (Mode.Replicated?.Replicas ?? 0) <= 1)
  world.main = name
  const spec = mainSpec(world.given, name)
  await deploy(world, { ...spec, Mode, TaskTemplate: { ...spec.TaskTemplate, Placement } })
}

async function downAndUp(world: FolderWorld, guard: FolderGuard, isForced: boolean): Promise<void> {
  const specs = world.cluster.store.servicesOfStack('shop').map(({ spec }) => spec)
  await guard.down(isForced)
  await guard.up()
  for (const spec of specs) await deploy(world, spec)
}

function scale(world: FolderWorld, Replicas: number): Promise<string> {
  return world.updateService(`--replicas ${Replicas}`, (spec) => ({ ...spec, Mode: { Replicated: { Replicas } } }))
}

async function move(world: FolderWorld, from: CaseNode, to: CaseNode): Promise<void> {
  const refusal = await world.move(from, world.source, to.name)
  const isFirst =
    world.given.steps[0]?.kind === 'move' && world.given.steps.filter(({ kind }) => kind === 'move').length === 1
  const isFree =
    world.ledger.owned.some(({ node, last }) => node === from && last.name === world.source) &&
    !to.volumes.contentsOf(world.source)?.length
  if (refusal && isFirst && isFree && ties(world.given) && world.source !== MOUNT_POINT)
    world.breach('act-wins', `\`volume move\` is refused: ${refusal}`)
}

function crash({ engine }: CaseNode): void {
  for (const { taskId } of engine.containers()) engine.crash(taskId, 1)
}

function isBusy({ engine }: CaseNode): boolean {
  return engine.containers().some(({ state }) => state === 'running')
}

async function rebootWithoutDisk({ clock }: FolderWorld, node: CaseNode): Promise<void> {
  if (node.isOn) node.powerOff()
  await clock.advance(5_000)
  node.folders.unmount()
  node.powerOn()
}

/** Copies only into an empty folder. Returns whether it has. */
function copy(world: FolderWorld, from: CaseNode, to: CaseNode): boolean {
  const { source, given } = world
  const writes = from.folders.at(source)
  if (!ties(given) || !from.isOn || !to.isOn || !writes?.length || to.folders.at(source)?.length || isBusy(to))
    return false
  to.folders.set(source, writes)
  return true
}

/** The manual's steps. */
async function moveByHand(world: FolderWorld, from: CaseNode, to: CaseNode): Promise<void> {
  const replicas = world.service.spec.Mode?.Replicated?.Replicas ?? 0
  await scale(world, 0)
  await world.settle()
  if (copy(world, from, to)) {
    await world.settle()
    const refusal = await world.use(to, world.source)
    const isFree = world.given.company === 'none' && world.ledger.owned.length === 1
    if (refusal && isFree) world.breach('act-wins', `\`volume use\` is refused: ${refusal}`)
  }
  await scale(world, replicas)
}

function empty({ source, ledger, given }: FolderWorld, node: CaseNode): void {
  const writes = node.folders.at(source)
  if (!ties(given) || !writes || !node.isOn || isBusy(node)) return
  ledger.delete(writes)
  node.folders.set(source, given.isCreated && source !== MOUNT_POINT ? undefined : [])
}

/** The guide's steps, which end at the first refusal. */
async function retire(world: FolderWorld, node: CaseNode): Promise<void> {
  const { cluster, clock, ledger, given } = world
  await world.updateNode(node.name, { Availability: 'drain' })
  await world.settle()
  const [blocker] = volumeBlockers(cluster.store, node.name, clock.wallMs())
  const needed = wantedData(world).find((one) => ledger.homesOf(one).every((home) => home === node))
  if (blocker) {
    const hasData = node.volumes.disks().length > 0 || (ties(given) && node.folders.all().some(([, all]) => all.length))
    if (!hasData && node.isOn && given.label === 'none')
      world.breach('node-is-held', `${node.name} is held for nothing`)
    return
  }
  if (needed) world.breach('node-is-held', `${node.name} may leave with ${needed.last.name} of ${needed.service}`)
  if (node.isOn) node.powerOff()
  await world.settle()
  await world.command(`node rm ${node.name}`, () => removeNode(cluster.request(), node.name, false))
  if (!cluster.store.get('node', node.name)) ledger.giveUp(node, world.source)
}
