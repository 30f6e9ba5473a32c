// Runs one folder case, and searches for one that fails.

import fc from 'fast-check'
import { LEVELS, OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import { CLUSTER } from '../../../src/api/settings/cluster.ts'
import { errorMessage } from '../../../src/lib/errors.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { noteMovedIn } from '../../../src/manager/control/stacks/moved-in.ts'
import { claimVolume } from '../../../src/manager/control/volumes/volume-claims.ts'
import { updateTo } from '../../../src/manager/store/types.ts'
import { MOUNT_POINT } from '../machine/simulated-folders.ts'
import { FolderCarry } from './folder-carry.ts'
import { FOLDER_CASES, type FolderCase } from './folder-case.ts'
import { FolderGuard } from './folder-guard.ts'
import { has } from './folder-ledger.ts'
import { companySpec, mainSpec } from './folder-specs.ts'
import { deploy, performFolderStep } from './folder-steps.ts'
import { endWaits } from './folder-waits.ts'
import { type FolderFailure, FolderWorld } from './folder-world.ts'
import { drawing } from './search.ts'

export interface FolderFinding extends FolderFailure {
  readonly given: FolderCase
}

/** Shrinking ends after this many cases. */
const MOST_SHRINKS = 40
/** A node reports the first write to a small folder within this time. */
const REPORT_MS = 500

/** Resolves with the first failure; undefined if the case passes. */
export async function runFolderCase(
  given: FolderCase,
  trace?: (line: string) => void,
): Promise<FolderFailure | undefined> {
  const world = new FolderWorld(given, trace)
  await play(world).catch((error: unknown) => world.breach('no-error', errorMessage(error)))
  return world.failure
}

export function folderCaseOf(seed: number, kind: keyof typeof FOLDER_CASES = 'any'): FolderCase {
  return fc.sample(FOLDER_CASES[kind], drawing(seed))[0]!
}

/** The smallest case that fast-check reaches from the seed's own, and that breaks the same check. */
export async function shrinkFolderCase(seed: number, finding: FolderFinding): Promise<FolderFinding> {
  let smallest = finding
  let runs = 0
  const holds = async (given: FolderCase): Promise<boolean> => {
    const found = ++runs > MOST_SHRINKS ? undefined : await runFolderCase(given)
    if (found?.check !== finding.check) return true
    smallest = { ...found, given }
    return false
  }
  const { carries, isOfCompose } = finding.given
  await fc.check(
    fc.asyncProperty(FOLDER_CASES[carries ? 'carry' : isOfCompose ? 'compose' : 'any'], holds),
    drawing(seed),
  )
  return smallest
}

async function play(world: FolderWorld): Promise<void> {
  const { given, cluster, clock } = world
  const work = (): void => {
    for (const { volumes } of cluster.nodes) volumes.work()
  }
  const guard = given.isOfCompose && new FolderGuard(world)
  const carry = guard && given.carries && new FolderCarry(world, guard)
  await setUp(world, guard)
  world.hasBegun = true
  work()
  await clock.advance(REPORT_MS)
  if (carry) return carry.play()
  for (const step of given.steps) {
    await performFolderStep(world, step, guard)
    await clock.advance(step.seconds * 1_000)
    work()
    guard?.check(`after the step "${step.kind}"`)
    if (world.failure) return
  }
  await endWaits(world)
  // A rename that has failed is repeated after 30 s.
  await world.settle()
  world.ledger.checkFolders()
  checkOldFolders(world)
  await guard?.leave()
}

async function setUp(world: FolderWorld, guard: FolderGuard | undefined): Promise<void> {
  const { given, cluster, clock } = world
  cluster.start()
  await clock.advance(1_000)
  await setLevel(world, given.level === 'new' ? LEVELS.folderData : OLDEST_LEVEL)
  await world.command('network create net', () => createNetwork(cluster.request(), { Name: 'net' }))
  if (guard) await moveIn(world, guard)
  for (const spec of [mainSpec(given, world.main), companySpec(given)]) {
    if (!spec) continue
    const refusal = await deploy(world, spec)
    if (refusal) throw new Error(refusal)
    await world.settle()
  }
  if (given.level !== 'raised') return
  const containers = (): string => JSON.stringify(cluster.nodes.map(({ volumes }) => [...volumes.running.keys()]))
  const before = containers()
  await setLevel(world, LEVELS.folderData)
  await world.settle()
  if (containers() !== before) world.breach('upgrade-is-quiet', 'a task is restarted')
}

/** The requests of the first `up`. Compose ran on the last node, which a task would not choose by itself. */
async function moveIn(world: FolderWorld, guard: FolderGuard): Promise<void> {
  const { cluster, source: Path, main: Service } = world
  const home = cluster.nodes.at(-1)!
  for (const node of cluster.nodes) if (node !== home && Path !== MOUNT_POINT) node.folders.set(Path, undefined)
  const flags = { IsFile: false, IsReadOnly: false, IsLocking: false, IsInVolume: false }
  const Folders = [{ Name: './data', Path, RealPath: Path, NodeID: home.name, FolderID: '', ...flags }]
  await guard.up()
  const refusal = await world.command('up', async () => {
    await claimVolume(cluster.request(), { Name: Path, Node: home.name, Slots: [{ Service, Slot: 1 }] })
    await noteMovedIn(cluster.request(), 'shop', { Folders })
  })
  if (refusal) throw new Error(refusal)
}

/** Also lets nodes resume their tasks. */
function setLevel(world: FolderWorld, featureLevel: number): Promise<string> {
  const { store } = world.cluster
  const own = store.cluster()!
  const spec = { ...own.spec, Labels: { [CLUSTER.resume.label]: 'true' } }
  const change = [updateTo({ ...own, spec, featureLevel })]
  return world.command(`level ${featureLevel}`, () => world.cluster.request().proposer.propose(change))
}

/** After a move, no other node has the data under its name, unless the operator has copied it there. */
function checkOldFolders({ given, members, source, named, breach }: FolderWorld): void {
  if (!named.has(source) || given.data === 'shared folder' || given.steps.some(({ kind }) => kind.endsWith('by hand')))
    return
  const reachable = members
    .filter(({ isOn }) => isOn)
    .map(({ name, folders }) => ({ name, writes: folders.at(source) }))
  for (const { name, writes: [first] = [] } of reachable) {
    const twin = first?.wallMs && reachable.find((other) => other.name !== name && has(other.writes, first))
    if (twin) breach('move-is-asked', `both ${name} and ${twin.name} have ${source} after its move`)
  }
}
