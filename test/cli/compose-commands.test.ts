// `swarmctl compose` against swarmd's API with a real store. soak/projects/compose-twin.test.ts runs it beside Docker Compose.

import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { isRunService } from '../../src/api/projects/run-service.ts'
import { aNode } from '../support/objects.ts'
import { swarmctl } from './compose-run.ts'
import { project } from './up-project.ts'

const FILE = `services:
  web: {image: web, depends_on: [db], deploy: {replicas: 0}}
  db: {image: db, deploy: {replicas: 0}}
  proxy: {image: proxy, volumes: ["/var/run/docker.sock:/s:ro"], deploy: {replicas: 0}}
`
const UP = ['up', '-d', '--pull', 'never']

t.test('up takes short names and their dependencies, and down removes one service', async (t) => {
  const { run, names } = await project(t, { 'compose.yaml': FILE })
  t.match(await run('compose', ...UP, 'wbe'), { exitCode: 1, stderr: /^no such service: wbe.*web/s })
  t.match(await run('compose', '-f', 'compose.yaml', '-p', 'other', ...UP, '--no-deps', 'web', 'db'), { exitCode: 0 })
  t.match(await run('compose', ...UP, 'web'), { exitCode: 0 })
  t.strictSame(names(), ['myshop_db', 'myshop_web', 'other_db', 'other_web'])
  t.match(await run('compose', 'down', 'web'), { exitCode: 0 })
  t.strictSame(names(), ['myshop_db', 'other_db', 'other_web'])
})

t.test('the plain up takes service names, and the flags of a pipeline', async (t) => {
  const { up, run, write, names, store } = await project(t, { 'compose.yaml': FILE })
  t.match(await up('--build', '--no-build'), { exitCode: 1, stderr: 'incompatible' })
  t.match(await up('--prune', 'web', 'proxy'), { exitCode: 1, stderr: '--prune cannot be combined' })
  await up('--build', 'web')
  t.strictSame(names(), ['myshop_db', 'myshop_web'])
  t.match((await run('why', 'web.2')).stderr, /Did you mean this\?\n\tmyshop_web\.2/)
  write({ 'compose.yaml': FILE.replace(/ +web:.*\n/, '') })
  await up('--prune', '--rollback-on-failure', '-m', 'no web')
  const release = store.releasesOf('myshop').at(-1)
  t.has(release, { message: 'no web', rollsBackOnFailure: true })
  t.equal(release?.steps.find(({ action }) => action === 'remove')?.service, 'myshop_web')
})

t.test('a key that the API version lacks gets a warning, and is no change in the next plan', async (t) => {
  const { socket } = await project(t, {
    'compose.yaml': 'services: {a: {image: a, healthcheck: {test: a, start_period: 9s, start_interval: 1s}}}',
  })
  const stack = (...words: readonly string[]) =>
    swarmctl(['stack', ...words, '--resolve-image', 'never', '-c', 'compose.yaml', 's'], {
      DOCKER_HOST: `unix://${socket}`,
      DOCKER_API_VERSION: '1.41',
    })
  t.match(await stack('deploy', '-d'), { exitCode: 0, stderr: 'ignoring start_interval' })
  t.has(await stack('plan'), { exitCode: 0 })
})

t.test('a word or a flag without meaning here names what to do instead, and changes nothing', async (t) => {
  const { run, names } = await project(t, { 'compose.yaml': FILE })
  const others =
    'attach bridge commit create events export images ls pause port publish push scale stats unpause volumes wait watch'
  for (const word of others.split(' '))
    t.match(await run('compose', word, 'web'), { exitCode: 1, stderr: /`(swarmctl|docker)/ }, word)
  t.match(await run('compose', 'up', '--exit-code-from', 'web'), { exitCode: 1, stderr: /`swarmctl compose run`/ })
  t.match(await run('compose', '--dry-run', 'down'), { exitCode: 1, stderr: /only with up/ })
  t.strictSame(names(), [])
})

t.test('a service on the Docker socket is named, and --node keeps the project together from then on', async (t) => {
  const { up, cluster, spec } = await project(t, { 'compose.yaml': FILE })
  cluster.apply(
    ['n1', 'n2'].map((Hostname) => ({ kind: 'create', object: aNode(Hostname, { description: { Hostname } }) })),
  )
  t.match((await up()).stderr, /myshop_proxy binds the Docker socket, .* add --node \S+/)
  t.match(await up('--node', 'n3'), { exitCode: 1, stderr: /no node has the host name "n3"/ })
  await up('--node', 'n2')
  t.notMatch((await up()).stderr, /Docker socket/)
  t.strictSame(spec('myshop_db').TaskTemplate?.Placement?.Constraints, ['node.hostname==n2'])
  await up('--node', '')
  t.notOk(spec('myshop_db').TaskTemplate?.Placement?.Constraints?.length)
})

t.test('a new service gets ten minutes for its first start under up, and none under stack deploy', async (t) => {
  const { up, run, spec } = await project(t, { 'compose.yaml': FILE })
  await up()
  await run('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', 'compose.yaml', 'plain')
  const settings = ['myshop_db', 'plain_db'].map((name) => spec(name).Labels?.['io.swarmctl.first-start'])
  t.strictSame(settings, ['10m', undefined])
})

t.test('config lists the parts of a project, and writes a file', async (t) => {
  const { run, write } = await project(t, {
    'compose.yaml': `services:
      web: {image: "web:$TAG", volumes: [rows:/rows], networks: [front]}
      mail: {image: mail, profiles: [extra]}
volumes: {rows: }
networks: {front: }`,
    '.env': 'TAG=1',
  })
  const printed = async (...flags: readonly string[]): Promise<string> =>
    (await run('compose', 'config', ...flags)).stdout
  const lists = []
  for (const flag of ['--services', '--images', '--volumes', '--networks', '--profiles', '--quiet'])
    lists.push(await printed(flag))
  t.strictSame(lists, ['web\n', 'web:1\n', 'rows\n', 'front\n', 'extra\n', ''])
  t.match(JSON.parse(await printed('--format', 'json', '--no-interpolate')), {
    services: { web: { image: 'web:$TAG' } },
  })
  await printed('--output', 'whole.yaml')
  write({ '.env': 'TAG=2' })
  t.equal((await run('compose', '-f', 'whole.yaml', 'config', '--images')).stdout, 'web:1\n')
})

t.test('up --no-build runs the image that stands beside a build', async (t) => {
  const { up, container } = await project(t, {
    'compose.yaml': 'services: {app: {image: "app:7", build: .}}',
    Dockerfile: '',
  })
  t.match((await up('--dry-run')).stderr, /myshop_app runs a build of this checkout, not the image app:7.* --no-build/)
  t.match(await up('--no-build'), { exitCode: 0 })
  t.equal(container('myshop_app').Image, 'app:7')
})

t.test('run makes no release for its own service', async (t) => {
  const { run, store, names } = await project(t, {
    'compose.yaml': `services:
  db: {image: db, pull_policy: never, deploy: {replicas: 0}}
  job: {image: job, pull_policy: never, profiles: [tools], depends_on: [db]}`,
  })
  await run('compose', ...UP)
  const running = run('compose', 'run', '--no-deps', '-T', 'job', 'true')
  const job = () => store.list('service').find(({ oneOff }) => oneOff)
  while (!job() && store.releasesOf('myshop').length === 1) await sleep(10)
  t.equal(store.releasesOf('myshop').length, 1)
  t.ok(isRunService(store.get('service', job()!.oneOff!.standsFor.serviceId)!.spec))
  t.notMatch((await run('up', '--dry-run', '--resolve-image', 'never')).stderr, 'are not selected')
  // No node can run the command.
  await run('service', 'rm', job()!.id)
  await running
  t.strictSame(names(), ['myshop_db'])
})
