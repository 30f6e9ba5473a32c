// Work that is not restarted, beside a database that passes its health check before it listens. On virtual time.

import t, { type Test } from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { soakTest, variants } from '../support/soak.ts'
import { type Services, virtualProject } from './virtual-project.ts'

const CHECK = 'healthcheck: {test: "true"}'
const DATABASE = `command: [postgres], ${CHECK}`
const IMPORTING = `image: "listens-5432:late-70000"`
const SILENT = 'image: "ok:listens-0"'
const NEEDS = 'depends_on: {db: {condition: service_healthy}}'
const ONCE = `image: "ok:exit-500", restart: "no", ${NEEDS}`
const WEB = 'image: ok, depends_on: {migrate: {condition: service_completed_successfully}}'
const STEP = `image: ok, pre_start: [{image: "ok:exit-500", command: [migrate], x-timeout: 20s}], ${NEEDS}`
const WAIT = 'waiting for service shop_db to listen on a port'

async function project(t: Test) {
  const { served, cluster, file, write, running } = await virtualProject(t)
  /** for each task of `migrate` or its steps: whether `db` listened when it got its node */
  const starts = new Map<string, boolean>()
  const isClient = ({ serviceName, nodeId }: Task): boolean => serviceName.startsWith('shop_migrate') && nodeId !== ''
  cluster.store.subscribe((events) => {
    for (const { new: task } of events)
      if (task?.kind === 'task' && isClient(task) && !starts.has(task.id))
        starts.set(task.id, Boolean(running('db')[0]?.status.listeningPorts?.length))
  })
  const deploy = async (services: Services, command = ['up'], electsAtMs = Infinity) => {
    write(services)
    const startMs = cluster.clock.nowMs()
    let dueMs = startMs + electsAtMs
    const meanwhile = async (): Promise<void> => {
      if (cluster.clock.nowMs() < dueMs) return
      dueMs = Infinity
      cluster.elect()
    }
    const from = command[0] === 'up' ? '-f' : '-c'
    const ran = await served.swarmctl([...command, from, file, '--resolve-image=never'], { meanwhile })
    return { ...ran, seconds: (cluster.clock.nowMs() - startMs) / 1_000, starts: [...starts.values()] }
  }
  return { deploy, served, file, write, starts }
}

const CLIENTS: readonly (readonly [string, Services, (readonly string[])?])[] = [
  ['a migration with restart "no"', { migrate: ONCE, web: WEB }],
  ['one under stack deploy', { migrate: ONCE, web: WEB }, ['stack', 'deploy', 'shop', '--detach=false']],
  ['one with two restarts', { migrate: ONCE.replace('"no"', '"on-failure:2"'), web: WEB }],
  ['a job', { migrate: `image: "ok:exit-500", deploy: {mode: replicated-job}, ${NEEDS}` }],
  ['a server with restart "no"', { migrate: `image: ok, restart: "no", ${NEEDS}` }],
  [
    'the client of an unknown server',
    { db: `${IMPORTING}, ${CHECK}`, migrate: `${ONCE}, command: ["postgresql+pg8000://a:b@db:1"]` },
  ],
  [
    'one that shares the first data',
    {
      db: `${IMPORTING}, ${DATABASE}, volumes: ["data:/docker-entrypoint-initdb.d"]`,
      migrate: `${ONCE}, volumes: ["data:/sql"]`,
    },
  ],
]

for (const [client, services, command = ['up']] of variants(CLIENTS))
  t.test(`${client} starts once, when its database listens, also under a new leader`, async (t) => {
    const { deploy } = await project(t)
    const ran = await deploy({ db: `${IMPORTING}, ${DATABASE}`, ...services }, [...command], 20_000)
    t.match(ran, { exitCode: 0 }, ran.stderr)
    t.strictSame(ran.starts, [true])
    t.match(ran.stdout + ran.stderr, WAIT)
    t.ok(ran.seconds < 90, `after ${ran.seconds} s`)
  })

t.test('a pre_start step waits too, and that time does not count against its limit', async (t) => {
  const { deploy } = await project(t)
  const ran = await deploy({ db: `${IMPORTING}, ${DATABASE}`, migrate: STEP }, ['up'], 20_000)
  t.match(ran, { exitCode: 0 }, ran.stderr)
  t.strictSame(ran.starts, [true, true])
  t.match(ran.stdout + ran.stderr, `pre_start step 1 is ${WAIT} (until `)
  t.ok(ran.seconds < 90, `after ${ran.seconds} s`)
})

t.test('a broken migration runs once, and fails with its own error', async (t) => {
  const { deploy } = await project(t)
  const ran = await deploy({ db: `${IMPORTING}, ${DATABASE}`, migrate: ONCE.replace('exit-', 'crash-'), web: WEB })
  t.match(ran, { exitCode: 1, stderr: /shop_migrate.*exit/ })
  t.strictSame(ran.starts, [true])
})

soakTest('compose up -d starts a migration only when its database listens', async (t) => {
  const { served, file, write, starts } = await project(t)
  write({ db: `${IMPORTING}, ${DATABASE}`, migrate: ONCE })
  const ran = await served.swarmctl(['compose', '-f', file, 'up', '-d', '--pull=never'])
  await served.pass(80_000)
  t.equal(ran.exitCode, 0, ran.stderr)
  t.strictSame([...starts.values()], [true])
})

t.test('a deployment with service_started ends the wait', async (t) => {
  const { deploy } = await project(t)
  const db = `${SILENT}, ${DATABASE}`
  t.strictSame((await deploy({ db, migrate: ONCE }, ['up', '--timeout=20s'])).starts, [])
  const ran = await deploy({ db, migrate: ONCE.replace('healthy', 'started') })
  t.ok(ran.exitCode === 0 && ran.seconds < 15, `after ${ran.seconds} s: ${ran.stderr}`)
  t.strictSame(ran.starts, [false])
})

const SOCKET = 'volumes: ["data:/sockets"]'
const UNAWAITED: readonly (readonly [string, string, string?])[] = [
  ['a database whose socket the client mounts', `${DATABASE}, ${SOCKET}`, SOCKET],
  ['a database that hands its socket to others', `${DATABASE}, volumes: ["data:/var/run/postgresql"]`],
  [
    'a healthy worker',
    CHECK,
    'environment: {ROLE: db, LOG: "statsd://db:8125", FROM: "file://db/migrations", OTHER: "http://db2"}',
  ],
  [
    'a database that is told to open no port',
    `command: [postgres, -c, "listen_addresses="], ${CHECK}`,
    'environment: {URL: "postgres://db/x"}',
  ],
  ['a database without a network', `${DATABASE}, network_mode: none`],
  ['a database in the same network namespace', DATABASE, 'network_mode: "service:db"'],
]

for (const [server, db, client = 'user: a'] of variants(UNAWAITED))
  t.test(`nobody waits for ${server}`, async (t) => {
    const { deploy } = await project(t)
    const ran = await deploy({ db: `${SILENT}, ${db}`, migrate: `${ONCE}, ${client}` })
    t.match(ran, { exitCode: 0 }, ran.stderr)
    t.ok(ran.seconds < 15, `after ${ran.seconds} s`)
  })

for (const [client, migrate] of variants([
  ['pre_start step', STEP],
  ['migration', ONCE],
] as const))
  t.test(`a ${client} waits only once for a database that never listens`, async (t) => {
    const { deploy } = await project(t)
    const first = await deploy({ db: `${SILENT}, ${DATABASE}`, migrate })
    t.ok(
      first.exitCode === 0 && first.seconds > 590 && first.seconds < 620,
      `after ${first.seconds} s: ${first.stderr}`,
    )
    const later = await deploy({ db: `${SILENT}, ${DATABASE}, user: b`, migrate: `${migrate}, user: b` })
    t.ok(later.exitCode === 0 && later.seconds < 30, `after ${later.seconds} s: ${later.stderr}`)
  })
