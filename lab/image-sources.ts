/**
 * Finds the programs for the lab's images: a static busybox, the node program that runs this process, and redis and
 * postgres from Debian's packages. If redis or postgres is not installed, `make deps` unpacks its package into .build,
 * without installing it.
 */
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { join, relative } from 'node:path'
import { projectRoot } from './layout.ts'
import { findStaticBusybox } from './preflight.ts'
import { must, run } from './run.ts'

/** A file of this machine, and its path in an image (without the leading slash). */
export interface Program {
  readonly path: string
  readonly from: string
}

const unpacked = join(projectRoot, '.build/tools/servers')
const rabbitmq = join(projectRoot, '.build/tools/rabbitmq')
const haproxy = join(projectRoot, '.build/tools/haproxy')
const roots: readonly string[] = [unpacked, '/']

export async function findBusybox(): Promise<string> {
  const busybox = await findStaticBusybox()
  if (!busybox) throw new Error('there is no statically linked busybox: apt-get install busybox-static')
  return busybox
}

/** The flag with which scripts/deps.sh fetches each program. */
const FETCHED_BY = {
  caddy: '--tests',
  'docker-registry': '--tests',
  haproxy: '--tests',
  pebble: '--tests',
  nginx: '--tests',
  age: '--soak',
  etcd: '--soak',
  etcdctl: '--soak',
} as const

/** A server that scripts/deps.sh has fetched, or else the installed one. `HAPROXY=FILE` tries another HAProxy outside labs. */
export function findServer(name: keyof typeof FETCHED_BY): string {
  const file = process.env[name.toUpperCase().replace('-', '_')] ?? fetched(name)
  if (!file) throw new Error(`there is no ${name}: run "scripts/deps.sh ${FETCHED_BY[name]}"`)
  return file
}

/** A machine's own Caddy or HAProxy may be of any branch, so it does not count. */
function fetched(name: keyof typeof FETCHED_BY): string | undefined {
  if (name === 'haproxy') return existsSync(haproxy) ? join(projectRoot, 'lab/haproxy.sh') : undefined
  return name === 'caddy' ? fromConda(name) : fromDebian(name)
}

/** undefined on a machine without micromamba, or without that package */
export function fromConda(name: string): string | undefined {
  return [join(projectRoot, '.build/tools/conda', name, 'bin', name)].find(existsSync)
}

export function fromDebian(name: string): string | undefined {
  const own = ['usr/bin', 'usr/sbin'].map((folder) => join(projectRoot, '.build/tools', name, folder))
  const folders = [...own, ...(process.env.PATH ?? '').split(':')]
  return folders.map((folder) => join(folder, name)).find(existsSync)
}

/** Such as `3.2.26`. Undefined until scripts/deps.sh has fetched it. */
export function haproxyVersion(): string | undefined {
  const packages = join(haproxy, 'packages')
  return existsSync(packages) ? /^haproxy ([\d.]+)/m.exec(readFileSync(packages, 'utf8'))?.[1] : undefined
}

/** HAProxy with the loader and the libraries of its own Debian release, which this machine's `ldd` cannot list. */
export async function findHaproxy(): Promise<readonly Program[]> {
  const [folder] = multiarchFolders(join(haproxy, 'usr/lib'))
  if (!folder) throw new Error('there is no haproxy: run "scripts/deps.sh --tests"')
  const program = join(haproxy, 'usr/sbin/haproxy')
  const loader = join(folder, readdirSync(folder).find((name) => name.startsWith('ld-linux-')) ?? '')
  const listed = await must([loader, '--library-path', folder, '--list', program])
  // Only the loader is listed by a path, where the kernel looks for it.
  const libraries = [...listed.matchAll(/^\s*(\S+) => (\S+) \(/gm)].map(([, name = '', from = '']) => ({
    path: name.startsWith('/') ? name.slice(1) : join(relative(haproxy, folder), name),
    from,
  }))
  return [{ path: 'usr/local/sbin/haproxy', from: program }, ...libraries]
}

/** The redis server and its client. */
export function findRedis(): readonly Program[] {
  // Both files are the same program. Debian has redis-check-rdb in redis-tools, a package that does not start a server
  // when it is installed.
  for (const root of roots) {
    for (const name of ['redis-check-rdb', 'redis-server']) {
      const from = join(root, 'usr/bin', name)
      if (!existsSync(from)) continue
      return [
        { path: 'usr/local/bin/redis-server', from },
        { path: 'usr/local/bin/redis-cli', from: join(root, 'usr/bin/redis-cli') },
      ]
    }
  }
  throw new Error('there is no redis for the images of the voting app: run "make deps"')
}

/** Finds the newest version of postgres. Its files are below usr/lib/postgresql and usr/share/postgresql of `root`. */
export function findPostgres(): { readonly root: string; readonly version: string } {
  for (const root of roots) {
    const folder = join(root, 'usr/lib/postgresql')
    const versions = existsSync(folder) ? readdirSync(folder) : []
    const [version] = versions
      .filter((name) => existsSync(join(folder, name, 'bin/postgres')))
      .toSorted((a, b) => Number(b) - Number(a))
    if (version !== undefined) return { root, version }
  }
  throw new Error('there is no postgresql for the images of the voting app: run "make deps"')
}

/** The folder of a newer major version, from conda-forge; undefined until scripts/deps.sh has fetched it. */
export const newPostgres: string | undefined = [join(projectRoot, '.build/tools/conda/postgresql')]
  .filter(existsSync)
  .map((folder) => realpathSync(folder))[0]

/** The root of the unpacked RabbitMQ. Its files are below usr/lib/rabbitmq and usr/lib/erlang. */
export function findRabbitmq(): string {
  if (!existsSync(rabbitmq)) throw new Error('there is no RabbitMQ: run "scripts/deps.sh --soak"')
  return rabbitmq
}

/** The shared libraries that `ldd` lists, with their paths in an image. @throws if one is missing */
export async function librariesOf(files: readonly string[]): Promise<readonly Program[]> {
  const trees = [unpacked, rabbitmq]
  const own = trees.flatMap((tree) => ['usr/lib', 'lib'].flatMap((folder) => multiarchFolders(join(tree, folder))))
  const listed = await run(['ldd', ...files], { env: { ...process.env, LD_LIBRARY_PATH: own.join(':') } })
  const missing = /^\s*(\S+) => not found$/m.exec(listed.stdout)
  if (missing) throw new Error(`the library ${missing[1]} is missing: run "make deps"`)
  const found = [...listed.stdout.matchAll(/(?:=>\s+|^\s+)(\/\S+) \(/gm)].map((match) => match[1] ?? '')
  return [...new Set(found)]
    .toSorted()
    .map((from) => ({ path: relative(trees.find((tree) => from.startsWith(tree)) ?? '/', from), from }))
}

const multiarchFolders = (folder: string): readonly string[] =>
  existsSync(folder)
    ? readdirSync(folder)
        .filter((name) => name.includes('-linux-'))
        .map((name) => join(folder, name))
    : []
