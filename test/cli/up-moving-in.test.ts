// `up` beside Compose's containers and folders, against a daemon whose answers the test gives. soak/projects/ has the real Compose.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import type { EngineGuard } from '../../src/api/projects/compose-guard.ts'
import type { ComposeFolder, MovedIn } from '../../src/api/rbac/moved-in.ts'
import type { NodeJson } from '../../src/api/responses/docker-json.ts'
import { WRITTEN_BY_LABEL } from '../../src/api/stacks/project-files.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import type { Context } from '../../src/cli/command.ts'
import { addedMounts } from '../../src/cli/commands/compose/run-mounts.ts'
import type { DesiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { planData } from '../../src/cli/commands/up/data-plan.ts'
import type { DataSite } from '../../src/cli/commands/up/data-site.ts'
import { deployedProject } from '../../src/cli/commands/up/deployed-project.ts'
import { planGuard } from '../../src/cli/commands/up/guard-plan.ts'
import { UNREAD_INSTALLATION } from '../../src/cli/commands/up/installation.ts'
import { liveFolderText } from '../../src/cli/commands/up/live-folders.ts'
import { loadProject, loadWithFolders } from '../../src/cli/commands/up/load-project.ts'
import type { PlannedProject } from '../../src/cli/commands/up/plan-project.ts'
import { folderRecord, planStaying } from '../../src/cli/commands/up/staying-folders.ts'
import { type WrittenSite, withSettledWrites } from '../../src/cli/commands/up/written-files.ts'
import { Flags } from '../../src/cli/line/flags.ts'
import { ask } from '../support/api-client.ts'
import { quick, servedProject } from './served-project.ts'

const FILE = 'services: {db: {image: db, volumes: [./data:/data]}}'
const NO_FLAGS = new Flags(new Map())
const DATA = '/srv/shop/data'

/** @param answers by method and the last part of the path; an empty list for any other request */
function daemon(answers: Readonly<Record<string, unknown>> = {}) {
  const seen: string[] = []
  const json = async (method: string, path: string): Promise<unknown> => {
    seen.push(`${method} ${path.replace(/\?.*/, '').split('/').at(-1)}`)
    return answers[seen.at(-1)!] ?? []
  }
  const streams = { stdout: new PassThrough(), stderr: new PassThrough() }
  return { seen, context: { ...streams, client: async () => ({ json, text: json }) } as unknown as Context }
}

function found(directory: string, text = FILE) {
  const files = [{ name: 'compose.yaml', path: join(directory, 'compose.yaml'), text }]
  return {
    name: 'shop',
    isNamed: false,
    isOn: () => false,
    files,
    settings: { directory, environment: {}, envFiles: [], isProject: true },
  }
}

t.test('the guard', async (t) => {
  const Guard: EngineGuard = { HasProject: true, IsSet: true, IsWhole: true, Mounts: [], Volumes: [], Shared: [] }
  const node = { NodeID: 'n1', Node: 'n1' }
  const movedIn = { Guards: [{ NodeID: 'n1', Networks: ['shop_default'], Mounts: [] }] }
  const apply = async ({ context }: ReturnType<typeof daemon>, over: object): Promise<void> => {
    const planned = {
      ...{ project: { name: 'shop' }, flags: NO_FLAGS, isAdmin: true, movedIn: {}, current: [] },
      ...{
        installation: UNREAD_INSTALLATION,
        composeNetworks: { all: ['shop_default'], byService: new Map() },
        ...over,
      },
    }
    await (await planGuard(context, planned as unknown as PlannedProject)).apply()
  }
  const requests = async (over: object, IsWhole = true): Promise<readonly string[]> => {
    const asked = daemon({ 'GET guard': [{ ...node, Guard: { ...Guard, IsWhole } }] })
    await apply(asked, over)
    return asked.seen.slice(1)
  }
  const installation = { containers: [{ id: 'c', name: 'shop-db-1', node: 'n1', startsWithEngine: true }] }
  t.same(await requests({ installation }), ['POST moved-in', 'POST guard', 'POST update'])
  const refusing = daemon({ 'GET guard': [{ ...node, Guard }], 'POST guard': [{ ...node, Error: 'Compose runs' }] })
  await t.rejects(apply(refusing, { installation }), /No service was deployed/)
  t.notOk(refusing.seen.includes('POST update'), 'a refusal changes no restart policy')
  t.same(await requests({ movedIn, current: [{}] }), [], 'a whole guard is not set again')
  t.same(await requests({ movedIn, current: [{}] }, false), ['POST guard'], 'half a guard is')
  t.same(await requests({ movedIn }), ['POST guard'], 'and so is any before a first task')
})

for (const [what, keys, top, text] of [
  ['a label file', 'label_file: data/more', '', 'a=b'],
  ['an extended file', 'extends: {file: data/more, service: base}', '', 'services: {base: {user: me}}'],
  ['an included file without services', '', 'include: [data/more]', 'volumes: {rows: }'],
  ['the env file of an include', '', 'include: [{path: other.yaml, env_file: data/more}]', 'A=b'],
  ['a file that nothing names', '', '', 'rows'],
] as const)
  t.test(`whether a folder with ${what} has an input of up`, async (t) => {
    const directory = t.testdir({ data: { more: text }, 'other.yaml': 'volumes: {rows: }' })
    const file = `${top}\nservices: {db: {image: db, volumes: [./data:/data], ${keys}}}`
    const { paths } = loadProject(found(directory, file), deployedProject('shop', [], []))
    t.equal(paths[0]!.hasInputs, keys + top !== '')
  })

t.test('the files are read once, also if the nodes are asked for folders', async (t) => {
  const directory = t.testdir({ 'other.yaml': FILE })
  const { paths } = await loadWithFolders(
    found(directory, 'include: [other.yaml]'),
    deployedProject('shop', [], []),
    async () => {
      rmSync(join(directory, 'other.yaml'))
      return [{ Path: DATA, NodeID: 'n1', root: '/srv/shop', isEmpty: false }]
    },
  )
  t.equal(paths[0]!.folder?.Path, DATA)
})

t.test('the stack of a claim or label decides, not the start of a name', async (t) => {
  const record = (NodeID: string, Slots: readonly string[], Stacks?: readonly string[]): VolumeJson =>
    ({ Name: DATA, NodeID, Node: NodeID, Slots, Stacks }) as VolumeJson
  const other = record('n1', ['shop_x_db.1'], ['shop_x'])
  const nodeOf = (...volumes: readonly VolumeJson[]) => folderRecord('shop', DATA, volumes)?.NodeID
  t.equal(nodeOf(other, record('n2', ['shop_db.1'], ['shop'])), 'n2')
  t.equal(nodeOf(other, record('n2', ['shop_db.1'])), 'n2', 'a folder that is not kept yet')
  t.equal(nodeOf(record('n2', ['blog_db.1'], ['blog', 'shop'])), 'n2', 'shared, and after down')
  t.match(liveFolderText({ name: './data', path: DATA }, other), '`swarmctl compose -p shop_x stop`')

  const { context, seen } = daemon()
  const Labels = { 'com.docker.stack.namespace': 'shop_x', [WRITTEN_BY_LABEL]: 'shop_x_db' }
  const site = { stack: 'shop', paths: [{ kind: 'data' }], volumes: [{ Name: 'shop_x_db.written.1', Labels }] }
  await withSettledWrites(context, { services: [] } as unknown as DesiredStack, site as unknown as WrittenSite)
  t.same(seen, [])
})

t.test('a forgotten -p', async (t) => {
  const besideLive = async (file: string) => {
    const made = await servedProject(t)
    const { served } = made
    made.compose({ services: { db: quick() } })
    const Labels = {
      'com.docker.compose.project': 'live',
      'com.docker.compose.project.config_files': join(served.folder, file),
    }
    served.engineAnswers.set('/containers/json', [{ Id: 'c', Labels }])
    // With -H, DOCKER_HOST names the engine of this machine.
    const environment = { DOCKER_HOST: `unix://${join(served.folder, 'engine.sock')}` }
    const words = [
      '-H',
      `unix://${served.socket}`,
      'up',
      '-q',
      '--resolve-image',
      'never',
      '-f',
      join(served.folder, 'compose.yaml'),
    ]
    return {
      store: made.store,
      up: (...flags: readonly string[]) => served.swarmctl([...words, ...flags], { environment }),
    }
  }
  const { up, store } = await besideLive('compose.yaml')
  t.match(await up(), {
    exitCode: 1,
    stderr: /run: swarmctl .*-p live\n.*run: swarmctl .*-p shop\n\nNothing was changed/,
  })
  t.same(store.list('service'), [])
  t.match(await up('--dry-run'), { exitCode: 0, stderr: 'add -p live' })
  t.match(await up('-p', 'staging'), { exitCode: 0 })
  t.match(await up('-p', 'shop'), { exitCode: 0 })
  t.match(await up(), { exitCode: 0 }, 'a deployed project needs no flag')
  t.match(await (await besideLive('test.yaml')).up(), { exitCode: 0, stderr: 'add -p live' }, 'other files only warn')
})

t.test('compose run says which volume a mount of the project lacks', async (t) => {
  const directory = t.testdir()
  const warnings = (volumes: readonly VolumeJson[]): readonly string[] => {
    const planned = {
      ...{ project: { name: 'shop' }, volumes, info: { Swarm: { NodeID: 'n1' } } },
      paths: loadProject(found(directory), deployedProject('shop', [], volumes)).paths,
      nodes: [{ ID: 'n1', Description: { Hostname: 'n1' } }],
      prepared: { desired: { services: [{ Spec: {} }] } },
    } as unknown as PlannedProject
    const context = { globals: NO_FLAGS, environment: { DOCKER_HOST: 'unix:///none.sock' }, config: {} }
    return addedMounts(context as unknown as Context, planned, [{ Type: 'bind', Source: directory, Target: '/x' }])
      .warnings
  }
  t.match(warnings([{ Name: 'shop_dir-data', Node: 'n1' } as VolumeJson]), [
    /^\/x\/data is missing: .* shop_dir-data.* -v .*:\/x\/data/,
  ])
  t.same(warnings([]), [])
})

/** The project shop, whose ./data stays in Compose's folder. */
function siteOf(t: Test, context: Context, movedIn: MovedIn, flags = NO_FLAGS): DataSite {
  const project = found(t.testdir())
  const composeMounts = [{ Path: DATA, NodeID: 'n1', root: '/srv/shop', isEmpty: false }]
  const { paths } = loadProject(project, { ...deployedProject('shop', [], [], movedIn), composeMounts })
  const wanted = [
    { Name: 'shop_db', TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'bind', Source: DATA, Target: '/data' }] } } },
  ] as const
  const change = { stack: 'shop', paths, wanted, current: [], volumes: [] }
  return {
    context,
    flags,
    project,
    change,
    movedIn,
    installation: UNREAD_INSTALLATION,
    nodes: [{ ID: 'n1', Description: { Hostname: 'n1' } } as NodeJson],
    mayLook: true,
  }
}

const THERE = { Path: DATA, RealPath: DATA, NodeID: 'n1', FolderID: 'f', IsFile: false }

t.test('the entry of a folder that has been carried is not stored again', async (t) => {
  const { context, seen } = daemon()
  const carried: ComposeFolder = {
    ...{ ...THERE, Name: './data', IsReadOnly: false, IsLocking: false, IsInVolume: false },
    ...{ Volume: 'shop_dir-data', CarriedAt: '2026-01-01T00:00:00Z' },
  }
  await (await planStaying(siteOf(t, context, { Folders: [carried] }))).apply()
  t.same(seen, [])
})

for (const isDryRun of [false, true])
  t.test(`only a dry run measures a folder that stays: ${isDryRun}`, async (t) => {
    const { context, seen } = daemon({ 'GET paths': [{ ...THERE, Node: 'n1', IsEmpty: false }] })
    const { text } = await planData(siteOf(t, context, {}, new Flags(new Map([['dry-run', [`${isDryRun}`]]]))))
    t.equal(seen.includes('GET path-contents'), isDryRun)
    if (!isDryRun) t.match(text, `stays in the folder ${DATA}, on n1\n`)
  })

t.test('stack rm names the guard only for a project of up', async (t) => {
  const { served, compose, up, run } = await servedProject(t)
  compose({ services: { db: quick() } })
  const body = { Guards: [{ NodeID: 'n1', Networks: [], Mounts: [] }] }
  await run('stack deploy -d --resolve-image never -c FILE plain')
  await up()
  for (const stack of ['plain', 'shop']) await ask(served.socket, 'POST', `/swarmd/stacks/${stack}/moved-in`, { body })
  t.notMatch((await run('stack rm plain')).said, 'guard')
  t.match((await run('stack rm shop')).said, 'The guard against Docker Compose stays')
})
