// `stack deploy --build` on real engines. The managers n1 and n2 and the worker n3 form the cluster; n4 is a laptop, and joins at the
// end. n2 and n4 have Debian sid's engine with containerd's store, the others the machine's own with the classic store.
// A run takes two of the four pairs of builder and manager (sampler.ts).

import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { CONTAINERD_STORE } from '../../../lab/engine-releases.ts'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { must, type RunResult } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { mustDocker } from '../../e2e/support/registry.ts'
import { sampler } from '../support/sampler.ts'

const WAIT_MS = 900_000
const name = 'e2ebuild'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)
const work = mkdtempSync(join(tmpdir(), 'swarmctl-sources-'))
t.teardown(() => rmSync(work, { recursive: true }))
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({
  ...{ name, dir, managers: 2, workers: 2, images: 'voting-app' },
  engines: { n2: 'sid', n4: 'sid' },
  engineConfigs: { n2: CONTAINERD_STORE, n4: CONTAINERD_STORE },
})
const [n1, n2, n3, n4] = lab.hosts as [LabHost, LabHost, LabHost, LabHost]
const cluster = await Cluster.form(lab)
await cluster.swarmctl(n4, 'swarm', 'leave')
await cluster.swarmctl(n1, 'node', 'rm', '--force', 'n4')

const buildx = process.env.BUILDX ?? join(projectRoot, '.build/tools/conda/docker-buildx/bin/docker-buildx')
const withBuildx = { skip: !existsSync(buildx) && 'there is no buildx: run "scripts/deps.sh --soak"' }
const dockerConfig = join(work, 'laptop-config')
mkdirSync(join(dockerConfig, 'cli-plugins'), { recursive: true })
if (!withBuildx.skip) symlinkSync(buildx, join(dockerConfig, 'cli-plugins/docker-buildx'))

interface Place {
  readonly builder?: LabHost
  readonly manager?: LabHost
  readonly env?: NodeJS.ProcessEnv
}

/** Runs swarmctl where docker leads to the builder's engine. */
function from({ builder = n4, manager = n1, env }: Place, ...words: readonly string[]): Promise<RunResult> {
  const own = { DOCKER_HOST: builder.clientEnv('engine').DOCKER_HOST, DOCKER_CONFIG: dockerConfig, ...env }
  return manager.swarmctl(['-H', manager.clientEnv('swarmd').DOCKER_HOST!, ...words], { env: own, timeoutMs: WAIT_MS })
}

async function succeeds(run: Promise<RunResult>): Promise<string> {
  const { code, stdout, stderr } = await run
  if (code !== 0) throw new Error(`exit code ${code}: ${stdout}${stderr}`)
  return stdout
}

function project(folder: string, files: Readonly<Record<string, string>>): string {
  mkdirSync(join(work, folder), { recursive: true })
  for (const [file, text] of Object.entries(files)) writeFileSync(join(work, folder, file), text)
  return join(work, folder, 'compose.yml')
}

const step = (title: string, body: (t: Test) => Promise<void>, options = {}) =>
  t.test(title, { timeout: 3 * WAIT_MS, ...options }, body)
const imageOf = async (service: string): Promise<string> =>
  (await cluster.swarmctl(n1, 'service', 'inspect', '-f', '{{.Spec.TaskTemplate.ContainerSpec.Image}}', service)).trim()
const running = (stack: string): Promise<string> =>
  cluster.swarmctl(n1, 'stack', 'ps', '-q', '-f', 'desired-state=running', stack)
const builtOn = async (host: LabHost, stack: string): Promise<readonly string[]> =>
  (await mustDocker(host, ['images', '--format', '{{.Repository}}:{{.Tag}}']))
    .split('\n')
    .filter((image) => image.startsWith(`swarmctl.invalid/${stack}/`))
    .sort()
const inImage = (host: LabHost, image: string, ...command: readonly string[]): Promise<string> =>
  mustDocker(host, ['run', '--rm', '--pull', 'never', '--network', 'none', image, ...command])
const curl = (...words: readonly string[]): Promise<string> =>
  must(lab.clientArgv(['curl', '-sS', '--fail', '--max-time', '10', ...words]))
const fewKiB = (service: string, node: string): RegExp =>
  new RegExp(`Image of ${service}: ${node}: loaded \\(1 of \\d+ layers, \\d\\d?(\\.\\d+)?KiB\\)`)
const tasksOf = (service: string): Promise<string> =>
  cluster.swarmctl(n1, 'service', 'ps', '--no-trunc', '--format', '{{.Node}} {{.CurrentState}} {{.Error}}', service)
const shows = (service: string, state: RegExp): Promise<unknown> =>
  cluster.waitFor(
    `${service} shows ${state}`,
    async () => {
      const tasks = await tasksOf(service)
      if (!state.test(tasks)) throw new Error(tasks)
      return true
    },
    WAIT_MS,
  )

const voting = join(work, 'voting-app')
cpSync(join(projectRoot, 'compose-examples/voting-app'), voting, { recursive: true })
const VOTING = ['--build', '-c', join(voting, 'docker-stack.yml'), '-c', join(voting, 'build.yml')]
const deployVoting = (): Promise<string> =>
  succeeds(
    from({ env: { DB_NODE: 'node.hostname == n1' } }, 'stack', 'deploy', '--resolve-image=never', ...VOTING, 'vote'),
  )
const page = (): Promise<string> => curl(`http://${n3.address}:5000/`)

step('the voting app goes from its sources to three nodes, changes by one layer, and rolls back', async (t) => {
  // No image can be pulled, so the lab's Node stands in for the base image.
  project('base', { Dockerfile: 'FROM hello:1\nRUN echo node:x:1000:1000::/app:/bin/sh >>/etc/passwd\n' })
  await mustDocker(n4, ['build', '--network=none', '-t', 'node:20-alpine', join(work, 'base')])
  t.comment(await deployVoting().then((said) => said.replace(/^(?!Image).*\n/gm, '')))
  for (const host of [n1, n2, n3]) t.equal((await builtOn(host, 'vote')).length, 3, `${host.name} has the three images`)
  await curl('--data', 'vote=a', `http://${n2.address}:5000/`)
  const counts = (): Promise<string> => curl(`http://${n3.address}:5001/counts`)
  await cluster.waitFor('the vote is counted', async () => (await counts()).includes('"a":1'), WAIT_MS)

  const [first, tasks] = [await imageOf('vote_vote'), await running('vote')]
  t.notMatch(await deployVoting(), /Image of/, 'unchanged sources send nothing')
  t.equal(await running('vote'), tasks, 'and restart nothing')

  appendFileSync(join(voting, 'src/vote.html'), '<!-- second -->\n')
  const env = { DB_NODE: 'node.hostname == n1' }
  t.match(await from({ env }, 'stack', 'plan', '--resolve-image=never', ...VOTING, 'vote'), {
    code: 2,
    stdout: /vote_vote/,
  })
  t.equal((await builtOn(n1, 'vote')).length, 3, 'a plan sends nothing')
  const said = await deployVoting()
  t.comment(said.replace(/^(?!Image).*\n/gm, ''))
  for (const node of ['manager', 'n2', 'n3']) t.match(said, fewKiB('vote', node))
  t.match(await page(), '<!-- second -->')

  await cluster.swarmctl(n1, 'stack', 'rollback', 'vote')
  t.equal(await imageOf('vote_vote'), first)
  t.notMatch(await page(), '<!-- second -->')
  await cluster.swarmctl(n1, 'stack', 'rm', 'vote')
})

const SMALL = 'services:\n  web:\n    build: .\n    deploy: {mode: global, restart_policy: {delay: 1s}}\n'
const small = (stack: string, text: string, compose = SMALL): string =>
  project(stack, { 'compose.yml': compose, Dockerfile: 'FROM busybox\nCOPY text /text\n', text })

const someOf = sampler(t)
step('each builder reaches each store: the classic builder, and a manager that builds itself', async (t) => {
  const places: readonly Place[] = [
    { builder: n3, manager: n2, env: { DOCKER_BUILDKIT: '0' } },
    { builder: n4, manager: n2 },
    { builder: n1, manager: n1 },
    { builder: n2, manager: n2 },
  ]
  for (const [at, place] of someOf(places, 2).entries()) {
    const said = await succeeds(
      from(place, 'stack', 'deploy', '-d', '--build', '-c', small('Any', `text ${at}`), 'Any'),
    )
    t.equal(/: manager: /.test(said), place.builder !== place.manager, said)
    for (const host of [n1, n2, n3])
      t.equal(await inImage(host, await imageOf('Any_web'), 'cat', '/text'), `text ${at}`)
  }
  await cluster.swarmctl(n1, 'stack', 'rm', 'Any')
})

step(
  'BuildKit gets secrets, heredocs, arguments and two platforms; a failed build changes nothing',
  async (t) => {
    const compose = `services:
  web:
    build:
      args: {WORD: 'a $$(b); c'}
      secrets: [token]
      network: none
      dockerfile_inline: |
        FROM busybox
        ARG WORD
        COPY . /src
        RUN --mount=type=secret,id=token <<END
        echo "$$WORD" $$(wc -c </run/secrets/token) $$(ls /src) >/text
        END
  both:
    build: {platforms: [linux/amd64, linux/arm64], dockerfile_inline: "FROM scratch\\nCOPY compose.yml /"}
    deploy: {replicas: 0}
secrets:
  token: {environment: TOKEN}
`
    const file = project('kit', { 'compose.yml': compose, '.dockerignore': 'hidden', hidden: '' })
    const deploy = () =>
      from({ env: { TOKEN: 'hush' } }, 'stack', 'deploy', '-dq', '--strict', '--build', '-c', file, 'kit')
    await succeeds(deploy())
    t.equal(await inImage(n3, await imageOf('kit_web'), 'cat', '/text'), 'a $(b); c 4 compose.yml\n')
    t.equal(await cluster.swarmctl(n1, 'secret', 'ls', '-q'), '')
    const both = await imageOf('kit_both')
    t.match(both, /:\w{25}-\w{25}$/)
    const own = process.arch === 'x64' ? 'amd64\n' : 'arm64\n'
    for (const host of [n1, n2, n3]) t.equal(await mustDocker(host, ['inspect', '-f', '{{.Architecture}}', both]), own)
    const before = await builtOn(n1, 'kit')
    writeFileSync(file, readFileSync(file, 'utf8').replace('COPY compose.yml', 'COPY absent.txt'))
    t.match(await deploy(), { code: 1, stderr: /absent\.txt.*the build of service both failed/s })
    t.same(await builtOn(n1, 'kit'), before)
    await cluster.swarmctl(n1, 'stack', 'rm', 'kit')
  },
  withBuildx,
)

step(
  'a secret in a pipe reaches each step of each build, and the cluster',
  async (t) => {
    const read = 'RUN --mount=type=secret,id=key od -An -tx1 /run/secrets/key >>/text\n'
    const service = (word: string) =>
      `  ${word}: {build: {secrets: [key], network: none, no_cache: true}, secrets: [key], command: sleep 1000, init: true}\n`
    const file = project('piped', {
      'compose.yml': `services:\n${service('one')}${service('two')}secrets: {key: {file: ../pipe}}`,
      Dockerfile: `FROM busybox\n${read}${read}`,
    })
    const pipe = join(work, 'pipe')
    await must(['mkfifo', pipe])
    t.teardown(() => rmSync(pipe))
    await Promise.all([
      writeFile(pipe, Buffer.from([0x61, 0, 0xff])),
      succeeds(from({}, 'stack', 'deploy', '-dq', '--build', '-c', file, 'piped')),
    ])
    for (const built of ['piped_one', 'piped_two']) {
      t.equal(await inImage(n3, await imageOf(built), 'cat', '/text'), ' 61 00 ff\n 61 00 ff\n')
    }
    t.match(await cluster.swarmctl(n1, 'secret', 'ls'), /piped_key/)
    await cluster.swarmctl(n1, 'stack', 'rm', 'piped')
  },
  withBuildx,
)

step('a plan with built images is deployed only with the same images', async (t) => {
  const [file, plan] = [small('planned', 'one'), join(work, 'plan.json')]
  t.match(await from({}, 'stack', 'deploy', '-c', file, 'planned'), { code: 1, stderr: /deploy with --build/ })
  t.match(await from({}, 'stack', 'plan', '--build', '-c', file, '-o', plan, 'planned'), { code: 2 })
  t.match(await from({}, 'stack', 'deploy', '--plan', plan), { code: 1, stderr: /add --build and --compose-file/ })
  const deploy = () => from({}, 'stack', 'deploy', '-d', '--plan', plan, '--build', '-c', file)
  small('planned', 'two')
  t.match(await deploy(), { code: 1, stderr: /differs from the image in the plan/ })
  small('planned', 'one')
  t.match(await succeeds(deploy()), fewKiB('web', 'n3'))
  await cluster.swarmctl(n1, 'stack', 'rm', 'planned')
})

step('a deployer builds for his own stack, with his own layers', async (t) => {
  await cluster.swarmctl(n1, 'user', 'create', 'ci', '--role', 'deployer', '--stack', 'shop')
  const deploy = (stack: string, file: string) =>
    from({}, '--as', 'ci', 'stack', 'deploy', '-d', '--build', '-c', file, stack)
  t.match(await succeeds(deploy('shop', small('shop', 'one'))), /manager: loaded \(2 of 2 layers/)
  t.match(await succeeds(deploy('shop', small('shop', 'two'))), /manager: loaded \(1 of 2 layers/)
  const refused = await deploy('blog', small('blog', 'one'))
  t.match(refused, { code: 1, stderr: /the stack blog is not one of yours/ })
  t.notMatch(refused.stderr, /Building/)
  const [foreign] = await builtOn(n1, 'vote')
  const file = small('shop', '', `services:\n  web:\n    image: ${foreign}\n`)
  t.match(await deploy('shop', file), { code: 1, stderr: /was not built for its stack/ })
  await cluster.swarmctl(n1, 'stack', 'rm', 'shop')
})

step('a node that was down, and one that joins, get the image from a peer', async (t) => {
  await n3.powerOff()
  await succeeds(from({}, 'stack', 'deploy', '-d', '--build', '-c', small('late', 'late'), 'late'))
  const image = await imageOf('late_web')
  await shows('late_web', /n2 Running/)
  await n3.boot()
  await shows('late_web', /n3 Running/)
  await mustDocker(n4, ['rmi', '--force', ...(await builtOn(n4, 'late'))])
  // Only the worker n3 keeps the image's tag.
  for (const host of [n1, n2]) await mustDocker(host, ['rmi', '--force', image])
  await Cluster.form(lab)
  await shows('late_web', /n4 Running/)
  t.equal(await inImage(n4, image, 'cat', '/text'), 'late')
  await cluster.swarmctl(n1, 'stack', 'rm', 'late')
})

const create = (service: string, node: string, ...words: readonly string[]): Promise<string> =>
  cluster.swarmctl(
    n1,
    ...['service', 'create', '-d', '--name', service, '--restart-condition=none'],
    ...[`--constraint=node.hostname==${node}`, ...words],
  )
const ABSENT = `swarmctl.invalid/none/web:${'0'.repeat(25)}`

step('a task says why its node has no image; a pushed image comes from a manager', async (t) => {
  await create('absent', 'n3', ABSENT)
  await shows('absent', /no node that is up has the image: deploy again with --build/)
  const other = ABSENT.replaceAll('0', '1')
  await mustDocker(n4, ['tag', 'busybox', other])
  await create('other', 'n3', other)
  await shows('other', /from n4: not sent: the image is not the one that was built/)
  await mustDocker(n2, ['build', '-t', 'pushed:1', join(small('pushed', 'pushed'), '..')])
  await create('pushed', 'n3', '--label=io.swarmctl.pull-policy=never', 'pushed:1')
  await shows('pushed', /n3 Running/)
  t.equal(await inImage(n3, 'pushed:1', 'cat', '/text'), 'pushed')
})
