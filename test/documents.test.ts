/** Checks that the targets of all documents exist: files, headings, commands, and the source files that ARCHITECTURE.md names. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import t from 'tap'
import type { Command } from '../src/cli/command.ts'
import { parse as split } from '../src/cli/compose/shell-words.ts'
import { globalFlags } from '../src/cli/line/flags.ts'
import { parse } from '../src/cli/line/parse.ts'
import { groups, topCommands } from '../src/cli/registry.ts'
import { errorMessage } from '../src/lib/errors.ts'
import { commandReference } from './support/command-reference.ts'
import { tutorialSteps } from './support/tutorial.ts'

const ROOT = process.cwd()
const filesBelow = (folder: string, pattern: RegExp): readonly string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => pattern.test(name))
    .map((name) => join(folder, name))
const documents = [
  ...readdirSync(ROOT).filter((name) => name.endsWith('.md')),
  ...['docs', 'compose-examples'].flatMap((folder) => filesBelow(folder, /\.md$/)),
]

const withoutCode = (text: string) => text.replace(/^```[\s\S]*?^```/gm, '').replace(/`[^`\n]*`/g, '')

/** The anchors that GitHub creates for a document's headings. */
function anchors(path: string): ReadonlySet<string> {
  const headings = readFileSync(path, 'utf8')
    .replace(/^```[\s\S]*?^```/gm, '')
    .matchAll(/^#+ (.+)$/gm)
  return new Set(
    [...headings].map(([, heading = '']) =>
      heading
        .toLowerCase()
        .replace(/[^\p{L}\p{N}\s_-]/gu, '')
        .trim()
        .replaceAll(' ', '-'),
    ),
  )
}

function brokenLinks(document: string): readonly string[] {
  const links = withoutCode(readFileSync(join(ROOT, document), 'utf8')).matchAll(/\]\(([^)\s]+)\)/g)
  return [...links]
    .map(([, link = '']) => link)
    .filter((link) => !/^[a-z]+:/.test(link))
    .filter((link) => {
      const [file = '', anchor] = link.split('#')
      const path = file === '' ? join(ROOT, document) : join(ROOT, dirname(document), file)
      return !existsSync(path) || (anchor !== undefined && !anchors(path).has(anchor))
    })
}

t.test('every link leads to an existing file and heading', async (t) => {
  t.ok(documents.includes('README.md') && documents.length > 10, `${documents.length} documents`)
  for (const document of documents) t.same(brokenLinks(document), [], document)
})

t.test('the index leads to every page', async (t) => {
  const index = readFileSync(join(ROOT, 'docs/README.md'), 'utf8')
  const pages = ['guides', 'reference', 'design'].flatMap((folder) => filesBelow(`docs/${folder}`, /\.md$/))
  t.same(
    pages.filter((page) => !index.includes(`](${relative('docs', page)})`)),
    [],
  )
})

t.test('every page that the source, the examples and the alert rules name exists', async (t) => {
  const named = ['src', 'scripts', 'compose-examples', 'packaging/examples', 'docs/observability']
    .flatMap((folder) => filesBelow(folder, /\.(?:ts|mjs|sh|yml)$/))
    .flatMap((file) => readFileSync(join(ROOT, file), 'utf8').match(/(?<!libnetwork's )docs\/[\w/-]+\.md/g) ?? [])
  t.ok(named.length > 10, `${named.length} pages are named`)
  t.same(
    named.filter((page) => !documents.includes(page)),
    [],
  )
})

t.test('every source file that ARCHITECTURE.md names exists', async (t) => {
  const text = readFileSync(join(ROOT, 'ARCHITECTURE.md'), 'utf8')
  // in a table cell, a name without a folder is in the folder of the name before it
  const named = text.split(/[|\n]/).flatMap((cell) => {
    let folder = ''
    return [...cell.matchAll(/`([\w/-]+\.ts)`/g)].map(([, path = '']) => {
      if (path.includes('/')) folder = dirname(path)
      return path.includes('/') ? path : join(folder, path)
    })
  })
  t.ok(named.length > 30, `${named.length} files are named`)
  t.same(
    named.filter((path) => !existsSync(join(ROOT, path)) && !existsSync(join(ROOT, 'src', path))),
    [],
  )
})

t.test('every path that CONTRIBUTING.md names exists', async (t) => {
  const named = readFileSync(join(ROOT, 'CONTRIBUTING.md'), 'utf8').match(/(?<=`)(?:src|test)\/[\w./-]+(?=`)/g) ?? []
  t.ok(named.length > 10, `${named.length} paths are named`)
  t.same(
    named.filter((path) => !existsSync(join(ROOT, path))),
    [],
  )
})

/** The words after `swarmctl` of each command of that name in a line of shell, without redirections. */
function swarmctlCommands(line: string): readonly (readonly string[])[] {
  return line
    .replace(/\s# .*$/, '')
    .split(/&&|\|\||[|;]/)
    .map((part) => split(part.replace(/\s*[<>]+ ?\S+/g, '')))
    .map((words) => words.slice(words.findIndex((word) => !/^(?:\$|sudo|\w+=.*)$/.test(word))))
    .filter(([program]) => program === 'swarmctl')
    .map(([, ...words]) => words)
}

/** The command that the words run, if they name one. @throws {FlagError} for a flag that it does not have. */
async function parsed(
  words: readonly string[],
): Promise<{ readonly command: Command; readonly operands: readonly string[] } | undefined> {
  const { operands } = parse(words, globalFlags, {}, { stopAtOperand: true })
  const [first, ...others] = operands
  const group = groups.find(({ name }) => name === first)
  const ofGroup = await group?.loadFlags?.()
  const [second, ...rest] = ofGroup ? parse(others, ofGroup, {}, { stopAtOperand: true }).operands : others
  // "swarmctl --help", and the name of a group in a sentence
  if (first === undefined || (group && second === undefined)) return undefined
  const top = topCommands.find(({ name }) => name === first)
  const command = top ? await top.load() : (await group?.load())?.find(({ name }) => name === second)
  if (command === undefined) throw new Error('there is no such command')
  return { command, ...parse(top ? operands.slice(1) : rest, command.flags, {}, command) }
}

t.test('every command of swarmctl in the documents exists, with its flags', async (t) => {
  const counts = { examples: 0, mentions: 0 }
  for (const document of documents) {
    const text = readFileSync(join(ROOT, document), 'utf8')
    const blocks = [...text.matchAll(/^ *```sh\n([\s\S]*?)^ *```/gm)].map(([, block = '']) => block)
    const typed = tutorialSteps(text).flatMap((step) => (step.kind === 'command' ? [step.line] : []))
    const prompted = text.match(/^\$ .*/gm) ?? []
    const examples = [...blocks, ...typed, ...prompted]
      .join('\n')
      .replaceAll('\\\n', ' ')
      .split('\n')
      .flatMap(swarmctlCommands)
    const mentions = [...text.matchAll(/`(swarmctl [^`…[|]+)`/g)].flatMap(([, line = '']) => swarmctlCommands(line))
    counts.examples += examples.length
    counts.mentions += mentions.length
    for (const words of [...examples, ...mentions]) {
      const shown = `${document}: swarmctl ${words.join(' ')}`
      try {
        const found = await parsed(words)
        const { min, max = Number.POSITIVE_INFINITY } = found?.command.operands ?? { min: 1 }
        const count = found?.operands.length ?? 0
        // a mention names a command, an example can be run
        t.ok(mentions.includes(words) || (count >= min && count <= max), shown)
      } catch (error) {
        t.fail(`${shown}: ${errorMessage(error)}`)
      }
    }
  }
  t.ok(counts.examples > 30 && counts.mentions > 20, JSON.stringify(counts))
})

t.test('the reference of commands is current', async (t) => {
  t.equal(
    readFileSync(join(ROOT, 'docs/reference/commands.md'), 'utf8'),
    await commandReference(),
    '"make docs" writes it',
  )
})
