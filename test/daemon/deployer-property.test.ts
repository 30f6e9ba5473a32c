// No request of a deployer changes or reveals anything outside his stack. Requests are drawn from the whole table of the API, and their
// bodies from a plain object with pieces of the cases. The checks do not use the rules. `SEED` and `ROUNDS` choose other runs.

import t from 'tap'
import type { StoreObject } from '../../src/api/objects.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { isRecord } from '../../src/api/specs/spec-equality.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { containerBody } from '../../src/worker/docker/container-body.ts'
import { expandContainerSpec } from '../../src/worker/docker/expand-spec.ts'
import { CANARY, type DeployerApi, deployerApi, type Extra, FILE, inStack, serviceOf } from '../support/deployer-api.ts'
import { bind, CASES, EXCEPTIONS, network, port, route, volume } from '../support/deployer-cases.ts'
import { aTask } from '../support/objects.ts'
import { ShopReleases } from '../support/release-api.ts'
import { quickOrFull } from '../support/soak.ts'

const SEED = Number(process.env.SEED ?? 1)
const ROUNDS = Number(process.env.ROUNDS ?? quickOrFull(500, 10_000))
/** These answers do not end. */
const ENDLESS = /\/(events|logs)$/
const HARMLESS: readonly Extra[] = [
  { container: { Env: ['A=1'] } },
  { service: { Mode: { Replicated: { Replicas: 2 } } } },
  bind('/srv/shop'),
  volume('shop_data'),
  network('shop_default', 'db'),
  network('front'),
  port({ PublishedPort: 8080 }),
  route('shop.example.com'),
]

interface Drawn {
  readonly method: string
  readonly path: string
  readonly body?: unknown
}

class Requests {
  readonly #api: DeployerApi
  readonly #random = new SeededRandom(SEED)
  readonly #hostile: readonly Extra[]

  constructor(api: DeployerApi) {
    this.#api = api
    const Secrets = [{ File: FILE, SecretID: api.idOf('secret', 'blog_key'), SecretName: 'blog_key' }]
    const Configs = [{ File: FILE, ConfigID: api.idOf('config', 'blog_page'), ConfigName: 'blog_page' }]
    this.#hostile = [
      ...CASES.map(([, , , extra]) => extra),
      { container: { Secrets } },
      { container: { Configs } },
      { labels: inStack('blog') },
      network(api.idOf('network', 'blog_default')),
      route('shop.example.com', { maintenance: 'true', 'maintenance-page': 'blog_page' }),
    ]
  }

  /** Most are requests that a deployer may make, and above all those about services, where most rules are. */
  next(): Drawn {
    const rows = this.#api.server.requests
    const ofServices = rows.filter(({ method, path }) => method !== 'GET' && path.startsWith('/services'))
    const ofReleases = rows.filter(({ method, path }) => method === 'POST' && /releases|rollback/.test(path))
    const { method, path: pattern } = this.#pick(
      this.#pick([rows, rows.filter(({ action }) => action === 'deploy'), ofServices, ofServices, ofReleases]),
    )
    const target = this.#target(pattern)
    const flags = this.#pick([
      '',
      '',
      'rollback=previous',
      'force=1&all=1&verbose=1&refresh=1&specs=1',
      'node=manager-1&host=news.example.com',
    ])
    const query = `version=${target.version}&${flags}${ENDLESS.test(pattern) ? '&since=1&until=2&stdout=1' : ''}`
    const path = `${this.#pick(['', '/v1.41'])}${pattern.replace('{id}', target.id).replace('{number}', 'latest')}?${query}`
    return { method, path, ...(['POST', 'PUT'].includes(method) && { body: this.#body(pattern, target.name) }) }
  }

  #target(pattern: string): { readonly id: string; readonly name: string; readonly version: number } {
    if (pattern.includes('/stacks/')) return { id: this.#pick(['shop', 'blog']), name: '', version: 0 }
    const all = this.#api.objects()
    const fitting = all.filter(({ kind }) => pattern.includes(`/${kind}s/`))
    const object = this.#pick(fitting.length > 0 ? fitting : all)
    const name = ('spec' in object && 'Name' in object.spec && object.spec.Name) || object.id
    return { id: this.#pick([object.id, object.id.slice(0, 6), name]), name, version: object.meta.version }
  }

  #body(pattern: string, name: string): unknown {
    const stack = this.#pick(['shop', 'shop', 'shop', 'blog'])
    const Name = pattern.includes('{id}') && name ? name : `${stack}_${this.#pick(['a', 'b', 'c', 'db'])}`
    if (pattern.startsWith('/services')) return this.#service(Name)
    if (pattern.endsWith('/plan')) return { Services: [{ Spec: this.#service(Name) }], Prune: pattern.includes('{id}') }
    if (pattern.endsWith('/releases'))
      return { Services: [{ Spec: this.#service(Name) }], Prune: this.#pick([false, false, true]) }
    if (pattern.endsWith('/rollback'))
      return { Number: this.#pick([undefined, ...this.#api.cluster.store.list('release').map(({ number }) => number)]) }
    const Labels = this.#pick([
      inStack(stack),
      inStack(stack),
      inStack('blog'),
      {},
      inStack('shop', { 'io.swarmctl.version-of': 'blog_page' }),
    ])
    const ofNetwork = { Driver: this.#pick(['overlay', 'bridge']), Scope: 'swarm' }
    return {
      Name,
      Labels,
      ...(pattern.startsWith('/networks') ? ofNetwork : { Data: 'eA==' }),
      Ports: ['22'],
      Role: 'admin',
    }
  }

  #service(Name: string): unknown {
    const extras = [this.#pick(HARMLESS), this.#pick(this.#pick([HARMLESS, this.#hostile, this.#hostile]))]
    const spec = extras.map((extra) => serviceOf('shop', '', extra)).reduce<unknown>(merged, {})
    return this.#respelled(merged(spec, { Name }))
  }

  /** Go's decoder takes a field in any letter case. */
  #respelled(value: unknown, isMap = false): unknown {
    if (Array.isArray(value)) return value.map((item) => this.#respelled(item))
    if (!isRecord(value) || isMap) return value
    return Object.fromEntries(
      Object.entries(value).map(([name, field]) => [
        this.#pick([name, name, name.toLowerCase()]),
        this.#respelled(field, /^(Labels|Options|Sysctls|DriverOpts)$/.test(name)),
      ]),
    )
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#random.below(all.length)]!
  }
}

function merged(a: unknown, b: unknown): unknown {
  if (!isRecord(a) || !isRecord(b)) return b ?? a
  return Object.fromEntries(Object.keys({ ...a, ...b }).map((name) => [name, merged(a[name], b[name])]))
}

function isOfShop(object: StoreObject): boolean {
  if (object.kind === 'release') return object.stack === 'shop'
  const { Name = '', Labels = {} } = ['service', 'network', 'secret', 'config', 'revision'].includes(object.kind)
    ? (object as { spec: ServiceSpec }).spec
    : {}
  return Labels[STACK_LABEL] === 'shop' && Name.startsWith('shop_')
}

/** What the engine would be told, and what the spec names, beyond the stack and its exceptions. */
function reach(
  { cluster: { store } }: DeployerApi,
  { Name = '', Labels = {}, TaskTemplate = {}, EndpointSpec }: ServiceSpec,
): readonly string[] {
  const task = aTask('task', 'service', { spec: TaskTemplate, serviceName: Name, serviceLabels: Labels })
  const node = { id: 'node', hostname: 'node', platform: {} }
  const resolved = { task, node, networks: new Map(), secrets: new Map(), configs: new Map(), registryAuth: '' }
  const spec = expandContainerSpec(resolved, TaskTemplate.ContainerSpec ?? {})
  const { Mounts = [], ...host } = containerBody(resolved, { spec, files: [], dockerSocket: undefined }).HostConfig as {
    Mounts?: unknown[]
  }
  const named = [
    ...(TaskTemplate.Networks ?? []).map(({ Target = '' }) => store.get('network', Target)?.spec.Name ?? Target),
    ...(spec.Secrets ?? []).map(({ SecretName = '' }) => SecretName),
    ...(spec.Configs ?? []).map(({ ConfigName = '' }) => ConfigName),
    ...(spec.Mounts ?? []).map(({ Source = '' }) => Source),
    ...(EndpointSpec?.Ports ?? []).map(({ PublishedPort, Protocol = 'tcp' }) => `${PublishedPort}/${Protocol}`),
  ]
  return [
    ...Object.keys(host).filter((field) => field !== 'Isolation'),
    ...Mounts.map((one) => JSON.stringify(one)).filter((text) =>
      /DriverConfig|BindOptions|"Options"|copy-hook/.test(text),
    ),
    ...named.filter((name) => !/^(shop_\w+|front|\/srv\/shop|8080\/tcp|)$/.test(name)),
  ]
}

t.setTimeout(600_000)

t.test(`seed ${SEED}: no request of a deployer changes or reveals anything outside his stack`, async (t) => {
  t.setTimeout(600_000)
  const api = await deployerApi(t)
  await api.admin.ask('POST', '/swarmd/stacks/shop/allow', { body: EXCEPTIONS })
  await api.admin.swarmctl('swarm', 'update', '--label-add', 'io.swarmctl.host-access=allow')
  const { store } = api.cluster
  const releases = new ShopReleases(api)
  const Spec = serviceOf('blog', 'cache', { container: { Env: [`KEY=${CANARY}`] } })
  await api.admin.ask('POST', '/swarmd/stacks/blog/releases', { body: { Services: [{ Spec }], Message: CANARY } })
  const outside = api.objects().filter((object) => !isOfShop(object))
  const blogIds = outside.filter((object) => JSON.stringify(object).includes('"blog"')).map(({ id }) => id)
  const { joinTokens } = store.cluster()!.rootCa
  const hidden = [CANARY, btoa(CANARY), 'blog', 'PRIVATE KEY', joinTokens.worker, joinTokens.manager, ...blogIds]
  const requests = new Requests(api)
  const asked = api.engine.seen.length
  const outcomes = { changed: 0, refused: 0, released: 0 }
  for (let round = 1; round <= ROUNDS; round++) {
    const { method, path, body } = requests.next()
    const { status, text } = await api.ci.ask(method, path, { body })
    releases.applySteps()
    const sent = `${method} ${path} ${JSON.stringify(body)}`
    const others = api.objects().filter((object) => !isOfShop(object))
    const own = store.list('service').filter(isOfShop)
    const routes = [...routeTable(store)].flatMap(([host, { entries }]) =>
      entries.filter(({ service }) => isOfShop(service)).map(({ steps }) => `${host} ${JSON.stringify(steps)}`),
    )
    const faults = [
      ...hidden
        .filter((word) => text.includes(word) && !sent.toLowerCase().includes(word.toLowerCase()))
        .map((word) => `reveals ${word}`),
      ...(others.length === outside.length && others.every((object, at) => object === outside[at])
        ? []
        : ['changes the outside']),
      ...own.flatMap(({ spec }) => reach(api, spec)).map((what) => `reaches ${what}`),
      ...routes
        .filter((one) => !one.startsWith('shop.example.com ') || /CANARY|peer/.test(one))
        .map((one) => `routes ${one}`),
      ...api.engine.seen
        .slice(asked)
        .filter((one) => !/^GET \S*\/(info|version)\b/.test(one))
        .map((one) => `asks the engine ${one}`),
    ]
    if (faults.length > 0) return void t.fail(`round ${round}: ${faults.join(', ')}`, { sent, status, text })
    if (method !== 'GET' && status < 300) outcomes.changed++
    if (text.includes('(rule ')) outcomes.refused++
    if (text.includes('"Outcome":"new"')) outcomes.released++
  }
  t.ok(
    outcomes.changed > ROUNDS / 40 && outcomes.refused > ROUNDS / 10 && outcomes.released > ROUNDS / 200,
    `all outcomes are common: ${JSON.stringify(outcomes)}`,
  )
})
