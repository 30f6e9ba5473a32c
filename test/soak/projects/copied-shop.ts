// The project of docs/guides/copies.md on a lab. Every order of its site has a row in a real PostgreSQL, and a file in the uploads.

import type { LabHost } from '../../../lab/lab-host.ts'
import type { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { blocksOf } from '../support/guide-reader.ts'

export const copiesGuide: (after: string) => string = blocksOf('docs/guides/copies.md')

/** `?7` stores the order 7. The file comes first, so at any one moment each row has its file, and at most one file has no row. */
const PROGRAM = `#!/bin/sh
echo "$QUERY_STRING" >"/app/uploads/order-$QUERY_STRING" &&
  psql -h db -qc "insert into orders values ($QUERY_STRING)" || printf 'Status: 503 No order\\r\\n'
printf 'Content-Type: text/plain\\r\\n\\r\\n'
`

/** The hosts reach no registry, so the image that has psql stands for the application. Production has db on n2, and web on n3. */
const OVERRIDE = `services:
  db:
    pull_policy: never
    healthcheck: {start_period: 3m}
    deploy: {update_config: {monitor: 1s}, placement: {constraints: ["node.hostname==\${DB_NODE:-n2}"]}}
  web:
    image: postgres:15-alpine
    pull_policy: never
    init: true
    stop_signal: SIGTERM
    entrypoint: [sh, -c, 'mkdir -p /srv/cgi-bin; cp /order /srv/cgi-bin; chmod +x /srv/cgi-bin/order; exec httpd -f -h /srv']
    environment: {PGUSER: postgres, PGPASSWORD: $PGPASSWORD}
    volumes: ["./order:/order:ro"]
    deploy: {update_config: {monitor: 1s}, placement: {constraints: ["node.hostname==\${WEB_NODE:-n3}"]}}
`

export const SHOP_FILES: Readonly<Record<string, string>> = {
  'compose.yaml': copiesGuide('Say this project runs'),
  'compose.override.yaml': OVERRIDE,
  '.env': 'PGPASSWORD=secret\n',
  order: PROGRAM,
}

/** Places one order after the other through the proxy, and remembers the answers. */
export class Customer {
  readonly confirmed: number[] = []
  readonly failures: string[] = []
  readonly #host: LabHost
  #orders = 0

  constructor(host: LabHost) {
    this.#host = host
  }

  /** @returns curl's complaint; empty if the site has confirmed the order */
  async order(project: string): Promise<string> {
    const number = ++this.#orders
    const flags = ['-kfsS', '-m', '30', '--noproxy', '*', '--connect-to', `::${this.#host.address}:`]
    const { code, stderr } = await this.#host.exec([
      'curl',
      ...flags,
      `https://${project}.example.com/cgi-bin/order?${number}`,
    ])
    if (code === 0 && project === 'shop') this.confirmed.push(number)
    return code === 0 ? '' : `order ${number}: ${stderr}`
  }

  /** Orders from production until `work` has ended. */
  async whileOrdering<T>(work: () => Promise<T>): Promise<T> {
    const end = new AbortController()
    const ordering = (async () => {
      while (!end.signal.aborted) {
        const failure = await this.order('shop')
        if (failure) this.failures.push(failure)
      }
    })()
    try {
      return await work()
    } finally {
      end.abort()
      await ordering
    }
  }
}

export interface Orders {
  readonly rows: readonly number[]
  readonly files: readonly number[]
}

export async function ordersOf(user: ComposeInstallation, project: string): Promise<Orders> {
  const numbers = async (command: string): Promise<readonly number[]> => {
    const printed = await user.type(`swarmctl compose -p ${project} exec -T ${command} </dev/null`)
    return (printed.match(/\d+/g) ?? []).map(Number).sort((a, b) => a - b)
  }
  return {
    rows: await numbers(`db psql -Atc 'table orders'`),
    files: await numbers(`web find /app/uploads -name 'order-*'`),
  }
}
