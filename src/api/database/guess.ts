// Guesses whether a container is a database server, and where its data is. A backup program may have the server's image and its folder, so
// the command decides. In doubt, a container is no server. The list of programs is closed: any other one gets the label (role.ts).

import { posix } from 'node:path'
import { scriptCommands } from '../../lib/text/script-commands.ts'
import type { ContainerSpec, MountSpec } from '../spec.ts'
import { repositoryOfImage } from '../validation/image-reference.ts'
import { type DataPlace, mountOf, placeOf } from './place.ts'

export interface Doubts {
  /** Its script starts the server only after `||` or inside `if`. One-shot work does that to prepare an empty directory. */
  readonly isConditional: boolean
  /** Its configuration file may name another directory. Such a server locks its directory itself. */
  readonly mayBeElsewhere: boolean
}

interface GuessedServer extends Doubts {
  /** undefined if its data is on no writable mount with a source */
  readonly place: DataPlace | undefined
}

export type Container = Pick<ContainerSpec, 'Image' | 'Command' | 'Args' | 'Env' | 'Mounts'>

/** The official images, from which an unknown one may be built. */
export const BASE_IMAGES: readonly string[] = ['postgres', 'mysql', 'mongo']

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
  /** the form of `option` that may name a folder with only the configuration, as in `supabase/postgres` */
  readonly configFolderOption?: RegExp
  /** an option with which only this server prints something and ends */
  readonly printingOption?: RegExp
  /** the options that choose a configuration file, if the server's lock on its directory also holds against other containers */
  readonly configOption?: RegExp
}

const DATABASES: readonly Database[] = [
  {
    program: /(^|\/s?bin\/|\/libexec\/)(postgres|postmaster)$|^\/opt\/bitnami\/scripts\/postgresql\/run\.sh$/,
    image:
      /^((library|supabase|immich-app)\/postgres|bitnami(legacy)?\/postgresql)$|\/(postgis|pgvector|pgvecto-rs|pgautoupgrade|timescaledb(-ha)?)$/,
    inherited: ['PG_MAJOR', 'PGDATA'],
    option: /^(?:-D|(?:--)?data[_-]directory=)(.*)$/,
    variables: ['PGDATA', 'POSTGRESQL_DATA_DIR'],
    directories: (image) => [
      ...versionedDirectory(image),
      '/var/lib/postgresql/data',
      '/bitnami/postgresql/data',
      '/home/postgres/pgdata/data',
    ],
    configFolderOption: /^-D/,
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
/** The entry point of the official images, which passes options on to the server. Immich's calls it with all its arguments. */
const OFFICIAL_ENTRYPOINT = /^(immich-)?docker-entrypoint\.sh$/
/** With these options, a server only prints something. */
const PRINTING_OPTION = /^(--help|-\?|--version|-V|--describe-config|--print-defaults|--validate-config)$/
/** Any other folder without a mount may hold a private copy of the data. */
const CONFIG_FOLDER = /\/(etc|conf|config)(\/|$)/
const MAX_WRAPPERS = 32
/** The options with which these servers replicate, or read a file that may say so. */
const JOINING_OPTION =
  /repl|wsrep|cluster|standby|primary|server[_-]id|plugin[_-]load|init[_-]file|config|defaults[_-]|^-f/
/** Bitnami's images pass such a variable on to the server. */
const OPTIONS_VARIABLE = /^\w+_EXTRA_FLAGS=/

interface Start {
  readonly database: Database
  readonly args: readonly string[]
  /** the variables at the time of the start */
  readonly env: ReadonlyMap<string, string>
  readonly isConditional?: boolean
}

/** undefined if the container starts no server that the guess knows. */
export function guessedServer(container: Container): GuessedServer | undefined {
  const start = startOf(container)
  if (!start) return undefined
  const { Image = '', Mounts = [] } = container
  const { database, args, isConditional = false } = start
  const [place] = directoriesOf(start, Image, Mounts).flatMap((directory) => placeOf(directory, Mounts) ?? [])
  const has = (option: RegExp | undefined): boolean => args.some((word) => option?.test(word))
  return { place, isConditional, mayBeElsewhere: has(database.configOption) && !has(database.option) }
}

/** Whether a known image starts its server without a script of the user's, and with no option that joins it to another one. */
export function startsLoneServer({ Image = '', Command = [], Args = [], Env = [] }: Container): boolean {
  const known = DATABASES.find(({ image }) => image.test(ownerAndName(Image)))
  const [first = '-'] = Args
  if (!known || Command.length > 0 || !(first.startsWith('-') || known.program.test(first))) return false
  const options = [...Args, ...Env.filter((entry) => OPTIONS_VARIABLE.test(entry))]
  return !options.some((text) => JOINING_OPTION.test(text))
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
  if (OFFICIAL_ENTRYPOINT.test(name) && args[0]?.startsWith('-'))
    return base && { database: base, args, env: new Map(env) }
  // For an unknown script, `postgres` is more likely a user or a host: after an option, or in an image without that server.
  const isName = args[0]?.startsWith('-') || (args[0] === 'postgres' && !base && !OFFICIAL_ENTRYPOINT.test(name))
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
function directoriesOf({ database, args, env }: Start, image: string, mounts: readonly MountSpec[]): readonly string[] {
  const { option, configFolderOption, variables, directories } = database
  const variable = variables.map((name) => env.get(name)).find(Boolean)
  const byDefault = variable === undefined ? directories(image) : resolved(variable, env)
  const at = args.findLastIndex((word) => option.test(word))
  const named = at < 0 ? undefined : args[at]?.replace(option, '$1') || args[at + 1]
  if (named === undefined) return at < 0 ? byDefault : directories(image)
  const given = resolved(named, env)
  const holdsNoData = (directory: string): boolean => {
    const mount = mountOf(directory, mounts)
    return mount ? mount.ReadOnly === true : CONFIG_FOLDER.test(directory)
  }
  return configFolderOption?.test(args[at] ?? '') && given.some(holdsNoData) ? byDefault : given
}

/** Empty if only a shell could tell the path. */
function resolved(path: string, env: ReadonlyMap<string, string>): readonly string[] {
  const directory = path.replace(/^\$\{?(\w+)\}?/, (text, name: string) => env.get(name) ?? text)
  return /^\/[^$`]*$/.test(directory) ? [posix.resolve(directory)] : []
}
