// Says whether a container is a database server, and where its data is. A backup program may have the server's image and its folder, so the
// command decides. In doubt, a container is no server.

import { posix } from 'node:path'
import { scriptCommands } from '../lib/text/script-commands.ts'
import { isWithin } from './bind-sources.ts'
import type { ContainerSpec, MountSpec } from './spec.ts'
import { repositoryOfImage } from './validation/image-reference.ts'

export interface DatabaseServer {
  /** the writable volume or bind mount with the data, as the container has it */
  readonly mount: MountSpec
  /** the data directory below the mount's source, with the mount's subpath; empty if it is the source itself */
  readonly path: string
}

type Container = Pick<ContainerSpec, 'Image' | 'Command' | 'Args' | 'Env' | 'Mounts'>

interface Database {
  readonly program: RegExp
  /** the repositories whose default command is the server, in any registry */
  readonly image: RegExp
  /** variables that an image inherits from the official one */
  readonly inherited: readonly string[]
  /** the option and the variables that name the data directory */
  readonly option: RegExp
  readonly variables: readonly string[]
  readonly directories: readonly string[]
}

const DATABASES: readonly Database[] = [
  {
    program: /(^|\/)(postgres|postmaster)$|^\/opt\/bitnami\/scripts\/postgresql\/run\.sh$/,
    image: /(^|\/)(postgres|postgis|pgvector|pgvecto-rs|pgautoupgrade|timescaledb|bitnami(legacy)?\/postgresql)$/,
    inherited: ['PG_MAJOR', 'PGDATA'],
    option: /^(?:-D|(?:--)?data[_-]directory=)(.*)$/,
    variables: ['PGDATA', 'POSTGRESQL_DATA_DIR'],
    directories: ['/var/lib/postgresql/data', '/bitnami/postgresql/data'],
  },
  {
    program: /(^|\/)(mysqld|mariadbd)([_-]safe)?$|^\/opt\/bitnami\/scripts\/(mysql|mariadb)\/run\.sh$/,
    image: /(^|\/)(mysql|mysql-server|mariadb|percona|percona-server)$/,
    inherited: ['MYSQL_MAJOR', 'MARIADB_VERSION'],
    option: /^--datadir=?(.*)$/,
    variables: [],
    directories: ['/var/lib/mysql', '/bitnami/mysql/data', '/bitnami/mariadb/data'],
  },
  {
    program: /(^|\/)mongod$|^\/opt\/bitnami\/scripts\/mongodb\/run\.sh$/,
    image: /(^|\/)(mongo|mongodb-community-server|percona-server-mongodb|bitnami(legacy)?\/mongodb)$/,
    inherited: ['MONGO_MAJOR'],
    option: /^--dbpath=?(.*)$/,
    variables: [],
    directories: ['/data/db', '/bitnami/mongodb/data/db'],
  },
]

/** Programs and words of a shell that run the rest of their command. */
const WRAPPER = /^(exec|env|export|then|else|do|\{|nohup|tini|dumb-init|docker-init|numactl|python3)$|entrypoint/
/** These do so too, after the name of a user. */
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
}

/**
 * undefined if the container is no database server, or has its data on no writable mount with a source.
 * @param container a service's spec, or a container of an engine. Only the latter has the command and the variables of its image, so a node
 *   also recognizes an image that was built from a database's.
 */
export function databaseServer(container: Container | undefined): DatabaseServer | undefined {
  const { Image = '', Command = [], Args = [], Env = [], Mounts = [] } = container ?? {}
  if (Mounts.length === 0) return undefined
  const env = new Map<string, string>()
  for (const entry of Env) assign(env, entry)
  const known = DATABASES.find(({ image }) => image.test(repositoryOfImage(Image)))
  const base = known ?? DATABASES.find(({ inherited }) => inherited.some((name) => env.has(name)))
  const isDefault = Command.length === 0 && (Args[0]?.startsWith('-') ?? true)
  const start = isDefault ? known && { database: known, args: Args } : startIn([...Command, ...Args], env, base)
  if (!start || onlyPrints(start.args)) return undefined
  return directoriesOf(start, env).flatMap((directory) => placeOf(directory, Mounts) ?? [])[0]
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
  if (assign(env, first) || first.startsWith('-')) return within(args)
  const database = DATABASES.find(({ program }) => program.test(first))
  if (database) return onlyPrints(args) ? undefined : { database, args }
  const name = posix.basename(first)
  if (name === OFFICIAL_ENTRYPOINT && args[0]?.startsWith('-')) return base && { database: base, args }
  // After an option of an unknown script, `postgres` is more likely a user or a host.
  if (name.includes('entrypoint') && args[0]?.startsWith('-')) return undefined
  if (WRAPPER.test(name)) return within(args)
  if (USER_SWITCH.test(name)) return within(args.slice(1))
  if (!SHELL.test(name)) return undefined
  const flag = args.findIndex((word) => /^-[a-z]{0,8}c[a-z]{0,8}$/.test(word))
  if (flag < 0 || WRAPPER.test(args[0] ?? '')) return name === 'su' ? undefined : within(args)
  for (const command of scriptCommands(args[flag + 1] ?? '')) {
    const start = within(command)
    if (start) return start
  }
  return undefined
}

function onlyPrints(args: readonly string[]): boolean {
  return args.some((word) => PRINTING_OPTION.test(word))
}

/** @returns whether the word has the form NAME=VALUE */
function assign(env: Map<string, string>, word: string): boolean {
  const [, name, value = ''] = /^(\w+)=(.*)$/s.exec(word) ?? []
  if (name) env.set(name, value)
  return name !== undefined
}

/** Where the data may be in the container. */
function directoriesOf({ database, args }: Start, env: ReadonlyMap<string, string>): readonly string[] {
  const { option, variables, directories } = database
  const at = args.findLastIndex((word) => option.test(word))
  const named =
    at < 0 ? variables.map((name) => env.get(name)).find(Boolean) : args[at]?.replace(option, '$1') || args[at + 1]
  if (named === undefined) return directories
  const directory = named.replace(/^\$\{?(\w+)\}?/, (text, name: string) => env.get(name) ?? text)
  return /^\/[^$`]*$/.test(directory) ? [posix.resolve(directory)] : []
}

function placeOf(directory: string, mounts: readonly MountSpec[]): DatabaseServer | undefined {
  const targetOf = ({ Target = '' }: MountSpec): string => posix.resolve('/', Target)
  const [mount] = mounts
    .filter((one) => isWithin(directory, targetOf(one)))
    .sort((a, b) => targetOf(b).length - targetOf(a).length)
  if (!mount?.Source || mount.ReadOnly || !['volume', 'bind'].includes(mount.Type ?? 'volume')) return undefined
  const below = posix.relative(targetOf(mount), directory)
  return { mount, path: posix.resolve('/', mount.VolumeOptions?.Subpath ?? '', below).slice(1) }
}
