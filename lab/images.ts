/**
 * Builds images without a registry from this machine's files: see lab/image-layers.ts. The archive has the format of
 * `docker save` and is written without an engine. Equal contents give identical bytes, so an image has the same id on
 * every engine, and a second run reuses the archive.
 *
 * The set `base`:
 * - `busybox:latest`, `alpine:latest`: busybox; without a command, the container waits for SIGTERM.
 * - `hello:1`, `hello:2`: an HTTP server on port 8080 (or PORT), with the health command `healthy`.
 * - `hello:broken`: the same server, but never healthy.
 *
 * The set `voting-app` is `base` and the images of compose-examples/voting-app/docker-stack.yml:
 * - `voting-vote`, `voting-result`, `voting-worker`, each as `:1`, `:2` and `:broken`, which is never healthy.
 * - `redis:alpine`, `postgres:15-alpine`: the real programs, with entry points like those of the official images.
 *
 * The set `https`:
 * - `haproxy:lab`: Debian's HAProxy, with the user, paths and entry point of the official image.
 * - `caddy:lab`: the proxy of the last release, if scripts/deps.sh could fetch it.
 * - `echo:1`, which describes each request.
 *
 * The set `compose`: `busybox`, `postgres:15-alpine`, and `nginx:alpine` with Debian's nginx.
 *
 * The set `etcd`: `etcd:1` and `etcd:2`, both with Debian's etcd and etcdctl.
 *
 * The set `rabbitmq`: `rabbitmq:3` with Debian's RabbitMQ.
 *
 * The set `new-postgres`: `postgres:17-alpine` with conda-forge's PostgreSQL, for a major upgrade.
 */
import { createHash } from 'node:crypto'
import {
  chmodSync,
  copyFileSync,
  createReadStream,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { type Entry, type LayerName, layers } from './image-layers.ts'
import { fromConda, haproxyVersion } from './image-sources.ts'
import { storeOf } from './image-store.ts'
import { projectRoot } from './layout.ts'
import { must } from './run.ts'

export type ImageSet = 'base' | 'voting-app' | 'https' | 'compose' | 'etcd' | 'rabbitmq' | 'new-postgres'

interface Image {
  readonly tags: readonly string[]
  readonly layers: readonly LayerName[]
  readonly command: readonly string[]
  readonly entrypoint?: readonly string[]
  readonly env?: readonly string[]
  readonly port?: number
  readonly user?: string
  readonly folder?: string
  readonly volume?: string
  readonly stopSignal?: string
}

const VERSIONS = ['1', '2', 'broken']
const versionEnv = (version: string): readonly string[] => [
  `VERSION=${version}`,
  ...(version === 'broken' ? ['UNHEALTHY=1'] : []),
]

const BUSYBOX: Image = { tags: ['busybox:latest', 'alpine:latest'], layers: ['busybox'], command: ['pause'] }

const BASE: readonly Image[] = [
  BUSYBOX,
  ...VERSIONS.map(
    (version): Image => ({
      tags: [`hello:${version}`],
      layers: ['busybox', 'node', 'hello'],
      command: ['node', '/srv/hello.cjs'],
      env: versionEnv(version),
      port: 8080,
    }),
  ),
]

const POSTGRES: Image = {
  tags: ['postgres:15-alpine'],
  layers: ['busybox', 'postgres'],
  entrypoint: ['docker-entrypoint.sh'],
  command: ['postgres'],
  env: ['PGDATA=/var/lib/postgresql/data'],
  port: 5432,
  volume: '/var/lib/postgresql/data',
  stopSignal: 'SIGINT', // stops postgres without waiting for its clients
}

const VOTING_APP: readonly Image[] = [
  ...['vote', 'result', 'worker'].flatMap((program) =>
    VERSIONS.map(
      (version): Image => ({
        tags: [`voting-${program}:${version}`],
        layers: ['busybox', 'node', 'voting'],
        command: ['node', `${program}.mjs`],
        env: versionEnv(version),
        user: 'node',
        folder: '/app',
        ...(program !== 'worker' && { port: 80 }),
      }),
    ),
  ),
  {
    tags: ['redis:alpine'],
    layers: ['busybox', 'redis'],
    entrypoint: ['docker-entrypoint.sh'],
    command: ['redis-server'],
    port: 6379,
    folder: '/data',
    volume: '/data',
  },
  POSTGRES,
]

/** A name of `haproxy:lab` for the setting `io.swarmctl.http.image`. Nodes try to pull the proxy's image, and with this name they ask only loopback. */
export const PROXY_IMAGE = '127.0.0.1:1/haproxy:lab'
/** The same for `caddy:lab`. */
export const CADDY_IMAGE = '127.0.0.1:1/caddy:lab'

const HAPROXY: Image = {
  tags: ['haproxy:lab', PROXY_IMAGE],
  layers: ['busybox', 'haproxy'],
  entrypoint: ['docker-entrypoint.sh'],
  command: ['haproxy', '-f', '/usr/local/etc/haproxy/haproxy.cfg'],
  env: [`HAPROXY_VERSION=${haproxyVersion()}`],
  user: 'haproxy',
  folder: '/var/lib/haproxy',
  stopSignal: 'SIGUSR1',
}

// The layer of node has the dynamic loader, which some builds of Caddy need although ldd does not list it.
const CADDY: Image = {
  tags: ['caddy:lab', CADDY_IMAGE],
  layers: ['busybox', 'node', 'caddy'],
  command: ['caddy', 'run'],
}

const HTTPS: readonly Image[] = [
  HAPROXY,
  ...(fromConda('caddy') ? [CADDY] : []),
  { tags: ['echo:1'], layers: ['busybox', 'node', 'echo'], command: ['node', '/srv/echo.cjs'], port: 8080 },
]

const NGINX: Image = {
  tags: ['nginx:alpine'],
  layers: ['busybox', 'nginx'],
  command: ['nginx', '-g', 'daemon off;'],
  port: 80,
  stopSignal: 'SIGQUIT',
}

const ETCD: readonly Image[] = ['1', '2'].map((version) => ({
  tags: [`etcd:${version}`],
  layers: ['busybox', 'etcd'],
  command: ['etcd'],
  env: versionEnv(version),
  port: 2379,
}))

const RABBITMQ: Image = {
  tags: ['rabbitmq:3'],
  layers: ['busybox', 'rabbitmq'],
  command: ['rabbitmq-server'],
  env: ['HOME=/var/lib/rabbitmq', 'RABBITMQ_LOGS=-', 'LANG=C.UTF-8'],
  port: 5672,
  volume: '/var/lib/rabbitmq',
}

const SETS: Readonly<Record<ImageSet, readonly Image[]>> = {
  base: BASE,
  'voting-app': [...BASE, ...VOTING_APP],
  https: HTTPS,
  compose: [BUSYBOX, POSTGRES, NGINX],
  etcd: ETCD,
  rabbitmq: [RABBITMQ],
  'new-postgres': [{ ...POSTGRES, tags: ['postgres:17-alpine'], layers: ['busybox', 'new-postgres'] }],
}

export const isImageSet = (word: string): word is ImageSet => word in SETS

/** All tags that `buildImages` creates. */
export const tagsOf = (set: ImageSet): readonly string[] => SETS[set].flatMap((image) => image.tags)

const FORMAT = 2
const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
const EPOCH = '1970-01-01T00:00:00Z'

type Trees = ReadonlyMap<LayerName, readonly Entry[]>

/**
 * Returns the path of an archive for `docker load`. Its name contains a hash of its content, so it is built only after
 * changes.
 */
export async function buildImages(log: (line: string) => void = () => {}, set: ImageSet = 'base'): Promise<string> {
  const cache = join(projectRoot, '.build/lab-images')
  const images = SETS[set]
  const trees = new Map<LayerName, readonly Entry[]>()
  for (const layer of images.flatMap((image) => image.layers)) {
    if (!trees.has(layer)) trees.set(layer, await layers[layer]())
  }
  const archive = join(cache, `${set}-${await hashOf(images, trees)}.tar`)
  if (existsSync(archive)) return archive

  log(`building the images of ${set} from what this machine has`)
  mkdirSync(cache, { recursive: true })
  const work = `${archive}.${process.pid}`
  try {
    await buildArchive(images, trees, work)
    renameSync(join(work, 'archive.tar'), archive)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
  for (const old of readdirSync(cache)) {
    const named = new RegExp(`^${set}-[0-9a-f]{16}\\.tar$`).test(old)
    const file = join(cache, old)
    if (named && file !== archive)
      for (const path of [file, storeOf(file)]) rmSync(path, { recursive: true, force: true })
  }
  return archive
}

/** A copied file counts by its content, not its place, so that copies of the project that share the cache do not delete each other's archive. */
async function hashOf(images: readonly Image[], trees: Trees): Promise<string> {
  const withoutSources = (key: string, value: unknown): unknown => (key === 'from' ? undefined : value)
  const hash = createHash('sha256').update(JSON.stringify([FORMAT, process.arch, images, [...trees]], withoutSources))
  for (const entry of [...trees.values()].flat()) {
    if (entry.kind !== 'copy') continue
    for await (const chunk of createReadStream(entry.from, { highWaterMark: 1 << 20 })) hash.update(chunk as Buffer)
  }
  return hash.digest('hex').slice(0, 16)
}

async function buildArchive(images: readonly Image[], trees: Trees, work: string): Promise<void> {
  const out = join(work, 'archive')
  const diffIds = new Map<LayerName, string>()
  for (const [layer, entries] of trees) {
    const tree = join(work, 'trees', layer)
    for (const entry of entries) place(entry, tree)
    mkdirSync(join(out, layer), { recursive: true })
    const file = join(out, layer, 'layer.tar')
    await packTree(tree, file, entries)
    diffIds.set(layer, `sha256:${createHash('sha256').update(readFileSync(file)).digest('hex')}`)
  }
  const manifest = images.map((image) => {
    const config = JSON.stringify(imageConfig(image, diffIds))
    const name = `${createHash('sha256').update(config).digest('hex')}.json`
    writeFileSync(join(out, name), config)
    return { Config: name, RepoTags: image.tags, Layers: image.layers.map((layer) => `${layer}/layer.tar`) }
  })
  writeFileSync(join(out, 'manifest.json'), JSON.stringify(manifest))
  await packTree(out, join(work, 'archive.tar'))
}

function imageConfig(image: Image, diffIds: ReadonlyMap<LayerName, string>): object {
  return {
    architecture: process.arch === 'x64' ? 'amd64' : process.arch,
    os: 'linux',
    created: EPOCH,
    config: {
      Env: [`PATH=${PATH}`, ...(image.env ?? [])],
      Cmd: image.command,
      ...(image.entrypoint && { Entrypoint: image.entrypoint }),
      ...(image.port && { ExposedPorts: { [`${image.port}/tcp`]: {} } }),
      ...(image.user && { User: image.user }),
      ...(image.folder && { WorkingDir: image.folder }),
      ...(image.volume && { Volumes: { [image.volume]: {} } }),
      ...(image.stopSignal && { StopSignal: image.stopSignal }),
    },
    rootfs: { type: 'layers', diff_ids: image.layers.map((layer) => diffIds.get(layer)) },
    history: image.layers.map((layer) => ({ created: EPOCH, created_by: `lab: ${layer}` })),
  }
}

/** Packs a folder so that equal files always give identical bytes. */
async function packTree(dir: string, file: string, entries: readonly Entry[] = []): Promise<void> {
  const tar = (owner: number, args: readonly string[]): Promise<string> => {
    const fixed = [
      '--sort=name',
      '--mtime=@0',
      `--owner=${owner}`,
      `--group=${owner}`,
      '--numeric-owner',
      '--format=gnu',
    ]
    return must(['tar', '-C', dir, ...fixed, '-f', file, ...args])
  }
  const owned = entries.filter((entry) => entry.kind === 'folder').filter(({ owner }) => owner !== undefined)
  await tar(0, ['--create', ...owned.map(({ path }) => `--exclude=${path}`), ...readdirSync(dir).toSorted()])
  for (const { path, owner = 0 } of owned) await tar(owner, ['--append', path])
}

function place(entry: Entry, tree: string): void {
  const to = join(tree, entry.path)
  mkdirSync(dirname(to), { recursive: true })
  switch (entry.kind) {
    case 'copy':
      copyFileSync(entry.from, to)
      break
    case 'text':
      writeFileSync(to, entry.text)
      break
    case 'link':
      symlinkSync(entry.to, to)
      return
    case 'folder':
      mkdirSync(to, { recursive: true })
      break
  }
  chmodSync(to, entry.mode)
}
