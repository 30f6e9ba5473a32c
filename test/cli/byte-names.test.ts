// Names that are not UTF-8, on each way that a project's files take. soak/projects/compose-cp.test.ts has them with real engines.

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { linkSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { NodeJson } from '../../src/api/responses/docker-json.ts'
import { decodePack, encodePack } from '../../src/api/stacks/file-pack.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { packPath } from '../../src/cli/commands/compose/cp-pack.ts'
import { unpack } from '../../src/cli/commands/compose/cp-unpack.ts'
import type { DesiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { packFiles } from '../../src/cli/commands/stack/pack-files.ts'
import { withProjectFiles } from '../../src/cli/commands/stack/project-files.ts'
import { FileWatcher } from '../../src/cli/commands/stack/watch/file-watcher.ts'
import { archiveOf, readBatch } from '../../src/cli/commands/stack/watch/sync-batch.ts'
import { removal } from '../../src/cli/commands/stack/watch/task-container.ts'
import { requireNodesForPacks } from '../../src/cli/commands/up/byte-name-nodes.ts'
import { folderChange } from '../../src/cli/commands/up/folder-changes.ts'
import { readFolder, seenFolder } from '../../src/cli/commands/up/folder-state.ts'
import { fsPath, readNames } from '../../src/lib/files/byte-names.ts'
import { formatTime, SystemClock } from '../../src/lib/time/clock.ts'
import { compareFiles, editedPaths, keepReplaced, writeEdits } from '../../src/worker/volumes/edited-files.ts'

const [ONE, TWO, FOLDER] = ['M\udcfcller', 'M\udcf6ller', 'd\udce4']
const FILLED_MS = Date.UTC(2100, 0)
const fail = (text: string): never => {
  throw new Error(text)
}

/** `source` has two files whose names differ only in a byte of Latin-1, and a link to one of them in such a folder. */
function site(test: Test) {
  const root = mkdtempSync(join(tmpdir(), 'byte-names-'))
  test.teardown(() => rmSync(root, { recursive: true }))
  const source = join(root, 'source')
  mkdirSync(fsPath(join(source, FOLDER)), { recursive: true })
  writeFileSync(fsPath(join(source, ONE)), 'one')
  writeFileSync(fsPath(join(source, TWO)), 'two')
  symlinkSync(fsPath(`../${ONE}`), fsPath(join(source, FOLDER, 'link')))
  const equals = (other: string): string => String(execFileSync('diff', ['-r', '--no-dereference', source, other]))
  return { root, source, equals }
}

t.test('cp packs and unpacks them', async (t) => {
  const { root, source, equals } = site(t)
  linkSync(fsPath(join(source, ONE)), fsPath(join(source, FOLDER, TWO)))
  await unpack(packPath(source, 'x'), 'x', { folder: root, name: 'copy' }, { warn: fail, placed: () => {} })
  t.equal(equals(join(root, 'copy')), '')
  t.equal(statSync(fsPath(join(root, 'copy', ONE))).nlink, 2, 'a hard link stays one')
})

t.test('their edits are found, sent and written, and the replaced files are kept', async (t) => {
  const { root, source, equals } = site(t)
  const [data, edits, kept] = [join(root, 'data'), join(root, 'edits'), join(root, 'kept')]
  execFileSync('cp', ['-a', source, data])
  const Source = { ...seenFolder(readFolder(source, FILLED_MS)), FilledAt: formatTime(FILLED_MS) }
  const volume = { Name: 'v', Labels: {}, Source } as unknown as VolumeJson
  writeFileSync(fsPath(join(source, ONE)), 'new')
  for (const name of [ONE, TWO]) utimesSync(fsPath(join(source, name)), FILLED_MS / 999, FILLED_MS / 999)
  const state = readFolder(source, FILLED_MS)
  const change = await folderChange({ name: './d', state, volume, isStopped: false, services: [] }, (request) =>
    compareFiles(data, request),
  )
  t.strictSame(change.kind === 'files' && change.edits.map(({ path }) => path), [ONE])
  const copies = state.files.map((file) => ({ source: state.sourceOf(file), target: `/${file.path}` }))
  mkdirSync(edits)
  execFileSync('tar', ['-x', '-m', '-C', edits], { input: archiveOf(readBatch(copies, fail), { uid: 0, gid: 0 }) })
  const paths = await editedPaths(edits)
  await keepReplaced(data, paths, kept)
  await writeEdits(data, paths, edits)
  t.equal(equals(data), '')
  t.strictSame(readNames(kept), [TWO, ONE, FOLDER])
})

t.test('the digest of a folder tells them apart, and is the released one for names in UTF-8', async (t) => {
  const digestWith = (name: string): string => {
    const folder = join(site(t).root, 'single')
    mkdirSync(folder)
    writeFileSync(fsPath(join(folder, name)), 'x')
    return readFolder(folder, 0).digest
  }
  t.not(digestWith(ONE), digestWith(TWO))
  t.equal(digestWith('Müller'), createHash('sha256').update('Müller\x001\0x').digest('base64url'))
})

t.test('a pack holds them, each in one spelling, and is kept from old nodes', async (t) => {
  const { root, source } = site(t)
  const entries = decodePack(packFiles(root, source))
  t.match(entries, [{ path: '' }, { path: TWO }, { path: ONE }, { path: FOLDER }, { target: `../${ONE}` }])
  t.throws(() => decodePack(encodePack([entries[0]!, { ...entries[1]!, path: '\udcc3\udcbc' }])), /not valid/)
  const bare = { secrets: [], services: [{ Spec: { Name: 's_web' }, Secrets: [] }] } as unknown as DesiredStack
  const mount = { service: 's_web', source, target: '/u', isReadOnly: true }
  const desired = withProjectFiles(bare, { stack: 's', root }, [mount])
  const node = (SwarmdVersion: string) => [{ Description: { Hostname: 'n2', SwarmdVersion } } as NodeJson]
  t.throws(() => requireNodesForPacks(node('0.9.0+c6368a69'), desired), /source\/M\\udcf6ller is not UTF-8.* n2 is too/)
  t.doesNotThrow(() => requireNodesForPacks(node('0.10.0'), desired))
})

t.test('watch reports them, and removes the right one', async (t) => {
  const { source } = site(t)
  const all = { concerns: () => true, looksInto: () => true }
  const watcher = new FileWatcher({ ...all, paths: [`${source}/x`], maxFiles: 9, clock: new SystemClock(), warn: fail })
  t.teardown(() => watcher.close())
  const [program = '', ...words] = removal([join(source, ONE), join(source, '%s\\\n')])
  execFileSync(program, words)
  t.strictSame(readNames(source), [TWO, FOLDER])
  const { value } = await watcher.changes(new AbortController().signal).next()
  t.strictSame(value, [{ path: join(source, ONE), isFolder: false }])
})
