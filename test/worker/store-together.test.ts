// How a node stores trees at one moment: with real folders, and a list in place of restic.

import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { CodedError } from '../../src/lib/errors.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { type Copier, storeTogether, type Tree, type TreeSnapshot } from '../../src/worker/backups/store-together.ts'

/** All files seem a minute old, so that no test waits for them to be quiet. */
class LaterClock extends SystemClock {
  override wallMs(): number {
    return super.wallMs() + 60_000
  }
}

interface Folder extends Tree {
  readonly name: string
  readonly path: string
  /** runs while the folder is read in place */
  onRead(): void
}

interface Kept {
  readonly name: string
  readonly text: string
  readonly stillMs: number
  isMarked: boolean
}

function start(t: Test, roomFor: readonly string[]) {
  const root = mkdtempSync('/dev/shm/swarmctl-together-')
  t.teardown(() => rmSync(root, { recursive: true }))
  const clock = new LaterClock()
  const kept: Kept[] = []
  const pauses: string[] = []
  const repository = { isLocked: false }
  const snapshotOf = (one: Kept): TreeSnapshot => ({
    ...{ snapshotId: String(kept.indexOf(one)), timeMs: one.stillMs, sizeBytes: 1, addedBytes: 1 },
    unmark: async () => {
      if (repository.isLocked) throw new CodedError('REPOSITORY_LOCKED', 'locked')
      return snapshotOf(Object.assign(one, { isMarked: false }))
    },
  })
  const folder = (name: string, text = 'old'): Folder => {
    const path = join(root, name)
    mkdirSync(join(path, 'inner'), { recursive: true })
    writeFileSync(join(path, 'file'), text)
    const made: Folder = {
      ...{ name, path, onRead: () => {}, prepare: async () => {}, directory: async () => path },
      save: async ({ directory, stillMs, kind }) => {
        const isMarked = kind === 'busy' || kind === 'unproven'
        kept.push({ name, text: readFileSync(join(directory, 'file'), 'utf8').slice(0, 3), stillMs, isMarked })
        if (directory === path) made.onRead()
        return snapshotOf(kept.at(-1)!)
      },
    }
    return made
  }
  const copier: Copier<Folder> = {
    hasRoomFor: async ({ name }) => roomFor.includes(name),
    drop: async () => {},
    duringParts: () => Promise.reject(new CodedError('PROGRAM_FAILED', 'mounts need root')),
    during: async (trees, work) => {
      if (trees.some(({ name }) => !roomFor.includes(name))) throw new CodedError('VOLUME_DISK_FULL', 'no room')
      pauses.push(trees.map(({ name }) => name).join())
      for (const { path } of trees) cpSync(path, `${path}.copy`, { recursive: true })
      await work({ directories: trees.map(({ path }) => `${path}.copy`), pauseMs: 5, stillMs: clock.nowMs() })
    },
  }
  const store = (...trees: readonly Folder[]) =>
    storeTogether(trees, { copier, clock, signal: new AbortController().signal })
  const shown = (): readonly string[] => kept.map((one) => `${one.name} ${one.text}${one.isMarked ? ' marked' : ''}`)
  return { folder, store, shown, pauses, copier, repository }
}

/** The time is set back, as by a program that restores it. The size changes, because the ctime may still be in the same tick. */
function write({ path }: Folder): void {
  writeFileSync(join(path, 'file'), `new${readFileSync(join(path, 'file'), 'utf8')}`)
  utimesSync(join(path, 'file'), 1, 1)
}

t.test('quiet trees are stored at one moment without a pause, with room for a copy or without', async (t) => {
  const { folder, store, shown, pauses } = start(t, ['a'])
  const { pauseMs, snapshots } = await store(folder('a'), folder('b'))
  t.same([shown(), pauses, pauseMs], [['a old', 'b old'], [], 0])
  t.equal(new Set(snapshots.map((one) => 'timeMs' in one && one.timeMs)).size, 1)
})

t.test('a node that is lost before its proof leaves a marked snapshot, with room for a copy or without', async (t) => {
  for (const roomFor of [['db'], []]) {
    const { folder, store, shown } = start(t, roomFor)
    const db = folder('db')
    db.onRead = () => {
      throw new Error('the node is lost')
    }
    await t.rejects(store(db), /is lost/)
    t.same(shown(), ['db old marked'])
  }
})

t.test('if a lock keeps the mark on, nothing is paused, and the command is to be repeated', async (t) => {
  const { folder, store, shown, pauses, repository } = start(t, ['small'])
  repository.isLocked = true
  await t.rejects(store(folder('small')), { code: 'REPOSITORY_LOCKED' })
  t.same([shown(), pauses], [['small old marked'], []])
})

t.test('a tree that changes during the read is marked and copied, and its quiet companion is not copied', async (t) => {
  const changes: readonly ((tree: Folder) => void)[] = [
    write,
    ({ path }) => rmSync(join(path, 'inner'), { recursive: true }),
    ({ path }) => {
      cpSync(path, `${path}.other`, { recursive: true })
      renameSync(path, `${path}.former`)
      renameSync(`${path}.other`, path)
    },
  ]
  for (const change of changes) {
    const { folder, store, shown, pauses } = start(t, ['photos', 'db'])
    const [photos, db] = [folder('photos'), folder('db')]
    db.onRead = () => change(db)
    const { snapshots } = await store(photos, db)
    t.match(shown(), ['photos old', 'db old marked', 'photos old', /^db \w+$/])
    t.match(snapshots, [{ snapshotId: '2' }, { snapshotId: '3' }])
    t.equal(new Set(snapshots.map((one) => 'timeMs' in one && one.timeMs)).size, 1)
    t.same(pauses, ['db'])
  }
})

t.test(
  'without room or within too short a pause, only the written tree fails, and its snapshot is marked',
  async (t) => {
    for (const obstacle of ['no room', 'too long']) {
      const { folder, store, shown, copier } = start(t, obstacle === 'too long' ? ['large'] : [])
      if (obstacle === 'too long') copier.during = () => Promise.reject(new CodedError('PAUSE_TOO_LONG', 'too long'))
      const [large, small] = [folder('large'), folder('small')]
      large.onRead = () => write(large)
      const { snapshots } = await store(large, small)
      t.match(snapshots, [{ failure: obstacle, markedId: '0' }, { snapshotId: '1' }])
      t.same(shown(), ['large old marked', 'small old'])
    }
  },
)

t.test('the smaller of two written trees is copied if both do not fit', async (t) => {
  const { folder, store, copier, pauses } = start(t, ['small'])
  copier.hasRoomFor = async () => true
  const trees = [folder('large', 'old'.repeat(10_000)), folder('small')]
  for (const tree of trees) tree.onRead = () => write(tree)
  t.match((await store(...trees)).snapshots, [{ failure: 'no room', markedId: '0' }, { snapshotId: '2' }])
  t.same(pauses, ['small'])
})

t.test("a failed hook fails its tree alone, and a store's failure fails all", async (t) => {
  const { folder, store, shown } = start(t, [])
  const [hooked, other] = [folder('hooked'), folder('other')]
  hooked.prepare = () => Promise.reject(new CodedError('HOOK_FAILED', 'the hook ended with 1'))
  t.match((await store(hooked, other)).snapshots, [{ failure: 'the hook ended with 1' }, { snapshotId: '0' }])
  t.same(shown(), ['other old'])
  other.save = () => Promise.reject(new CodedError('REPOSITORY_LOCKED', 'locked'))
  await t.rejects(store(other), { code: 'REPOSITORY_LOCKED' })
})

t.test('a folder of the default that cannot be copied with a volume gets a moment of its own', async (t) => {
  const codes = ['VOLUME_DISK_FULL', 'PAUSE_TOO_LONG', 'PROGRAM_FAILED'] as const
  for (const error of [...codes.map((code) => new CodedError(code, 'no copy')), new Error('no copy')])
    for (const canCopyAlone of [true, false]) {
      const { folder, store, copier, pauses } = start(t, ['db', 'conf'])
      const [db, conf] = [folder('db', 'old'.repeat(10_000)), Object.assign(folder('conf'), { isByDefault: true })]
      for (const tree of [db, conf]) tree.onRead = () => write(tree)
      const { during } = copier
      copier.during = (trees, work) =>
        trees.includes(conf) && (trees.length > 1 || !canCopyAlone) ? Promise.reject(error) : during(trees, work)
      const [ofDb, ofConf] = (await store(db, conf)).snapshots
      t.ok('snapshotId' in ofDb!)
      t.match(ofConf, canCopyAlone ? { snapshotId: String } : { failure: /no copy/, markedId: String })
      t.equal(pauses.at(-1), canCopyAlone ? 'conf' : 'db')
    }
})

t.test('a folder of the default is read after the volume, and fails alone if its disk does', async (t) => {
  const { folder, store, shown } = start(t, [])
  const [conf, db] = [Object.assign(folder('conf'), { isByDefault: true }), folder('db')]
  await store(conf, db)
  t.same(shown(), ['db old', 'conf old'])
  conf.directory = () => Promise.reject(new Error('EIO'))
  t.match((await store(conf, db)).snapshots, [{ failure: 'EIO' }, { snapshotId: '2' }])
})
