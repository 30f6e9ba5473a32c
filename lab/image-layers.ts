/** The contents of the lab's images: each layer is a list of files from this machine (see lab/image-sources.ts). */

import { readdirSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { compareText } from '../src/lib/text/compare-text.ts'
import {
  findBusybox,
  findHaproxy,
  findPostgres,
  findRabbitmq,
  findRedis,
  findServer,
  librariesOf,
  newPostgres,
  type Program,
} from './image-sources.ts'
import { projectRoot } from './layout.ts'
import { machineNode } from './product-node.ts'
import { must } from './run.ts'

export type LayerName =
  | 'busybox'
  | 'node'
  | 'hello'
  | 'voting'
  | 'redis'
  | 'postgres'
  | 'new-postgres'
  | 'haproxy'
  | 'caddy'
  | 'echo'
  | 'nginx'
  | 'etcd'
  | 'rabbitmq'

/** A file in an image: a copy, a text, a symbolic link or a folder. `path` has no leading slash. */
export type Entry =
  | { readonly kind: 'copy'; readonly path: string; readonly from: string; readonly mode: number }
  | { readonly kind: 'text'; readonly path: string; readonly text: string; readonly mode: number }
  | { readonly kind: 'link'; readonly path: string; readonly to: string }
  | { readonly kind: 'folder'; readonly path: string; readonly mode: number; readonly owner?: number }

/** @throws if a layer's programs are missing, with the package to install */
export const layers: Readonly<Record<LayerName, () => Promise<readonly Entry[]>>> = {
  busybox: busyboxLayer,
  node: async () => programs([{ path: 'usr/local/bin/node', from: machineNode }]),
  hello: async () => [copy('srv/hello.cjs', ownFile('hello.cjs'), 0o644), copy('bin/healthy', ownFile('healthy'))],
  haproxy: haproxyLayer,
  caddy: async () => programs([{ path: 'usr/local/bin/caddy', from: findServer('caddy') }]),
  echo: async () => [copy('srv/echo.cjs', ownFile('echo.cjs'), 0o644)],
  nginx: async () => [
    ...(await programs([{ path: 'usr/local/bin/nginx', from: findServer('nginx') }])),
    copy('etc/nginx/nginx.conf', ownFile('nginx.conf'), 0o644),
    folder('var/lib/nginx', 0o755),
    folder('run', 0o755),
  ],
  etcd: async () =>
    programs((['etcd', 'etcdctl'] as const).map((name) => ({ path: `usr/local/bin/${name}`, from: findServer(name) }))),
  rabbitmq: rabbitmqLayer,
  voting: async () => {
    const source = join(projectRoot, 'compose-examples/voting-app/src')
    const files = readdirSync(source).toSorted()
    return [
      ...users('node:x:1000:1000:node:/app:/bin/sh'),
      ...files.map((file) => copy(`app/${file}`, join(source, file), file === 'healthy' ? 0o755 : 0o644)),
    ]
  },
  redis: async () => [
    ...users('redis:x:999:1000:redis:/data:/bin/false'),
    ...(await programs(findRedis())),
    copy('usr/local/bin/docker-entrypoint.sh', ownFile('redis-entrypoint')),
  ],
  postgres: async () => {
    const { version, root } = findPostgres()
    return postgresLayer(root, `usr/lib/postgresql/${version}`, `usr/share/postgresql/${version}`)
  },
  'new-postgres': async () => {
    if (!newPostgres) throw new Error('there is no second PostgreSQL: run "scripts/deps.sh --soak"')
    // The programs know the folder in which they were installed, so the image has them at the same path.
    const home = newPostgres.slice(1)
    return [...(await postgresLayer('/', home, `${home}/share`)), folder(`${home}/share/zoneinfo`, 0o755)]
  },
}

/** `home` and `share` are folders below `root`, and have the same paths in the image. */
async function postgresLayer(root: string, home: string, share: string): Promise<readonly Entry[]> {
  const files = (folder: string, wanted: (file: string) => boolean = () => true): readonly Program[] =>
    readdirSync(join(root, folder), { withFileTypes: true })
      .filter((entry) => entry.isFile() && wanted(entry.name))
      .map((entry) => ({ path: `${folder}/${entry.name}`, from: join(root, folder, entry.name) }))
      .toSorted((a, b) => compareText(a.path, b.path))
  const commands = ['postgres', 'initdb', 'pg_ctl', 'pg_isready', 'pg_amcheck', 'pg_dump', 'psql']
  const modules = /^(plpgsql|amcheck|dict_snowball|libpqwalreceiver)\.so$/
  const data = [
    ...files(share),
    ...files(`${share}/timezonesets`),
    ...files(`${share}/tsearch_data`),
    ...files(`${share}/extension`, (file) => /^(plpgsql|amcheck)/.test(file)),
  ]
  return [
    ...users('postgres:x:70:70:postgres:/var/lib/postgresql:/bin/sh'),
    ...(await programs([
      ...files(`${home}/bin`, (file) => commands.includes(file)),
      ...files(`${home}/lib`, (file) => modules.test(file)),
    ])),
    ...data.map(({ path, from }) => copy(path, from, 0o644)),
    ...commands.map((name) => link(`usr/local/bin/${name}`, `/${home}/bin/${name}`)),
    folder('usr/share/zoneinfo', 0o755), // postgres needs this folder; as it is empty, only the time zone UTC exists
    copy('usr/local/bin/docker-entrypoint.sh', ownFile('postgres-entrypoint')),
  ]
}

async function busyboxLayer(): Promise<readonly Entry[]> {
  const busybox = await findBusybox()
  const own = new Set(['busybox', 'printenv', 'sleep'])
  const applets = (await must([busybox, '--list'])).trim().split('\n')
  return [
    copy('bin/busybox', busybox),
    ...applets.filter((applet) => !own.has(applet)).map((applet) => link(`bin/${applet}`, 'busybox')),
    ...['pause', 'printenv', 'sleep'].map((script) => copy(`bin/${script}`, ownFile(script))),
    ...['sbin', 'usr/bin', 'usr/sbin'].map((alias) => link(alias, '/bin')),
    ...users(),
    folder('root', 0o700),
    folder('tmp', 0o1777),
    folder('var', 0o755),
    folder('srv', 0o755),
  ]
}

async function haproxyLayer(): Promise<readonly Entry[]> {
  const authorities = readdirSync('/etc/ssl/certs').filter((name) => /\.(pem|crt)$/.test(name))
  return [
    ...users('haproxy:x:99:99::/var/lib/haproxy:/bin/sh'),
    ...(await findHaproxy()).map(({ path, from }) => copy(path, from)),
    copy('bin/perl', '/usr/bin/perl'), // checks bcrypt hashes; HAProxy's newer libraries are all that it needs
    copy('usr/local/bin/docker-entrypoint.sh', ownFile('haproxy-entrypoint')),
    { kind: 'folder', path: 'var/lib/haproxy', mode: 0o755, owner: 99 },
    folder('usr/local/etc/haproxy', 0o755),
    folder('run', 0o755),
    ...authorities.toSorted().map((name) => copy(`etc/ssl/certs/${name}`, join('/etc/ssl/certs', name), 0o644)),
    link('usr/lib/ssl/certs', '/etc/ssl/certs'), // where OpenSSL looks, and so HAProxy's @system-ca
  ]
}

async function rabbitmqLayer(): Promise<readonly Entry[]> {
  const root = findRabbitmq()
  const below = (path: string): readonly Entry[] =>
    readdirSync(join(root, path), { withFileTypes: true })
      .toSorted((a, b) => compareText(a.name, b.name))
      .flatMap((entry) => {
        const own = `${path}/${entry.name}`
        if (entry.isSymbolicLink()) return link(own, readlinkSync(join(root, own)))
        return entry.isDirectory() ? below(own) : copy(own, join(root, own))
      })
  const files = [...below('usr/lib/erlang'), ...below('usr/lib/rabbitmq')]
  const isProgram = (path: string): boolean => /\/(beam\.smp|epmd|erlexec|inet_gethost|crypto\.so)$/.test(path)
  const libraries = await librariesOf(
    files.flatMap((file) => (file.kind === 'copy' && isProgram(file.path) ? file.from : [])),
  )
  return [
    ...files,
    ...libraries.map(({ path, from }) => copy(path, from)),
    ...['erl', 'escript'].map((name) => link(`usr/local/bin/${name}`, `/usr/lib/erlang/bin/${name}`)),
    // These scripts look for their libraries beside the path that has started them, so a link would not do.
    ...['rabbitmq-server', 'rabbitmqctl'].map(
      (name): Entry => ({
        kind: 'text',
        path: `usr/local/bin/${name}`,
        text: `#!/bin/sh\nexec /usr/lib/rabbitmq/bin/${name} "$@"\n`,
        mode: 0o755,
      }),
    ),
  ]
}

function users(...more: readonly string[]): readonly Entry[] {
  const lines = ['root:x:0:0:root:/root:/bin/sh', 'nobody:x:65534:65534:nobody:/:/bin/false', ...more]
  const groups = [
    'root:x:0:',
    'nogroup:x:65534:',
    ...more.map((line) => `${line.split(':')[0]}:x:${line.split(':')[3]}:`),
  ]
  return [text('etc/passwd', `${lines.join('\n')}\n`), text('etc/group', `${groups.join('\n')}\n`)]
}

/** Programs with all their shared libraries. */
async function programs(all: readonly Program[]): Promise<readonly Entry[]> {
  const libraries = await librariesOf(all.map(({ from }) => from))
  return [...all, ...libraries].map(({ path, from }) => copy(path, from))
}

const ownFile = (name: string): string => join(projectRoot, 'lab/images', name)
const copy = (path: string, from: string, mode = 0o755): Entry => ({ kind: 'copy', path, from, mode })
const text = (path: string, content: string): Entry => ({ kind: 'text', path, text: content, mode: 0o644 })
const link = (path: string, to: string): Entry => ({ kind: 'link', path, to })
const folder = (path: string, mode: number): Entry => ({ kind: 'folder', path, mode })
