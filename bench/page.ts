// Measures the page's first picture of 1,000 tasks on 50 simulated nodes, in headless Chromium.
//   node build/bench/page.js

import t from 'tap'
import { Lab } from '../lab/lab.ts'
import { Cluster } from '../test/e2e/support/cluster.ts'
import { Browser } from '../test/support/browser.ts'
import { startUi } from '../test/support/start-ui.ts'
import { Crowd } from './managers/crowd.ts'
import { serviceSpec } from './support/services.ts'

const NAME = 'e2epagebench'
const WAIT_MS = 300_000

t.setTimeout(30 * 60_000)
t.teardown(() => Lab.down({ name: NAME }))
const lab = await Lab.up({ name: NAME, managers: 3, workers: 0, log: (line) => t.comment(line) })
const n1 = lab.host('n1')
const cluster = await Cluster.form(lab)
const swarmctl = async (...words: string[]): Promise<string> => (await cluster.swarmctl(n1, ...words)).trim()
const browser = await Browser.start(t)
const { address } = await startUi(t, ['-H', `unix://${cluster.socket(n1)}`])

t.test('1,000 tasks on 50 nodes are in the first snapshot', async (t) => {
  // The simulated workers have a low priority. On a busy machine they would be down in turns, and their tasks would gather on a few.
  await swarmctl('swarm', 'update', '--dispatcher-heartbeat', '10m')
  const token = await swarmctl('swarm', 'join-token', '-q', 'worker')
  const crowd = new Crowd(lab, { manager: `${n1.address}:2377`, token, first: 1, workers: 50 })
  t.teardown(() => crowd.close())
  await cluster.waitFor('all workers have joined', async () => (await crowd.report()).sessions.length === 50, WAIT_MS)
  for (let at = 0; at < 50; at++) {
    const spec = serviceSpec(`s${at}`, { replicas: 20 })
    const TaskTemplate = { ...spec.TaskTemplate, Placement: { Constraints: ['node.role==worker'] } }
    await cluster.api(n1, 'POST', '/services/create', { ...spec, TaskTemplate })
  }
  const page = await browser.open(t, address)
  await page.getByText(/1,?000 of 1,?000 tasks running/).waitFor()
  await page.locator('ul[aria-label^=Tasks] a').nth(999).waitFor()
  // The page measures itself, from the start of its navigation to the frame after the one with all tiles.
  await page.addInitScript(`window.pictured = new Promise((resolve) => {
    const look = () => document.querySelectorAll('ul[aria-label^=Tasks] a').length === 1000
      ? requestAnimationFrame(() => resolve(performance.now())) : requestAnimationFrame(look)
    look()
  })`)
  const timesMs: number[] = []
  for (let round = 0; round < 5; round++) {
    await page.reload()
    timesMs.push(Math.round(await page.evaluate<number>('window.pictured')))
  }
  t.comment(`first picture after ${timesMs.join(', ')} ms`)
  t.equal(
    await page
      .getByRole('list', { name: /^Tasks: / })
      .getByRole('link', { name: 'running' })
      .count(),
    1_000,
  )
})
