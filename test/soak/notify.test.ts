// Notifications on real processes, in a cluster that the version before them has formed: through its upgrade, the death of the leader
// and the loss of the majority.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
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

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2enotify'
const dir = defaultLabDir(name)
t.setTimeout(2_400_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 3, workers: 0 })
const { hosts } = lab
const [n1] = hosts as [LabHost]
const current = readState(dir)?.hosts[0]?.swarmd ?? {}
const released = { ...current, program: join(await releasedBuild(t, '57b85b2'), 'swarmd.mjs') }
for (const host of hosts) await host.restartSwarmd(released)
const cluster = await Cluster.form(lab)

const received: { readonly from: string; readonly body: string }[] = []
const [file = '', ...args] = n1.execArgv([process.execPath, '-e', RECEIVER])
const receiver = spawn(file, args, { stdio: ['pipe', 'pipe', 'inherit'] })
t.teardown(() => receiver.stdin.end())
createInterface(receiver.stdout).on('line', (line) => received.push(JSON.parse(line) as (typeof received)[number]))

const messages = () => received.flatMap(({ body }) => (body ? [JSON.parse(body) as AlertmanagerBody] : []))
const beats = (): number => received.filter(({ body }) => body === '').length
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

t.test('a test through a follower comes from the leader', LONG, async (t) => {
  const leader = await cluster.leader()
  await cluster.swarmctl(hosts.find((host) => host !== leader)!, 'notify', 'test', 'ops')
  await waitFor('the test has arrived', async () => toldOf('alertname', 'Test').length === 2, WAIT_MS)
  t.same(
    received.filter(({ body }) => body.includes('"Test"')).map(({ from }) => from),
    [leader.address, leader.address],
  )
})

t.test(
  "the next leader tells of the old one's death, and ends a problem that the old one has told",
  LONG,
  async (t) => {
    const leader = await cluster.leader()
    const other = hosts.find((host) => host !== leader)!
    const before = messages().length
    await leader.killSwarmd()
    await waitFor('the death is told', async () => toldOf('node', leader.name).length > 0, WAIT_MS)
    t.match(
      messages()
        [before]!.alerts.map(({ labels }) => labels.node)
        .join(),
      leader.name,
      'no repetition comes first',
    )
    await leader.startSwarmd()
    await cluster.swarmctl(other, 'service', 'rm', 'web')
    await waitFor('all is resolved', async () => messages().at(-1)?.status === 'resolved', WAIT_MS)
    t.same(
      toldOf('service', 'web').filter((status) => status === 'resolved'),
      ['resolved'],
    )
    t.equal(toldOf('node', leader.name).at(-1), 'resolved')
    t.comment(await cluster.swarmctl(other, 'notify', 'ls'))
  },
)

t.test('the heartbeat stops while the majority is lost', LONG, async (t) => {
  await create(n1, '--type', 'heartbeat', '--period', '5s', 'alive')
  await waitFor('heartbeats', async () => beats() >= 2, WAIT_MS)
  const leader = await cluster.leader()
  const followers = hosts.filter((host) => host !== leader)
  for (const host of followers) await host.killSwarmd()
  t.not((await leader.swarmctl(['notify', 'test', 'alive'])).code, 0)
  const before = beats()
  await delay(20_000)
  t.equal(beats(), before)
  for (const host of followers) await host.startSwarmd()
  await waitFor('heartbeats again', async () => beats() > before, WAIT_MS)
})

t.test('no log, audit record or support bundle has the address', LONG, async (t) => {
  await untilLed(n1)
  const bundle = join(n1.paths.dir, 'bundle.tar.gz')
  await cluster.swarmctl(n1, 'support-bundle', '-o', bundle)
  const logs = hosts.map(({ paths }) => readFileSync(paths.swarmdLog, 'utf8')).join()
  t.match(logs, 'delivered a notification')
  for (const text of [logs, String(gunzipSync(readFileSync(bundle))), await cluster.swarmctl(n1, 'audit')])
    t.notMatch(text, SECRET)
})

t.test('the old version refuses the data with a channel', LONG, async (t) => {
  await n1.stopSwarmd()
  t.match(await n1.exec(['timeout', '60', ...n1.swarmdArgv(released)]), {
    code: 1,
    stderr: /upgrade swarmd on this node/,
  })
})
