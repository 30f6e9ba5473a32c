/** A web server as a user runs it, with default settings: as a service on an overlay, or as a plain container. */
import { existsSync } from 'node:fs'
import type { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import type { Registry } from '../../test/e2e/support/registry.ts'
import { type BenchCluster, until } from './bench-cluster.ts'
import type { Client } from './request-stream.ts'
import { allRun, removeServices } from './services.ts'

export interface SiteOptions {
  readonly registry: Registry
  readonly image: string
  readonly replicas: number
  /** more flags of `service create` */
  readonly flags: readonly string[]
}

export const SITE = 'site'
export const SITE_PORT = 8080
const SERVE = ['httpd', '-f', '-h', '/etc']

/** Docker's virtual addresses and its routing mesh need IPVS, which not every kernel has. */
export function lacksBalancer({ to }: BenchCluster): boolean {
  return to === 'engine' && !existsSync('/proc/net/ip_vs')
}

/** Runs the docker client against the cluster. @throws unless it succeeds */
export async function clusterCommand(
  cluster: BenchCluster,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<void> {
  const { code, stderr } = await (await cluster.leader()).docker(args, { to: cluster.to, env })
  if (code !== 0) throw new Error(`${cluster.title}: docker ${args.join(' ')}: ${stderr}`)
}

/** Creates the service, runs `work` when all replicas run, and removes the service. */
export async function withSite<T>(cluster: BenchCluster, options: SiteOptions, work: () => Promise<T>): Promise<T> {
  const { registry, image, replicas, flags } = options
  const create = ['service', 'create', '--detach', '--name', SITE, '--network', SITE, '--init', '--with-registry-auth']
  const names = lacksBalancer(cluster) ? ['--endpoint-mode', 'dnsrr'] : []
  await clusterCommand(cluster, ['network', 'create', '--driver', 'overlay', SITE])
  try {
    const args = [...create, `--replicas=${replicas}`, ...names, ...flags, image, ...SERVE]
    await clusterCommand(cluster, args, registry.loggedIn())
    await allRun(cluster, await cluster.leader(), SITE, replicas)
    return await work()
  } finally {
    await removeServices(cluster)
    // Docker may still count a removed task as a user of the network.
    await until('the network is removed', () => clusterCommand(cluster, ['network', 'rm', SITE]).then(() => true))
  }
}

/** The arguments of `docker create` or `docker run` for the same server as a plain container. */
export const PLAIN_SITE: readonly string[] = ['--init', `--publish=${SITE_PORT}:80`, 'busybox', ...SERVE]

/** A client outside the cluster that asks these hosts in turn. */
export function visitor(lab: Pick<Lab, 'clientArgv'>, hosts: readonly Pick<LabHost, 'address'>[]): Client {
  return { place: lab.clientArgv([]), urls: hosts.map(({ address }) => `http://${address}:${SITE_PORT}/hostname`) }
}

export async function untilAnswered(
  lab: Pick<Lab, 'client' | 'clientArgv'>,
  hosts: readonly Pick<LabHost, 'address'>[],
  everyMs?: number,
): Promise<void> {
  for (const url of visitor(lab, hosts).urls) {
    const ask = ['curl', '--fail', '--noproxy', '*', '--max-time', '1', url]
    await until(`${url} answers`, async () => (await lab.client(ask)).code === 0, everyMs)
  }
}
