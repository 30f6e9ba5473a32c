// The page in Chromium on a real cluster: stopped and completed services, closed dialogs, a file that changes, and a node that returns.
// SWARMD=FILE runs it with another daemon, such as that of the last release.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Locator, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Browser, violations } from '../../support/browser.ts'
import { startUi } from '../../support/start-ui.ts'

const WAIT_MS = 180_000
const FILE = `x-base: &base { image: busybox, pull_policy: never, stop_grace_period: 100ms, command: [pause] }
services:
  db: *base
  api: { <<: *base, depends_on: [db], deploy: { replicas: 2 } }
  idle: { <<: *base, deploy: { replicas: 0 } }
  migrate: { <<: *base, restart: "no", command: [echo, migrated] }
  backup:
    <<: *base
    command: [sh, -c, "echo no space left; exit 3"]
    restart: "no"
    deploy: { mode: replicated-job, labels: { io.swarmctl.schedule: "0 0 1 1 *" } }
`

const name = 'e2epagestates'
t.setTimeout(1_800_000)
const program = process.env.SWARMD
const lab = await namedLab(t, name, { managers: 1, workers: 1, ...(program && { swarmd: { program } }) })
const cluster = await Cluster.form(lab)
const [manager, worker] = [lab.host('n1'), lab.host('n2')]
const connection = ['-H', `unix://${cluster.socket(manager)}`]
const { address } = await startUi(t, connection)
const browser = await Browser.start(t)

const swarmctl = async (...words: string[]): Promise<string> => (await cluster.swarmctl(manager, ...words)).trim()
const inspect = (service: string, field: string): Promise<string> =>
  swarmctl('service', 'inspect', '--format', `{{${field}}}`, service)
const open = (test: Test, view: string): Promise<Page> => browser.open(test, `${address}#/${view}`)
const region = (page: Page, label: string): Locator => page.getByRole('region', { name: label, exact: true })
const button = (within: Page | Locator, label: string): Locator =>
  within.getByRole('button', { name: label, exact: true })
const state = (page: Page, service: string, word: string): Locator =>
  region(page, 'Table of services')
    .getByRole('row')
    .filter({ has: page.getByRole('link', { name: service, exact: true }) })
    .getByRole('cell', { name: word, exact: true })

/** Confirms the open dialog and closes it, before the browser does anything else. */
async function confirmAndClose(page: Page): Promise<void> {
  await page.locator('dialog [type=submit][aria-disabled=false]').waitFor()
  await page.evaluate(`document.querySelector('dialog [type=submit]').click()
    document.querySelector('dialog .dismiss').click()`)
}

writeFileSync(join(lab.dir, 'ops.yml'), FILE)
await swarmctl('up', '-d', '--resolve-image', 'never', '-p', 'ops', '-f', join(lab.dir, 'ops.yml'))
const isLive = async () => /\blive\b/.test(await swarmctl('stack', 'history', 'ops'))
await cluster.waitFor('the release is live', isLive, WAIT_MS)

t.test('stopped, scaled to 0 and completed are three states, and an operator starts what is stopped', async (t) => {
  await swarmctl('compose', '-p', 'ops', 'stop', 'api', 'db', 'backup')
  await swarmctl('user', 'create', '--role=operator', '--stack=ops', 'olga')
  await swarmctl('user', 'create', '--role=viewer', 'vera')
  const as = async (user: string, view: string): Promise<Page> =>
    await browser.open(t, `${(await startUi(t, [...connection, '--as', user])).address}#/${view}`)
  const page = await as('olga', 'stack/ops')
  const states = { api: 'stopped', backup: 'stopped', idle: 'scaled to 0', migrate: 'completed' }
  for (const [service, word] of Object.entries(states)) await state(page, service, word).waitFor()
  await page.getByText('3 stopped').waitFor()
  t.same(await violations(page), [])
  const viewers = await as('vera', 'service/ops_api')
  await viewers.getByText('no replica runs').waitFor()
  t.equal(await button(viewers, 'Start ops_api').count(), 0)

  await button(page, 'Start ops_backup').click()
  await confirmAndClose(page)
  await button(page, 'Run ops_backup').waitFor()
  await region(page, 'Table of services').getByRole('link', { name: 'api' }).click()
  await button(page, 'Start ops_api').click()
  t.equal(await button(page, 'Scale ops_api').count(), 0)
  await button(page.getByRole('dialog'), 'Start').click()
  await page.getByRole('dialog').getByText('Done', { exact: true }).waitFor()
  await page.getByText('2 of 2 replicas').waitFor()
  t.match(await swarmctl('service', 'ls', '--filter=name=ops_db'), ' 1/1', 'with its dependency')
  t.match(await swarmctl('audit'), /olga.*ops_api/)
})

t.test('an action goes on if its dialog or its tab is closed at once', async (t) => {
  const endings: Readonly<Record<string, (page: Page) => Promise<unknown>>> = {
    dialog: confirmAndClose,
    reload: (page) => page.evaluate(`document.querySelector('dialog [type=submit]').click(); location.reload()`),
    tab: async (page) => {
      await button(page.getByRole('dialog'), 'Scale').click()
      await page.close()
    },
  }
  for (const [at, [ending, end]] of Object.entries(endings).entries()) {
    const page = await open(t, 'service/ops_idle')
    const replicas = String(at + 1)
    await button(page, 'Scale ops_idle').click()
    await page.getByRole('spinbutton', { name: 'Replicas' }).fill(replicas)
    await end(page)
    const isScaled = async () => (await inspect('ops_idle', '.Spec.Mode.Replicated.Replicas')) === replicas
    await t.resolves(cluster.waitFor('the new scale', isScaled, WAIT_MS), ending)
  }
})

t.test('a failure after the dialog was closed is shown until it is dismissed, also after a reload', async (t) => {
  const page = await open(t, 'service/ops_backup')
  await button(page, 'Run ops_backup').click()
  await confirmAndClose(page)
  const notice = region(page, 'Failed actions')
  await notice.getByText('Run ops_backup: failed').waitFor()
  await page.reload()
  t.match(await notice.innerText(), 'no space left')
  t.same(await violations(page), [])
  const other = await open(t, '')
  await button(region(other, 'Failed actions'), 'Dismiss').click()
  await notice.waitFor({ state: 'detached' })

  await button(page, 'Run ops_backup').click()
  await button(page.getByRole('dialog'), 'Run').click()
  await page.getByRole('dialog').getByText('Failed with exit code 3').waitFor()
  t.same(await (await fetch(`${address}failures`)).json(), [], 'not one that its dialog has shown')
})

t.test('a file that is chosen again is read again, and is deployed although the dialog closes', async (t) => {
  const page = await open(t, '')
  const path = join(lab.dir, 'blog.yml')
  await button(page, 'Deploy a file').click()
  await page.getByRole('textbox', { name: 'Stack' }).fill('blog')
  for (const word of ['one', 'two']) {
    const text = `services: { web: { image: busybox, environment: { WORD: ${word} } } }`
    writeFileSync(path, text)
    await page.getByLabel('Open a file').setInputFiles(path)
    const isRead = async () => (await page.getByRole('textbox', { name: 'Compose file' }).inputValue()) === text
    await cluster.waitFor(`the file with ${word}`, isRead, WAIT_MS)
  }
  await page.getByRole('checkbox', { name: 'Do not ask registries for digests' }).check()
  await button(page, 'Show the plan').click()
  await button(page, 'Deploy this plan').waitFor()
  await confirmAndClose(page)
  await state(page, 'blog_web', 'running').waitFor()
  t.equal(await inspect('blog_web', '.Spec.TaskTemplate.ContainerSpec.Env'), '[WORD=two]')
})

t.test('the warning about a missing node ends when it is back, and its lines arrive', async (t) => {
  const flags = ['--no-resolve-image', '--stop-grace-period=1s', '--name=talk', '--mode=global']
  await swarmctl(
    'service',
    'create',
    '-q',
    ...flags,
    '--env=NODE={{.Node.Hostname}}',
    'busybox',
    'sh',
    '-c',
    'echo from $NODE; pause',
  )
  const isDown = async () => (await swarmctl('node', 'inspect', '--format={{.Status.State}}', 'n2')) === 'down'
  for (const outage of ['brief', 'down']) {
    await worker.killSwarmd()
    if (outage === 'down') await cluster.waitFor('n2 is down', isDown, WAIT_MS)
    const page = await open(t, 'service/talk')
    const lines = page.getByRole('log').locator('p', { hasText: 'from n' })
    const warnings = region(page, 'Log').getByRole('alert')
    await warnings.filter({ hasText: 'may be missing from n2' }).waitFor()
    await lines.filter({ hasText: 'from n1' }).waitFor()
    await worker.restartSwarmd()
    await warnings.first().waitFor({ state: 'detached' })
    await lines.filter({ hasText: 'from n2' }).first().waitFor()
    t.equal(await lines.filter({ hasText: 'from n1' }).count(), 1, outage)
  }
})
