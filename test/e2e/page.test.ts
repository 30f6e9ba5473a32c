// The page of `swarmctl ui` in headless Chromium, on real containers. soak/monitoring/page has faults, all actions, ssh and TLS.

import t from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { Browser, violations } from '../support/browser.ts'
import { openStream } from '../support/page-stream.ts'
import { IS_SOAK, quickTest, soakTest } from '../support/soak.ts'
import { startUi } from '../support/start-ui.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { running } from './support/workload.ts'

const WAIT_MS = 120_000
const HTML = '<img src=x onerror=alert(1)>'

const cluster = await freshCluster(t, { workers: ['n2'], outside: ['n3'] })
const manager = cluster.manager()
const host = ['-H', `unix://${cluster.socket(manager)}`]

async function create(name: string, stack: string, script: string): Promise<void> {
  await cluster.api(manager, 'POST', '/services/create', {
    Name: name,
    Labels: { [STACK_LABEL]: stack, note: HTML },
    TaskTemplate: {
      ContainerSpec: { Image: 'busybox:latest', Command: ['sh', '-c', script], StopGracePeriod: 1e8 },
      Placement: { Constraints: ['node.hostname==n2'] },
      Resources: { Reservations: { MemoryBytes: 48 * 2 ** 20 } },
    },
    UpdateConfig: { Monitor: 1e8 },
  })
}

await create('page_web', 'page', `echo '${HTML}'; exec pause`)
if (!IS_SOAK) await create('page_crash', HTML, `echo 'no database'; exit 3`)
const browser = await Browser.start(t)
const { address } = await startUi(t, host)
const page = await browser.open(t, address)
const tile = (name: string) => page.getByRole('list', { name: 'Tasks: n2' }).getByRole('link', { name })

quickTest('an update is seen as it happens', async (t) => {
  await tile('page_web.1 running').waitFor()
  // The new task waits for its health check, and so the update stands still for the test.
  const held = ['--update-order', 'start-first', '--health-cmd', 'test -e /ready', '--health-interval', '1s']
  await cluster.swarmctl(manager, 'service', 'update', '-d', ...held, '--health-start-period', '1h', 'page_web')
  await tile('page_web.1 outdated').waitFor()
  await tile('page_web.1 starting').waitFor()
  await cluster.swarmctl(manager, 'service', 'update', '-d', '--no-healthcheck', 'page_web')
  await tile('page_web.1 running').waitFor()
  await t.resolves(tile('page_web.1 outdated').waitFor({ state: 'detached' }))
})

quickTest('a failing task is a problem, and its service shows why', async (t) => {
  const problem = page.getByRole('region', { name: 'Problems' }).getByRole('listitem').filter({ hasText: 'page_crash' })
  await problem.getByText(/exit.*3/).waitFor()
  t.same(await violations(page), [])
  await problem.getByRole('link').click()
  await page.getByRole('heading', { level: 1, name: 'page_crash' }).waitFor()
  await page.getByText('no database').first().waitFor()
  t.same(await violations(page), [])
})

quickTest('HTML in a name, a label or a log stays text', async (t) => {
  await page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name: HTML }).click()
  await page.getByRole('heading', { level: 1, name: HTML }).waitFor()
  t.equal(await page.locator('img[src=x]').count(), 0)
  t.same(await violations(page), [])
  await cluster.api(manager, 'DELETE', '/services/page_crash')
  await page.goto(`${address}#/service/page_web`)
  await page.getByRole('region', { name: 'Log' }).getByText(HTML).first().waitFor()
  t.equal(await page.locator('img[src=x]').count(), 0)
})

quickTest('the terminal runs a shell in a task of another node', async (t) => {
  await page.getByRole('button', { name: /terminal/i }).click()
  const dialog = page.getByRole('dialog', { name: 'Terminal in' })
  await dialog.getByText('#').first().waitFor()
  await page.keyboard.type('echo $((6*7))th\n')
  await dialog.getByText('42th').first().waitFor()
  t.same(await violations(page), [])
  await page.keyboard.type('exit 5\n')
  await dialog.getByRole('status').filter({ hasText: 'exit code 5' }).waitFor()
  await dialog.getByRole('button', { name: 'Close the dialog' }).click()
})

soakTest('a node shows who has reserved its room, and its disks', async (t) => {
  await page.goto(`${address}#/`)
  await page.getByRole('region', { name: 'Nodes' }).getByRole('link', { name: 'n2', exact: true }).click()
  await page.getByRole('heading', { level: 1, name: 'n2' }).waitFor()
  const rows = (table: string) => page.getByRole('region', { name: `Table of ${table}` }).getByRole('row')
  await rows('reservations').filter({ hasText: 'page_web' }).getByText('48 MiB').waitFor()
  await rows('disks')
    .getByText(/ of [\d.]+ [MGT]iB/)
    .first()
    .waitFor()
  await page.getByRole('region', { name: 'Paths' }).waitFor()
  await tile('page_web.1 running').waitFor()
  t.same(await violations(page), [])
})

soakTest('a job shows its runs', async (t) => {
  await cluster.api(manager, 'POST', '/services/create', {
    Name: 'page_job',
    Labels: { [STACK_LABEL]: 'page' },
    Mode: { ReplicatedJob: {} },
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest', Command: ['true'] } },
  })
  await page.goto(`${address}#/service/page_job`)
  await page.getByRole('region', { name: 'Table of runs' }).getByText('succeeded').waitFor()
  t.same(await violations(page), [])
})

soakTest('a shell follows the size of its terminal, and ends with its socket', async (t) => {
  const [task] = await running(cluster, manager, 'page_web', 1, WAIT_MS)
  const open = () => openStream(address, { kind: 'terminal', taskId: task?.ID, size: { rows: 30, columns: 91 } })
  const first = await open()
  first.socket.send(Buffer.from('stty size\n'))
  await first.until(/30 91/)
  first.socket.send(JSON.stringify({ rows: 12, columns: 50 }))
  first.socket.send(Buffer.from('stty size; echo $((6*7)); tail -f /dev/null\n'))
  await first.until(/12 50\s+42/)
  first.socket.close()
  const second = await open()
  second.socket.send(Buffer.from('while ps | grep -q "[t]ail -f"; do usleep 100000; done; exit 7\n'))
  t.match(await second.ended, { exitCode: 7 })
})

soakTest('a viewer sees his stack, and is offered no action', async (t) => {
  await cluster.swarmctl(manager, 'user', 'create', '--role', 'viewer', '--stack', 'page', 'pagevera')
  const viewer = await startUi(t, [...host, '--as', 'pagevera'])
  const his = await browser.open(t, viewer.address)
  const name = /^(Scale|Restart|Roll back|Run|Drain|Activate|Deploy)\b|terminal/i
  for (const view of ['', 'stack/page', 'service/page_web']) {
    await page.goto(`${address}#/${view}`)
    await page.getByRole('button', { name }).first().waitFor()
    await his.goto(`${viewer.address}#/${view}`)
    await his.getByRole('heading', { level: 1, name: view.replace(/.*[/_]/, '') || 'Overview' }).waitFor()
    t.equal(await his.getByRole('button', { name }).count(), 0, view)
  }
  const scale = await openStream(viewer.address, {
    kind: 'act',
    act: { kind: 'scale', service: 'page_web', replicas: 0 },
  })
  t.match(await scale.ended, { exitCode: 1, output: /viewer/ }, 'the cluster refuses it too')
})
