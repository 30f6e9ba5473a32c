// Releases and schedules on real hosts: plans, rollbacks that run no migration again, and a job that runs when it is due.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { freshCluster } from './support/fresh-cluster.ts'
import { ReleaseLab, serving } from './support/release-lab.ts'

const PORT = 8080

const cluster = await freshCluster(t, { outside: ['n2', 'n3'] })
const lab = new ReleaseLab(cluster)
const swarmctl = (...args: string[]): Promise<string> => cluster.swarmctl(lab.manager, ...args)

function linesOf(name: string): readonly string[] {
  const path = join(lab.folder, name)
  return existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : []
}

function stackFile(version: string, web: string): string {
  return `services:
  migrate:
    image: busybox
    command: [sh, -c, 'echo ${version} >>/shared/migrations']
    volumes: ['${lab.folder}:/shared']
    deploy: {mode: replicated-job}
  web:
    ${web}
    ports: ['${PORT}:80']
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 1s}}`
}

function deploy(version: string, web: string) {
  return lab.deploy('shop', { files: { 'stack.yml': stackFile(version, web) }, flags: ['--rollback-on-failure'] })
}

t.test('a release that fails after its migration is rolled back, and no migration runs again', async (t) => {
  t.match(await deploy('v1', serving('echo v1')), { code: 0 })
  t.equal(await lab.page(PORT), 'v1')
  const failed = await deploy('v2', 'image: busybox\n    command: [no-such-program]')
  t.match(failed, { code: 1, stderr: /Stack shop has returned to release 1\./ })
  t.match(failed.stderr, 'A migration is not undone')
  t.equal(await lab.page(PORT), 'v1')
  t.same(linesOf('migrations'), ['v1', 'v2'])
})

t.test('a plan changes nothing, and a rollback by hand brings the earlier page back', async (t) => {
  const file = join(lab.folder, 'planned.yml')
  writeFileSync(file, stackFile('v3', serving('echo v3')))
  t.match(
    (await lab.swarmctl(['stack', 'plan', '--resolve-image=never', '-c', file, 'shop'])).stdout,
    /shop_web.*echo v3/s,
  )
  t.equal(await lab.page(PORT), 'v1')
  t.match(await deploy('v3', serving('echo v3')), { code: 0 })
  t.equal(await lab.page(PORT), 'v3')
  await swarmctl('stack', 'rollback', 'shop')
  t.equal(await lab.page(PORT), 'v1')
  t.same(linesOf('migrations'), ['v1', 'v2', 'v3'])
})

t.test('a scheduled job starts one container for each run', async (t) => {
  const job = ['--name', 'tick', '--mode', 'replicated-job', '--label', 'io.swarmctl.schedule=*/10 * * * * *']
  const program = [
    '--mount',
    `type=bind,src=${lab.folder},dst=/shared`,
    'busybox',
    'sh',
    '-c',
    'hostname >>/shared/ticks',
  ]
  await swarmctl('service', 'create', '--no-resolve-image', ...job, ...program)
  await lab.until('a run', async () => linesOf('ticks').length > 0)
  await swarmctl('job', 'pause', 'tick')
  const history = await lab.until('the runs have ended', async () => {
    const table = await swarmctl('job', 'history', 'tick')
    return !table.includes('running') && table
  })
  t.equal(history.match(/succeeded/g)?.length, linesOf('ticks').length)
})
