// The overview and a stack on a real cluster, in the middle of a bad release. PICTURES=DIR saves what the browser shows; the README's
// picture is that folder's page.png.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import t from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { swarmctlProgram } from '../../../lab/lab-host.ts'
import { Browser, violations } from '../../support/browser.ts'
import { startUi } from '../../support/start-ui.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
const n1 = cluster.manager()
await cluster.lab.loadImages('https')
await cluster.swarmctl(n1, 'swarm', 'update', '--label-add', `io.swarmctl.http.image=${PROXY_IMAGE}`)

// With a context, the picture shows a name in place of the lab's path.
const environment = { PATH: process.env.PATH, DOCKER_CONFIG: t.testdir(), DOCKER_CONTEXT: 'production' }
execFileSync('docker', ['context', 'create', 'production', '--docker', `host=unix://${n1.paths.swarmdSocket}`], {
  env: { ...environment, DOCKER_CONTEXT: 'default' },
  stdio: 'ignore',
})

function deploy(message: string, variables: NodeJS.ProcessEnv, ...flags: readonly string[]): void {
  const command = 'stack deploy -q --resolve-image never -c test/soak/monitoring/page-picture.yml shop -m'.split(' ')
  execFileSync(process.execPath, [swarmctlProgram, ...command, message, ...flags], {
    env: { ...environment, ...variables },
  })
}

async function save(page: Page, name: string, fullPage: boolean): Promise<void> {
  const folder = process.env.PICTURES
  if (folder) await page.screenshot({ path: join(folder, `${name}.png`), fullPage })
}

deploy('Open the shop', {})
deploy('Keep carts longer', { CART_MINUTES: '60' })
await cluster.swarmctl(n1, 'job', 'run', 'shop_backup')
deploy('Larger thumbnails', { CART_MINUTES: '60', VERSION: '2', THUMBNAILS: 'echo resizing; tail /dev/zero' }, '-d')
const { address } = await startUi(t, [], { environment })
const browser = await Browser.start(t)

t.test('the overview names the problem and its cause, and shows the update', async (t) => {
  const page = await browser.open(t, address, { viewport: { width: 1360, height: 820 }, deviceScaleFactor: 1.5 })
  const problems = page.getByRole('region', { name: 'Problems' })
  await problems.getByText('out of memory').waitFor()
  t.match(await problems.innerText(), /shop_thumbnails keeps failing.*limit 32MiB/s)
  await page.getByText('3 outdated', { exact: true }).waitFor()
  await page
    .getByRole('row', { name: /shop_web/ })
    .getByText('of 512 MiB')
    .waitFor()
  await page.getByRole('link', { name: 'shop_thumbnails.1 restarting' }).waitFor()
  await save(page, 'page', false)
  await page.getByRole('button', { name: 'Memory' }).click()
  t.match(
    await page.getByRole('rowheader').first().innerText(),
    /^(shop_web|swarmctl_proxy)$/,
    'the largest comes first',
  )
  t.same(await violations(page), [])
})

t.test('a stack shows its graph, releases, jobs, routes and copies', async (t) => {
  const page = await browser.open(t, `${address}#/stack/shop`)
  const card = (name: string) => page.getByRole('region', { name, exact: true })
  await card('Volumes')
    .getByText(/on n\d, taken/)
    .waitFor()
  await card('Connections')
    .getByRole('link', { name: /^web.*route https:\/\/shop.example.com, network front/ })
    .waitFor()
  await card('Connections')
    .getByRole('link', { name: /^db.*network back, volume data/ })
    .waitFor()
  t.match(await card('Jobs').innerText(), /backup\s+succeeded.*0 3 \* \* \*/s)
  t.match(await card('Routes').innerText(), /shop.example.com\s+web\s+8080\s+4 tasks\s+\S+\s+expires in/)
  await card('Releases').getByText('Keep carts longer').click()
  await card('Releases').getByText('+ CART_MINUTES=60').or(card('Releases').getByText('+ 60')).waitFor()
  t.match(await card('Releases').innerText(), /Larger thumbnails.*− hello:1\s+\+ hello:2/s)
  await save(page, 'stack', true)
  t.same(await violations(page), [])
})

t.test('no view is wider than a phone', async (t) => {
  const page = await browser.open(t, address, { viewport: { width: 360, height: 740 } })
  for (const place of ['', 'stack/shop', 'service/shop_thumbnails', 'service/shop_web']) {
    await page.goto(`${address}#/${place}`)
    await page.getByRole('heading', { level: 1, name: place.split('/')[1] ?? 'Overview', exact: true }).waitFor()
    await page.getByText('Loading…').first().waitFor({ state: 'detached' })
    await save(page, `phone-${place.replace('/', '-')}`, true)
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, `#/${place}`)
    t.same(await violations(page), [])
  }
})
