// Which other containers are servers on the directory that a label names.

import t from 'tap'
import { programOf } from '../../src/api/database/twin.ts'
import type { Labels } from '../../src/api/spec.ts'
import type { DataDirectory } from '../../src/worker/executor.ts'
import { serverOn } from '../../src/worker/server-on.ts'

const COMMAND = ['redis-server', '--appendonly', 'yes']
const OWN: DataDirectory = {
  path: '/srv/queue',
  source: '/srv/queue',
  target: '/data',
  subpath: '',
  volumeLabels: {},
  serviceName: 'queue',
  program: programOf({ Image: 'redis:7@sha256:0a', Args: COMMAND }),
  saidBy: 'label',
  isConditional: false,
  mayBeElsewhere: false,
}

interface Other {
  readonly Image?: string
  readonly Args?: readonly string[]
  readonly writesTo?: string
  readonly guessedAt?: string
  readonly labels?: Labels
}

async function isServer(other: Other, own = OWN): Promise<boolean> {
  const { Image = 'redis:7', Args = COMMAND, writesTo = '/srv/queue', guessedAt, labels } = other
  const program = programOf({ Image, Args }, ['redis-server'])
  const found = await serverOn(own, {
    labels,
    directory: async () => (guessedAt ? { ...OWN, saidBy: 'guess', path: guessedAt, program } : undefined),
    writer: async () => ({ program, paths: [writesTo] }),
  })
  return found !== undefined
}

t.test(
  "the same repository with the service's or the default command is a server, and so is a guessed one",
  async (t) => {
    const servers: readonly Other[] = [
      {},
      { Image: 'docker.io/library/redis:8' },
      { Args: ['redis-server'] },
      { writesTo: '/srv' },
      { Image: 'postgres', guessedAt: '/srv/queue' },
      { Args: ['postgres'], guessedAt: '/srv/queue/18' },
    ]
    for (const one of servers) t.ok(await isServer(one), JSON.stringify(one))
  },
)

t.test('a sidecar, other data and the label `none` are no servers', async (t) => {
  const others: readonly Other[] = [
    { Args: ['tar', 'c', '/data'] },
    { Image: 'backup' },
    { writesTo: '/srv/queue2' },
    { labels: { 'io.swarmctl.database': 'none' } },
    { Image: 'postgres', guessedAt: '/srv/queue/pg' },
  ]
  for (const one of others) t.notOk(await isServer(one), JSON.stringify(one))
  t.notOk(await isServer({}, { ...OWN, saidBy: 'guess' }), 'a guessed server has no twins')
})
