// A site on HTTPS that keeps its orders in a real PostgreSQL, for machines that start without their manager. The site runs on every node and
// the database on n2. They share an encrypted network, a secret with the password, and a config with the site's program.

import type { RunOptions, RunResult } from '../../../lab/run.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

export const PASSWORD = 'the-password-of-the-orders'
const HOST = 'shop.test'
const PORT = 8080
const WAIT_MS = 240_000
const IMAGE = 'postgres:15-alpine'
const OWN_IMAGE = '-d --no-resolve-image -l io.swarmctl.pull-policy=never --network back --secret password'

/** `?7` stores the order 7. Each answer lists all orders. */
const PROGRAM = `#!/bin/sh
export PGPASSWORD=$(cat /run/secrets/password) PGCONNECT_TIMEOUT=2
rows=$(psql -h db -U postgres -qAtc "create table if not exists orders (n int);
  insert into orders values ($QUERY_STRING); select n from orders") || printf 'Status: 503 No database\\r\\n'
printf 'Content-Type: text/plain\\r\\n\\r\\n%s\\n' "$rows"
`

export interface OrderSiteOptions {
  /** runs `swarmctl` with the manager */
  readonly swarmctl: (args: readonly string[], options?: RunOptions) => Promise<RunResult>
  /** runs a program outside the cluster */
  readonly client: (argv: readonly string[], options?: RunOptions) => Promise<RunResult>
}

export interface Entry {
  readonly address: string
}

export class OrderSite {
  readonly #options: OrderSiteOptions
  #root = ''
  #orders = 0
  /** the orders that the site has confirmed */
  readonly committed: string[] = []

  constructor(options: OrderSiteOptions) {
    this.#options = options
  }

  /** @throws if the command fails */
  async swarmctl(line: string, input?: string): Promise<string> {
    const options = { timeoutMs: WAIT_MS, ...(input !== undefined && { input }) }
    const { code, stdout, stderr } = await this.#options.swarmctl(line.split(' '), options)
    if (code !== 0) throw new Error(`${line}: ${stdout}${stderr}`)
    return stdout
  }

  /** @param proxyImage the id of the proxy's image, for which no engine asks a registry */
  async deploy(proxyImage: string): Promise<void> {
    await this.swarmctl(`swarm update --label-add io.swarmctl.http.image=${proxyImage}`)
    await this.swarmctl('network create -d overlay --opt encrypted back')
    await this.swarmctl('secret create password -', PASSWORD)
    await this.swarmctl('config create program -', PROGRAM)
    const data = '--constraint node.hostname==n2 --mount src=orders,dst=/var/lib/postgresql/data'
    await this.swarmctl(
      `service create --name db ${OWN_IMAGE} ${data} -e POSTGRES_PASSWORD_FILE=/run/secrets/password ${IMAGE}`,
    )
    const entries = `-p ${PORT}:80 -l io.swarmctl.http=${HOST}:80`
    const program = '--config src=program,target=/srv/cgi-bin/order,mode=0555'
    await this.swarmctl(
      `service create --name site ${OWN_IMAGE} --mode global --init ${entries} ${program} ${IMAGE} httpd -f -h /srv`,
    )
    this.#root = await waitFor('the cluster has a CA for routes', () => this.swarmctl('route ca'), WAIT_MS)
  }

  /** Places one order. @returns all stored orders; undefined if the site has not confirmed this one */
  async order({ address }: Entry, way: 'https' | 'port' = 'https'): Promise<readonly string[] | undefined> {
    const number = String(++this.#orders)
    const url = `${way === 'https' ? `https://${HOST}` : `http://${HOST}:${PORT}`}/cgi-bin/order?${number}`
    // The input is a socket, which curl cannot open as a file.
    const script = 'root=$(mktemp); cat >"$root"; curl --cacert "$root" "$@"; code=$?; rm "$root"; exit $code'
    const flags = ['-fsS', '--connect-timeout', '1', '-m', '10', '--noproxy', '*', '--connect-to', `::${address}:`]
    const { code, stdout } = await this.#options.client(['sh', '-c', script, 'sh', ...flags, url], {
      input: this.#root,
    })
    if (code !== 0) return undefined
    this.committed.push(number)
    return stdout.trim().split('\n')
  }

  /** Waits until the site takes an order at this node. @returns all stored orders */
  answers(entry: Entry, way: 'https' | 'port' = 'https'): Promise<readonly string[]> {
    return waitFor(`the site answers at ${entry.address} (${way})`, () => this.order(entry, way), WAIT_MS)
  }

  /** Places orders until `work` has ended. */
  async whileOrdering(entry: Entry, work: () => Promise<unknown>): Promise<void> {
    const end = new AbortController()
    const ordering = (async () => {
      while (!end.signal.aborted) await this.order(entry)
    })()
    await this.answers(entry)
    await work().finally(() => end.abort())
    await ordering
  }

  async lostOrders(entry: Entry): Promise<readonly string[]> {
    const stored = new Set(await this.answers(entry))
    return this.committed.filter((number) => !stored.has(number))
  }

  /** Waits until each of the three nodes has its tasks, as the manager knows from a session with it. */
  async settled(): Promise<void> {
    const isWhole = async (): Promise<boolean> => {
      const replicas = await this.swarmctl('service ls --format {{.Replicas}}')
      const nodes = await this.swarmctl('node ls --format {{.Status}}')
      return replicas === '1/1\n3/3\n3/3\n' && nodes === 'Ready\n'.repeat(3) && (await this.swarmctl('status')) !== ''
    }
    await waitFor('the cluster is whole', isWhole, WAIT_MS)
  }
}
