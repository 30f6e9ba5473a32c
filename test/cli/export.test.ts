// The decisions of `swarmctl export`: where data comes from and goes, what Compose is told, and what refuses. soak/projects/export runs it.

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { NodeJson, ServiceJson, TaskJson } from '../../src/api/responses/docker-json.ts'
import type { MountSpec } from '../../src/api/spec.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { applyChanges } from '../../src/cli/commands/export/apply-changes.ts'
import type { ClusterState } from '../../src/cli/commands/export/cluster-state.ts'
import { composeFiles } from '../../src/cli/commands/export/compose-files.ts'
import { staysInside } from '../../src/cli/commands/export/draft.ts'
import { imageRecipe } from '../../src/cli/commands/export/image-recipe.ts'
import { layOut, storedOf } from '../../src/cli/commands/export/layout.ts'
import { leftBehind } from '../../src/cli/commands/export/left-behind.ts'
import { mountOrigins } from '../../src/cli/commands/export/mount-origins.ts'
import type { ExportPlan } from '../../src/cli/commands/export/override.ts'
import { readProject } from '../../src/cli/commands/export/read-project.ts'
import { missingFiles, runningWriters, unreadableData } from '../../src/cli/commands/export/refusals.ts'

const OF_SHOP = { 'com.docker.stack.namespace': 'shop' }
const node = (ID: string, State = 'ready'): NodeJson =>
  ({ ID, Description: { Hostname: ID }, Status: { State } }) as NodeJson
const volumeAt = (Source: string, Target: string, Subpath = ''): MountSpec => ({
  Type: 'volume',
  Source,
  Target,
  VolumeOptions: { Subpath },
})
const bindAt = (Source: string, Target: string, ReadOnly = false): MountSpec => ({
  Type: 'bind',
  Source,
  Target,
  ReadOnly,
})

function record(Node: string, Name: string, Slots: readonly string[] = [], State = 'idle'): VolumeJson {
  return { Node, NodeID: Node, Name, Slots, State, Labels: OF_SHOP } as unknown as VolumeJson
}

/** The service `app`, whose last task was on n1. */
function deployed(Mounts: readonly MountSpec[], { State = 'shutdown', labels = {} } = {}): Partial<ClusterState> {
  const Spec = { ContainerSpec: { Image: 'box', Mounts } }
  return {
    services: [
      {
        ID: 'app',
        Spec: { Name: 'shop_app', Labels: { ...OF_SHOP, ...labels }, TaskTemplate: Spec },
      } as unknown as ServiceJson,
    ],
    tasks: [{ ServiceID: 'app', Slot: 1, NodeID: 'n1', Spec, Status: { State } } as TaskJson],
  }
}

function planOf(t: Test, text: string, given: Partial<ClusterState>, variables = {}): ExportPlan {
  const directory = join(t.testdir({ shop: { 'compose.yaml': text }, 'outside.env': 'A=1' }), 'shop')
  const files = [{ name: 'compose.yaml', text, path: join(directory, 'compose.yaml') }]
  const environment = { COMPOSE_PROJECT_NAME: 'shop', ...variables }
  const settings = { directory, environment, envFiles: [], isProject: true, isBuilding: true }
  const project = readProject({ name: 'shop', isNamed: false, isOn: () => false, files, settings })
  const nodes = [node('n1'), node('n2')]
  const cluster = { stack: 'shop', services: [], tasks: [], nodes, volumes: [], movedIn: {}, ...given }
  const layout = layOut(project, mountOrigins(project, cluster))
  return { project, cluster, layout, images: new Map(), hostnames: new Map() }
}

const app = (keys: string): string => `services:\n  app: {image: box, ${keys}}\n`
const dataOf = ({ layout }: ExportPlan): readonly string[] =>
  layout.data.map((one) => `${one.nodeId}/${one.name} ${one.place}`)
const placesOf = ({ layout }: ExportPlan): readonly string[] =>
  layout.mounts.map(({ target, place }) => `${target} ${place}`)
const textOf = (plan: ExportPlan, place: string): string =>
  composeFiles(plan).find((one) => one.place === place)?.text ?? ''

t.test('data keeps its place in the project, and comes from the node that the first replica claims', async (t) => {
  const mounts = [
    volumeAt('shop_dir-data', '/data'),
    volumeAt('shop_dir-data', '/in', 'in'),
    volumeAt('shop_file-a', '/a', 'a'),
  ]
  const volumes = [
    record('n1', 'shop_dir-data'),
    record('n2', 'shop_dir-data', ['shop_app.1']),
    record('n1', 'shop_file-a'),
  ]
  const plan = planOf(t, app('volumes: [./data:/data, ./data/in:/in, ./a:/a]'), { ...deployed(mounts), volumes })
  t.same(dataOf(plan), ['n2/shop_dir-data data', 'n1/shop_file-a a'])
  t.same(placesOf(plan), ['/data data', '/in data/in', '/a a'])
  t.match(leftBehind(plan), [/the data in n1\/shop_dir-data/])
})

t.test('a folder is read where it has moved to, once, and only unwritten paths stay', async (t) => {
  const mounts = [bindAt('/srv/m', '/m'), bindAt('/srv/m/in', '/in'), bindAt('/srv/certs', '/c', true)]
  const text = app('volumes: [/srv/m:/m, /srv/m/in:/in, "/srv/certs:/c:ro"]')
  const plan = planOf(t, text, { ...deployed(mounts), volumes: [record('n2', '/srv/m', ['shop_app.1'])] })
  t.same(dataOf(plan), ['n2//srv/m exported/paths/srv.m'])
  t.same(placesOf(plan), ['/m exported/paths/srv.m', '/in exported/paths/srv.m/in', '/c undefined'])
  t.match(leftBehind(plan), [/the path \/srv\/certs/])
})

t.test("data never takes the place of the project's own files", async (t) => {
  const cluster = { ...deployed([volumeAt('shop_all', '/app')]), volumes: [record('n1', 'shop_all')] }
  const plan = planOf(t, app('volumes: [".:/app"]'), cluster)
  t.same(dataOf(plan), ['n1/shop_all exported/volumes/shop_all'])
  t.same(plan.layout.skipped, [])
})

t.test('a service that is not deployed has its data too', async (t) => {
  const volumes = ['shop_dir-data', 'shop_rows', 'shop_anon-app.x.1'].map((name) => record('n2', name))
  const plan = planOf(t, `${app('profiles: [p], volumes: [./data:/d, rows:/r, /x]')}volumes: {rows: }`, { volumes })
  t.same(placesOf(plan), ['/d data', '/r exported/volumes/shop_rows', '/x exported/volumes/shop_anon-app.x.1'])
  t.equal(dataOf(plan)[0], 'n2/shop_dir-data data')
  t.notMatch(textOf(plan, 'compose.export.yaml'), 'profiles')
})

t.test('the override shares no name with the cluster, and pins the image', async (t) => {
  const text = `${app('container_name: box, volumes: [rows:/r]')}volumes: {rows: {external: true}}\nnetworks: {default: {name: net}}`
  const movedIn = { Guards: [{}] } as unknown as ClusterState['movedIn']
  const cluster = {
    ...deployed([volumeAt('rows', '/r')]),
    volumes: [record('n1', 'rows')],
    movedIn,
  }
  const images = new Map([['app', { kind: 'pinned', image: 'box@sha256:1' } as const]])
  const plan = { ...planOf(t, text, cluster), images }
  for (const line of [
    'image: box@sha256:1',
    'container_name: box-export',
    'name: shop-export_default',
    'name: shop-export_rows',
  ])
    t.match(textOf(plan, 'compose.export.yaml'), line)
  t.match(textOf(plan, '.env'), /PROJECT_NAME=shop-export\n.*COMPOSE_FILE=compose.yaml:compose.export.yaml\n/s)
})

for (const [keys, reason] of [
  ['hostname: $NAME', /use NAME/],
  ['hostname: $COMPOSE_PROJECT_NAME', /use COMPOSE_PROJECT_NAME/],
  ['volumes: [{type: volume, target: /x/}]', /ends in a slash/],
  ['env_file: ../outside.env', /outside.env is a link, or lies outside/],
] as const)
  t.test(`${keys} needs a merged file`, async (t) => {
    const plan = planOf(t, app(keys), deployed([]), { NAME: 'x' })
    t.match(plan.project.whyMerged, reason)
    t.match(textOf(plan, '.env'), 'COMPOSE_FILE=compose.merged.yaml:compose.export.yaml\n')
  })

t.test("a saved image replaces the project's build, whose context lacks the exported data", async (t) => {
  const saved = { kind: 'saved', image: 'box', nodeId: 'n1', id: 'sha256:abc', platform: '', config: {} } as const
  const plan = { ...planOf(t, app('build: .'), deployed([])), images: new Map([['app', saved]]) }
  const keys = 'build: !override\n      context: ./exported/images/abc\n    image: exported.invalid/shop/app:abc\n'
  t.match(textOf(plan, 'compose.export.yaml'), keys)
  t.match(textOf(plan, '.dockerignore'), '\nexported\n')
})

t.test("an image's settings stay literal in its Dockerfile", async (t) => {
  const Healthcheck = { Test: ['CMD-SHELL', 'true'], Interval: 5, Retries: 2 }
  const { dockerfile, args } = imageRecipe({ Env: ['A=$b="\\', 'B=x\ny'], Cmd: ['run', '$A'], Healthcheck })
  t.same(dockerfile.split('\n').slice(2, -1), [
    'ARG EXPORTED_1',
    'ENV "A"="\\$b=\\"\\\\"',
    'ENV "B"="$EXPORTED_1"',
    'CMD ["run","$A"]',
    'HEALTHCHECK --interval=5ns --retries=2 CMD ["/bin/sh","-c","true"]',
  ])
  t.same([...args], [['EXPORTED_1', 'x\ny']])
})

t.test('in a project with :z, the folders that replace volumes are labelled too', async (t) => {
  const text = `${app('hostname: $NAME, volumes: ["./d:/d:Z", r:/r, "/etc/x:/x:ro,z"]')}volumes: {r: }`
  const mounts = [volumeAt('shop_dir-d', '/d'), volumeAt('shop_r', '/r'), bindAt('/etc/x', '/x', true)]
  const volumes = [record('n1', 'shop_dir-d'), record('n1', 'shop_r')]
  const plan = planOf(t, text, { ...deployed(mounts), volumes }, { NAME: 'x' })
  t.same(textOf(plan, 'compose.export.yaml').match(/selinux: \w/g), ['selinux: Z', 'selinux: z'])
  t.match(textOf(plan, 'compose.merged.yaml'), /target: \/x\n.*selinux: z/s)
})

for (const [target, stays] of [
  ['../other/missing', true],
  ['/missing', false],
  ['../../missing', false],
  ['../../shop/data', false],
  ['link', false],
] as const)
  t.test(`a link to ${target} ${stays ? 'stays in' : 'leaves'} the folder`, async (t) => {
    const folder = join(t.testdir({ shop: { data: {} } }), 'shop')
    symlinkSync(target, join(folder, 'data/link'))
    t.equal(staysInside(folder, 'data/link/file'), stays)
  })

t.test('routes, external secrets and further replicas are named', async (t) => {
  const text = `${app('scale: 2, secrets: [key], volumes: [/x]')}secrets: {key: {external: true}}`
  const labels = { 'io.swarmctl.http': 'shop.example.com' }
  const volumes = [1, 2].map((slot) => record('n1', `shop_anon-app.x.${slot}`, [`shop_app.${slot}`]))
  const plan = planOf(t, text, { ...deployed([volumeAt('shop_anon-app.x.{{.Task.Slot}}', '/x')], { labels }), volumes })
  t.match(leftBehind(plan), [/routes/, /further replicas/, /external secret key/, /shop_anon-app.x.2, of shop_app.2/])
  t.match(textOf(plan, 'compose.export.yaml'), 'scale: 1')
})

t.test('a writer refuses the export, and so does data out of reach', async (t) => {
  const given = { ...deployed([volumeAt('shop_r', '/r')], { State: 'running' }), volumes: [record('n1', 'shop_r')] }
  const { cluster, layout } = planOf(t, app('init: true'), given)
  const stored = storedOf(layout)
  t.match(runningWriters(stored, cluster), 'shop_app can still write')
  t.equal(runningWriters(stored, { ...cluster, ...deployed([volumeAt('shop_r', '/r')]) }), undefined)
  t.equal(unreadableData(stored, cluster), undefined)
  t.match(unreadableData(stored, { ...cluster, nodes: [node('n1', 'down')] }), 'shop_r on n1: its node is down')
  t.match(unreadableData(stored, { ...cluster, volumes: [record('n1', 'shop_r', [], 'missing')] }), 'it is missing')
})

t.test("a checkout without a deployed service's secret is refused", async (t) => {
  const plan = planOf(t, `${app('secrets: [key]')}secrets: {key: {file: ./key.txt}}`, deployed([]))
  t.match(missingFiles(plan), /would lack files.*shop\/key.txt/s)
  t.equal(missingFiles({ ...plan, cluster: { ...plan.cluster, services: [] } }), undefined)
})

t.test('a change is not written through a link', async (t) => {
  const root = t.testdir({ received: { 0: 'new' }, other: {} })
  const change = { target: '/conf', path: 'link/file', kind: 'file', mode: 0o644, uid: 0, gid: 0, link: '' }
  writeFileSync(join(root, 'received/changes.json'), JSON.stringify([change]))
  mkdirSync(join(root, 'conf'))
  symlinkSync('../other', join(root, 'conf/link'))
  const placed = { nodeId: 'n1', name: 'shop_app.written.1', target: '/conf', place: 'conf' }
  t.throws(() => applyChanges(join(root, 'received'), placed, root), /leads through a link/)
})
