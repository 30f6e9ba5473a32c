// The changes to a task's project files, in real folders. A folder stands for each volume.

import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { UndoneVersions } from '../../src/api/mounts/written-files.ts'
import type { PackEntry } from '../../src/api/stacks/file-pack.ts'
import type { WriteChoice } from '../../src/api/stacks/write-choices.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { TaskCopies } from '../../src/worker/written/task-copies.ts'

const VOLUME = 'app.written.1'
const OWNER = { uid: process.getuid!(), gid: process.getgid!() }

interface Start {
  readonly files?: Readonly<Record<string, string>>
  readonly choice?: WriteChoice
  readonly undone?: readonly UndoneVersions[]
  /** what the entry point does in the folder */
  readonly entry?: (folder: string) => void
}

class Node {
  readonly root: string
  readonly volume: string
  copies: TaskCopies

  constructor(t: Test) {
    this.root = mkdtempSync(join(tmpdir(), 'task-copies-'))
    t.teardown(() => rmSync(this.root, { recursive: true }))
    this.volume = join(this.root, VOLUME, '_data')
    this.copies = this.restarted()
  }

  restarted(): TaskCopies {
    const places = {
      root: async () => join(this.root, 'copies'),
      find: async () => (existsSync(this.volume) ? this.volume : undefined),
      create: async () => {
        mkdirSync(this.volume, { recursive: true })
        return this.volume
      },
    }
    return new TaskCopies(places, new SystemClock())
  }

  /** Starts the task with this `specVersion`, which is also its id, and lets it be up. Returns its folder. */
  async start(
    specVersion: number,
    { files = { users: 'ann' }, choice, undone = [], entry }: Start = {},
  ): Promise<string> {
    const entries: PackEntry[] = [{ kind: 'folder', path: '', mode: 0o755, ...OWNER }]
    for (const [path, text] of Object.entries(files))
      entries.push({ kind: 'file', path, mode: 0o644, ...OWNER, content: Buffer.from(text) })
    const plan = { volume: VOLUME, countsAfterMs: 0, undone, specVersion, labels: {}, rootUid: 0, rootGid: 0 }
    const [folder = ''] = (await this.copies.place(`${specVersion}`, {
      ...plan,
      mounts: [{ target: '/c', choice, entries }],
    }))!
    await this.copies.refresh(`${specVersion}`)
    entry?.(folder)
    const lastMs = Math.max(
      ...readdirSync(folder).map((name) => statSync(join(folder, name), { throwIfNoEntry: false })?.ctimeMs ?? 0),
    )
    // The file system's clock may be ahead of the process's by a tick.
    while (Date.now() < lastMs);
    await this.copies.look(`${specVersion}`, Date.now(), false)
    return folder
  }

  end(specVersion: number): ReturnType<TaskCopies['look']> {
    return this.copies.look(`${specVersion}`, 0, true)
  }

  /** Runs a task that appends to `users`. Returns what it has found there. */
  async run(specVersion: number, text: string, start?: Start): Promise<string> {
    const file = join(await this.start(specVersion, start), 'users')
    const found = readFileSync(file, 'utf8')
    appendFileSync(file, text)
    await this.end(specVersion)
    return found
  }
}

const read = (folder: string, name: string): string => readFileSync(join(folder, name), 'utf8')
const ZED = { users: 'zed' }

t.test('the changes of an entry point, and a file that is written as it was, make no volume', async (t) => {
  const node = new Node(t)
  const entry = (folder: string): void => appendFileSync(join(folder, 'users'), '!')
  writeFileSync(join(await node.start(1, { entry }), 'users'), 'ann!')
  t.match(await node.end(1), { hasWritten: false })
  t.equal(read(await node.start(2, { entry }), 'users'), 'ann!')
  t.notOk(existsSync(node.volume))
})

t.test('what an entry point does to a written file does not pile up', async (t) => {
  const node = new Node(t)
  await node.run(1, ' bob')
  const entry = (folder: string): void => appendFileSync(join(folder, 'users'), '!')
  for (const version of [2, 3]) t.equal(await node.run(version, '', { entry }), 'ann bob!')
})

t.test('new files, links and deletions that nobody has noticed outlive the worker', async (t) => {
  const node = new Node(t)
  const first = await node.start(1, { files: { users: 'ann', old: '', a: '1' } })
  mkdirSync(join(first, 'new'))
  writeFileSync(join(first, 'new/b'), 'b', { mode: 0o600 })
  symlinkSync('new/b', join(first, 'link'))
  rmSync(join(first, 'old'))
  node.copies = node.restarted()
  const next = await node.start(2, { files: { users: 'ann', old: '', a: '2' } })
  t.same(readdirSync(next).sort(), ['a', 'link', 'new', 'users'])
  t.same([read(next, 'link'), read(next, 'a'), statSync(join(next, 'new/b')).mode & 0o777], ['b', '2', 0o600])
})

t.test('a task gets what its predecessor writes beside it', async (t) => {
  const node = new Node(t)
  const [old, next] = [await node.start(1), await node.start(2)]
  appendFileSync(join(old, 'users'), ' bob')
  await node.end(1)
  t.equal(read(next, 'users'), 'ann bob')
})

t.test('a link in place of a folder leads no write out of the mount', async (t) => {
  const node = new Node(t)
  const [old, next] = [await node.start(1), await node.start(2)]
  const outside = join(node.root, 'outside')
  mkdirSync(outside)
  await node.end(2)
  mkdirSync(join(old, 'sub'))
  await node.copies.look('1', 0, false)
  rmSync(join(next, 'sub'), { recursive: true })
  symlinkSync(outside, join(next, 'sub'))
  writeFileSync(join(old, 'sub/file'), '')
  await node.end(1)
  t.same(readdirSync(outside), [])
})

t.test('without a choice, the written file wins and the conflict stays', async (t) => {
  const node = new Node(t)
  await node.run(1, ' bob')
  const [before] = await node.copies.list([VOLUME])
  t.equal(await node.run(2, ' cy', { files: ZED }), 'ann bob')
  t.match(await node.copies.list([VOLUME]), [{ Path: 'users', Agreed: { length: 2, 0: before?.Agreed[0] } }])
  t.equal(await node.run(3, '', { files: ZED, choice: 'keep' }), 'ann bob cy')
  t.match(await node.copies.list([VOLUME]), [{ Agreed: { length: 3 } }])
  t.equal(await node.run(4, '', { files: ZED, choice: 'send' }), 'zed')
  t.same(await node.copies.list([VOLUME]), [])
  t.equal(await node.run(5, ''), 'ann', 'only a rollback brings it back')
})

t.test('an edit replaces a file of which a task has changed only the mode', async (t) => {
  const node = new Node(t)
  chmodSync(join(await node.start(1), 'users'), 0o600)
  await node.end(1)
  t.same(await node.copies.list([VOLUME]), [])
  t.equal(await node.run(2, '', { files: ZED }), 'zed')
})

for (const [what, start, hasFailed, expected] of [
  ['a failed release', {}, true, 'ann bob'],
  ['a good release', {}, false, 'ann bob cy'],
  ['a release that has sent the file', { files: ZED, choice: 'send' }, false, 'ann bob'],
  ['a release that has kept the file', { files: ZED, choice: 'keep' }, false, 'ann bob cy'],
] as const)
  t.test(`the rollback of ${what} gives "${expected}"`, async (t) => {
    const node = new Node(t)
    await node.run(1, ' bob')
    await node.run(2, ' cy', start)
    t.equal(await node.run(3, '', { undone: [{ after: 1, until: 2, hasFailed }] }), expected)
    t.equal(await node.run(4, ''), expected)
  })

t.test('a pruned volume is made again, and a damaged one starts no task', async (t) => {
  const node = new Node(t)
  appendFileSync(join(await node.start(1), 'users'), ' bob')
  await node.copies.look('1', 0, false)
  rmSync(node.volume, { recursive: true })
  await node.end(1)
  t.equal(await node.run(2, ''), 'ann bob')
  appendFileSync(join(node.volume, readdirSync(node.volume)[0]!), 'x')
  await t.rejects(node.start(3), /is not whole/)
})
