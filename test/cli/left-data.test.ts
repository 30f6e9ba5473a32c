// `up` names the data that a new volume may have been meant to hold. soak/projects/move-in.test.ts types the advice on real nodes.

import { rmSync } from 'node:fs'
import t, { type Test } from 'tap'
import { EMPTY_FOLDER } from '../../src/api/mounts/bind-sources.ts'
import type { Volume } from '../../src/api/objects.ts'
import { deployedProject } from '../../src/cli/commands/up/deployed-project.ts'
import type { ComposeContainer } from '../../src/cli/commands/up/installation.ts'
import { findLeftData, requireComposeData } from '../../src/cli/commands/up/left-data.ts'
import { loadProject } from '../../src/cli/commands/up/load-project.ts'
import type { ApiClient } from '../../src/cli/docker/client.ts'
import { WatchedSources } from '../../src/manager/dispatcher/watched-sources.ts'
import { leftDataHints } from '../../src/manager/problems/left-data-hints.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { DATA, spec as mounting, record, start } from '../manager/support/volume-cluster.ts'
import { ask } from '../support/api-client.ts'
import { aNode } from '../support/objects.ts'
import { type Files, project } from './up-project.ts'

const FILE = 'services: {db: {image: db, volumes: ["./data:/data"]}}'
const LAST_LINES =
  /WARNING: myshop_db starts on the new volume myshop_dir-data for \.\/data, without .* crm_dir-data on n1.*\n.*: swarmctl service scale myshop_db=0 && swarmctl volume backup n1\/crm_dir-data \| swarmctl volume restore myshop_dir-data && swarmctl service scale myshop_db=1 .*\n.*: swarmctl volume dismiss n1\/crm_dir-data\n$/
const claim = (service: string, serviceId = 'old', target = '/data') => [{ service, serviceId, slot: 1, target }]

/** The project myshop, on a cluster where the project crm has left a volume. */
async function besideCrm(test: Test, over: Partial<Volume> = {}, files: Files = {}) {
  const made = await project(test, { 'compose.yaml': FILE, ...files })
  const { cluster, store } = made
  const left = newVolume('left', {
    ...{ spec: { Name: 'crm_dir-data', Labels: {} }, nodeId: 'n1', storage: 'plain', presence: 'present' },
    ...{ slots: claim('crm_db'), usedAt: '2026-01-01T10:00:00Z', sizeBytes: 6, ...over },
  })
  const node = aNode('n1', { description: { Hostname: 'n1' } })
  cluster.apply([node, left].map((object) => ({ kind: 'create', object })))
  return {
    ...made,
    hints: (stacks?: readonly string[]) => leftDataHints(store, stacks).map(({ Summary }) => Summary),
    change: (change: Partial<Volume>) => cluster.apply([updateTo({ ...store.get('volume', 'left')!, ...change })]),
  }
}

t.test(
  'the last lines name the volume of another project name, and the hint stays until it is dismissed',
  async (t) => {
    const { up, run, hints, store } = await besideCrm(t)
    t.match((await up('--dry-run')).stderr, /would start on .* crm_dir-data .* add: -p crm\n$/)
    t.same(hints(), [])
    t.match(await up('-q', '--require-compose-data'), { exitCode: 0, stderr: LAST_LINES })
    t.notMatch((await up()).stderr, 'crm_dir-data')
    t.match((await run('status')).stdout, /myshop_db has started on .* crm_dir-data/)
    t.same([hints(['myshop']).length, hints(['other']).length], [1, 0])
    t.equal((await run('volume', 'dismiss', 'n1/crm_dir-data')).exitCode, 0)
    t.same(hints(), [])
    t.ok(store.get('volume', 'left'))
  },
)

for (const [what, change] of [
  ['is gone', { presence: 'missing' }],
  ['has served its own project again', { slots: claim('crm_db', 'new') }],
] as const) {
  t.test(`the hint ends when the volume ${what}`, async (t) => {
    const made = await besideCrm(t)
    await made.up()
    t.equal(made.hints().length, 1)
    made.change(change)
    t.same(made.hints(), [])
  })
}

for (const [what, over, flags] of [
  ['is empty', { sizeBytes: 0 }, []],
  ['was never used', { usedAt: '' }, []],
  ['was made for another service', { slots: claim('crm_web') }, []],
  ['was made for another path', { spec: { Name: 'crm_dir-files', Labels: {} } }, []],
  ['was mounted at another target', { slots: claim('crm_db', 'old', '/var/lib/crm') }, []],
  ['the user leaves', {}, ['--leave-volume', 'crm_dir-data']],
] as const) {
  t.test(`nothing is said about a volume that ${what}`, async (t) => {
    const { up, hints } = await besideCrm(t, over)
    const { exitCode, stderr } = await up(...flags)
    t.same([exitCode, stderr.includes('crm_'), hints()], [0, false, []])
  })
}

t.test('a volume is named if an older version has not recorded its target', async (t) => {
  const { up } = await besideCrm(t, { slots: [{ service: 'crm_db', serviceId: 'old', slot: 1 }] })
  t.match((await up()).stderr, LAST_LINES)
})

t.test('nothing is said about a project that runs beside this one', async (t) => {
  const { up, hints } = await besideCrm(t)
  await up('-p', 'crm')
  const { exitCode, stderr } = await up()
  t.same([exitCode, stderr.includes('crm_'), hints()], [0, false, []])
})

t.test('nodes watch a left folder, and its hint ends when it is gone or empty', async (t) => {
  const { up, socket, store, cluster, hints } = await besideCrm(t, { sizeBytes: 0 })
  await up()
  const body = { Name: '/srv/data', Node: 'n1', Volume: 'myshop_dir-data', Path: './data' }
  for (const wrong of [{ Volume: '' }, { Path: '' }])
    t.equal((await ask(socket, 'POST', '/swarmd/left-data', { body: { ...body, ...wrong } })).status, 400)
  await ask(socket, 'POST', '/swarmd/left-data', { body })
  t.match(hints()[0], 'that Compose had in /srv/data on n1')
  const watched = new WatchedSources(store)
  watched.lead()
  t.same(watched.lists, { bindSources: ['/srv/data'], comparedSources: ['/srv/data'] })
  for (const report of [
    { BindSources: { '/srv/data': 'missing' as const } },
    { BindContents: { '/srv/data': EMPTY_FOLDER } },
  ]) {
    cluster.apply([updateTo({ ...store.get('node', 'n1')!, description: { Hostname: 'n1', ...report } })])
    t.same(hints(), [])
  }
})

t.test('a folder of Compose is left unless it is empty, or its data fills the new volume', async (t) => {
  const { root, up, spec, write } = await project(t, { 'compose.yaml': FILE })
  await up()
  const find = async (Source: string, SizeBytes: number, isRunning = false) => {
    const settings = { directory: root, environment: {}, envFiles: [], isProject: true }
    const files = [{ name: 'compose.yaml', text: FILE }]
    const { paths } = loadProject({ name: 'myshop', files, settings }, deployedProject('myshop', [], []))
    const change = { stack: 'myshop', paths, wanted: [spec('myshop_db')], current: [], volumes: [] }
    const container = { service: 'myshop_db', node: 'n1', isRunning, mounts: [{ Source, Destination: '/data' }] }
    const left = await findLeftData({
      ...{ client: {} as ApiClient, change, containers: [container as unknown as ComposeContainer], mayLeave: [] },
      contentsOf: async () => [{ NodeID: 'n1', Node: 'n1', Path: Source, SizeBytes }],
    })
    if (left.length > 0) t.throws(() => requireComposeData(left, change), { exitCode: 3, message: Source })
    return left.map(({ Name }) => Name)
  }
  t.same(await find('/srv/shop/data', 5), ['/srv/shop/data'])
  t.same(await find('/srv/shop/data', 0), [])
  t.same(await find(`${root}/data`, 5), [`${root}/data`], 'the same path on another machine')
  write({ 'data/seed': 'seed' })
  t.same(await find('/srv/shop/data', 5), ['/srv/shop/data'], 'also if the checkout has files there')
  t.same(await find(`${root}/data`, 5), [])
  const old = `${root}/old`
  write({ 'old/seed': 'seed', 'data/.gitkeep': '' })
  t.same(await find(old, 4), [], 'an exact copy')
  t.same(await find(old, 4, true), [old], 'Compose may still write')
  write({ 'old/seed': 'sown' })
  t.same(await find(old, 4), [old], 'an outdated copy of the same size')
  rmSync(`${root}/data/seed`)
  t.same(await find(old, 4), [old], 'a checkout with only .gitkeep')
})

t.test('a claim records where its service mounts the volume', async (t) => {
  const c = await start(mounting([DATA]))
  t.same(
    record(c, 'n1').slots.map(({ target }) => target),
    [DATA.Target],
  )
})
