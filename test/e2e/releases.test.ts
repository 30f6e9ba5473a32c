// Releases and schedules on real hosts: a migration runs once although its release is rolled back, and a job runs when it is due.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { freshCluster } from './support/fresh-cluster.ts'
import { ReleaseLab, serving } from './support/release-lab.ts'

const PORT = 8080

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const lab = new ReleaseLab(cluster)
const swarmctl = (...args: string[]): Promise<string> => cluster.swarmctl(lab.manager, ...args)

function linesOf(name: string): readonly string[] {
  const path = join(lab.folder, name)
  return existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : []
}

function deploy(version: string, web: string) {
  const stack = `services:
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
  return lab.deploy('shop', { files: { 'stack.yml': stack }, flags: ['--rollback-on-failure'] })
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
