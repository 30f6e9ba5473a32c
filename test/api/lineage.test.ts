// Lineages against a model of contents: in any history of writes, copies, recoveries, archives and choices, they never promise too much.

import fc from 'fast-check'
import t from 'tap'
import {
  branchedOff,
  captured,
  changed,
  chosen,
  contains,
  firstLineage,
  granted,
  installed,
  type Lineage,
  parseLineage,
  replaces,
  reusableGenerations,
  unpacked,
} from '../../src/api/volumes/lineage.ts'

interface Disk {
  lineage: Lineage
  readonly writes: Set<number>
  readonly isCopy: boolean
}

const WRITER = { serviceName: 'db', slot: 1 }
const STILL = { name: 'data', holders: [], history: '', stillAt: '' }
const ACTIONS = [
  'task',
  'stranger',
  'copy',
  'copy while written',
  'install',
  'archive',
  'choose',
  'change kept copy',
] as const

const branching = (branch: string, ...replaced: readonly Lineage[]) => ({
  branch,
  stamp: branch,
  replaces: replaced,
  history: '',
  stillAt: '',
})

function play(steps: readonly (readonly [(typeof ACTIONS)[number], number, number])[]): readonly Disk[] {
  const disks: Disk[] = [{ lineage: firstLineage('data', 's'), writes: new Set([-1]), isCopy: false }]
  for (const [at, [action, first, second]] of steps.entries()) {
    const [volumes, copies] = [disks.filter(({ isCopy }) => !isCopy), disks.filter(({ isCopy }) => isCopy)]
    const [volume, other, copy] = [
      volumes[first % volumes.length]!,
      volumes[second % volumes.length]!,
      copies[second % copies.length],
    ]
    const next = branching(`b${at}`, volume.lineage)
    if (action === 'task' || action === 'stranger') {
      volume.lineage = action === 'task' ? granted(volume.lineage, WRITER, '') : changed(volume.lineage)
      volume.writes.add(at)
    } else if (action === 'copy' || action === 'copy while written') {
      const both = captured(volume.lineage, STILL, action !== 'copy')
      disks.push({ lineage: both.copy, writes: new Set(volume.writes), isCopy: true })
      volume.lineage = both.own
      if (action !== 'copy') volume.writes.add(at)
    } else if (action === 'install' && copy)
      disks.push({ lineage: installed('data', copy.lineage, next), writes: new Set(copy.writes), isCopy: false })
    else if (action === 'archive') disks.push({ lineage: unpacked('data', next), writes: new Set([at]), isCopy: false })
    else if (action === 'choose' && other !== volume) other.lineage = chosen(other.lineage, next)
    else if (action === 'change kept copy' && copy) {
      const lineage = changed(branchedOff({ ...copy.lineage, stamp: `k${at}` }))
      disks.push({ lineage, writes: new Set([...copy.writes, at]), isCopy: false })
    }
  }
  return disks
}

t.test('data never seems to have a write that it lacks, and no two replace each other', async (t) => {
  let contained = 0
  const step = fc.tuple(fc.constantFrom(...ACTIONS), fc.nat(9), fc.nat(9))
  const holds = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const disks = play(steps)
    return disks.every((one) =>
      disks.every((other) => {
        if (replaces(one.lineage, other.lineage) && replaces(other.lineage, one.lineage)) return false
        if (one === other || !contains(one.lineage, other.lineage)) return true
        contained++
        return [...other.writes].every((write) => one.writes.has(write))
      }),
    )
  })
  t.doesNotThrow(() => fc.assert(holds, { seed: 1, numRuns: 300 }))
  t.ok(contained > 1_000, `${contained} pairs were compared`)
})

t.test('a recovery replaces the lost volume until the cluster gives that to a writer again', async (t) => {
  const { copy, own: lost } = captured(granted(firstLineage('data', 's'), WRITER, ''), STILL, true)
  const recovered = installed('data', copy, branching('r', lost))
  t.same([replaces(recovered, lost), contains(recovered, lost), contains(recovered, copy)], [true, false, true])
  const revived = granted(lost, WRITER, '')
  t.same([replaces(recovered, revived), replaces(revived, recovered)], [false, false])
  t.ok(replaces(chosen(revived, branching('c', recovered)), recovered))
})

t.test('a copy is overwritten only if a later one has its writes', async (t) => {
  const first = captured(firstLineage('data', 's'), STILL, true)
  const second = captured(first.own, STILL, true).copy
  const afterRecovery = captured(installed('data', first.copy, branching('r')), STILL, true).copy
  const reusable = (keep: number, ...all: readonly (Lineage | undefined)[]) =>
    reusableGenerations(new Map(all.entries()), keep)
  t.same(reusable(1, first.copy, second), [0])
  t.same(reusable(9, first.copy, second), [], 'the leader knows neither')
  t.same(reusable(1, second, afterRecovery), [], 'the recovery began with an older copy')
  t.same(reusable(1, undefined, second), [0], 'an older swarmd has made it')
})

t.test('only a whole lineage within the limits is read', async (t) => {
  const lineage = granted(firstLineage('data', 's'), WRITER, '')
  t.same(parseLineage({ ...lineage, format: 1 }), lineage)
  const wrong = [
    null,
    'text',
    { ...lineage, state: '1' },
    { ...lineage, past: [null] },
    { ...lineage, name: 'x'.repeat(256) },
  ]
  t.same(
    wrong.map(parseLineage),
    wrong.map(() => undefined),
  )
})
