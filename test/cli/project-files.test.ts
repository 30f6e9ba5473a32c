// What swarmctl makes of the mounted files and data folders of a project, before it sends anything.

import { execFileSync } from 'node:child_process'
import { chmodSync, mkdirSync, symlinkSync, truncateSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { decodePack } from '../../src/api/stacks/file-pack.ts'
import { packedMountsProblem } from '../../src/api/stacks/project-files.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { validateSecretSpec } from '../../src/api/validation/object-checks.ts'
import { requireReadable, writeDataArchive } from '../../src/cli/commands/stack/data-archive.ts'
import { type DesiredStack, wantedStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { withProjectFiles } from '../../src/cli/commands/stack/project-files.ts'
import { readTar } from '../../src/lib/encoding/read-tar.ts'
import { planStackDeployment } from '../../src/manager/control/stacks/stack-plan.ts'
import { surplusObjects } from '../../src/manager/releases/clean-up.ts'
import { Store } from '../../src/manager/store/store.ts'
import { aSecret } from '../support/objects.ts'

const STACK: DesiredStack = {
  networks: { own: [], external: [] },
  secrets: [],
  configs: [],
  services: [{ Spec: { Name: 'shop_web' }, Secrets: [], Configs: [], KeepImage: true }],
  prune: false,
}

function packed(root: string, ...sources: readonly string[]): DesiredStack {
  const mounts = sources.map((source, at) => ({
    service: 'shop_web',
    source: join(root, source),
    target: `/${at}`,
    isReadOnly: true,
  }))
  return withProjectFiles(STACK, { stack: 'shop', root }, mounts)
}

function sized(root: string, name: string, sizeBytes: number): void {
  writeFileSync(join(root, name), '')
  truncateSync(join(root, name), sizeBytes)
}

t.test('contents and modes decide the secrets; times and the place of the project do not', async (t) => {
  const project = () => ({ conf: { 'run.sh': 'true', empty: '', sub: {} } })
  const both = t.testdir({ one: project(), two: project() })
  const [one, two] = [join(both, 'one'), join(both, 'two')]
  for (const root of [one, two]) symlinkSync('run.sh', join(root, 'conf/link'))
  utimesSync(join(two, 'conf/run.sh'), 1, 1)
  t.strictSame(packed(one, 'conf'), packed(two, 'conf'))
  chmodSync(join(two, 'conf/run.sh'), 0o4750)
  const [before, after] = [packed(one, 'conf').secrets[0], packed(two, 'conf').secrets[0]]
  t.equal(after?.Name, before?.Name)
  t.match(decodePack(Buffer.from(after?.Data ?? '', 'base64')), [
    { kind: 'folder', path: '' },
    { kind: 'file', path: 'empty' },
    { kind: 'link', path: 'link', target: 'run.sh' },
    { kind: 'file', path: 'run.sh', mode: 0o750 },
    { kind: 'folder', path: 'sub' },
  ])
})

t.test('the largest file fits into valid secrets, which its mounts share', async (t) => {
  const [root, name] = [t.testdir(), `.ü ${'x'.repeat(100)}`]
  sized(root, name, LIMITS.projectMountBytes - 100)
  const { secrets, services } = packed(root, name, name)
  for (const secret of secrets) validateSecretSpec({ ...secret, Name: `${secret.Name}.9999` })
  t.same([secrets.length, services[0]?.Secrets.length], [33, 66])
  t.equal(packedMountsProblem({ Secrets: services[0]?.Secrets ?? [] }), undefined)
})

t.test('the secrets of a mount that is gone are cleaned up without --prune', async (t) => {
  const { secrets } = packed(t.testdir({ conf: '' }), 'conf')
  const own = aSecret('own', { spec: { Name: 'shop_password', Labels: { [STACK_LABEL]: 'shop' } } })
  const store = new Store()
  store.apply(1, 0, [[own, aSecret('pack', { spec: secrets[0]! })].map((object) => ({ kind: 'create', object }))])
  const wanted = { ...wantedStack(STACK), Services: [] }
  const plan = planStackDeployment(store, 'shop', wanted)
  t.match(plan.Actions, { length: 1, 0: { ID: 'pack', Action: 'remove' } })
  t.strictSame(surplusObjects(store, wanted, plan), ['pack'])
})

t.test('what cannot travel is refused with its name', async (t) => {
  const root = join(t.testdir({ outside: '', project: { pipes: {}, links: {} } }), 'project')
  sized(root, 'large', LIMITS.projectMountBytes + 1)
  for (const name of ['a', 'b', 'c']) sized(root, name, LIMITS.projectFileBytes * 0.375)
  symlinkSync('../outside', join(root, 'link'))
  symlinkSync('../../outside', join(root, 'links/l'))
  execFileSync('mkfifo', [join(root, 'pipes/p')])
  t.throws(() => packed(root, 'large'), /\.\/large cannot travel with the release: it has more than 16MiB; mount only/)
  t.throws(() => packed(root, 'a', 'b', 'c'), /more than 32MiB together/)
  t.throws(() => packed(root, 'link'), /\.\/link cannot .* outside the project/)
  t.throws(() => packed(root, 'links'), /\.\/links\/l cannot .* outside the project/)
  t.throws(() => packed(root, 'pipes'), /\.\/pipes\/p cannot .* socket, pipe or device/)
})

t.test('a data folder that cannot be read is refused with the remedy', async (t) => {
  const root = t.testdir()
  mkdirSync(join(root, 'pgdata'), { mode: 0o000 })
  // Root can read everything.
  const isRoot = process.geteuid?.() === 0
  if (isRoot) process.seteuid?.(65_534)
  try {
    t.throws(() => requireReadable(root), /permission denied.*\nRun the first `swarmctl up` as root/)
  } finally {
    if (isRoot) process.seteuid?.(0)
    chmodSync(join(root, 'pgdata'), 0o700)
  }
})

t.test('a single data file is archived under its own name, also through a link', async (t) => {
  const root = t.testdir({ 'real.json': '{}' })
  symlinkSync('real.json', join(root, 'acme.json'))
  const output = new PassThrough()
  const [archive] = await Promise.all([
    buffer(output),
    writeDataArchive(join(root, 'acme.json'), output, new AbortController().signal),
  ])
  t.strictSame(await readTar(archive), [{ name: './acme.json', isFile: true, data: Buffer.from('{}') }])
})

t.test('an archive does not end if a file has changed while it was read', async (t) => {
  const root = t.testdir()
  sized(root, 'table', 8 * 2 ** 20)
  const output = new PassThrough()
  output.once('data', () => truncateSync(join(root, 'table'), 2 ** 20))
  await t.rejects(writeDataArchive(root, output, new AbortController().signal), /table.*\nStop the programs that write/)
  t.notOk(output.writableEnded)
})
