// The file of `swarm import`: whatever the API has comes back from it unchanged, however an editor has saved it; what is no such file is
// refused with its place, and soon.

import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import t from 'tap'
import {
  parseSwarmFile,
  readSwarmFile,
  SWARM_FILE_LIMITS,
  type SwarmFile,
  writeSwarmFile,
} from '../../src/cli/commands/swarm/import/swarm-file.ts'
import { CliError } from '../../src/cli/line/cli-error.ts'
import { parseExactJson } from '../../src/lib/encoding/exact-json.ts'
import { quickOrFull } from '../support/soak.ts'

const folder = mkdtempSync(join(tmpdir(), 'swarm-file-'))
t.teardown(() => rmSync(folder, { recursive: true }))

const EMPTY: SwarmFile = {
  swarm: {},
  nodes: new Map(),
  networks: new Map(),
  secrets: new Map(),
  configs: new Map(),
  services: new Map(),
  places: new Map(),
  sealed: '',
}

const SMALL: SwarmFile = {
  ...EMPTY,
  swarm: { Spec: { Name: 'default', Labels: { 'a.b': 'ü' } }, SubnetSize: 24 },
  nodes: new Map([['n1', { Role: 'manager', Availability: 'active', Labels: { ssd: 'true' } }]]),
  places: new Map([
    [
      'web',
      new Map([
        [1, 'n1'],
        [12, '007'],
      ]),
    ],
  ]),
  networks: new Map([['front', { Driver: 'overlay', IPAM: { Config: [{ Subnet: '10.0.1.0/24' }] } }]]),
  secrets: new Map([['key', { Labels: {} }]]),
  configs: new Map([['app.conf', { Data: Buffer.from('first line\nsecond: "ß"\n').toString('base64') }]]),
  services: new Map([
    ['web', { TaskTemplate: { ContainerSpec: { Image: 'nginx:1', Secrets: [{ SecretName: 'key' }] } } }],
  ]),
  sealed: '-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n-----END AGE ENCRYPTED FILE-----\n',
}

const read = (text: string) => parseSwarmFile(text, 'swarm.yml')

// ---- what the API may answer: fields of today and of tomorrow ----

const text = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.string(),
  fc.constantFrom(
    '<<',
    '~',
    'yes',
    '0440',
    '1e3',
    '2026-01-01',
    '- a',
    'a: b',
    '# x',
    ' a ',
    'a\r\nb\n\n',
    '\ufeff',
    '=',
    '\t',
  ),
)
const texts = fc.dictionary(text, text, { maxKeys: 4 })
const number = fc.oneof(
  fc.integer(),
  fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => value + 0),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
)
type Json = null | boolean | number | bigint | string | readonly Json[] | { readonly [key: string]: Json }
const json = fc.letrec<{ any: Json }>((tie) => ({
  any: fc.oneof(
    { depthSize: 'small' },
    fc.constant(null),
    fc.boolean(),
    number,
    text,
    fc.array(tie('any'), { maxLength: 4 }),
    fc.dictionary(fc.string({ minLength: 1 }), tie('any'), { maxKeys: 4 }),
  ),
})).any

/** As the daemon sends it: with all digits. */
const sent = (value: Json): string => {
  if (typeof value === 'bigint') return String(value)
  if (Array.isArray(value)) return `[${value.map(sent).join()}]`
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  return `{${Object.entries(value)
    .map(([key, item]) => `${JSON.stringify(key)}:${sent(item)}`)
    .join()}}`
}

t.test('every field of a service comes back, also those that nobody knows yet', async (t) => {
  const service = fc.record({
    Labels: texts,
    TaskTemplate: fc.record({ ForceUpdate: number, ContainerSpec: fc.record({ Env: fc.array(text), Future: json }) }),
    Later: json,
  })
  fc.assert(
    fc.property(text, service, (name, spec) => {
      const received = parseExactJson(sent(spec as Json)) as object
      const { services } = read(writeSwarmFile({ ...EMPTY, services: new Map([[name, received]]) }))
      t.strictSame([...services], [[name, received]])
    }),
    { numRuns: quickOrFull(100, 300), seed: 11 },
  )
})

t.test('every byte of a config comes back, and text stands there as text', async (t) => {
  fc.assert(
    fc.property(
      fc.oneof(
        text.map((each) => Buffer.from(each)),
        fc.uint8Array(),
      ),
      (bytes) => {
        const config = { Labels: {}, Data: Buffer.from(bytes).toString('base64') }
        t.strictSame(
          [...read(writeSwarmFile({ ...EMPTY, configs: new Map([['c', config]]) })).configs],
          [['c', config]],
        )
      },
    ),
    { numRuns: quickOrFull(100, 300), seed: 12 },
  )
  t.match(writeSwarmFile(SMALL), '  app.conf:\n    Text: |\n      first line\n      second: "ß"\n')
})

t.test('a file with any change is read, or refused with its place, at once', async (t) => {
  const written = writeSwarmFile(SMALL)
  const at = fc.integer({ min: 0, max: written.length })
  const insert = fc.oneof(
    fc.string({ maxLength: 3 }),
    fc.constantFrom('\n', '  ', '- ', ': ', '&a ', '*a', '{', '[', '"', '|', '\0'),
  )
  fc.assert(
    fc.property(at, fc.nat(20), insert, (from, length, more) => {
      try {
        read(written.slice(0, from) + more + written.slice(from + length))
      } catch (error) {
        if (!(error instanceof CliError)) throw error
        t.match(error.message, /^swarm\.yml:\d+:\d+: ./)
      }
    }),
    { numRuns: quickOrFull(500, 2_000), seed: 13 },
  )
})

t.test('files of Windows editors are read; other encodings are refused with the line', async (t) => {
  const written = writeSwarmFile(SMALL)
  const windows = written.replaceAll('\n', '\r\n')
  const saved: Readonly<Record<string, Buffer>> = {
    'as it was': Buffer.from(written),
    CRLF: Buffer.from(windows),
    'UTF-8 with its mark': Buffer.from(`\ufeff${windows}`),
    'UTF-16': Buffer.from(`\ufeff${windows}`, 'utf16le'),
    'a comment in a code page': Buffer.concat([Buffer.from('# für alle\n', 'latin1'), Buffer.from(written)]),
  }
  const path = join(folder, 'saved.yml')
  for (const [how, bytes] of Object.entries(saved)) {
    writeFileSync(path, bytes)
    t.strictSame(readSwarmFile(path), SMALL, how)
  }
  writeFileSync(path, Buffer.from(written, 'latin1'))
  const line = written.split('\n').findIndex((each) => each.includes('ü')) + 1
  t.throws(() => readSwarmFile(path), { message: new RegExp(`saved\\.yml:${line}:\\d+: the text is not UTF-8`) })
})

t.test('what is no such file says so', async (t) => {
  const refused: Readonly<Record<string, string>> = {
    'services: {}\n': '1:1: this is no file of "swarmctl swarm import": it has no "format: 2"',
    'format: 3\n': '1:9: the file has format 3, and this swarmctl reads formats 1 and 2',
    'format: 2\nservices: {w: {TaskTemplate: {ContainerSpec: {Mounts: [m]}}}}\n': '2:56: a mount must be a mapping',
    'format: 2\nservices: {w: {TaskTemplate: {Placement: {Constraints: [1]}}}}\n': '2:57: must be a text',
    'format: 2\nplaces: {db: n1}\n': '2:10: places: db must be SERVICE.SLOT',
    'format: 2\nplaces: {db.0: n1}\n': '2:10: places: db.0 must be SERVICE.SLOT',
    'format: 2\nplaces: {db.1: [n1]}\n': '2:16: places: db.1 must have the host name of a node',
    'format: 1\nservice: {}\n': '2:1: unknown section service: did you mean services?',
    'format: 1\nservices: [web]\n': '2:11: services must be a mapping',
    'format: 1\nnodes: {n1: {Labels: {ssd: true}}}\n': '2:28: Labels: ssd must be a text: put it in quotes',
    'format: 1\nconfigs: {c: {Labels: {}}}\n': '2:14: config c must have its contents either as Text or',
    'format: 1\nconfigs: {c: {Data: "a b"}}\n': '2:21: config c: Data is no base64',
    'format: 1\nservices: {w: {TaskTemplate: {ContainerSpec: {Secrets: [s]}}}}\n': '2:57: SecretName must be a name',
  }
  for (const [text, message] of Object.entries(refused)) {
    t.throws(() => read(text), { message: new RegExp(`^swarm\\.yml:${message.replace(/[?()]/g, '\\$&')}`) }, text)
  }
})

t.test('a file that is too large is refused before it is read, and none is written', async (t) => {
  const path = join(folder, 'large.yml')
  writeFileSync(path, '')
  truncateSync(path, 2 ** 40)
  t.throws(() => readSwarmFile(path), { message: /large\.yml: the file is too large: 1TiB, 32MiB at most/ })
  t.throws(() => read('#'.repeat(SWARM_FILE_LIMITS.bytes + 1)), { message: /too large/ })
  const config = { Data: Buffer.alloc(1_000 * 1024, 0xff).toString('base64') }
  const many = new Map(Array.from({ length: 40 }, (_, i) => [`c${i}`, config]))
  t.throws(() => writeSwarmFile({ ...EMPTY, configs: many }), { message: /import the Swarm in parts, with --only/ })
})
