// Completes the commands that a message suggests, so that they act on the cluster and the project of the user's own command line. Messages
// name plain commands, such as "swarmctl up --leave-volume old". Managers cannot know the user's flags, so the flags are added to the
// finished text, whoever wrote it.

import { shellText } from '../lib/text/shell-text.ts'
import type { Context } from './command.ts'
import { clusterWords } from './line/cluster-words.ts'
import type { Flags } from './line/flags.ts'
import { PROGRAM } from './line/program.ts'
import { LOG_QUOTE } from './output/log-quote.ts'
import { groups, topCommands } from './registry.ts'

/** The user's own command line. */
export interface Invocation {
  readonly globals: Flags
  /** the first word of the command, such as "compose" */
  readonly name: string
  readonly flags: Flags
  /** whether the text is about the membership of the daemon that the user has selected */
  readonly meansOwnDaemon?: boolean
}

const PROJECT_COMMANDS = ['compose', 'up', 'down']
const READS_PROJECT = [...PROJECT_COMMANDS, 'export']
const PROJECT_FLAGS = [
  { name: 'project-directory', written: '--project-directory' },
  { name: 'file', written: '-f' },
  { name: 'project-name', written: '-p' },
  { name: 'env-file', written: '--env-file' },
  { name: 'profile', written: '--profile' },
]
/** `up` and `down` have no --project-directory, so these commands take their place. */
const AS_COMPOSE: Readonly<Record<string, string>> = { up: 'up -d', down: 'down --remove-orphans' }

/** A command with a flag before its name has chosen its daemon, and does not match. A terminal's width may have broken the line. */
const SUGGESTED = new RegExp(`(?<![\\w./-]|Usage: +)${PROGRAM}(\\s)([a-z]+)(?![\\w-]|[a-z ]* --help)`, 'g')
const QUOTED_LOG = new RegExp(`^(${LOG_QUOTE.replace('|', '\\|')}.*)$`, 'm')
/**
 * To send the user to another machine, a message puts "on" or "there" right after the closing quote: run "swarmctl status" on the other
 * managers. test/cli/pasteable-structure.test.ts lists all such messages.
 */
export const RUNS_ELSEWHERE: RegExp = /^[^"`\n]*["`]\s(?:on|there)\b/
/** These begin or end one machine's membership. With the flags, they would act on the manager that has given the advice. */
const OF_ONE_MACHINE = ['backup recover', 'swarm init', 'swarm join', 'swarm leave', 'swarm rejoin']

/** Leaves quoted logs as they are. A second call changes nothing. */
export function pasteable(text: string, given: Invocation): string {
  return text
    .split(QUOTED_LOG)
    .map((part) => (part.startsWith(LOG_QUOTE) ? part : withFlags(part, given)))
    .join('')
}

/** A view of `stream` that makes texts pasteable. Buffers pass unchanged, because they hold the output of other programs. */
export function pasteableStream(stream: Context['stderr'], given: Invocation): Context['stderr'] {
  const write = (chunk: unknown, ...rest: readonly never[]): boolean =>
    stream.write(typeof chunk === 'string' ? pasteable(chunk, given) : chunk, ...(rest as []))
  return new Proxy(stream, {
    get: (target, key) => {
      const value: unknown = key === 'write' ? write : Reflect.get(target, key)
      return typeof value === 'function' ? (value.bind(target) as unknown) : value
    },
  })
}

function withFlags(text: string, given: Invocation): string {
  return text.replace(SUGGESTED, (found: string, blank: string, name: string, at: number) => {
    const rest = text.slice(at + found.length)
    const isCommand = [...groups, ...topCommands].some((one) => one.name === name)
    const isOfOneMachine = OF_ONE_MACHINE.includes(`${name} ${/^\s([a-z-]+)/.exec(rest)?.[1]}`)
    if (!isCommand || RUNS_ELSEWHERE.test(rest) || (isOfOneMachine && !given.meansOwnDaemon)) return found
    return `${shellText([PROGRAM, ...clusterWords(given.globals)])}${blank}${withProject(name, rest, given)}`
  })
}

/** @param rest the text after the command's first word, `name` */
function withProject(name: string, rest: string, given: Invocation): string {
  if (!PROJECT_COMMANDS.includes(name) || !READS_PROJECT.includes(given.name)) return name
  const own = leadingFlags(rest)
  const project = given.flags.text('project-name')
  if (project !== '' && (own.get('-p') ?? project) !== project) return name
  const words = PROJECT_FLAGS.filter(({ name: flag, written }) => !own.has(written) && !own.has(`--${flag}`))
    .filter((flag) => name !== 'down' || flag.name !== 'profile')
    .flatMap((flag) => given.flags.list(flag.name).flatMap((value) => [flag.written, value]))
  const needsCompose = name !== 'compose' && given.flags.changed('project-directory')
  return needsCompose ? `${shellText(['compose', ...words])} ${AS_COMPOSE[name]}` : shellText([name, ...words])
}

/** The flags with a value at the start of `text`. */
function leadingFlags(text: string): ReadonlyMap<string, string> {
  const pairs = text.matchAll(/\s(--?[a-z][a-z-]*)\s((?:[\w@%+=:,./-]|'[^']*'|\\')+)/gy)
  return new Map([...pairs].map(([, flag = '', value = '']) => [flag, value]))
}
