// Inputs of swarmctl that are endless, or that expand to gigabytes, are refused in one short line before any daemon is asked.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the Compose files' variables

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { TEMPLATE_LIMITS } from '../../src/lib/go-text/template/template-budget.ts'
import { type Ran, swarmctl } from './compose-run.ts'

const folder = mkdtempSync(join(tmpdir(), 'swarmctl-limits-'))
t.teardown(() => rmSync(folder, { recursive: true }))

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}

const lines = (count: number, line: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => `${line(at)}\n`).join('')
const config = (text: string, ...flags: readonly string[]) =>
  swarmctl(['stack', 'config', ...flags, '-c', write('a.yml', text)], { HOME: folder })
const web = (keys: string) => `services:\n  web: {image: x, ${keys}}\n`

function isRefused(test: Pick<typeof t, 'match'>, { exitCode, stderr }: Ran, says: RegExp): void {
  const isShortLine = /^.{1,400}\n$/.test(stderr)
  test.match({ exitCode, isShortLine, stderr }, { exitCode: 1, isShortLine: true, stderr: says }, String(says))
}

t.test('a stack that expands beyond a limit is refused', async (t) => {
  const text = /expand to more than 16777216 bytes of text/
  const values = /expand to more than 500000 keys and values/
  write(
    'many.env',
    lines(100_000, (at) => `V${at}=1`),
  )
  const doubling = write('doubling.env', `A=aa\n${lines(60, () => 'A=$A$A')}`)
  const long = write('long.env', `A=${'a'.repeat(1e6)}`)
  const cases: readonly (readonly [string, RegExp, ...string[]])[] = [
    [`x-a: &a ${'a'.repeat(1e6)}\n${web(`command: [${'*a,'.repeat(20_000)}]`)}`, text],
    [web(`command: "${'$A'.repeat(1_000)}"`), text, '--env-file', long],
    [`services:\n${lines(100, (at) => `  s${at}: {image: x, environment: [A]}`)}`, text, '--env-file', long],
    [web('user: $A'), text, '--env-file', doubling],
    [web(`env_file: [${'many.env,'.repeat(9)}]`), values],
    [`${web(`command: [${'a,'.repeat(50_000)}]`)}${lines(99, (at) => `  s${at}: {extends: web}`)}`, values],
    [`services:\n${lines(200, (at) => `  s${at}: {extends: s${at + 1}}`)}`, /more than 100 levels of extends/],
    [web(`user: "${'${A:-'.repeat(20_000)}"`), /more than 100 levels of nested variables/],
    [web(`labels: [${lines(200_000, (at) => `l${at},`)}]`), /yaml: more than 200000 keys and values/],
    [web('ports: ["1-65535:1-65535"]'), /more than 50000 ports; a service can publish 3800/],
    [web('ports: [{target: 1, published: 1-65535}]'), /more than 50000 ports/],
    [web(`stop_grace_period: ${'9'.repeat(1e6)}s`), /invalid duration "9+…9+s"/],
  ]
  for (const [file, says, ...flags] of cases) isRefused(t, await config(file, ...flags), says)
})

t.test('a file without an end is refused, whichever flag or key names it', async (t) => {
  const says = /\/dev\/zero: the file is too large: \d+ bytes at most/
  for (const keys of ['env_file: /dev/zero', 'label_file: /dev/zero', 'extends: {file: /dev/zero, service: a}']) {
    isRefused(t, await config(web(keys)), says)
  }
  isRefused(t, await config('include: [/dev/zero]'), says)
  const run = (...words: readonly string[]) => swarmctl(words, { HOME: folder })
  for (const words of [
    ['stack', 'config', '-c', '/dev/zero'],
    ['stack', 'config', '-c', write('b.yml', web('')), '--env-file', '/dev/zero'],
    ['stack', 'plan', '-c', write('c.yml', 'configs: {c: {file: /dev/zero}}'), 'st'],
    ['service', 'create', '--env-file', '/dev/zero', 'x'],
    ['context', 'import', 'prod', '/dev/zero'],
  ]) {
    isRefused(t, await run(...words), says)
  }
  t.match(
    (await run('config', 'create', 'a', '/dev/zero')).stderr,
    /Cannot connect/,
    'its beginning is sent, for the daemon to refuse',
  )
})

t.test('an archive of thousands of empty blocks is refused', async (t) => {
  const zeros = write('zeros.tar', '\0'.repeat(512 * 8_000))
  isRefused(t, await swarmctl(['context', 'import', 'prod', zeros], { HOME: folder }), /no metadata found/)
})

t.test('repeated items, days and an empty published port are read as by Compose', async (t) => {
  const ports = 'ports: [{target: 80, published: "$NONE"}, 81, 81]'
  const { stdout } = await config(
    web(`environment: [A=1, A=2, A=1], dns: [1.1.1.1, 8.8.8.8, 1.1.1.1], stop_grace_period: 1w1.5d1h, ${ports}`),
  )
  t.match(stdout, /dns:\n +- 1.1.1.1\n +- 8.8.8.8\n +environment:\n +A: "1"\n/)
  t.match(stdout, 'stop_grace_period: 205h0m0s')
  t.same(stdout.match(/(?:target|published): \d+/g), ['target: 80', 'target: 81'])
})

t.test('a long chain of dependencies is read', async (t) => {
  const chain = `services:\n${lines(5_000, (at) => `  s${at}: {image: x, depends_on: [s${at === 4_999 ? 4_998 : at + 1}]}`)}`
  t.match(await config(chain), { exitCode: 0, stderr: /^\S+ services "s4998", "s4999" depend on each other[^\n]*\n$/ })
})

t.test('dollar signs and files of variables are read as by Compose', async (t) => {
  const variables = write('forms.env', "1ST=a\nlist[0]=b\nA:c\nB='it\\'s'\nC='D:\\'\n")
  const { stdout } = await config(web(`env_file: [{path: ${variables}}], user: '5$ $(id) $1 ^a$'`))
  for (const line of ['1ST: a', 'list[0]: b', 'A: c', "B: it's", 'C: D:\\', 'user: 5$']) t.match(stdout, line)
})

t.test('a comment may be in a code page, but a value may not', async (t) => {
  const latin1 = (name: string, text: string): string => {
    writeFileSync(join(folder, name), Buffer.from(text, 'latin1'))
    return join(folder, name)
  }
  const read = (text: string) => swarmctl(['stack', 'config', '-c', latin1('latin.yml', text)], { HOME: folder })
  latin1('latin.env', '# für alle\nA=1\n')
  t.match(await read(`# Größe\n${web('env_file: latin.env').trimEnd()} # schön\n`), { exitCode: 0, stdout: /A: "1"/ })
  isRefused(t, await read(web('user: "a # schön"')), /latin.yml:2:\d+: the text is not UTF-8/)
  const lineSeparator = Buffer.from('\u2028').toString('latin1')
  isRefused(t, await read(`x-note: "a${lineSeparator}b"\n${web('user: café')}`), /the text is not UTF-8/)
})

t.test('a crash prints its error, and no line of the program', async (t) => {
  const preload = write('breaks.cjs', 'process.argv.slice = undefined\n')
  const { status, stderr } = spawnSync(process.execPath, ['-r', preload, 'dist/swarmctl.mjs', '--version'], {
    encoding: 'utf8',
  })
  t.match(
    { status, stderr, isShort: stderr.length < 3_000 },
    { status: 1, stderr: /^swarmctl: internal error: TypeError/, isShort: true },
  )
})

t.test('the manual states each limit', async (t) => {
  const manual = readFileSync('docs/reference/limits.md', 'utf8')
  const forms = (limit: number) => [
    limit.toLocaleString('en-US'),
    `${limit / 1024} KiB`,
    `${limit / 2 ** 20} Mi`,
    `${limit / 2 ** 30} GiB`,
  ]
  for (const [name, limit] of Object.entries({ ...LIMITS, ...TEMPLATE_LIMITS })) {
    t.ok(
      forms(limit).some((form) => manual.includes(` ${form}`)),
      name,
    )
  }
})
