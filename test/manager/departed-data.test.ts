// Which data keeps `down` from lifting the guard against Compose.

import t from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import type { ComposeFolder, MovedIn } from '../../src/api/rbac/moved-in.ts'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { departedText } from '../../src/cli/commands/up/lift-guard.ts'
import { departedData } from '../../src/manager/control/stacks/departed-data.ts'
import { Store } from '../../src/manager/store/store.ts'
import { aNode, UNSTORED } from '../support/objects.ts'

const CLAIMED = { slots: [{ service: 'shop_db', serviceId: 'db', slot: 1, stack: 'shop' }] }
const ANONYMOUS = 'a'.repeat(64)
const PATH = '/srv/shop/pgdata'

function volume(nodeId: string, Name: string, over: Partial<Volume> = {}): Volume {
  const lists = { slots: [], copies: [], leftBehind: [], copyRequests: [] }
  const state = { storage: 'plain', presence: 'present', stamp: '', usedAt: '', sizeBytes: 1 } as const
  const spec = { Name, Labels: {} }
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

function departed(movedIn: MovedIn, ...volumes: readonly Volume[]) {
  const store = new Store()
  store.apply(1, 0, [[aNode('n1'), aNode('n2'), ...volumes].map((object) => ({ kind: 'create', object }) as const)])
  return departedData(store, 'shop', movedIn).map(({ data }) => data)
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

t.test("the project's folder lacks what a replica has written to its mounted files", async (t) => {
  const data = departed(had(PATH), volume('n1', 'shop_app.written.1'), volume('n2', 'shop_app.written.2'))
  t.strictSame(data, [{ Kind: 'written', Name: 'shop_app' }])
  t.strictSame(departedText('shop', [{ NodeID: 'n1', Node: 'n1' }], data).match(/(?<=^ {2})(#|swarmctl).*/gm), [
    'swarmctl up',
    '# for each changed file or folder: swarmctl compose cp app:PATH ./PATH',
    'swarmctl down --lift-guard',
  ])
})

t.test('the advice copies an anonymous volume back only after the services have ended again', async (t) => {
  const data = [...departed(had(ANONYMOUS), volume('n1', 'shop_anon', from(ANONYMOUS))), ...departed(folder(true))]
  t.strictSame(departedText('shop', [{ NodeID: 'n1', Node: 'n1' }], data).match(/(?<=^ {2})(#|swarmctl).*/gm), [
    '# in the Compose file, set x-swarmctl.mounts to {./pgdata: folder}',
    'swarmctl up',
    'swarmctl down',
    'swarmctl volume backup -o shop_anon.tar shop_anon',
    `swarmctl volume restore -i shop_anon.tar n1/${ANONYMOUS}`,
    'swarmctl down --lift-guard',
  ])
})
