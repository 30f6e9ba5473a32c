// A real PostgreSQL without a label of ours has one server at a time, and other programs that mount its folder notice nothing.

import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { SERVICE } from '../../../src/api/settings/services.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'

const WAIT_MS = 180_000
const IMAGE = 'postgres:15-alpine'
const DATA = '/var/lib/postgresql/data'
const TRUST = ['-e', 'POSTGRES_HOST_AUTH_METHOD=trust']
const START_FIRST = ['--update-order', 'start-first']

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2eoneserver'
t.setTimeout(1_200_000)
const lab = await namedLab(t, name, { managers: 1, workers: 1, log: (line) => t.comment(line) })
const folders = mkdtempSync(join(lab.dir, 'folders-'))
t.teardown(() => rmSync(folders, { recursive: true, force: true }))
await lab.loadImages('compose')
const cluster = await Cluster.form(lab)
const [n1, n2] = [lab.host('n1'), lab.host('n2')]

const swarmctl = (...args: readonly string[]) => cluster.swarmctl(n1, ...args)
const engine = async (...args: readonly string[]) => (await n2.docker(args, { to: 'engine' })).stdout.trim()
const containerOf = (service: string) => engine('ps', '-q', '-f', `name=^${service}\\.`)
const inspect = (container: string, field: string) => engine('inspect', '-f', `{{.State.${field}}}`, container)
const sql = (container: string, text: string) =>
  engine('exec', container, 'psql', '-h', '127.0.0.1', '-U', 'postgres', '-qAtc', text)
const until = <T>(what: string, fact: () => Promise<T | false | ''>) => cluster.waitFor(what, fact, WAIT_MS)
const says = (text: RegExp, host = n1) =>
  until(`status says ${text}`, async () => text.test((await host.swarmctl(['status'])).stdout))
const mount = (source: string) => [
  '--mount',
  `type=${source.startsWith('/') ? 'bind' : 'volume'},src=${source},dst=${DATA}`,
]
const create = (service: string, source: string, ...rest: readonly string[]) =>
  swarmctl(
    ...['service', 'create', '-q', '--no-resolve-image', '--label', 'io.swarmctl.pull-policy=never', '--name', service],
    ...['--constraint', 'node.hostname==n2', '--restart-delay', '2s', ...TRUST, ...mount(source), ...rest],
  )
const update = (service: string) => swarmctl('service', 'update', '-q', '--no-resolve-image', '--force', service)
const run = (container: string, source: string) =>
  engine('run', '-d', '--pull', 'never', '--name', container, ...TRUST, ...mount(source), IMAGE)

/** The service's only container, once it answers. */
const server = (service: string, except = '') =>
  until(`${service} answers`, async () => {
    const container = await containerOf(service)
    return container !== except && (await sql(container, 'select 1')) === '1' && container
  })

async function overlapped(old: string, next: string): Promise<boolean> {
  await until('the old container has ended', async () => (await inspect(old, 'Status')) === 'exited')
  return Date.parse(await inspect(next, 'StartedAt')) < Date.parse(await inspect(old, 'FinishedAt'))
}

function folder(base: string): string {
  mkdirSync(join(folders, base))
  return join(folders, base)
}

t.afterEach(() => cluster.reset('db'))

t.test('unnoticed: sidecars, jobs, steps, commands and servers with other directories share the mount', async (t) => {
  const step = JSON.stringify([{ command: ['ls', DATA], per_replica: true }])
  const inSlot = ['-e', `PGDATA=${DATA}/{{.Task.Slot}}`]
  await Promise.all([
    create('db-backup', 'shared', ...inSlot, '--init', IMAGE, 'sleep', '1000'),
    create('db-app', 'shared', ...START_FIRST, '--init', 'busybox', 'sleep', '1000'),
  ])
  await create('db', 'shared', ...inSlot, '--replicas', '2', '--label', `${SERVICE.preStart.label}=${step}`, IMAGE)
  await create('db-job', 'shared', ...inSlot, '--mode', 'replicated-job', IMAGE, 'ls', DATA)
  t.match(await swarmctl('run', 'db', 'ls', DATA), /1\s+2/)
  const app = await containerOf('db-app')
  await Promise.all([update('db'), update('db-app')])
  t.ok(await overlapped(app, (await containerOf('db-app')).split('\n')[0]!), 'start-first stays for other programs')
  t.match(await swarmctl('status'), /No problems/)
})

t.test('unnoticed: a restart of swarmd, and docker start without a leader', async (t) => {
  await create('db', 'alone', IMAGE)
  const db = await server('db')
  await n2.restartSwarmd({})
  await n1.killSwarmd()
  await engine('stop', db)
  await says(/stopped by hand/, n2)
  await engine('start', db)
  t.equal(await server('db'), db)
  await n1.startSwarmd()
  await says(/No problems/)
  t.equal(await server('db'), db)
})

t.test('an update stops the old server first, also if only the node can tell what the image runs', async (t) => {
  await engine('tag', IMAGE, 'own:1')
  for (const [service, source, image] of [
    ['db1', 'updated', IMAGE],
    ['db2', folder('updated'), 'own:1'],
  ] as const) {
    await create(service, source, ...START_FIRST, image)
    const old = await server(service)
    await update(service)
    t.notOk(await overlapped(old, await server(service, old)), image)
  }
})

t.test('docker stop and start bring a server back whose exit with 0 gets no restart, as under up', async (t) => {
  await create('db', 'stopped', '--restart-condition', 'on-failure', IMAGE)
  const first = await server('db')
  await sql(first, 'create table rows as select 1')
  await engine('stop', first)
  await until('the task has ended', async () => (await swarmctl('service', 'ps', 'db')).includes('Complete'))
  await engine('start', first)
  await until('a task runs', async () => (await swarmctl('service', 'ls')).includes('1/1'))
  t.equal(await sql(await server('db', first), 'select count(*) from rows'), '1')
})

t.test('docker restart keeps every row, and a replaced server does not start again', async (t) => {
  await swarmctl('network', 'create', '-d', 'overlay', 'db-net')
  await create('db', folder('restarted'), '--network', 'db-net', IMAGE)
  const first = await server('db')
  await sql(first, 'create table rows as select 1')
  // Its start may fail, because a node drops an overlay while none of its tasks is on it.
  await cluster.tryDocker(n2, ['restart', first])
  await until('a task runs', async () => (await swarmctl('service', 'ls')).includes('1/1'))
  // The task may survive a quick restart, or be about to end. After an update, it is certain which container serves.
  await update('db')
  const old = await server('db')
  await sql(old, 'insert into rows values (2)')
  await engine('stop', old)
  const next = await server('db', old)
  for (const to of ['engine', 'swarmd'] as const)
    t.match(await n2.docker(['start', old], { to }), { code: 1, stderr: /replaced/ }, to)
  t.equal(await containerOf('db'), next)
  t.equal(await sql(next, 'select count(*) from rows'), '2')
})

t.test('the ended container of another program is killed if it starts beside its successor', async (t) => {
  await create('db', 'files', '--init', 'busybox', 'sleep', '1000')
  const old = await containerOf('db')
  await engine('stop', old)
  const next = await until('a successor runs', () => containerOf('db'))
  await engine('start', old)
  await until('it is killed', async () => (await inspect(old, 'ExitCode')) === '137')
  t.equal(await containerOf('db'), next)
})

t.test('a returning leader waits for a rescue container, and a server that joins is critical', async (t) => {
  const link = join(folders, 'link')
  symlinkSync(folder('rescued'), link)
  await create('db', join(folders, 'rescued'), IMAGE)
  const old = await server('db')
  await n1.killSwarmd()
  await engine('stop', old)
  await run('rescue', link)
  await until('the rescue container answers', () => sql('rescue', 'create table rows as select 1; select 1'))
  await n1.startSwarmd()
  await says(/docker stop rescue/)
  t.equal(await containerOf('db'), '')
  t.match(await swarmctl('service', 'ps', '--no-trunc', 'db'), /rescue/)
  t.match(await swarmctl('why', 'db'), /waits for container rescue/)
  await engine('stop', 'rescue')
  t.equal(await sql(await server('db'), 'select count(*) from rows'), '1')
  await says(/No problems/)
  await engine('start', 'rescue')
  await says(/docker kill rescue/)
  t.equal(await inspect('rescue', 'Status'), 'running')
  await engine('rm', '-f', 'rescue')
})
