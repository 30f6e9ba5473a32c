// The page's view of a service, in Chromium on a real cluster: reasons, causes, an update, plots, long logs and the terminal.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Locator, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Browser, type PageOptions, violations } from '../../support/browser.ts'
import { startUi } from '../../support/start-ui.ts'

const WAIT_MS = 180_000

const name = 'e2epageservice'
t.setTimeout(1_800_000)
const lab = await namedLab(t, name, { managers: 1, workers: 1 })
const cluster = await Cluster.form(lab)
const manager = lab.host('n1')
const connection = ['-H', `unix://${cluster.socket(manager)}`]
const { address } = await startUi(t, connection)
const browser = await Browser.start(t)

const swarmctl = (...words: string[]): Promise<string> => cluster.swarmctl(manager, ...words)
const create = (service: string, flags: readonly string[], script: string): Promise<string> =>
  swarmctl(
    'service',
    'create',
    '-d',
    '--no-resolve-image',
    '--stop-grace-period=1s',
    '--name',
    service,
    ...flags,
    '--entrypoint=sh',
    'hello:1',
    '-c',
    script,
  )
const open = (test: Test, service: string, options?: PageOptions): Promise<Page> =>
  browser.open(test, `${address}#/service/${service}`, options)
const region = (page: Page, title: string): Locator => page.getByRole('region', { name: title, exact: true })
const button = (page: Page, label: string | RegExp): Locator => page.getByRole('button', { name: label })
const logRow = (page: Page, text: string | RegExp): Locator => page.getByRole('log').locator('p', { hasText: text })
/** The page's content policy forbids the `eval` of Playwright's `waitForFunction`. */
const until = (page: Page, script: string): Promise<unknown> =>
  cluster.waitFor(script, () => page.evaluate<boolean>(script), WAIT_MS)
const untilInSight = (page: Page, text: RegExp): Promise<unknown> =>
  until(
    page,
    `{
    const log = document.querySelector('[role=log]'), frame = log?.getBoundingClientRect()
    const row = [...log?.querySelectorAll('p') ?? []].find((each) => ${text}.test(each.textContent))?.getBoundingClientRect()
    row !== undefined && row.top >= frame.top - 1 && row.bottom <= frame.bottom + 1
  }`,
  )

const ON_WORKER = '--constraint=node.role==worker'
await create('web', ['--replicas=2', '--limit-memory=64M', '--reserve-memory=8M', '--update-delay=1h'], 'pause')

t.test('a task without a node has its reasons, node by node', async (t) => {
  await create('db', ['--constraint=node.labels.disk==ssd'], 'pause')
  const page = await open(t, 'db')
  const row = region(page, 'Why').getByRole('row', { name: /^n2 refused/ })
  t.match(await row.innerText(), /node\.labels\.disk==ssd/)
  await region(page, 'Tasks')
    .getByRole('row', { name: /^db\.1 \w+ waiting/ })
    .waitFor()
  t.equal(await button(page, 'Roll back db').count(), 0, 'there is nothing to roll back to')
  t.same(await violations(page), [])
  await swarmctl('node', 'update', '--label-add', 'disk=ssd', 'n2')
  await region(page, 'Tasks')
    .getByRole('row', { name: /^db\.1 \w+ running n2/ })
    .waitFor()
  await region(page, 'Why').waitFor({ state: 'detached' })
})

t.test('the table of tasks says what a task waits for', async (t) => {
  await create('slow', ['--health-cmd=sleep 3600', '--health-timeout=2h'], 'pause')
  t.teardown(() => swarmctl('service', 'rm', 'slow'))
  const page = await open(t, 'slow')
  await region(page, 'Tasks')
    .getByRole('row', { name: /^slow\.1 .* waiting for its health check to pass/ })
    .waitFor()
  t.same(await violations(page), [])
})

t.test('a task that was killed for memory says so, and its log can be read alone', async (t) => {
  const flags = ['--limit-memory=16M', '--restart-delay=1h']
  await create('hungry', flags, 'echo eating; sleep 2; exec tail /dev/zero')
  const page = await open(t, 'hungry', { viewport: { width: 390, height: 800 } })
  await region(page, 'Tasks').getByText('last failure: out of memory (limit 16MiB)').waitFor()
  await button(page, '1 earlier task of hungry.1').click()
  const failed = region(page, 'Tasks').getByRole('row', { name: /failed.*out of memory/ })
  const id = await failed.locator('code').innerText()
  await page.getByRole('combobox', { name: 'Task' }).selectOption({ label: `hungry.1 ${id}` })
  await region(page, 'Log').getByText('ended', { exact: true }).waitFor()
  t.equal(await logRow(page, 'eating').count(), 1)
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 390)
  t.same(await violations(page), [])
})

t.test('of 100,000 lines, the first and the last can be reached, and the search finds one', async (t) => {
  await create('long', [ON_WORKER], 'seq 100000 | sed "s/.*/line &./"; pause')
  const isWritten = async (): Promise<boolean> =>
    (await swarmctl('service', 'logs', '-n1', 'long')).includes('line 100000.')
  await cluster.waitFor('the last line', isWritten, WAIT_MS)
  const page = await open(t, 'long')
  const log = region(page, 'Log')
  await untilInSight(page, /line 100000\./)
  await page.getByRole('log').press('Home')
  await untilInSight(page, /line 99801\./)
  for (const count of ['2,000', '20,000', '100,000']) {
    await button(page, 'Load earlier lines').click()
    await log.getByText(`${count} lines`, { exact: true }).waitFor()
    await untilInSight(page, /line 99801\./)
  }
  await page.getByRole('log').press('Home')
  await untilInSight(page, /line 1\./)
  t.ok((await logRow(page, 'line').count()) < 100, 'only the lines around the visible ones are in the document')
  t.same(await violations(page), [])
  await button(page, 'Follow').click()
  await untilInSight(page, /line 100000\./)
  t.equal(await log.getByText('100,000 lines').count(), 1)
  await page.getByRole('searchbox').fill('LINE 4242.')
  await page.keyboard.press('Enter')
  await log.getByText('1 matching line').waitFor()
  t.same(await log.locator('mark').allInnerTexts(), ['line 4242.'])
  t.match(await log.locator('code').innerText(), String.raw`--grep 'LINE 4242\.' --ignore-case long`)
})

t.test('markup and escape codes stay text, and a line of a megabyte is cut', async (t) => {
  const script = String.raw`printf '<img src=x>\033[2J\n' >&2; head -c 1000000 /dev/zero | tr '\0' x; echo; echo end; pause`
  for (const [service, flags] of [
    ['odd', []],
    ['odd-tty', ['--tty']],
  ] as const) {
    await create(service, flags, script)
    const page = await open(t, service)
    await logRow(page, /end$/).waitFor()
    t.match(await logRow(page, 'img').innerText(), `${service === 'odd' ? 'stderr' : ''} <img src=x>\\u001b[2J`)
    t.match(await logRow(page, 'xxx').allInnerTexts(), { length: 1, 0: / x{3000,4096} … / })
    t.equal(await page.getByRole('log').locator('img').count(), 0)
  }
})

t.test('a flood fills only the buffer, and the lines stand still for a reader', async (t) => {
  const flood = 'seq 12000 | sed "s/.*/$(printf %02000d 0) &./"'
  await create('flood', [ON_WORKER], `seq 100; until [ -e /go ]; do sleep 1; done; ${flood}; pause`)
  const page = await open(t, 'flood')
  await untilInSight(page, / 100$/)
  await page.getByRole('log').press('Home')
  await button(page, 'Follow').waitFor()
  await swarmctl('exec', 'flood', '--', 'touch', '/go')
  await button(page, 'Follow (12000 new lines)').waitFor()
  await untilInSight(page, / 1$/)
  t.match(
    await region(page, 'Log')
      .getByText(/^the newest/)
      .innerText(),
    /^the newest [89],\d{3} lines$/,
  )
  await page.getByRole('log').press('End')
  await untilInSight(page, / 12000\.$/)
})

t.test('the plots have samples and bounds, and follow the theme and the width', async (t) => {
  const page = await open(t, 'web')
  const memory = page.getByRole('img', { name: /^Memory: used [1-9].* at most; reserved 16 MiB; limit 128 MiB$/ })
  await memory.waitFor()
  const canvas = `document.querySelectorAll('canvas')[1]`
  const untilDrawnIn = (rgb: string): Promise<unknown> =>
    until(
      page,
      `{
      const { data } = ${canvas}.getContext('2d').getImageData(0, 0, ${canvas}.width, ${canvas}.height)
      data.some((_, at) => at % 4 === 0 && data.subarray(at, at + 4).join() === '${rgb},255')
    }`,
    )
  await untilDrawnIn('74,114,236')
  await button(page, 'Switch between light and dark').click()
  await untilDrawnIn('91,131,245')
  await page.setViewportSize({ width: 500, height: 800 })
  await until(page, `${canvas}.clientWidth > 400 && ${canvas}.clientWidth < 500`)
  await Promise.all([page.waitForResponse(/stats.*since=24h/), button(page, '24 h').click()])
  const [, command = ''] = (await region(page, 'Usage').locator('code').innerText()).split(' stats ')
  t.equal(command, '--since 24h web')
  t.match(await swarmctl('stats', ...command.split(' ')), /\nweb /)
})

t.test('an update shows its steps, and who has changed what', async (t) => {
  const page = await open(t, 'web')
  await region(page, 'Changes').getByText('create').waitFor()
  await swarmctl('service', 'update', '-d', '--no-resolve-image', '--image=hello:2', 'web')
  const steps = page.getByRole('list', { name: 'Steps' }).getByRole('listitem')
  await steps.filter({ hasText: 'done' }).waitFor()
  const texts = (await steps.allInnerTexts()).map((text) => text.replace(/\s+/g, ' ').replace(/^web\.\d /, ''))
  t.same(texts.sort(), ['done hello:1 → hello:2', 'to do hello:1 → hello:2'])
  await region(page, 'Changes').getByText('Image=hello:2').waitFor()
  await button(page, 'Roll back web').waitFor()
  t.same(await violations(page), [])
})

t.test('the terminal loads on demand, takes Escape, follows the window, and can be left', async (t) => {
  const page = await open(t, 'db')
  await button(page, 'Terminal in db.1').waitFor()
  t.equal(
    await page.evaluate(`performance.getEntriesByType('resource').some(({ name }) => /terminal/.test(name))`),
    false,
  )
  await button(page, 'Terminal in db.1').click()
  const dialog = page.getByRole('dialog', { name: 'Terminal in db.1' })
  const shown = (text: RegExp): Locator => dialog.getByRole('listitem').filter({ hasText: text })
  await shown(/#/).waitFor()
  await page.keyboard.type('echo ready$((6*7)); head -n1 | od -An -tx1\n')
  await shown(/ready42/).waitFor()
  await page.keyboard.press('Escape')
  await page.keyboard.press('Enter')
  await shown(/1b\s0a/).waitFor()
  await page.keyboard.type(
    'was=$(stty size); echo size $was; while [ "$(stty size)" = "$was" ]; do sleep 1; done; echo resized$?\n',
  )
  await shown(/^size\s\d+\s\d{3}/).waitFor()
  t.same(await violations(page), [])
  await page.setViewportSize({ width: 700, height: 800 })
  await shown(/^resized0/).waitFor()
  await page.keyboard.press('Shift+Tab')
  await page.keyboard.press('Escape')
  await dialog.waitFor({ state: 'detached' })
  await page.keyboard.press('Enter')
  await shown(/#/).waitFor()
  await page.keyboard.type('exit 3\n')
  await dialog.getByText('The shell has ended with exit code 3.').waitFor()
})

t.test('a dialog stays open if it opens in the frame in which the last one has closed', async (t) => {
  await create('idle', ['--replicas=0'], 'pause')
  const page = await open(t, 'idle')
  for (const close of ['requestClose()', "querySelector('.dismiss').click()"]) {
    await button(page, 'Scale idle').click()
    await page.getByRole('dialog').waitFor()
    await page.evaluate(`(async () => {
      const dialog = document.querySelector('dialog')
      const closed = new Promise((resolve) => dialog.addEventListener('close', resolve))
      await dialog.${close}
      document.activeElement.click()
      await closed
    })()`)
    t.equal(await page.getByRole('dialog').count(), 1, close)
    await page.keyboard.press('Escape')
  }
})

t.test('a dialog shows what a rollback changes, and waits after the changes of others', async (t) => {
  await create('shared', ['--replicas=0'], 'pause')
  await swarmctl('service', 'update', '-d', '--no-resolve-image', '--image=hello:2', 'shared')
  const page = await open(t, 'shared', { expectedErrors: /status of 404/ })
  const dialog = page.getByRole('dialog')
  const confirm = (name: string, disabled: boolean): Locator =>
    dialog.getByRole('button', { name, exact: true, disabled })
  await button(page, 'Roll back shared').click()
  await confirm('Roll back', false).waitFor()
  t.match(await dialog.innerText(), /Image\s+− hello:2\s+\+ hello:1/)
  await swarmctl('service', 'update', '-d', '--no-resolve-image', '--update-delay=6s', 'shared')
  await dialog.getByText('The service has changed').waitFor()
  t.match(await dialog.innerText(), /UpdateConfig\.Delay\s+− 6s/)
  await confirm('Roll back', true).press('Enter')
  t.equal(await dialog.getByRole('status').count(), 0, 'nothing runs')
  t.same(await violations(page), [])
  await button(page, 'I have seen the change').click()
  await confirm('Roll back', false).click()
  await dialog.getByText('Done', { exact: true }).waitFor()
  await page.keyboard.press('Escape')
  await button(page, 'Scale shared').click()
  await swarmctl('service', 'rm', 'shared')
  await dialog.getByText('This service was removed.').waitFor()
  await create('shared', ['--replicas=0'], 'pause')
  await dialog.getByText('another one has its name').waitFor()
  t.equal(await confirm('Scale', true).count(), 1)
})

t.test('the dialog of a stack’s rollback shows the difference from now, and waits after a new release', async (t) => {
  const deploy = async (image: string): Promise<void> => {
    const file = join(lab.dir, 'mini.json')
    writeFileSync(file, JSON.stringify({ services: { app: { image, deploy: { replicas: 0 } } } }))
    await swarmctl('stack', 'deploy', '--detach=false', '--resolve-image=never', '-c', file, 'mini')
  }
  await deploy('hello:1')
  await deploy('hello:2')
  const page = await browser.open(t, `${address}#/stack/mini`)
  const dialog = page.getByRole('dialog')
  const confirm = dialog.getByRole('button', { name: 'Roll back', exact: true })
  await page.locator('summary', { hasText: 'superseded' }).click()
  await button(page, 'Roll back mini to release 1').click()
  await dialog.getByText('− hello:2').waitFor()
  t.ok(await confirm.isEnabled())
  await deploy('hello:3')
  await dialog.getByText('− hello:3').waitFor()
  t.notOk(await confirm.isEnabled())
  await button(page, 'I have seen the change').click()
  await confirm.click()
  await dialog.getByText('Done', { exact: true }).waitFor()
})

t.test('a dialog keeps a typed file, and the terminal takes text without a key', async (t) => {
  await create('typed', [], 'pause')
  const page = await browser.open(t, address)
  await button(page, 'Deploy a file').click()
  await page.getByLabel('Compose file').fill('services: {}')
  await page.keyboard.press('Escape')
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await button(page, 'Deploy a file').click()
  t.equal(await page.getByLabel('Compose file').inputValue(), 'services: {}')
  const view = await open(t, 'typed')
  await button(view, 'Terminal in typed.1').click()
  const shown = (text: RegExp): Locator => view.getByRole('dialog').getByRole('listitem').filter({ hasText: text })
  await shown(/#/).waitFor()
  await view.keyboard.type('echo reading$?; head -n1 | od -An -tx1\n')
  await shown(/reading0/).waitFor()
  await view.keyboard.type('aü A\n')
  t.match(await shown(/\s0a/).innerText(), /^\s*61\sc3\sbc\s20\s41\s0a/)
})

t.test('the log follows a task that starts later, and has the lines of forgotten tasks', async (t) => {
  const service = 'later'.padEnd(60, 'r')
  await create(service, [ON_WORKER, '--env=RUN=a'], 'seq 300; sleep 3; echo late $RUN; pause')
  const page = await open(t, service, { viewport: { width: 375, height: 800 } })
  await logRow(page, /late a$/).waitFor()
  await swarmctl('service', 'update', '-d', '--no-resolve-image', '--env-add=RUN=b', service)
  await logRow(page, /late b$/).waitFor()
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 375)
  await swarmctl('service', 'scale', '-d', `${service}=0`)
  await cluster.waitFor('no task', async () => (await swarmctl('service', 'ps', '-q', service)).trim() === '', WAIT_MS)
  await page.reload()
  t.match(await logRow(page, /late b$/).innerText(), ` ${service}.1 `)
  await button(page, 'Load earlier lines').click()
  await region(page, 'Log').getByText('602 lines').waitFor()
})

t.test('the page notices a frozen swarmctl ui, and a terminal outlives its service', async (t) => {
  await create('frozen', [], 'pause')
  const ui = await startUi(t, connection)
  const page = await browser.open(t, `${ui.address}#/service/frozen`, { expectedErrors: /status of 404|WebSocket/ })
  await region(page, 'Log').getByText('live', { exact: true }).waitFor()
  const banner = page.getByText('This picture is not live. swarmctl ui is silent.')
  process.kill(ui.pid, 'SIGSTOP')
  try {
    await banner.waitFor()
    t.equal(await region(page, 'Log').getByRole('status').innerText(), 'reconnecting')
    t.ok(await button(page, 'Restart frozen').isDisabled())
  } finally {
    process.kill(ui.pid, 'SIGCONT')
  }
  await button(page, 'Terminal in frozen.1').click()
  await page.getByRole('dialog').getByRole('listitem').filter({ hasText: '#' }).waitFor()
  await swarmctl('service', 'rm', 'frozen')
  await page.getByText('It may have been removed.').waitFor()
  await page.getByRole('dialog').getByRole('status').locator('strong').waitFor()
})

t.test('a viewer gets neither log nor terminal nor audit log', async (t) => {
  await swarmctl('user', 'create', '--role=viewer', 'vera')
  const viewer = await startUi(t, [...connection, '--as', 'vera'])
  const page = await browser.open(t, `${viewer.address}#/service/db`)
  await region(page, 'History').getByRole('table').waitFor()
  await region(page, 'Tasks').getByRole('table').waitFor()
  t.same(await page.getByRole('main').getByRole('heading', { level: 2 }).allInnerTexts(), [
    'Tasks',
    'Usage',
    'Log',
    'Spec',
    'History',
  ])
  t.match(await region(page, 'Log').innerText(), 'You may not read logs')
  t.equal(await button(page, /^(Terminal|Scale|Restart)/).count(), 0)
})

t.test('the log continues after its manager was away, without a gap or a double', async (t) => {
  await create('count', [ON_WORKER], 'seq 5; until [ -e /go ]; do sleep 1; done; seq 6 10; pause')
  const page = await open(t, 'count', { expectedErrors: /status of 50\d/ })
  await logRow(page, / 5$/).waitFor()
  await manager.killSwarmd()
  await region(page, 'Log').getByText('reconnecting').waitFor()
  await page.getByRole('button', { name: 'Restart count', disabled: true }).waitFor()
  const worker = lab.host('n2')
  const { stdout: container } = await worker.docker(['ps', '-q', '--filter', 'name=count'])
  await worker.docker(['exec', container.trim(), 'touch', '/go'])
  await manager.restartSwarmd()
  await logRow(page, / 10$/).waitFor()
  const numbers = (await logRow(page, 'count.1').allInnerTexts()).map((text) => text.split(' ').at(-1))
  t.equal(numbers.join(), '1,2,3,4,5,6,7,8,9,10')
  await region(page, 'Log').getByText('live', { exact: true }).waitFor()
})
