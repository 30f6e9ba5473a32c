// Says whether a container is a database server, and where its data is. A backup program may have the server's image and its folder, so the
// command decides. In doubt, a container is no server.

import { posix } from 'node:path'
import { scriptCommands } from '../lib/text/script-commands.ts'
import { isWithin } from './bind-sources.ts'
import type { ContainerSpec, MountSpec } from './spec.ts'
import { repositoryOfImage } from './validation/image-reference.ts'

export interface DataPlace {
  /** the writable volume or bind mount with the data, as the container has it */
  readonly mount: MountSpec
  /** the data directory below the mount's source, with the mount's subpath; empty if it is the source itself */
  readonly path: string
}

export interface DatabaseServer extends DataPlace {
  /** Its script starts the server only after `||` or inside `if`. One-shot work does that to prepare an empty directory. */
  readonly isConditional: boolean
  /** Its configuration file may name another directory. Such a server locks its directory itself. */
  readonly mayBeElsewhere: boolean
}

type Container = Pick<ContainerSpec, 'Image' | 'Command' | 'Args' | 'Env' | 'Mounts'>

interface Database {
  readonly program: RegExp
  /** the repositories whose default command is the server, as `ownerAndName` gives them */
  readonly image: RegExp
  /** variables that an image inherits from the official one */
  readonly inherited: readonly string[]
  /** the option and the variables that name the data directory */
  readonly option: RegExp
  readonly variables: readonly string[]
  readonly directories: (image: string) => readonly string[]
  /** an option with which only this server prints something and ends */
  readonly printingOption?: RegExp
  /** the options that choose a configuration file, if the server's lock on its directory also holds against other containers */
  readonly configOption?: RegExp
}

const DATABASES: readonly Database[] = [
  {
    program: /(^|\/s?bin\/|\/libexec\/)(postgres|postmaster)$|^\/opt\/bitnami\/scripts\/postgresql\/run\.sh$/,
    image:
      /^(library\/postgres|bitnami(legacy)?\/postgresql)$|\/(postgis|pgvector|pgvecto-rs|pgautoupgrade|timescaledb(-ha)?)$/,
    inherited: ['PG_MAJOR', 'PGDATA'],
    option: /^(?:-D|(?:--)?data[_-]directory=)(.*)$/,
    variables: ['PGDATA', 'POSTGRESQL_DATA_DIR'],
    directories: (image) => [
      ...versionedDirectory(image),
      '/var/lib/postgresql/data',
      '/bitnami/postgresql/data',
      '/home/postgres/pgdata/data',
    ],
    printingOption: /^-C/,
  },
  {
    program:
      /(^|\/s?bin\/|\/libexec\/)(mysqld|mariadbd)([_-]safe)?$|^\/opt\/bitnami\/scripts\/(mysql|mariadb)\/run\.sh$/,
    image: /^(library|bitnami(legacy)?)\/(mysql|mariadb|percona)$|\/(mysql|percona)-server$/,
    inherited: ['MYSQL_MAJOR', 'MARIADB_VERSION'],
    option: /^--datadir=?(.*)$/,
    variables: [],
    directories: () => ['/var/lib/mysql', '/bitnami/mysql/data', '/bitnami/mariadb/data'],
    configOption: /^--defaults[-_](file|extra[-_]file|group[-_]suffix)(=|$)/,
  },
  {
    program: /(^|\/s?bin\/|\/libexec\/)mongod$|^\/opt\/bitnami\/scripts\/mongodb\/run\.sh$/,
    image: /^(library\/mongo|bitnami(legacy)?\/mongodb)$|\/(mongodb-community-server|percona-server-mongodb)$/,
    inherited: ['MONGO_MAJOR'],
    option: /^--dbpath=?(.*)$/,
    variables: [],
    directories: () => ['/data/db', '/bitnami/mongodb/data/db'],
    configOption: /^(--config(=|$)|-f)/,
  },
]

/** Programs and words of a shell that run the rest of their command. */
const WRAPPER =
  /^(exec|env|export|then|else|do|\{|nohup|nice|ionice|setsid|tini|dumb-init|docker-init|numactl|python3)$|entrypoint/
/** An option of such a program, or its number. */
const WRAPPER_OPTION = /^-|^\d+$/
/** These run it too, after the name of a user. */
const USER_SWITCH = /^(gosu|su-exec)$/
const SHELL = /^(sh|ash|bash|dash|su)$/
/** The entry point of the official images, which passes options on to the server. */
const OFFICIAL_ENTRYPOINT = 'docker-entrypoint.sh'
/** With these options, a server only prints something. */
const PRINTING_OPTION = /^(--help|-\?|--version|-V|--describe-config|--print-defaults|--validate-config)$/
const MAX_WRAPPERS = 32

interface Start {
  readonly database: Database
  readonly args: readonly string[]
  /** the variables at the time of the start */
  readonly env: ReadonlyMap<string, string>
  readonly isConditional?: boolean
}

/**
 * undefined if the container is no database server, or has its data on no writable mount with a source.
 * @param container a service's spec, or a container of an engine. Only the latter has the command and the variables of its image, so a node
 *   also recognizes an image that was built from a database's.
 * @param isOneShot whether it is a job, a step, or a service whose completion another one awaits
 */
export function databaseServer(container: Container | undefined, isOneShot = false): DatabaseServer | undefined {
  const { Image = '', Mounts = [] } = container ?? {}
  const start = container && Mounts.length > 0 ? startOf(container) : undefined
  if (!start || (isOneShot && start.isConditional)) return undefined
  const { database, args, isConditional = false } = start
  const [place] = directoriesOf(start, Image).flatMap((directory) => placeOf(directory, Mounts) ?? [])
  const has = (option: RegExp | undefined): boolean => args.some((word) => option?.test(word))
  return place && { ...place, isConditional, mayBeElsewhere: has(database.configOption) && !has(database.option) }
}

/** Whether the container starts a server, wherever its data is. */
export function startsDatabase(container: Container | undefined, isOneShot = false): boolean {
  const start = startOf(container ?? {})
  return start !== undefined && !(isOneShot && start.isConditional)
}

function startOf({ Image = '', Command = [], Args = [], Env = [] }: Container): Start | undefined {
  const env = new Map<string, string>()
  for (const entry of Env) assign(env, entry)
  const known = DATABASES.find(({ image }) => image.test(ownerAndName(Image)))
  const base = known ?? DATABASES.find(({ inherited }) => inherited.some((name) => env.has(name)))
  const isDefault = Command.length === 0 && (Args[0]?.startsWith('-') ?? true)
  const start = isDefault ? known && { database: known, args: Args, env } : startIn([...Command, ...Args], env, base)
  return start && unlessPrinting(start)
}

/** `library/postgres` for the official image in any registry. Another owner's `postgres` may be a tool for it. */
function ownerAndName(image: string): string {
  const [name = '', owner = ''] = repositoryOfImage(image).split('/').reverse()
  return `${/^(localhost)?$|[.:]/.test(owner) ? 'library' : owner}/${name}`
}

/** Since PostgreSQL 18, the official image has a directory for each major version. */
function versionedDirectory(image: string): readonly string[] {
  const major = Number(/(?::|pg)(\d\d)(?!\d)[^/]*$/.exec(image.replace(/@.*/, ''))?.[1])
  return major >= 18 ? [`/var/lib/postgresql/${major}/docker`] : []
}

/**
 * Finds the server that a command starts, and adds the variables that it sets before to `env`.
 * @param base the database of the image
 */
function startIn(
  words: readonly string[],
  env: Map<string, string>,
  base: Database | undefined,
  depth = 0,
): Start | undefined {
  const [first, ...args] = words
  if (first === undefined || depth > MAX_WRAPPERS) return undefined
  const within = (rest: readonly string[]): Start | undefined => startIn(rest, env, base, depth + 1)
  if (assign(env, first) || WRAPPER_OPTION.test(first)) return within(args)
  const database = DATABASES.find(({ program }) => program.test(first))
  if (database) return unlessPrinting({ database, args, env: new Map(env) })
  const name = posix.basename(first)
  if (name === OFFICIAL_ENTRYPOINT && args[0]?.startsWith('-'))
    return base && { database: base, args, env: new Map(env) }
  // For an unknown script, `postgres` is more likely a user or a host: after an option, or in an image without that server.
  const isName = args[0]?.startsWith('-') || (args[0] === 'postgres' && !base && name !== OFFICIAL_ENTRYPOINT)
  if (name.includes('entrypoint') && isName) return undefined
  if (WRAPPER.test(name)) return within(args)
  if (USER_SWITCH.test(name)) return within(args.slice(1))
  if (!SHELL.test(name)) return undefined
  const flag = args.findIndex((word) => /^-[a-z]{0,8}c[a-z]{0,8}$/.test(word))
  const runsFile = name !== 'su' && !args[0]?.startsWith('-')
  if (flag < 0 || runsFile) return name === 'su' ? undefined : within(args)
  const starts = scriptCommands(args[flag + 1] ?? '').flatMap(({ words: command, isConditional }) => {
    const start = within(command)
    return start ? { ...start, isConditional: isConditional || start.isConditional === true } : []
  })
  return starts.find(({ isConditional }) => !isConditional) ?? starts[0]
}

function unlessPrinting(start: Start): Start | undefined {
  const prints = start.args.some((word) => PRINTING_OPTION.test(word) || start.database.printingOption?.test(word))
  return prints ? undefined : start
}

/** @returns whether the word has the form NAME=VALUE */
function assign(env: Map<string, string>, word: string): boolean {
  const [, name, value = ''] = /^(\w+)=(.*)$/s.exec(word) ?? []
  if (name) env.set(name, value)
  return name !== undefined
}

/** Where the data may be in the container. */
function directoriesOf({ database, args, env }: Start, image: string): readonly string[] {
  const { option, variables, directories } = database
  const at = args.findLastIndex((word) => option.test(word))
  const named =
    at < 0 ? variables.map((name) => env.get(name)).find(Boolean) : args[at]?.replace(option, '$1') || args[at + 1]
  if (named === undefined) return directories(image)
  const directory = named.replace(/^\$\{?(\w+)\}?/, (text, name: string) => env.get(name) ?? text)
  return /^\/[^$`]*$/.test(directory) ? [posix.resolve(directory)] : []
}

function placeOf(directory: string, mounts: readonly MountSpec[]): DataPlace | undefined {
  const targetOf = ({ Target = '' }: MountSpec): string => posix.resolve('/', Target)
  const [mount] = mounts
    .filter((one) => isWithin(directory, targetOf(one)))
    .sort((a, b) => targetOf(b).length - targetOf(a).length)
  if (!mount?.Source || mount.ReadOnly || !['volume', 'bind'].includes(mount.Type ?? 'volume')) return undefined
  const below = posix.relative(targetOf(mount), directory)
  return { mount, path: posix.resolve('/', mount.VolumeOptions?.Subpath ?? '', below).slice(1) }
}
