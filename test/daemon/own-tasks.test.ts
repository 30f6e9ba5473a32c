// What a restricted user gets from engines: the containers of his own tasks, through requests that swarmd builds.

import { once } from 'node:events'
import { connect } from 'node:net'
import t, { type Test } from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import type { Stack } from '../../src/api/objects.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { nextTransaction } from '../../src/manager/releases/new-release.ts'
import { type Asked, ask, open, speak } from '../support/api-client.ts'
import { aService, aTask, statusOf, UNSTORED } from '../support/objects.ts'
import { swarmctlAt } from '../support/rbac-api.ts'
import { serveAuthorizer, setUser, WORKER_ID } from '../support/served-authorizer.ts'
import { CREDENTIAL, ENVIRONMENT } from '../support/two-stacks.ts'

const DEPLOYER: Rights = { role: 'deployer', stacks: ['shop'] }
const EXEC = '/containers/shop_web/exec'

/** The user `ci` at the follower. */
async function withUser(t: Test, rights: Rights = DEPLOYER) {
  const api = await serveAuthorizer(t)
  setUser(api.leader.cluster, 'ci', rights)
  const ci = await api.follower.socketOf('ci')
  const newExec = async (socket = ci, path = EXEC) =>
    (
      (await ask(socket, 'POST', path, { body: { Cmd: ['sh'] }, headers: { 'X-Swarmd-View': 'cluster' } })).json as {
        Id: string
      }
    ).Id
  return { ...api, ci, newExec, received: api.worker.received }
}

function start(id: string, headers: string, body: string): string {
  return `POST /v1.41/exec/${id}/start?a=b HTTP/1.1\r\nHost: docker\r\n${headers}\r\n${body}`
}

t.test('a user lists his tasks on all nodes, and no plain container, whatever its labels are', async (t) => {
  const { ci, leader, follower, received } = await withUser(t, { role: 'viewer', stacks: ['shop'] })
  const { stdout } = await swarmctlAt(ci, ['ps', '--format', '{{.Node}} {{.Names}} {{.State}} {{.Image}}'])
  t.equal(stdout, 'worker shop_web.1.idshoptask running busybox\n')
  const count = async (filters: object) =>
    (
      (await ask(ci, 'GET', `/containers/json?filters=${encodeURIComponent(JSON.stringify(filters))}`))
        .json as unknown[]
    ).length
  for (const [name, found, missed] of [
    ['name', '^shop_web', 'blog'],
    ['id', 'idshop', 'idblog'],
    ['label', 'com.docker.swarm.service.name=shop_web', `api-token=${CREDENTIAL}`],
    ['status', 'running', 'exited'],
    ['is-task', 'true', 'false'],
    ['ancestor', 'busybox', 'busy'],
  ] as const) {
    t.same([await count({ [name]: [found] }), await count({ [name]: [missed] })], [1, 0], name)
  }
  t.match(await ask(ci, 'GET', '/containers/json?filters={"volume":["a"]}'), { status: 400, message: /volume/ })
  t.same([...received, ...leader.received, ...follower.received], [], 'the store answers')
})

t.test(
  'case 6: inspect has values of the environment only for a deployer, and logs are a right of their own',
  async (t) => {
    const { ci, leader, received } = await withUser(t, { role: 'viewer', stacks: ['shop'] })
    const inspected = async () => (await ask(ci, 'GET', '/containers/shop_web.1/json')).text
    t.match(JSON.parse(await inspected()), {
      Id: 'idshopcontainer',
      State: { Running: true },
      Config: { Tty: false, Env: ['DB=<hidden>'] },
    })
    t.notMatch(await inspected(), /CANARY/)
    t.equal((await ask(ci, 'GET', '/containers/shop_web/logs')).status, 403)
    const read = async (path: string) => (await open(ci, `/containers/shop_web/${path}`)).close()
    await read('stats?stream=0')
    setUser(leader.cluster, 'ci', { role: 'viewer', stacks: ['shop'], logs: true })
    await read('logs?stdout=1&details=1')
    t.equal((await ask(ci, 'POST', EXEC, { body: { Cmd: ['sh'] } })).status, 403)
    setUser(leader.cluster, 'ci', DEPLOYER)
    await read('logs?stdout=1&details=1')
    t.match(await inspected(), ENVIRONMENT)
    t.notMatch(await inspected(), CREDENTIAL)
    t.same(
      received.map(({ request }) => request),
      ['stats?stream=0', 'logs?stdout=1', 'logs?stdout=1&details=1'].map(
        (end) => `GET /containers/idshopcontainer/${end}`,
      ),
    )
  },
)

t.test('case 7: another stack’s container is as absent as one that does not exist, by every name', async (t) => {
  const { ci, received } = await withUser(t)
  const names = [
    'nothing',
    'blog_web',
    'blog_web.1',
    'blog_web.1.idblogtask',
    'idblogtask',
    'idblogservice',
    'idblogcontainer',
    'worker%2Fidblogcontainer',
    '..%2F..%2Finfo%3F',
  ]
  for (const name of names) {
    const heard = new Set<string>()
    for (const end of ['json', 'logs', 'stats', 'exec']) {
      const { status, message } = await ask(ci, end === 'exec' ? 'POST' : 'GET', `/containers/${name}/${end}`)
      heard.add(`${status} ${message}`)
    }
    t.same([...heard], [`404 No such container: ${decodeURIComponent(name)}`])
  }
  t.same(received, [])
})

t.test('a container_name means the user’s own task, although another stack has it too', async (t) => {
  const { ci, leader, received } = await withUser(t)
  const moment = { nowMs: 0, random: new SeededRandom(1) }
  const name = (service: string, text: string): void => {
    const stack = service.slice(0, service.indexOf('_'))
    const containerNames = [{ service, name: text }]
    const draft = { id: `release-${stack}`, stack, cause: 'found', user: '', steps: [], state: 'live' } as const
    const stored = leader.cluster.store.byName('service', service)!
    const spec = { ...stored.spec, TaskTemplate: { ...stored.spec.TaskTemplate, Networks: [] } }
    const contents = [{ spec, registryAuth: '' }]
    leader.cluster.apply([{ kind: 'update', object: { ...stored, spec }, expectedVersion: stored.meta.version }])
    leader.cluster.apply(nextTransaction(leader.cluster.store, { ...draft, contents, containerNames }, moment))
  }
  name('blog_web', 'site')
  t.has(await ask(ci, 'GET', '/containers/site/json'), { status: 404, message: 'No such container: site' })
  name('shop_web', 'site')
  t.has((await ask(ci, 'GET', '/containers/site/json')).json, { Id: 'idshopcontainer' })
  t.equal((await ask(ci, 'GET', '/containers/site/stats')).status, 404)
  t.same(received, [])
})

t.test('case 4: only its creator reaches an exec, and nobody but admins attaches', async (t) => {
  const { ci, leader, follower, newExec, received } = await withUser(t)
  setUser(leader.cluster, 'colleague', DEPLOYER)
  const [own, ...others] = [
    await newExec(),
    await newExec(follower.socket),
    await newExec(await follower.socketOf('colleague')),
  ]
  received.length = 0
  const answers = async (id: string) => [
    (await ask(ci, 'GET', `/exec/${id}/json`)).status,
    (await ask(ci, 'POST', `/exec/${id}/resize?h=1&w=2&x=3`)).status,
    (await ask(ci, 'POST', `/exec/${id}/start`, { body: { Detach: true } })).status,
    Number((await speak(ci, start(id, 'Connection: Upgrade\r\nUpgrade: tcp\r\n', ''))).split(' ')[1]),
  ]
  for (const id of [...others, 'unknown']) t.same(await answers(id), [404, 404, 404, 404], id)
  t.equal((await ask(ci, 'GET', '/containers/shop_web/attach/ws')).status, 403)
  t.equal((await ask(ci, 'POST', '/containers/shop_web/attach')).status, 403)
  t.same(received, [])
  t.same(await answers(own), [200, 200, 200, 101])
  t.equal(received[1]?.request, `POST /exec/${own}/resize?h=1&w=2`)
})

t.test('an exec carries its input, also what was sent together with the request', async (t) => {
  const { ci, newExec, received } = await withUser(t)
  const body = '{"Tty":true,"ConsoleSize":[0,80],"Privileged":true}'
  const headers = `Connection: Upgrade\r\nUpgrade: h2c\r\nX-Own: a\r\nContent-Length: ${body.length}\r\n`
  const id = await newExec()
  t.match(await speak(ci, `${start(id, headers, body)}early input`), /^HTTP\/1\.1 101 .*\r\n\r\nearly input$/s)
  t.match(received.at(-1), { request: `POST /exec/${id}/start`, headers: { upgrade: 'tcp', 'x-own': undefined } })
  t.same(JSON.parse(received.at(-1)?.body ?? ''), { Tty: true, ConsoleSize: [0, 80] })
})

/** What the engine gets of a request that creates an exec, or the status of the refusal. */
async function creator(t: Test): Promise<(asked: Asked, query?: string) => Promise<unknown>> {
  const { ci, received } = await withUser(t)
  return async (asked, query = '') => {
    const { status } = await ask(ci, 'POST', `${EXEC}${query}`, asked)
    const [got, ...more] = received.splice(0)
    if (!got) return status
    t.same(
      [got.request, got.headers['content-type'], more],
      ['POST /containers/idshopcontainer/exec', 'application/json', []],
    )
    return JSON.parse(got.body)
  }
}

t.test('case 23: an exec is never privileged, and has only known fields', async (t) => {
  const create = await creator(t)
  t.equal(await create({ body: { Cmd: ['sh'], Privileged: true } }), 403)
  const known = { Cmd: ['sh', ''], Env: ['A=b'], User: 'root', WorkingDir: '/', AttachStdout: true, Tty: true }
  t.same(
    await create({ body: { ...known, Privileged: false, MaskedPaths: [], HostConfig: { Privileged: true } } }),
    known,
  )
})

t.test('case 11: an empty, a chunked and a huge body are checked as they would be executed', async (t) => {
  const create = await creator(t)
  const headers = { 'Transfer-Encoding': 'chunked' }
  t.same(await create({}), {})
  t.same(await create({ body: { Cmd: ['sh'] }, headers }), { Cmd: ['sh'] })
  t.equal(await create({ body: { Privileged: true }, headers }), 403)
  t.equal(await create({ raw: `{"Cmd":["sh"],${' '.repeat(1100 * 1024)}"Privileged":true}` }), 403)
  t.equal(await create({ raw: `{"Cmd":["sh"]}${' '.repeat(LIMITS.requestBytes)}` }), 413)
  const { ci, newExec, received } = await withUser(t)
  const id = await newExec()
  for (const framing of [
    'Transfer-Encoding: chunked',
    'Content-Length: 999999999',
    'Content-Length: 0\r\nContent-Length: 2',
  ]) {
    t.match(await speak(ci, start(id, `${framing}\r\n`, '')), /^HTTP\/1\.1 400 /, framing)
  }
  t.equal(received.length, 1)
})

t.test('case 12: a key in another case, or twice, is checked as it is sent on', async (t) => {
  const create = await creator(t)
  t.equal(await create({ raw: '{"pRIVILEGED":true}' }), 403)
  t.equal(await create({ raw: '{"Privileged":false,"\\u0070rivileged":true}' }), 403)
  t.same(await create({ raw: '{"privileged":true,"Privileged":false,"cmd":["a"],"Cmd":["b"]}' }), { Cmd: ['b'] })
  t.equal(await create({ raw: '{"Cmd":["a"]}{"Privileged":true}' }), 400)
})

t.test('cases 14 and 15: another content type, a form and the query carry nothing to the engine', async (t) => {
  const create = await creator(t)
  t.equal(await create({ body: { Privileged: true }, headers: { 'content-type': 'text/plain' } }), 403)
  t.equal(
    await create({ raw: 'Privileged=true', headers: { 'content-type': 'application/x-www-form-urlencoded' } }),
    400,
  )
  t.same(await create({ body: { Cmd: ['sh'] } }, '?Privileged=true'), { Cmd: ['sh'] })
  const { ci, newExec, received } = await withUser(t)
  const id = await newExec()
  await ask(ci, 'POST', `/exec/${id}/resize?h=1`, {
    raw: 'w=2',
    headers: { 'content-type': 'application/x-www-form-urlencoded' },
  })
  t.same([received.at(-1)?.request, received.at(-1)?.body], [`POST /exec/${id}/resize?h=1`, ''])
})

t.test('a task with rights on its host takes no exec, unless an exception covers them', async (t) => {
  const { ci, leader, newExec } = await withUser(t)
  const add = (name: string, { Labels, TaskTemplate = {} }: ServiceSpec): string => {
    const spec = { ...TaskTemplate, ContainerSpec: { Image: 'busybox', ...TaskTemplate.ContainerSpec } }
    const own = { [STACK_LABEL]: 'shop' }
    const status = statusOf('running', { container: { ContainerID: name } })
    const task = aTask(`task${name}`, name, {
      spec,
      serviceName: `shop_${name}`,
      serviceLabels: { ...own, ...Labels },
      nodeId: WORKER_ID,
      status,
    })
    // The service is harmless by now, but this task of its earlier spec still runs.
    const service = aService(name, { spec: { Name: `shop_${name}`, Labels: own } })
    leader.cluster.apply([service, task].map((object) => ({ kind: 'create', object })))
    return `/containers/shop_${name}/exec`
  }
  const binding = (Source: string): ServiceSpec => ({
    TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'bind', Source, Target: '/a' }] } },
  })
  const folder = add('folder', binding('/srv/shop'))
  for (const path of [
    folder,
    add('socket', binding('/var/run/docker.sock')),
    add('capable', { TaskTemplate: { ContainerSpec: { CapabilityAdd: ['CAP_SYS_ADMIN'] } } }),
    add('network', { TaskTemplate: { Networks: [{ Target: 'host' }] } }),
    add('privileged', { Labels: { 'io.swarmctl.container.privileged': 'true' } }),
    add('pid', { Labels: { 'io.swarmctl.container.pid': 'host' } }),
  ]) {
    t.match(await ask(ci, 'POST', path, { body: { Cmd: ['sh'] } }), { status: 403, message: /\(rule / }, path)
  }
  t.match((await ask(ci, 'POST', folder)).message, /swarmctl stack allow shop --folder \/srv\/shop$/)
  const exceptions = {
    networks: [],
    hosts: [],
    ports: [],
    folders: ['/srv/shop'],
    secrets: [],
    configs: [],
    volumes: [],
  }
  const object: Stack = { kind: 'stack', id: 'stack', meta: UNSTORED, name: 'shop', exceptions }
  const expectedVersion = leader.cluster.apply([{ kind: 'create', object }])
  const [id, unstarted] = [await newExec(ci, folder), await newExec(ci, folder)]
  const exec = connect(ci)
  exec.write(start(id, 'Connection: Upgrade\r\nUpgrade: tcp\r\n', ''))
  t.match(String(await once(exec, 'data')), /^HTTP\/1\.1 101/)
  leader.cluster.apply([{ kind: 'remove', objectKind: 'stack', id: 'stack', expectedVersion }])
  await once(exec, 'close')
  t.equal((await ask(ci, 'POST', `/exec/${unstarted}/start`)).status, 403, 'case 31: the exception is gone')
})
