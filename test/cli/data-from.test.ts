// The client's side of `--data-from`. soak/projects/copies.test.ts copies real data.

import { readFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import type { ComposeFolder } from '../../src/api/rbac/moved-in.ts'
import type { CopyFill } from '../../src/api/rbac/stack-copy.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { packedTargetText } from '../../src/api/stacks/project-files.ts'
import { STACK_IMAGE_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { StackCopyJson } from '../../src/api/volumes/copy-json.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import type { Context } from '../../src/cli/command.ts'
import { copyChoice } from '../../src/cli/commands/stack/copy/copy-flags.ts'
import type { CopySite } from '../../src/cli/commands/stack/copy/copy-site.ts'
import { RunningFill } from '../../src/cli/commands/stack/copy/running-fill.ts'
import { sourceImage, sourceImageVolumes } from '../../src/cli/commands/stack/copy/source-images.ts'
import { withPartners } from '../../src/cli/commands/up/copy-partners.ts'
import { deployedProject } from '../../src/cli/commands/up/deployed-project.ts'
import { loadProject } from '../../src/cli/commands/up/load-project.ts'
import { DaemonError } from '../../src/cli/docker/client.ts'
import { CliError } from '../../src/cli/line/cli-error.ts'
import { Flags } from '../../src/cli/line/flags.ts'
import type { Clock } from '../../src/lib/time/clock.ts'
import { asDockerEngine } from '../support/as-docker-engine.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { swarmctl } from './compose-run.ts'
import { type Files, project } from './up-project.ts'

const FILE = 'services: {web: {image: web}}'
const [OLD, NEW] = ['a', 'b'].map((digit) => `postgres:latest@sha256:${digit.repeat(64)}`) as [string, string]

/** Each timer moves the time on, and fires at once. */
function hastyClock(): Clock {
  let nowMs = 0
  return {
    nowMs: () => nowMs,
    wallMs: () => Date.UTC(2026, 2, 2),
    setTimer: (delayMs, fire) => {
      nowMs += delayMs
      const timer = setImmediate(fire)
      return { cancel: () => clearImmediate(timer) }
    },
  }
}

function site(over: Partial<CopySite>): CopySite {
  return {
    stack: 'copy',
    source: 'shop',
    choice: {},
    copy: undefined,
    isFilling: true,
    specs: [],
    folders: [],
    volumes: [],
    ...over,
  }
}

function service(Name: string, Image: string, Mounts: readonly MountSpec[] = []): ServiceSpec {
  return {
    Name,
    Labels: { [STACK_IMAGE_LABEL]: Image.replace(/@.*/, '') },
    TaskTemplate: { ContainerSpec: { Image, Mounts } },
  }
}

const volume = (over: Partial<VolumeJson>): VolumeJson =>
  ({ Name: '', Labels: {}, Targets: {}, Images: {}, UsedAt: '', ...over }) as VolumeJson

t.test('the flags become the request', async (t) => {
  const choice = (flags: Readonly<Record<string, string>>) =>
    copyChoice(
      { clock: hastyClock(), environment: { TZ: 'UTC' } },
      new Flags(new Map(Object.entries(flags).map(([name, value]) => [name, [value]]))),
    )
  const from = { 'data-from': 'shop' }
  t.strictSame(choice({}), {})
  t.strictSame(choice({ 'allow-outside': 'false' }), { AllowsOutside: false })
  t.strictSame(choice({ ...from, 'replace-data': 'true' }), { Source: 'shop', Replace: true })
  t.match(choice({ ...from, at: 'yesterday 14:00' }), { At: '2026-03-01T14:00:00.999' })
  t.strictSame(
    choice({ ...from, at: 'latest' }),
    { Source: 'shop', AgoMs: 0 },
    'the latest backup is not the live data',
  )
})

t.test('flags that cannot work are refused, and nothing is deployed', async (t) => {
  const { run, names, socket } = await project(t, { 'compose.yaml': FILE })
  const deploy = ['stack', 'deploy', '-c', 'compose.yaml']
  for (const [words, stderr] of [
    [['up', '-p', '', '--data-from', 'shop'], '--project-name is empty'],
    [['up', '-p', 'copy', '--data-from', ''], '--data-from needs the name of a stack'],
    [['up', '--at', 'yesterday'], '--at needs --data-from'],
    [['up', '--replace-data'], '--replace-data needs --data-from'],
    [['up', '--data-from', 'shop', '--at', ''], '--at takes an age'],
    [['up', '--data-from', 'shop', 'web'], 'cannot be combined with names of services'],
    [['up', '--data-from', 'shop', '--send', './data'], '--send cannot be combined with --data-from'],
    [['up', '--data-from', 'myshop'], 'myshop cannot be a copy of itself'],
    [['up', '--allow-outside'], '--allow-outside is for a copy, and myshop is none'],
    [[...deploy, '--allow-outside=false', 'copy'], '--allow-outside is for a copy, and copy is none'],
    [[...deploy, '--data-from', 'shop', 'copy', 'web'], 'cannot be combined with names of services'],
    [[...deploy, '--at', 'yesterday', 'copy'], '--at needs --data-from'],
    [[...deploy, '--replace-data', 'copy'], '--replace-data needs --data-from'],
    [['stack', 'deploy', '--plan', 'plan.json', '--data-from', 'shop'], '--plan cannot be combined with --data-from'],
  ] as const)
    t.match(await run(...words), { exitCode: 1, stderr }, words.join(' '))
  const copy = [...deploy, '--data-from', 'shop', 'copy']
  const tooOld = { exitCode: 1, stderr: '--data-from needs a cluster of swarmd at feature level' }
  t.match(await swarmctl(copy, { DOCKER_HOST: await asDockerEngine(t, socket) }), tooOld)
  t.match(await (await ServedCluster.start(t, LEVELS.stackCopies - 1)).swarmctl(copy), tooOld)
  t.same(names(), [])
})

t.test('a port or route of the source is refused with the key to change', async (t) => {
  const { up, names } = await project(t, {
    'compose.yaml':
      'services: {web: {image: web, ports: ["8080:80"], deploy: {labels: {io.swarmctl.http: "a.example.com:80"}}}}',
  })
  await up()
  const { exitCode, stderr } = await up('-p', 'copy', '--data-from', 'myshop')
  t.equal(exitCode, 1)
  t.match(stderr, /is already in use.*\nmyshop has the port 8080\/tcp too: change services\.web\.ports for the copy\n/)
  t.match(stderr, 'https://a.example.com too: change services.web.deploy.labels."io.swarmctl.http"')
  t.notOk(names().includes('copy_web'))
})

/** What each path of a new copy counts as, and its volume. */
async function pathsOf(test: Test, mounts: readonly string[], files: Files, source: Partial<CopySite>, more = '') {
  const { root } = await project(test, {
    'compose.yaml': `services: {app: {image: app, volumes: ${JSON.stringify(mounts)}}}\n${more}`,
    ...files,
  })
  const found = {
    name: 'copy',
    files: [{ name: 'compose.yaml', text: readFileSync('compose.yaml', 'utf8') }],
    settings: { directory: root, environment: {}, envFiles: [], isProject: true },
  }
  const { paths } = loadProject(found, withPartners(deployedProject('copy', [], []), site(source)))
  return paths.map(({ name, kind, volume, chosenPlace }) => [name, kind, volume?.name, chosenPlace].join(' ').trim())
}

t.test('a path counts as it does in the source, whatever the checkout has', async (t) => {
  const app = service('shop_app', 'app', [
    { Type: 'volume', Source: 'shop_dir-sites', Target: '/etc/nginx' },
    { Type: 'volume', Source: 'shop_file-users..1', Target: '/users.json' },
  ])
  const Secrets = [{ File: { Name: packedTargetText({ part: 1, parts: 1, isReadOnly: false, path: '/etc/caddy' }) } }]
  const specs = [{ ...app, TaskTemplate: { ContainerSpec: { ...app.TaskTemplate?.ContainerSpec, Secrets } } }]
  const mounts = ['./sites:/etc/nginx', './users:/users.json', './caddy:/etc/caddy', './new:/new']
  t.same(await pathsOf(t, mounts, { 'sites/a': 'a', 'caddy/': '' }, { specs }), [
    './caddy files',
    './new data dir-new',
    './sites data dir-sites',
    './users data file-users',
  ])
})

t.test('the folders that the source keeps from Compose become volumes', async (t) => {
  const folders = ['data', 'data/db'].map((name) => ({ Name: `./${name}`, Path: `/srv/shop/${name}` }) as ComposeFolder)
  const binds = folders.map(({ Name, Path }): MountSpec => ({ Type: 'bind', Source: Path, Target: Name.slice(1) }))
  const source = { specs: [service('shop_app', 'app', binds)], folders }
  t.same(
    await pathsOf(t, ['./data:/data:ro', './data/db:/data/db'], {}, source, 'x-swarmctl: {mounts: {./data: folder}}'),
    ['./data data dir-data volume', './data/db data dir-data volume'],
  )
})

t.test("a new service gets the source's exact image only if the file names the same one", async (t) => {
  const wanted = service('copy_db', 'postgres')
  const specs = [service('shop_db', OLD)]
  t.equal(sourceImage(site({ specs }), wanted), OLD)
  t.equal(sourceImage(site({ specs }), service('copy_db', 'postgres:17')), undefined)
  t.equal(sourceImage(site({ specs }), service('copy_other', 'postgres')), undefined)
  const left = volume({
    Images: { shop_db: OLD },
    Targets: { shop_db: '/d' },
    Labels: { 'io.swarmctl.image-volume': '/d' },
  })
  t.equal(sourceImage(site({ volumes: [left] }), wanted), OLD, 'after down, its volumes tell')
  t.same(sourceImageVolumes(site({ volumes: [left] }), wanted), ['/d'])
  const volumes = [volume({ Images: { copy_db: NEW } })]
  t.equal(sourceImage(site({ specs, volumes, isFilling: false }), wanted), undefined, "the copy's own data wins")
})

/** A fill that gives these answers, and repeats the last one. A number is its bytes so far. */
function fillWith(answers: readonly (number | Error | Partial<CopyFill>)[], timeoutMs = 0) {
  const printed: string[] = []
  let at = 0
  const json = async (): Promise<StackCopyJson> => {
    const answer = answers[Math.min(at++, answers.length - 1)]!
    if (answer instanceof Error) throw answer
    const Fill = { State: 'running', Pairs: [{ To: 'copy_data' }], ...(typeof answer === 'object' && answer) }
    const Transfer = { Bytes: answer, Percent: 0, ElapsedMs: 1_000 }
    return { Copy: { Fill }, Progress: [{ Name: 'copy_data', Text: 'copying', Transfer }] } as unknown as StackCopyJson
  }
  const context = {
    clock: hastyClock(),
    client: async () => ({ json }),
    stdout: { write: (text: string) => printed.push(text) },
    interrupted: () => new AbortController().signal,
  } as unknown as Context
  return { fill: new RunningFill(context, 'copy', { quiet: false, timeoutMs }), printed }
}

t.test('the wait for a fill outlasts an election, and the timeout counts only while nothing changes', async (t) => {
  const { fill, printed } = fillWith([1, new DaemonError('no leader', 503), 2, 3, 4, 5, 6, { State: 'done' }], 1_000)
  await fill.follow()
  t.same([printed[0], printed.at(-1)], ['copy_data: copying: 1B, 1B/s\n', 'copy_data: filled\n'])
  await t.rejects(fillWith([1], 1_000).fill.follow(), /nothing has changed for 1s\nThe cluster keeps trying/)
})

t.test('a failed fill and a refused release say what exists', async (t) => {
  const failed = (HasData: boolean) => fillWith([{ State: 'failed', Error: 'the disk is full', HasData }]).fill.follow()
  await t.rejects(failed(false), /copy: the disk is full\nNo service was started.* down -p copy --volumes$/)
  await t.rejects(failed(true), /the disk is full\nThe copy keeps its former data\.$/)
  const refused = fillWith([1]).fill.explaining(() => Promise.reject(new CliError('no')))
  await t.rejects(refused, /^no\nThe copy copy exists .* down -p copy --volumes$/)
})
