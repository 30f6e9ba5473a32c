/** Services with routes, as their owner and as a client outside the cluster see them. */
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { RouteJson } from '../../../src/api/http/route-json.ts'
import type { Cluster } from './cluster.ts'

const WEB_MS = 180_000

export interface WebAnswer {
  /** 0 without an answer */
  readonly status: number
  readonly body: string
  readonly location: string
}

/** The answer of the image echo:1. */
export interface Echo {
  readonly name: string
  readonly task: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
}

export class Web {
  readonly #cluster: Cluster
  /** the roots that the client trusts */
  readonly caFile: string
  /** where commands go */
  manager: LabHost

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.manager = cluster.manager()
    this.caFile = this.file('web-ca.pem', '')
  }

  /** Writes a file into a host's folder, which goes with the lab. */
  file(name: string, content: string): string {
    const path = join(this.#cluster.lab.dir, 'n1', name)
    writeFileSync(path, content, { mode: 0o700 })
    return path
  }

  trust(pem: string): void {
    appendFileSync(this.caFile, pem)
  }

  swarmctl(...args: readonly string[]): Promise<string> {
    return this.#cluster.swarmctl(this.manager, ...args)
  }

  /** @param settings cluster labels, without `io.swarmctl.http.` */
  set(...settings: readonly string[]): Promise<string> {
    return this.swarmctl('swarm', 'update', ...settings.map((one) => `--label-add=io.swarmctl.http.${one}`))
  }

  create(name: string, ...flags: readonly string[]): Promise<string> {
    return this.swarmctl(
      'service',
      'create',
      '-d',
      '--no-resolve-image',
      '--name',
      name,
      '-e',
      `NAME=${name}`,
      ...flags,
      'echo:1',
    )
  }

  async route(host: string): Promise<RouteJson | undefined> {
    const routes = await this.#cluster.api<RouteJson[]>(this.manager, 'GET', '/swarmd/routes')
    return routes.find(({ Host }) => Host === host)
  }

  /** curl connects to the node, whatever host the URL has. */
  async ask(url: string, flags: readonly string[] = [], node: LabHost = this.manager): Promise<WebAnswer> {
    const to = ['--noproxy', '*', '--connect-to', `::${node.address}:`, '--cacert', this.caFile]
    const format = ['-w', '\n%{http_code} %header{location}']
    const { stdout, stderr } = await this.#cluster.lab.client([
      'curl',
      '-sSg',
      '--path-as-is',
      '-m',
      '20',
      ...to,
      ...format,
      ...flags,
      url,
    ])
    const end = stdout.lastIndexOf('\n')
    const [status, location = ''] = stdout.slice(end + 1).split(' ')
    return { status: Number(status), location, body: stdout.slice(0, end) || stderr }
  }

  /** Waits for an answer with this status. */
  until(status: number, url: string, flags: readonly string[] = [], node?: LabHost): Promise<WebAnswer> {
    return this.waitFor(`${url} answers ${status}`, async () => {
      const answer = await this.ask(url, flags, node)
      if (answer.status !== status) throw new Error(JSON.stringify(answer))
      return answer
    })
  }

  async echo(url: string, flags: readonly string[] = [], node?: LabHost): Promise<Echo> {
    return JSON.parse((await this.until(200, url, flags, node)).body) as Echo
  }

  waitFor<T>(description: string, fact: () => Promise<T | undefined | false | ''>): Promise<T> {
    return this.#cluster.waitFor(description, fact, WEB_MS, this.manager)
  }

  /** Waits until exactly this many tasks of the service run, and returns their ids. */
  tasks(service: string, count: number): Promise<readonly string[]> {
    const path = `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`
    return this.waitFor(`${count} tasks of ${service} run`, async () => {
      const tasks = await this.#cluster.api<{ ID: string; Status: { State: string } }[]>(this.manager, 'GET', path)
      const running = tasks.filter(({ Status }) => Status.State === 'running')
      return running.length === count && running.map(({ ID }) => ID).sort()
    })
  }
}
