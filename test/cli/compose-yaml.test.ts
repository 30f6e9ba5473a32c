// YAML has the same meaning as for docker. The expected values and errors are from `docker stack config`.

import fc from 'fast-check'
import t from 'tap'
import { parse } from 'yaml'
import { plain } from '../../src/cli/compose/fields.ts'
import { ComposeError } from '../../src/cli/compose/node.ts'
import { parseYaml } from '../../src/cli/compose/parse-yaml.ts'
import { writeYaml } from '../../src/cli/compose/write-yaml.ts'

/** Converts Maps to objects, which are easier to read in a failed test. */
function asJson(value: unknown): unknown {
  if (value instanceof Map) return Object.fromEntries([...value].map(([key, item]) => [key, asJson(item)]))
  return Array.isArray(value) ? value.map(asJson) : value
}

const read = (text: string) => asJson(plain(parseYaml(text, 'a.yml').root))

function refusal(text: string): string {
  try {
    parseYaml(text, 'a.yml')
    return ''
  } catch (error) {
    if (!(error instanceof ComposeError)) throw error
    return error.message
  }
}

t.test('collections are read like in docker', async (t) => {
  const cases: Readonly<Record<string, unknown>> = {
    'a: ["serve",\n"--port=80"]\n': { a: ['serve', '--port=80'] },
    'a: {b: 1,\nc: 2\n}\nd: 3': { a: { b: 1, c: 2 }, d: 3 },
    'a:\n- 1\n- - 2\n  - 3\nb:\n  -\n  - c: 4\n    d:\n': { a: [1, [2, 3]], b: [null, { c: 4, d: null }] },
    'a: [b: 1, {c}, d, ]': { a: [{ b: 1 }, { c: null }, 'd'] },
    'a: {"b":1, ? c: 2, d:3}': { a: { b: 1, c: 2, 'd:3': null } },
    '? a\n: - 1\n? b\n': { a: [1], b: null },
    'a: &x {b: 1, c: 2}\nd: {<<: *x, b: 3}\ne: {<<: [{b: 4}, *x]}\nf: *x': {
      a: { b: 1, c: 2 },
      d: { b: 3, c: 2 },
      e: { b: 4, c: 2 },
      f: { b: 1, c: 2 },
    },
    '%YAML 1.1\n%TAG !y! tag:yaml.org,2002:\n---\na: !y!str 1\n...\n': { a: '1' },
    'a: [1]#2\nb: "x"#y\n': { a: [1], b: 'x' },
  }
  for (const [text, value] of Object.entries(cases)) t.same(read(text), value, JSON.stringify(text))
})

t.test('texts with several lines are read like in docker', async (t) => {
  const cases: Readonly<Record<string, string>> = {
    'a: |\n  b': 'b',
    'a: |\n  b\n': 'b\n',
    'a: |-\n  b\n\n': 'b',
    'a: |+\n  b\n\n': 'b\n\n',
    'a: |2 # two\n    b\n   c\n': '  b\n c\n',
    'a: >\n  b\n  c\n\n  d\n    e\n  f\n': 'b c\nd\n  e\nf\n',
    'a: b\n  c\n\n  d': 'b c\nd',
    'a: "b\n  c\\\n  d\n\n  e"': 'b cd\ne',
    "a: 'b''c\nd'": "b'c d",
    'a: "\\x41\\u00e9\\U0001F600\\t\\q"': '',
    'a: |\r\n  b\r\n  c\r\n': 'b\nc\n',
    'a: |\r  b\r  c\r': 'b\nc\n',
  }
  for (const [text, value] of Object.entries(cases)) {
    if (value === '') t.match(refusal(text), /a\.yml:1:\d+: yaml: found unknown escape character/)
    else t.same(read(text), { a: value }, JSON.stringify(text))
  }
})

t.test('plain scalars have the same type as in docker', async (t) => {
  const cases: Readonly<Record<string, unknown>> = {
    ...{ yes: 'yes', on: 'on', y: 'y', true: true, TRUE: true, tRUE: 'tRUE', '~': null, Null: null, nULL: 'nULL' },
    ...{
      '0440': 288,
      '0o17': 15,
      '0x1F': 31,
      '0b11': 3,
      '08': 8,
      '1_000': 1000,
      '+1': 1,
      '-0x10': -16,
      '12:30': '12:30',
    },
    ...{ '1e3': 1000, '.5': 0.5, '.5_0': '.5_0', '1.': 1, '1e999': '1e999', '.inf': Infinity, '-.inf': -Infinity },
    ...{ '=': '=', 'a#b': 'a#b', ':z': ':z', '-x': '-x', '18446744073709551615': 18446744073709551615n },
    '2020-02-30': '2020-02-30',
    '2020-01-01T00:00:00': '2020-01-01T00:00:00',
    '!!str 1': '1',
    '!!int "1"': 1,
    '!!float 1': 1,
    '!!binary aGk=': 'hi',
    '!own 1': '1',
  }
  for (const [text, value] of Object.entries(cases)) t.same(read(`a: ${text}`), { a: value }, text)
})

t.test('a date or time stays as it is written, without a warning', async (t) => {
  for (const text of ['2020-01-01', '2020-1-2 3:4:5.60', '2001-12-14t21:59:43.10-05:00']) {
    t.same(read(`a: ${text}\n${text}: !!timestamp ${text}`), { a: text, [text]: text })
    t.same(parseYaml(`a: ${text}`, 'a.yml').warnings, [])
    t.equal(writeYaml(new Map([['a', text]])), `a: "${text}"\n`, 'docker would read it as a time')
  }
})

t.test('what YAML 1.2 allows is read like the yaml package does, although docker refuses it', async (t) => {
  const cases = [
    '? a\n  : b\nc:\n  ? "d"\n    : e: f',
    'a: {? b:, ? c:}',
    'a: [? b:]',
    'a: [curl, http://host/path?key=1, why?, ?what, a ? b]',
    'a: {url: http://host/?q, ?b: c?d}',
    'a: [::1, :8080, {listen: :80}]',
    'a: {front:, back:}',
    'a: {b\n  : 1, "c\n  d": 2}',
    `a: {${'k'.repeat(2000)}: 1}`,
    'a: [\n \tb,\n \tc\n \t]',
    'a: [&base.v1 1, *base.v1, &x/y 2, *x/y, &größe 3, *größe, &n@1 4, *n@1 ]',
    'a: &b:\n  c: 1\nd: *b:',
    'a: [&x 1, &y [*x], &x 2, *y, *x]',
    'a: [&y [&x 1], &x 2, *y, *x]',
    'a: "\\/ \\ud83d\\ude00"',
    'a: "\u001b[1m\u007f\u0080"',
    'a: b\u2028c # d\u0085e',
    '\t\na: 1\n\t\n\t# note\nb: "x"\n  \t\nc:\n  -\td\n  - \te\nf:\n  \tg',
    'a: |\n  \tb\n  c\n',
    'a: &x {b: 1}\nc:\n  <<: *x\n  <<: {b: 2, d: 3}',
    'a: [!!str , b, !!str]',
    '%OTHER x\n---\na: 1',
  ]
  for (const text of cases)
    t.same(
      read(text),
      parse(text, { merge: true, uniqueKeys: false, logLevel: 'error' }),
      JSON.stringify(text).replace(/[^ -~]/g, '?'),
    )
  t.same(read('a: [echo, done:]\nb: !!bool yes'), { a: ['echo', 'done:'], b: 'yes' })
  t.match(parseYaml('{a: !reset}', 'a.yml').root.entries.get('a')?.node, { tag: 'reset' })
})

t.test('text that docker refuses is refused with its position', async (t) => {
  const cases: Readonly<Record<string, string>> = {
    'a: b: c': '1:5: yaml: mapping values are not allowed in this context',
    'a: 1\nb\nc: 2': "2:1: yaml: could not find expected ':'",
    'a: 1\n b: 2': '2:3: yaml: mapping values are not allowed in this context',
    'a:\n  b: 1\n c: 2': '3:2: yaml: did not find expected key',
    'a: [1 2\n': "1:4: yaml: did not find expected ',' or ']'",
    'a: @b': '1:4: yaml: found character that cannot start any token',
    'a: |\n\tb': '2:1: yaml: found a tab character where an indentation space is expected',
    'a:\n  b:\u00a0[c]\n  d: 1':
      '3:4: yaml: mapping values are not allowed in this context: line 2, column 5 has a no-break space (U+00A0): type a space',
    'a: &b\na: 2': '2:1: yaml: mapping key "a" already defined at line 1',
    'a: \0': '1:4: yaml: control characters are not allowed: U+0000',
    '- 1': '1:1: top-level object must be a mapping',
    '': '1:1: top-level object must be a mapping: the file is empty',
    '```yaml\na: 1\n```':
      '1:1: yaml: found character that cannot start any token: remove the ``` lines of Markdown, or quote a value that begins with `',
  }
  for (const [text, says] of Object.entries(cases)) t.match(refusal(text), `a.yml:${says}`, JSON.stringify(text))
})

t.test('a text is quoted and escaped as by `docker stack config`', async (t) => {
  const cases: Readonly<Record<string, string>> = {
    ...Object.fromEntries(['yes', 'no', '010', '0X1F', '1:30', '~'].map((text) => [text, `"${text}"`])),
    '*/5 * * * *': "'*/5 * * * *'",
    "it's: x": "'it''s: x'",
    'a \nb': '"a \\nb"',
    '\x7f\x85\uffff\u{1f600}': '"\\x7F\\N\\uFFFF\\U0001F600"',
  }
  for (const [text, written] of Object.entries(cases)) t.equal(writeYaml(new Map([['a', text]])), `a: ${written}\n`)
})

t.test('a written value is read back unchanged', async () => {
  const text = fc.oneof(fc.string(), fc.string({ unit: fc.constantFrom(...' \n\t:#-?\'"|>&*!%@[]{},a1.') }))
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof({ maxDepth: 3 }, text, fc.integer(), fc.boolean(), fc.constant(null), tie('list'), tie('map')),
    list: fc.array(tie('value'), { maxLength: 3 }),
    map: fc.array(fc.tuple(text, tie('value')), { maxLength: 3 }).map((pairs) => new Map(pairs)),
  }))
  fc.assert(
    fc.property(value, (value) => {
      const written = writeYaml(new Map([['a', value as string]]))
      const found = plain(parseYaml(written, 'a.yml').root) as ReadonlyMap<string, unknown>
      t.same(found.get('a'), value, written)
    }),
    { numRuns: 300, seed: 7 },
  )
})

t.test('any text is read, or refused with a position, in a short time', async (t) => {
  const parts = [
    'a',
    'b: ',
    '- ',
    '? ',
    ': ',
    '\n',
    '\n  ',
    ' ',
    '\t',
    '# x',
    '"',
    "'",
    '[',
    ']',
    '{',
    '}',
    ',',
    '&x ',
    '*x',
    '!t ',
  ]
  const text = fc.array(fc.constantFrom(...parts, '|', '>', '<<: ', '\\', '%', '---', '...', '\r', '1'), {
    maxLength: 14,
  })
  fc.assert(
    fc.property(text, (parts) => {
      const said = refusal(parts.join(''))
      return said === '' || /^a\.yml:\d+:\d+: ./.test(said)
    }),
    { numRuns: 2000, seed: 7 },
  )
  const deep = `a: ${'['.repeat(100_000)}`
  t.match(refusal(deep), /yaml: more than 100 levels of nesting/)
})
