// What `compose cp` writes on this machine, and when it refuses a container that has ended. soak/projects/compose-tools.test.ts compares its
// paths with Docker Compose's.

import { lstatSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { type Headers, pack } from 'tar-stream'
import type { TaskJson } from '../../src/api/responses/docker-json.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { requireCurrentData, requireLastingPath } from '../../src/cli/commands/compose/cp-ended.ts'
import { lossNotice, possibleLinks, readOnlyNotice } from '../../src/cli/commands/compose/cp-mounts.ts'
import { unpack } from '../../src/cli/commands/compose/cp-unpack.ts'
import { VERSION } from '../../src/lib/version.ts'
import { swarmctl } from './compose-run.ts'

const DATA: Headers = { name: 'data/', type: 'directory' }
const SILENT = { warn: () => {}, placed: () => {} }

/** Unpacks archives of `data` into a folder, beside which lies `outside/secret`. */
function site(test: Test) {
  const top = test.testdir({ target: {}, outside: { secret: 'old' } })
  const [target, outside] = [join(top, 'target'), join(top, 'outside')]
  const copy = async (entries: readonly Headers[], bytes?: number): Promise<void> => {
    const archive = pack()
    for (const entry of entries) archive.entry(entry, entry.type ? Buffer.alloc(0) : 'new')
    archive.finalize()
    const stream = Readable.from([(await buffer(archive)).subarray(0, bytes)])
    await unpack(stream, 'data', { folder: target, name: 'data' }, SILENT)
  }
  return { target, outside, copy }
}

t.test('an archive writes nothing outside the copy', async (t) => {
  const archives = (outside: string): readonly (readonly Headers[])[] => [
    [DATA, { name: 'data/../../outside/secret' }],
    [DATA, { name: join(outside, 'secret') }],
    [DATA, { name: 'sibling' }],
    [DATA, { name: 'data/link', type: 'symlink', linkname: outside }, { name: 'data/link/secret' }],
    [{ name: 'data', type: 'symlink', linkname: outside }, { name: 'data/secret' }],
    [DATA, { name: 'data/link', type: 'symlink', linkname: outside }, { name: 'data/link/', type: 'directory' }],
    [DATA, { name: 'data/hard', type: 'link', linkname: '../outside/secret' }],
    [
      DATA,
      { name: 'data/link', type: 'symlink', linkname: outside },
      { name: 'data/hard', type: 'link', linkname: 'data/link/secret' },
    ],
  ]
  for (const at of archives('').keys())
    await t.test(`archive ${at}`, async (t) => {
      const { target, outside, copy } = site(t)
      await t.rejects(copy(archives(outside)[at]!), /leads outside the copy|cannot overwrite/)
      t.strictSame(
        [readdirSync(target), readdirSync(outside), readFileSync(join(outside, 'secret'), 'utf8')],
        [['data'], ['secret'], 'old'],
      )
    })
})

t.test('a file replaces a link that was there, and loses its setuid bit', async (t) => {
  const { target, outside, copy } = site(t)
  mkdirSync(join(target, 'data'))
  symlinkSync(join(outside, 'secret'), join(target, 'data/file'))
  await copy([DATA, { name: 'data/file', mode: 0o4755 }, { name: 'data/hard', type: 'link', linkname: 'data/file' }])
  t.equal(readFileSync(join(outside, 'secret'), 'utf8'), 'old')
  t.has(lstatSync(join(target, 'data/file')), { mode: 0o100755, nlink: 2 })
})

t.test('a transfer that breaks leaves the former file', async (t) => {
  const { target, copy } = site(t)
  writeFileSync(join(target, 'data'), 'yesterday')
  await t.rejects(copy([{ name: 'data' }], 513))
  t.strictSame([readdirSync(target), readFileSync(join(target, 'data'), 'utf8')], [['data'], 'yesterday'])
})

t.test('an archive without the file fails', async (t) => {
  await t.rejects(site(t).copy([]), /has sent no file/)
})

t.test('a container that has ended takes files only into a volume, and only while that is on its node', async (t) => {
  const Mounts = [{ Source: 'rows', Target: '/data/' }, { Target: '/data/cache' }]
  const ended = { name: 'db.1', task: { NodeID: 'a', Spec: { ContainerSpec: { Mounts } } } as unknown as TaskJson }
  for (const path of ['/data', '/data/x']) t.doesNotThrow(() => requireLastingPath(ended, path))
  for (const path of ['/database', '/data/cache/x', '/data/../x'])
    t.throws(() => requireLastingPath(ended, path), /in no volume/)
  const volume = (NodeID: string, State: string) => [
    { Name: 'rows', Slots: ['db.1'], NodeID, State } as unknown as VolumeJson,
  ]
  t.doesNotThrow(() => requireCurrentData(ended, volume('a', 'idle')))
  for (const volumes of [volume('b', 'idle'), volume('a', 'moving')])
    t.throws(() => requireCurrentData(ended, volumes), /rows has moved/)
})

t.test('a copy outside all volumes gets a notice, unless the container is that of a run', async (t) => {
  const Mounts = [
    { Source: 'rows', Target: '/srv/data' },
    { Type: 'tmpfs', Target: '/srv/data/tmp' },
  ]
  const web = {
    key: 'web',
    isOneOff: false,
    service: {},
    task: { Spec: { ContainerSpec: { Mounts } } } as unknown as TaskJson,
  }
  t.equal(lossNotice(web, '/srv/data/x'), undefined)
  for (const path of ['/etc/x', '/srv/data/tmp/x'])
    t.match(lossNotice(web, path), 'container of web will lack the copy.')
  t.match(lossNotice(web, '/srv'), 'the copied files that lie outside its volumes')
  t.equal(lossNotice({ ...web, isOneOff: true }, '/etc/x'), undefined)
  t.strictSame(possibleLinks(web.task, '/srv/www/a/x'), ['/srv/www/a', '/srv/www'])
})

t.test('a copy into files whose changes are kept gets no notice', async (t) => {
  const Secrets = [{ File: { Name: 'files:1/1:rw:/conf' } }]
  const task = { Spec: { ContainerSpec: { Secrets } }, Status: { State: 'running' } } as unknown as TaskJson
  const notice = (choices?: string): string | undefined => {
    const service = { Labels: choices ? { 'io.swarmctl.written-files': choices } : {} }
    return lossNotice({ key: 'web', isOneOff: false, task, service }, '/conf/a')
  }
  t.equal(notice('{}'), undefined)
  for (const choices of ['{"/conf":"drop"}', undefined]) t.match(notice(choices), 'will lack the copy')
})

t.test('a failed copy onto a read-only file of the project says where to change it', async (t) => {
  const Secrets = ['ro:/a', 'rw:/b'].map((target) => ({ File: { Name: `files:1/1:${target}` } }))
  const task = { Spec: { ContainerSpec: { Secrets } } } as unknown as TaskJson
  t.match(readOnlyNotice(task, '/a'), 'run "swarmctl up"')
  for (const path of ['/b', '/ab']) t.equal(readOnlyNotice(task, path), undefined)
})

t.test('compose version names swarmctl, and needs no daemon or project', async (t) => {
  const printed = async (...flags: readonly string[]) => (await swarmctl(['compose', 'version', ...flags], {})).stdout
  t.strictSame(
    [await printed(), await printed('--short'), await printed('--format', 'json')],
    [`swarmctl compose version ${VERSION}\n`, `${VERSION}\n`, `{"version":"${VERSION}"}\n`],
  )
})
