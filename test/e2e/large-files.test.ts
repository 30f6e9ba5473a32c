// Copies of large and sparse files, which are compared block by block: with real files and real rsync, whose sender needs root.
// SEED and ROUNDS choose the random changes, DIRECTORY the file system.

import { execFileSync } from 'node:child_process'
import { createCipheriv } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type t from 'tap'
import { SeededRandom } from '../../src/lib/random.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { CopyPair, describeTree } from './support/copy-pair.ts'

const { SEED = '1', ROUNDS = '100', DIRECTORY = '/dev/shm' } = process.env
const [KIB, MIB, GIB] = [1024, 1024 ** 2, 1024 ** 3]
/** what rsync and the frames need for a few files */
const TALK_BYTES = 2 * KIB
const NET_RAW = '0x0100000200200000000000000000000000000000'
const cipher = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16))
const noise = (bytes: number): Buffer => cipher.update(Buffer.alloc(bytes))
const usedBytes = (path: string): number => fs.statSync(path).blocks * 512

/** Runs a program with the file as its last argument, whatever bytes its name has. */
function runOn(path: Buffer, program: string, ...args: string[]): void {
  execFileSync('xargs', ['--null', program, ...args], { input: path })
}

function smallDisk(test: Pick<typeof t, 'teardown'>, size: string): string {
  const folder = fs.mkdtempSync(join(DIRECTORY, 'swarmctl-e2e-disk-'))
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', folder])
  test.teardown(() => {
    execFileSync('umount', [folder])
    fs.rmdirSync(folder)
  })
  return folder
}

/** A file of 8 MiB that has had its first pass. */
async function withTable(test: Pick<typeof t, 'teardown'>, copies?: string): Promise<CopyPair> {
  const pair = new CopyPair(test, DIRECTORY, copies)
  pair.write('table', 0, noise(8 * MIB))
  await pair.live()
  return pair
}

quickTest('the changed blocks are sent after the pause, as they were in the pause', async (t) => {
  const pair = await withTable(t)
  for (let at = 0; at < 8; at++) pair.write('table', at * MIB + 8 * KIB, noise(8 * KIB))
  pair.write('new', 0, noise(12 * MIB))
  runOn(pair.path('table'), 'setfattr', '-n', 'security.capability', '-v', NET_RAW)
  const moment = describeTree(pair.volume)
  const { inPauseBytes, laterBytes } = await pair.finish({ afterRead: () => pair.write('table', 0, noise(8 * MIB)) })
  t.strictSame(describeTree(pair.copy), moment)
  t.ok(inPauseBytes < TALK_BYTES, `${inPauseBytes} bytes in the pause`)
  t.equal(Math.floor(laterBytes / (64 * KIB)), 8 + 192)
})

quickTest('a pass while the file changes sends only its changed blocks, whatever its name is', async (t) => {
  const pair = new CopyPair(t, DIRECTORY)
  const names = ['a\\b', '[a]\\*\n\xff ']
  for (const name of names) pair.write(name, 8 * MIB, noise(1))
  const write = (): void => {
    for (const name of names) pair.write(name, 0, noise(1))
  }
  const { inPauseBytes } = await pair.live({ beforeRsync: write })
  t.ok(inPauseBytes < 2 * 4 * KIB + TALK_BYTES, `${inPauseBytes} bytes`)
  await pair.finish()
  t.strictSame(describeTree(pair.copy), describeTree(pair.volume))
})

soakTest('a program of the host may append to a file in the pause, but not change what was read', async (t) => {
  const copyWhile = async (writesAt: 'end' | 'start and end', hasHostWriters: boolean): Promise<CopyPair> => {
    const pair = await withTable(t)
    const append = (): void => fs.appendFileSync(pair.path('table'), noise(100))
    const beforeRsync = (): void => {
      if (writesAt !== 'end') pair.write('table', 0, noise(100))
      append()
    }
    append()
    await pair.finish({ beforeRsync, hasHostWriters })
    return pair
  }
  await t.rejects(copyWhile('end', false), { code: 'COPY_DIFFERS' })
  await t.rejects(copyWhile('start and end', true), { code: 'COPY_DIFFERS' })
  const { copy, volume } = await copyWhile('end', true)
  t.strictSame(describeTree(copy), describeTree(volume))
})

soakTest('a new large file is sent for one copy, and the next one takes it from there', async (t) => {
  const pair = new CopyPair(t, DIRECTORY)
  await pair.finish()
  pair.write('table', 0, noise(8 * MIB))
  pair.write('sparse', 5 * MIB, noise(KIB))
  pair.write('shrinks', 0, noise(6 * MIB))
  await pair.finish()
  const [first, moment] = [pair.copy, describeTree(pair.volume)]
  pair.write('table', MIB, noise(KIB))
  fs.truncateSync(pair.path('shrinks'), 5 * MIB)
  const passes = [await pair.live(), await pair.finish()]
  const sentBytes = passes.reduce((sum, one) => sum + one.inPauseBytes + one.laterBytes, 0)
  t.equal(Math.floor(sentBytes / (64 * KIB)), 1)
  t.strictSame(describeTree(pair.copy), describeTree(pair.volume))
  t.equal(usedBytes(join(pair.copy, 'sparse')), 4 * KIB)
  t.strictSame(describeTree(first), moment)
})

soakTest('a copy follows the attributes of `rsync --fake-super`', async (t) => {
  // tmpfs has no attributes of users before Linux 6.6.
  const pair = new CopyPair(t, tmpdir())
  pair.write('large', 0, noise(4 * MIB))
  pair.write('small', 0, noise(1))
  fs.mkdirSync(pair.path('folder'))
  for (const change of [
    ['-n', 'user.rsync.%stat', '-v', '100600 0,0 33:33'],
    ['-n', 'user.rsync.%aacl', '-v', 'longer than what rsync sends without a request'],
    ['-n', 'user.rsync.%stat', '-v', '100600 0,0 70:70'],
    ['-x', 'user.rsync.%aacl'],
    ['-x', 'user.rsync.%stat'],
  ]) {
    await pair.live()
    for (const name of ['large', 'small', 'folder']) runOn(pair.path(name), 'setfattr', ...change)
    pair.write('large', 0, noise(1))
    await pair.finish()
    t.strictSame(describeTree(pair.copy), describeTree(pair.volume), change.join(' '))
  }
})

quickTest('holes are neither read nor sent, in a copy and in a move', async (t) => {
  for (const isMove of [false, true]) {
    const pair = new CopyPair(t, DIRECTORY)
    fs.mkdirSync(pair.path('images'))
    pair.write('images/empty', 0, noise(0))
    // To read these holes would take hours.
    fs.truncateSync(pair.path('images/empty'), 8192 * GIB)
    const pages = [0, 3 * GIB + 4 * KIB, 4096 * GIB].map((position) => ({ position, data: noise(4 * KIB) }))
    for (const { position, data } of pages) pair.write('partly', position, data)
    const passes = [...(isMove ? [] : [await pair.live()]), await pair.finish()]
    const sentBytes = passes.reduce((sum, one) => sum + one.inPauseBytes + one.laterBytes, 0)
    t.ok(sentBytes < 3 * 4 * KIB + TALK_BYTES, `${sentBytes} bytes`)
    t.match(fs.statSync(join(pair.copy, 'images/empty')), { size: 8192 * GIB, blocks: 0 })
    t.equal(usedBytes(join(pair.copy, 'partly')), 3 * 4 * KIB)
    const file = fs.openSync(join(pair.copy, 'partly'), 'r')
    for (const { position, data } of pages) {
      const found = Buffer.alloc(data.length)
      fs.readSync(file, found, 0, found.length, position)
      t.ok(found.equals(data))
    }
    fs.closeSync(file)
  }
})

soakTest('a new hole frees its space in the copy', async (t) => {
  const pair = await withTable(t)
  runOn(pair.path('table'), 'fallocate', '--punch-hole', '--offset=4K', '--length=6M')
  await pair.finish()
  t.strictSame(describeTree(pair.copy), describeTree(pair.volume))
  t.equal(usedBytes(join(pair.copy, 'table')), 2 * MIB)
})

soakTest('what does not fit on the disk of the sender is sent in the pause', async (t) => {
  const pair = await withTable(t)
  pair.write('table', 0, noise(17 * MIB))
  const { inPauseBytes, laterBytes } = await pair.finish({ spoolFolder: smallDisk(t, '6m') })
  t.strictSame(describeTree(pair.copy), describeTree(pair.volume))
  t.ok(inPauseBytes > 17 * MIB && laterBytes < TALK_BYTES, `${inPauseBytes} and ${laterBytes} bytes`)
})

quickTest('a full disk of the receiver fails the copy, and the last one stays', async (t) => {
  const pair = await withTable(t, smallDisk(t, '20m'))
  await pair.finish()
  const moment = describeTree(pair.volume)
  await pair.live()
  pair.write('new', 0, noise(8 * MIB))
  await t.rejects(pair.finish(), { code: 'VOLUME_DISK_FULL' })
  t.strictSame(describeTree(pair.copy), moment)
})

quickTest('a patch that is damaged or cut off makes no copy, and the next pass repairs the file', async (t) => {
  const damage = (chunk: Buffer): void => {
    if (chunk.length > 64 * KIB) chunk[32 * KIB]! ^= 1
  }
  const cut = (chunk: Buffer): void => {
    if (chunk.length > 64 * KIB) throw new Error('cut')
  }
  for (const [onLateBytes, code] of [
    [damage, 'COPY_DIFFERS'],
    [cut, 'STREAM_LOST'],
  ] as const) {
    const pair = await withTable(t)
    pair.write('table', MIB, noise(KIB))
    await t.rejects(pair.finish({ onLateBytes }), { code })
    const timeIn = (folder: string): number => fs.statSync(join(folder, 'table')).mtimeMs
    t.not(timeIn(pair.copies.filesOf('v', 'incoming')), timeIn(pair.volume))
    await pair.finish()
    t.strictSame(describeTree(pair.copy), describeTree(pair.volume))
  }
})

quickTest('no link is followed, neither in the volume nor in the copy', async (t) => {
  const pair = new CopyPair(t, DIRECTORY)
  const outside = join(pair.root, 'outside')
  fs.mkdirSync(outside)
  fs.writeFileSync(join(outside, 'table'), noise(4 * MIB))
  const before = describeTree(outside)
  const makeFiles = (): void => {
    for (const name of ['folder', 'table', 'pipe']) fs.rmSync(pair.path(name), { force: true })
    fs.mkdirSync(pair.path('folder'))
    for (const name of ['folder/table', 'table', 'pipe']) pair.write(name, 8 * MIB, noise(1))
  }
  const makeLinks = (): void => {
    for (const name of ['folder', 'table', 'pipe']) fs.rmSync(pair.path(name), { recursive: true })
    fs.symlinkSync(outside, pair.path('folder'))
    fs.symlinkSync(join(outside, 'table'), pair.path('table'))
    runOn(pair.path('pipe'), 'mkfifo')
  }
  makeFiles()
  const { inPauseBytes } = await pair.live({ afterScan: makeLinks })
  t.ok(inPauseBytes < TALK_BYTES, `${inPauseBytes} bytes`)
  makeFiles()
  await pair.finish()
  t.strictSame(describeTree(pair.copy), describeTree(pair.volume))
  t.strictSame(describeTree(outside), before)
})

soakTest(`random changes of contents, sizes, names and attributes, seed ${SEED}`, { timeout: 600_000 }, async (t) => {
  const random = new SeededRandom(Number(SEED))
  const pick = <T>(list: readonly T[]): T => list[random.below(list.length)]!
  const pair = new CopyPair(t, DIRECTORY)
  const folders = ['a', 'b \xe9\n']
  const names = folders.flatMap((folder) => ['-x', '*\xff'].map((name) => `${folder}/${name}`))
  const position = (): number => random.below(6) * MIB + pick([0, 1, 4 * KIB, 64 * KIB - 1, random.below(MIB)])
  const length = (): number => pick([1, 4 * KIB, 8 * KIB, 64 * KIB, 1 + random.below(1536 * KIB)])
  const remove = (name: string): void => fs.rmSync(pair.path(name), { recursive: true, force: true })
  const create = (name: string): void => {
    remove(name)
    pair.write(name, pick([0, 3 * MIB]), noise(pick([KIB, MIB + 1, 4 * MIB])))
  }
  const run = (name: string, program: string, ...args: string[]): void => runOn(pair.path(name), program, ...args)
  const changes: readonly ((name: string, other: string) => void)[] = [
    create,
    remove,
    (name) => pair.write(name, position(), noise(length())),
    (name) => pair.write(name, position(), noise(length())),
    (name) => pair.write(name, position(), Buffer.alloc(length())),
    (name) => {
      pair.write(name, position(), noise(length()))
      run(name, 'touch', '--date=@499162500.123456789')
    },
    (name) => fs.truncateSync(pair.path(name), 2 * MIB + position()),
    (name) => run(name, 'fallocate', '--punch-hole', `--offset=${position()}`, `--length=${length()}`),
    (name) => fs.chownSync(pair.path(name), random.below(3), random.below(3)),
    (name) => fs.chmodSync(pair.path(name), pick([0, 0o644, 0o6755])),
    (name) => run(name, 'setfacl', '-m', `u:${random.below(3)}:rw`),
    (name) => run(name, 'setfattr', '-n', 'trusted.note', '-v', noise(pick([2, 40])).toString('hex')),
    (name) => run(name, 'setfattr', '-n', 'security.capability', '-v', NET_RAW),
    (name, other) => {
      remove(other)
      fs.renameSync(pair.path(name), pair.path(other))
    },
    (name, other) => {
      remove(other)
      fs.linkSync(pair.path(name), pair.path(other))
    },
    (name) => {
      remove(name)
      fs.symlinkSync(pair.root, pair.path(name))
    },
    (name) => {
      remove(name)
      fs.mkdirSync(pair.path(name))
      create(`${name}/inner`)
    },
    () => {
      const [one, other] = folders as [string, string]
      for (const [from, to] of [
        [one, 'between'],
        [other, one],
        ['between', other],
      ])
        fs.renameSync(pair.path(from!), pair.path(to!))
    },
  ]
  const change = (): void => {
    for (let left = random.below(5); left > 0; left--) {
      const name = pick(names)
      if (!fs.lstatSync(pair.path(name), { throwIfNoEntry: false })?.isFile()) create(name)
      pick(changes)(name, pick(names.filter((other) => other !== name)))
    }
  }
  for (const folder of folders) fs.mkdirSync(pair.path(folder))
  for (const name of names) create(name)
  for (let round = 1; round <= Number(ROUNDS); round++) {
    change()
    if (random.below(4) > 0)
      await pair.live({ afterScan: change, beforeRsync: change, usesOnlyRsync: random.below(6) === 0 })
    change()
    const moment = describeTree(pair.volume)
    await pair.finish({ afterRead: change, usesOnlyRsync: random.below(6) === 0 })
    t.strictSame(describeTree(pair.copy), moment, `round ${round}`)
  }
})
