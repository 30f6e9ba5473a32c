// What `swarmctl cluster upgrade` says before it logs in to any host: --finish, and the refusal of a cluster that is older than 0.9.0.

import t, { type Test } from 'tap'
import type { FolderJson } from '../../src/api/backups/json.ts'
import { PIN_LABEL } from '../../src/api/cluster/rollout.ts'
import type { Cluster, Node, StoreObject } from '../../src/api/objects.ts'
import { comingDefaults } from '../../src/cli/commands/cluster/rolling/coming-defaults.ts'
import {
  refuseOldLevel,
  refuseOldNodes,
  refuseOldRollback,
  refuseOnlyOldNode,
} from '../../src/cli/commands/cluster/rolling/old-cluster.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { ask } from '../support/api-client.ts'
import { aNode, aService } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'
import { swarmctl } from './compose-run.ts'

const MANAGER = { role: 'manager', manager: { raftId: 'n2', address: 'n2:2377', featureLevel: 17 } } as const
const TWO_WAYS = /Nothing was changed\. There are two ways:\n- .*--finish.*\n- Run "systemctl stop swarmd" on all nodes/

/** @returns a function that runs `cluster upgrade` in a pinned cluster with the further node n2 */
async function pinnedWith(
  t: Test,
  SwarmdVersion: string,
  more: Partial<Node> = {},
  level: Partial<Cluster> = {},
  objects: readonly StoreObject[] = [],
) {
  const { folder, socket, cluster } = await serveApi(t)
  await ask(socket, 'POST', '/swarm/init', { body: { ListenAddr: '127.0.0.1:2377' } })
  const stored = cluster.store.cluster()!
  const manager = cluster.store.list('node')[0]!
  cluster.apply([
    updateTo({ ...manager, description: { Hostname: 'n1', SwarmdVersion: '0.10.0' } }),
    updateTo({ ...stored, ...level, spec: { ...stored.spec, Labels: { [PIN_LABEL]: '1' } } }),
    { kind: 'create', object: { ...aNode('n2'), description: { Hostname: 'n2', SwarmdVersion }, ...more } },
    ...objects.map((object) => ({ kind: 'create', object }) as const),
  ])
  return (...flags: readonly string[]) =>
    swarmctl(['cluster', 'upgrade', ...flags], { HOME: folder, DOCKER_HOST: `unix://${socket}` })
}

const node = (SwarmdVersion: string | undefined, State = 'ready', more = {}) =>
  ({ ID: 'id', Description: { Hostname: 'n2', SwarmdVersion }, Status: { State }, ...more }) as never

t.test('--finish says whether the new features are on', async (t) => {
  const mixed = await pinnedWith(t, '0.9.0+c6368a69', MANAGER)
  t.match(await mixed('--finish'), { exitCode: 1, stderr: /the managers have different versions/ })
  t.match((await mixed('--finish', '--force')).stdout, /stay off until all managers have it\.\n$/)
  t.match((await (await pinnedWith(t, '0.9.0+c6368a69'))('--finish')).stdout, /are on\.\n$/)
})

t.test('--finish first names the services that will wait for a folder', async (t) => {
  const withFolder = (Name: string, Labels = {}): readonly StoreObject[] => {
    const Mounts = [{ Type: 'bind', Source: `/srv/${Name}`, Target: '/data' }] as const
    const slots = [{ service: Name, serviceId: Name, slot: 1 }]
    return [
      aService(Name, { spec: { Name, Labels, TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts } } } }),
      newVolume(`of-${Name}`, {
        spec: { Name: `/srv/${Name}`, Labels: {} },
        nodeId: 'n2',
        storage: 'fixed',
        slots,
        hadContents: true,
      }),
    ]
  }
  const objects = [...withFolder('wiki'), ...withFolder('cache', { 'io.swarmctl.binds': 'anywhere' })]
  const upgrade = await pinnedWith(t, '0.10.0', {}, { featureLevel: 17 }, objects)
  const list =
    /^With the new .* drained:\n {2}wiki: n2\/\/srv\/wiki\n.*--label-add io\.swarmctl\.binds=anywhere SERVICE.*\n[^\n]*\n$/
  t.match((await upgrade('--finish', '--dry-run')).stdout, list)
  t.match((await upgrade('--finish')).stdout, list)
  const later = await pinnedWith(t, '0.10.0', {}, { featureLevel: 18 }, objects)
  t.match((await later('--finish')).stdout, /^The upgrade is finished/, 'but not if they wait already')
})

t.test('the folders that backups gain have their sizes, and a missing list is named', async (t) => {
  const folder = { Node: 'n2', Services: ['wiki'], ByDefault: true }
  const folders: readonly FolderJson[] = [
    { ...folder, Name: '/srv/wiki', SizeBytes: 2048 },
    { ...folder, Name: '/srv/labelled', ByDefault: false },
  ]
  const get = async (path: string) => (path.includes('backups') ? folders : 'page not found') as never
  t.match(await comingDefaults({ featureLevel: async () => 17, get }, { swarm: { Spec: {} } as never, nodes: [] }), [
    'Could not list the services that will wait for a folder: page not found',
    'backups include these folders',
    '  n2//srv/wiki of wiki: 2KiB',
    '--label-add io.swarmctl.backup.binds=false SERVICE',
  ])
})

t.test('--finish announces the encryption of a cluster on public addresses that has no label', async (t) => {
  const said = async (Addr: string, Labels = {}, level = 17): Promise<string> => {
    const nodes = ['10.0.0.1', Addr].map((one) => node('0.10.0', 'ready', { Status: { Addr: one } }))
    const managers = { featureLevel: async () => level, get: async () => [] as never }
    return (await comingDefaults(managers, { swarm: { Spec: { Labels } } as never, nodes })).join('\n')
  }
  t.match(await said('203.0.113.2'), /begins to encrypt.*\n.*--label-add io\.swarmctl\.encryption=off/)
  t.equal(await said('10.0.0.2'), '')
  t.equal(await said('203.0.113.2', { 'io.swarmctl.encryption': 'off' }), '')
  t.equal(await said('203.0.113.2', {}, 18), '')
})

t.test('the only node of an older cluster is sent to its package', async (t) => {
  t.throws(() => refuseOnlyOldNode([node('0.8.0')]), /n2 runs 0\.8\.0.*It is the only node.*by hand/s)
  t.doesNotThrow(() => refuseOnlyOldNode([node('0.8.0'), node('0.8.0')]))
  t.doesNotThrow(() => refuseOnlyOldNode([node('0.9.0')]))
})

t.test('an older worker stops an upgrade, but not the end of the one to 0.9.0', async (t) => {
  const upgrade = await pinnedWith(t, '0.8.0+ce130725')
  for (const flags of [[], ['--dry-run'], ['--force']]) {
    const { exitCode, stderr } = await upgrade(...flags)
    t.equal(exitCode, 1)
    t.match(stderr, 'these nodes are older: n2 (0.8.0+ce130725).')
    t.match(stderr, TWO_WAYS)
  }
  t.match(await upgrade('--finish'), { exitCode: 0 })
})

t.test('--force leaves out an older worker that is down, but no such manager', async (t) => {
  const [worker, manager] = [node('0.5.0', 'down'), node('0.5.0', 'down', { ManagerStatus: {} })]
  t.throws(
    () => refuseOldNodes([worker], false),
    /n2 \(0\.5\.0, down\).*remove it if it is gone for good\. With --force/s,
  )
  t.doesNotThrow(() => refuseOldNodes([worker], true))
  t.throws(() => refuseOldNodes([manager], true), /gone for good\. If the managers [^-]*$/)
})

t.test('a node without a version is of the first release, unless it has never connected', async (t) => {
  t.throws(() => refuseOldNodes([node(undefined)], false), /n2 \(0\.1\.0\)/)
  const passing = [
    node(undefined, 'unknown', { Description: {} }),
    node('0.9.0+c6368a69'),
    node('0.10.0'),
    node('1.0.0'),
  ]
  t.doesNotThrow(() => refuseOldNodes(passing, false))
})

t.test('an unfinished upgrade to 0.9.0 is refused', async (t) => {
  const pinned = { Labels: { [PIN_LABEL]: '1' } }
  t.throws(() => refuseOldLevel(16, pinned), TWO_WAYS)
  t.throws(() => refuseOldLevel(11, {}), /Start the managers that are down/)
  t.doesNotThrow(() => refuseOldLevel(17, pinned))
})

t.test('a rollback goes no further back than 0.9.0', async (t) => {
  const keeping = (version: string | undefined) => () => refuseOldRollback([{ node: node('0.10.0'), version }])
  for (const version of ['0', '0.8.0+20270104000000.gce130725'])
    t.throws(keeping(version), /n2 would return to a version before/)
  for (const version of [undefined, '', '0.9.0+20270106000000.gc6368a69', '0.10.0~0']) t.doesNotThrow(keeping(version))
})
