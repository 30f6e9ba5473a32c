// A copy has the contents of its volume although all files have one size and one time: with real rsync, whose sender needs root, and the
// two alternating generations of a copy. SEED and ROUNDS choose the random changes, DIRECTORY the file system.

import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import type { Changes } from '../../src/api/volumes/commands.ts'
import { withChecksum } from '../../src/lib/encoding/checksum.ts'
import { duplexPair } from '../../src/lib/net/duplex-pair.ts'
import { SeededRandom, SystemRandom } from '../../src/lib/random.ts'
import { SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { ChangedFiles, markTime } from '../../src/worker/volumes/changed-files.ts'
import { CopyStore } from '../../src/worker/volumes/copy-store.ts'
import { markOutdated, sendTree } from '../../src/worker/volumes/rsync.ts'
import { quickOrFull, quickTest } from '../support/soak.ts'

const { SEED = '1', ROUNDS = quickOrFull('3', '12'), DIRECTORY = '/dev/shm' } = process.env
const NAMES = ['a', 'b', 'c d\n']
const SAME_TIME = 499_162_500
/** A change counts as new for one tick of the kernel's clock, which would hide what a later transfer misses. */
const PAST_TICK_MS = 30
const clock = new SystemClock()
const { signal } = new AbortController()

/** A volume and its copy. */
class Pair {
  finder = new ChangedFiles()
  /** Stores copies as the versions did that missed renamed folders. */
  isInexact = false
  /** the files that the last pass has named; undefined: all */
  listed: readonly string[] | undefined
  readonly #root = fs.mkdtempSync(join(DIRECTORY, 'swarmctl-e2e-changed-'))
  readonly #copies = new CopyStore(join(this.#root, 'copies'), clock, new SystemRandom())
  #generation = 0
  #writes = 0

  constructor(test: Pick<typeof t, 'teardown'>, files: readonly string[]) {
    test.teardown(() => fs.rmSync(this.#root, { recursive: true }))
    for (const file of files) this.write(file)
  }

  path(relative = ''): string {
    return join(this.#root, 'volume', relative)
  }

  write(file: string): void {
    fs.mkdirSync(dirname(this.path(file)), { recursive: true })
    fs.writeFileSync(this.path(file), String(++this.#writes).padStart(8))
    fs.utimesSync(this.path(file), SAME_TIME, SAME_TIME)
  }

  swap(one: string, other: string): void {
    fs.renameSync(this.path(one), this.path('between'))
    fs.renameSync(this.path(other), this.path(one))
    fs.renameSync(this.path('between'), this.path(other))
  }

  /** @param meanwhile runs between the sender's list and rsync */
  async pass(isLive: boolean, meanwhile: () => void = () => {}): Promise<void> {
    await sleep(clock, PAST_TICK_MS)
    const [near, far] = duplexPair()
    const directory = this.path()
    const untilMs = await markTime(directory, clock)
    let sent: Promise<void> | undefined
    const changesSince = (sinceMs: number): Promise<Changes> =>
      new Promise((resolve) => {
        sent = this.finder.during(
          { directory, sinceMs, untilMs, reads: isLive ? 'live' : 'still' },
          signal,
          async ({ paths }) => {
            this.listed = paths && Buffer.from(paths).toString().split('\0').slice(0, -1).sort()
            meanwhile()
            // No file changes in the test of inexact copies, so the list is empty.
            resolve(this.isInexact ? { paths: sinceMs > 0 ? Buffer.alloc(0) : undefined, untilMs } : { paths, untilMs })
            await sendTree(directory, join(this.#root, 'rsync.conf'), far, signal)
            far.end()
          },
        )
      })
    const command = {
      kind: 'receive',
      volume: { id: 'v', name: 'v', stamp: 's' },
      keep: this.#generation,
      isLive,
    } as const
    await this.#copies.receive(command, { bytes: near, changesSince, onProgress: () => {} }, signal)
    await sent
    const sinceFile = join(dirname(this.#copies.filesOf('v', 'incoming')), 'since')
    if (this.isInexact) fs.writeFileSync(sinceFile, withChecksum(`s ${untilMs}  `))
  }

  /** The pass during the pause. @returns the contents of the copy and of the volume */
  async finish(): Promise<readonly [object, object]> {
    await this.pass(false)
    await this.#copies.seal({ kind: 'seal', id: 'v', generation: ++this.#generation })
    return [contentsOf(this.#copies.filesOf('v', this.#generation)), contentsOf(this.path())]
  }

  async copy(): Promise<readonly [object, object]> {
    await this.pass(true)
    return this.finish()
  }
}

function contentsOf(folder: string): object {
  const contentOf = (entry: fs.Dirent): object | string => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return contentsOf(path)
    return entry.isSymbolicLink() ? `-> ${fs.readlinkSync(path)}` : fs.readFileSync(path, 'utf8')
  }
  return Object.fromEntries(
    fs.readdirSync(folder, { withFileTypes: true }).map((entry) => [entry.name, contentOf(entry)]),
  )
}

quickTest('both generations of a copy follow a folder that takes the place of another', async (t) => {
  for (const isInexact of [false, true]) {
    const pair = new Pair(t, ['current/VERSION', 'next/VERSION'])
    pair.isInexact = isInexact
    await pair.copy()
    await pair.copy()
    pair.swap('current', 'next')
    t.strictSame(...(await pair.copy()))
    pair.isInexact = false
    t.strictSame(...(await pair.copy()))
  }
})

quickTest('a folder that leaves during a transfer and returns leaves no foreign contents', async (t) => {
  const pair = new Pair(t, ['a/file', 'b/file'])
  await pair.pass(true)
  pair.write('a/file')
  await pair.pass(true, () => pair.swap('a', 'b'))
  pair.swap('a', 'b')
  pair.write('a/new')
  t.strictSame(...(await pair.finish()))
})

quickTest('a link of the copy is not followed where the volume has a folder now', async (t) => {
  const pair = new Pair(t, ['kept/file'])
  fs.symlinkSync('circle', pair.path('circle'))
  fs.symlinkSync(pair.path('kept'), pair.path('outside'))
  await pair.pass(true)
  for (const name of ['circle', 'outside']) {
    fs.unlinkSync(pair.path(name))
    pair.write(`${name}/file`)
  }
  t.strictSame(...(await pair.finish()))
  t.equal(fs.statSync(pair.path('kept/file')).mtimeMs, SAME_TIME * 1000)
})

quickTest('a folder that has become a file is removed before rsync, but never the copy itself', async (t) => {
  const pair = new Pair(t, ['a/file', 'b/file'])
  await markOutdated(pair.path(), Buffer.from('a\0\0.\0b/\0b/..\0'))
  t.strictSame(Object.keys(contentsOf(pair.path())), ['b'])
})

quickTest('busy folders do not make their other files be read during the pause, even after a restart', async (t) => {
  const pair = new Pair(t, ['table', 'base/table', 'base/1/table'])
  for (const round of ['first', 'second', 'restarted']) {
    if (round === 'restarted') pair.finder = new ChangedFiles()
    await pair.pass(true)
    const files = [`base/1/${round}`, `base/${round}`, round]
    for (const file of files) pair.write(file)
    t.strictSame(...(await pair.finish()))
    t.strictSame(pair.listed, files)
  }
})

t.test(`random renames, swaps, links and writes, seed ${SEED}`, async (t) => {
  const random = new SeededRandom(Number(SEED))
  const pick = <T>(list: readonly T[]): T => list[random.below(list.length)]!
  const pair = new Pair(
    t,
    NAMES.flatMap((top) => [
      `${top}/file`,
      ...NAMES.flatMap((name) => [`${top}/${name}/file`, `${top}/${name}/a/file`]),
    ]),
  )
  const foldersIn = (folder: string): readonly string[] =>
    fs
      .readdirSync(pair.path(folder), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .flatMap(({ name }) => [join(folder, name), ...foldersIn(join(folder, name))])
      .sort()
  const change = (): void => {
    for (let left = random.below(4); left > 0; left--) {
      const folders = foldersIn('')
      const one = pick(folders)
      const apart = folders.filter((other) => !`${other}/`.startsWith(`${one}/`) && !one.startsWith(`${other}/`))
      const other = apart.length > 0 ? pick(apart) : undefined
      const free = join(other ?? '', pick(NAMES))
      const taken = fs.lstatSync(pair.path(free), { throwIfNoEntry: false })
      const kind = random.below(8)
      if (kind < 3 && other) pair.swap(one, other)
      else if (kind === 3 && other) pair.swap(`${one}/file`, `${other}/file`)
      else if (kind === 4 && other && !taken?.isDirectory()) {
        if (taken) fs.unlinkSync(pair.path(free))
        fs.renameSync(pair.path(one), pair.path(free))
        if (random.below(2) === 0) fs.symlinkSync(pair.path(free), pair.path(one))
        else pair.write(`${one}/file`)
      } else pair.write(join(one, pick(['file', 'second', 'third'])))
    }
  }
  for (let round = 1; round <= Number(ROUNDS); round++) {
    change()
    if (random.below(6) === 0) pair.finder = new ChangedFiles()
    await pair.pass(true, change)
    change()
    t.strictSame(...(await pair.finish()), `round ${round}`)
  }
})
