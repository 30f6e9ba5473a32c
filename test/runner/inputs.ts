/** A hash of all that a test file runs. While it stays the same, a pass of that file still counts. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { builtPath, LAB, type TestFile } from './test-files.ts'

/** They choose the versions of the npm packages, of Node.js and of the other programs. */
const TOOLS = ['package-lock.json', 'packaging/node.json', 'scripts/deps.sh']
const PACKAGING = ['packaging', 'scripts', 'Makefile', 'package.json']

/** A run with one of them is another run than the gate's. */
export const VARIABLES = [
  ...['SEED', 'ROUNDS', 'ALL', 'ONLY', 'COMMANDS', 'PAIRS', 'TASKS', 'SAVES', 'FLOOD_SECONDS', 'IDLE', 'RUNS'],
  ...['RECORD', 'RECORD_DOCKER_CLI', 'LIVE_RESTORE', 'DIRECTORY', 'FROM', 'CUTS', 'FILES', 'MIB'],
  ...['ENGINE', 'ENGINES', 'LAB_ENGINE', 'HAPROXY', 'CADDY', 'COMPOSE', 'BUILDX', 'SWARMD', 'SWARMCTL_NODE'],
]

const IMPORT = /\b(?:from|import) ?\(?['"](\.[^'"]+)['"]/g
const COMMENT = /^\s*\/\*[\s\S]*?\*\/|(?:^|\s)\/\/.*$/gm
/** A word of a string that could name a file or a folder. */
const NAME = /(?<=['"`} ])\/?((?:[\w.-]+\/)+[\w.-]*|[\w-][\w.-]*\.\w+|compose-examples)(?=['"`$ ])/g

interface Input {
  readonly hash: string
  readonly uses: readonly string[]
}

/**
 * It covers the compiled file and what it imports, the scripts and data that these name, and the programs in dist/ if they name one. The
 * line of a program that names its commit is left out.
 */
export function inputHasher(root: string, env = process.env): (file: TestFile) => string {
  const statOf = (path: string) => statSync(join(root, path), { throwIfNoEntry: false })
  const exists = (path: string): boolean => {
    try {
      return statOf(path) !== undefined
    } catch {
      return false // the path leads through a file, or is too long
    }
  }
  const inputs = new Map<string, Input>()

  const ofFolder = (folder: string): readonly string[] =>
    readdirSync(join(root, folder))
      .filter((name) => (folder === 'dist' ? /\.(mjs|cjs|node)$/.test(name) : !name.endsWith('.test.ts')))
      .map((name) => join(folder, name))

  const namedIn = (built: string, code: string): readonly string[] => {
    const home = dirname(built).slice('build/'.length)
    return [...code.replace(COMMENT, '').matchAll(NAME)]
      .flatMap(([, name = '']) => [name, join(home, name), join('build', home, name), join('build', name)])
      .map((path) => (path.startsWith('dist/') ? 'dist' : join(path, '.').replace(/\/$/, '')))
      .filter((path) => /^(dist$|compose-examples|(build\/)?(test|lab|bench|scripts|packaging|docs)\/)/.test(path))
      .filter((path) => exists(path) && !(statOf(path)?.isDirectory() && path.startsWith('build/')))
      .filter((path) => !`${home}/`.startsWith(`${path}/`))
  }

  const read = (path: string): Input => {
    if (!exists(path)) return { hash: '', uses: [] }
    if (statOf(path)?.isDirectory()) return { hash: '', uses: ofFolder(path) }
    const text = readFileSync(join(root, path), 'latin1')
    const hash = createHash('sha256').update(text.replace(/^const SWARMCTL_BUILD = .*$/m, ''), 'latin1')
    if (!/^build\/.*\.js$/.test(path)) return { hash: hash.digest('hex'), uses: [] }
    const imported = [...text.matchAll(IMPORT)].map(([, other = '']) => join(dirname(path), other))
    // The product's texts name pages of the manual, which it does not read.
    const named = path.startsWith('build/src/') ? [] : namedIn(path, text)
    return { hash: hash.digest('hex'), uses: [...imported, ...named] }
  }

  return (file) => {
    const paths = new Set([
      builtPath(file.source),
      ...TOOLS,
      ...(file.needs.includes(LAB) ? ['dist', 'lab'] : []),
      ...(file.folder === 'release-check' ? PACKAGING : []),
    ])
    for (const path of paths) {
      const input = inputs.get(path) ?? read(path)
      inputs.set(path, input)
      for (const other of input.uses) paths.add(other)
    }
    const lines = [...paths].toSorted().map((path) => `${path} ${inputs.get(path)?.hash}\n`)
    for (const name of VARIABLES) if (env[name]) lines.push(`${name}=${env[name]}\n`)
    return createHash('sha256').update(lines.join('')).digest('hex').slice(0, 16)
  }
}
