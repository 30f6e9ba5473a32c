// What the audit log records of users' requests, through the API of one manager with TLS, and how `swarmctl audit` shows it.

import { once } from 'node:events'
import { connect } from 'node:tls'
import t from 'tap'
import type { AuditLine } from '../../src/api/cluster/audit.ts'
import type { WhyJson } from '../../src/api/observe/why.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { open } from '../support/api-client.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { aTask, statusOf } from '../support/objects.ts'
import { type Client, rbacApi } from '../support/rbac-api.ts'
import { eventually } from '../support/three-managers.ts'

const CANARY = 'CANARYvalue'
const CONTAINER = 'c'.repeat(64)
const Labels = { [STACK_LABEL]: 'shop' }

const api = await rbacApi(t)
const { admin, cluster, engine } = api
const ci = await api.user('ci', { role: 'deployer', stacks: ['shop'] })
const eve = await api.user('eve', { role: 'viewer', stacks: ['shop'] })
cluster.dialed = async () => api.server.dial()

async function log(...words: readonly string[]): Promise<readonly AuditLine[]> {
  const { stdout } = await admin.swarmctl('audit', '--format', 'json', ...words)
  return stdout
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as AuditLine)
}

/** The records that `work` causes. They are committed in order, so a later request shows when all are there. */
async function recordsOf(work: () => Promise<unknown>): Promise<readonly AuditLine[]> {
  const mark = async (): Promise<number> => {
    const name = `mark${cluster.store.index}`
    await admin.ask('POST', `/containers/${name}/kill`)
    await eventually(() => cluster.store.list('audit').some(({ json }) => json.includes(`"${name}"`)))
    return cluster.store.index
  }
  const before = await mark()
  await work()
  const after = await mark()
  return (await log()).filter(({ Index = 0 }) => Index > before && Index < after)
}

function spec(container: object = {}): ServiceSpec {
  const ContainerSpec = { Image: 'busybox', Labels, Env: [`DB=${CANARY}`], ...container }
  return { Name: 'shop_web', Labels, TaskTemplate: { ContainerSpec }, Mode: { Replicated: { Replicas: 1 } } }
}

const web = () => cluster.store.byName('service', 'shop_web')!
const update = (client: Client, body: ServiceSpec, query = '') =>
  client.ask('POST', `/services/shop_web/update?version=${web().meta.version}${query}`, { body })

t.test('a change names who, from where, which object and which fields; reads and plans have no record', async (t) => {
  const records = await recordsOf(async () => {
    await ci.ask('POST', '/services/create', { body: spec(), headers: { 'x-registry-auth': CANARY } })
    await ci.ask('POST', '/secrets/create', { body: { Name: 'shop_key', Labels, Data: btoa(CANARY) } })
    await ci.swarmctl(
      'service',
      'update',
      '--detach',
      '--env-add',
      `DB=${CANARY}2`,
      '--label-add',
      `team=${CANARY}`,
      'shop_web',
    )
    await ci.swarmctl('service', 'ls')
    await ci.ask('POST', '/swarmd/stacks/shop/plan', { body: {} })
    await ci.ask('GET', '/services/none')
    await ci.ask('GET', '/distribution/busybox/json')
    await ci.ask('DELETE', '/secrets/shop_key')
  })
  const service = { Kind: 'service', ID: web().id, Name: 'shop_web', Stack: 'shop' }
  t.match(records, {
    length: 4,
    0: { User: 'ci', From: ci.socket, Action: 'deploy', Outcome: 'done', Objects: [{ ...service, Change: 'create' }] },
    2: { From: '127.0.0.1', Index: web().meta.version, Objects: [{ ...service, Change: 'update' }] },
    3: { Request: 'DELETE /secrets/shop_key', Objects: [{ Name: 'shop_key', Stack: 'shop', Change: 'remove' }] },
  })
  t.same(
    records[2]?.Objects[0]?.Fields?.filter((path) => path.includes('[')),
    ['Labels[team]', 'TaskTemplate.ContainerSpec.Env[DB]'],
  )
})

t.test('a refusal names its rule and a failure its code, but neither keeps the text of the error', async (t) => {
  const messages: string[] = []
  const records = await recordsOf(async () => {
    const Mounts = [{ Type: 'bind', Source: `/${CANARY}`, Target: '/host' }]
    messages.push((await update(ci, spec({ Mounts }))).message)
    messages.push((await update(ci, spec({ Image: `${CANARY}!` }))).message)
    await eve.ask('DELETE', '/services/shop_web')
    await ci.ask('GET', '/swarm/unlockkey')
  })
  t.match(messages, [CANARY, CANARY])
  t.match(records, {
    length: 4,
    0: {
      Outcome: 'refused',
      Reason: /bind/,
      Objects: [{ Name: 'shop_web', Stack: 'shop', Fields: { length: Number } }],
    },
    1: { Outcome: 'failed', Reason: /^[A-Z_]+$/, Objects: [{ ID: web().id, Stack: 'shop' }] },
    2: { User: 'eve', Outcome: 'refused', Reason: /role/, Objects: [{ ID: web().id, Stack: 'shop' }] },
    3: { User: 'ci', Outcome: 'refused', Request: 'GET /swarm/unlockkey' },
  })
})

t.test('keys, backups, copies, requests for the engine and --as are recorded', async (t) => {
  for (const path of ['/containers/db/archive', '/build', '/containers/db/wait']) engine.answers.set(path, {})
  const records = await recordsOf(async () => {
    await admin.ask('GET', '/swarm/unlockkey')
    await admin.ask('GET', `/swarmd/backup`)
    await admin.ask('GET', '/containers/db/archive?path=/etc/shadow')
    await admin.ask('POST', `/build?t=shop:7&buildargs=${CANARY}&remote=https://a:${CANARY}@h`)
    await admin.ask('POST', '/containers/db/wait')
    await admin.swarmctl('--as', 'eve', 'secret', 'ls')
  })
  t.same(
    records.map(({ User, As, Request }) => [User, As, Request].join(' ')),
    [
      'machine:local  GET /swarm/unlockkey',
      'machine:local  GET /swarmd/backup',
      'machine:local  GET /containers/db/archive?path=/etc/shadow',
      'machine:local  POST /build?t=shop:7',
      'machine:local eve GET /secrets',
    ],
  )
})

t.test(
  'an exec names container, task and program, and that of a restricted user does not start unrecorded',
  async (t) => {
    const status = { ...statusOf('running'), container: { ContainerID: CONTAINER } }
    const task = aTask('task1', web().id, {
      serviceName: 'shop_web',
      serviceLabels: Labels,
      nodeId: NODE_ID,
      spec: web().spec.TaskTemplate ?? {},
      status,
    })
    cluster.apply([{ kind: 'create', object: task }])
    const path = `/containers/${CONTAINER}/exec`
    engine.answers.set(path, { Id: 'e1' })
    const records = await recordsOf(async () => {
      await ci.ask('POST', path, { body: { Cmd: ['psql', CANARY], Env: [`A=${CANARY}`] } })
      await admin.ask('POST', path, { body: { cmd: [`mysql -p${CANARY}`] } })
    })
    const Objects = [
      { Kind: 'container', ID: CONTAINER },
      { Kind: 'task', ID: 'task1', Stack: 'shop' },
    ]
    t.match(records, {
      length: 2,
      0: { User: 'ci', Action: 'exec', Outcome: 'done', Program: /^psql$/, Objects },
      1: { User: 'machine:local', Program: /^mysql$/, Objects },
    })
    engine.seen.length = 0
    cluster.beforeApply = () => {
      throw new CodedError('NO_LEADER', 'no leader')
    }
    t.match(await ci.ask('POST', path, { body: { Cmd: ['sh'] } }), { status: 503, message: /cannot record/ })
    t.same(
      engine.seen.filter((line) => line.startsWith('POST')),
      [],
    )
    cluster.beforeApply = () => {}
  },
)

t.test('a revoked or expired certificate is recorded by its name, a client without one as unknown', async (t) => {
  const [old, late] = [await api.user('old', { role: 'viewer' }), await api.user('late', { role: 'viewer' })]
  await admin.swarmctl('user', 'rm', 'old')
  const user = cluster.store.byName('user', 'late')!
  const certificate = { ...user.certificate!, until: '2020-01-01T00:00:00Z' }
  cluster.apply([{ kind: 'update', object: { ...user, certificate }, expectedVersion: user.meta.version }])
  const records = await recordsOf(async () => {
    for (const client of [old, old, late]) await client.swarmctl('service', 'ls')
    const socket = connect({ host: '127.0.0.1', port: api.port, rejectUnauthorized: false })
    socket.write('GET /services HTTP/1.1\r\nHost: a\r\n\r\n')
    await once(socket.resume(), 'end')
    socket.destroy()
  })
  t.same(
    records.map(({ User, From, Outcome, Reason }) => [User, From, Outcome, Reason].join(' ')),
    [
      'old 127.0.0.1 refused revoked',
      'late 127.0.0.1 refused expired',
      'unknown:client 127.0.0.1 refused no-certificate',
    ],
  )
})

t.test('events and why name the user, also for a viewer; records are no events', async (t) => {
  const events = await open(eve.socket, `/events?filters=${encodeURIComponent('{"scope":["swarm"]}')}`)
  await update(ci, spec(), '&rollback=previous')
  t.match(await events.until(/"Type":"service"/), /"name":"shop_web","user":"ci"/)
  t.notMatch(events.text(), /audit/)
  events.close()
  const { History } = (await eve.ask('GET', '/swarmd/why?of=shop_web')).json as WhyJson
  t.match(
    History.filter(({ By }) => By === 'user ci'),
    {
      length: 3,
      0: { What: 'created the service' },
      1: { What: /^changed the service: .*Env\[DB\]/ },
      2: { What: /^rolled back the service/ },
    },
  )
})

t.test('the command filters, and only admins may run it', async (t) => {
  const users = async (...words: readonly string[]): Promise<string> =>
    [...new Set((await log(...words)).map(({ User }) => User))].join()
  t.equal(await users('--since', '1d', '--stack', 'shop'), 'ci,eve,machine:local')
  t.equal(await users('--stack', 'blog'), '')
  t.equal(await users('--until', '1h'), '')
  t.equal(await users('--since', '2999-01-01'), '')
  t.equal(await users('--user', 'eve'), 'eve,machine:local')
  t.equal(await users('--outcome', 'REFUSED', 'service/shop_web'), 'ci,eve')
  t.equal(await users('secret/shop_web'), '')
  t.equal(await users('--tail', '1', web().id.slice(0, 12)), 'ci')
  t.match(await admin.swarmctl('audit', '--until', 'noon'), { code: 1, stderr: /invalid value for "until"/ })
  t.match(await admin.ask('GET', '/swarmd/audit?outcome=good'), { status: 400, message: /done, refused or failed/ })
  t.match(await ci.swarmctl('audit', '--stack', 'shop'), { code: 1, stdout: /^$/ })
})

t.test('the table is readable, and what users write stays text', async (t) => {
  const table = (await admin.swarmctl('audit', '--user', 'ci')).stdout
  t.match(table, /^TIME +USER +FROM +OUTCOME +STACK +WHAT\n\S+Z +ci +\S+ +done +shop +create service shop_web\n/)
  t.match(table, /127\.0\.0\.1 +done +shop +update service shop_web \(Labels\[team\], Env\[DB\]/)
  t.match(table, /done +shop +exec psql in shop_web\.1\.task1\n/)
  await update(ci, { ...spec(), Labels: { ...Labels, 'a\n\u001b[2J\t\u202e\u0085': '' } })
  for (const format of ['table', 'json']) {
    t.match(
      (await admin.swarmctl('audit', '-n', '1', '--format', format, 'shop_web')).stdout,
      /^(TIME.*\n)?[ -~]+\\u001b[ -~]+\n$/,
    )
  }
  t.notMatch((await admin.swarmctl('why', 'shop_web')).stdout, '\u001b')
})

t.test('--follow prints new records', async (t) => {
  const stream = await open(admin.socket, '/swarmd/audit?follow=1&tail=0&object=config/')
  await ci.ask('POST', '/configs/create', { body: { Name: 'shop_conf', Labels, Data: btoa(CANARY) } })
  t.match(await stream.until(/\n/), /^\{"Index".*"Name":"shop_conf".*\n$/)
  stream.close()
  const { stdout, code } = await admin.swarmctl('audit', '--follow', '--until', '0s', 'config/')
  t.match({ stdout, code }, { code: 0, stdout: /^TIME +USER.*\n.*create config shop_conf\n$/ })
})

t.test('no record holds a value', async (t) => {
  const { rootCa } = cluster.store.cluster()!
  await admin.swarmctl('swarm', 'join-token', '--rotate', 'worker')
  const text = JSON.stringify(cluster.store.list('audit'))
  t.match(text, 'rootCa.joinTokens.worker')
  for (const value of [CANARY, btoa(CANARY), rootCa.joinTokens.worker, 'SWMTKN', 'PRIVATE KEY'])
    t.notOk(text.includes(value), value)
})
