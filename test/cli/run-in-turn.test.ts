// `compose run` beside a release that is under way: it waits as a further release would.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { isRunService } from '../../src/api/projects/run-service.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const WAITING = 'Release 2 of stack shop is still running: waiting for it to finish'

/** Starts a second release without waiting for it. Its `db` takes 20 s to stop. */
async function releasing(test: Test, web: string, nextImage = 'ok:stop-20000') {
  const served = await ServedCluster.start(test)
  const { store } = served.cluster
  const file = join(served.folder, 'compose.yaml')
  const up = (version: number, ...flags: readonly string[]) => {
    const common = `pull_policy: never, environment: {V: "${version}"}`
    const image = version === 1 ? 'ok:stop-20000' : nextImage
    const services = `db: {image: "${image}", stop_grace_period: 30s, ${common}}, web: {image: ok, ${common}, ${web}}`
    writeFileSync(file, `services: {${services}, report: {image: ok, ${common}, profiles: [tools]}}`)
    return served.swarmctl(['up', '-q', '--resolve-image=never', '-f', file, '-p', 'shop', ...flags])
  }
  await up(1)
  await up(2, '-d')
  /** the state of the release when the run's service was created */
  const states: string[] = []
  store.subscribe((events) => {
    for (const { old, new: next } of events)
      if (!old && next?.kind === 'service' && isRunService(next.spec)) states.push(store.releasesOf('shop')[1]!.state)
  })
  const run = (service: string, meanwhile = (): void => {}) =>
    served.swarmctl(['compose', '-f', file, '-p', 'shop', 'run', '-T', service, 'true'], {
      meanwhile: async () => meanwhile(),
    })
  return { run, states, store }
}

for (const service of ['report', 'web']) {
  t.test(`a run of ${service} starts after the release, and makes none`, async (t) => {
    const { run, states, store } = await releasing(t, 'depends_on: [db]')
    const { stdout, stderr } = await run(service)
    t.match(stderr, `${WAITING} (shop_web: waiting for service shop_db)\n`)
    t.same([stdout, stderr.includes('Warning')], ['', false])
    t.strictSame(states, ['live'])
    t.equal(store.releasesOf('shop').length, 2)
  })
}

t.test('a run warns once if the release has failed, and starts', async (t) => {
  const { run, states } = await releasing(t, 'depends_on: [db]', 'ok:crash-500')
  t.same((await run('report')).stderr.match(/^Warning: .*/gm), [
    'Warning: release 2 of stack shop has failed. The command runs anyway, as the Compose file defines it',
  ])
  t.strictSame(states, ['failed'])
})

t.test('a run does not wait for a detached release that has written all its services', async (t) => {
  const { run, states } = await releasing(t, '')
  t.notMatch((await run('report')).stderr, WAITING)
  t.strictSame(states, ['running'])
})

t.test('Ctrl-C ends the wait, and runs nothing', async (t) => {
  const { run, states } = await releasing(t, 'depends_on: [db]')
  const others = process.listeners('SIGINT')
  const interrupt = () => process.listeners('SIGINT').find((one) => !others.includes(one))?.('SIGINT')
  t.match(await run('report', interrupt), { exitCode: 130, stderr: 'the command was not started' })
  t.strictSame(states, [])
})
