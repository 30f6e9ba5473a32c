// Which bind sources get a digest, on a real file system.

import { mkdirSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { EMPTY_FOLDER } from '../../src/api/mounts/bind-sources.ts'
import {
  BindContents,
  MAX_COMPARED_BYTES,
  MAX_COMPARED_FILES,
  QUIET_MS,
} from '../../src/worker/docker/bind-contents.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

t.test('equal contents have one digest, and large ones have none', async (t) => {
  const site = { 'a.conf': 'a', sub: { 'b.conf': 'b' } }
  const dir = t.testdir({
    site,
    copy: structuredClone(site),
    edited: { ...site, sub: { 'b.conf': 'c' } },
    renamed: { ...site, sub: { 'c.conf': 'b' } },
    empty: {},
    large: 'x'.repeat(MAX_COMPARED_BYTES + 1),
    many: Object.fromEntries(Array.from({ length: MAX_COMPARED_FILES + 1 }, (_, n) => [n, ''])),
  })
  utimesSync(join(dir, 'copy/a.conf'), 1, 1)
  symlinkSync(join(dir, 'site'), join(dir, 'link'))
  mkdirSync(join(dir, 'escape'))
  symlinkSync(join(dir, 'large'), join(dir, 'escape/link'))
  const contents = new BindContents(new VirtualClock(), () => {})
  const of = async (name: string) => (await contents.digestsOf([join(dir, name)]))[join(dir, name)]
  const digest = await of('site')
  t.same([await of('copy'), await of('link')], [digest, digest])
  t.equal(new Set([digest, await of('edited'), await of('renamed'), await of('site/a.conf'), '']).size, 5)
  t.ok(await of('escape'), 'a link inside is not followed')
  t.same([await of('empty'), await of('large'), await of('many'), await of('gone')], [EMPTY_FOLDER, '', '', ''])
})

t.test('names that are not UTF-8 count by their bytes', async (t) => {
  const dir = t.testdir({ one: {}, copy: {}, other: {} })
  const files = ['one/\xfc', 'copy/\xfc', 'other/\xf6'].map((name) =>
    Buffer.concat([Buffer.from(`${dir}/`), Buffer.from(name, 'latin1')]),
  )
  for (const file of files) writeFileSync(file, 'a')
  const contents = new BindContents(new VirtualClock(), () => {})
  const paths = ['one', 'copy', 'other'].map((name) => join(dir, name))
  const [one, copy, other] = Object.values(await contents.digestsOf(paths))
  await contents.digestsOf([])
  for (const file of files) rmSync(file)
  t.same([one === copy, one === other], [true, false])
})

t.test('a large folder has an identity, which its copy does not have', async (t) => {
  const rows = 'x'.repeat(MAX_COMPARED_BYTES + 1)
  const dir = t.testdir({ data: { rows }, copy: { rows }, small: { 'lost+found': {} }, unread: { a: '' } })
  symlinkSync(join(dir, 'data'), join(dir, 'shared'))
  const paths = ['data', 'shared', 'copy', 'small', 'data/rows'].map((name) => join(dir, name))
  const contents = new BindContents(new VirtualClock(), () => {})
  t.teardown(() => contents.digestsOf([]))
  await contents.digestsOf(paths, [join(dir, 'unread')])
  t.same(Object.keys(contents.largeFolders()), paths.slice(0, 3))
  const [data, shared, copy] = Object.values(contents.largeFolders())
  t.equal(shared, data)
  t.not(copy, data)
})

t.test('a write withdraws the digest at once, until the source is quiet again', async (t) => {
  const dir = t.testdir({ file: 'a', empty: {}, deep: { sub: { rows: 'a' } } })
  for (const [source, written] of [
    ['file', 'file'],
    ['empty', 'empty/first'],
    ['deep', 'deep/sub/rows'],
  ] as const) {
    const [clock, path] = [new VirtualClock(), join(dir, source)]
    let tell = (): void => {}
    const told = new Promise<void>((resolve) => {
      tell = resolve
    })
    const contents = new BindContents(clock, tell)
    const digest = async () => (await contents.digestsOf([path]))[path]
    const before = await digest()
    // The watches do not keep the process alive.
    const alive = setInterval(() => {}, 1000)
    writeFileSync(join(dir, written), 'b')
    await told
    clearInterval(alive)
    t.equal(await digest(), '', source)
    await clock.advance(QUIET_MS)
    t.equal(new Set([before, await digest(), '']).size, 3)
    await contents.digestsOf([])
  }
})
