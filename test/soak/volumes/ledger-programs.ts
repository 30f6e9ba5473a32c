// The databases that the ledger runs, and how a client writes to them.

import type { ImageSet } from '../../../lab/images.ts'
import type { Labels } from '../../../src/api/spec.ts'

export interface LedgerProgram {
  readonly images: ImageSet
  readonly image: string
  /** empty for the image's own */
  readonly command: readonly string[]
  readonly environment: Labels
  readonly labels: Labels
  readonly directory: string
  readonly port: number
  readonly healthCheck: readonly string[]
  /** Shell commands for a client with the variables HOST and PORT. Each fails unless the server has acknowledged it. */
  readonly client: {
    readonly prepare: string
    /** adds the row `$n` */
    readonly write: string
    /** prints all rows, one a line */
    readonly list: string
  }
}

const PSQL = 'PGCONNECT_TIMEOUT=2 timeout 20 psql -h $HOST -p $PORT -U postgres -qAtc'

export const POSTGRES: LedgerProgram = {
  images: 'compose',
  image: 'postgres:15-alpine',
  command: [],
  environment: { POSTGRES_HOST_AUTH_METHOD: 'trust' },
  labels: {},
  directory: '/var/lib/postgresql/data',
  port: 5432,
  healthCheck: ['pg_isready', '-h', '127.0.0.1'],
  client: {
    prepare: `${PSQL} 'create table if not exists orders (n int)'`,
    write: `${PSQL} "insert into orders values ($n)"`,
    list: `${PSQL} 'select n from orders'`,
  },
}

/** It exits with 0 even if the server answers with an error. */
const REDIS_CLI = 'timeout 10 redis-cli -h $HOST -p $PORT --raw'

export const REDIS: LedgerProgram = {
  images: 'voting-app',
  image: 'redis:alpine',
  // With the bare name, the lab's entry point would pass the options to `su`.
  command: ['/usr/local/bin/redis-server', '--protected-mode', 'no', '--appendonly', 'yes', '--appendfsync', 'always'],
  environment: {},
  labels: { 'io.swarmctl.database': '/data' },
  directory: '/data',
  port: 6379,
  healthCheck: ['redis-cli', 'ping'],
  client: {
    prepare: `${REDIS_CLI} ping | grep -qx PONG`,
    write: `${REDIS_CLI} rpush orders $n | grep -qxE '[0-9]+'`,
    list: `${REDIS_CLI} lrange orders 0 -1 | grep -xE '[0-9]+'`,
  },
}
