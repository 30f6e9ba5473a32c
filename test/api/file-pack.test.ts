import t from 'tap'
import type { ContainerSpec } from '../../src/api/spec.ts'
import { decodePack, encodePack, type PackEntry } from '../../src/api/stacks/file-pack.ts'
import { packedMounts, packedMountsProblem } from '../../src/api/stacks/project-files.ts'
import { secretsOf } from '../../src/worker/tasks/status-cause.ts'
import { aTask } from '../support/objects.ts'

const PLACE = { mode: 0o755, uid: 3_000_000, gid: 0 }
const folder = (path: string): PackEntry => ({ kind: 'folder', path, ...PLACE })
const file = (path: string, text = ''): PackEntry => ({ kind: 'file', path, ...PLACE, content: Buffer.from(text) })
const link = (path: string, target: string): PackEntry => ({ kind: 'link', path, ...PLACE, target })
const withTargets = (...targets: readonly string[]): ContainerSpec => ({
  Secrets: targets.map((Name, at) => ({ SecretID: `s${at}`, File: { Name } })),
})

t.test('a pack gives back its entries, and its bytes stay as they were released', async (t) => {
  const entries = [folder(''), folder('a'), file('a/é\n', 'one\n'), file('empty'), link('l', 'a')]
  t.strictSame(decodePack(encodePack(entries)), entries)
  t.equal(String(encodePack([file('', 'x')])), '{"format":1,"entries":[["file","",493,3000000,0,1]]}\nx')
})

t.test('a pack is refused if an entry could lie outside of it', async (t) => {
  const packs: readonly (readonly PackEntry[])[] = [
    [],
    [link('', 'x')],
    [file('a')],
    [file(''), file('a')],
    [folder(''), folder('')],
    ...['..', '.', '/a', 'a/', 'a/b', '../a', 'a\0', '\ud800'].map((path) => [folder(''), file(path)]),
    [folder(''), folder('a'), file('a/../../b')],
    [folder(''), link('a', '..'), file('a/b')],
    [folder(''), link('a', '..'), folder('a')],
    [{ ...file(''), mode: 0o4755 }],
    [{ ...file(''), uid: -1 }],
  ]
  for (const entries of packs) t.throws(() => decodePack(encodePack(entries)), /the pack is not valid/)
  const whole = String(encodePack([file('', 'text')]))
  for (const text of [
    '',
    'null\n',
    whole.slice(0, -1),
    `${whole}x`,
    whole.replace(':1,', ':2,'),
    whole.replace('file', 'pipe'),
  ])
    t.throws(() => decodePack(Buffer.from(text)), /the pack is not valid/)
})

t.test('the parts of a mount are put in order, and none may be missing', async (t) => {
  const whole = withTargets('files:2/2:ro:/a:b', 'password', 'files:1/2:ro:/a:b')
  t.match(packedMounts(whole), [
    { path: '/a:b', isReadOnly: true, references: [{ SecretID: 's2' }, { SecretID: 's0' }] },
  ])
  t.equal(packedMountsProblem(whole), undefined)
  for (const targets of [['files:1/2:ro:/a'], ['files:2/2:ro:/a'], ['files:1/2:ro:/a', 'files:2/2:rw:/a']])
    t.match(packedMountsProblem(withTargets(...targets)), 'files at /a are not complete')
})

t.test('project files are not masked', async (t) => {
  const task = aTask('t', 's', { spec: { ContainerSpec: withTargets('files:1/1:rw:/a') } })
  t.strictSame(secretsOf(task, undefined), [])
})
