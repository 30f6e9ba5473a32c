// Generated env files, commands and overrides have the same values in `swarmctl compose config` as in the real `docker compose config`.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the projects' variables

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import fc from 'fast-check'
import t from 'tap'
import { run } from '../../lab/run.ts'
import { COMPOSE_PROGRAM, WITHOUT_COMPOSE } from '../e2e/support/compose-installation.ts'
import { quickOrFull } from '../support/soak.ts'
import { swarmctl } from './compose-run.ts'

interface Project {
  readonly files: Readonly<Record<string, string>>
  readonly environment?: Readonly<Record<string, string>>
}

type Service = Readonly<Record<string, unknown>>

const SEED = Number(process.env.SEED ?? 1)
const RUNS = Number(process.env.RUNS ?? quickOrFull(12, 500))

const root = mkdtempSync(join(tmpdir(), 'compose-values-'))
t.teardown(() => rmSync(root, { recursive: true }))

function dependencyTexts(needed: readonly string[] | Readonly<Record<string, Service>>): string[] {
  return Object.entries(needed).map(([key, one]: [string, string | Service]) =>
    typeof one === 'string' ? `${one} service_started` : `${key} ${one.condition}`,
  )
}

function deviceText(device: string | Service): string {
  const [source, target = source, permissions = 'rwm'] =
    typeof device === 'string' ? device.split(':') : [device.source, device.target, device.permissions]
  return `${source} ${target} ${permissions}`
}

/** Both programs write some values in their own form. */
function valuesOf(output: string): unknown {
  const { name, services } = JSON.parse(output) as { name: string; services: Record<string, Service> }
  const sorted = (list: unknown, text: (item: Service) => string): readonly string[] =>
    ((list ?? []) as readonly Service[]).map(text).sort()
  const values = Object.entries(services).map(([key, one]) => ({
    key,
    environment: Object.entries(one.environment ?? {})
      .filter(([, value]) => value !== null)
      .sort(([a], [b]) => a.localeCompare(b)),
    command: one.command ?? undefined,
    entrypoint: one.entrypoint ?? undefined,
    dependencies: dependencyTexts((one.depends_on ?? []) as never).sort(),
    devices: ((one.devices ?? []) as readonly (string | Service)[]).map(deviceText).sort(),
    ports: sorted(one.ports, (port) => `${port.host_ip ?? ''} ${port.published} ${port.target} ${port.protocol}`),
    volumes: sorted(
      one.volumes,
      (mount) => `${mount.source ?? ''} ${resolve(`${mount.target}`)} ${mount.read_only ?? false}`,
    ),
  }))
  return { name, services: values.sort((a, b) => a.key.localeCompare(b.key)) }
}

/** @returns whether Compose accepts the project */
async function compare({ files, environment = {} }: Project): Promise<boolean> {
  const folder = join(root, 'shop')
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder)
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  process.chdir(folder)
  const env = { HOME: root, SHELL_SET: 'shell', ...environment }
  const words = ['config', '--format', 'json']
  const [real, ours] = await Promise.all([
    run([COMPOSE_PROGRAM!, ...words], { env, cwd: folder }),
    swarmctl(['compose', ...words], env),
  ]).finally(() => process.chdir(root))
  // Released versions accept some files that Compose refuses.
  if (real.code !== 0) return false
  const wanted = JSON.stringify(valuesOf(real.stdout))
  const found = ours.exitCode === 0 ? JSON.stringify(valuesOf(ours.stdout)) : 'refused'
  if (wanted !== found) throw new Error(`Compose: ${wanted} ${real.stderr}\nswarmctl: ${found} ${ours.stderr}`)
  return true
}

function property(name: string, projects: fc.Arbitrary<Project>): void {
  t.test(name, { skip: WITHOUT_COMPOSE, timeout: 1_200_000 }, async (t) => {
    let accepted = 0
    const check = async (project: Project): Promise<void> => {
      if (await compare(project)) accepted++
    }
    const { counterexample, errorInstance } = await fc.check(fc.asyncProperty(projects, check), {
      seed: SEED,
      numRuns: RUNS,
    })
    t.equal(counterexample && `${JSON.stringify(counterexample)}\n${String(errorInstance)}`, null)
    t.ok(accepted >= RUNS / 3, `Compose has accepted ${accepted} of ${RUNS}`)
  })
}

const of = fc.constantFrom
const joined = (parts: fc.Arbitrary<string>, maxLength: number, between = ''): fc.Arbitrary<string> =>
  fc.array(parts, { maxLength, size: 'max' }).map((all) => all.join(between))

const piece = fc.oneof(
  {
    weight: 5,
    arbitrary: of('a', 's3cret', 'é', ' ', '#', ' #', '=', ':', '\t', '{', '}', '-', '\\n', '\\\\', '\\$', '$$'),
  },
  {
    weight: 3,
    arbitrary: of('$A', '${B}', '$SHELL_SET', '${NONE:-d}', '${A-x}', '${A:+${B}}', '${NONE:-{}}', '$', '$1'),
  },
  { weight: 1, arbitrary: of('"', "'", '\\"', "\\'", '\\', '\\t', '\\0101', '`') },
)
const envLine = fc
  .tuple(
    of('', '', '', 'export ', '  '),
    of('A', 'B', 'C', 'SHELL_SET'),
    of('=', '=', '=', ' = ', ': ', '= '),
    of('', '', '"', "'"),
    joined(piece, 4),
    of('', '', '', ' # note', ' ', '\r'),
  )
  .map(([start, name, equals, mark, value, end]) => `${start}${name}${equals}${mark}${value}${mark}${end}`)
const envFile = joined(fc.oneof({ weight: 6, arbitrary: envLine }, of('', '# note', 'A', 'SHELL_SET')), 3, '\n')

property(
  'env files',
  fc.tuple(envFile, envFile).map(([dotEnv, own]) => ({
    files: {
      '.env': dotEnv,
      'own.env': `${own}\n`,
      'compose.yaml':
        'services: {app: {image: a, env_file: own.env, environment: {X: "${A:-changeme}", Y: "${B-unset} $C"}}}',
    },
  })),
)

const word = of(
  'a',
  '-c',
  ' ',
  ' ',
  '  ',
  '\t',
  '\n',
  '"b c"',
  "'d e'",
  '""',
  '\\ ',
  '\\n',
  '#',
  '$$x',
  '&&',
  ';',
  '|',
  '>',
  '(',
  '"\\""',
  '\\',
  '"',
  '`x`',
  '$$(y)',
)
property(
  'commands',
  fc.tuple(of('command', 'entrypoint'), joined(word, 6)).map(([key, text]) => ({
    files: { 'compose.yaml': JSON.stringify({ services: { app: { image: 'a', [key]: text } } }) },
  })),
)

const some = <T>(...items: readonly T[]): fc.Arbitrary<readonly T[]> =>
  fc.subarray([...items], { minLength: 1, maxLength: 2 })
const service = fc.record(
  {
    command: of<unknown>('a b', ['c'], null, ''),
    entrypoint: of<unknown>('e', ['f', 'g'], null),
    environment: of<unknown>(['A=1', 'B'], { A: 2, SHELL_SET: null }, { B: '' }),
    depends_on: of<unknown>(
      ['db'],
      { db: { condition: 'service_healthy' } },
      { cache: { condition: 'service_started' } },
    ),
    devices: some('/dev/a:/dev/x', '/dev/b:/dev/x:r', '/dev/c'),
    // No host can bind a port on all addresses and on one as well, so such a pair is left out.
    ports: some('127.0.0.1:80:80', '127.0.0.2:80:80', '81:80', '81:80/udp'),
    // If one list has a target in two spellings, the last one wins here. In Compose, an earlier file decides which.
    volumes: of('/d', '/d/').chain((d) => some(`/a:${d}`, `/b:${d}`, '/c:/e:ro', 'named:/e', d)),
  },
  { requiredKeys: [] },
)
property(
  'overrides',
  fc.tuple(service, service).map(([base, override]) => ({
    files: {
      'compose.yaml': JSON.stringify({
        services: { app: { image: 'a', ...base }, db: { image: 'a' }, cache: { image: 'a' } },
        volumes: { named: {} },
      }),
      'compose.override.yaml': JSON.stringify({ services: { app: override } }),
    },
  })),
)

const variables = fc.record(
  {
    COMPOSE_FILE: of('other.yaml', 'compose.yaml:other.yaml'),
    COMPOSE_PROJECT_NAME: of('one', 'two'),
    COMPOSE_PROFILES: of('a', 'a,b', '*', ' b'),
    COMPOSE_ENV_FILES: of('other.env', '.env,other.env'),
    COMPOSE_DISABLE_ENV_FILE: of('1', 'true', 'false'),
  },
  { requiredKeys: [] },
)
property(
  'the variables COMPOSE_*',
  // A `.env` that switches itself off stays on here.
  fc.tuple(variables, variables).map(([environment, { COMPOSE_DISABLE_ENV_FILE: _, ...written }]) => ({
    environment,
    files: {
      '.env': Object.entries({ FROM: 'dot', ...written })
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
      'other.env': 'FROM=other\n',
      'compose.yaml': `services:
        app: {image: a, environment: {FROM: $FROM, NAME: $COMPOSE_PROJECT_NAME}}
        a: {image: a, profiles: [a]}
        b: {image: a, profiles: [b]}`,
      'compose.override.yaml': 'services: {app: {command: override}}',
      'other.yaml': 'services: {app: {image: a, entrypoint: "$FROM"}}',
    },
  })),
)
