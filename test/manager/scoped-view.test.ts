// What the store is for a restricted caller: which objects exist, and what is taken out of them.

import t from 'tap'
import { OBJECT_KINDS } from '../../src/api/kinds/kinds.ts'
import type { StoreObject } from '../../src/api/objects.ts'
import { ADMIN, type Rights } from '../../src/api/rbac/rights.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { HIDDEN, shownLabels, shownSpec, withHiddenValues } from '../../src/manager/rbac/hidden-values.ts'
import { redactedText, scopedView, visibleView } from '../../src/manager/rbac/scoped-view.ts'
import { encodeService } from '../../src/manager/render/render.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { StoreView } from '../../src/manager/store/types.ts'
import { aCluster, aNetwork, aNode, aService, aTask, statusOf, UNSTORED } from '../support/objects.ts'
import {
  CONFIG_DATA,
  CREDENTIAL,
  ENVIRONMENT,
  leaksIn,
  specOf,
  stackObjects,
  withCredentials,
} from '../support/two-stacks.ts'

const VIEWER: Rights = { role: 'viewer', stacks: ['shop'] }
const OPERATOR: Rights = { role: 'operator', stacks: ['shop'] }
const DEPLOYER: Rights = { role: 'deployer', stacks: ['shop'] }

function storeWith(...more: readonly StoreObject[]): Store {
  const store = new Store()
  const cluster = withCredentials(aCluster({ featureLevel: 9 }))
  store.restore(1, [cluster, aNode('n1'), ...stackObjects('shop', 'n1'), ...stackObjects('blog', 'n1'), ...more])
  return store
}

const ids = (objects: readonly StoreObject[]): readonly string[] => objects.map(({ id }) => id)

/** Calls every method of the view with every id and name of the store. */
function everything(store: Store, view: StoreView): string {
  const objects = OBJECT_KINDS.flatMap((kind): readonly StoreObject[] => store.list(kind))
  const words = objects.flatMap((one) => [one.id, ('spec' in one && 'Name' in one.spec && one.spec.Name) || ''])
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(view)).filter(
    (name) => !/^(constructor|index|specUn)/.test(name),
  )
  const answers = methods.flatMap((name) => {
    const method = (Reflect.get(view, name) as (...args: unknown[]) => unknown).bind(view)
    const firsts = /^(get|list|count|byName)$/.test(name) ? OBJECT_KINDS : words
    const seconds = /^(get|byName|volumeAt)$/.test(name) ? words : [1]
    return firsts.flatMap((first) => seconds.map((second) => method(first, second)))
  })
  return JSON.stringify([...new Set(answers)])
}

t.test('case 34: no method of the view gives a role what it must not read', async (t) => {
  const store = storeWith({ kind: 'user', id: 'user1', meta: UNSTORED, name: CREDENTIAL, rights: ADMIN })
  t.same(
    leaksIn(everything(store, visibleView(store, { role: 'viewer' })), VIEWER).length,
    5,
    'the search finds canaries',
  )
  for (const rights of [VIEWER, OPERATOR, DEPLOYER, { role: 'viewer' }, { role: 'deployer' }] as const)
    t.same(leaksIn(everything(store, scopedView(store, rights)), rights), [], JSON.stringify(rights))
})

t.test('a role sees its stack with all names, and a deployer the environment and configs too', async (t) => {
  const store = storeWith()
  const [viewer, deployer] = [scopedView(store, VIEWER), scopedView(store, DEPLOYER)]
  t.same(ids(viewer.list('task')), ['idshopfailed', 'idshoptask'])
  t.same([viewer.count('service'), viewer.count('node')], [1, 1])
  t.match(viewer.byName('service', 'shop_web')?.spec.TaskTemplate, {
    ContainerSpec: { Env: [`DB=${HIDDEN}`] },
    LogDriver: { Options: { 'splunk-token': HIDDEN, 'max-size': '1m' } },
  })
  t.same(deployer.byName('service', 'shop_web')?.spec.TaskTemplate?.ContainerSpec?.Env, [`DB=${ENVIRONMENT}`])
  t.equal(deployer.byName('config', 'shop_conf')?.spec.Data, CONFIG_DATA)
  t.same(viewer.cluster()?.spec.Labels, { 'io.swarmctl.task-docker-socket': 'swarmd' })
  t.equal(scopedView(store, { role: 'viewer' }).count('service'), 2)
  t.equal(scopedView(store, { role: 'viewer', stacks: [] }).count('service'), 0)
})

t.test('the cached JSON of one role never reaches another, and an admin reads the store itself', async (t) => {
  const store = storeWith()
  const read = (rights: Rights): string => encodeService(scopedView(store, rights).get('service', 'idshopservice')!)
  for (const rights of [ADMIN, DEPLOYER, VIEWER, { role: 'deployer' }, DEPLOYER, OPERATOR] as const)
    t.same(leaksIn(read(rights), rights), [])
  t.match(read(ADMIN), CREDENTIAL)
  t.match(read(DEPLOYER), ENVIRONMENT)
  t.equal(scopedView(store, ADMIN), store)
})

t.test('a network outside the stack is visible if it is the ingress, allowed, or in use by the stack', async (t) => {
  const Labels = { [STACK_LABEL]: 'blog' }
  const store = storeWith(
    aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true } }),
    aNetwork('allowed', { spec: { Name: 'allowed', Labels } }),
    aNetwork('given'),
    aNetwork('other'),
    aService('shop_api', {
      spec: { Labels: { [STACK_LABEL]: 'shop' }, TaskTemplate: { Networks: [{ Target: 'given' }] } },
    }),
    aTask('plain', '', { attachments: [{ networkId: 'given', addresses: [], aliases: [] }] }),
    {
      kind: 'stack',
      id: 'stack1',
      meta: UNSTORED,
      name: 'shop',
      exceptions: { networks: ['allowed'], hosts: [], ports: [], folders: [], secrets: [], configs: [], volumes: [] },
    },
  )
  const view = scopedView(store, VIEWER)
  t.same(ids(view.list('network')), ['allowed', 'given', 'idshopnetwork', 'ingress'])
  t.same(view.get('network', 'allowed')?.spec.Labels, {}, 'without the name of its stack')
  t.same(view.tasksUsingNetwork('given'), [], 'without the containers of others')
})

t.test('a task follows its service into another stack, and stays visible after its removal', async (t) => {
  const serviceLabels = { [STACK_LABEL]: 'shop' }
  const store = storeWith(
    aTask('moved', 'idblogservice', { serviceLabels }),
    aTask('orphan', 'gone', { serviceLabels }),
  )
  t.same(ids(scopedView(store, VIEWER).list('task')), ['idshopfailed', 'idshoptask', 'orphan'])
})

t.test('a text loses the names and ids of hidden objects, and nothing else', async (t) => {
  const view = scopedView(storeWith(aService('idn', { spec: { Name: 'node' } })), VIEWER)
  for (const [text, shown] of [
    [
      'the task blog_web.1 writes to blog_data, not to shop_data.',
      `the task ${HIDDEN} writes to ${HIDDEN}, not to shop_data.`,
    ],
    ["in use by service 'node' on node n1", `in use by service '${HIDDEN}' on node n1`],
    ['service removed_web has it, not service shop_old', `service ${HIDDEN} has it, not service shop_old`],
  ] as const)
    t.equal(redactedText(view, text), shown)
})

t.test('an error quotes no template of a secret, and below deployer no template at all', async (t) => {
  const failed = (id: string, error: string) => aTask(id, 'idshopservice', { status: statusOf('rejected', { error }) })
  const store = storeWith(
    failed('a', `failed to expand secret shop_key: template: expansion:1: function "${CREDENTIAL}" not defined`),
    failed('b', `expanding env failed: expanding env "A={{${ENVIRONMENT}}}": template`),
  )
  for (const rights of [VIEWER, DEPLOYER])
    t.same(leaksIn(JSON.stringify(scopedView(store, rights).list('task')), rights), [])
  t.match(scopedView(store, DEPLOYER).get('task', 'b')?.status.error, ENVIRONMENT)
})

t.test('labels with hashes, logins and tokens are hidden, and the names of secrets are not', async (t) => {
  const hidden = {
    'traefik.http.middlewares.a.digestauth.users': 'ann:realm:a2688e03',
    'traefik.http.middlewares.a.headers.customRequestHeaders.X-Key': 'k',
    'traefik.http.middlewares.a.plugin.crowdsec.lapi': 'k',
    'caddy.basic_auth.ann': 'JDJhJDE0',
    'homepage.widget.apikey': 'k',
    users: 'ann:$2y$05$abc',
    'io.swarmctl.copy-hook': 'PGPASSWORD=x psql',
  }
  t.same(new Set(Object.values(shownLabels(hidden))), new Set([HIDDEN]))
  const shown = {
    'io.swarmctl.http.basic-auth': 'users',
    'traefik.http.middlewares.a.basicauth.realm': 'Shop',
    'traefik.http.routers.a.rule': 'Host(`a.example.com`)',
    'com.docker.stack.image': 'registry.example.com:5000/a@sha256:00',
  }
  t.same(shownLabels(shown), shown)
})

t.test('a spec that is posted back gets its hidden values again', async (t) => {
  const stored = specOf('shop')
  for (const rights of [OPERATOR, DEPLOYER])
    t.strictSame(withHiddenValues(shownSpec(stored, rights), stored, rights), stored)
  const twice = { TaskTemplate: { ContainerSpec: { Env: ['A=1', 'B', 'A=2', 'C='] } } }
  t.strictSame(withHiddenValues(shownSpec(twice, OPERATOR), twice, OPERATOR), twice)
  t.throws(
    () => withHiddenValues(shownSpec(stored, OPERATOR), twice, DEPLOYER),
    /is <hidden>, and the service has no hidden value there/,
  )
})

t.test('an operator cannot confirm a guess: the right value is refused like a wrong one', async (t) => {
  const withEnv = (value: string) => ({ TaskTemplate: { ContainerSpec: { Env: [`DB=${value}`] } } })
  for (const guess of ['right', 'wrong'])
    t.throws(() => withHiddenValues(withEnv(guess), withEnv('right'), OPERATOR), {
      code: 'FORBIDDEN',
      message: 'the role operator may not set environment variable "DB": that needs the role deployer',
    })
})

t.test('the steps of pre_start hold variables, so only a deployer reads them', async (t) => {
  const Labels = { [STACK_LABEL]: 'shop', 'io.swarmctl.pre-start': '[{"environment":{"DB":"pg://a:CANARYstep@db"}}]' }
  const plain = { ...Labels, 'io.swarmctl.pre-start': '[{"environment":{"DB":"CANARYstep"}}]' }
  for (const labels of [Labels, plain]) {
    const spec = { Name: 'shop_app', Labels: labels }
    const store = storeWith(aService('app', { spec }), aTask('apptask', 'app', { serviceLabels: labels }))
    const read = (rights: Rights): number =>
      [scopedView(store, rights).get('service', 'app'), scopedView(store, rights).get('task', 'apptask')].filter(
        (object) => JSON.stringify(object).includes('CANARYstep'),
      ).length
    t.same([read(VIEWER), read(OPERATOR), read(DEPLOYER)], [0, 0, 2])
    t.same(withHiddenValues(shownSpec(spec, OPERATOR), spec, OPERATOR), spec, 'a scale keeps the steps')
  }
})
