// A deployment whose database passes its health check before it listens, on virtual time.

import t, { type Test } from 'tap'
import { parseTime } from '../../src/lib/time/clock.ts'
import { variants } from '../support/soak.ts'
import { virtualProject } from './virtual-project.ts'

const CHECK = 'healthcheck: {test: "true"}'
const NEEDS = 'depends_on: {db: {condition: service_healthy}}'
const SEARCH = `image: "start-28000:listens-80", ${CHECK}`

/** Deploys a `web` whose tasks crash `lifeMs` after their start, until `db` listens or for ever. */
async function deploy(t: Test, lifeMs: number, listensMs: number, { isBroken = false, needs = NEEDS } = {}) {
  const { served, cluster, file, write, running } = await virtualProject(t)
  write({ db: `image: "listens-5432:late-${listensMs}", ${CHECK}`, web: `image: ok, ${needs}`, search: SEARCH })
  let isElected = false
  const meanwhile = async (): Promise<void> => {
    const [web] = running('web')
    const isDue = web && cluster.clock.wallMs() - parseTime(web.status.timestamp) >= lifeMs
    if (!isDue || (!isBroken && running('db')[0]?.status.listeningPorts?.length)) return
    await cluster.kill(web)
    if (web.failures === 3 && !isElected) cluster.elect()
    isElected ||= web.failures === 3
  }
  const startMs = cluster.clock.nowMs()
  const ran = await served.swarmctl(['up', '-q', '-f', file, '--resolve-image=never'], { meanwhile })
  return { ...ran, seconds: (cluster.clock.nowMs() - startMs) / 1_000 }
}

for (const [when, lifeMs] of variants([
  ['at once', 0],
  ['after it has converged', 10_000],
] as const))
  t.test(`a first deployment waits for its database while web crashes ${when}, and says why`, async (t) => {
    const { exitCode, stderr } = await deploy(t, lifeMs, lifeMs ? 150_000 : 45_000)
    t.equal(exitCode, 0, stderr)
    t.match(stderr, 'a task has crashed, waiting up to 10 minutes for shop_db to listen.')
    t.notMatch(stderr, 'Correct the cause')
  })

t.test('it fails soon if web still crashes once the database listens', async (t) => {
  const { exitCode, stderr, seconds } = await deploy(t, 0, 20_000, { isBroken: true })
  t.match({ exitCode, stderr }, { exitCode: 1, stderr: /shop_web: a task failed \d+ times in a row/ })
  t.ok(seconds > 20 && seconds < 60, `after ${seconds} s`)
})

for (const [fact, listensMs, needs, exitCode, mostSeconds] of variants([
  ['without depends_on, it waits for two minutes', 75_000, '', 0, 160],
  ['it fails if the database never listens', 9_000_000, NEEDS, 1, 660],
] as const))
  t.test(fact, async (t) => {
    const ran = await deploy(t, 10_000, listensMs, { needs })
    t.equal(ran.exitCode, exitCode, ran.stderr)
    t.equal(ran.stderr.includes('times in a row'), exitCode === 1)
    t.ok(ran.seconds < mostSeconds, `after ${ran.seconds} s`)
  })
