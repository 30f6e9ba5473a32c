// The loop of `cluster upgrade` and `cluster reboot` on a model, which throws if a node changes too early.

import t from 'tap'
import { PIN_LABEL, ROLLOUT_LABEL, type RolloutKind, rolloutOf } from '../../src/api/cluster/rollout.ts'
import { type RolloutOptions, RolloutRun } from '../../src/cli/commands/cluster/rolling/rollout-run.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { RollingWorld } from '../support/rolling-world.ts'
import { quickOrFull, quickTest } from '../support/soak.ts'

const DAY_MS = 86_400_000
const SEEDS = quickOrFull(6, 100)
const KILLED = 'the client is killed'
const ids = new SeededRandom(0)

interface Options extends Partial<RolloutOptions> {
  /** is called before and after each request that changes something, and may throw */
  readonly atStep?: () => void
}

/** @returns the message with which the run has stopped; '' if it has finished */
function start(
  world: RollingWorld,
  kind: RolloutKind,
  { atStep = () => {}, ...options }: Options = {},
): Promise<string> {
  const slow = <T extends object>(target: T): T =>
    Object.fromEntries(
      Object.entries(target).map(([name, call]: [string, (...args: unknown[]) => Promise<unknown>]) => {
        const isStep = name !== 'read' && name !== 'look'
        const request = async (...args: unknown[]): Promise<unknown> => {
          await sleep(world.clock, 300)
          if (isStep) atStep()
          const answer = await call(...args)
          if (isStep) atStep()
          return answer
        }
        return [name, request]
      }),
    ) as T
  const run = new RolloutRun({
    kind,
    runId: ids.id(),
    reach: { nodeIds: world.machines.map(({ id }) => id) },
    managers: slow(world.managers),
    hosts: slow(world.hosts(kind)),
    clock: world.clock,
    isForced: false,
    timeoutMs: undefined,
    say: () => {},
    ...(kind === 'upgrade' && { pinId: '1' }),
    endsPin: kind === 'rollback',
    ...options,
  })
  return run.run().then(() => '', errorMessage)
}

const roll = (world: RollingWorld, kind: RolloutKind, options?: Options): Promise<string> =>
  world.clock.wait(start(world, kind, options), DAY_MS)
const three = (): RollingWorld => new RollingWorld(new SeededRandom(1), 3, 1)
const versions = ({ machines }: RollingWorld): string => machines.map(({ version }) => version).join(' ')

function drawWorld(seed: number): RollingWorld {
  const world = new RollingWorld(new SeededRandom(seed), [1, 2, 3, 5][seed % 4]!, seed % 3)
  // A later run cannot read the unlock key while there is no leader.
  world.hasAutolock = seed % 4 >= 2 && seed % 3 !== 1
  return world
}

for (const kind of ['upgrade', 'reboot'] as const) {
  t.test(`${kind}: after a kill at any step, the next run finishes, and each node changes once`, async (t) => {
    let kills = 0
    for (let seed = 0; seed < SEEDS; seed++) {
      for (let at = 0, isKilled = true; isKilled; at++) {
        const world = drawWorld(seed)
        let steps = 0
        const atStep = (): void => {
          if (steps++ === at) throw new Error(KILLED)
        }
        let outcome = await roll(world, kind, { atStep })
        isKilled = outcome === KILLED
        if (isKilled) kills++
        await world.clock.advance((at % 3) * 6_000)
        const hasEnded = world.changed.length > 0 && !(ROLLOUT_LABEL in world.labels)
        if (isKilled) outcome = hasEnded ? '' : await roll(world, kind)
        const found = [outcome, world.changed.toSorted(), Object.keys(world.labels), world.changed.at(-1)]
        const wanted = ['', world.machines.map(({ id }) => id), kind === 'upgrade' ? [PIN_LABEL] : [], 'n1']
        if (JSON.stringify(found) !== JSON.stringify(wanted)) t.same(found, wanted, `seed ${seed}, step ${at}`)
      }
    }
    t.ok(kills > 10 * SEEDS, `${kills} kills`)
  })

  t.test(`${kind}: of two operators, the later one finishes and the earlier one stops`, async (t) => {
    for (let seed = 0; seed < 4 * SEEDS; seed++) {
      const world = new RollingWorld(new SeededRandom(seed), 3, 1)
      const first = start(world, kind)
      await world.clock.advance(700 + ((seed * 1_130) % 20_000))
      const outcomes = await world.clock.wait(Promise.all([first, start(world, kind)]), DAY_MS)
      t.match(
        [...outcomes, world.changed.join(' ')],
        [/another run has taken over/, /^$/, /^n4 n2 n3 n1$/],
        `seed ${seed}`,
      )
    }
  })
}

quickTest('a rollback takes over an upgrade at any moment, and ends the pin', async (t) => {
  for (let afterMs = 2_000; afterMs < 70_000; afterMs += 3_300) {
    const world = three()
    const upgrade = start(world, 'upgrade')
    await world.clock.advance(afterMs)
    const [, outcome] = await world.clock.wait(Promise.all([upgrade, start(world, 'rollback')]), DAY_MS)
    t.same([outcome, versions(world), world.labels], ['', 'old old old old', {}], `after ${afterMs} ms`)
  }
})

quickTest('a reboot refuses to begin while an upgrade is at a node', async (t) => {
  const world = three()
  const upgrade = start(world, 'upgrade')
  await world.clock.until(() => world.changed.length > 0, DAY_MS)
  t.match(await roll(world, 'reboot'), /"swarmctl cluster upgrade" has not finished with node n4/)
  t.equal(await world.clock.wait(upgrade, DAY_MS), '')
})

for (const fault of ['bad-package', 'never-connects'] as const) {
  t.test(`an upgrade stops at a node with the fault ${fault}, which keeps its old version`, async (t) => {
    const world = three()
    world.hasAutolock = true
    world.machine('n2').fault = fault
    t.match(await roll(world, 'upgrade'), /has stopped at node n2/)
    t.equal(versions(world), 'old old old new')
    t.same([rolloutOf({ Labels: world.labels })?.turn, world.labels[PIN_LABEL]], [undefined, '1'])
  })
}

quickTest('a node that does not come back stops every run, until it is removed', async (t) => {
  const world = three()
  world.machine('n4').fault = 'never-returns'
  for (const _run of [1, 2])
    t.match(await roll(world, 'reboot'), /stopped at node n4.*does not answer over ssh.*remove it/s)
  t.same(world.changed, ['n4'])
  world.machines.pop()
  world.isCopyBehind = false
  for (const replica of world.replicas) replica.runs = true
  t.equal(await roll(world, 'reboot'), '')
})

quickTest('a replica that does not return stops the next run too, unless it is forced', async (t) => {
  const world = three()
  world.startsFail = true
  for (const [at, nodeId] of ['n4', 'n1'].entries()) world.replicas[at]!.nodeId = nodeId
  for (const _run of [1, 2]) t.match(await roll(world, 'reboot'), /service web runs 1 of 2 replicas/)
  t.same(world.changed, ['n4'])
  await roll(world, 'reboot', { isForced: true })
  t.same(world.changed.slice(0, 3), ['n4', 'n2', 'n3'])
})

quickTest('a replica that was missing before blocks nothing', async (t) => {
  const world = three()
  world.startsFail = true
  world.replicas[0]!.runs = false
  t.equal(await roll(world, 'upgrade'), '')
})

quickTest('no node reboots with both replicas, or with a running job', async (t) => {
  const world = three()
  for (const replica of world.replicas) replica.nodeId = 'n4'
  world.hasJob = true
  t.match(await roll(world, 'reboot'), /job migrate runs there/)
  Object.assign(world, { hasJob: false, startsFail: true })
  t.match(await roll(world, 'reboot'), /service web has no replica on another node/)
  t.same(world.changed, [])
})

quickTest('not even --force costs the managers their majority', async (t) => {
  const world = three()
  Object.assign(world.machine('n3'), { state: 'off', fault: 'never-returns' })
  const reach = { nodeIds: ['n1', 'n2', 'n4'] }
  t.match(await roll(world, 'upgrade', { isForced: true, reach }), /without n2, the managers would lose their majority/)
  t.same(world.changed, ['n4'])
})

quickTest('the machine on which the client runs reboots last', async (t) => {
  const world = three()
  await roll(world, 'reboot', { reach: { nodeIds: ['n1', 'n2', 'n3', 'n4'], ownNodeId: 'n4' } })
  t.same(world.changed, ['n2', 'n3', 'n1', 'n4'])
})

quickTest('a damaged label counts as no rollout', async (t) => {
  for (const text of ['', 'null', '{', '[]', '{"kind":"reboot"}'])
    t.equal(rolloutOf({ Labels: { [ROLLOUT_LABEL]: text } }), undefined, text)
})
