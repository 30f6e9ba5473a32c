// Writes docs/reference/commands.md from the definitions of the commands, which `--help` and completion read too.

import { execFileSync } from 'node:child_process'
import type { Command } from '../../src/cli/command.ts'
import { usageLine } from '../../src/cli/help.ts'
import { type Flag, globalFlags } from '../../src/cli/line/flags.ts'
import { groups, topCommands } from '../../src/cli/registry.ts'
import { compareText } from '../../src/lib/text/compare-text.ts'

/** A group, or a command that is in none. */
interface Section {
  readonly name: string
  readonly summary: string
  readonly commands: readonly Command[] | Command
}

const DAEMONS = ['swarmd', 'swarmd-net']

export async function commandReference(): Promise<string> {
  const entries = [...groups, ...topCommands].toSorted(byName)
  const sections = await Promise.all(
    entries.map(async ({ name, summary, load }): Promise<Section> => ({ name, summary, commands: await load() })),
  )
  const blocks = [
    '# Commands',
    '<!-- "make docs" writes this page from the definitions in src/cli/commands. -->',
    'All commands and flags, as `--help` shows them. [compatibility.md](compatibility.md) says which of them Docker lacks.',
    table(['command', 'purpose', 'subcommands'], sections.map(indexRow)),
    `The flags of the daemons are at the end: ${DAEMONS.map((name) => `[${name}](#${name})`).join(', ')}.`,
    '## Global flags',
    'These flags stand before the command.',
    flagTable(globalFlags),
    ...sections.flatMap(sectionBlocks),
    ...DAEMONS.flatMap((name) => [`## ${name}`, code(helpOf(name))]),
  ]
  return `${blocks.join('\n\n')}\n`
}

function indexRow({ name, summary, commands }: Section): readonly string[] {
  const links = 'run' in commands ? [] : commands.toSorted(byName).map((one) => `[${one.name}](#${name}-${one.name})`)
  return [`[${name}](#${name})`, asText(summary), links.join(', ')]
}

function sectionBlocks({ name, summary, commands }: Section): readonly string[] {
  if ('run' in commands) return commandBlocks('##', name, commands)
  const below = commands.toSorted(byName).flatMap((one) => commandBlocks('###', `${name} ${one.name}`, one))
  return [`## ${name}`, asText(summary), ...below]
}

function commandBlocks(heading: string, path: string, command: Command): readonly string[] {
  const { summary, aliases = [], examples, seeAlso, flags } = command
  return [
    `${heading} ${path}`,
    asText(summary),
    code(usageLine(`swarmctl ${path}`, command)),
    ...(aliases.length > 0 ? [`Aliases: ${aliases.map((alias) => `\`${alias}\``).join(', ')}`] : []),
    ...(flags.length > 0 ? [flagTable(flags)] : []),
    ...(examples ? ['Examples:', code(examples)] : []),
    ...(seeAlso ? ['See also:', code(seeAlso)] : []),
  ]
}

function flagTable(flags: readonly Flag[]): string {
  const rows = flags.toSorted(byName).map(({ name, short, type, help, shownDefault }) => {
    const names = `${short ? `\`-${short}\`, ` : ''}\`--${name}\``
    const meaning = shownDefault === undefined ? help : `${help} (default ${shownDefault})`
    return [names, type.isSwitch ? '' : asText(type.name), asText(meaning)]
  })
  return table(['flag', 'value', 'meaning'], rows)
}

function helpOf(program: string): string {
  return execFileSync(process.execPath, [`dist/${program}.mjs`, '--help'], { encoding: 'utf8', env: {} })
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

function code(text: string): string {
  return `\`\`\`text\n${text.trimEnd()}\n\`\`\``
}

/** Escapes what Markdown would take for markup. */
function asText(text: string): string {
  return text.replace(/[\\`*_[\]<>|~]/g, '\\$&').replaceAll('\n', '<br>')
}

function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return compareText(a.name, b.name)
}
