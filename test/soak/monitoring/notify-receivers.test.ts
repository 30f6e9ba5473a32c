// The real programs on the other side: Alertmanager sends the same body for the same alerts, and an ntfy server takes our messages.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { fromConda, fromDebian } from '../../../lab/image-sources.ts'
import { run } from '../../../lab/run.ts'
import { settingsFromJson } from '../../../src/api/responses/channel-json.ts'
import { httpSender } from '../../../src/daemon/notify/http-sender.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import type { AlertmanagerBody } from '../../../src/manager/notify/channel-request.ts'
import { channelRequest } from '../../../src/manager/notify/channel-request.ts'
import type { DescribedAlert, Message } from '../../../src/manager/notify/message.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { enterOwnNetwork } from '../../support/own-network.ts'
import { startReceiver } from '../../support/receiver.ts'

enterOwnNetwork()
const WAIT_MS = 120_000
const folder = mkdtempSync(join(tmpdir(), 'swarmd-receivers-'))
t.setTimeout(600_000)
t.teardown(() => rmSync(folder, { recursive: true }))

function anAlert(name: string, over: Partial<DescribedAlert> = {}): DescribedAlert {
  return {
    id: '0123456789abcdef',
    state: 'new',
    kind: 'replicas-missing',
    severity: 'critical',
    objectType: 'service',
    objectName: name,
    stack: 'shop',
    summary: `${name} runs 0 of 3 replicas`,
    startedMs: Date.parse('2025-01-01T00:00:00Z'),
    endedMs: 0,
    cause: '<b>*größer*</b> & "more"',
    advice: 'Add a node.',
    command: '',
    ...over,
  }
}

const request = (Type: string, Address: string, alerts: Message['alerts']) =>
  channelRequest(settingsFromJson({ Name: 'ops', Type, Address }, 'prod'), { kind: 'news', alerts, leftOut: 0 })

async function serve(t: Test, file: string, args: readonly string[], health: string): Promise<void> {
  const child = spawn(file, args, { stdio: 'ignore' })
  t.teardown(() => child.kill('SIGKILL'))
  await waitFor(
    'the server answers',
    () =>
      fetch(health).then(
        ({ ok }) => ok,
        () => false,
      ),
    WAIT_MS,
  )
}

t.test('Alertmanager sends the same body for the same alerts', { timeout: 300_000 }, async (t) => {
  const program = fromDebian('prometheus-alertmanager')
  if (!program) throw new Error('there is no prometheus-alertmanager: run "scripts/deps.sh --soak"')
  // Debian's build reads its templates at a fixed path. Only this file's processes see the mount.
  execFileSync('mount', ['--bind', join(program, '../../share'), '/usr/share'])
  const receiver = await startReceiver(t)
  const url = `http://${receiver.host}/`
  const config = {
    route: { receiver: 'ops', group_by: ['cluster'], group_wait: '1s', group_interval: '1s' },
    receivers: [{ name: 'ops', webhook_configs: [{ url }] }],
  }
  writeFileSync(join(folder, 'am.yml'), JSON.stringify(config))
  const args = [`--config.file=${folder}/am.yml`, `--storage.path=${folder}/am`, '--cluster.listen-address=']
  await serve(t, program, [...args, '--web.listen-address=127.0.0.1:9093'], 'http://127.0.0.1:9093/-/ready')
  // Fingerprints are opaque, and a time may have any number of decimals.
  const comparable = ({ alerts, ...body }: AlertmanagerBody) => ({
    ...body,
    externalURL: typeof body.externalURL,
    alerts: alerts
      .map((alert) => ({
        ...alert,
        fingerprint: /^[0-9a-f]{16}$/.test(alert.fingerprint),
        startsAt: Date.parse(alert.startsAt),
        endsAt: Date.parse(alert.endsAt),
      }))
      .sort((a, b) => a.labels.service!.localeCompare(b.labels.service!)),
  })
  const ended = { state: 'ended', endedMs: Date.now() } as const
  for (const alerts of [
    [anAlert('db'), anAlert('web', { severity: 'warning' })],
    [anAlert('db', { state: 'told' }), anAlert('web', { severity: 'warning', ...ended })],
    [anAlert('db', ended)],
  ]) {
    const ours = request('webhook', url, alerts)
    const body = JSON.parse(ours.body) as AlertmanagerBody
    const before = receiver.requests.length
    const posted = { method: 'POST', headers: ours.headers, body: JSON.stringify(body.alerts) }
    t.equal((await fetch('http://127.0.0.1:9093/api/v2/alerts', posted)).status, 200)
    const theirs = await waitFor('a message', async () => receiver.requests[before], WAIT_MS)
    t.strictSame(comparable(body), comparable(JSON.parse(theirs.body) as AlertmanagerBody))
    t.has(theirs, { method: ours.method, headers: ours.headers })
  }
})

t.test('a receiver with TLS needs a certificate that swarmd trusts', async (t) => {
  const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
  const names = ['-subj', '/CN=receiver', '-addext', 'subjectAltName=IP:127.0.0.1']
  execFileSync('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', key, '-out', cert, ...names], {
    stdio: 'ignore',
  })
  const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (_, response) => response.end())
  await once(server.listen(8443, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const script = `
    const { httpSender } = await import('${new URL('../../../src/daemon/notify/http-sender.js', import.meta.url).href}')
    const { SystemClock } = await import('${new URL('../../../src/lib/time/clock.js', import.meta.url).href}')
    const request = { method: 'GET', url: 'https://127.0.0.1:8443/', headers: {}, body: '' }
    const { kind, error = kind } = await httpSender(new SystemClock())(request, new AbortController().signal)
    console.log(error)`
  const sent = async (env: Readonly<Record<string, string>>): Promise<string> =>
    (await run([process.execPath, '--input-type=module', '-e', script], { env })).stdout
  t.equal(await sent({}), "the receiver's certificate is not trusted (DEPTH_ZERO_SELF_SIGNED_CERT)\n")
  t.equal(await sent({ NODE_EXTRA_CA_CERTS: cert }), 'delivered\n')
})

const ntfy = fromConda('ntfy')
const skip = ntfy === undefined && 'ntfy comes from conda-forge'

t.test('ntfy shows plain text, and takes a password or a token', { skip, timeout: 300_000 }, async (t) => {
  const config = join(folder, 'ntfy.yml')
  const settings = {
    'listen-http': '127.0.0.1:2586',
    'auth-file': `${folder}/users.db`,
    'auth-default-access': 'read-only',
  }
  writeFileSync(config, JSON.stringify(settings))
  await serve(t, ntfy!, ['serve', '--config', config], 'http://127.0.0.1:2586/v1/health')
  const manage = (group: string, ...words: readonly string[]): string =>
    execFileSync(ntfy!, [group, '--config', config, ...words], { env: { NTFY_PASSWORD: 'p/w' }, encoding: 'utf8' })
  manage('user', 'add', '--role=admin', 'ann')
  const token = /tk_\w+/.exec(manage('token', 'add', 'ann'))?.[0]
  const send = (credentials: string, alerts: Message['alerts']) =>
    httpSender(new SystemClock())(
      request('ntfy', `http://${credentials}127.0.0.1:2586/ops/`, alerts),
      new AbortController().signal,
    )
  const many = Array.from({ length: 500 }, (_, at) => anAlert(`größe${at}`))
  t.has(await send('', [anAlert('web')]), { error: 'the receiver answered 403 Forbidden' })
  t.has(await send('ann:wrong@', [anAlert('web')]), { error: 'the receiver answered 401 Unauthorized' })
  t.same(await send('ann:p%2Fw@', [anAlert('web')]), { kind: 'delivered' })
  t.same(await send(`${token}@`, many), { kind: 'delivered' })
  t.same(await send(`:${token}@`, [anAlert('web', { state: 'ended', cause: '', advice: '' })]), { kind: 'delivered' })
  const lines = (await (await fetch('http://127.0.0.1:2586/ops/json?poll=1')).text()).trim().split('\n')
  t.match(
    lines.map((line): unknown => JSON.parse(line)),
    [
      {
        title: 'prod: 1 new problem',
        message: 'CRITICAL: web runs 0 of 3 replicas\n  <b>*größer*</b> & "more"\n  Add a node.',
        priority: 4,
      },
      { title: 'prod: 500 new problems', message: /^CRITICAL: größe0 .* and \d+ more/s },
      { title: 'prod: 1 resolved', message: 'RESOLVED: web runs 0 of 3 replicas', priority: 2 },
    ],
  )
  t.notMatch(lines.join(), /attachment|markdown/)
})
