// A real PostgreSQL passes `pg_isready` on its socket while its first script runs. Its clients that get no second attempt still succeed.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'

const IMAGE = 'image: "postgres:15-alpine", pull_policy: never'
const NEEDS = 'depends_on: {db: {condition: service_healthy}}'
const DB = `${IMAGE}, environment: {POSTGRES_HOST_AUTH_METHOD: trust}, healthcheck: {test: pg_isready -U postgres, interval: 1s, start_period: 2m}`
const insert = (who: string, host = 'db'): string =>
  `psql -h ${host} -U postgres -c "insert into runs values ('${who}')"`
const run = (script: string): string => `command: [sh, -c, ${JSON.stringify(script)}]`
const SERVER = `${IMAGE}, init: true, ${NEEDS}`

const IMPORTING = `
services:
  db: {${DB}, configs: [{source: dump, target: /docker-entrypoint-initdb.d/dump.sql}]}
  migrate: {${IMAGE}, ${NEEDS}, restart: "no", ${run(insert('migrate'))}}
  limited: {${IMAGE}, ${NEEDS}, restart: "on-failure:1", ${run(insert('limited'))}}
  default: {${IMAGE}, ${NEEDS}, ${run(insert('default'))}}
  job: {${IMAGE}, ${NEEDS}, deploy: {mode: replicated-job}, ${run(insert('job'))}}
  server: {${SERVER}, restart: "no", ${run(`${insert('server')} && exec sleep 9999`)}}
  restarted: {${SERVER}, ${run(`${insert('restarted')} && exec sleep 9999`)}}
  web:
    {${IMAGE}, init: true, command: [sleep, "9999"], pre_start: [{${run(insert('step'))}}], depends_on: {
      db: {condition: service_healthy},
      migrate: {condition: service_completed_successfully},
      limited: {condition: service_completed_successfully},
      default: {condition: service_completed_successfully}}}
  stepped: {${SERVER}, command: [sleep, "9999"], pre_start: [{${run(insert('first step'))}, x-timeout: 30s}]}
configs:
  dump: {content: "select pg_sleep(50); create table runs (who text);"}
`
const SOCKET = 'volumes: ["socket:/var/run/postgresql"]'
const ON_SOCKET = `
services:
  db: {${DB}, ${SOCKET}, command: [sh, -c, 'exec docker-entrypoint.sh postgres -h ""']}
  migrate: {${IMAGE}, ${NEEDS}, ${SOCKET}, restart: "no", command: [ls, /var/run/postgresql]}
volumes: {socket: {}}
`

const name = 'e2eimport'
const dir = defaultLabDir(name)
t.setTimeout(900_000)
const root = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(root, { recursive: true })
})
const cluster = await Cluster.form(await Lab.up({ name, dir, managers: 1, workers: 0, images: 'compose' }))
const manager = cluster.manager()

async function up(project: string, text: string): Promise<string> {
  const file = join(root, `${project}.yaml`)
  writeFileSync(file, text)
  const args = ['up', '-p', project, '-f', file, '--resolve-image', 'never']
  const { code, stdout, stderr } = await manager.swarmctl(args, { timeoutMs: 400_000 })
  if (code !== 0) throw new Error(stdout + stderr)
  return stdout + stderr
}

t.test('each client does its work once, after the import', { timeout: 420_000 }, async (t) => {
  const said = await up('shop', IMPORTING)
  t.match(said, 'waiting for service shop_db to listen on a port')
  const query = ['psql', '-U', 'postgres', '-qAtc', 'select who from runs order by who']
  const runs = await cluster.swarmctl(manager, 'exec', 'shop_db', '--', ...query)
  t.same(runs.trim().split('\n'), ['default', 'first step', 'job', 'limited', 'migrate', 'restarted', 'server', 'step'])
})

t.test('a client of the socket does not wait for a port', { timeout: 420_000 }, async (t) => {
  t.notMatch(await up('local', ON_SOCKET), 'to listen')
})
