// Every request of the authorizer's table, by every role, about the user's own stack and about another, on the leader and through a follower.
// Who may do what is written down here a second time, so that a wrong action in the table fails. A request that is not listed is for admins.

import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import t from 'tap'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { storedServiceSpec } from '../../src/api/validation/defaults.ts'
import type { RequestName } from '../../src/daemon/api/http/request-name.ts'
import { shownSpec } from '../../src/manager/rbac/hidden-values.ts'
import { type Answer, ask } from '../support/api-client.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { aConfig, aNetwork, aRelease, aSecret, aService, aTask, statusOf, UNSTORED } from '../support/objects.ts'
import { type Manager, serveRoles, USERS, type UserName } from '../support/served-roles.ts'
import { CREDENTIAL, ENVIRONMENT, leaksIn } from '../support/two-stacks.ts'

type Stack = 'shop' | 'blog' | 'gone'

const DEPLOYERS = ['deployer', 'deployer-of-all'] as const
const OPERATORS = ['operator', 'operator-of-all', ...DEPLOYERS] as const
const LOG_READERS = ['reader', ...OPERATORS] as const
const EVERYBODY = ['viewer', 'viewer-of-all', ...LOG_READERS] as const

interface Open {
  readonly to: readonly UserName[]
  /** `STACK` stands for the stack's name. With it, a request about a hidden stack must be answered like one about no stack. */
  readonly id?: string
  readonly query?: string
  readonly body?: (stack: Stack, rights: Rights) => unknown
  /** A list has this for each stack that the user sees. */
  readonly lists?: string
  /** The request names a stack instead of finding an object, so another stack is refused openly. */
  readonly namesStack?: true
  /** The body names the object. */
  readonly isInBody?: true
  /** the status for another stack, if it is neither 403 nor 404 */
  readonly absent?: number
  readonly reachesEngine?: true
  /** for an answer that is no success, although the user was let in */
  readonly status?: number
}

const ofStack = (stack: Stack, name: string) => ({ Name: `${stack}_${name}`, Labels: { [STACK_LABEL]: stack } })
const plain = (stack: Stack, name: string, Replicas = 1): ServiceSpec => ({
  ...ofStack(stack, name),
  TaskTemplate: { ContainerSpec: { Image: 'busybox', Env: ['A=1'] } },
  Mode: { Replicated: { Replicas } },
})
const wanted = (stack: Stack) => ({
  Networks: [],
  Secrets: [],
  Configs: [],
  Services: [{ Spec: plain(stack, 'new'), Secrets: [], Configs: [] }],
})
const payload = (stack: Stack) => ({ ...ofStack(stack, 'new'), Data: 'eA==' })
const REASON = `port 80 is in use by service blog_web: username=ann%${CREDENTIAL} ${ENVIRONMENT}`
const LOGS = '?stdout=1'
/** the version of the objects in `addSpares` */
const VERSION = '?version=VERSION'

const OF_ANOTHER_STACKS_IMAGE: Open = {
  to: DEPLOYERS,
  id: 'STACK',
  query: `?name=swarmctl.invalid/other/web:${'0'.repeat(25)}`,
  namesStack: true,
  status: 400,
}

const OPEN: Readonly<Record<string, Open>> = {
  'GET /_ping': { to: EVERYBODY },
  'HEAD /_ping': { to: EVERYBODY },
  'GET /version': { to: EVERYBODY },
  'GET /info': { to: EVERYBODY },
  'GET /events': { to: EVERYBODY, query: '?since=0&until=1790000000', lists: 'STACK_spare' },
  'GET /swarmd/feature-level': { to: EVERYBODY },
  'GET /nodes': { to: EVERYBODY },
  'GET /nodes/{id}': { to: EVERYBODY, id: NODE_ID },
  'GET /services': { to: EVERYBODY, query: '?status=true', lists: 'idSTACKservice' },
  'GET /services/{id}': { to: EVERYBODY, id: 'idSTACKservice' },
  'GET /services/{id}/logs': { to: LOG_READERS, id: 'STACK_web', query: LOGS },
  'POST /services/create': { to: DEPLOYERS, body: (stack) => plain(stack, 'new'), namesStack: true },
  'POST /services/{id}/update': {
    to: OPERATORS,
    id: 'STACK_spare',
    query: VERSION,
    body: (stack, rights) => shownSpec(plain(stack, 'spare', 2), rights),
  },
  'DELETE /services/{id}': { to: DEPLOYERS, id: 'STACK_spare' },
  'GET /tasks': { to: EVERYBODY, lists: 'idSTACKtask' },
  'GET /tasks/{id}': { to: EVERYBODY, id: 'idSTACKfailed' },
  'GET /tasks/{id}/logs': { to: LOG_READERS, id: 'idSTACKtask', query: LOGS },
  'GET /secrets': { to: EVERYBODY, lists: 'idSTACKsecret' },
  'GET /secrets/{id}': { to: EVERYBODY, id: 'STACK_key' },
  'POST /secrets/create': { to: DEPLOYERS, body: payload, namesStack: true },
  'POST /secrets/{id}/update': {
    to: DEPLOYERS,
    id: 'STACK_spare',
    query: VERSION,
    body: (stack) => ofStack(stack, 'spare'),
  },
  'DELETE /secrets/{id}': { to: DEPLOYERS, id: 'STACK_spare' },
  'GET /configs': { to: EVERYBODY, lists: 'idSTACKconfig' },
  'GET /configs/{id}': { to: EVERYBODY, id: 'STACK_conf' },
  'POST /configs/create': { to: DEPLOYERS, body: payload, namesStack: true },
  'POST /configs/{id}/update': {
    to: DEPLOYERS,
    id: 'STACK_spare',
    query: VERSION,
    body: (stack) => ofStack(stack, 'spare'),
  },
  'DELETE /configs/{id}': { to: DEPLOYERS, id: 'STACK_spare' },
  'GET /networks': { to: EVERYBODY, lists: 'idSTACKnetwork' },
  'GET /networks/{id}': { to: EVERYBODY, id: 'STACK_default', query: '?verbose=true' },
  'POST /networks/create': {
    to: DEPLOYERS,
    body: (stack) => ({ ...ofStack(stack, 'new'), Driver: 'overlay' }),
    namesStack: true,
  },
  'DELETE /networks/{id}': { to: DEPLOYERS, id: 'STACK_spare' },
  'DELETE /swarmd/network-leftovers': { to: DEPLOYERS, query: '?ids=idshopnetwork,idblognetwork' },
  'GET /volumes': { to: EVERYBODY, lists: 'STACK_data' },
  'GET /volumes/{id}': { to: EVERYBODY, id: 'STACK_data' },
  'GET /swarmd/volumes': { to: EVERYBODY, query: '?refresh=1', lists: 'idSTACKvolume' },
  'GET /swarmd/volumes/{id}': { to: EVERYBODY, id: 'idSTACKvolume' },
  'POST /swarmd/stacks/{id}/plan': { to: DEPLOYERS, id: 'STACK', body: wanted, namesStack: true },
  'GET /swarmd/stacks/{id}/guard': { to: DEPLOYERS, id: 'STACK', namesStack: true },
  'POST /swarmd/stacks/{id}/guard': { to: DEPLOYERS, id: 'STACK', namesStack: true },
  'DELETE /swarmd/stacks/{id}/guard': { to: DEPLOYERS, id: 'STACK', namesStack: true, status: 409 },
  'POST /swarmd/stacks/{id}/promote': { to: DEPLOYERS, id: 'STACK', namesStack: true, status: 409 },
  'POST /swarmd/stacks/{id}/copy/update': {
    to: DEPLOYERS,
    id: 'STACK',
    body: () => ({}),
    namesStack: true,
    status: 409,
  },
  'GET /swarmd/stacks/{id}/copy': { to: EVERYBODY, id: 'STACK', absent: 200 },
  'POST /swarmd/stacks/{id}/copy': { to: DEPLOYERS, id: 'STACK', body: () => ({}), status: 400, absent: 400 },
  'DELETE /swarmd/stacks/{id}/copy': { to: DEPLOYERS, id: 'STACK', namesStack: true, status: 409 },
  'GET /swarmd/stacks/{id}/moved-in': { to: EVERYBODY, id: 'STACK', absent: 200 },
  'GET /swarmd/stacks/{id}/written-files': { to: DEPLOYERS, id: 'STACK', absent: 200 },
  'GET /swarmd/stacks/{id}/releases': { to: EVERYBODY, id: 'STACK', absent: 200 },
  'GET /swarmd/stacks/{id}/releases/{number}': { to: EVERYBODY, id: 'STACK', query: '?specs=1' },
  'POST /swarmd/stacks/{id}/releases': {
    to: DEPLOYERS,
    id: 'STACK',
    body: (stack) => ({ Services: [{ Spec: plain(stack, 'new') }] }),
    namesStack: true,
  },
  'DELETE /swarmd/stacks/{id}/releases': { to: DEPLOYERS, id: 'STACK', absent: 204 },
  'POST /swarmd/stacks/{id}/rollback': { to: OPERATORS, id: 'STACK', body: () => ({ Number: 1 }) },
  'GET /swarmd/stacks/{id}/images/platforms': { to: DEPLOYERS, id: 'STACK', namesStack: true },
  'POST /swarmd/stacks/{id}/images/offer': OF_ANOTHER_STACKS_IMAGE,
  'POST /swarmd/stacks/{id}/images/load': OF_ANOTHER_STACKS_IMAGE,
  'POST /swarmd/stacks/{id}/images/push': OF_ANOTHER_STACKS_IMAGE,
  'POST /swarmd/plan': { to: DEPLOYERS, body: wanted, namesStack: true },
  'GET /swarmd/jobs': { to: EVERYBODY, lists: 'STACK_nightly' },
  'GET /swarmd/jobs/{id}': { to: EVERYBODY, id: 'STACK_nightly' },
  'POST /swarmd/jobs/{id}/run': { to: OPERATORS, id: 'STACK_nightly' },
  'POST /swarmd/jobs/{id}/stop': { to: OPERATORS, id: 'STACK_nightly' },
  'POST /swarmd/jobs/{id}/pause': { to: OPERATORS, id: 'STACK_nightly' },
  'POST /swarmd/jobs/{id}/resume': { to: OPERATORS, id: 'STACK_nightly' },
  'POST /swarmd/services/{id}/stop': { to: OPERATORS, id: 'STACK_nightly' },
  'POST /swarmd/services/{id}/start': { to: OPERATORS, id: 'STACK_nightly' },
  'POST /swarmd/services/{id}/one-offs/create': { to: DEPLOYERS, id: 'STACK_spare', body: () => ({ Cmd: ['true'] }) },
  'GET /swarmd/one-offs/{id}': { to: DEPLOYERS, id: 'idSTACKoneoff' },
  'GET /swarmd/one-offs/{id}/output': { to: DEPLOYERS, id: 'idSTACKoneoff' },
  'POST /swarmd/one-offs/{id}/attach': { to: DEPLOYERS, status: 400 },
  'POST /swarmd/one-offs/{id}/resize': { to: DEPLOYERS, id: 'idSTACKoneoff', status: 409 },
  'POST /swarmd/one-offs/{id}/start': { to: DEPLOYERS, id: 'idSTACKoneoff' },
  'POST /swarmd/one-offs/{id}/renew': { to: DEPLOYERS, id: 'idSTACKoneoff' },
  'GET /swarmd/services/{id}/forward': { to: DEPLOYERS, id: 'STACK_spare' },
  'POST /swarmd/services/{id}/forward': { to: DEPLOYERS, status: 400 },
  'GET /swarmd/rebalance': { to: EVERYBODY, query: '?service=STACK_web' },
  'POST /swarmd/rebalance': {
    to: OPERATORS,
    body: (stack) => ({ Services: [`${stack}_spare`], DryRun: true }),
    isInBody: true,
  },
  'POST /swarmd/rebalance/stop': {
    to: OPERATORS,
    body: (stack) => ({ Services: [`${stack}_spare`] }),
    isInBody: true,
    status: 400,
  },
  // This cluster has no repository. manager/backup-restore.test.ts shows what a deployer gets from one.
  'GET /swarmd/backups/snapshots': { to: DEPLOYERS, status: 409 },
  'POST /swarmd/backups/restores/create': { to: DEPLOYERS, body: (stack) => ({ Name: stack }), status: 409 },
  'POST /swarmd/backups/restores/stop': {
    to: DEPLOYERS,
    body: (stack) => ({ Name: stack }),
    isInBody: true,
    absent: 200,
  },
  'GET /swarmd/whoami': { to: EVERYBODY },
  'GET /swarmd/stacks': { to: EVERYBODY, lists: 'STACK.example.com' },
  'GET /swarmd/overview': { to: EVERYBODY },
  'GET /swarmd/why': { to: EVERYBODY, query: '?of=STACK_web' },
  'GET /swarmd/stats': { to: EVERYBODY, query: '?service=STACK_web&since=1h' },
  'GET /swarmd/status': { to: EVERYBODY },
  'GET /swarmd/routes': { to: EVERYBODY, lists: 'STACK.example.com' },
  'GET /swarmd/routes/ca': { to: EVERYBODY },
  'GET /swarmd/routes/logs': { to: LOG_READERS, query: '?of=STACK_web' },
  'GET /containers/json': { to: EVERYBODY, lists: 'idSTACKcontainer' },
  'GET /containers/{id}/json': { to: EVERYBODY, id: 'STACK_web.1.idSTACKtask' },
  'GET /containers/{id}/stats': {
    to: EVERYBODY,
    id: 'STACK_web.1.idSTACKtask',
    query: '?stream=0',
    reachesEngine: true,
  },
  'GET /containers/{id}/logs': { to: LOG_READERS, id: 'STACK_web.1.idSTACKtask', query: LOGS, reachesEngine: true },
  'POST /containers/{id}/exec': {
    to: DEPLOYERS,
    id: 'STACK_spare.1.STACK2',
    body: () => ({ Cmd: ['true'] }),
    reachesEngine: true,
  },
  'POST /exec/{id}/start': { to: DEPLOYERS, body: () => ({}), status: 404 },
  'GET /images/{id}/json': { to: EVERYBODY, status: 404 },
  'POST /exec/{id}/resize': { to: DEPLOYERS, query: '?h=1&w=1', status: 404 },
  'GET /exec/{id}/json': { to: DEPLOYERS, status: 404 },
}

/** Requests that the table does not name. */
const UNNAMED = [
  'GET /plugins',
  'GET /images/json',
  'GET /system/df',
  'POST /volumes/create',
  'DELETE /volumes/shop_data',
  'GET /swarmd/new',
]

const agent = new Agent({ keepAlive: true })
t.teardown(() => agent.destroy())
const served = await serveRoles(t)
const { cluster, engine } = served
for (const stack of ['shop', 'blog']) {
  for (const part of ['stats', 'logs']) engine.answers.set(`/containers/id${stack}container/${part}`, {})
  engine.answers.set(`/containers/${stack}spare/exec`, { Id: `${stack}exec` })
}
const version = addSpares()
served.remember()

/** Objects that nothing uses and that break no rule, and what the routes about HTTP need. */
function addSpares(): number {
  const running = (ContainerID: string) => ({
    nodeId: NODE_ID,
    status: statusOf('running', { container: { ContainerID } }),
  })
  const spares = (['shop', 'blog'] as const).flatMap((stack) => {
    const [spec, service] = [ofStack(stack, 'spare'), storedServiceSpec(plain(stack, 'spare'), `${stack}_spare`)]
    return [
      aService(`${stack}1`, { spec: service }),
      aTask(`${stack}2`, `${stack}1`, {
        ...running(`${stack}spare`),
        spec: service.TaskTemplate!,
        serviceName: spec.Name,
        serviceLabels: spec.Labels,
      }),
      aService(`${stack}job`, {
        spec: {
          ...storedServiceSpec(plain(stack, 'nightly'), `${stack}_nightly`),
          Mode: { ReplicatedJob: {} },
          TaskTemplate: { ContainerSpec: { Image: 'busybox', Env: [`DB=${ENVIRONMENT}`] } },
        },
        jobStatus: { iteration: 1, lastExecution: '', isIdle: true },
        schedule: { key: '', settledMs: 0 },
        runs: {
          history: [{ number: 1, iteration: 1, outcome: 'failed', reason: `blog_web has ${ENVIRONMENT}` }],
          totals: {},
        },
      }),
      aService(`id${stack}oneoff`, {
        spec: storedServiceSpec(plain(stack, 'spare-run'), `${stack}_spare-run`),
        oneOff: {
          task: {},
          renewedAt: '',
          standsFor: { serviceId: `${stack}1`, serviceName: spec.Name, serviceLabels: {}, slot: 1 },
        },
      }),
      aSecret(`${stack}3`, { spec }),
      aConfig(`${stack}4`, { spec }),
      aNetwork(`${stack}5`, { spec }),
      ...[cluster.store.byName('service', `${stack}_web`)!.spec, service].map(
        (one, at) =>
          ({
            kind: 'revision',
            id: `${stack}r${at}`,
            meta: UNSTORED,
            stack,
            spec: one,
            registryAuth: CREDENTIAL,
          }) as const,
      ),
      aRelease(stack, 1, {
        revisionIds: [`${stack}r0`, `${stack}r1`],
        state: 'failed',
        reason: `service ${stack}_web: ${REASON}`,
        steps: [{ service: `${stack}_web`, action: 'update', state: 'failed', reason: REASON }],
      }),
      {
        kind: 'stack',
        id: `${stack}6`,
        meta: UNSTORED,
        name: stack,
        exceptions: {
          networks: [],
          hosts: [`${stack}.example.com`],
          ports: [],
          folders: [],
          secrets: [],
          configs: [],
          volumes: [],
        },
      } as const,
    ]
  })
  const root = {
    id: 'root',
    meta: UNSTORED,
    keyPem: 'PRIVATE KEY',
    certPem: 'root',
    issuer: '',
    expiresMs: 0,
    renewMs: 0,
  }
  const proxy = aService('proxy', { spec: { Name: 'swarmctl_proxy' }, httpRole: 'proxy' })
  return cluster.apply(
    [...spares, proxy, { kind: 'certificate', ...root } as const].map((object) => ({ kind: 'create', object })),
  )
}

const keyOf = ({ method, path }: Pick<RequestName, 'method' | 'path'>): string => `${method} ${path}`
const stored = (): readonly unknown[] => allObjects(cluster.store).filter(({ kind }) => kind !== 'audit')

interface Result extends Answer {
  readonly hasChanged: boolean
  readonly engineSaw: readonly string[]
}

async function attempt(key: string, user: UserName, manager: Manager, stack: Stack): Promise<Result> {
  const { id = 'any', query = '', body } = OPEN[key] ?? {}
  const [method = '', path = ''] = key.split(' ')
  const url = `${path.replace('{id}', id).replace('{number}', '1')}${query}`
    .replaceAll('STACK', stack)
    .replace('VERSION', String(version))
  const before = stored()
  const answer = await ask(served.socketOf(user, manager), method, url, { agent, body: body?.(stack, USERS[user]) })
  const after = stored()
  const hasChanged = after.length !== before.length || after.some((object, at) => object !== before[at])
  if (hasChanged) served.reset()
  return { ...answer, hasChanged, engineSaw: engine.seen.splice(0) }
}

/** Everything that is wrong with the answers to one request of one user. */
async function* faultsOf(key: string, user: UserName, manager: Manager): AsyncIterable<string> {
  const [open, rights]: readonly [Open | undefined, Rights] = [OPEN[key], USERS[user]]
  const harm = ({ hasChanged, engineSaw }: Result): readonly string[] => [
    ...(hasChanged ? ['changed the store'] : []),
    ...engineSaw.map((line) => `sent the engine ${line}`),
  ]
  const own = await attempt(key, user, manager, 'shop')
  yield* leaksIn(own.text, rights).map((word) => `reads ${word}`)
  if (!open?.to.includes(user)) {
    if (own.status !== 403 || (own.text !== '' && !own.message.includes(`has the role ${rights.role} and may not`)))
      yield `is not refused: ${own.status} ${own.message}`
    yield* harm(own)
    return
  }
  const isServed = ({ status }: Result): boolean => (open.status ? status === open.status : status < 300)
  if (!isServed(own)) yield `is refused his own stack: ${own.status} ${own.message}`
  if (own.engineSaw.length > 0 !== (open.reachesEngine ?? false)) yield `the engine saw [${own.engineSaw.join()}]`
  for (const stack of open.lists ? (rights.stacks ?? ['shop', 'blog']) : [])
    if (!own.text.includes(open.lists!.replace('STACK', stack))) yield `misses ${stack}`
  if (!open.namesStack && !open.isInBody && !`${open.id}${open.query}`.includes('STACK')) return
  const other = await attempt(key, user, manager, 'blog')
  if (!rights.stacks) {
    if (!isServed(other)) yield `is refused although he has all stacks: ${other.status} ${other.message}`
    yield* leaksIn(other.text, rights).map((word) => `reads ${word}`)
    return
  }
  const absent = await attempt(key, user, manager, 'gone')
  if (other.status !== (open.absent ?? (open.namesStack ? 403 : 404)))
    yield `gets ${other.status} for another stack: ${other.message}`
  if (other.text !== absent.text.replaceAll('gone', 'blog'))
    yield `tells hidden from absent: ${other.text} and ${absent.text}`
  yield* harm(other)
}

t.test('every request that this test opens to a role is in the table', async (t) => {
  const named = new Set(served.requests.map(keyOf))
  t.same(
    Object.keys(OPEN).filter((key) => !named.has(key)),
    [],
  )
})

for (const manager of ['leader', 'follower'] as const)
  t.test(`cases 7, 34, 41 and 42: each role gets what it may, and nothing else, from the ${manager}`, async (t) => {
    for (const key of [...served.requests.map(keyOf), ...UNNAMED]) {
      const faults: string[] = []
      // The follower's authorizer is the same code, so the strongest role stands for all that it refuses.
      const users = manager === 'leader' || OPEN[key] ? EVERYBODY : (['deployer-of-all'] as const)
      for (const user of users) for await (const fault of faultsOf(key, user, manager)) faults.push(`${user} ${fault}`)
      t.same(faults, [], key)
    }
  })

t.test('an admin is refused only what managers ask each other', async (t) => {
  const refused = new Set<string>()
  for (const manager of ['leader', 'follower'] as const)
    for (const key of [...served.requests.map(keyOf), ...UNNAMED]) {
      const [method, path = ''] = key.split(' ')
      // Only the status is read, because some answers never end.
      const outgoing = request({
        socketPath: served.socketOf('admin', manager),
        method,
        path: path.replace('{id}', 'any'),
        agent: false,
      })
      const [{ statusCode }] = (await once(outgoing.end(), 'response')) as [IncomingMessage]
      outgoing.on('error', () => {}).destroy()
      if (statusCode === 403) refused.add(key)
      served.reset()
    }
  t.same([...refused].sort(), ['POST /swarmd/audit', 'POST /swarmd/nodes/{id}/stream'])
})
