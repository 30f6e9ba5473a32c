// The page in headless Chromium on a real lab: every action, faults, ssh and TLS, a phone, and the keyboard.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { findProgram } from '../../../lab/preflight.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { startSshServer } from '../../e2e/support/ssh-server.ts'
import { running } from '../../e2e/support/workload.ts'
import { Browser, violations } from '../../support/browser.ts'
import { openStream, streamResult } from '../../support/page-stream.ts'
import { startUi } from '../../support/start-ui.ts'

const NAME = 'e2epageall'
const WAIT_MS = 300_000
/** of requests while a manager is gone */
const OUTAGE = { expectedErrors: /status of 50[023]/ }
const SIZE = { rows: 24, columns: 80 }

t.setTimeout(30 * 60_000)
const folder = mkdtempSync(join(tmpdir(), 'soak-page-'))
t.teardown(async () => {
  await Lab.down({ name: NAME })
  rmSync(folder, { recursive: true })
})
const lab = await Lab.up({ name: NAME, managers: 3, workers: 0, log: (line) => t.comment(line) })
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const cluster = await Cluster.form(lab)
const swarmctl = async (...words: string[]): Promise<string> => (await cluster.swarmctl(n1, ...words)).trim()
const browser = await Browser.start(t)
const { address } = await startUi(t, ['-H', `unix://${cluster.socket(n1)}`])

const stackFile = (word: string): string => `services:
  web:
    image: busybox
    environment: { WORD: ${word} }
    stop_grace_period: 100ms
    deploy: { replicas: 3, update_config: { parallelism: 0, monitor: 1s }, rollback_config: { parallelism: 0, monitor: 1s } }
  report:
    image: busybox
    command: [echo, the report is done]
    deploy: { mode: replicated-job, labels: { io.swarmctl.schedule: "0 0 1 1 *" } }
`
const inspect = (format: string): Promise<string> => swarmctl('service', 'inspect', '--format', format, 'shop_web')
const word = (): Promise<string> => inspect('{{.Spec.TaskTemplate.ContainerSpec.Env}}')
const tasksOn = (page: Page, node: LabHost) => page.getByRole('list', { name: `Tasks: ${node.name}` }).getByRole('link')
const notLive = (page: Page) => page.getByRole('alert').filter({ hasText: 'not live' })

/** Confirms the open dialog, waits for its command, and closes it. @returns the dialog's text */
async function confirm(page: Page, verb: string): Promise<string> {
  const dialog = page.getByRole('dialog')
  await dialog.getByRole('button', { name: verb, exact: true }).click()
  await dialog
    .getByRole('status')
    .filter({ hasText: /Done|Failed/ })
    .waitFor()
  const text = await dialog.innerText()
  if (/Failed/.test(text)) throw new Error(text)
  await dialog.getByRole('button', { name: 'Close', exact: true }).click()
  return text
}

async function runAction(page: Page, verb: string, object: string): Promise<string> {
  await page
    .getByRole('button', { name: `${verb} ${object}`, exact: true })
    .first()
    .click()
  return await confirm(page, verb)
}

async function planFile(page: Page, file: string): Promise<void> {
  await page.getByRole('button', { name: 'Deploy a file' }).click()
  await page.getByRole('textbox', { name: 'Stack' }).fill('shop')
  await page.getByRole('textbox', { name: 'Compose file' }).fill(file)
  await page.getByRole('checkbox', { name: 'Do not ask registries for digests' }).check()
  await page.getByRole('button', { name: 'Show the plan' }).click()
}

/** Runs the command on the lab's client, and leads a port of this machine to it, as `ssh -L` does. */
async function farUi(t: Test, flags: readonly string[], environment: NodeJS.ProcessEnv): Promise<string> {
  const far = new URL((await startUi(t, flags, { before: lab.clientArgv([]), environment })).address)
  const [program = '', ...args] = lab.clientArgv(['socat', '-', `TCP:${far.host}`])
  const tunnel = createServer((socket) => {
    const { stdin, stdout } = spawn(program, args, { stdio: ['pipe', 'pipe', 'ignore'] })
    stdout.pipe(socket).pipe(stdin.on('error', () => {}))
    socket.on('error', () => stdin.end())
  })
  await once(tunnel.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void tunnel.close())
  return `http://localhost:${(tunnel.address() as AddressInfo).port}${far.pathname}`
}

async function shellAnswers(address: string): Promise<string> {
  const [task] = await running(cluster, n2, 'shop_web', 3, WAIT_MS)
  const shell = await openStream(address, { kind: 'terminal', taskId: task?.ID, size: SIZE })
  shell.socket.send(Buffer.from('echo $((6*7)); exit\n'))
  return (await shell.ended).output
}

t.test('every action does what its command does', async (t) => {
  const page = await browser.open(t, address)
  await planFile(page, 'services: { web: { image: busybox, env_file: a.env } }')
  await page.getByText('env_file names another file').waitFor()
  await page.keyboard.press('Escape')
  for (const value of ['one', 'two']) {
    await planFile(page, stackFile(value))
    await page.getByRole('button', { name: 'Deploy this plan' }).waitFor()
    t.same(await violations(page), [])
    t.match(await confirm(page, 'Deploy this plan'), 'stack deploy --plan')
    t.equal(await word(), `[WORD=${value}]`)
  }
  await page.goto(`${address}#/stack/shop`)
  await page.getByRole('region', { name: 'Releases' }).getByText('superseded').click()
  await runAction(page, 'Roll back', 'shop to release 1')
  t.equal(await word(), '[WORD=one]')
  t.match(await runAction(page, 'Run', 'shop_report'), 'the report is done')
  t.same(await violations(page), [])

  await page.goto(`${address}#/service/shop_web`)
  await runAction(page, 'Restart', 'shop_web')
  t.equal(await inspect('{{.Spec.TaskTemplate.ForceUpdate}}'), '1')
  await page.getByRole('button', { name: 'Scale shop_web' }).click()
  await page.getByRole('spinbutton', { name: 'Replicas' }).fill('4')
  t.match(await confirm(page, 'Scale'), 'service scale shop_web=4')
  t.equal(await inspect('{{.Spec.Mode.Replicated.Replicas}}'), '4')
  await runAction(page, 'Roll back', 'shop_web')
  t.equal(await inspect('{{.Spec.Mode.Replicated.Replicas}}'), '3')
})

t.test('a drained node loses its tiles', async (t) => {
  const page = await browser.open(t, address)
  await tasksOn(page, n2).first().waitFor()
  await runAction(page, 'Drain', 'n2')
  await tasksOn(page, n2).first().waitFor({ state: 'detached' })
  await runAction(page, 'Activate', 'n2')
  t.equal(await swarmctl('node', 'inspect', '--format', '{{.Spec.Availability}}', 'n2'), 'active')
})

t.test('the keyboard alone restarts a service, at the width of a phone', async (t) => {
  const page = await browser.open(t, address, { viewport: { width: 360, height: 740 } })
  const tabTo = async (name: string): Promise<void> => {
    const target = page.getByRole('button', { name, exact: true })
    await target.waitFor()
    for (let left = 50; (await target.and(page.locator(':focus')).count()) === 0; left--) {
      if (left === 0) throw new Error(`Tab does not reach ${name}`)
      await page.keyboard.press('Tab')
    }
    await page.keyboard.press('Enter')
  }
  for (const [typed, heading] of [
    ['', 'Overview'],
    ['shop', 'shop'],
    ['shop_web', 'web'],
  ] as const) {
    if (typed) {
      await page.keyboard.press('/')
      await page.getByRole('dialog').waitFor()
      await page.keyboard.type(`${typed}\n`)
    }
    await page.getByRole('heading', { level: 1, name: heading }).waitFor()
    t.same(await violations(page), [], heading)
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, 'nothing is wider than the screen')
  }
  const before = await inspect('{{.Spec.TaskTemplate.ForceUpdate}}')
  await tabTo('Restart shop_web')
  await tabTo('Restart')
  await page.getByRole('dialog').getByText('Done').waitFor()
  await page.keyboard.press('Escape')
  t.equal(await page.locator(':focus').getAttribute('aria-label'), 'Restart shop_web', 'the focus returns')
  t.not(await inspect('{{.Spec.TaskTemplate.ForceUpdate}}'), before)
})

t.test('a terminal says when the image has no shell', async (t) => {
  await swarmctl(
    'service',
    'create',
    '-q',
    '--no-resolve-image',
    '--name',
    'bare',
    '--env',
    'PATH=/none',
    'busybox',
    '/bin/tail',
    '-f',
    '/dev/null',
  )
  t.teardown(() => cluster.reset('bare'))
  const [task] = await running(cluster, n1, 'bare', 1, WAIT_MS)
  t.match(await streamResult(address, { kind: 'terminal', taskId: task?.ID, size: SIZE }), { error: /has no shell/ })
})

t.test('over ssh, with more streams than ssh has connections', async (t) => {
  const environment = { DOCKER_HOST: `unix://${cluster.socket(n1)}` }
  const ssh = await startSshServer({ server: n1, client: n2, folder, environment })
  t.teardown(() => ssh.stop())
  mkdirSync(join(folder, 'own'))
  const script = `#!/bin/sh\nexec ${findProgram('ssh')} -F ${join(folder, 'ssh_config')} "$@"\n`
  writeFileSync(join(folder, 'own/ssh'), script, { mode: 0o755 })
  const login = ['ssh', '-p', `${ssh.port}`, n1.address, 'true']
  await cluster.waitFor('sshd answers', async () => (await n2.exec(login)).code === 0, WAIT_MS)
  const PATH = `${join(folder, 'own')}:${process.env.PATH}`
  const far = await farUi(t, ['-H', `ssh://root@${n1.address}:${ssh.port}`], { PATH })
  for (let count = 0; count < 5; count++)
    await (await openStream(far, { kind: 'get', path: 'swarmd/overview?follow=1' })).until(/Complete/)
  const page = await browser.open(t, `${far}#/service/shop_web`)
  t.match(await runAction(page, 'Restart', 'shop_web'), `-H ssh://root@${n1.address}`)
  t.match(await shellAnswers(far), '42')
})

t.test('over TLS as an operator: a lost manager, then a lost node, then a lost right', async (t) => {
  const tls = { args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'], env: { DOCKER_CERT_PATH: '/nonexistent' } }
  for (const host of lab.hosts) await host.restartSwarmd(tls)
  const environment = { DOCKER_CONFIG: join(folder, 'docker') }
  const file = join(folder, 'olga.dockercontext')
  await swarmctl('user', 'create', '--role', 'operator', '--stack', 'shop', 'olga')
  await cluster.swarmctl(n3, 'context', 'export', 'olga', file)
  await must(['docker', 'context', 'import', 'prod', file], { env: { ...process.env, ...environment } })
  const far = await farUi(t, ['--context', 'prod'], environment)
  const page = await browser.open(t, far, { expectedErrors: /status of (403|50[023])/ })
  const admins = await browser.open(t, address, OUTAGE)
  await tasksOn(page, n3).first().waitFor()
  t.equal(await page.getByRole('button', { name: 'Drain' }).count(), 0)

  await n3.powerOff()
  await admins
    .getByRole('region', { name: 'Problems' })
    .getByText(/n3.* down/)
    .first()
    .waitFor()
  await tasksOn(admins, n3)
    .and(admins.getByRole('link', { name: 'lost' }))
    .first()
    .waitFor()
  t.same(await violations(admins), [])
  await tasksOn(page, n3)
    .and(page.getByRole('link', { name: 'lost' }))
    .first()
    .waitFor()
  await page.goto(`${far}#/service/shop_web`)
  t.match(await runAction(page, 'Restart', 'shop_web'), '--context prod')
  await n3.boot()

  await swarmctl('user', 'update', '--role', 'viewer', 'olga')
  await page.getByRole('button', { name: 'Restart' }).waitFor({ state: 'detached' })
  await swarmctl('user', 'rm', 'olga')
  await t.resolves(page.getByText('revoked').first().waitFor())
})

t.test('the picture is not live while its manager is dead, frozen or cut off', async (t) => {
  const page = await browser.open(t, address, OUTAGE)
  await page.getByRole('heading', { name: 'Overview' }).waitFor()
  const faults: Readonly<Record<string, readonly [() => unknown, () => unknown]>> = {
    dead: [() => n1.killSwarmd(), () => n1.startSwarmd()],
    frozen: [() => n1.pause('swarmd'), () => n1.resume('swarmd')],
    'cut off': [() => lab.cut('n1'), () => lab.heal()],
  }
  for (const [name, [begin, end]] of Object.entries(faults)) {
    await begin()
    await notLive(page).waitFor()
    t.comment(`${name}: ${await notLive(page).innerText()}`)
    await end()
    await t.resolves(notLive(page).waitFor({ state: 'detached' }), name)
  }
})

t.test('Ctrl-C ends the command although its manager is frozen', async (t) => {
  const [task] = await running(cluster, n1, 'shop_web', 3, WAIT_MS)
  const ui = await startUi(t, ['-H', `unix://${cluster.socket(n2)}`])
  n2.pause('swarmd')
  t.teardown(() => n2.resume('swarmd'))
  await openStream(ui.address, { kind: 'terminal', taskId: task?.ID, size: SIZE })
  await fetch(`${ui.address}session`)
  t.match(await ui.stop(), { exitCode: 0 })
})
