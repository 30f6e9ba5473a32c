// `swarmctl up` does not leave a service on old or empty data without a word. No node runs, so the tests write the volumes' records.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the compose files' variables

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { refuseDataSwitch } from '../../src/cli/commands/up/data-switches.ts'
import {
  engineVolumes,
  type ListedVolume,
  type Listings,
  lookalikeNodes,
} from '../../src/cli/commands/up/engine-volumes.ts'
import { folderIdOf } from '../../src/lib/files/folder-id.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { ask } from '../support/api-client.ts'
import { aNode } from '../support/objects.ts'
import { project } from './up-project.ts'

const service = (name: string, ...mounts: readonly string[]): string =>
  `  ${name}: {image: db, volumes: ${JSON.stringify(mounts)}}\n`
const db = (...mounts: readonly string[]): string => `services:\n${service('db', ...mounts)}volumes: {named: {}}\n`
const FILE = ['--resolve-image', 'never', '-c', 'compose.yaml', 'myshop']
const FILLED = { 'io.swarmctl.filled-from': './pg' }

/** A project that is deployed from `compose`. `used` records that the service db has used a volume on the node n1. */
async function deployed(test: Pick<typeof t, 'teardown' | 'equal'>, compose: string, engine = '26.1.0') {
  const made = await project(test, { 'compose.yaml': compose })
  const node = aNode('n1', { description: { Hostname: 'n1', Engine: { EngineVersion: engine } } })
  made.cluster.apply([{ kind: 'create', object: node }])
  const first = await made.up()
  test.equal(first.exitCode, 0, first.stderr)
  return {
    ...made,
    first,
    source: () => made.container('myshop_db').Mounts?.[0]?.Source,
    upWith: (text: string, ...flags: readonly string[]) => {
      made.write({ 'compose.yaml': text })
      return made.up(...flags)
    },
    deploy: (text: string, ...flags: readonly string[]) => {
      made.write({ 'compose.yaml': text })
      return made.run('stack', 'deploy', '-d', ...FILE, ...flags)
    },
    used: (name: string, usedAt = '2026-01-01T10:00:00Z', Labels: Labels = FILLED, isDisowned = false) => {
      const slots = [{ service: 'myshop_db', serviceId: '', slot: 1, since: usedAt, isDisowned }]
      const spec = { Name: `myshop_${name}`, Labels }
      const object = newVolume(name, { spec, nodeId: 'n1', storage: 'plain', presence: 'present', slots, usedAt })
      made.cluster.apply([{ kind: 'create', object }])
    },
  }
}

t.test('an absolute path that became a volume stays one in another checkout', async (t) => {
  const { root, write, up, upWith, source, run, used } = await deployed(t, db())
  const compose = db(`${root}/pg:/d`)
  await upWith(compose)
  write({ '../other/myshop/compose.yaml': compose })
  process.chdir(join(root, '../other/myshop'))
  const refusal = {
    exitCode: 1,
    stderr: /has its data in the volume myshop_dir-pg, but would now get the path \/\S+pg/,
  }
  t.match(await up(), refusal)
  t.equal(source(), 'myshop_dir-pg')
  used('dir-pg')
  await run('down')
  const { stderr } = await up()
  t.match(stderr, refusal.stderr)
  write({ '../other/myshop/compose.override.yaml': /^ {2}x-swarmctl:\n.*\n.*/m.exec(stderr)?.[0] ?? '' })
  t.match(await up(), { exitCode: 0 }, 'the advice works as printed')
  t.equal(source(), 'myshop_dir-pg')
})

for (const [before, after, left] of [
  ['./pg:/d', '${DATA:-./data}:/d', 'myshop_dir-pg'],
  ['./pg:/d', './data:/elsewhere', 'myshop_dir-pg'],
  ['./pg:/d', 'named:/d', 'myshop_dir-pg'],
  ['./pg:/d', '/d', 'myshop_dir-pg'],
  ['./pg:/d', './missing:/d:ro', 'myshop_dir-pg'],
  ['named:/d', './pg:/d/', 'myshop_named'],
  ['/d', './pg:/d', 'myshop_anon-db.d.1'],
  ['/srv/pg:/d', 'named:/d', '/srv/pg'],
] as const) {
  t.test(`${before} becomes ${after} only if the user leaves the data`, async (t) => {
    const { upWith, up, spec } = await deployed(t, db(before))
    const old = spec('myshop_db')
    t.match(await upWith(db(after)), { exitCode: 1, stderr: `up --leave-volume ${left}\n\nNothing was changed.` })
    t.match(await up('--dry-run'), { exitCode: 1 })
    t.match(await up('--leave-volume', 'another'), { exitCode: 1 })
    t.same(spec('myshop_db'), old)
    t.match(await up('--leave-volume', left), { exitCode: 0 })
    t.match(await up(), { exitCode: 0, stdout: /is unchanged/ })
  })
}

for (const [before, after, left] of [
  ['./pg:/d', './pg:/d', 'myshop_dir-pg'],
  ['/d', '/d', 'myshop_anon-db.d.1'],
  ['named:/d', '/srv/pg:/d', 'myshop_named'],
] as const) {
  t.test(`stack deploy puts ${after} in place of ${left} only if the user leaves the data`, async (t) => {
    const { deploy, run, spec } = await deployed(t, db(before))
    const old = spec('myshop_db')
    const stderr = new RegExp(`swarmctl up -p myshop\\n.*--leave-volume ${left}\\n`)
    t.match(await deploy(db(after), '--leave-volume', 'another'), { exitCode: 1, stderr })
    t.match(await run('stack', 'plan', '-o', 'plan.json', ...FILE), { exitCode: 2, stderr })
    t.match(await run('stack', 'deploy', '-d', '--plan', 'plan.json'), { exitCode: 1, stderr }, 'as the page deploys')
    t.same(spec('myshop_db'), old)
    t.match(await deploy(db(after), '--leave-volume', left), { exitCode: 0 })
    t.match(await deploy(db(after)), { exitCode: 0 })
  })
}

t.test('stack deploy also refuses for a renamed service, and after down', async (t) => {
  const { deploy, run, used } = await deployed(t, db('./pg:/d', '/a'))
  used('dir-pg')
  used('anon-db.a.1', undefined, {})
  const refusal = { exitCode: 1, stderr: '--leave-volume myshop_dir-pg' }
  t.match(await deploy(`services:\n${service('renamed', './pg:/d')}`, '--prune'), refusal)
  await run('down')
  t.match(await deploy(db('./pg:/d')), refusal)
  t.match(await deploy(db('named:/d')), refusal)
  t.match(await deploy(db('/a')), { exitCode: 1, stderr: '--leave-volume myshop_anon-db.a.1' })
  t.match(await deploy(`services:\n${service('db', 'dir-pg:/d')}volumes: {dir-pg: {}}`), { exitCode: 0 })
})

t.test('stack deploy may drop a mount of up, and change its own mounts', async (t) => {
  const { deploy } = await deployed(t, db('./pg:/old', 'named:/d'))
  t.match(await deploy(db('named:/d')), { exitCode: 0 })
  t.match(await deploy(`services:\n${service('db', 'file-store:/d')}volumes: {file-store: {}}`), { exitCode: 0 })
  t.match(await deploy(`services:\n${service('db', 'dir-data:/d')}volumes: {dir-data: {}}`), { exitCode: 0 })
  t.match(await deploy(db('/srv/pg:/d')), { exitCode: 0 })
})

t.test('stack deploy does not ask again for a volume that a removed service had left', async (t) => {
  const { deploy, run, used } = await deployed(t, db('/a'))
  await run('down')
  used('anon-db.a.1', undefined, {}, true)
  t.match(await deploy(db('/a')), { exitCode: 0 })
})

t.test('up names the volume that stack deploy has left, and returns to it', async (t) => {
  const { deploy, up, upWith, used, source } = await deployed(t, db('./pg:/d'))
  used('dir-pg')
  await deploy(db('./pg:/d'), '--leave-volume', 'myshop_dir-pg')
  t.match(await up(), { exitCode: 1, stderr: 'The volume myshop_dir-pg still has the earlier data of ./pg' })
  t.match(await upWith(`${db('./pg:/d')}x-swarmctl: {mounts: {./pg: data}}`), { exitCode: 0 })
  t.equal(source(), 'myshop_dir-pg')
})

t.test('with start-first, only a database keeps the VOLUMEs of its image', async (t) => {
  const first = 'deploy: {update_config: {order: start-first}}'
  const { spec, up, run } = await deployed(
    t,
    `services: {db: {image: postgres, ${first}}, web: {image: web, ${first}}}`,
  )
  const label = 'io.swarmctl.image-volumes'
  t.same([spec('myshop_db').Labels?.[label], spec('myshop_web').Labels?.[label]], ['keep', undefined])
  t.match(await up(), { stdout: /is unchanged/ })
  await run('service', 'update', '-d', '--label-rm', label, 'myshop_db')
  await up()
  t.equal(spec('myshop_db').Labels?.[label], undefined, 'a deployed one gets the label only with data or a change')
})

t.test('stack deploy keeps the volume that up has given a VOLUME of the image', async (t) => {
  const { deploy, used, up, container } = await deployed(t, db())
  used('anon-db.d.1', undefined, { 'io.swarmctl.image-volume': '/d' })
  await up()
  t.match(await deploy(db('named:/n')), { exitCode: 0 })
  t.same(
    container('myshop_db').Mounts?.map(({ Target }) => Target),
    ['/n', '/d'],
  )
  t.match(await deploy(db('named:/d')), { exitCode: 1, stderr: '--leave-volume myshop_anon-db.d.1' })
})

t.test('up lists the VOLUMEs in use for an image that no node has, but none that may be left', async (t) => {
  const { used, up, upWith, container } = await deployed(t, db())
  const listed = () => container('myshop_db').Mounts?.map(({ Target }) => Target)
  const image = (name: string): string => db().replace('image: db', `image: ${name}`)
  used('anon-db.d.1', undefined, { 'io.swarmctl.image-volume': '/d' })
  await up()
  used('anon-db.left.1', '2025-01-01T10:00:00Z', { 'io.swarmctl.image-volume': '/left' })
  t.match(await upWith(image('db2')), { exitCode: 0 })
  t.same(listed(), ['/d'])
  t.match(await up('--leave-volume', 'myshop_anon-db.d.1', '--leave-volume', 'myshop_anon-db.left.1'), { exitCode: 0 })
  t.equal(listed(), undefined)
})

t.test('docker stack deploy does not put other data in place of a volume of up', async (t) => {
  const { socket, store, spec, source } = await deployed(t, db('./pg:/d'))
  const deploy = (Mounts: readonly MountSpec[]) => {
    const { id, meta } = store.byName('service', 'myshop_db')!
    const { TaskTemplate } = spec('myshop_db')
    const body = {
      ...spec('myshop_db'),
      Labels: { 'com.docker.stack.namespace': 'myshop' },
      TaskTemplate: { ...TaskTemplate, ContainerSpec: { ...TaskTemplate?.ContainerSpec, Mounts } },
    }
    return ask(socket, 'POST', `/services/${id}/update?version=${meta.version}`, { body })
  }
  const refused = await deploy([{ Type: 'bind', Source: '/srv/myshop/pg', Target: '/d' }])
  t.equal(refused.status, 400)
  t.match(JSON.stringify(refused), /would now get the path .*swarmctl up -p myshop.*--leave-volume myshop_dir-pg/)
  t.equal(source(), 'myshop_dir-pg')
  t.match(await deploy([{ Type: 'volume', Source: 'myshop_dir-pg', Target: '/d' }]), { status: 200 })
})

t.test('an update as Docker sends it gets a warning, and a rollback none', async (t) => {
  const { run, source } = await deployed(t, db('./pg:/d'))
  t.match(await run('service', 'update', '-d', '--mount-add', 'type=bind,src=/srv/pg,dst=/d', 'myshop_db'), {
    exitCode: 0,
    stderr: /volume myshop_dir-pg, but now gets the path .*`swarmctl service rollback myshop_db`/,
  })
  for (const wanted of ['myshop_dir-pg', '/srv/pg']) {
    t.notMatch((await run('service', 'rollback', '-d', 'myshop_db')).stderr, 'now gets')
    t.equal(source(), wanted)
  }
})

t.test('a renamed folder keeps its volume, and is not read', async (t) => {
  const { upWith, write, used, source } = await deployed(t, db('./pgdata:/d'))
  used('dir-pgdata', undefined, {})
  write({ 'pg/rows': 'old' })
  const keeping = (volume: string): string => `${db('./pg:/d')}x-swarmctl: {volumes: {./pg: ${volume}}}`
  t.match(await upWith(db('./pg:/d')), { exitCode: 1, stderr: '"./pg": dir-pgdata\n' })
  t.match(await upWith(keeping('dir-typo')), { exitCode: 1, stderr: /would now get the volume myshop_dir-typo/ })
  t.match(await upWith(keeping('a/b')), { exitCode: 1, stderr: /"a\/b" is not a valid volume name/ })
  t.match(await upWith(keeping('dir-pgdata')), { exitCode: 0, stderr: /^$/, stdout: /is unchanged/ })
  t.equal(source(), 'myshop_dir-pgdata')
})

t.test('a mount may come, go, move, or get the kind that the user sets', async (t) => {
  const { upWith, write } = await deployed(t, db('./pg:/d', './app:/app'))
  write({ 'app/main': 'x' })
  const kinds = 'x-swarmctl: {mounts: {./app: files}}'
  for (const mounts of [['./pg:/d'], ['./pg:/d', 'named:/n'], ['./pg:/moved', 'named:/n'], ['./pg:/moved']])
    t.match(await upWith(db(...mounts, './app:/app') + kinds), { exitCode: 0 }, mounts.join())
})

t.test('after down, a service returns to the volume that it used last', async (t) => {
  const { upWith, run, used } = await deployed(t, db('./pg:/d'))
  used('dir-data', '2026-01-01T09:59:50Z')
  used('dir-ancient', '2025-01-01T00:00:00Z')
  used('dir-pg')
  await run('down')
  for (const mount of ['./new:/d', './data:/d', 'named:/d'])
    t.match(await upWith(db(mount)), { exitCode: 1, stderr: /has its data in the volume myshop_dir-pg,/ }, mount)
  t.match(await upWith(db('./pg:/d', '/var/run/docker.sock:/s:ro')), { exitCode: 0 })
})

t.test('a folder around data with its own volume is refused, unless that data is mounted over it', async (t) => {
  const { upWith, used, write, container } = await deployed(t, db('./data/pg:/d'))
  used('dir-data.pg')
  const backup = (...mounts: readonly string[]): string =>
    `services:\n${service('db', './data/pg:/d')}${service('bk', ...mounts)}`
  t.match(await upWith(backup('./data:/b:ro')), {
    exitCode: 1,
    stderr: /myshop_bk would see an old copy of .\/data\/pg in .\/data.*"\.\/data\/pg:\/b\/pg:ro"/s,
  })
  const lacks = { exitCode: 1, stderr: /\.\/data would lack the data of the volume myshop_dir-data.pg/ }
  t.match(await upWith(db('./data:/wide')), lacks)
  t.match(await upWith(backup('./data:/b:ro', './data/pg:/b/pg:ro')), { exitCode: 0 })
  t.match(container('myshop_bk').Mounts?.[1], { Source: 'myshop_dir-data.pg', Target: '/b/pg' })
  write({ 'data/pg/rows': 'old' })
  t.match(await upWith(`services:\n${service('all', '.:/b:ro')}`), { exitCode: 1, stderr: /^\. would lack the data/m })
})

t.test('the table of mounts is shown when it is new or has changed, and in a dry run', async (t) => {
  const { up, upWith, write } = await deployed(t, db())
  const table = 'COUNTS AS'
  write({ 'a.conf': 'a' })
  const mounts = ['./pg:/d', '/srv:/srv', './absent:/e:ro']
  t.match((await upWith(db(...mounts))).stdout, table)
  t.match((await upWith(db(...mounts, './a.conf:/a.conf:ro'))).stdout, table)
  write({ 'a.conf': 'edited' })
  t.notMatch((await up()).stdout, table)
  t.match((await up('--dry-run')).stdout, table)
})

t.test('the plan names empty volumes, and warns of data that never reached its volume', async (t) => {
  const { first, up, used, write } = await deployed(t, db('./pg:/d', './full:/f', 'named:/n', '/a'))
  t.match(first.stdout, /volume myshop_dir-pg is new, and starts empty\n/)
  t.match(first.stdout, /These volumes are new, and start empty: myshop_anon-db.a.1, myshop_named\n/)
  used('dir-pg', undefined, {})
  used('dir-full')
  write({ 'pg/.gitkeep': '', 'full/rows': 'old' })
  const { stdout, stderr } = await up()
  t.notMatch(stdout, /empty/)
  t.equal(stderr, '')
  write({ 'pg/rows': 'real' })
  t.match(await up(), {
    exitCode: 0,
    stderr: /^The volume myshop_dir-pg lacks changes in .\/pg: rows\. It was never filled .*\n.* --send .\/pg\n/,
  })
})

t.test('a part of a volume is refused before the release if its engine is too old', async (t) => {
  const { upWith, used, container } = await deployed(t, db('./data:/d'), '20.10.24')
  used('dir-data')
  const refusal = { exitCode: 1, stderr: /needs Docker Engine 26, but node n1 has 20.10.24/ }
  t.match(await upWith(db('./data/pg:/d')), refusal)
  const part = '{type: volume, source: named, target: /n, volume: {subpath: a}}'
  t.match(await upWith(`services: {db: {image: db, volumes: ["./data:/d", ${part}]}}\nvolumes: {named: {}}`), refusal)
  t.notOk(container('myshop_db').Mounts?.[0]?.VolumeOptions?.Subpath)
})

t.test('a part of a volume is deployed if the node of the volume has a new engine', async (t) => {
  const { upWith, used } = await deployed(t, db('./data:/d'))
  used('dir-data')
  t.match(await upWith(db('./data/pg:/d')), { exitCode: 0 })
})

for (const source of ['named', './pg', '/srv/pg']) {
  t.test(`a renamed database on ${source} starts only when its old self is removed`, async (t) => {
    const file = db(`${source}:/var/lib/postgresql/data`)
    const { upWith, up, run } = await deployed(t, file)
    const refusal = { exitCode: 1, stderr: /swarmctl service rm myshop_db\nNothing was changed/ }
    t.match(await upWith(file.replace('db:', 'pg:')), refusal)
    t.match(await run('compose', 'up', '-d', 'pg'), refusal)
    t.match(await up('--dry-run'), { exitCode: 0, stderr: /Two writers/ })
    await run('service', 'rm', 'myshop_db')
    t.match(await up(), { exitCode: 0 })
  })
}

t.test('other programs that share data with a leftover service only get a warning', async (t) => {
  for (const [target, renamed] of [
    ['/uploads', 'web: {'],
    ['/var/lib/mysql', 'dump: {command: backup, '],
  ] as const) {
    const file = db(`named:${target}`)
    const { upWith } = await deployed(t, file)
    t.match(await upWith(file.replace('db: {', renamed)), { exitCode: 0, stderr: /Two writers/ })
  }
})

t.test("a volume of this machine is a node's only if its name, time, labels and machine are the same", async (t) => {
  const rows = { Name: 'shop_rows', CreatedAt: '2026-01-01T10:00:00Z', Driver: 'local' }
  const at = (second: number) => ({ ...rows, CreatedAt: `2026-01-01T10:00:0${second}Z` })
  const ofCompose = { 'com.docker.compose.project': 'shop', 'com.docker.compose.volume': 'rows' }
  const listings = (ofNode: ListedVolume, own: ListedVolume, before = own) => {
    const shown = { ...ofNode, Name: `n2/${ofNode.Name}`, Labels: { 'io.swarmctl.node': 'n2', ...ofNode.Labels } }
    return { ownBefore: [before], ofNodes: [shown], own: [own] }
  }
  const places = (all: Listings, otherMachines: readonly string[] = []) =>
    engineVolumes(all, otherMachines).map(({ node, name }) => `${node}/${name}`)
  const [once, twice] = [['n2/shop_rows'], ['n2/shop_rows', '/shop_rows']]
  const alike = listings({ ...rows, Labels: ofCompose }, { ...rows, Labels: ofCompose })
  t.strictSame([places(alike), lookalikeNodes(alike), places(alike, ['n2'])], [once, ['n2'], twice])
  t.strictSame(places(listings(rows, { ...rows, Labels: null })), once)
  t.strictSame([places(listings(at(0), at(1))), places(listings(at(1), at(0)))], [twice, twice])
  t.strictSame(places(listings(at(1), at(2), at(0))), once, 'a container writes to it meanwhile')
  const ofCluster = { 'com.docker.stack.namespace': 'shop' }
  const unlike = listings({ ...rows, Labels: ofCluster }, { ...rows, Labels: ofCompose })
  t.strictSame([places(unlike), lookalikeNodes(unlike)], [twice, []])
})

for (const [usedAt, taken] of [
  ['', [{ First: 5432, Last: 5432, NodeID: 'n1' }]],
  ['2026-01-01T10:00:00Z', undefined],
] as const)
  t.test(
    `after docker compose down, a volume tells the node of the ports, unless a task has used it: ${usedAt}`,
    async (t) => {
      const { up, cluster, store } = await project(t, {
        'compose.yaml': `services: {db: {image: db, ports: ["5432:5432", {target: 9, published: 9, mode: host}]}}`,
      })
      const spec = { Name: 'myshop_rows', Labels: { 'com.docker.compose.project': 'myshop' } }
      const volume = newVolume('rows', { spec, nodeId: 'n1', storage: 'plain', presence: 'present', slots: [], usedAt })
      const node = aNode('n1', { description: { Hostname: 'n1' } })
      cluster.apply([node, volume].map((object) => ({ kind: 'create', object })))
      t.match(await up(), { exitCode: 0 })
      t.same(
        store.byName('stack', 'myshop')?.movedIn?.Ports?.map(({ First, Last, NodeID }) => ({ First, Last, NodeID })),
        taken,
      )
    },
  )

t.test('after docker compose down, the first up also keeps the ports of the services that it leaves out', async (t) => {
  for (const [extra, taken] of [
    ['env_file: [missing.env]', [80, 5432, 9000]],
    ['depends_on: [missing]', [80, 5432, 9000]],
    ['volumes_from: [missing]', [80, 5432]],
  ] as const) {
    const { up, cluster, store } = await project(t, {
      'compose.yaml': `services:
        web: {image: web, ports: ["80:80"]}
        db: {image: db, ports: ["5432:5432"]}
        admin: {image: admin, ports: ["9000:80"], profiles: [tools], ${extra}}`,
    })
    const spec = { Name: 'myshop_rows', Labels: { 'com.docker.compose.project': 'myshop' } }
    const volume = newVolume('rows', { spec, nodeId: 'n1', storage: 'plain', presence: 'present' })
    const node = aNode('n1', { description: { Hostname: 'n1' } })
    cluster.apply([node, volume].map((object) => ({ kind: 'create', object })))
    t.match(await up('web'), { exitCode: 0, stdout: /^(?!.*myshop_(db|admin))/s }, extra)
    t.same(
      store.byName('stack', 'myshop')?.movedIn?.Ports?.map(({ First }) => First),
      taken,
      extra,
    )
    t.match(await up('db'), { exitCode: 0, stdout: /myshop_db opens its port 5432\/tcp only on n1/ }, extra)
  }
})

t.test('a folder that is renamed together with its service does not fill a second volume', async (t) => {
  const { root, write, upWith, cluster, store, used } = await deployed(t, db('./pg:/d'))
  write({ 'pg/': '', 'other/': '' })
  used('dir-pg', undefined, { 'com.docker.stack.namespace': 'myshop' })
  const Path = join(root, 'pg')
  const source = { Path, FolderID: folderIdOf(Path), Digest: '', Files: 0, SeenAt: '', FilledAt: '' }
  cluster.apply([updateTo({ ...store.get('volume', 'dir-pg')!, source })])
  renameSync(Path, join(root, 'rows'))
  const renamed = `services:\n${service('pg', './rows:/d')}`
  const plan = (text: string, ...flags: readonly string[]) => upWith(text, '--dry-run', ...flags)
  const { exitCode, stderr } = await plan(renamed)
  t.equal(exitCode, 1)
  t.match(stderr, /pg has been renamed to .\/rows, .* volume myshop_dir-pg.*--leave-volume myshop_dir-pg\n/s)
  const advice = /^ {2}x-swarmctl:\n.*\n.*/m.exec(stderr)?.[0].replace(/^ {2}/gm, '')
  t.notMatch((await plan(`${renamed}${advice}`)).stderr, 'has been renamed')
  t.notMatch((await plan(renamed, '--leave-volume', 'myshop_dir-pg')).stderr, 'has been renamed')
  t.notMatch((await plan(`services:\n${service('pg', './other:/d')}`)).stderr, 'has been renamed')
})

t.test('a path of the nodes that has files is not exchanged for one that has none', async (t) => {
  const binding = (Source: string): ServiceSpec => ({
    Name: 'shop_db',
    TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'bind', Source, Target: '/d' }] } },
  })
  const claimed = {
    Name: '/srv/a',
    Labels: {},
    Slots: ['shop_db.1'],
    UsedAt: '2026-01-01T10:00:00Z',
  } as unknown as VolumeJson
  const states = { running: { current: [binding('/srv/a')], volumes: [] }, down: { current: [], volumes: [claimed] } }
  for (const [name, state] of Object.entries(states)) {
    const change = { stack: 'shop', paths: [], wanted: [binding('/srv/b')], ...state }
    const check = (sizes: Readonly<Record<string, number>>, ...given: readonly string[]): Promise<void> =>
      refuseDataSwitch(change, given, {}, async (paths) =>
        paths.flatMap((Path) => (Path in sizes ? { NodeID: 'n1', Node: 'n1', Path, SizeBytes: sizes[Path]! } : [])),
      )
    const refusal = {
      message: /path \/srv\/a of its node, .* \/srv\/b .*no node has files.*--leave-volume \/srv\/a\n/is,
    }
    await t.rejects(check({ '/srv/a': 9, '/srv/b': 0 }), refusal, name)
    await t.rejects(check({ '/srv/a': -1 }), refusal, name)
    await t.resolves(check({ '/srv/a': 9, '/srv/b': 0 }, '/srv/a'), `${name}: left`)
    await t.resolves(check({ '/srv/a': 9, '/srv/b': 9 }), `${name}: copied`)
    await t.resolves(check({ '/srv/b': 9 }), `${name}: moved`)
    await t.resolves(check({ '/srv/a': 0, '/srv/b': 0 }), `${name}: never written`)
  }
})
