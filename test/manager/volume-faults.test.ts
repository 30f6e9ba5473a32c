// Volumes on machines that half work: moves that keep failing, broken tunnels, lost identities, wrong clocks and reset disks.

import t from 'tap'
import { REBOOT_MS, ROLLOUT_LABEL, type Rollout } from '../../src/api/cluster/rollout.ts'
import type { StreamFrame } from '../../src/api/messages/dispatcher.ts'
import { Tunnel } from '../../src/api/messages/tunnel.ts'
import { chosen, firstLineage, granted, type Lineage } from '../../src/api/volumes/lineage.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { volumeRenderer } from '../../src/manager/control/volumes/volumes.ts'
import { why } from '../../src/manager/control/why/why.ts'
import type { Links } from '../../src/manager/links/links.ts'
import { NodeCommands } from '../../src/manager/links/node-commands.ts'
import { ClusterMap } from '../../src/manager/placement/cluster-map.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { hasOutdatedCopy } from '../../src/manager/volumes/advice/problems.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { abandonMove, completeMove, withMove } from '../../src/manager/volumes/moves/moves.ts'
import { takeoverOf } from '../../src/manager/volumes/moves/recovery.ts'
import { Transfer } from '../../src/manager/volumes/moves/transfer.ts'
import { serveCommand } from '../../src/worker/streams/serve-command.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import type { SimulatedEngine } from '../sim/machine/simulated-engine.ts'
import { SimulatedVolumes } from '../sim/machine/simulated-volumes.ts'
import { listed } from './support/problem-watch.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { COPIED, DATA, keep, places, random, record, report, spec, start, step } from './support/volume-cluster.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS

const shown = (c: SmallCluster) => volumeRenderer(c.store, () => undefined, c.clock.wallMs())(record(c))

/** The swarmd of n1 has stopped, and n2 reports the volume of n1. */
async function foundTwice(): Promise<SmallCluster> {
  const c = await start(spec([DATA]))
  const lineage = granted(firstLineage('data', 's1'), { serviceName: 'db', slot: 1 }, '')
  await report(c, 'n1', { lineage })
  await setAway(c, true)
  await report(c, 'n2', { lineage })
  await keep(c)
  return c
}

const setAway = (c: SmallCluster, isAway: boolean) =>
  c.changeNode('n1', () => ({ awayUntil: isAway ? formatTime(c.clock.wallMs() + 60_000) : undefined }) as object)
const ofVolumes = (c: SmallCluster) => listed(c).filter((line) => line.includes(' volume: '))

t.test('the volume of a machine that has joined again has not diverged from itself', async (t) => {
  const c = await foundTwice()
  t.same([ofVolumes(c), record(c).rivals], [[], undefined])
  await c.takeDown('n1')
  await keep(c)
  t.same([await places(c), ofVolumes(c), c.store.list('volume').length], ['n2', [], 1])
})

t.test('the volume of a clone has diverged when the original returns, and stays so during a restart', async (t) => {
  const c = await foundTwice()
  for (const isAway of [false, true]) {
    await setAway(c, isAway)
    await keep(c)
    t.same(ofVolumes(c), ['critical volume: volume data has diverged'])
  }
})

t.test('a failed move stays listed during its retry, until that succeeds', async (t) => {
  const c = await start(spec([DATA]))
  const unmoved = (afterMs = 0) =>
    listed(c, { nowMs: c.clock.wallMs() + afterMs }).filter((line) => line.includes('could not move')).length
  await report(c, 'n1', {})
  await c.setAvailability('n1', 'drain')
  await keep(c)
  await c.write(abandonMove(c.store, [record(c)], record(c).move!, 'no space', c.clock.wallMs()))
  t.match([unmoved(), shown(c).Problem], [1, { Message: /no space/ }])
  await c.clock.advance(31_000)
  await keep(c)
  const move = { ...record(c).move!, phase: 'stopping' } as const
  t.same([move.cause, unmoved(), unmoved(2 * HOUR_MS)], ['drain', 1, 1])
  t.equal(shown(c).Problem, undefined, 'a waiting command would take it for the result')
  await c.write(withMove([record(c)], move))
  t.equal(unmoved(), 1)
  await c.write(completeMove(c.store, [record(c)], move, new Map(), { nowMs: c.clock.wallMs(), random }))
  t.equal(unmoved(), 0)
})

t.test('a drain tries the next node at once if its target is out, but not if the copy has filled it', async (t) => {
  for (const isFull of [false, true]) {
    const c = await start(spec([DATA]))
    await report(c, 'n1', {})
    await c.setAvailability('n1', 'drain')
    await keep(c)
    const { toNodeId } = record(c).move!
    const DiskPressure = [{ Path: '/', FreeBytes: 1, SizeBytes: 99 }]
    if (isFull) await c.changeNode(toNodeId, ({ description }) => ({ description: { ...description, DiskPressure } }))
    else await c.takeDown(toNodeId)
    await keep(c)
    t.equal(record(c).move?.toNodeId, isFull ? undefined : 'n3')
  }
})

t.test('a drained volume that no node can take looks for room every few seconds', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', {})
  for (const id of ['n3', 'n2', 'n1']) await c.setAvailability(id, 'drain')
  await keep(c)
  t.same(step(c, record(c)), { kind: 'rest', untilMs: c.clock.wallMs() + 5_000 })
  const { message, at } = record(c).problem!
  t.match(message, /^it stays on its drained node: .* \(n2, n3: db cannot run there: .*drain.*\)$/)
  await c.clock.advance(5_000)
  await c.setAvailability('n3', 'pause')
  await keep(c)
  t.match(record(c).problem, { message: /; n3: .*pause/, at }, 'a new reason does not make the problem new')
})

t.test('a replica that has stopped for a move keeps its room on the target, until the move fails', async (t) => {
  const Resources = { Reservations: { MemoryBytes: 2e9 } }
  const TaskTemplate = { ContainerSpec: { Image: 'ok' }, Resources, Placement: { Constraints: ['node.id==n2'] } }
  const move = { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'installing' } as const
  for (const succeeds of [true, false]) {
    const c = await start({ ...spec([DATA]), TaskTemplate: { ...spec([DATA]).TaskTemplate, Resources } })
    await c.changeNode('n2', ({ description }) => ({
      description: { ...description, Resources: { MemoryBytes: 3e9 } },
    }))
    await report(c, 'n1', {})
    await c.write(withMove([record(c)], move))
    await keep(c)
    t.equal(await places(c), '')
    await c.create('rival', { ...spec([]), TaskTemplate })
    t.equal(await places(c, 'rival'), '')
    const nowMs = c.clock.wallMs()
    const told = JSON.stringify(why(c.store, c.service('rival'), ClusterMap.of(c.store), { nowMs, limit: 1 }))
    t.match(told, /no node is suitable.*on node n2, the memory is held by service db/)
    if (succeeds) await c.write(completeMove(c.store, [record(c)], move, new Map(), { nowMs, random }))
    else await c.write(abandonMove(c.store, [record(c)], move, 'no space', nowMs))
    t.same([await places(c), await places(c, 'rival')], succeeds ? ['n2', ''] : ['n1', 'n2'])
  }
})

t.test('a drain avoids a node with broken tunnels, and a move to it has a warning', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', {})
  const cut = (id: string, ...peers: readonly string[]) =>
    c.changeNode(id, () => ({
      dataPath: { ...QUIET_REPORT, brokenPaths: peers.map((nodeId) => ({ nodeId, mtu: 0, encrypted: false })) },
    }))
  await cut('n2', 'n1', 'n3')
  await c.setAvailability('n1', 'drain')
  await keep(c)
  t.same([shown(c).Move?.Node, shown(c).Move?.Warning], ['n3', undefined])
  await c.write(withMove([record(c)], { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'copying' }))
  t.match(shown(c).Move, { Warning: /^the tunnel between node n2 and n1, n3 does not work/ })
})

t.test('no copy takes over while `cluster reboot` waits for the node of the volume', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', {})
  const nowMs = c.clock.wallMs()
  await c.write([
    updated(record(c), { copies: [{ nodeId: 'n2', generation: 1, takenAt: formatTime(nowMs), pauseMs: 0 }] }),
  ])
  await c.takeDown('n1')
  await setAway(c, true)
  const waitMs = async (nodeId: string): Promise<number> => {
    const cluster = c.store.cluster()!
    const turn = { nodeId, bootId: 'b' }
    const rollout: Rollout = { kind: 'reboot', runId: 'r', startedAt: '', tolerated: {}, doneNodeIds: [], turn }
    await c.write([
      updateTo({ ...cluster, spec: { ...cluster.spec, Labels: { [ROLLOUT_LABEL]: JSON.stringify(rollout) } } }),
    ])
    const takeover = takeoverOf(c.store, [record(c)], { nowMs })
    return takeover.kind === 'due' ? takeover.atMs - nowMs : Number.NaN
  }
  t.ok((await waitMs('n1')) > REBOOT_MS)
  t.ok((await waitMs('n2')) < REBOOT_MS)
})

t.test('a date from the future neither keeps a copy fresh, nor makes it too old', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', {})
  const nowMs = c.clock.wallMs()
  const copied = (...offsetsMs: readonly number[]) => {
    const takenAts = offsetsMs.map((offsetMs) => formatTime(nowMs + offsetMs))
    const copies = takenAts.map((takenAt, at) => ({ nodeId: `n${at + 2}`, generation: 1, takenAt, pauseMs: 0 }))
    return c.write([updated(record(c), { copies })])
  }
  await copied(YEAR_MS)
  t.ok(hasOutdatedCopy(c.store, record(c), nowMs))
  await copied(YEAR_MS, 0)
  t.notOk(hasOutdatedCopy(c.store, record(c), nowMs))
  await c.takeDown('n1')
  for (const [takenMs, lostMs, kind] of [
    [YEAR_MS, 0, 'never'],
    [0, YEAR_MS, 'due'],
    [-HOUR_MS, YEAR_MS, 'never'],
    [YEAR_MS, YEAR_MS, 'due'],
    [YEAR_MS, YEAR_MS + HOUR_MS, 'never'],
  ] as const) {
    await copied(takenMs)
    await c.changeNode('n1', () => ({ downSince: formatTime(nowMs + lostMs) }))
    t.equal(takeoverOf(c.store, [record(c)], { nowMs }).kind, kind, `copied at ${takenMs}, lost at ${lostMs}`)
  }
})

/** The volume on n1 and its copies on n2. Its record has the lineage `known`, and no survey follows. */
async function copying(known: Lineage) {
  const c = await start(spec([DATA]))
  await report(c, 'n1', { lineage: known })
  const { clock } = c
  const { signal } = new AbortController()
  const node = () => new SimulatedVolumes({ up: true } as SimulatedEngine, clock, random)
  const [source, target] = [node(), node()]
  const commands = new NodeCommands(async (nodeId, command) => {
    const towards = (other: () => Tunnel) => ({
      send: (frame: StreamFrame) => void clock.setTimer(1, () => other().receive(frame)),
      close: () => void clock.setTimer(1, () => other().lost()),
    })
    const near: Tunnel = new Tunnel(towards(() => far))
    const far: Tunnel = new Tunnel(towards(() => near))
    void serveCommand({ volumes: nodeId === 'n1' ? source : target, clock }, structuredClone(command), far, signal)
    return near
  }, clock)
  const relayed: Pick<Links, 'during'> = { during: (_nodeIds, linked, work) => work({ detour: 'no link' }, linked) }
  const options = {
    toNodeId: 'n2',
    history: '',
    commands,
    links: relayed as Links,
    onProgress: () => {},
    clock,
    signal,
  }
  let generation = 0
  return {
    source,
    copiedRows: () => target.disks().map(({ writes }) => writes.length),
    setDisk: (lineage: Lineage, rows: number): void => {
      const writes = Array.from({ length: rows }, (_, at) => ({ id: String(at), name: 'data', wallMs: 0 }))
      source.volumes.set('data', { stamp: 's1', labels: {}, writes, lineage })
    },
    copy: (maxPauseMs = 1_000): Promise<string | undefined> => {
      const volume = record(c)
      const copies = [{ nodeId: 'n2', generation, takenAt: '', pauseMs: 0 }]
      const made = new Transfer({ ...options, group: [{ ...volume, copies }] }).finish(++generation, maxPauseMs)
      return clock.wait(
        made.then(() => 'copied', errorCode),
        60_000,
        'the copy',
      )
    },
  }
}

const SNAPSHOT = firstLineage('data', 's1')

t.test('no copy or move takes data from a disk that was reset, also before a survey has noticed it', async (t) => {
  const choice = chosen(SNAPSHOT, { branch: 'b', stamp: 's1', history: '', stillAt: '', replaces: [] })
  for (const [what, known, current] of [
    ['the record has a later state', { ...SNAPSHOT, state: 2 }, { ...SNAPSHOT, state: 2 }],
    ['only the copy has a later state', SNAPSHOT, SNAPSHOT],
    ['the record has a later branch', choice, choice],
  ] as const) {
    const { source, setDisk, copy, copiedRows } = await copying(known)
    setDisk(current, 23)
    t.equal(await copy(), 'copied')
    setDisk(SNAPSHOT, 6)
    t.same([await copy(), await copy(0), copiedRows()], ['VOLUME_MISSING', 'VOLUME_MISSING', [23]], what)
    t.same(source.volumes.get('data')?.lineage, SNAPSHOT, 'the attempts do not make the data look newer')
  }
})
