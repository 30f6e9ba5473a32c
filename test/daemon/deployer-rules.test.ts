// What a deployer may not write, through the API: each request is refused, changes nothing, and leaves an audit record.

import { posix } from 'node:path'
import t, { type Test } from 'tap'
import { decodeLogin, encodeLogin } from '../../src/api/images/registry-login.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { newTask } from '../../src/manager/orchestrator/new-task.ts'
import { storingMovedIn } from '../../src/manager/volumes/records/compose-folder-edits.ts'
import type { Answer } from '../support/api-client.ts'
import { type DeployerApi, deployerApi, type Extra, FILE, inStack, serviceOf } from '../support/deployer-api.ts'
import { bind, CASES, EXCEPTIONS, mount, network, port, route, volume } from '../support/deployer-cases.ts'

async function withExceptions(t: Test): Promise<DeployerApi> {
  const api = await deployerApi(t)
  await api.admin.ask('POST', '/swarmd/stacks/shop/allow', { body: EXCEPTIONS })
  await api.admin.swarmctl('swarm', 'update', '--label-add', 'io.swarmctl.host-access=allow')
  return api
}

const create = ({ ci }: DeployerApi, kind: string, body: object): Promise<Answer> =>
  ci.ask('POST', `/${kind}s/create`, { body })
const shop = (name: string, extra: Extra = {}): ServiceSpec => serviceOf('shop', name, extra)

async function outcomeOf(
  api: DeployerApi,
  send: () => Promise<Answer>,
): Promise<Answer & { readonly changed: boolean }> {
  const before = api.objects()
  const answer = await send()
  const after = api.objects()
  return { ...answer, changed: after.length !== before.length || after.some((object, at) => object !== before[at]) }
}

async function harmless(t: Test, api: DeployerApi, send: () => Promise<Answer>): Promise<Answer> {
  const outcome = await outcomeOf(api, send)
  t.ok(outcome.status >= 400 && !outcome.changed, outcome.text)
  return outcome
}

async function refused(t: Test, api: DeployerApi, rule: string, send: () => Promise<Answer>): Promise<string> {
  const { status, message, changed } = await outcomeOf(api, send)
  t.same([status, ruleIn(message), changed], [403, rule, false], message)
  return message
}

function ruleIn(message: string): string {
  return /\(rule ([\w-]+)\)/.exec(message)?.[1] ?? message
}

async function accepted(t: Test, answer: Promise<Answer>): Promise<void> {
  const { status, text } = await answer
  t.ok(status < 300, text)
}

t.test('the cases, at create and at update (case 16)', async (t) => {
  const api = await withExceptions(t)
  await accepted(t, create(api, 'service', shop('app')))
  for (const [number, what, rule, extra] of CASES) {
    const outcomes = [
      await outcomeOf(api, () => create(api, 'service', shop('new', extra))),
      await outcomeOf(api, () => api.update(api.ci, shop('app', extra))),
    ]
    const tellsMore = (message: string): boolean => message.includes('blog') && !/blog/i.test(JSON.stringify(extra))
    const found = outcomes.map(({ status, message, changed }) => [status, ruleIn(message), changed, tellsMore(message)])
    t.same(found, Array(2).fill([403, rule, false, false]), `case ${number}: ${what}`)
  }
})

t.test('a refusal names the rule and one command for all exceptions, and the audit log has it', async (t) => {
  const api = await deployerApi(t)
  const spec = shop('app', { ...route('shop.example.com'), ...port({ PublishedPort: 8080 }), ...bind('/srv/shop') })
  const command = 'stack allow shop --folder /srv/shop --port 8080 --host shop.example.com'
  t.equal(
    await refused(t, api, 'bind-mount', () => create(api, 'service', spec)),
    `service shop_app binds /srv/shop of its node (rule bind-mount). An admin can allow it: swarmctl ${command}`,
  )
  const record = await api.recordOf('refused')
  t.match(record, { User: 'ci', Reason: 'bind-mount', Objects: [{ Name: 'shop_app', Stack: 'shop' }] })
  t.equal((await api.admin.swarmctl(...command.split(' '))).code, 0)
  await accepted(t, create(api, 'service', spec))
  t.match(
    await refused(t, api, 'bind-mount', () => create(api, 'service', shop('b', bind('/var/run/docker.sock')))),
    /Only an admin/,
  )
})

t.test('what stays inside the stack and its exceptions is accepted', async (t) => {
  const api = await withExceptions(t)
  const extras: readonly Extra[] = [
    bind('/srv/shop/'),
    bind('/srv/media', { ReadOnly: true }),
    volume('shop_data', { Subpath: 'a', Labels: inStack('shop', { 'io.swarmctl.copies': '1' }) }),
    volume('{{.Service.Name}}-{{.Task.Slot}}'),
    mount({ Type: 'volume' }),
    mount({ Type: 'tmpfs', TmpfsOptions: { SizeBytes: 1024, Options: [['noexec']] } }),
    port({ PublishedPort: 8080 }),
    network('none'),
    network('shop_default', 'web', 'api.example.com'),
    { ...network('front', 'shop_api'), container: { Hostname: '{{.Service.Name}}-{{.Task.Slot}}' } },
    route('a.shop.example.com', {
      maintenance: 'true',
      'maintenance-page': 'page',
      'forward-auth': 'http://auth:9091/',
    }),
    route('b.shop.example.com', { 'forward-auth': 'http://blog_web/verify' }),
    { labels: { 'io.swarmctl.depends-on': 'shop_db:healthy', 'io.swarmctl.container.shm-size': '1g' } },
    {
      container: {
        CapabilityDrop: ['ALL'],
        CapabilityAdd: ['CAP_NET_BIND_SERVICE'],
        Sysctls: { 'net.core.somaxconn': '1024' },
      },
    },
    {
      task: {
        LogDriver: { Name: 'json-file', Options: { 'max-size': '1m' } },
        Placement: { Constraints: ['node.role==manager'] },
      },
    },
  ]
  for (const [at, extra] of extras.entries()) await accepted(t, create(api, 'service', shop(`s${at}`, extra)))
  await accepted(t, create(api, 'service', shop('db', network('front', 'db'))))
})

t.test('case 29: a service may not hide a name that a neighbour uses on another network', async (t) => {
  const api = await withExceptions(t)
  for (const name of ['web', 'postgres'])
    await refused(t, api, 'alias', () => create(api, 'service', shop(name, network('front', name))))
})

t.test("case 25, 36: another stack's network, secret and config are refused as absent ones are", async (t) => {
  const api = await withExceptions(t)
  const uses: readonly ((
    stack: string,
    id: (kind: 'network' | 'secret' | 'config', name: string) => string,
  ) => Extra)[] = [
    (stack) => network(`${stack}_default`),
    (_, id) => network(id('network', 'blog_default')),
    (stack, id) => ({
      container: { Secrets: [{ File: FILE, SecretID: id('secret', 'blog_key'), SecretName: `${stack}_key` }] },
    }),
    (stack, id) => ({
      container: { Configs: [{ File: FILE, ConfigID: id('config', 'blog_page'), ConfigName: `${stack}_page` }] },
    }),
    (stack) => route('shop.example.com', { maintenance: 'true', 'maintenance-page': `${stack}_page` }),
    (stack) => route('shop.example.com', { 'basic-auth': `${stack}_key` }),
    (stack) => route('shop.example.com', { certificate: `${stack}_key` }),
  ]
  for (const use of uses) {
    const hidden = await harmless(t, api, () => create(api, 'service', shop('new', use('blog', api.idOf))))
    const absent = await create(
      api,
      'service',
      shop(
        'new',
        use('none', () => 'none_id'),
      ),
    )
    t.match(hidden.message, 'not found')
    const expected = absent.message.replace('none_id', api.idOf('network', 'blog_default')).replace('none', 'blog')
    t.same([hidden.status, hidden.message], [absent.status, expected])
  }
})

t.test('case 25, 36: a deployer of all stacks does not mix them', async (t) => {
  const api = await withExceptions(t)
  const all = { ...api, ci: await api.user('all', { role: 'deployer' }) }
  const secret = { File: FILE, SecretID: api.idOf('secret', 'blog_key'), SecretName: 'blog_key' }
  const cases = {
    'foreign-secret': { container: { Secrets: [secret] } },
    network: network('blog_default'),
    route: route('shop.example.com', { maintenance: 'true', 'maintenance-page': 'blog_page' }),
    'bind-mount': bind('/'),
    stack: { service: { Labels: {} } },
  }
  for (const [rule, extra] of Object.entries(cases))
    await refused(t, api, rule, () => create(all, 'service', shop('new', extra)))
  await api.make('network', { Name: 'spare', Driver: 'overlay' })
  await refused(t, api, 'name', () => create(all, 'service', serviceOf('swarmctl', 'proxy')))
  await refused(t, api, 'stack', () => all.ci.ask('DELETE', '/networks/spare'))
  await accepted(t, create(all, 'service', serviceOf('wiki', 'web')))
})

t.test('case 18: a volume that was made earlier with options stays closed', async (t) => {
  const api = await withExceptions(t)
  const DriverConfig = { Options: { type: 'none', o: 'bind', device: '/' } }
  await api.make('service', shop('app', volume('shop_root', { DriverConfig })))
  await refused(t, api, 'volume-driver', () => create(api, 'service', shop('new', volume('shop_root'))))
  await refused(t, api, 'volume-driver', () => api.update(api.ci, shop('app', volume('shop_root'))))
  await refused(t, api, 'volume-driver', () => api.update(api.ci, shop('app')))
  await refused(t, api, 'volume-driver', () => api.ci.ask('DELETE', '/services/shop_app'))
  await api.make(
    'service',
    shop('nfs', volume('shop_nfs', { DriverConfig: { Options: { type: 'nfs', device: ':/' } } })),
  )
  await refused(t, api, 'remote-volume', () => create(api, 'service', shop('new', volume('shop_nfs'))))
  api.addVolume('shop_disk', { storage: 'fixed' })
  await refused(t, api, 'volume-driver', () => create(api, 'service', shop('new', volume('shop_disk'))))
})

t.test('case 37, 40, 41: the cluster, images and the data of volumes are for admins', async (t) => {
  const api = await deployerApi(t)
  api.addVolume('shop_data', { spec: { Name: 'shop_data', Labels: inStack('shop') } })
  for (const request of [
    `POST /swarm/update?version=${api.cluster.store.cluster()?.meta.version}`,
    'POST /swarmd/images/push',
    'POST /images/app/tag?repo=other',
    'POST /volumes/create',
    'POST /swarmd/volumes/shop_data/copy',
    'GET /swarmd/volumes/shop_data/archive',
    'DELETE /swarmd/volumes/shop_data',
    'DELETE /swarmd/stacks/shop/volumes',
    'POST /swarmd/routes/renew?host=news.example.com',
    'POST /networks/prune',
  ]) {
    const [method = '', path = ''] = request.split(' ')
    t.match(await outcomeOf(api, () => api.ci.ask(method, path)), { status: 403, changed: false }, request)
  }
})

t.test('case 39: a rollback does not take the role from a Docker socket', async (t) => {
  const api = await deployerApi(t)
  const socket = bind('/var/run/docker.sock')
  await api.make('service', shop('app', socket))
  const limited = shop('app', { ...socket, labels: { 'io.swarmctl.docker-socket.role': 'viewer' } })
  await accepted(t, api.update(api.admin, limited))
  await refused(t, api, 'bind-mount', () => api.update(api.ci, limited, '&rollback=previous'))
  await refused(t, api, 'bind-mount', () => api.update(api.ci, shop('app', socket)))
})

t.test('case 18: tasks tell their worker which volumes a deployer has named', async (t) => {
  const api = await deployerApi(t)
  const mounting = (...names: readonly string[]): ServiceSpec =>
    shop('app', { container: { Mounts: names.map((Source) => ({ Type: 'volume', Source, Target: `/${Source}` })) } })
  const request = { id: 'task', slot: 1, nodeId: '', desiredState: 'running', origin: { kind: 'replica' } } as const
  const told = () => newTask(api.cluster.store.byName('service', 'shop_app')!, undefined, request, 0).plainVolumes
  await create(api, 'service', mounting('shop_a'))
  await api.update(api.admin, mounting('shop_a', 'shop_b'))
  await api.update(api.ci, mounting('shop_b', 'shop_c'))
  t.same(told(), ['shop_a', 'shop_c'])
  await api.update(api.admin, mounting('shop_b', 'shop_c'))
  t.same(told(), ['shop_a', 'shop_c'], 'such an update may keep the target of a rollback')
  await api.update(api.admin, mounting('shop_b', 'shop_c'))
  t.same(told(), ['shop_c'])
})

t.test(
  'case 26, 27: a name that begins with the stack does not give it the data or names of a longer one',
  async (t) => {
    const api = await withExceptions(t)
    const slots = [{ service: 'shop_old_db', serviceId: 'removed', slot: 1, stack: 'shop_old' }]
    api.addVolume('shop_old_data', { slots })
    api.addVolume('shop_compose', { spec: { Name: 'shop_compose', Labels: { 'com.docker.compose.project': 'shop' } } })
    for (const name of ['shop_old_data', 'shop_compose', 'shop_{{.Node.Hostname}}'])
      await refused(t, api, 'foreign-volume', () => create(api, 'service', shop('new', volume(name))))

    await accepted(t, create(api, 'service', shop('eu_db', volume('shop_eu_data'))))
    const eu = { ...api, ci: await api.user('eu', { role: 'deployer', stacks: ['shop_eu'] }) }
    const own = volume('shop_eu_data', { Labels: inStack('shop_eu') })
    await refused(t, api, 'foreign-volume', () => create(eu, 'service', serviceOf('shop_eu', 'new', own)))
    await refused(t, api, 'name', () => create(api, 'service', shop('eu_web')))
    await refused(t, api, 'name', () =>
      create(api, 'secret', { Name: 'shop_eu_key', Labels: inStack('shop'), Data: 'eA==' }),
    )
    const taken = await harmless(t, api, () => create(eu, 'service', serviceOf('shop_eu', 'db')))
    t.same([taken.status, taken.message], [409, 'service shop_eu_db: the name is in use outside its stack'])
  },
)

t.test(
  "another stack's volume is found by a previous spec and by a template, its port also in host mode",
  async (t) => {
    const api = await withExceptions(t)
    const blog = (name: string, extra: Extra = {}): ServiceSpec => serviceOf('blog', name, extra)
    await api.make('service', blog('earlier', volume('shop_earlier')))
    await accepted(t, api.update(api.admin, blog('earlier')))
    await api.make('service', blog('slots', volume('shop_slot{{.Task.Slot}}')))
    await api.make('service', blog('host', port({ PublishedPort: 8080, PublishMode: 'host' })))
    for (const name of ['shop_earlier', 'shop_slot1', 'shop_ear{{.Node.ID}}'])
      await refused(t, api, 'foreign-volume', () => create(api, 'service', shop('new', volume(name))))
    await refused(t, api, 'port', () =>
      create(api, 'service', shop('new', port({ PublishedPort: 8080, PublishMode: 'host' }))),
    )
  },
)

t.test("case 28: the stack's label and the name decide, and cannot change", async (t) => {
  const api = await withExceptions(t)
  await api.make('service', shop('app'))
  for (const Labels of [{}, inStack('blog'), inStack('')]) {
    await refused(t, api, 'stack', () => create(api, 'service', { ...shop('new'), Labels }))
    await refused(t, api, 'stack', () => api.update(api.ci, { ...shop('app'), Labels }))
    const path = `/secrets/shop_key/update?version=${api.cluster.store.byName('secret', 'shop_key')?.meta.version}`
    await refused(t, api, 'stack', () => api.ci.ask('POST', path, { body: { Name: 'shop_key', Labels } }))
  }
  for (const Name of ['blog_new', 'shop', 'Shop_new', undefined])
    await refused(t, api, 'name', () => create(api, 'service', { ...shop('new'), Name }))
})

t.test('case 36, 43: secrets and configs', async (t) => {
  const api = await withExceptions(t)
  const Labels = inStack('shop')
  await refused(t, api, 'secret-driver', () =>
    create(api, 'secret', { Name: 'shop_db', Labels, Driver: { Name: 'vault' } }),
  )
  const newer = { Name: 'shop_new', Labels: inStack('shop', { 'io.swarmctl.version-of': 'blog_page' }), Data: 'eA==' }
  await refused(t, api, 'name', () => create(api, 'config', newer))
  await api.make('secret', { Name: 'shop_vault', Labels, Driver: { Name: 'vault' } })
  const path = `/secrets/shop_vault/update?version=${api.cluster.store.byName('secret', 'shop_vault')?.meta.version}`
  const body = { Name: 'shop_vault', Labels: inStack('shop', { path: 'blog' }) }
  await refused(t, api, 'secret-driver', () => api.ci.ask('POST', path, { body }))
  const Templating = { Name: 'golang' }
  await accepted(t, create(api, 'config', { Name: 'shop_conf', Labels, Templating, Data: btoa('{{secret "file"}}') }))
})

t.test('case 22, 25: networks', async (t) => {
  const api = await withExceptions(t)
  const own = { Name: 'shop_new', Driver: 'overlay', Labels: inStack('shop') }
  const subnet = (Subnet: string): object => ({ ...own, IPAM: { Config: [{ Subnet }] } })
  await refused(t, api, 'network', () => create(api, 'network', { ...own, Driver: 'macvlan', Scope: 'swarm' }))
  for (const body of [
    subnet('203.0.113.0/24'),
    subnet('172.16.0.0/12'),
    { ...own, Options: { 'com.docker.network.driver.overlay.vxlanid_list': '7' } },
  ])
    await refused(t, api, 'network-option', () => create(api, 'network', body))
  const taken = api.cluster.store.byName('network', 'blog_default')!.allocated!.subnets[0]!.subnet
  const overlap = await harmless(t, api, () => create(api, 'network', subnet(taken)))
  t.match(overlap, { status: 403, message: /overlaps/ })
  t.notMatch(overlap.message, 'blog')
  await accepted(t, create(api, 'network', own))
  await refused(t, api, 'stack', () => api.ci.ask('DELETE', '/networks/front'))
  await harmless(t, api, () => api.ci.ask('DELETE', '/networks/ingress'))
})

t.test('what another stack uses cannot be removed, and the refusal does not name it', async (t) => {
  const api = await withExceptions(t)
  const Secrets = [{ File: FILE, SecretID: api.idOf('secret', 'shop_key'), SecretName: 'shop_key' }]
  const page = route('x.example.com', { maintenance: 'true', 'maintenance-page': 'shop_page' })
  await api.make('service', serviceOf('blog', 'guest', { ...network('shop_default'), ...page, container: { Secrets } }))
  for (const [kind, name] of [
    ['network', 'shop_default'],
    ['secret', 'shop_key'],
    ['config', 'shop_page'],
  ]) {
    const { status, message } = await harmless(t, api, () => api.ci.ask('DELETE', `/${kind}s/${name}`))
    t.same([status, message], [400, `${kind} ${name} is in use outside its stack`])
  }
})

t.test('case 35: a service cannot stand in for the login server of another stack', async (t) => {
  const api = await withExceptions(t)
  const guarded = { ...route('x.example.com', { 'forward-auth': 'http://auth/' }), ...network('front') }
  await api.make('service', serviceOf('blog', 'guarded', guarded))
  await refused(t, api, 'route', () => create(api, 'service', shop('auth', network('front', 'auth'))))
})

t.test(
  'a service with rights on its node can be scaled, restarted, cleared and removed, but not changed',
  async (t) => {
    const api = await withExceptions(t)
    const Secrets = [{ File: FILE, SecretID: api.idOf('secret', 'blog_key'), SecretName: 'blog_key' }]
    for (const [rule, given] of Object.entries<Extra>({
      'bind-mount': bind('/'),
      'foreign-secret': { container: { Secrets } },
    })) {
      const spec = (container: Extra['container'] = {}, more: Extra = {}): ServiceSpec =>
        shop('agent', { ...more, container: { ...given.container, ...container } })
      await api.make('service', spec())
      const Configs = [{ File: FILE, ConfigID: api.idOf('config', 'shop_page'), ConfigName: 'shop_page' }]
      for (const change of [
        { Image: 'app:2' },
        { Args: ['sh'] },
        { Env: ['A=1'] },
        { Healthcheck: { Test: ['CMD', 'id'] } },
      ])
        t.match(await refused(t, api, rule, () => api.update(api.ci, spec(change))), 'so a deployer may not change it')
      await harmless(t, api, () => api.update(api.ci, spec({ Configs })))
      await accepted(
        t,
        api.update(api.ci, spec({}, { task: { ForceUpdate: 1 }, service: { Mode: { Replicated: { Replicas: 3 } } } })),
      )
      await accepted(t, api.update(api.ci, shop('agent', { container: { Image: 'app:2' } })))
      await t.test('case 16: a rollback does not bring the rights back', async (t) => {
        await harmless(t, api, () => api.update(api.ci, shop('agent'), '&rollback=previous'))
      })
      await accepted(t, api.ci.ask('DELETE', '/services/shop_agent'))
    }
  },
)

t.test("an admin's port, route, log driver and NFS volume stay while the deployer changes the rest", async (t) => {
  const api = await deployerApi(t)
  await api.make('config', { Name: 'page', Data: 'eA==' })
  const spec = (Image: string, address = 'udp://192.0.2.1:12201', device = ':/shop'): ServiceSpec =>
    shop('app', {
      ...port({ PublishedPort: 80 }),
      ...route('news.example.com/shop', { maintenance: 'true', 'maintenance-page': 'page' }),
      container: { Image, ...volume('shop_files', { DriverConfig: { Options: { type: 'nfs', device } } }).container },
      task: { LogDriver: { Name: 'gelf', Options: { 'gelf-address': address } } },
    })
  await api.admin.ask('DELETE', '/configs/shop_page')
  await api.make('service', spec('app:1'))
  await accepted(t, api.update(api.ci, spec('app:2')))
  await refused(t, api, 'log-driver', () => api.update(api.ci, spec('app:2', 'udp://192.0.2.2:1')))
  await refused(t, api, 'remote-volume', () => api.update(api.ci, spec('app:2', undefined, ':/')))
})

t.test('a deployer keeps the node of a port, and changes it only with an exception for that port', async (t) => {
  const api = await deployerApi(t)
  const on = (node: string) => ({ ...port({ PublishedPort: 5432 }), labels: { 'io.swarmctl.publish-on': node } })
  await api.make('service', shop('db', on('n1')))
  await accepted(t, api.update(api.ci, shop('db', { ...on('n1'), container: { Image: 'app:2' } })))
  await refused(t, api, 'port', () => api.update(api.ci, shop('db', on('every-node'))))
  await refused(t, api, 'port', () => api.update(api.ci, shop('db', port({ PublishedPort: 5432 }))))
})

t.test('case 45: a port that an admin has published on one address stays there', async (t) => {
  const api = await deployerApi(t)
  const open = port({ PublishedPort: 5432 })
  const local = { ...open, labels: { 'io.swarmctl.publish.5432/tcp': '127.0.0.1' } }
  await api.make('service', shop('db', local))
  await accepted(t, api.update(api.ci, shop('db', { ...local, container: { Image: 'app:2' } })))
  await refused(t, api, 'port', () => api.update(api.ci, shop('db', open)))
})

t.test('case 40: a stored registry login follows a deployer to another tag, but not to another image', async (t) => {
  const api = await deployerApi(t)
  const image = (Image: string): ServiceSpec => shop('app', { container: { Image } })
  const login = (password: string) => ({ 'x-registry-auth': encodeLogin({ username: 'u', password }) })
  const password = (): string | undefined =>
    decodeLogin(api.cluster.store.byName('service', 'shop_app')!.registryAuth).password
  await api.admin.ask('POST', '/services/create', { body: image('hub.example.com/shop:1'), headers: login('admin') })
  await accepted(t, api.update(api.ci, image('hub.example.com/shop:2')))
  t.equal(password(), 'admin')
  t.match((await api.update(api.ci, image('hub.example.com/blog:1'))).text, 'loses its registry login')
  t.equal(password(), undefined)
  await accepted(t, api.update(api.ci, image('hub.example.com/blog:2'), '&registryAuthFrom=previous-spec'))
  t.equal(password(), undefined)
  await accepted(t, api.update(api.ci, image('hub.example.com/own:1'), '', login('own')))
  t.equal(password(), 'own')
})

t.test('case 31: nothing commits after the right or the exception is gone', async (t) => {
  const api = await withExceptions(t)
  const { cluster } = api
  const losses = {
    stack: () => ({
      ...cluster.store.byName('stack', 'shop')!,
      exceptions: { networks: [], hosts: [], ports: [], folders: [], secrets: [], configs: [], volumes: [] },
    }),
    user: () => ({ ...cluster.store.byName('user', 'ci')!, rights: { role: 'viewer' as const } }),
  }
  for (const [kind, lose] of Object.entries(losses)) {
    cluster.beforeApply = () => {
      cluster.beforeApply = () => {}
      const object = lose()
      cluster.apply([{ kind: 'update', object, expectedVersion: object.meta.version }])
    }
    // The authorizer may close the connection of a user who has lost a right.
    await create(api, 'service', shop('new', kind === 'stack' ? bind('/srv/shop') : {})).catch(() => {})
    t.equal(cluster.store.byName('service', 'shop_new'), undefined, kind)
  }
})

t.test("a deployer may mount exactly the stack's folders from Compose", async (t) => {
  const api = await deployerApi(t)
  const folder = (Name: string, Path: string, more = {}): object => ({
    Name,
    Path,
    RealPath: Path,
    NodeID: 'n',
    ...more,
  })
  const Folders = [
    folder('./data', '/root/shop/data'),
    folder('./seen', '/root/shop/seen', { IsReadOnly: true }),
    folder('./site', '/root/shop/site', { IsLocking: true }),
    folder('./link', '/root/shop/link', { RealPath: '/etc' }),
    folder('./etc', '/root/shop/etc', { RealPath: '/etc', LastLink: '/root/shop/etc' }),
    folder('./proc', '/root/shop/proc', { RealPath: '/proc' }),
    folder('./var/run', '/root/shop/var/run', { RealPath: '/var/run', LastLink: '/root/shop/var' }),
    folder('./moved', '/root/shop/moved', { RealPath: '/root/disk/moved', LastLink: '/root/shop' }),
    folder('./gone', '/root/shop/gone', { IsInVolume: true }),
    folder('~/.ssh', '/root/.ssh'),
  ]
  await accepted(t, api.admin.ask('POST', '/swarmd/stacks/shop/moved-in', { body: { Folders } }))
  await accepted(t, create(api, 'service', shop('own', bind('/root/shop/data'))))
  await accepted(t, create(api, 'service', shop('moved', bind('/root/shop/moved'))))
  for (const name of ['data/sub', 'other', 'seen', 'site', 'link', 'etc', 'proc', 'var/run', 'gone', '../.ssh'])
    await refused(t, api, 'bind-mount', () =>
      create(api, 'service', shop('new', bind(posix.resolve('/root/shop', name)))),
    )
  const allow = (path: string): Promise<Answer> =>
    api.admin.ask('POST', '/swarmd/stacks/shop/allow', { body: { Folders: [path] } })
  for (const path of ['/root/.ssh', '/root/shop/link']) await harmless(t, api, () => allow(path))
  await accepted(t, allow('/root/shop/site'))
  await accepted(t, create(api, 'service', shop('site', bind('/root/shop/site'))))
})

t.test('only an admin learns which objects the routes of a stack have passed over', async (t) => {
  const { cluster, admin, ci } = await deployerApi(t)
  cluster.apply(storingMovedIn(cluster.store, 'shop', { PassedOver: [{ Service: 'shop_web', ID: 's1' }] }, 'r', 0))
  const answers = await Promise.all([admin, ci].map((one) => one.ask('GET', '/swarmd/stacks/shop/moved-in')))
  t.same(
    answers.map(({ status, text }) => [status, text.includes('s1')]),
    [
      [200, true],
      [200, false],
    ],
  )
})
