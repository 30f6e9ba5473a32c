// What swarmd and swarmctl have, against what Docker has and what docs/reference/compatibility.md says. coverage.json has an entry for every
// request, field, flag, filter, label and event: the tests that show it. The page lists what differs from Docker and what is ours.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { HTTP_LABEL } from '../../src/api/settings/routes.ts'
import { SETTINGS, TOPICS } from '../../src/api/settings/table.ts'
import type { Decoder } from '../../src/api/validation/decode.ts'
import {
  configSpecDecoder,
  initDecoder,
  joinDecoder,
  networkCreateDecoder,
  nodeSpecDecoder,
  secretSpecDecoder,
  swarmSpecDecoder,
  unlockDecoder,
} from '../../src/api/validation/object-decoders.ts'
import { serviceSpecDecoder } from '../../src/api/validation/service-decoder.ts'
import { type Flag, globalFlags } from '../../src/cli/line/flags.ts'
import { groups, topCommands } from '../../src/cli/registry.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { NODE_FILTERS } from '../../src/manager/control/cluster/nodes.ts'
import { NETWORK_FILTERS, PRUNE_FILTERS } from '../../src/manager/control/networks/networks.ts'
import { CONFIG_FILTERS, SECRET_FILTERS } from '../../src/manager/control/secrets-configs.ts'
import { SERVICE_FILTERS } from '../../src/manager/control/services/services.ts'
import { TASK_FILTERS } from '../../src/manager/control/services/tasks.ts'

const root = process.cwd()
const read = (path: string) => readFileSync(join(root, path), 'utf8')

/** Tests below test/, without `.test.ts`, by section and by what they show. */
const coverage = JSON.parse(read('test/conformance/coverage.json')) as Readonly<
  Record<string, Readonly<Record<string, readonly string[]>>>
>

function namesOf(section: string): readonly string[] {
  const names = Object.keys(coverage[section] ?? {})
  if (names.length === 0) throw new Error(`test/conformance/coverage.json has no section "${section}"`)
  return names
}

/** The rows of the table below a heading. A cell is the text in its backquotes, or its whole text if it has none. */
function rowsOf(heading: string): readonly (readonly (readonly string[])[])[] {
  const [, body = ''] = read('docs/reference/compatibility.md').split(new RegExp(`^#+ ${heading}$`, 'm'))
  const lines = body.split(/^#+ /m)[0]!.split('\n')
  const rows = lines.filter((line) => line.startsWith('| ')).slice(1)
  if (rows.length === 0) throw new Error(`docs/reference/compatibility.md has no table under "${heading}"`)
  return rows.map((line) =>
    line
      .split(/(?<!\\)\|/)
      .slice(1, -1)
      .map((cell) => {
        const names = [...cell.matchAll(/`([^`]+)`/g)].map(([, name]) => name!)
        return names.length > 0 ? names : [cell.trim()].filter((text) => text !== '')
      }),
  )
}

const sorted = (names: Iterable<string>) => [...new Set(names)].sort()

const api = JSON.parse(read('test/conformance/api-1.55.json')) as {
  readonly requests: readonly { readonly request: string; readonly query: string[]; readonly headers: string[] }[]
  readonly objects: Readonly<Record<string, readonly string[]>>
}

const DECODERS: Readonly<Record<string, Decoder<unknown>>> = {
  ServiceSpec: serviceSpecDecoder,
  NodeSpec: nodeSpecDecoder,
  SwarmSpec: swarmSpecDecoder,
  SecretSpec: secretSpecDecoder,
  ConfigSpec: configSpecDecoder,
  NetworkCreate: networkCreateDecoder,
  SwarmInit: initDecoder,
  SwarmJoin: joinDecoder,
  SwarmUnlock: unlockDecoder,
}

/**
 * Whether the decoder reads the field at this path. No field accepts a list in a list in a list, and unknown fields are dropped, so an
 * error shows that it does. The field's parent is an object, or a list of one if the decoder requires that.
 */
function isRead(decoder: Decoder<unknown>, path: string, lists: ReadonlySet<string> = new Set()): boolean {
  const names = path.split('.')
  const body = names.reduceRight<unknown>(
    (inner, name, at) => {
      const isList = at < names.length - 1 && lists.has(names.slice(0, at + 1).join('.'))
      const beside = name === 'ExternalCAs' ? { Protocol: 'cfssl', ...(inner as object) } : inner
      return { [name]: isList ? [beside] : beside }
    },
    [[[]]],
  )
  // other fields that the decoder needs before this one
  const first = names.length > 1 ? {} : { Role: 'worker', Availability: 'active' }
  try {
    decoder({ ...first, ...(body as object) }, '')
    return false
  } catch (error) {
    const [, place = '', problem = ''] = /^invalid JSON: ([^:]*): (.*)$/.exec(errorMessage(error)) ?? []
    const at = place.replace(/\[\d+\]/g, '')
    if (at.toLowerCase() === path.toLowerCase()) return true
    if (!path.startsWith(`${at}.`) || !problem.startsWith('expected array') || lists.has(at)) return false
    return isRead(decoder, path, new Set([...lists, at]))
  }
}

t.test('the API’s fields are those of the decoders, and include all of Docker’s', async (t) => {
  const source = ['service', 'object'].map((name) =>
    read(`src/api/validation/${name}-decoder${name === 'object' ? 's' : ''}.ts`),
  )
  const words = sorted(source.flatMap((text) => [...text.matchAll(/\b([A-Z]\w*):/g)].map(([, word]) => word!)))
  t.ok(words.length > 100, 'names of fields are found')
  for (const [object, decoder] of Object.entries(DECODERS)) {
    const rows = new Set(namesOf(object))
    const known = new Set([...rows].map((field) => field.toLowerCase()))
    const lacking = (api.objects[object] ?? []).filter((field) => !rows.has(field))
    t.same(lacking, [], `${object}: fields that Docker describes`)
    const unread = [...rows].filter((field) => !field.includes('PluginSpec.') && !isRead(decoder, field))
    t.same(unread, [], `${object}: rows of fields that are not read`)
    const places = ['', ...[...rows].filter((field) => !field.endsWith('PluginSpec')).map((field) => `${field}.`)]
    const missing = places.flatMap((place) =>
      words
        .map((word) => `${place}${word}`)
        .filter((field) => !known.has(field.toLowerCase()) && hasPlace(rows, field) && isRead(decoder, field)),
    )
    t.same(
      missing.filter((field) => !(object === 'SwarmInit' && field.startsWith('Spec.'))),
      [],
      `${object}: fields that are read and have no row`,
    )
  }
})

t.test('the fields on the page exist', async (t) => {
  for (const [[object = ''] = [], fields = []] of rowsOf('Fields')) {
    for (const field of fields) {
      const isThere = namesOf(object).some((name) => name === field || name.endsWith(`.${field}`))
      t.ok(isThere, `${object}: ${field}`)
    }
  }
})

/** Whether the field is in a row. Below a field that takes a text, every path is wrong. */
function hasPlace(rows: ReadonlySet<string>, field: string): boolean {
  const place = field.slice(0, Math.max(0, field.lastIndexOf('.')))
  return place === '' || [...rows].some((row) => row.startsWith(`${place}.`))
}

t.test('the page has all requests of Docker, with their parameters', async (t) => {
  t.same(sorted(namesOf('API: requests')), sorted(api.requests.map(({ request }) => request)))
  const parameters = new Set(namesOf("Parameters of the cluster's requests"))
  const known = api.requests.flatMap(({ request, query, headers }) =>
    [...query, ...headers].map((name) => `${request} ${name}`),
  )
  for (const parameter of parameters) t.ok(known.includes(parameter), parameter)
  const cluster = /^\w+ \/(?:swarm|services|tasks|nodes|secrets|configs|networks|events)\b/
  t.same(
    known.filter((name) => cluster.test(name) && !parameters.has(name)),
    [],
    'parameters without a test',
  )
  for (const request of rowsOf('Requests').flatMap(([requests = []]) => requests)) {
    t.ok(namesOf('API: requests').includes(request), `the page speaks of ${request}`)
  }
})

t.test('our own requests are those of their reference', async (t) => {
  // own-requests.test.ts compares that page with the route table.
  const paths = [...read('docs/reference/api.md').matchAll(/^\| `[A-Z]+ (\S+)`/gm)].map(([, path]) => path!)
  t.same(sorted(namesOf('Requests of our own')), sorted(paths))
})

interface Shown {
  readonly short: string
  readonly type: string
  readonly help: string
}

const shownOf = ({ short = '', type, help, shownDefault }: Flag): Shown => ({
  short,
  type: type.name,
  help: help + (shownDefault === undefined ? '' : ` (default ${shownDefault})`),
})
const plain = (help: string) => help.replaceAll('swarmctl', 'docker').replace(/\s+/g, ' ').replace(' (default [])', '')

/** Flags by command, and those before the command. */
const commands = new Map<string, readonly Flag[]>()
for (const group of groups)
  for (const { name, flags } of await group.load()) commands.set(`${group.name} ${name}`, ownFlags(group.name, flags))
for (const top of topCommands) commands.set(top.name, (await top.load()).flags)
commands.set('Before the command', globalFlags)

/** `swarmctl compose` hides the flags of Docker Compose that it only accepts or refuses. */
function ownFlags(group: string, flags: readonly Flag[]): readonly Flag[] {
  return group === 'compose' ? flags.filter(({ isHidden }) => !isHidden) : flags
}

/** By command and flag: short form, type and help. */
const docker = JSON.parse(read('test/conformance/docker-commands-28.2.2.json')) as Record<
  string,
  Record<string, [string, string, string]>
>

/** Flags whose help is not Docker's, since they do something else. */
const SHOWN_OTHERWISE = ['stack deploy --detach', 'stack deploy --prune', 'stack rm --detach']

t.test('commands and flags are those of the registry, and include all of docker 28.2.2’s', async (t) => {
  t.same(
    Object.keys(docker).filter((name) => !commands.has(name)),
    [],
    'docker’s commands that we lack',
  )
  const otherwise: string[] = []
  for (const [command, flags] of commands) {
    const names = flags.map(({ name }) => `--${name}`)
    t.same(
      sorted(namesOf(command)),
      sorted([...names, ...(command === 'Before the command' ? [] : [command])]),
      `${command}: flags with tests in coverage.json, and flags that there are`,
    )
    const dockers = docker[command]
    if (dockers === undefined) continue
    t.same(
      Object.keys(dockers).filter((name) => !names.includes(`--${name}`)),
      [],
      `flags of docker ${command} that we lack`,
    )
    for (const flag of flags) {
      const [short, type, help] = dockers[flag.name] ?? []
      if (short === undefined || type === undefined || help === undefined) continue
      const shown = shownOf(flag)
      const isSame = isDeepStrictEqual({ ...shown, help: plain(shown.help) }, { short, type, help: plain(help) })
      if (!isSame) otherwise.push(`${command} --${flag.name}`)
    }
  }
  t.same(otherwise.sort(), SHOWN_OTHERWISE)
  const sections = Object.keys(coverage)
  const first = sections.indexOf('SwarmUnlock') + 1
  t.same(
    sections.slice(first, sections.indexOf('Requests of our own')).filter((name) => !commands.has(name)),
    [],
    'entries of commands that are not there',
  )
})

t.test('the page has every flag that we add to a command of docker, and no unknown ones', async (t) => {
  const ours = Object.entries(docker).flatMap(([command, dockers]) =>
    commands.get(command)!.flatMap(({ name }) => (name in dockers ? [] : `${command} --${name}`)),
  )
  const onPage = rowsOf('Flags of our own').flatMap(([names = [], flags = []]) =>
    names.flatMap((name) => flags.map((flag) => `${name} ${flag}`)),
  )
  t.same(sorted(onPage), sorted(ours))
  const all = [...commands].flatMap(([command, flags]) => [command, ...flags.map(({ name }) => `${command} --${name}`)])
  const differing = rowsOf('Commands and flags').flatMap(([names = []]) => names)
  for (const name of differing) {
    const pattern = new RegExp(`^${name.replace('NAME', '[a-z-]+')}$`)
    t.ok(
      all.some((known) => pattern.test(known)),
      name,
    )
  }
  t.same(
    SHOWN_OTHERWISE.filter((name) => !differing.includes(name)),
    [],
    'flags that do something else and are not on the page',
  )
})

t.test('filters are those of the listings', async (t) => {
  const known = {
    '/services': SERVICE_FILTERS,
    '/tasks': TASK_FILTERS,
    '/nodes': NODE_FILTERS,
    '/secrets': SECRET_FILTERS,
    '/configs': CONFIG_FILTERS,
    '/networks': NETWORK_FILTERS,
    '/networks/prune': PRUNE_FILTERS,
  }
  const wanted = Object.entries(known).flatMap(([path, names]) => names.map((name) => `${path} ${name}`))
  t.same(sorted(namesOf('Filters')), sorted(wanted))
})

t.test('labels are those in the source', async (t) => {
  const source = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => read(join('src', name)))
  const options = new Set<unknown>(TOPICS.routes.slice(1))
  const known = SETTINGS.flatMap((setting) => (options.has(setting) ? [] : setting.label))
  const names = namesOf('Labels')
  t.same(sorted(names.filter((name) => name.startsWith('io.'))), sorted(known))
  for (const name of names.filter((one) => one.startsWith('com.'))) {
    t.ok(
      source.some((text) => text.includes(name)),
      name,
    )
  }
})

t.test('the options of routes are those in the source', async (t) => {
  t.same(
    sorted(namesOf('Options of routes')),
    sorted(TOPICS.routes.slice(1).map(({ label }) => label.slice(HTTP_LABEL.length + 1))),
  )
})

t.test('every kind of object has events', async (t) => {
  const kinds = ['service', 'node', 'secret', 'config', 'network']
  t.same(
    sorted(namesOf('Events')),
    sorted(kinds.flatMap((kind) => ['create', 'update', 'remove'].map((action) => `${kind} ${action}`))),
  )
})

/** The text of a test, and of the modules and files below test/ that it refers to. */
const texts = new Map<string, string>()
function textOf(test: string): string {
  const known = texts.get(test)
  if (known !== undefined) return known
  const own = read(test)
  const named = [
    ...[...own.matchAll(/from '(\.[^']+)'/g)].map(([, path]) => normalize(join(dirname(test), path!))),
    ...[...own.matchAll(/'(test\/[^']+)'/g)].map(([, path]) => path!),
    ...[...own.matchAll(/projectRoot, '(test\/[^']+)'/g)].map(([, path]) => path!),
  ].filter((path) => path.startsWith('test/') && /\.\w+$/.test(path) && existsSync(join(root, path)))
  const text = [own, ...named.map(read)].join('\n')
  texts.set(test, text)
  return text
}

const mentions = (text: string, word: string) =>
  new RegExp(`(?<![\\w-])${word.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}(?![\\w-])`).test(text)

t.test('every entry names existing tests that contain its subject', async (t) => {
  for (const [section, entries] of Object.entries(coverage)) {
    for (const [name, tests] of Object.entries(entries)) {
      const where = `${section}: ${name}`
      t.not(tests.length, 0, where)
      for (const test of tests.map((file) => `test/${file}.test.ts`)) {
        if (!existsSync(join(root, test))) {
          t.fail(`${where}: there is no ${test}`)
          continue
        }
        const words = wordsOf(section, name)
        t.ok(
          words.length === 0 || words.some((word) => mentions(textOf(test), word)),
          `${where}: ${test} says nothing of it`,
        )
      }
    }
  }
})

/** Words of which an entry's tests have to have one. */
function wordsOf(section: string, name: string): readonly string[] {
  const [leaf = name] = name.split(/[. ]/).slice(-1)
  if (DECODERS[section]) {
    // a test of a field that is refused or stored as a whole shows the same of all that is in it
    const whole = /\b(?:PluginSpec|Driver)(?=\.)/.exec(name) ?? []
    return [leaf === 'HealthCheck' ? 'Healthcheck' : leaf, ...whole]
  }
  if (name.startsWith('--')) {
    const { short } = commands.get(section)?.find((flag) => `--${flag.name}` === name) ?? {}
    return short ? [name, `-${short}`] : [name]
  }
  if (section === 'Options of routes') return [name.replace('.NAME', '')]
  if (section === 'Filters') return [leaf]
  if (section.startsWith('Parameters')) return [leaf, leaf.toLowerCase()]
  return []
}
