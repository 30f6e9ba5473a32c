// What restricted users read through the API, where the answer depends on more than the objects that they see.

import t from 'tap'
import type { AccessEntry } from '../../src/api/http/access-log.ts'
import type { RouteJson } from '../../src/api/http/route-json.ts'
import type { ObjectsByKind, Service, StoreObject } from '../../src/api/objects.ts'
import type { WhyJson } from '../../src/api/observe/why.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { type Answer, ask, open } from '../support/api-client.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { aService, aTask, statusOf } from '../support/objects.ts'
import { serveRoles, USERS, type UserName } from '../support/served-roles.ts'
import { CREDENTIAL, ENVIRONMENT, leaksIn, specOf } from '../support/two-stacks.ts'

const served = await serveRoles(t)
const { cluster, engine } = served
t.beforeEach(() => served.reset())

const get = (user: UserName, path: string): Promise<Answer> => ask(served.socketOf(user), 'GET', path)
const filter = (filters: object): string => `filters=${encodeURIComponent(JSON.stringify(filters))}`
const ids = ({ json }: Answer): readonly string[] =>
  (json as { ID?: string; Id: string }[]).map(({ ID, Id }) => ID ?? Id)
const create = (...objects: readonly StoreObject[]): number =>
  cluster.apply(objects.map((object) => ({ kind: 'create', object })))

function change<K extends 'service' | 'task' | 'node'>(kind: K, id: string, over: Partial<ObjectsByKind[K]>): void {
  const stored = cluster.store.get(kind, id)!
  cluster.apply([{ kind: 'update', object: { ...stored, ...over }, expectedVersion: stored.meta.version }])
}

function addProxy(): void {
  const status = statusOf('running', { container: { ContainerID: 'proxy' } })
  create(
    aService('idproxy', { spec: { Name: 'swarmctl_proxy', Mode: { Global: {} } }, httpRole: 'proxy' }),
    aTask('idproxytask', 'idproxy', { nodeId: NODE_ID, slot: 0, httpRole: 'proxy', status }),
  )
}

t.test('case 6: no GET reaches the files of a container, and a viewer reads no environment and no logs', async (t) => {
  for (const path of ['archive?path=/', 'export', 'top', 'changes'])
    t.equal((await get('deployer', `/containers/idshopcontainer/${path}`)).status, 403, path)
  t.equal((await get('viewer', '/services/shop_web/logs?stdout=1')).status, 403)
  t.match((await get('operator', '/services/shop_web')).json, {
    Spec: { TaskTemplate: { ContainerSpec: { Env: ['DB=<hidden>'] } } },
    PreviousSpec: { TaskTemplate: { ContainerSpec: { Env: ['DB=<hidden>'] } } },
  })
  t.match((await get('deployer', '/services/shop_web')).text, ENVIRONMENT)
  t.same(engine.seen, [])
})

t.test(
  'case 7: the beginning of an id finds only what is visible, and hidden objects make it no more ambiguous',
  async (t) => {
    t.match(await get('admin', '/services/id'), { status: 400, message: /ambiguous \(2 matches/ })
    t.match((await get('viewer', '/services/id')).json, { ID: 'idshopservice' })
    t.match(await get('viewer', '/tasks/id'), { message: /ambiguous \(2 matches/ })
    for (const path of ['/services/', '/tasks/', '/secrets/', '/configs/', '/networks/', '/swarmd/why?of=']) {
      const [hidden, absent] = [await get('deployer', `${path}idblo`), await get('deployer', `${path}idxyz`)]
      t.same([hidden.status, hidden.text], [404, absent.text.replace('xyz', 'blo')], path)
    }
  },
)

t.test('case 8: a filter matches neither a hidden object nor a hidden value', async (t) => {
  for (const list of ['/services', '/tasks']) {
    const guess = `${list}?${filter({ label: [`traefik.http.middlewares.in.basicauth.users=ann:${CREDENTIAL}`] })}`
    t.not(ids(await get('admin', guess)).length, 0)
    t.same(ids(await get('deployer', guess)), [], list)
  }
  for (const list of ['/services', '/tasks', '/secrets', '/configs', '/networks'])
    t.same(ids(await get('viewer', `${list}?${filter({ name: ['blog'] })}`)), [], list)
  t.equal((await get('viewer', `/tasks?${filter({ service: ['blog_web'] })}`)).status, 404)
  t.same(ids(await get('viewer', `/tasks?${filter({ node: [NODE_ID] })}`)), ['idshopfailed', 'idshoptask'])
})

t.test('case 8: events are filtered as lists are, also past ones, removals and containers', async (t) => {
  const live = await open(served.socketOf('viewer', 'follower'), '/events')
  for (const stack of ['blog', 'shop']) {
    const status = statusOf('failed', { container: { ContainerID: `id${stack}container`, ExitCode: 3 } })
    cluster.apply([{ kind: 'task-status', taskId: `id${stack}task`, status }])
    cluster.apply([{ kind: 'remove', objectKind: 'service', id: `id${stack}service` }])
    cluster.apply([{ kind: 'remove', objectKind: 'secret', id: `id${stack}secret` }])
  }
  change('node', NODE_ID, { spec: { Availability: 'drain' } })
  const told = (text: string): readonly string[] =>
    text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
      .map(({ Type, Action, Actor }) => `${Type} ${Action} ${Actor.ID}`)
  const expected = ['container die idshopcontainer', 'service remove idshopservice', 'secret remove idshopsecret']
  t.same(told(await live.until(/"Type":"node".*\n/)), [...expected, `node update ${NODE_ID}`])
  t.match(live.text(), '"exitCode":"3"')
  live.close()
  const past = `/events?since=0&until=${Date.now() / 1000}`
  t.same(
    told((await get('viewer', `${past}&${filter({ event: ['die', 'remove'] })}`)).text).toSorted(),
    expected.toSorted(),
  )
  t.same(leaksIn((await get('viewer', past)).text, USERS.viewer), [])
  t.match((await get('viewer-of-all', past)).text, 'idblogcontainer')
  t.same(engine.seen, [])
})

t.test('case 34: the event of a failed order does not quote the DNS hook, even for a filter', async (t) => {
  const stored = cluster.store.get('certificate', 'host:shop.example.com')!
  cluster.apply([{ kind: 'update', object: stored, expectedVersion: stored.meta.version }])
  const past = `/events?since=0&until=${Date.now() / 1000}`
  t.match((await get('viewer', past)).text, '"error":"the DNS hook failed: <hidden>"')
  t.equal((await get('viewer', `${past}&${filter({ label: [`error=${stored.failure?.message}`] })}`)).text, '')
})

t.test('case 41: why says that a node is full, but not of whose tasks', async (t) => {
  const reserving = (MemoryBytes: number) => ({
    ContainerSpec: { Image: 'busybox' },
    Resources: { Reservations: { MemoryBytes } },
  })
  create(
    aTask('idblogbig', 'idblogservice', {
      spec: reserving(3 * 2 ** 30),
      nodeId: NODE_ID,
      slot: 2,
      status: statusOf('running'),
    }),
    aTask('idblogwaits', 'idblogservice', {
      spec: reserving(2 ** 32),
      serviceName: 'blog_web',
      slot: 3,
      status: statusOf('pending'),
    }),
    aTask('idshopwaits', 'idshopservice', {
      spec: reserving(2 ** 31),
      serviceName: 'shop_web',
      slot: 2,
      status: statusOf('pending'),
    }),
  )
  const service = await get('viewer', '/swarmd/why?of=shop_web')
  t.match((service.json as WhyJson).Placement, {
    Fit: 0,
    Candidates: [{ Reason: 'insufficient resources', Detail: '2048 MiB wanted, 1024 not reserved', Tasks: 1 }],
  })
  const node = await get('viewer', '/swarmd/why?of=manager-1')
  t.match(node.text, 'not chosen for 1 waiting task of service shop_web: insufficient resources')
  t.same(leaksIn(service.text + node.text, USERS.viewer), [])
  t.match((await get('admin', '/swarmd/why?of=manager-1')).text, 'blog_web')
})

t.test('case 41: an update of hidden values alone is still an update, in progress output and in why', async (t) => {
  const spec = specOf('shop', `new${ENVIRONMENT}`)
  change('service', 'idshopservice', { spec, specVersion: 0 })
  const { specVersion } = cluster.store.get('service', 'idshopservice')!
  const updateProgress = {
    id: 'update',
    specVersion,
    failedTaskIds: [],
    failedSlots: [],
    totalSlots: 1,
    lastSlotDoneAt: '',
  }
  change('service', 'idshopservice', { updateStatus: { State: 'updating' }, updateProgress })
  const origin = { kind: 'update', predecessorId: 'idshoptask' } as const
  create({
    ...cluster.store.get('task', 'idshoptask')!,
    id: 'idshopnew',
    spec: spec.TaskTemplate!,
    specVersion,
    attachments: [],
    origin,
  })
  t.same(ids(await get('operator', `/tasks?${filter({ service: ['shop_web'], '_up-to-date': ['true'] })}`)), [
    'idshopnew',
  ])
  const { text } = await get('operator', '/swarmd/why?of=shop_web')
  t.match(text, '1 of 2 tasks have an older version of the spec')
  t.match(text, 'created by the update for task idshoptask: Env')
  t.same(leaksIn(text, USERS.operator), [])
})

t.test(
  'case 41: a route shows that another stack has its requests, without naming it or quoting the proxy',
  async (t) => {
    addProxy()
    const { description } = cluster.store.get('node', NODE_ID)!
    change('node', NODE_ID, {
      description: { ...description, Proxy: { Problem: `bad route blog.example.com ${CREDENTIAL}` } as never },
    })
    const Labels = { [STACK_LABEL]: 'shop', 'io.swarmctl.http': 'blog.example.com' }
    const older = (await get('viewer', '/swarmd/routes')).json as RouteJson[]
    t.same(
      older.map(({ URL }) => URL),
      ['https://shop.example.com'],
    )
    t.same(leaksIn(JSON.stringify(older), USERS.viewer), [])
    t.match(older[0]?.Problems[0], /^the proxy on manager-1: it has a problem/)
    create(aService('idshopguest', { spec: { Name: 'shop_guest', Labels }, httpRole: 'backend' }))
    const { text } = await get('viewer', '/swarmd/routes')
    t.match(text, 'service <hidden> has the same route, and gets its requests')
    t.notMatch(text, 'blog_web')
  },
)

t.test(
  'case 41: the access log has the last requests of own services, however many others came after them',
  async (t) => {
    addProxy()
    const entries = ['shop_web', 'shop_web', 'blog_web', ''].map((Service, at) => ({
      Time: `2026-01-01T00:00:0${at}Z`,
      Service,
      URI: `/${at}`,
    }))
    cluster.accessLog = async function* (_task, { tail = Infinity }) {
      yield Buffer.from(
        `${entries
          .slice(-tail)
          .map((entry) => `${JSON.stringify(entry)}\n`)
          .join('')}\n`,
      )
    }
    const uris = async (user: UserName, query = ''): Promise<readonly string[]> =>
      (await get(user, `/swarmd/routes/logs${query}`)).text
        .trim()
        .split('\n')
        .map((line) => (JSON.parse(line) as AccessEntry).URI)
    t.same(await uris('reader'), ['/0', '/1'])
    t.same(await uris('reader', '?tail=1'), ['/1'])
    t.same(await uris('operator-of-all', '?tail=2'), ['/2', '/3'])
  },
)

t.test(
  'case 41: a plan names a changed credential without its value, and sees a port that another stack has',
  async (t) => {
    const plan = (Spec: Service['spec']): Promise<Answer> => {
      const body = {
        Networks: [],
        Secrets: [],
        Configs: [],
        Services: [{ Spec, Secrets: [], Configs: [], KeepImage: false }],
      }
      return ask(served.socketOf('deployer'), 'POST', '/swarmd/stacks/shop/plan', { body })
    }
    const bare = {
      Name: 'shop_web',
      Labels: { [STACK_LABEL]: 'shop' },
      TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
    }
    const changes = await plan(bare)
    t.match(changes, { status: 200, text: '{"Path":"Labels.homepage","Before":"<hidden>"}' })
    t.same(leaksIn(changes.text, USERS.deployer), [])
    const EndpointSpec = { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] }
    change('service', 'idblogservice', { spec: { ...specOf('blog'), EndpointSpec } })
    const exceptions = {
      networks: [],
      hosts: [],
      ports: ['8080/tcp'],
      folders: [],
      secrets: [],
      configs: [],
      volumes: [],
    }
    create({ kind: 'stack', id: 'idshop', meta: cluster.store.cluster()!.meta, name: 'shop', exceptions })
    const clash = await plan({ ...bare, EndpointSpec })
    t.match(clash.message, "port '8080' is already in use by service '<hidden>' (<hidden>)")
    t.same(
      engine.seen.splice(0),
      ['GET /v1.52/images/busybox/json'],
      'the engine is asked only about the image that the service runs',
    )
  },
)

t.test('case 42: /info has what clients need of the cluster, without tokens, settings or the engine', async (t) => {
  for (const path of ['/swarm', '/swarm/unlockkey']) t.equal((await get('deployer-of-all', path)).status, 403)
  const { json, text } = await get('deployer-of-all', '/info')
  t.match(json, {
    Name: 'manager-1',
    NCPU: 2,
    Warnings: [/only admins see the engine's values/],
    Swarm: { NodeID: NODE_ID, ControlAvailable: true, Cluster: { ID: /./ } },
  })
  t.same(leaksIn(text, USERS['deployer-of-all']), [])
  t.same(engine.seen, [])
})

t.test(
  'a shared network shows only own end points, and the volumes of a stack are listed as Docker lists them',
  async (t) => {
    change('task', 'idblogtask', {
      attachments: [{ networkId: 'idshopnetwork', addresses: ['10.0.1.9/24'], aliases: [] }],
    })
    const { json, text } = await get('viewer', '/networks/shop_default?verbose=true')
    t.match(json, { Services: { shop_web: { Tasks: [{ EndpointIP: '10.0.1.3' }] } }, Status: { IPAM: Object } })
    t.notMatch(text, /10\.0\.1\.9|blog/)
    t.same(ids(await get('viewer', '/networks')), ['idshopnetwork', 'ingress0'])
    t.equal((await get('viewer', '/networks/bridge')).status, 404)
    t.match((await get('viewer', '/volumes')).json, {
      Volumes: [{ Name: 'shop_data', Driver: 'local', Status: { Nodes: ['manager-1'] } }],
    })
    t.match((await get('viewer', `/volumes?${filter({ dangling: ['true'] })}`)).text, '"Volumes":[]')
    t.same(engine.seen, [])
  },
)

t.test('followed logs end when an admin moves the service into another stack', async (t) => {
  const logs = await open(served.socketOf('reader'), '/services/shop_web/logs?stdout=1&follow=1')
  const closed = new Promise((resolve) => logs.incoming.once('close', resolve))
  change('service', 'idshopservice', { spec: { ...specOf('shop'), Labels: { [STACK_LABEL]: 'blog' } } })
  await closed
  t.notOk(logs.incoming.complete)
})

t.test("case 34: below deployer, logs come without the engine's details, which may hold the environment", async (t) => {
  const asked: unknown[] = []
  cluster.logs = async function* (_task, { details }) {
    asked.push(details)
    yield* []
  }
  for (const user of ['operator', 'deployer'] as const) await get(user, '/tasks/idshoptask/logs?stdout=1&details=1')
  t.same(asked, [false, true])
})

t.test(
  'an operator scales a service whose image the docker CLI spells in another way, but changes no image',
  async (t) => {
    const withImage = (Image: string) => ({
      Name: 'shop_api',
      Labels: { [STACK_LABEL]: 'shop' },
      TaskTemplate: { ContainerSpec: { Image } },
    })
    for (const [stored, sent, status] of [
      ['nginx', 'nginx:latest', 200],
      ['docker.io/library/nginx:1', 'nginx:1', 200],
      ['nginx', 'nginx:1', 403],
      ['example.com/app:1', 'docker.io/example.com/app:1', 403],
    ] as const) {
      served.reset()
      await ask(served.socketOf('admin'), 'POST', '/services/create', { body: withImage(stored) })
      const path = `/services/shop_api/update?version=${cluster.store.byName('service', 'shop_api')?.meta.version}`
      const body = { ...withImage(sent), Mode: { Replicated: { Replicas: 2 } } }
      t.equal((await ask(served.socketOf('operator'), 'POST', path, { body })).status, status, `${stored} as ${sent}`)
    }
  },
)
