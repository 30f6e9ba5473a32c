// The commands that a user types on a project, drawn from a seed.

import type { Random } from '../../src/lib/random.ts'
import { chance, pick, some } from './draw.ts'
import { FILES, type File, PROFILES, type Project, servicesOf } from './project.ts'

/** With the chance of each flag. */
const FLAGS = {
  up: { '--detach': 1, '--no-deps': 0.15, '--force-recreate': 0.2, '--remove-orphans': 0.15 },
  stop: {},
  start: {},
  restart: { '--no-deps': 0.15 },
  kill: { '--remove-orphans': 0.15 },
  rm: { '--force': 1, '--stop': 0.5, '--volumes': 0.5 },
  down: { '--volumes': 0.5, '--remove-orphans': 0.25 },
  run: { '--rm': 1, '-T': 1, '--no-deps': 0.3 },
} as const

export type Verb = keyof typeof FLAGS
export type Flag = { [V in Verb]: keyof (typeof FLAGS)[V] }[Verb]

export interface Command {
  readonly verb: Verb
  /** Without any, it is typed in another folder, with the project's name. */
  readonly files: readonly File[]
  readonly profiles: readonly string[]
  readonly flags: readonly Flag[]
  readonly names: readonly string[]
  /** the shell's `VERSION`, which takes the place of that in .env */
  readonly version?: string
  /** of the program of `run` */
  readonly exitCode?: number
}

const COMMANDS = 8
const VERBS: readonly Verb[] = ['up', 'up', 'up', 'stop', 'start', 'start', 'restart', 'kill', 'rm', 'down', 'run']
const SCOPES: readonly (readonly File[])[] = [['compose.yaml'], ['compose.yaml'], ['extra.yaml'], FILES, FILES]

/** Most commands would find nothing to do on an empty project, so the first deploys much, and so does one after a whole `down`. */
export function drawCommands(random: Random, project: Project): readonly Command[] {
  const commands: Command[] = []
  while (commands.length < COMMANDS) {
    const last = commands.at(-1)
    const isEmpty = !last || (last.verb === 'down' && last.names.length === 0 && chance(random, 0.7))
    commands.push(isEmpty ? drawWideUp(random) : drawCommand(random, project))
  }
  return commands
}

export function wordsOf(
  { verb, files, profiles, flags, names, exitCode }: Command,
  project: string,
): readonly string[] {
  const isDefault = files.length === 1 && files[0] === 'compose.yaml'
  return [
    ...(files.length === 0 ? ['-p', project] : []),
    ...(isDefault ? [] : files.flatMap((file) => ['-f', file])),
    ...profiles.flatMap((profile) => ['--profile', profile]),
    verb,
    ...flags,
    ...names,
    ...(verb === 'run' ? ['sh', '/twin/program', 'run', `${exitCode}`] : []),
  ]
}

export function lineOf(command: Command): string {
  return [...(command.version ? [`VERSION=${command.version}`] : []), 'compose', ...wordsOf(command, 'NAME')].join(' ')
}

function drawWideUp(random: Random): Command {
  const files = chance(random, 0.75) ? FILES : (['compose.yaml'] as const)
  return { verb: 'up', files, profiles: some(random, PROFILES, 0.75), flags: ['--detach'], names: [] }
}

function drawCommand(random: Random, project: Project): Command {
  const verb = pick(random, VERBS)
  const deploys = verb === 'up' || verb === 'run'
  const files = !deploys && chance(random, 0.15) ? [] : pick(random, SCOPES)
  // Now and then a name is of a file that the command lacks.
  const known = servicesOf(project, files.length === 0 || chance(random, 0.05) ? FILES : files).map(({ name }) => name)
  const count = verb === 'run' ? 1 : pick(random, [0, 0, 0, 0, 1, 1, 2])
  const names = [...new Set(Array.from({ length: count }, () => pick(random, known)))]
  // Compose does not know then whose a volume is, and would delete those of other services for good.
  const sparesVolumes = verb === 'down' && files.length === 0 && names.length > 0
  return {
    verb,
    files,
    profiles: files.length > 0 ? some(random, PROFILES, 0.25) : [],
    flags: Object.entries(FLAGS[verb])
      .flatMap(([flag, share]) => (chance(random, share) ? (flag as Flag) : []))
      .filter((flag) => flag !== '--volumes' || !sparesVolumes),
    names,
    ...(files.length > 0 && chance(random, deploys ? 0.35 : 0.1) && { version: pick(random, ['2', '3']) }),
    ...(verb === 'run' && { exitCode: pick(random, [0, 0, 7]) }),
  }
}
