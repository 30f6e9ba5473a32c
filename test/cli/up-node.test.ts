// `up --node` against swarmd's API with a real store, while the host names of nodes change.

import t, { type Test } from 'tap'
import type { NodeState, ServiceSpec } from '../../src/api/spec.ts'
import { PROJECT_NODE_ID_LABEL } from '../../src/api/stacks/project-files.ts'
import { unplacedServices } from '../../src/manager/backups/unplaced-services.ts'
import { inheritedPins, renamedNode } from '../../src/manager/dispatcher/renamed-node.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { nodeSuitsService } from '../../src/manager/tasks/constraint.ts'
import { standInLabels, standInTask } from '../../src/manager/volumes/claims/stand-in.ts'
import { aNode } from '../support/objects.ts'
import { project } from './up-project.ts'

const FILE = 'services: {db: {image: db, deploy: {replicas: 0}}}\n'

/** The project is kept on the node A, which is called `a`. B is called `b`. */
async function pinned(t: Test, file = FILE) {
  const { up, cluster, store, spec } = await project(t, { 'compose.yaml': file })
  const change = (id: string, state: NodeState, Hostname = store.get('node', id)?.description.Hostname ?? ''): void => {
    const before = store.get('node', id)!
    const next = { ...before, description: { Hostname }, status: { ...before.status, state } }
    const { node, others } = renamedNode(store, before, next)
    cluster.apply([updateTo(node), ...others])
  }
  const rename = (id: string, name: string): void => change(id, 'ready', name)
  const join = (id: string, name: string): void => {
    cluster.apply([{ kind: 'create', object: aNode(id, { description: {} }) }])
    rename(id, name)
  }
  const db = (): ServiceSpec => spec('myshop_db')
  join('A', 'a')
  join('B', 'b')
  await up('--node', 'a')
  return {
    ...{ up, store, db, rename, join },
    takeDown: (id: string) => change(id, 'down'),
    remove: (id: string) =>
      cluster.apply([...inheritedPins(store, store.get('node', id)!), { kind: 'remove', objectKind: 'node', id }]),
    places: (of = db()) =>
      store
        .list('node')
        .flatMap((node) => (nodeSuitsService(node, of) ? node.id : []))
        .sort()
        .join(),
    withId(): void {
      const service = store.byName('service', 'myshop_db')!
      const Labels = { ...service.spec.Labels, [PROJECT_NODE_ID_LABEL]: 'A' }
      cluster.apply([updateTo({ ...service, spec: { ...service.spec, Labels } })])
    },
  }
}

for (const hasId of [false, true]) {
  const start = async (t: Test) => {
    const p = await pinned(t)
    if (hasId) p.withId()
    return p
  }
  t.test(hasId ? 'a project that names its node’s id' : 'a project', async (t) => {
    t.test('stays on its renamed node, and no `up` that means this node changes its spec', async (t) => {
      const { up, db, rename, places } = await start(t)
      const before = db()
      rename('A', 'prod')
      rename('A', 'live')
      t.equal(places(), 'A')
      for (const flags of [[], ['--node', 'live'], ['--node', 'prod'], ['--node', 'A']])
        t.match(await up(...flags), { exitCode: 0 })
      t.match(await up('--node', 'a'), { exitCode: 0, stderr: /kept on live, which was called a/ })
      t.strictSame(db(), before)
      const { ContainerSpec = {} } = db().TaskTemplate ?? {}
      const job = {
        Labels: standInLabels(db()),
        TaskTemplate: standInTask(db().TaskTemplate!, ContainerSpec, 'myshop'),
      }
      t.equal(places(job), 'A', 'so do its steps and one-off commands')
    })

    t.test('does not go to a node that takes the old name, unless its id is given', async (t) => {
      const { up, db, rename, join, places, takeDown } = await start(t)
      const first = db()
      rename('A', 'prod')
      takeDown('A')
      join('C', 'a')
      t.match(await up('--node', 'a'), { exitCode: 0, stderr: /use --node C/ })
      t.equal(places(), 'A')
      await up('--node', 'C')
      await up('--node', 'a')
      t.equal(places(), 'C')
      rename('A', 'spare')
      t.equal(places(first), 'A', 'a rollback leads back')
    })

    t.test('stays when two nodes swap their names, in any order, also with a reboot', async (t) => {
      const { rename, places, takeDown } = await start(t)
      rename('B', 'a')
      t.equal(places(), 'A,B', 'one of them may be about to be drained')
      rename('A', 'b')
      t.equal(places(), 'A')
      rename('A', 'a')
      rename('B', 'b')
      t.equal(places(), 'A')
      takeDown('A')
      rename('B', 'a')
      rename('A', 'b')
      t.equal(places(), 'A')
    })

    t.test('goes to a machine that joins again, or replaces its node under that name', async (t) => {
      const { up, rename, join, remove, places, takeDown } = await start(t)
      takeDown('A')
      join('C', 'a')
      t.equal(places(), 'A,C')
      remove('A')
      rename('C', 'prod')
      remove('C')
      join('D', 'prod')
      t.equal(places(), 'D', 'after a new name and a removal')
      takeDown('D')
      join('E', 'ubuntu')
      rename('E', 'prod')
      remove('D')
      t.match(await up('--node', 'a'), { exitCode: 0 })
      t.equal(places(), 'E', 'a machine that gets the name later')
    })

    t.test('goes to the node that has taken its first name when its own is removed', async (t) => {
      const { rename, remove, places } = await start(t)
      rename('A', 'old')
      rename('B', 'a')
      t.equal(places(), 'A')
      remove('A')
      t.equal(places(), 'B')
    })

    t.test('names --node while its node is gone, and takes a machine with its first name', async (t) => {
      const { up, store, rename, join, remove, places } = await start(t)
      rename('A', 'prod')
      remove('A')
      t.match(unplacedServices(store), [/needs the node prod: .*`swarmctl up -p myshop --node NODE`/])
      t.match((await up()).stderr, /no node is known by that name: choose one with --node/)
      join('C', 'a')
      t.equal(places(), 'C')
    })
  })
}

t.test('a plain choice of a node gives the spec that 0.9.0 writes', async (t) => {
  t.equal((await pinned(t)).db().Labels?.[PROJECT_NODE_ID_LABEL], undefined)
})

t.test('a former name also serves a project that is not on that node yet', async (t) => {
  const { up, rename, places } = await pinned(t)
  rename('B', 'prod')
  await up('--node', 'b')
  t.equal(places(), 'B')
})

t.test('a name that its node had before the project came does not hold the project there', async (t) => {
  const { up, rename, join, places } = await pinned(t)
  rename('B', 'old')
  join('C', 'b')
  await up('--node', 'old')
  await up('--node', 'b')
  t.equal(places(), 'C')
})

t.test('the same constraint in the Compose file keeps its meaning', async (t) => {
  const { rename, places } = await pinned(t, FILE.replace('0}', '0, placement: {constraints: [node.hostname==a]}}'))
  t.equal(places(), 'A')
  rename('A', 'prod')
  t.equal(places(), '')
})
