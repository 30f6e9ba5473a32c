// Help pages in the layout of the docker CLI.

import { compareText } from '../lib/text/compare-text.ts'
import type { Command } from './command.ts'
import { type Flag, globalFlags } from './line/flags.ts'
import { PROGRAM } from './line/program.ts'
import { wrapWords } from './output/wrap.ts'
import { type GroupEntry, groups, TOPICS, topCommands } from './registry.ts'

const WIDTH = 79

export function rootHelp(): string {
  const entries = [...groups, ...topCommands].toSorted((a, b) => compareText(a.name, b.name))
  const width = Math.max(...entries.map(({ name }) => name.length)) + 2
  const sections = TOPICS.map((title) => {
    const own = entries.filter(({ topic }) => topic === title)
    return `${title} Commands:\n${own.map(({ name, summary }) => `  ${name.padEnd(width)}${summary}`).join('\n')}`
  })
  return `Usage:  ${PROGRAM} [OPTIONS] COMMAND

A Docker-Swarm-compatible cluster manager

Getting started:
  ${PROGRAM} cluster create prod root@HOST...   # make a cluster of your servers
  ${PROGRAM} up                                 # run this folder's Compose project
  ${PROGRAM} status                             # see what is wrong, and what to do

${sections.join('\n\n')}

Global Options:
${flagUsages(globalFlags)}

Run '${PROGRAM} COMMAND --help' for more information on a command.
`
}

export function groupHelp(group: GroupEntry, commands: readonly Command[], flags: readonly Flag[] = []): string {
  const width = Math.max(11, ...commands.map(({ name }) => name.length))
  return `Usage:  ${PROGRAM} ${group.name} ${flags.length > 0 ? '[OPTIONS] ' : ''}COMMAND

${group.summary}
${flags.length > 0 ? `\nOptions:\n${flagUsages(flags)}\n` : ''}
Commands:
${commands.map((command) => `  ${command.name.padEnd(width)} ${command.summary}`).join('\n')}

Run '${PROGRAM} ${group.name} COMMAND --help' for more information on a command.
`
}

export function commandHelp(path: string, command: Command): string {
  const parent = path.slice(0, path.lastIndexOf(' '))
  const aliases = command.aliases?.length
    ? `\n\nAliases:\n  ${[path, ...command.aliases.map((alias) => `${parent} ${alias}`)].join(', ')}`
    : ''
  const examples = command.examples ? `\n\nExamples:\n${command.examples}` : ''
  const options = command.flags.every(({ isHidden }) => isHidden) ? '' : `\n\nOptions:\n${flagUsages(command.flags)}`
  const others = command.seeAlso ? `\n\nSee also:\n${command.seeAlso}` : ''
  return `Usage:  ${usageLine(path, command)}\n\n${command.summary}${aliases}${examples}${others}${options}\n`
}

/**
 * All help pages in one text, from which scripts/bundle-manual.mjs makes the man page: first the page of the program, then a
 * page for each command, below a line with its name. Form feeds separate the pages.
 */
export async function manual(): Promise<string> {
  const ofGroups = await Promise.all(
    groups.map(async ({ name, load }) =>
      (await load()).map((command) => [`${name} ${command.name}`, command] as const),
    ),
  )
  const ofTop = await Promise.all(topCommands.map(async ({ name, load }) => [name, await load()] as const))
  const pages = [...ofGroups.flat(), ...ofTop].map(([name, command]) => {
    const path = `${PROGRAM} ${name}`
    return `${path}\n${commandHelp(path, command)}`
  })
  return [rootHelp(), ...pages].join('\f')
}

export function usageLine(path: string, command: Command): string {
  return command.usage === '' ? path : `${path} ${command.usage}`
}

function flagUsages(flags: readonly Flag[]): string {
  const sorted = flags.filter(({ isHidden }) => !isHidden).toSorted((a, b) => compareText(a.name, b.name))
  const heads = sorted.map((flag) => {
    const letter = flag.short ? `-${flag.short}, ` : '    '
    return `  ${letter}--${flag.name}${flag.type.isSwitch ? '' : ` ${flag.type.name}`}`
  })
  const column = Math.max(...heads.map((head) => head.length)) + 3
  return sorted
    .map((flag, i) => {
      const shown = flag.shownDefault === undefined ? '' : ` (default ${flag.shownDefault})`
      return heads[i]!.padEnd(column) + wrap(`${flag.help}${shown}`, column)
    })
    .join('\n')
}

function wrap(text: string, indent: number): string {
  const width = Math.max(24, WIDTH - indent)
  const lines = text.split('\n').flatMap((paragraph) => wrapWords(paragraph, width))
  return lines.join(`\n${' '.repeat(indent)}`)
}
