// Completes the commands that a message suggests, so that they act on the cluster and the project of the user's own command line. Messages
// name plain commands, such as "swarmctl up --leave-volume old". Managers cannot know the user's flags, so the flags are added to the
// finished text, whoever wrote it.

import { shellText } from '../lib/text/shell-text.ts'
import type { Context } from './command.ts'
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
}

const PROJECT_COMMANDS = ['compose', 'up', 'down']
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
const SUGGESTED = new RegExp(`(?<![\\w./-]|Usage: +|there with ")${PROGRAM}(\\s)([a-z]+)(?![\\w-])`, 'g')
const QUOTED_LOG = new RegExp(`^(${LOG_QUOTE.replace('|', '\\|')}.*)$`, 'm')
const ASKS_FOR_HELP = /^[a-z ]* --help/
/** As in: run "swarmctl status" on the other managers. */
const NAMES_A_PLACE = /^[^"`\n]*["`]\s(?:there|on)\b/
/** These begin or end one machine's membership. Most texts mean another machine than the one that the user has reached. */
const OF_ONE_MACHINE = /^(?:swarm\s(?:init|join|leave|rejoin)|backup\srecover)(?![\w-])/
const OF_REACHED_MACHINE = /\bthis (?:node|machine)\b/i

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

/** The user's flags that select the daemon, which `docker` takes too. */
export function clusterWords(globals: Flags): readonly string[] {
  const valued = (names: readonly string[]): readonly string[] =>
    names.flatMap((name) => (globals.changed(name) ? [`--${name}`, globals.text(name)] : []))
  return [
    ...valued(['config', 'context']),
    ...globals.list('host').flatMap((host) => ['-H', withoutPassword(host)]),
    ...['tls', 'tlsverify']
      .filter((name) => globals.changed(name))
      .map((name) => (globals.on(name) ? `--${name}` : `--${name}=false`)),
    ...valued(['tlscacert', 'tlscert', 'tlskey']),
  ]
}

function withoutPassword(host: string): string {
  return /^\s*(?:unix|npipe):/.test(host) ? host : host.replace(/^(\s*\w+:\/\/)?([^:/@]*):(?!\/\/).*@/s, '$1$2@')
}

function withFlags(text: string, given: Invocation): string {
  return text.replace(SUGGESTED, (found: string, blank: string, name: string, at: number) => {
    const rest = text.slice(at + found.length)
    const isCommand = [...groups, ...topCommands].some((one) => one.name === name)
    if (!isCommand || ASKS_FOR_HELP.test(rest) || NAMES_A_PLACE.test(rest)) return found
    // `cluster` passes on what other machines have said about themselves.
    const isReached = given.name !== 'cluster' && OF_REACHED_MACHINE.test(lineAt(text, at))
    if (OF_ONE_MACHINE.test(name + rest) && !isReached) return found
    return `${shellText([PROGRAM, ...clusterWords(given.globals)])}${blank}${withProject(name, rest, given)}`
  })
}

function lineAt(text: string, at: number): string {
  return text.slice(text.lastIndexOf('\n', at) + 1).split('\n', 1)[0]!
}

/** @param rest the text after the command's first word, `name` */
function withProject(name: string, rest: string, given: Invocation): string {
  if (!PROJECT_COMMANDS.includes(name) || !PROJECT_COMMANDS.includes(given.name)) return name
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
