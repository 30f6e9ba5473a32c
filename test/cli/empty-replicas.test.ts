// A single database server that gets more replicas: the refusal or the last lines of each command that scales, and the hint in `status`.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'

const DATA = 'data:/var/lib/postgresql/data'
const WARNING = /WARNING: shop_db is a single database server, so each further replica starts empty.*\n.*\n.*\n$/
const HINT = /shop_db is a single database server with 2 replicas/

async function shop(test: Test, more = '', nodes = 2) {
  const served = await ServedCluster.start(test)
  if (nodes > 1) await served.cluster.addNode('n2')
  const file = join(served.folder, 'compose.yaml')
  const run = async (line: string) => {
    const ran = await served.swarmctl(line.replace(/^swarmctl /, '').split(' '))
    test.equal(ran.exitCode, 0, ran.stderr)
    return ran
  }
  const deploy = (replicas: number, command = `stack deploy -q -c ${file} shop`) => {
    const db = `image: 'ok', command: postgres, volumes: ['${DATA}'], deploy: {replicas: ${replicas}}`
    writeFileSync(
      file,
      `services: {db: {${more.includes('command') ? db.replace('command: postgres, ', '') : db}, ${more}}}\nvolumes: {data: {}}`,
    )
    return run(`${command} --resolve-image never`)
  }
  return { run, deploy, file, status: async () => (await run('status')).stdout }
}

type Shop = Awaited<ReturnType<typeof shop>>

const SCALES: Readonly<Record<string, (shop: Shop) => ReturnType<Shop['run']>>> = {
  'service scale': ({ run }) => run('service scale shop_db=2'),
  'service update': ({ run }) => run('service update -q --replicas 2 shop_db'),
  'stack deploy': ({ deploy }) => deploy(2),
}

for (const [command, scale] of Object.entries(SCALES)) {
  t.test(`${command} ends with the warning, and its advice ends the hint`, async (t) => {
    const made = await shop(t)
    t.notMatch((await made.deploy(1)).stderr, 'single database server')
    const { stderr } = await scale(made)
    t.match(stderr, WARNING)
    t.match(await made.status(), HINT)
    await made.run(/run: (.*)/.exec(WARNING.exec(stderr)![0])![1]!)
    t.notMatch(await made.status(), 'single database server')
  })
}

t.test('the hint also follows a stop in between, and the label dismisses it', async (t) => {
  const { run, deploy, status } = await shop(t)
  await deploy(1)
  await run('service scale shop_db=0')
  t.match((await run('service scale shop_db=2')).stderr, WARNING)
  await run(/`(.*)` dismisses this/.exec(await status())![1]!)
  t.notMatch(await status(), HINT)
  t.notMatch((await run('service scale -d shop_db=3')).stderr, WARNING)
})

t.test('a service with the database label has the warning and the hint with any command', async (t) => {
  const { run, deploy, status } = await shop(t, 'command: redis-server --appendonly yes')
  await deploy(1)
  await run('service update -q --label-add io.swarmctl.database=/var/lib/postgresql/data shop_db')
  t.match((await run('service scale shop_db=2')).stderr, WARNING)
  t.match(await status(), HINT)
  await run('service update -q --label-add io.swarmctl.database=none shop_db')
  t.notMatch(await status(), HINT)
})

for (const [what, more, first, nodes] of [
  ['a server with options', 'command: postgres -c hot_standby=on', 1, 2],
  ['a server with variables for replication', 'environment: {POSTGRESQL_REPLICATION_MODE: slave}', 1, 2],
  ['another program', 'command: backup', 1, 2],
  ['a service that began with two replicas', '', 2, 2],
  ['a replica that can only wait for the directory of the first', '', 1, 1],
] as const) {
  t.test(`nothing is said about ${what}`, async (t) => {
    const { run, deploy, status } = await shop(t, more, nodes)
    await deploy(first)
    t.notMatch((await run('service scale -d shop_db=3')).stderr, 'single database server')
    t.notMatch(await status(), 'single database server')
  })
}

/** A cluster in which the official image runs with one replica. `scale` and `deploy` return the error, or '' if there is none. */
async function stock(test: Test, db: object = {}) {
  const served = await ServedCluster.start(test)
  await served.cluster.addNode('n2')
  const file = join(served.folder, 'compose.yaml')
  const run = async (line: string): Promise<string> => {
    const { exitCode, stderr } = await served.swarmctl(line.split(' '))
    return exitCode === 0 ? '' : stderr
  }
  const deploy = (replicas: number): Promise<string> => {
    const services = { db: { image: 'postgres:17', volumes: [DATA], deploy: { replicas }, ...db } }
    writeFileSync(file, JSON.stringify({ services, volumes: { data: {} } }))
    return run(`stack deploy -q -c ${file} shop --resolve-image never`)
  }
  test.equal(await deploy(1), '')
  return { run, deploy, scale: (replicas: number) => run(`service scale shop_db=${replicas}`) }
}

const REFUSAL = /shop_db is a single database server, so each further replica starts empty.*empty-replicas=allow/

t.test('a server that cannot replicate gets no second replica, unless the label allows it', async (t) => {
  const { run, deploy, scale } = await stock(t, { command: '-c max_connections=200' })
  t.match(await scale(2), REFUSAL)
  t.match(await deploy(2), REFUSAL)
  t.equal(await scale(0), '')
  t.match(await scale(2), REFUSAL, 'a stop in between changes nothing')
  t.equal(await run('service update -q --replicas 2 --label-add io.swarmctl.empty-replicas=allow shop_db'), '')
  t.equal(await run('service update -q --replicas 1 --label-rm io.swarmctl.empty-replicas shop_db'), '')
  t.equal(await scale(2), '', 'a replica may return to its data')
})

t.test('a server that may replicate can be scaled', async (t) => {
  for (const db of [
    { image: 'mongo', volumes: ['data:/data/db'], command: 'mongod --replSet rs0' },
    { image: 'mariadb', volumes: ['data:/var/lib/mysql'], command: '--wsrep-on=ON' },
    { volumes: [DATA, '/srv/init:/docker-entrypoint-initdb.d:ro'] },
    { command: ['sh', '-c', 'pg_basebackup -R; postgres'] },
    { hostname: 'db{{.Task.Slot}}' },
    { image: 'bitnami/mongodb', volumes: ['data:/bitnami/mongodb'], environment: ['MONGODB_EXTRA_FLAGS=--replSet=a'] },
    { deploy: { labels: { 'io.swarmctl.post-start': 'psql -c "CREATE SUBSCRIPTION"' } } },
  ])
    t.equal(await (await stock(t, db)).run('service scale -d shop_db=2'), '', JSON.stringify(db))
})
