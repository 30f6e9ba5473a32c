/** The proxies that bench/proxy/routes.ts compares ours with. Each is a service with the default settings of its program. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fromConda } from '../../lab/image-sources.ts'
import type { KeyPair } from '../../src/api/http/site.ts'
import type { ContainerSpec } from '../../src/api/spec.ts'
import { ACCESS_LOG, ACCESS_LOGGER, LOG_FOLDER } from '../../src/worker/caddy/caddy-access-log.ts'

export interface RoutePeer {
  readonly title: string
  /** the name of its service */
  readonly name: string
  /** listens on PEER_PORT */
  readonly container: ContainerSpec
}

export interface PeerOptions {
  /** an empty folder that the lab's hosts can read */
  readonly folder: string
  /** the certificate of each host */
  readonly hosts: ReadonlyMap<string, KeyPair>
  /** the host that gets the load */
  readonly host: string
  /** the name and port of the task */
  readonly task: string
}

/** The host whose paths lead to a second service, without their prefix. All of its routes add two headers to the answer. */
export const SPLIT_SITE = {
  host: 'paths.test',
  paths: ['/admin', '/files', '/api'],
  headers: { 'io.swarmctl.http.hsts': 'on', 'io.swarmctl.http.response-header.X-Frame-Options': 'DENY' },
} as const

export const PEER_PORT = 8080
export const PEER_TITLES = {
  caddy: 'Caddy, 1 route, no log',
  loggingCaddy: 'Caddy, 1 route, with log',
  traefik: 'Traefik, no log',
  loggingTraefik: 'Traefik, with log',
} as const

/** Each program tells the format by the file's name. Traefik reads the JSON as YAML. */
const CONFIG = { caddy: '/config.json', traefik: '/config.yml' } as const
const TRAEFIK = '/traefik'

/** Traefik is left out on a machine that does not have it. */
export function routePeers(options: PeerOptions): readonly RoutePeer[] {
  const bind = (Source: string, Target: string) => ({ Type: 'bind', Source, Target, ReadOnly: true }) as const
  const peer = (name: keyof typeof PEER_TITLES, config: object, Command: string[], program?: string): RoutePeer => {
    const file = join(options.folder, name)
    writeFileSync(file, JSON.stringify(config))
    const Mounts = [
      ...(program ? [bind(file, CONFIG.traefik), bind(program, TRAEFIK)] : [bind(file, CONFIG.caddy)]),
      { Type: 'volume', Target: LOG_FOLDER } as const,
    ]
    return { title: PEER_TITLES[name], name: `peer-${name}`, container: { Image: 'caddy:lab', Command, Mounts } }
  }
  mkdirSync(options.folder, { recursive: true })
  const caddy = ['caddy', 'run', '--config', CONFIG.caddy]
  const caddies = [
    peer('caddy', caddyConfig(options, false), caddy),
    peer('loggingCaddy', caddyConfig(options, true), caddy),
  ]
  const program = fromConda('traefik')
  if (!program) return caddies
  const traefik = [
    TRAEFIK,
    `--entrypoints.websecure.address=:${PEER_PORT}`,
    `--providers.file.filename=${CONFIG.traefik}`,
    '--global.checknewversion=false',
  ]
  const log = [`--accesslog.filepath=${LOG_FOLDER}/access.log`, '--accesslog.format=json']
  return [
    ...caddies,
    peer('traefik', traefikConfig(options), traefik, program),
    peer('loggingTraefik', traefikConfig(options), [...traefik, ...log], program),
  ]
}

/** One route that takes every request. The access log has our proxy's writer and format. */
function caddyConfig({ hosts, host, task }: PeerOptions, logs: boolean): object {
  const { certPem, keyPem } = hosts.get(host)!
  const server = {
    listen: [`:${PEER_PORT}`],
    automatic_https: { disable: true },
    tls_connection_policies: [{}],
    routes: [{ handle: [{ handler: 'reverse_proxy', upstreams: [{ dial: task }] }] }],
    logs: logs ? {} : undefined,
  }
  return {
    logging: logs ? { logs: { default: { exclude: [ACCESS_LOGGER] }, access: ACCESS_LOG } } : undefined,
    apps: {
      http: { servers: { server } },
      tls: { certificates: { load_pem: [{ certificate: certPem, key: keyPem }] } },
    },
  }
}

/** A router, a service and a certificate for each host. */
function traefikConfig({ hosts, task }: PeerOptions): object {
  const each = (make: (host: string, name: string) => object): object =>
    Object.fromEntries([...hosts.keys()].map((host, at) => [`site${at}`, make(host, `site${at}`)]))
  const router = (rule: string, service: string, middlewares?: readonly string[]) => ({
    rule,
    service,
    middlewares,
    tls: {},
  })
  const { host: split, paths } = SPLIT_SITE
  const ofPaths = paths.map((path) => [
    path.slice(1),
    router(`Host(\`${split}\`) && PathPrefix(\`${path}\`)`, 'site0', ['headers', 'strip']),
  ])
  return {
    http: {
      routers: {
        ...each((host, service) => router(`Host(\`${host}\`)`, service, host === split ? ['headers'] : undefined)),
        ...Object.fromEntries(ofPaths),
      },
      middlewares: {
        headers: { headers: { stsSeconds: 31_536_000, frameDeny: true } },
        strip: { stripPrefix: { prefixes: paths } },
      },
      services: each(() => ({ loadBalancer: { servers: [{ url: `http://${task}` }] } })),
    },
    tls: { certificates: [...hosts.values()].map(({ certPem, keyPem }) => ({ certFile: certPem, keyFile: keyPem })) },
  }
}
