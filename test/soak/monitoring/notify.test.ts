// Notifications on real processes: through the death of the leader and the loss of the majority.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { AlertmanagerBody } from '../../../src/manager/notify/channel-request.ts'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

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

const cluster = await freshCluster(t)
t.setTimeout(2_400_000)
const { hosts } = cluster.lab
const [n1] = hosts as [LabHost]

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

t.test('a new channel tells a problem that exists already', LONG, async (t) => {
  const flags = '--detach --no-resolve-image --name web --constraint node.labels.absent==1'.split(' ')
  await cluster.swarmctl(n1, 'service', 'create', ...flags, 'busybox', 'sleep', '1h')
  t.match(await create(n1, '--type', 'webhook', 'ops'), { code: 0 })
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
