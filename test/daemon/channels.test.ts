// `swarmctl notify` before the API of one manager, with a receiver on loopback.

import { writeFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { httpSender } from '../../src/daemon/notify/http-sender.ts'
import { secretsOf } from '../../src/daemon/support/redact.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ask } from '../support/api-client.ts'
import { rbacApi } from '../support/rbac-api.ts'
import { startReceiver } from '../support/receiver.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const SECRET = 'T0pS3cret'
const served = await ServedCluster.start(t)
const receiver = await startReceiver(t)
const address = `http://ann:${SECRET}@${receiver.host}/hooks/${SECRET}`
const printed: string[] = []

async function notify(line: string, stdin = '') {
  const ran = await served.swarmctl(['notify', ...line.split(' ')], { stdin })
  printed.push(ran.stdout, ran.stderr)
  return ran
}
const listed = async (format: string): Promise<string> => (await notify(`ls --format ${format}`)).stdout

t.test('a channel is created from stdin or a file, listed, muted and removed', async (t) => {
  const file = join(served.folder, 'address')
  writeFileSync(file, `\ufeff ${address}\r\n`)
  t.has(await notify('create --type webhook --cluster-name prod ops', `${address}\n`), { exitCode: 0, stdout: 'ops\n' })
  await notify(`create --type slack --severity critical --stack shop,blog --stack shop pager ${file}`)
  await notify('create --type heartbeat --period 5m alive -', address)
  t.has(await notify('mute --for 2h'), { exitCode: 0, stdout: 'ops\npager\n' })
  await notify('unmute ops')
  t.same(
    (await notify('ls')).stdout.split('\n').map((line) => line.split(/ {2,}/)),
    [
      ['NAME', 'TYPE', 'SENDS', 'OPEN', 'MUTED', 'LAST OUTCOME'],
      ['alive', 'heartbeat', 'every 300s', '0', 'no', 'nothing sent yet'],
      ['ops', 'webhook', 'all problems', '0', 'no', 'nothing sent yet'],
      ['pager', 'slack', 'critical problems of blog,shop', '0', 'for 2 hours', 'nothing sent yet'],
      [''],
    ],
  )
  t.equal(served.cluster.store.byName('channel', 'pager')?.address, address)
  t.has(await notify('rm pager gone'), { exitCode: 1, stdout: 'pager\n' })
  t.equal((await notify('ls --quiet')).stdout, 'alive\nops\n')
})

t.test('a test reaches the receiver with the credentials, and a webhook gets its end too', async (t) => {
  t.has(await notify('test ops'), { exitCode: 0, stdout: 'The receiver of ops has accepted the test.\n' })
  await notify('test alive')
  const authorization = `Basic ${btoa(`ann:${SECRET}`)}`
  t.match(receiver.requests, [
    {
      method: 'POST',
      url: `/hooks/${SECRET}`,
      headers: { authorization },
      body: /"status":"firing".*"cluster":"prod"/,
    },
    { body: /^{"receiver":"ops","status":"resolved"/ },
    { method: 'GET', headers: { authorization }, body: /^$/ },
  ])
  t.match(await listed('{{.Outcome}}'), /^delivering for .*\ndelivered .* ago\n$/)
})

t.test('a failed test names its cause, and no redirect is followed', async (t) => {
  const answers: readonly (readonly [(response: ServerResponse) => unknown, string])[] = [
    [(response) => response.writeHead(404, SECRET).end(`Cannot POST /hooks/${SECRET}`), 'answered 404 Not Found'],
    [(response) => response.writeHead(307, { location: '/other' }).end(), 'follows no redirect'],
    [(response) => response.end('OK (not found)'), 'does not know this check'],
    [(response) => response.write('OK (rate', () => response.end(' limited)')), 'come too often'],
    [(response) => response.destroy(), 'closed the connection without an answer'],
    [(response) => response.socket?.end(`${SECRET}\r\n\r\n`), 'no valid answer (HPE_INVALID_CONSTANT)'],
    [(response) => response.writeHead(101, { upgrade: 'x', connection: 'upgrade' }).end(), 'no valid answer'],
  ]
  for (const [answer, cause] of answers) {
    const before = receiver.requests.length
    receiver.answer = answer
    t.match(await notify('test ops'), { exitCode: 1, stderr: cause })
    t.equal(receiver.requests.length, before + 1)
  }
  t.match(await listed('{{.Outcome}}'), /\nfailing for .*: the receiver gave no valid answer/)
  await notify('create --type discord tls', address.replace('http:', 'https:'))
  t.match(await notify('test tls'), { exitCode: 1, stderr: 'the receiver does not speak TLS' })
})

t.test('a request has a time limit, reads Retry-After, and does not wait for the end of an answer', async (t) => {
  const clock = new VirtualClock()
  const send = (answer: (response: ServerResponse) => unknown) => {
    receiver.answer = answer
    const request = { method: 'GET', url: `http://${receiver.host}/`, headers: {}, body: '' } as const
    return httpSender(clock)(request, new AbortController().signal)
  }
  const limited = (after: string) => send((response) => response.writeHead(429, { 'retry-after': after }).end())
  t.has(await limited('1.5'), { retryAfterMs: 1_500 })
  t.has(await limited(new Date(clock.wallMs() + 60_000).toUTCString()), { retryAfterMs: 60_000 })
  t.has(await limited('soon'), { kind: 'failed', retryAfterMs: 0 })
  t.same(await send((response) => response.write('and so on')), { kind: 'delivered' })
  t.has(await send(() => clock.advance(8_000)), { error: 'the receiver gave no answer within 8s' })
})

t.test('bad input is refused with its cause, and changes nothing', async (t) => {
  const before = await listed('{{.Name}}{{.Muted}}')
  for (const [line, stdin, cause] of [
    [`create --type slack x ${address}`, '', 'the address is a secret'],
    [`test ${address}`, '', 'the address is a secret'],
    ['create x', address, '--type must be one of'],
    ['create --type slack x', '', 'the address is empty'],
    ['create --type slack x', `${receiver.host}/${SECRET}`, 'must begin with https://'],
    ['create --type slack x', `file:///${SECRET}`, 'must begin with https://'],
    ['create --type slack x', `http://ann:${SECRET}/x@127.0.0.1/`, 'no valid URL'],
    ['create --type slack x', `http://127.0.0.1:1#${SECRET}@127.0.0.1/`, 'no valid URL'],
    ['create --type slack x', `${address} x`, 'has a blank'],
    ['create --type slack x', address + 'x'.repeat(LIMITS.channelAddressCharacters), 'more than 2000 characters'],
    ['create --type ntfy x', `http://${receiver.host}/`, 'must end with a topic'],
    ['create --type slack x /no/such/file', '', 'no such file'],
    ['create --type slack <b>', address, 'invalid channel name'],
    ['create --type slack --cluster-name @everyone x', address, 'invalid cluster name'],
    ['create --type slack --severity info x', address, 'invalid severity'],
    ['create --type slack --stack shop* x', address, 'there are no patterns'],
    ['create --type slack --stack= x', address, 'invalid stack name'],
    ['create --type slack --period 1m x', address, 'only a heartbeat has a period'],
    ['create --type heartbeat --period 1s x', address, 'between 5s and 24h'],
    ['create --type heartbeat --stack shop x', address, 'neither stacks nor a severity'],
    ['create --type slack OPS', address, 'already exists'],
    ['mute alive', '', 'its silence would raise the alarm'],
    ['mute --for 31d ops', '', '30 days at most'],
    ['mute --for 0s ops', '', 'longer than 0s'],
    ['test gone', '', 'channel gone not found'],
  ] as const)
    t.match(await notify(line, stdin), { exitCode: 1, stderr: cause }, cause)
  t.equal(await listed('{{.Name}}{{.Muted}}'), before)
  for (let at = served.cluster.store.count('channel'); at < LIMITS.channels; at++)
    await notify(`create --type slack c${at}`, address)
  t.match(await notify('create --type slack x', address), { exitCode: 1, stderr: 'which is the limit' })
})

t.test('no part of the address is in an answer or in the audit log, and a support bundle would hide it', async (t) => {
  const { store } = served.cluster
  const audit = JSON.stringify(store.list('audit'))
  t.match(audit, /POST \/swarmd\/channels\/create.*channels\/ops\/mute/)
  const texts = [...printed, audit, (await ask(served.socket, 'GET', '/swarmd/channels')).text]
  t.same(
    texts.filter((text) => text.includes(SECRET) || text.includes(receiver.host)),
    [],
  )
  t.ok([...secretsOf(store)].includes(address))
})

t.test('only admins reach channels', async (t) => {
  const api = await rbacApi(t)
  const body = { Name: 'ops', Type: 'slack', Address: address }
  t.equal((await api.admin.ask('POST', '/swarmd/channels/create', { body })).status, 201)
  const deployer = await api.user('ci', { role: 'deployer' })
  for (const words of [['ls'], ['test', 'ops'], ['mute', 'ops'], ['rm', 'ops']])
    t.match(await deployer.swarmctl('notify', ...words), { code: 1, stderr: 'admin' })
})

t.test('a stack without services gets a warning, because its name may be mistyped', async (t) => {
  const own = await ServedCluster.start(t)
  await own.swarmctl('service create -d --no-resolve-image --label=com.docker.stack.namespace=shop ok'.split(' '))
  const ran = await own.swarmctl('notify create --type=slack --stack=shop,shpo ops'.split(' '), { stdin: address })
  t.match(ran, { exitCode: 0, stderr: /^warning: the stack shpo has no service[^\n]*\n"swarmctl/ })
})
