// Finds suggested commands that would reach the user without the user's flags. Errors and stderr get the flags by themselves, so this
// follows each text that may name a command through variables and functions, and lists the writes to stdout that it reaches.

import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type AnyNode, parse } from 'acorn'
import t from 'tap'
import { RUNS_ELSEWHERE } from '../../src/cli/pasteable.ts'

const HINT = /(?:swarmctl|\$\{PROGRAM\}) [a-z$]|^\[(?:PROGRAM|'swarmctl'),/
/** The fields in which daemons send sentences. */
const DAEMON_TEXT = /^(?:Advice|Because|Notes?|Problems?|Reason|Warnings?)$/
const GETS_FLAGS = /(?:Error|stderr\.write|pasteable)$/
const ANY_HINT = 'hint'
const HELP = /^(?:examples|help|seeAlso|summary)$/

/** These print help, data or names. A hint reaches only their warnings, or a value that they read. */
const PRINT_NO_HINT = [
  'cli/commands/cluster/remove/command: remove',
  'cli/commands/completion: completionCommand',
  'cli/commands/compose/config: config',
  'cli/commands/compose/ps: ps',
  'cli/commands/compose/tool-commands: printVersion',
  'cli/commands/context-use: useContext',
  'cli/commands/rebalance: rebalance',
  'cli/commands/route-renew: run',
  'cli/commands/service/logs: logs',
  'cli/commands/stack/commands: stackCommands',
  'cli/commands/swarm/import/command: readImport',
  'cli/run: execute',
  'cli/run: help',
  'cli/ui/command: run',
]

/** The files with a command for another machine than the selected one, and how many such commands each has. */
const FOR_ELSEWHERE = {
  'cli/commands/backup/recover.ts': 2,
  'cli/commands/cluster/hosts/node-logins.ts': 1,
  'cli/commands/cluster/remove/command.ts': 1,
  'cli/commands/cluster/remove/plan-removal.ts': 1,
  'cli/commands/cluster/rolling/reboot.ts': 1,
  'cli/commands/cluster/setup/plan-setup.ts': 3,
  'cli/commands/old-managers.ts': 1,
  'cli/commands/swarm/ca.ts': 1,
  'cli/commands/swarm/forced-notes.ts': 1,
  'cli/commands/up/left-data.ts': 1,
  'cli/docker/connection-error.ts': 1,
  'cli/ui/connection.ts': 1,
  'daemon/api/authorization/access-guard.ts': 2,
  'daemon/api/cluster/services/mixed-images.ts': 1,
  'daemon/api/cluster/swarm/retirement-routes.ts': 1,
  'daemon/lost-address-problems.ts': 1,
  'daemon/rejoin.ts': 1,
  'manager/problems/node-faults.ts': 1,
  'manager/problems/nodes.ts': 3,
  'manager/problems/problem.ts': 1,
  'manager/rbac/rights-of.ts': 1,
}

/** A function, class or constant at the top of a file. */
interface Unit {
  readonly file: string
  readonly name: string
  readonly code: string
  readonly nodes: readonly AnyNode[]
  /** the file that defines each imported name */
  readonly imports: ReadonlyMap<string, string>
}

function sources(folder: string): readonly string[] {
  return readdirSync(join('src', folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.d.ts'))
    .map((name) => join(folder, name))
}

function childrenOf(node: AnyNode): readonly AnyNode[] {
  const children: AnyNode[] = []
  for (const value of Object.values(node) as readonly unknown[]) {
    for (const one of (Array.isArray(value) ? value : [value]) as readonly (AnyNode | null)[])
      if (one?.type) children.push(one)
  }
  return children
}

function nodesOf(root: AnyNode): readonly AnyNode[] {
  const nodes: AnyNode[] = []
  const visit = (node: AnyNode): void => {
    nodes.push(node)
    for (const child of childrenOf(node)) visit(child)
  }
  visit(root)
  return nodes
}

function namesIn(pattern: AnyNode): readonly string[] {
  return nodesOf(pattern).flatMap((node) => (node.type === 'Identifier' ? node.name : []))
}

function unitsOf(file: string, code: string): readonly Unit[] {
  const { body } = parse(code, { ecmaVersion: 'latest', sourceType: 'module' })
  const imports = new Map(
    body.flatMap((node) =>
      node.type === 'ImportDeclaration'
        ? node.specifiers.map(({ local }) => [local.name, join(dirname(file), String(node.source.value))] as const)
        : [],
    ),
  )
  return body.flatMap((statement) => {
    const nodes = nodesOf(statement)
    const name = nodes.find((node) => node.type === 'Identifier')?.name
    return name === undefined || statement.type === 'ImportDeclaration' ? [] : { file, name, code, nodes, imports }
  })
}

const sourceOf = ({ code }: Unit, { start, end }: AnyNode): string => code.slice(start, end)

function getsFlags(unit: Unit, node: AnyNode): boolean {
  return 'callee' in node && [node.callee, ...node.arguments].some((one) => GETS_FLAGS.test(sourceOf(unit, one)))
}

/** The names that `node` gives a value. What a function returns counts as the value of its unit. */
function flowOf(unit: Unit, node: AnyNode): readonly [readonly string[], AnyNode | null | undefined] {
  if (node.type === 'VariableDeclarator') return [namesIn(node.id), node.init]
  if (node.type === 'ForOfStatement') return [namesIn(node.left), node.right]
  if (node.type === 'AssignmentExpression') return [namesIn(node.left), node.right]
  if (node.type === 'CallExpression' && sourceOf(unit, node.callee).endsWith('.push'))
    return [namesIn(node.callee).slice(0, 1), node]
  return node.type === 'ReturnStatement' ? [[unit.name], node.argument] : [[], undefined]
}

const keyOf = ({ file, name }: Unit, variable: string): string => `${file} ${name} ${variable}`

/** The keys of the variables and units whose text can get into the value of `node` without the flags, and `ANY_HINT` for a hint itself. */
function originsOf(unit: Unit, node: AnyNode): readonly string[] {
  const ofAll = (nodes: readonly AnyNode[]): readonly string[] => nodes.flatMap((one) => originsOf(unit, one))
  if (node.type === 'Identifier') {
    const home = `${unit.imports.get(node.name) ?? unit.file} ${node.name} ${node.name}`
    return DAEMON_TEXT.test(node.name) ? [ANY_HINT] : [keyOf(unit, node.name), home]
  }
  if (/Literal$|^ArrayExpression$/.test(node.type) && HINT.test(sourceOf(unit, node))) return [ANY_HINT]
  if (getsFlags(unit, node)) return []
  if (node.type === 'MemberExpression' && /^[A-Z]/.test(sourceOf(unit, node.property))) return ofAll([node.property])
  if (node.type === 'Property') return HELP.test(sourceOf(unit, node.key)) ? [] : ofAll([node.value])
  if (node.type !== 'ConditionalExpression') return ofAll(childrenOf(node))
  // If one branch gets the flags, the other is the form for scripts.
  const branches = [node.consequent, node.alternate]
  return branches.some((one) => getsFlags(unit, one)) ? [] : ofAll(branches)
}

/** @returns "file: unit" for each unit that writes a hint to stdout without `pasteable` */
function bypasses(units: readonly Unit[]): readonly string[] {
  const flows = units.flatMap((unit) =>
    unit.nodes.flatMap((node) => {
      const [names, value] = flowOf(unit, node)
      return value ? { keys: names.map((name) => keyOf(unit, name)), origins: originsOf(unit, value) } : []
    }),
  )
  const hinting = new Set([ANY_HINT])
  const hasHint = (origins: readonly string[]): boolean => origins.some((key) => hinting.has(key))
  for (let before = 0; hinting.size > before; ) {
    before = hinting.size
    for (const key of flows.flatMap(({ keys, origins }) => (hasHint(origins) ? keys : []))) hinting.add(key)
  }
  const isBypass = (unit: Unit, node: AnyNode): boolean => {
    if (!('callee' in node)) return false
    const callee = sourceOf(unit, node.callee)
    if (callee === 'ProgressDisplay') return node.arguments.length < 2
    return (
      /(?:stdout|process\.stderr)\.write$/.test(callee) && node.arguments.some((one) => hasHint(originsOf(unit, one)))
    )
  }
  return units
    .filter((unit) => unit.nodes.some((node) => isBypass(unit, node)))
    .map(({ file, name }) => `${file.replace(/\.js$/, '')}: ${name}`)
}

t.test('a hint is followed through constants, functions and loops', async (t) => {
  const texts = "const ADVICE = 'run swarmctl up'; export function all() { return [ADVICE] }"
  const command = `import { all } from './texts.js'
    function loud({ stdout }) { for (const text of all()) stdout.write(text) }
    function told({ stdout }, { Advice }) { stdout.write(Advice) }
    function shown({ stdout }) { new ProgressDisplay(stdout) }
    function right({ stdout, stderr, pasteable }) { stdout.write(pasteable(all()[0])); stderr.write(all()[0]) }`
  const found = bypasses([...unitsOf('texts.js', texts), ...unitsOf('command.js', command)])
  t.strictSame(found, ['command: loud', 'command: told', 'command: shown'])
})

t.test('each hint on stdout passes through pasteable', async (t) => {
  // acorn reads no TypeScript, so it gets the compiled files.
  const units = ['api', 'cli', 'planner', 'traefik']
    .flatMap(sources)
    .map((name) => name.replace(/ts$/, 'js'))
    .flatMap((file) => unitsOf(file, readFileSync(join('build/src', file), 'utf8')))
  t.strictSame(
    bypasses(units).filter((found) => !PRINT_NO_HINT.includes(found)),
    [],
  )
})

t.test('only the listed commands go without the flags because they run elsewhere', async (t) => {
  const counts = sources('.').flatMap((name) => {
    const lines = readFileSync(join('src', name), 'utf8')
      .split('\n')
      .filter((line) => !/^\s*(?:\/\/|\/?\*)/.test(line))
    const rests = lines.flatMap((line) => line.split(/(?:swarmctl|\$\{PROGRAM\}) (?=[a-z])/).slice(1))
    const { length } = rests.filter((rest) => RUNS_ELSEWHERE.test(rest))
    return length > 0 ? [[name, length] as const] : []
  })
  t.strictSame(Object.fromEntries(counts), FOR_ELSEWHERE)
})
