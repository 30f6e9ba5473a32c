// Releases on three managers: a migration of a real PostgreSQL under load, the client and the leader killed at each step, and pairs of
// simultaneous deployments. TAP_GREP chooses tests.
// A run takes one victim for each step, and PAIRS of the ways in which two deployments meet (sampler.ts).

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { RunResult } from '../../../lab/run.ts'
import type { ReleaseJson } from '../../../src/api/releases/json.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'
import { type Client, ReleaseLab, serving } from '../../e2e/support/release-lab.ts'
import { heldSocket } from '../support/held-socket.ts'
import { sampler } from '../support/sampler.ts'

const PAIRS = Number(process.env.PAIRS ?? 4)
const LIMIT_MS = 3_600_000
const ROLLBACK_FLAG = '--rollback-on-failure'
const [API, WEB] = [8001, 8002]
const VISITORS = 2
const VISIT_EVERY_MS = 200
const QUICK = '{order: start-first, monitor: 1s}'

const someOf = sampler(t)
const cluster = await freshCluster(t)
t.setTimeout(LIMIT_MS)
const { hosts } = cluster.lab
const lab = new ReleaseLab(cluster)
const swarmctl = (...args: string[]): Promise<string> => cluster.swarmctl(lab.manager, ...args)
// A killed leader is a node too. It must not count as down, or its tasks would rightly run again elsewhere.
await swarmctl('swarm', 'update', '--dispatcher-heartbeat', '2m')

/** The containers append a line for each thing that they do. */
const LOG = join(lab.folder, 'log')
const logged = (): readonly string[] => (existsSync(LOG) ? readFileSync(LOG, 'utf8').split('\n').slice(0, -1) : [])
const newest = async (stack: string): Promise<ReleaseJson> => (await lab.history(stack)).at(-1)!

// A migration under load

/** Each request stores a row, and answers only after its commit. */
const VISIT = `#!/bin/sh
row=$(psql -h db -U postgres -qAtc "insert into visits (version) values ('$VERSION') returning version") || exit
printf 'Content-Type: text/plain\\r\\n\\r\\nversion=%s\\n' "$row"
`
/** Like any good server, it answers its open requests before it ends. */
const SERVER = `[ "$BROKEN" ] || touch /srv/healthz
trap 'kill $server; while pidof httpd >/dev/null; do usleep 50000; done; exit' TERM
/bin/httpd -f -p 8080 -h /srv &
server=$!
wait
`

/** The image declares a volume, about which a deployment would warn. */
const NO_DATA = 'volumes: [{type: tmpfs, target: /var/lib/postgresql/data}]'

function shop(version: string, migration: string, { isWebBroken = false } = {}): Promise<RunResult> {
  const server = (name: string, port: number, isBroken: boolean): string => `image: postgres:15-alpine
    ${NO_DATA}
    entrypoint: [sh, /server]
    stop_signal: SIGTERM
    environment: {VERSION: ${name}-${version}, BROKEN: '${isBroken ? 'yes' : ''}'}
    configs: [{source: server, target: /server}, {source: visit, target: /srv/cgi-bin/visit, mode: 0555}]
    ports: ['${port}:8080']
    healthcheck: {test: 'wget -qO- 127.0.0.1:8080/healthz', interval: 2s, timeout: 1m, retries: 3}
    deploy: {replicas: 2, update_config: ${QUICK}}`
  const stack = `services:
  db:
    image: postgres:15-alpine
    ${NO_DATA}
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    healthcheck: {test: pg_isready -h 127.0.0.1 --timeout 0, interval: 2s, timeout: 1m, start_period: 5m}
  migrate:
    image: postgres:15-alpine
    command: [psql, -h, db, -U, postgres, -v, ON_ERROR_STOP=1, --single-transaction, -f, /migration.sql]
    configs: [{source: migration, target: /migration.sql}]
    depends_on: {db: {condition: service_healthy}}
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
  api:
    ${server('api', API, false)}
    depends_on: {migrate: {condition: service_completed_successfully}}
  web:
    ${server('web', WEB, isWebBroken)}
    depends_on: {api: {condition: service_healthy}}
configs: {server: {file: server}, visit: {file: visit}, migration: {file: migration}}`
  const files = {
    'stack.yml': stack,
    server: SERVER,
    visit: VISIT,
    migration: `${migration}; insert into migrations values ('${version}');`,
  }
  return lab.deploy('shop', { files, flags: [ROLLBACK_FLAG] })
}

const sql = async (text: string): Promise<string> =>
  (await swarmctl('exec', 'shop_db.1', '--', 'psql', '-U', 'postgres', '-Atc', text)).trim()
const schema = (): Promise<string> =>
  sql(`select (select string_agg(version, ' ' order by version) from migrations),
    (select string_agg(column_name, ' ' order by ordinal_position) from information_schema.columns where table_name = 'visits')`)

interface Visits {
  /** the number of answers from each version */
  readonly versions: Record<string, number>
  readonly failures: string[]
}

/**
 * Visits both services at each host in turn, until `over` aborts. Each visitor waits for its answer, because a visit starts several
 * processes: at a fixed rate, they would pile up on a busy machine until the health checks fail.
 */
async function visitUntil(over: AbortSignal): Promise<Visits> {
  const urls = hosts.flatMap(({ address }) => [API, WEB].map((port) => `http://${address}:${port}/cgi-bin/visit`))
  const visits: Visits = { versions: {}, failures: [] }
  let sent = 0
  const visit = async (): Promise<void> => {
    const url = urls[sent++ % urls.length]!
    const { code, stdout, stderr } = await cluster.lab.client(['curl', '-sSf', '--max-time', '10', url])
    const version = code === 0 && /^version=(\S+)/.exec(stdout)?.[1]
    if (version) visits.versions[version] = (visits.versions[version] ?? 0) + 1
    else visits.failures.push(`${new Date().toISOString()} ${url}: ${stderr}${stdout}`)
  }
  const visitor = async (): Promise<void> => {
    while (!over.aborted) await Promise.all([visit(), delay(VISIT_EVERY_MS)])
  }
  await Promise.all(Array.from({ length: VISITORS }, visitor))
  return visits
}

/** Checks that every request during `work` was answered, and has left exactly one row. */
async function underLoad(t: Test, work: () => Promise<void>): Promise<Visits> {
  await sql('truncate visits')
  const over = new AbortController()
  const visiting = visitUntil(over.signal)
  try {
    await lab.until('requests arrive', async () => (await sql('select count(distinct version) from visits')) === '2')
    await work()
  } finally {
    over.abort()
  }
  const visits = await visiting
  t.comment(`answers: ${JSON.stringify(visits.versions)}`)
  t.same(visits.failures, [], 'no request is lost')
  const counts = 'select version, count(*) from visits group by version'
  t.same(JSON.parse(await sql(`select json_object_agg(version, count) from (${counts}) counts`)), visits.versions)
  return visits
}

async function shopVersions(): Promise<readonly string[]> {
  const format = '{{index .Spec.TaskTemplate.ContainerSpec.Env 1}}'
  return (await swarmctl('service', 'inspect', '-f', format, 'shop_api', 'shop_web')).trim().split('\n')
}

t.test('a release with a migration returns without a lost request', { timeout: LIMIT_MS }, async (t) => {
  await cluster.lab.loadImages('voting-app')
  t.teardown(() => cluster.reset('shop'))
  const tables = 'create table migrations (version text); create table visits (id serial, version text)'
  t.match(await shop('v1', tables), { code: 0 })

  await t.test('the migration fails', { timeout: LIMIT_MS }, async (t) => {
    const tasks = (): Promise<string> => swarmctl('service', 'ps', '--quiet', 'shop_api', 'shop_web', 'shop_db')
    const before = await tasks()
    const { versions } = await underLoad(t, async () => {
      const { code, stderr } = await shop('v2', 'alter table visits add page text; alter table visits add id int')
      t.equal(code, 1)
      t.match(stderr, /^shop_migrate: .*column "id" of relation "visits" already exists/s)
      t.match(stderr, /Held back, and unchanged: shop_api, shop_web\n.*Stack shop has returned to release 1\./s)
    })
    t.same(Object.keys(versions).sort(), ['api-v1', 'web-v1'])
    t.equal(await tasks(), before)
    t.equal(await schema(), 'v1|id version')
    t.same(await lab.settled('shop', 1), ['deploy failed', 'take-back live'])
  })

  await t.test('web is unhealthy after the migration and the update of api', { timeout: LIMIT_MS }, async (t) => {
    const { versions } = await underLoad(t, async () => {
      const { code, stderr } = await shop('v3', 'alter table visits add page text', { isWebBroken: true })
      t.equal(code, 1)
      t.match(stderr, /^shop_web: .*unhealthy.*Stack shop has returned to release 3\./s)
      t.match(stderr, 'A migration is not undone: changes made by the jobs and hooks of shop_migrate remain.')
    })
    t.same(Object.keys(versions).sort(), ['api-v1', 'api-v3', 'web-v1'])
    t.equal(await schema(), 'v1 v3|id version page')
    t.same(await lab.settled('shop', 3), ['deploy failed', 'take-back live'])
    t.same(await shopVersions(), ['VERSION=api-v1', 'VERSION=web-v1'])
    t.equal(await sql('select version from visits where version like $$api%$$ order by id desc limit 1'), 'api-v1')
  })
})

// Kills

/** Logs "POINT VERSION", waits while the test holds that point, and fails if the test has broken it. */
const PASS = `echo $1 $VERSION >>/shared/log
while [ -e /shared/hold-$1-$VERSION ]; do usleep 100000; done
[ ! -e /shared/break-$1-$VERSION ]
`
/** in the order in which a release passes them */
const POINTS = ['migrate', 'api', 'prepare', 'web'] as const
writeFileSync(join(lab.folder, 'pass'), PASS)

function chain(version: string, monitor: string, client: Client = {}): Promise<RunResult> {
  const shared = `environment: {VERSION: ${version}}
    volumes: ['${lab.folder}:/shared']
    networks: [${version}]`
  const server = (name: string, port: number): string => `${serving('echo $$VERSION $$(cat /run/secrets/key)')}
    ${shared}
    secrets: [key]
    ports: ['${port}:80']
    post_start: [{command: sh /shared/pass ${name}}]`
  const stack = `services:
  migrate:
    image: busybox
    command: sh /shared/pass migrate
    ${shared}
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
  api:
    ${server('api', API)}
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {order: start-first, monitor: ${monitor}}}
  web:
    ${server('web', WEB)}
    depends_on: [api]
    pre_start: [{command: sh /shared/pass prepare}]
    deploy: {update_config: ${QUICK}}
networks: {${version}: {}}
secrets: {key: {file: key}}`
  return lab.deploy('chain', { files: { 'stack.yml': stack, key: version }, flags: [ROLLBACK_FLAG], ...client })
}

interface Step {
  readonly name: string
  /** what stands still until the kill: a part of the exchange that stores the release, or a container at one of POINTS */
  readonly held: 'request' | 'answer' | 'migrate' | 'prepare' | 'old api' | 'nothing'
}

const STEPS: readonly Step[] = [
  { name: 'after the network and the secret are created', held: 'request' },
  { name: 'right after the release is stored', held: 'answer' },
  { name: 'during the migration', held: 'migrate' },
  { name: 'during the monitor period', held: 'nothing' },
  { name: 'between two dependent updates', held: 'prepare' },
  { name: 'during the take-back', held: 'old api' },
]
const VICTIMS = ['the client', 'the client and the leader', 'the leader', 'the leader that the client asks'] as const

async function apiRuns(version: string): Promise<boolean> {
  const filters = encodeURIComponent(JSON.stringify({ service: ['chain_api'] }))
  const tasks = await cluster.api<{ Status: { State: string } }[]>(lab.manager, 'GET', `/tasks?filters=${filters}`)
  return tasks.some((task) => task.Status.State === 'running' && JSON.stringify(task).includes(`"VERSION=${version}"`))
}

async function replace(leader: LabHost): Promise<void> {
  await leader.killSwarmd()
  await lab.until('another leader', async () => (await cluster.leader(lab.manager)) !== leader)
  await leader.startSwarmd()
}

/** @returns the version that runs afterwards */
async function killRound(
  t: Test,
  { held }: Step,
  victim: (typeof VICTIMS)[number],
  { old, next }: { readonly old: string; readonly next: string },
): Promise<string> {
  const leader = await cluster.leader(lab.manager)
  lab.manager = hosts.find((host) => host !== leader)!
  const { Number: before } = await newest('chain')
  const fails = held === 'old api'
  const point = fails ? `api ${old}` : `${held} ${next}`
  const hold = join(lab.folder, `hold-${point.replace(' ', '-')}`)
  writeFileSync(LOG, '')
  writeFileSync(hold, '')
  if (fails) writeFileSync(join(lab.folder, `break-web-${next}`), '')

  const daemon = (victim === 'the leader that the client asks' ? leader : lab.manager).paths.swarmdSocket
  const path = join(lab.folder, `${next}.sock`)
  const socket = held === 'request' || held === 'answer' ? await heldSocket(path, daemon, held) : undefined
  t.teardown(() => socket?.close())
  const monitor = held === 'nothing' ? '5s' : '1s'
  const kill = new AbortController()
  const deployment = chain(next, monitor, { socket: socket ? path : daemon, kill: kill.signal })
  await lab.until(point, async () =>
    held === 'nothing' ? apiRuns(next) : (socket?.isHolding() ?? logged().includes(point)),
  )
  const { Number: number, Steps } = await newest('chain')
  t.comment(`release ${number}: ${Steps.map(({ Service, State }) => `${Service} ${State}`).join(', ')}`)
  const survives = !victim.startsWith('the client')
  if (!survives) kill.abort()
  if (victim !== 'the client') await replace(leader)
  if (survives) socket?.letGo()
  rmSync(hold)

  const result = await deployment
  if (survives && fails) t.match(result, { code: 1, stderr: `Stack chain has returned to release ${before}.` })
  else if (survives) t.match(result, { code: 0, stdout: `Release ${before + 1} of stack chain is live` })
  else t.equal(result.code, 137)
  if (!survives && held === 'request') {
    t.same([(await newest('chain')).Number, logged()], [before, []], 'nothing has changed')
    t.match(await chain(next, monitor), { code: 0 }, 'the same command does it all')
  }
  t.same(await lab.settled('chain', before), fails ? ['deploy failed', 'take-back live'] : ['deploy live'])
  // The broken task may start again before its release ends.
  const passed = logged().filter((line, at, all) => !fails || line !== `web ${next}` || at === all.indexOf(line))
  t.same(passed, [...POINTS.map((one) => `${one} ${next}`), ...(fails ? [point] : [])], 'each ran once, in order')
  const runs = fails ? old : next
  t.same([await lab.page(API), await lab.page(WEB)], [`${runs} ${runs}`, `${runs} ${runs}`])
  return runs
}

t.test('a kill changes nothing', { timeout: LIMIT_MS }, async (t) => {
  t.teardown(() => cluster.reset('chain'))
  let [old, round] = ['v0', 0]
  t.match(await chain(old, '1s'), { code: 0 })
  for (const step of STEPS) {
    for (const victim of someOf(VICTIMS)) {
      const next = `v${++round}`
      await t.test(`${victim}, ${step.name}`, { timeout: LIMIT_MS }, async (t) => {
        old = await killRound(t, step, victim, { old, next })
      })
    }
  }
})

// Pairs

const FLAGS = [[], [ROLLBACK_FLAG], ['--prune'], [ROLLBACK_FLAG, '--prune']]
const OFFSETS_MS = [0, 0, 10, 25, 50, 100, 200, 500, 1_000, 2_500, 5_000]

/** The deployments differ only in the contents of the config and the secret, so each could take the other's for its own. */
function race(name: string, host: LabHost, flags: readonly string[]): Promise<RunResult> {
  const stack = `services:
  web:
    ${serving('echo $$(cat /page) $$(cat /run/secrets/key) | tee -a /shared/log')}
    volumes: ['${lab.folder}:/shared']
    configs: [{source: page, target: /page}]
    secrets: [key]
    ports: ['${WEB}:80']
    deploy: {update_config: ${QUICK}}
configs: {page: {file: name}}
secrets: {key: {file: name}}`
  const files = { 'stack.yml': stack, name }
  return lab.deploy('race', { files, flags: ['-m', name, ...flags], socket: host.paths.swarmdSocket })
}

async function configOf({ Number: number }: ReleaseJson): Promise<string> {
  const { Services } = await cluster.api<ReleaseJson>(lab.manager, 'GET', `/swarmd/stacks/race/releases/${number}`)
  const path = `/configs/${Services?.[0]?.Configs[0]}`
  return atob((await cluster.api<{ Spec: { Data: string } }>(lab.manager, 'GET', path)).Spec.Data)
}

/** @returns how many of the two have succeeded */
async function pairRound(t: Test, pair: number): Promise<number> {
  writeFileSync(LOG, '')
  const names = [`a${pair}`, `b${pair}`]
  const flags = FLAGS[pair % FLAGS.length]!
  const results = await Promise.all(
    names.map(async (name, at) => {
      await delay(at * OFFSETS_MS[pair % OFFSETS_MS.length]!)
      return race(name, hosts[(pair * (at + 1)) % hosts.length]!, flags)
    }),
  )
  const history = await lab.history('race')
  const last = history.at(-1)!
  t.equal(last.State, 'live')
  t.equal(await lab.page(WEB), `${last.Message} ${last.Message}`)
  for (const [at, name] of names.entries()) {
    const own = history.filter(({ Message }) => Message === name)
    t.same(await Promise.all(own.map(configOf)), [name], `${name} has one release, with its own config`)
    const wasLive = own.some(({ State }) => State === 'live' || State === 'superseded')
    t.match(
      results[at],
      wasLive ? { code: 0 } : { code: 1, stderr: `release ${last.Number} of machine:local has overtaken it` },
    )
    if (wasLive) t.ok(logged().includes(`${name} ${name}`), `a container has served ${name}`)
  }
  const mixed = logged().filter((line) => !names.some((name) => line === `${name} ${name}`))
  t.same(mixed, [], 'each container has the config and the secret of one deployment')
  return results.filter(({ code }) => code === 0).length
}

t.test('simultaneous deployments have true exit codes', { timeout: LIMIT_MS }, async (t) => {
  t.teardown(() => cluster.reset('race'))
  let live = 0
  const pairs = someOf([...Array(Math.max(PAIRS, FLAGS.length * OFFSETS_MS.length)).keys()], PAIRS)
  for (const pair of pairs) {
    await t.test(`pair ${pair}`, { timeout: LIMIT_MS }, async (t) => {
      live += await pairRound(t, pair)
    })
  }
  t.comment(`${live} deployments were live, ${2 * pairs.length - live} were overtaken`)
})
