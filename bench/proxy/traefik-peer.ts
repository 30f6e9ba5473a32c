/** The Traefik that the bench compares our proxy with: the same routes and tasks, a JSON access log, and otherwise its defaults. */
import { writeFileSync } from 'node:fs'
import type { ContainerSpec } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'

/** A route that both proxies get. */
export interface PeerRoute {
  readonly host: string
  readonly path?: string
  readonly service: string
  /** two more headers in each answer, and the task gets a path without its prefix */
  readonly hasOptions?: boolean
}

export const TRAEFIK_PORT = 8080
const [PROGRAM, CONFIG, LOGS] = ['/traefik', '/config.yml', '/logs']

/** Writes Traefik's configuration to `file`, which the lab's hosts must be able to read. */
export function traefikPeer(program: string, file: string, routes: readonly PeerRoute[]): ContainerSpec {
  writeFileSync(file, JSON.stringify(configOf(routes))) // JSON is YAML
  const bind = (Source: string, Target: string) => ({ Type: 'bind', Source, Target, ReadOnly: true }) as const
  return {
    Image: 'nginx:alpine',
    Command: [
      PROGRAM,
      `--entrypoints.websecure.address=:${TRAEFIK_PORT}`,
      `--providers.file.filename=${CONFIG}`,
      '--global.checknewversion=false',
      `--accesslog.filepath=${LOGS}/access.log`,
      '--accesslog.format=json',
    ],
    Mounts: [bind(program, PROGRAM), bind(file, CONFIG), { Type: 'volume', Target: LOGS }],
  }
}

/** Each host has a certificate of the same kind as ours. */
function configOf(routes: readonly PeerRoute[]): object {
  const context = { nowMs: Date.now(), random: new SeededRandom(1) }
  const root = newWebRoot('bench', context)
  const certificates = [...new Set(routes.map(({ host }) => host))]
    .map((host) => newHostCertificate(root, host, context))
    .map(({ certPem, keyPem }) => ({ certFile: certPem, keyFile: keyPem }))
  const routers = routes.map(({ host, path, service, hasOptions }) => ({
    rule: `Host(\`${host}\`)${path ? ` && PathPrefix(\`${path}\`)` : ''}`,
    service,
    middlewares: hasOptions ? ['headers', ...(path ? ['strip'] : [])] : undefined,
    tls: {},
  }))
  const prefixes = routes.flatMap(({ path }) => path ?? [])
  const backend = (service: string) => ({ loadBalancer: { servers: [{ url: `http://tasks.${service}` }] } })
  return {
    http: {
      routers: Object.fromEntries(routers.map((router, at) => [`route${at}`, router])),
      middlewares: {
        headers: { headers: { stsSeconds: 31_536_000, frameDeny: true } },
        strip: prefixes.length > 0 ? { stripPrefix: { prefixes } } : undefined,
      },
      services: Object.fromEntries(routes.map(({ service }) => [service, backend(service)])),
    },
    tls: { certificates },
  }
}
