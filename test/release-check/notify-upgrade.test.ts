// Notifications in a cluster that the version before them has formed: they begin with the upgrade of the last manager.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { readState } from '../../lab/state.ts'
import type { AlertmanagerBody } from '../../src/manager/notify/channel-request.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 300_000
const LONG = { timeout: 900_000 }
const SECRET = 'T0pS3cret'
const RECEIVER = `
  require('node:http').createServer(async (request, response) => {
    const body = await require('node:stream/consumers').text(request)
    console.log(JSON.stringify({ from: request.socket.remoteAddress, body }))
    response.end()
  }).listen(9999, '0.0.0.0')
  process.stdin.on('end', process.exit).resume()`

const name = 'e2eoldnotify'
const dir = defaultLabDir(name)
t.setTimeout(2_400_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 3, workers: 0 })
const { hosts } = lab
const [n1] = hosts as [LabHost]
const current = readState(dir)?.hosts[0]?.swarmd ?? {}
const released = { ...current, program: join(await releasedBuild('57b85b2'), 'swarmd.mjs') }
for (const host of hosts) await host.restartSwarmd(released)
const cluster = await Cluster.form(lab)

const received: { readonly from: string; readonly body: string }[] = []
const [file = '', ...args] = n1.execArgv([process.execPath, '-e', RECEIVER])
const receiver = spawn(file, args, { stdio: ['pipe', 'pipe', 'inherit'] })
t.teardown(() => receiver.stdin.end())
createInterface(receiver.stdout).on('line', (line) => received.push(JSON.parse(line) as (typeof received)[number]))

const messages = () => received.flatMap(({ body }) => (body ? [JSON.parse(body) as AlertmanagerBody] : []))
/** the status of the label's alert in each message that has it */
const toldOf = (label: string, value: string): readonly string[] =>
  messages().flatMap(({ alerts }) => alerts.filter(({ labels }) => labels[label] === value).map(({ status }) => status))
const create = (host: LabHost, ...words: readonly string[]) =>
  host.swarmctl(['notify', 'create', ...words], { input: `http://${n1.address}:9999/${SECRET}\n` })
const untilLed = (host: LabHost) =>
  waitFor('a leader', async () => (await host.swarmctl(['node', 'ls'])).code === 0, WAIT_MS)

t.test('a channel needs the upgrade of every manager, and then tells a problem of the old data', LONG, async (t) => {
  const flags = '--detach --no-resolve-image --name web --constraint node.labels.absent==1'.split(' ')
  await cluster.swarmctl(n1, 'service', 'create', ...flags, 'busybox', 'sleep', '1h')
  t.match(await create(n1, '--type', 'webhook', 'ops'), { code: 1, stderr: 'upgrade swarmd on every manager' })
  for (const host of hosts) {
    if (host === hosts.at(-1))
      t.match(await create(n1, '--type', 'webhook', 'ops'), { code: 1, stderr: 'upgrade swarmd on every manager' })
    await host.restartSwarmd(current)
    await untilLed(host)
  }
  await waitFor('a channel', async () => (await create(n1, '--type', 'webhook', 'ops')).code === 0, WAIT_MS)
  await waitFor('the problem is told', async () => toldOf('service', 'web').length > 0, WAIT_MS)
  t.match(messages()[0], { status: 'firing', commonLabels: { service: 'web', severity: 'critical' } })
  t.comment(JSON.stringify(messages()[0]))
})

t.test('the old version refuses the data with a channel', LONG, async (t) => {
  await n1.stopSwarmd()
  t.match(await n1.exec(['timeout', '60', ...n1.swarmdArgv(released)]), {
    code: 1,
    stderr: /upgrade swarmd on this node/,
  })
})
