// Which registry login a service has after each request, and in which form its nodes get it.

import t from 'tap'
import { encodeLogin } from '../../src/api/images/registry-login.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { ask } from '../support/api-client.ts'
import { aTask, statusOf } from '../support/objects.ts'
import { serveSwarm } from '../support/served-api.ts'
import { nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const IMAGE = 'registry.test/shop:1'
const LOGIN = encodeLogin({ username: 'ann', password: 'a', serveraddress: 'https://registry.test/v2/' })
const UNPADDED = LOGIN.replace(/=+$/, '')
const NONE = encodeLogin({})

async function withService(test: Pick<typeof t, 'teardown'>, login: string, image = IMAGE) {
  const { socket, cluster } = await serveSwarm(test)
  const post = (path: string, header: string, Image: string) =>
    ask(socket, 'POST', path, {
      body: { Name: 'shop', TaskTemplate: { ContainerSpec: { Image } } },
      headers: header === '' ? {} : { 'x-registry-auth': header },
    })
  await post('/services/create', login, image)
  const stored = () => cluster.store.byName('service', 'shop')!
  const update = (header: string, next = image, query = '') =>
    post(`/services/shop/update?version=${stored().meta.version}${query}`, header, next)
  return { cluster, stored, update }
}

t.test('a login without padding is stored with it', async (t) => {
  t.not(UNPADDED, LOGIN)
  const { stored, update } = await withService(t, UNPADDED)
  t.equal(stored().registryAuth, LOGIN)
  await update(Buffer.from('{"Username":"ann","Password":"???>>>~"}').toString('base64'))
  t.equal(stored().registryAuth, 'eyJVc2VybmFtZSI6ImFubiIsIlBhc3N3b3JkIjoiPz8_Pj4-fiJ9', "in Go's alphabet")
})

t.test('a node gets a login with padding that a released version has stored without', async (t) => {
  const { cluster, stored } = await withService(t, LOGIN)
  const service = stored()
  cluster.apply([
    { kind: 'update', object: { ...service, registryAuth: UNPADDED }, expectedVersion: service.meta.version },
    { kind: 'create', object: aTask('task', service.id, { nodeId: 'n1', status: statusOf('assigned') }) },
  ])
  const { set } = new AssignmentSet('n1', { get: () => undefined }).complete(cluster.store)
  t.same(
    set.flatMap((one) => (one.kind === 'registry-auth' ? one.auth : [])),
    [LOGIN],
  )
})

t.test('an update without a password or token keeps the login, and says so', async (t) => {
  const { stored, update } = await withService(t, LOGIN)
  const empty = [NONE, 'e30', 'bnVsbA==', 'no login', encodeLogin({ username: 'ann', serveraddress: 'registry.test' })]
  for (const header of empty) {
    t.match((await update(header)).json, { Warnings: [/service shop keeps the one that it has/] }, header)
    t.equal(stored().registryAuth, LOGIN, header)
  }
  t.same((await update('')).json, { Warnings: null })
  t.equal(stored().registryAuth, LOGIN)
  for (const renewed of [{ username: 'ann', password: 'b' }, { identitytoken: 'i' }, { registrytoken: 'r' }]) {
    t.same((await update(encodeLogin(renewed))).json, { Warnings: null })
    t.equal(stored().registryAuth, encodeLogin(renewed))
  }
})

t.test(
  "an empty login takes the place of one for another registry, but not of Docker Hub's under its URL",
  async (t) => {
    const other = await withService(t, LOGIN)
    await other.update(NONE, 'nginx')
    t.equal(other.stored().registryAuth, NONE)
    const forHub = encodeLogin({ username: 'ann', password: 'a', serveraddress: 'https://index.docker.io/v1/' })
    const hub = await withService(t, forHub, 'ann/shop:1')
    await hub.update(NONE, 'docker.io/ann/shop:2')
    t.equal(hub.stored().registryAuth, forHub)
  },
)

t.test('a rollback to a version without a login keeps the login', async (t) => {
  const { stored, update } = await withService(t, '')
  await update(LOGIN)
  await update('', IMAGE, '&rollback=previous')
  t.match(stored(), { registryAuth: LOGIN, updateStatus: { State: 'rollback_started' } })
})

const renewed = (username: string, serveraddress = 'registry.test'): string =>
  encodeLogin({ username, password: 'b', serveraddress })

const ROLLBACKS: readonly (readonly [fact: string, login: string, image: string, error: string, keeps: boolean])[] = [
  ['keeps a new password', renewed('ann'), 'registry.test/other:2', '', true],
  ['keeps it after a mistyped tag', renewed('ann'), 'registry.test/shop:x', 'manifest unknown', true],
  [
    "keeps another user's login for the same repository",
    renewed('bob'),
    `registry.test/shop:2@sha256:${'0'.repeat(64)}`,
    '',
    true,
  ],
  ["undoes another user's login for another repository", renewed('bob'), 'registry.test/other:2', '', false],
  ['undoes a login for another registry', renewed('ann', 'other.test'), 'other.test/shop:2', '', false],
  ['undoes a login that was the only change', renewed('ann'), IMAGE, '', false],
  ['undoes a refused login', renewed('ann'), 'registry.test/shop:2', 'unauthorized: authentication required', false],
]

for (const [fact, login, image, error, keeps] of ROLLBACKS) {
  t.test(`a rollback ${fact}`, async (t) => {
    const { cluster, stored, update } = await withService(t, LOGIN)
    const reject = (id: string, error: string) => {
      const over = { specVersion: stored().specVersion, status: statusOf('rejected', { error }) }
      cluster.apply([{ kind: 'create', object: aTask(id, stored().id, over) }])
    }
    reject('with-old-login', 'unauthorized: authentication required')
    await update(login, image)
    if (error !== '') reject('with-new-login', error)
    await update('', image, '&rollback=previous')
    t.match(stored(), { spec: { TaskTemplate: { ContainerSpec: { Image: IMAGE } } } })
    t.equal(stored().registryAuth, keeps ? login : LOGIN)
  })
}

t.test(
  'the rollback of a failed update keeps the new login, unless it was refused and there is an older one',
  async (t) => {
    const [older = '', newer = ''] = ['a', 'b'].map((password) => encodeLogin({ username: 'ann', password }))
    for (const [previousRegistryAuth, image, wanted] of [
      ['', 'missing:locked', newer],
      [older, 'missing:v=2', newer],
      [older, 'missing:locked', older],
    ] as const) {
      const cluster = await SmallCluster.start({ nodes: 1 })
      const config = { Monitor: nanos(1_000) }
      const UpdateConfig = { ...config, FailureAction: 'rollback' } as const
      await cluster.create('web', replicatedSpec(1, { UpdateConfig, RollbackConfig: config, image: 'ok:v=1' }))
      await cluster.untilRunning('web', 1)
      await cluster.setImage('web', image)
      await cluster.changeService('web', () => ({ registryAuth: newer, previousRegistryAuth }))
      await cluster.untilUpdate('web', 'rollback_completed')
      t.equal(cluster.store.get('service', 'web')?.registryAuth, wanted, image)
      await cluster.stop()
    }
  },
)
