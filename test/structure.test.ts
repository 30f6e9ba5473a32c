// Checks the structure of the source in ARCHITECTURE.md: imports go only downward and never in a circle, time and chance come only from
// src/lib, and every file and export is used.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import t from 'tap'

const ROOT = process.cwd()

/** What each folder of src/ may import from the others. */
const LAYERS: Readonly<Record<string, readonly string[]>> = {
  cli: ['planner', 'traefik', 'api', 'lib'],
  ui: ['api', 'lib'],
  daemon: ['manager', 'worker', 'overlay', 'raft', 'api', 'lib'],
  manager: ['planner', 'traefik', 'raft', 'api', 'lib'],
  worker: ['overlay', 'api', 'lib'],
  overlay: ['api', 'lib'],
  planner: ['api', 'lib'],
  traefik: ['api', 'lib'],
  raft: ['lib'],
  api: ['lib'],
  lib: [],
}

/** The folders of manager/ from the bottom up: the store, pure rules, controllers, requests, and the wiring in manager/ itself. */
const MANAGER_LAYERS: readonly (readonly string[])[] = [
  'store loop',
  'tasks addresses placement trust cron http rbac render specs',
  'allocator scheduler orchestrator dispatcher volumes links rebalance schedules releases proxy ca membership audit notify backups',
  'diagnosis problems usage control',
  '',
].map((names) => names.split(' '))

/** The four controllers that turn services into assignments, and all that they import. */
const CORE = 'allocator scheduler orchestrator dispatcher tasks addresses placement trust store loop'.split(' ')

/** Programs that are started, not imported. */
const ENTRY_POINTS = [
  'src/cli/main.ts',
  'src/daemon/main.ts',
  'src/overlay/main.ts',
  'src/ui/main.tsx',
  'src/ui/terminal/screen.ts',
]

/** Sources of time, chance and locale that a simulation could not repeat. */
const AMBIENT: readonly (readonly [string, RegExp])[] = [
  ['Date', /\bDate\.(now|parse)\(|\bnew Date\(\s*\)/],
  ['performance', /\bperformance\.(now|timeOrigin)/],
  ['process.hrtime', /\bhrtime\b/],
  ['timers', /\b(setTimeout|setInterval|setImmediate)\(|['"]node:timers/],
  ['AbortSignal.timeout', /\bAbortSignal\.timeout\b/],
  ['Math.random', /\bMath\.random\b/],
  ['crypto.random*', /\b(randomBytes|randomInt|randomUUID|getRandomValues)\b/],
  ['nanoid', /['"]nanoid['"]/],
  ['locale', /\.(localeCompare|toLocaleString)\(|\bIntl\./],
]

const NODE_MODULE = /^import\s(?!type\b)[^'"]*['"]node:/m

interface SourceFile {
  readonly path: string
  readonly code: string
  /** paths of the project's imported files, including types and dynamic imports */
  readonly imports: readonly string[]
  /** the ones that are loaded with the file at run time */
  readonly loads: readonly string[]
}

/** The code without comments and plain strings, whose words must not count. */
function withoutComments(source: string): string {
  return source.replace(/\/\*[\s\S]*?\*\//g, '').replace(/(^|\s)\/\/.*$/gm, '$1')
}

function filesBelow(folder: string): readonly string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.tsx?$/.test(name))
    .map((name) => join(folder, name))
    .sort()
}

function read(path: string): SourceFile {
  const code = withoutComments(readFileSync(join(ROOT, path), 'utf8'))
  const paths = (pattern: RegExp): readonly string[] =>
    [...code.matchAll(pattern)].map((match) => relative(ROOT, resolve(ROOT, dirname(path), match[1]!)))
  const imports = paths(/(?:from|import)\s*\(?\s*['"](\.{1,2}\/[^'"]+)['"]/g)
  const loads = paths(/^(?:import|export)\s(?!type\b)[^'"]*?['"](\.{1,2}\/[^'"]+)['"]/gm)
  return { path, code, imports, loads }
}

const source = filesBelow('src').map(read)
const layerOf = (path: string): string => path.split('/')[1] ?? ''

t.test('imports go only downward', async (t) => {
  const upward = source.flatMap((file) => {
    const layer = layerOf(file.path)
    const allowed = LAYERS[layer]
    if (!allowed) return [`${file.path} is in no layer`]
    return file.imports
      .filter((target) => {
        if (!target.startsWith('src/')) return true
        return layerOf(target) !== layer && !allowed.includes(layerOf(target))
      })
      .map((target) => `${file.path} imports ${target}`)
  })
  t.same(upward, [])
})

t.test("only the folder of the database role knows a database's name", async (t) => {
  // One has an example in its help, and the other a folder for configuration.
  const unrelated = ['src/cli/commands/network-attach.ts', 'src/cli/commands/up/mount-kind.ts']
  const outside = source.filter(({ path }) => !path.startsWith('src/api/database/'))
  const pathsOf = (files: readonly SourceFile[]): readonly string[] => files.map(({ path }) => path)
  t.same(pathsOf(outside.filter(({ code }) => /postgres|mysql|mariadb|mongo/i.test(code))), unrelated)
  t.same(pathsOf(source.filter(({ code }) => /\bguessedServer\(/.test(code))), [
    'src/api/database/guess.ts',
    'src/api/database/role.ts',
  ])
})

t.test('no file imports itself through others, not even for types', async (t) => {
  const byPath = new Map(source.map((file) => [file.path, file]))
  const done = new Set<string>()
  const cycles: string[] = []
  const visit = (path: string, trail: readonly string[]): void => {
    const at = trail.indexOf(path)
    if (at >= 0) cycles.push([...trail.slice(at), path].join(' → '))
    if (at >= 0 || done.has(path)) return
    for (const target of byPath.get(path)?.imports ?? []) visit(target, [...trail, path])
    done.add(path)
  }
  for (const file of source) visit(file.path, [])
  t.same(cycles, [])
})

/**
 * The circles among the entries of a folder, at every depth, as the imports that close them. A subfolder counts as one entry with all that
 * it holds, and each file beside it as another. Imports of types count too.
 */
function folderCircles(files: readonly SourceFile[]): readonly string[] {
  const edges = new Map<string, Map<string, string>>()
  for (const { path, imports } of files) {
    for (const target of imports.filter((other) => other !== path)) {
      const depth = path.split('/').findIndex((name, at) => name !== target.split('/')[at])
      const [from = '', to = ''] = [path, target].map((one) => one.split('/', depth + 1).join('/'))
      edges.set(from, (edges.get(from) ?? new Map<string, string>()).set(to, `${path} imports ${target}`))
    }
  }
  const folders = [...edges.keys()].filter((entry) => !/\.tsx?$/.test(entry))
  return folders.flatMap((folder) => {
    const trails = new Map<string, readonly string[]>([[folder, []]])
    for (const [entry, trail] of trails) {
      for (const [next, step] of edges.get(entry) ?? []) {
        if (next === folder) return [`${folder}: ${[...trail, step].join('; ')}`]
        if (!trails.has(next)) trails.set(next, [...trail, step])
      }
    }
    return []
  })
}

t.test('no folder imports itself through others', async (t) => {
  t.same(folderCircles(source), [])
})

/** The imports between folders of manager/ for which `isWrong` holds. A file in manager/ itself is in the folder ''. */
function managerImports(isWrong: (from: string, to: string) => boolean): readonly string[] {
  const folderOf = (path: string): string => /^src\/manager\/([^/]+)\//.exec(path)?.[1] ?? ''
  const isInside = (path: string): boolean => layerOf(path) === 'manager'
  return source
    .filter(({ path }) => isInside(path))
    .flatMap(({ path, imports }) =>
      imports
        .filter((target) => isInside(target) && isWrong(folderOf(path), folderOf(target)))
        .map((target) => `${path} imports ${target}`),
    )
}

t.test('imports in the manager go only downward', async (t) => {
  const heightOf = (folder: string): number => MANAGER_LAYERS.findIndex((layer) => layer.includes(folder))
  t.same(
    managerImports((from, to) => heightOf(from) < heightOf(to) || heightOf(to) < 0),
    [],
  )
})

t.test("the manager's core imports nothing about volumes, routes or releases", async (t) => {
  t.same(
    managerImports((from, to) => CORE.includes(from) && !CORE.includes(to)),
    [],
  )
})

const VOLUMES = 'src/manager/volumes'
const volumesPage = readFileSync(join(ROOT, 'docs/design/volumes.md'), 'utf8')

t.test('the folders of the volumes import each other in the order of their design page', async (t) => {
  const order = [...(volumesPage.match(/(?<=^\| `)\w+(?=\/` \|)/gm) ?? []), '.']
  const heightOf = (path: string): number => order.indexOf(dirname(relative(VOLUMES, path)))
  const isInside = (path: string): boolean => path.startsWith(`${VOLUMES}/`)
  const wrong = source
    .filter(({ path }) => isInside(path))
    .flatMap(({ path, imports }) =>
      heightOf(path) < 0
        ? [`${path} is in no folder of the page`]
        : imports
            .filter((target) => isInside(target) && heightOf(target) > heightOf(path))
            .map((target) => `${path} imports ${target}`),
    )
  t.same(wrong, [])
})

t.test('every file that the design page of the volumes names exists', async (t) => {
  const named = volumesPage.match(/(?<=`)[\w/-]+\.ts(?=`)/g) ?? []
  t.ok(named.length > 30, `${named.length} files are named`)
  t.same(
    named.filter((path) => ![VOLUMES, 'src', 'test/sim/data'].some((base) => existsSync(join(ROOT, base, path)))),
    [],
  )
})

/** Files outside the orchestrator that write a task's desired state. */
const OTHER_WRITERS = [
  // the copy of an unknown task that its worker gets, which is never stored
  'src/manager/dispatcher/assignment-set.ts',
  // the records of plain containers, which belong to no service
  'src/manager/dispatcher/attachments.ts',
  // a restored store, before any controller runs on it
  'src/manager/membership/new-history.ts',
  'src/manager/membership/restored-cluster.ts',
]

t.test('only the orchestrator stops and creates the tasks of services', async (t) => {
  const outside = source.filter(({ path }) => path.startsWith('src/') && !path.startsWith('src/manager/orchestrator/'))
  const having = (pattern: RegExp): readonly string[] =>
    outside.filter(({ code }) => pattern.test(code)).map(({ path }) => path)
  t.same(having(/\.\.\.\w+,[^{}]*\bdesiredState(?!: 'ready')/), OTHER_WRITERS, 'no other file changes a desired state')
  t.same(having(/\bServicePlan\b/), [])
  const stores = /kind: 'create', object[^\n]*(newTask|[sS]uccessor)|kind: 'task-status'/
  t.same(
    having(stores).filter((path) => !/^src\/manager\/(store|dispatcher|scheduler|allocator)\//.test(path)),
    ['src/manager/control/cluster/nodes.ts'],
    'only those who report or place a task write its state, and the removal of its node',
  )
})

// A value of these types passes as a `Task` or a `TaskStatus`, and `Storable` would then no longer refuse it.
t.test('managers never declare a task or a status as a worker has it', async (t) => {
  const declaring = source.filter(({ code }) => /\b(AssignedTask|WorkerStatus)\b/.test(code))
  t.same([...new Set(declaring.map(({ path }) => layerOf(path)))], ['api', 'worker'])
})

t.test('time, chance and locale come from src/lib only', async (t) => {
  // The command line runs on a person's machine, but also gets its clock from src/lib.
  const found = source
    .filter((file) => layerOf(file.path) !== 'lib')
    .flatMap((file) =>
      AMBIENT.filter(([, pattern]) => pattern.test(file.code))
        .filter(([name]) => name !== 'locale' || layerOf(file.path) !== 'ui') // the page writes times as its reader does
        .map(([name]) => `${file.path}: ${name}`),
    )
  t.same(found, [])
})

function loadedWith(isStart: (path: string) => boolean): readonly SourceFile[] {
  const loaded = new Set(source.filter(({ path }) => isStart(path)))
  for (const { loads } of loaded) for (const file of source) if (loads.includes(file.path)) loaded.add(file)
  return [...loaded]
}

t.test('a deployment does not load the ciphers of backups, which are slow to start', async (t) => {
  const loaded = loadedWith((path) => /^src\/cli\/commands\/(up|compose|stack)\/commands\.ts$/.test(path))
  t.notOk(loaded.some(({ code }) => code.includes("'age-encryption'")))
})

t.test('the page loads nothing of Node.js', async (t) => {
  const loaded = loadedWith((path) => layerOf(path) === 'ui')
  t.same(
    loaded.filter(({ code }) => NODE_MODULE.test(code)).map(({ path }) => path),
    [],
  )
})

t.test('the programs use every source file', async (t) => {
  const used = new Set([...ENTRY_POINTS, ...source.flatMap((file) => file.imports)])
  const unused = source.map((file) => file.path).filter((path) => !used.has(path))
  t.same(unused, [])
})

const EXPORT = /^export (?:async |abstract )?(const|function\*?|class|type|interface) (\w+)/gm

/**
 * The exports of `files` that no importer names. A type may be exported for the signatures of its own file. A value that only tests name
 * must at least be used in its own file, or the programs do not need it.
 */
function deadExports(files: readonly SourceFile[]): readonly string[] {
  const importers = new Map<string, { readonly path: string; readonly words: ReadonlySet<string> }[]>()
  for (const { path, code, imports } of files) {
    const importer = { path, words: new Set(code.match(/\w+/g)) }
    for (const target of imports) importers.set(target, [...(importers.get(target) ?? []), importer])
  }
  const isSource = (path: string): boolean => path.startsWith('src/')
  return files.flatMap(({ path, code }) =>
    [...code.matchAll(EXPORT)].flatMap(([, kind = '', name = '']) => {
      const users = (importers.get(path) ?? []).filter(({ words }) => words.has(name))
      if (users.some((user) => isSource(user.path) || !isSource(path))) return []
      const isUsedInside = code.split(new RegExp(`\\b${name}\\b`)).length > 2
      const isType = kind === 'type' || kind === 'interface'
      return isUsedInside && (isType || users.length > 0) ? [] : [`${path}: ${name}`]
    }),
  )
}

/** The simulator's stacks take all their labels from this file. */
const FOR_THE_SIMULATOR = ['src/api/volumes/labels.ts: COPY_EVERY_LABEL']

t.test('every export is used', async (t) => {
  t.same(deadExports([...source, ...['test', 'bench', 'lab'].flatMap(filesBelow).map(read)]), FOR_THE_SIMULATOR)
})

/** A test of the text in a task's or an update's status. */
const READS_MESSAGE =
  /\b(?:[sS]tatus\??\.(?:error|message|Err|Message)|origin\??\.detail|stage\.why)\??\.(?:includes|startsWith|endsWith|match|matchAll)\(|\/\.(?:test|exec)\([\w.?]*[sS]tatus\??\.(?:error|message|Err|Message)\b/

t.test('only the adapter for Docker and stored tasks reads facts from our messages', async (t) => {
  t.match("origin?.detail?.startsWith('node ')", READS_MESSAGE)
  t.same(
    source.filter(({ code }) => READS_MESSAGE.test(code)).map(({ path }) => path),
    ['src/api/convergence/message-facts.ts'],
  )
})

t.test('the checks above detect violations', async (t) => {
  const sees = (text: string): readonly string[] =>
    AMBIENT.filter(([, pattern]) => pattern.test(withoutComments(text))).map(([name]) => name)
  t.same(sees('const a = Date.now()'), ['Date'])
  t.same(sees('// Date.now() is not allowed\nclock.setTimer(5, f)'), [])
  t.same(sees("import { nanoid } from 'nanoid'; setTimeout(f, 1)"), ['timers', 'nanoid'])
  t.match("import { join } from 'node:path'", NODE_MODULE)
  const file = (path: string, code: string, ...imports: string[]): SourceFile => ({ path, code, imports, loads: [] })
  const exported = [
    'type Options = 1',
    'type Unused = 1',
    'const used: Options = inner + tested',
    'const inner',
    'const tested',
    'class Fake',
  ]
  const files = [
    file('src/a.ts', exported.map((line) => `export ${line}`).join('\n')),
    file('src/b.ts', 'used', 'src/a.ts'),
    file('src/c.ts', 'inner'),
    file('test/a.ts', 'tested, Fake', 'src/a.ts'),
  ]
  t.same(deadExports(files), ['src/a.ts: Unused', 'src/a.ts: inner', 'src/a.ts: Fake'])
  const downward = [file('src/x/top.ts', '', 'src/x/a/one.ts'), file('src/x/a/one.ts', '', 'src/x/b/deep/two.ts')]
  t.same(folderCircles(downward), [])
  t.match(folderCircles([...downward, file('src/x/b/three.ts', '', 'src/x/a/four.ts')]), [/^src\/x\/a:/, /^src\/x\/b:/])
  t.match(folderCircles([...downward, file('src/x/a/four.ts', '', 'src/x/top.ts')]), [/^src\/x\/a:/])
})
