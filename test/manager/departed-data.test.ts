// Which data keeps `down` from lifting the guard against Compose.

import t from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import { keptFoldersOfOthers } from '../../src/api/projects/kept-folders.ts'
import type { ComposeFolder, MovedIn } from '../../src/api/rbac/moved-in.ts'
import { NO_EXCEPTIONS } from '../../src/api/rbac/records.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { departedText } from '../../src/cli/commands/up/lift-guard.ts'
import { departedData } from '../../src/manager/control/stacks/departed-data.ts'
import { Store } from '../../src/manager/store/store.ts'
import { stacksOfFolder } from '../../src/manager/tasks/compose-folders.ts'
import { aNode, UNSTORED } from '../support/objects.ts'

const CLAIMED = { slots: [{ service: 'shop_db', serviceId: 'db', slot: 1, stack: 'shop' }] }
const ANONYMOUS = 'a'.repeat(64)
const PATH = '/srv/shop/pgdata'

function volume(nodeId: string, Name: string, over: Partial<Volume> = {}): Volume {
  const lists = { slots: [], copies: [], leftBehind: [], copyRequests: [] }
  const state = { storage: 'plain', presence: 'present', stamp: '', usedAt: '', sizeBytes: 1 } as const
  const spec = { Name, Labels: { [STACK_LABEL]: 'shop' } }
  return { kind: 'volume', id: `${nodeId}-${Name}`, meta: UNSTORED, spec, nodeId, ...lists, ...state, ...over }
}

const from = (Path: string) => ({ source: { Path, FolderID: '', Digest: '', Files: 1, SeenAt: '', FilledAt: '' } })
const had = (mount: string, nodes = ['n1']): MovedIn => ({
  Guards: nodes.map((NodeID) => ({ NodeID, Networks: [], Mounts: [mount] })),
})
const folder = (IsInVolume: boolean): MovedIn => ({
  ...had(PATH),
  Folders: [{ Name: './pgdata', Path: PATH, NodeID: 'n1', IsInVolume } as ComposeFolder],
})

const WRITTEN = {
  Files: [{ Volume: 'shop_app.written.1', Target: '/conf', Path: 'users.json', Agreed: [] }],
  SilentNodes: ['n2'],
}

function departed(movedIn: MovedIn, ...volumes: readonly Volume[]) {
  const store = new Store()
  store.apply(1, 0, [[aNode('n1'), aNode('n2'), ...volumes].map((object) => ({ kind: 'create', object }) as const)])
  return departedData(store, 'shop', movedIn, WRITTEN).map(({ data }) => data)
}

t.test('a volume has left if its record is on another node, or on its way there', async (t) => {
  const rows = had('shop_rows')
  const moved = { Kind: 'moved', Name: 'shop_rows', From: 'shop_rows', Node: 'n2', Home: 'n1', IsHomeActive: true }
  t.strictSame(departed(rows, volume('n2', 'shop_rows')), [moved])
  const move = { id: 'm', toNodeId: 'n2', cause: 'drain', phase: 'copying' } as const
  t.strictSame(departed(rows, volume('n1', 'shop_rows', { ...CLAIMED, move })), [moved])
  t.strictSame(departed(rows, volume('n1', 'shop_rows'), volume('n2', 'shop_rows', CLAIMED)), [
    { ...moved, From: 'n2-shop_rows' },
  ])
})

t.test('other data of the same name has not left', async (t) => {
  const [here, there] = [volume('n1', 'shop_rows'), volume('n2', 'shop_rows', CLAIMED)]
  t.strictSame(departed(had('shop_rows'), { ...here, ...CLAIMED }, there), [], "a second replica's")
  t.strictSame(departed(had('shop_rows', ['n1', 'n2']), here, there), [], 'Compose had both')
  t.strictSame(departed(had('shop_rows', ['removed']), there), [], 'the node is no longer in the cluster')
  const slots = [{ service: 'blog_db', serviceId: 'b', slot: 1, stack: 'blog' }]
  t.strictSame(departed(had(PATH), volume('n2', PATH, { slots })), [], "another stack's folder")
})

t.test('a folder has left for another node or for a volume, until it is carried back', async (t) => {
  const filled = volume('n1', 'shop_dir-pgdata', from(PATH))
  const inVolume = [{ Kind: 'in volume', Name: './pgdata', Home: 'n1', IsHomeActive: true }]
  t.match(departed(folder(false), volume('n2', PATH, CLAIMED)), [{ Kind: 'moved', Name: PATH }])
  t.strictSame(departed(folder(true), filled), inVolume)
  t.strictSame(departed(had(PATH), filled), inVolume, 'moved by 0.9.0')
  t.strictSame(departed(had(PATH), { ...filled, ...from('/home/ann/shop/pgdata') }), inVolume, 'from another checkout')
  t.strictSame(departed(folder(false), filled, volume('n1', PATH, CLAIMED)), [])
})

t.test('an anonymous volume has left while its copy exists', async (t) => {
  const copy = volume('n1', 'shop_anon-db.data.1', from(ANONYMOUS))
  t.strictSame(departed(had(ANONYMOUS), copy), [{ Kind: 'copied', Name: ANONYMOUS, From: copy.spec.Name, Home: 'n1' }])
  t.strictSame(departed(had(ANONYMOUS), { ...copy, spec: { ...copy.spec, Labels: { [KEPT_LABEL]: 'x' } } }), [])
})

t.test("the project's folder may lack what a replica has written to its mounted files", async (t) => {
  const data = departed(had(PATH), volume('n1', 'shop_app.written.1'), volume('n2', 'shop_app.written.2'))
  t.strictSame(data, [{ Kind: 'written', Name: 'shop_app', Paths: ['/conf/users.json'] }])
  t.match(
    departedText('shop', [], data),
    /might start.*\n.*shop_app has changed \/conf\/users.json, .* only if you have copied/,
  )
  t.strictSame(departedText('shop', [{ NodeID: 'n1', Node: 'n1' }], data).match(/(?<=^ {2})(#|swarmctl).*/gm), [
    'swarmctl up',
    'swarmctl compose stop',
    '# for each changed file: swarmctl compose cp app:PATH - | tar -xO > ./PATH',
    '# or for a whole folder, as root: swarmctl compose cp app:PATH/. - | tar -x --numeric-owner -C ./PATH',
    'swarmctl down --lift-guard',
  ])
})

t.test('--lift-guard is advised only once the data that `down` can check is back', async (t) => {
  const data = [...departed(had(ANONYMOUS), volume('n1', 'shop_anon', from(ANONYMOUS))), ...departed(folder(true))]
  t.strictSame(departedText('shop', [{ NodeID: 'n1', Node: 'n1' }], data).match(/(?<=^ {2})(#|swarmctl).*/gm), [
    '# if ./pgdata has a file that up reads, such as a Compose or env file, move that out of it',
    '# in the Compose file, set x-swarmctl.mounts to {./pgdata: folder}',
    'swarmctl up',
    'swarmctl down',
    '# that names the remaining steps',
  ])
  t.strictSame(departedText('shop', [], data.slice(0, 1)).match(/(?<=^ {2})(#|swarmctl).*/gm), [
    'swarmctl volume backup -o shop_anon.tar shop_anon',
    `swarmctl volume restore -i shop_anon.tar n1/${ANONYMOUS}`,
    'swarmctl down --lift-guard',
  ])
})

t.test(
  'written files count only with contents that the service has still had, or if their node is silent',
  async (t) => {
    t.strictSame(departed(had(PATH), volume('n1', 'shop_app.written.2')), [], 'only a mode or owner')
    t.strictSame(departed(had(PATH), volume('n1', 'shop_app.written.1', { keptTargets: ['/other'] })), [], 'given up')
    t.strictSame(departed(had(PATH), volume('n2', 'shop_app.written.2', { keptTargets: [] })), [])
    t.strictSame(departed(had(PATH), volume('n2', 'shop_app.written.2')), [
      { Kind: 'written', Name: 'shop_app', Paths: [] },
    ])
  },
)

t.test('a folder of a removed node counts while another node has the guard', async (t) => {
  const Folders = folder(true).Folders!.map((one) => ({ ...one, NodeID: 'removed' }))
  t.match(departed({ ...had('other'), Folders }), [{ Kind: 'in volume', Name: './pgdata' }])
})

t.test('no other node is named as the home of data whose node was removed', async (t) => {
  const Guards = [...had('other').Guards!, ...had('shop_rows', ['removed']).Guards!]
  const data = departed({ Guards }, volume('n2', 'shop_rows', CLAIMED))
  t.strictSame(data, [{ Kind: 'moved', Name: 'shop_rows', Node: 'n2', From: 'shop_rows' }])
  t.match(departedText('shop', [], data), /from a removed node to n2\n.*# for NODE.*volume move shop_rows NODE\n/s)
  t.strictSame(departed({ Guards }, volume('n1', 'shop_rows', CLAIMED)), [], 'on a node with the guard')
})

t.test('nothing of the stack shop_x counts for shop', async (t) => {
  const spec = { Name: 'shop_x_app.written.1', Labels: { [STACK_LABEL]: 'shop_x' } }
  t.strictSame(departed(had(PATH), volume('n2', spec.Name, { spec })), [])
  const slots = [{ service: 'shop_x_db', serviceId: '', slot: 1 }]
  const store = new Store()
  const stack = {
    kind: 'stack',
    id: 's',
    meta: UNSTORED,
    name: 'shop_x',
    exceptions: NO_EXCEPTIONS,
    movedIn: folder(false),
  } as const
  store.apply(1, 0, [[{ kind: 'create', object: stack }]])
  const Stacks = stacksOfFolder(store, volume('n1', PATH, { slots }))
  const listed = [{ Name: PATH, Source: {}, Slots: ['shop_x_db.1'], Stacks } as unknown as VolumeJson]
  t.same(
    ['shop', 'shop_x'].map((name) => keptFoldersOfOthers(name, PATH, listed).length),
    [1, 0],
  )
})
