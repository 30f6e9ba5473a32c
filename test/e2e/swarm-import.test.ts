// Two engines in their own Swarm mode, with a stack, secrets, configs, overlay networks, a global service and a job: read into a file while
// they run, and made again from it in a cluster of swarmd.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { type LabHost, swarmctlProgram, type Target } from '../../lab/lab-host.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { bareLab } from './support/fresh-cluster.ts'
import { ask } from './support/outside.ts'
import { waitFor } from './support/wait-for.ts'

const WAIT_MS = 120_000
const PASSPHRASE = 'correct horse'
const lab = await bareLab(t)
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const folder = mkdtempSync(join(tmpdir(), 'swarm-import-'))
t.teardown(async () => {
  for (const host of [n2, n1]) await host.docker(['swarm', 'leave', '--force'])
  rmSync(folder, { recursive: true })
})
const path = (name: string) => join(folder, name)

/** Any bytes, and the most that a secret holds. */
const KEY = Buffer.from(Array.from({ length: 500 * 1024 - 1 }, (_, i) => (i * 7 + (i >> 8)) & 0xff))
const SPARE = 'read by no task\r\n'
writeFileSync(path('key'), KEY)
writeFileSync(path('spare'), SPARE)
writeFileSync(path('page'), 'first\nsecond: "ß"\n')
writeFileSync(
  path('stack.yml'),
  `version: "3.8"
services:
  web:
    image: hello:1
    ports: ["8080:8080"]
    networks: [front]
    configs: [{source: page, target: /page}]
    deploy: {replicas: 2, placement: {constraints: [node.labels.disk != slow]}}
  store:
    image: busybox
    networks: [front]
    secrets: [{source: key, target: store.key, uid: "7", mode: 0400}]
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.labels.disk == fast]}}
  agent: {image: busybox, networks: [front], deploy: {mode: global}}
networks: {front: {attachable: true, ipam: {config: [{subnet: 10.44.0.0/24}]}}}
volumes: {data: }
secrets: {key: {file: ./key}}
configs: {page: {file: ./page}}
`,
)

/** @throws unless it ends with success */
async function docker(host: LabHost, to: Target, ...args: readonly string[]): Promise<string> {
  return must(['docker', ...args], { env: host.clientEnv(to) })
}
async function swarmctl(to: Target, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await n1.swarmctl(args, { env: n1.clientEnv(to) })
  if (code !== 0) throw new Error(`swarmctl ${args.join(' ')}: ${code} ${stderr}${stdout}`)
  return stdout
}

interface Typed {
  readonly type: string
  readonly until: string
}

/** On a terminal, where a person answers its questions. @throws unless it ends with success */
async function answering(to: Target, args: readonly string[], steps: readonly Typed[]): Promise<string> {
  const program = join(projectRoot, 'test/e2e/support/terminal.py')
  const argv = ['python3', program, JSON.stringify(steps), process.execPath, swarmctlProgram, ...args]
  const result = JSON.parse(await must(argv, { env: n1.clientEnv(to) })) as {
    readonly code: number
    readonly output: string
  }
  if (result.code !== 0) throw new Error(`swarmctl ${args.join(' ')}: ${result.code} ${result.output}`)
  return result.output
}

async function form(to: Target): Promise<void> {
  await docker(n1, to, 'swarm', 'init', '--advertise-addr', n1.address)
  const token = (await docker(n1, to, 'swarm', 'join-token', '-q', 'worker')).trim()
  await docker(n2, to, 'swarm', 'join', '--token', token, `${n1.address}:2377`)
}

const replicas = (to: Target) => docker(n1, to, 'service', 'ls', '--format', '{{.Name}} {{.Replicas}}')
const settled = (to: Target) =>
  waitFor(
    'everything runs',
    async () => {
      const listed = await replicas(to)
      const ready = ['agent 2/2', 'store 1/1', 'web 2/2'].every((each) => listed.includes(`shop_${each}`))
      if (!ready) throw new Error(listed)
      return ready
    },
    WAIT_MS,
    to === 'engine' ? n1.paths.engineSocket : n1.paths.swarmdSocket,
  )
/** In the container of the service on n1. */
const inStore = async (...argv: readonly string[]) => {
  const id = (
    await docker(n1, 'engine', 'ps', '-q', '--filter', 'label=com.docker.swarm.service.name=shop_store')
  ).trim()
  return docker(n1, 'engine', 'exec', id, ...argv)
}
const sums = () => inStore('sh', '-c', 'md5sum < /run/secrets/store.key; cat /data/kept')

await form('engine')
await docker(n1, 'engine', 'secret', 'create', '--label', 'a=b', 'spare', path('spare'))
await docker(n1, 'engine', 'node', 'update', '--label-add', 'disk=slow', 'n2')
await docker(n1, 'engine', 'node', 'update', '--label-add', 'disk=fast', 'n1')
await docker(n1, 'engine', 'stack', 'deploy', '--resolve-image', 'never', '-c', path('stack.yml'), 'shop')
await docker(
  n1,
  'engine',
  ...[
    'service',
    'create',
    '--detach',
    '--no-resolve-image',
    '--name',
    'job',
    '--mode',
    'replicated-job',
    'busybox',
    'true',
  ],
)
await settled('engine')
await inStore('sh', '-c', 'echo kept > /data/kept')
await docker(n2, 'engine', 'run', '-d', '--name', 'plain', '--network', 'shop_front', 'busybox')
let before = ''

t.test('a running Swarm is read into a file, and stays as it is', async (t) => {
  before = await sums()
  const specs = async () => {
    const ids = (await docker(n1, 'engine', 'service', 'ls', '-q')).trim().split('\n')
    return docker(n1, 'engine', 'service', 'inspect', ...ids)
  }
  const there = await specs()
  const said = await answering(
    'engine',
    ['swarm', 'import', '-o', path('swarm.yml')],
    [
      { type: '', until: 'Passphrase for the secrets' },
      { type: `${PASSPHRASE}\n`, until: 'Once more' },
      { type: `${PASSPHRASE}\n`, until: 'swarm.yml: 4 services, 1 network, 2 secrets, 1 config, 2 nodes' },
    ],
  )
  t.notMatch(said, PASSPHRASE)
  t.match(said, 'node n1 has data of shop_store')
  t.match(said, /container \w{12} on node n2 belongs to no service and will lose the network shop_front/)
  await docker(n2, 'engine', 'rm', '-f', 'plain')
  t.equal(await specs(), there)
  const file = readFileSync(path('swarm.yml'), 'utf8')
  t.match(file, '    Text: |\n      first\n      second: "ß"\n')
  t.match(file, /^sealed-secrets: \|\n {2}-----BEGIN AGE ENCRYPTED FILE-----$/m)
  t.notMatch(file, 'read by no task')
})

t.test('the cluster that it is made in has the same, and the volumes', async (t) => {
  await Promise.all([
    docker(n2, 'engine', 'swarm', 'leave', '--force'),
    docker(n1, 'engine', 'swarm', 'leave', '--force'),
  ])
  await form('swarmd')
  const shown = await answering(
    'swarmd',
    ['swarm', 'import', '--apply', path('swarm.yml'), '--detach'],
    [
      { type: '', until: 'Passphrase of the secrets' },
      { type: `${PASSPHRASE}\n`, until: 'Make these changes' },
      { type: 'y\n', until: 'Creating service shop_web' },
    ],
  )
  t.match(shown, /\+ network shop_front\s[\s\S]*\+ service shop_web\s/)
  t.match(shown, 'shop_store: starts only with its data on n1')
  await settled('swarmd')
  t.equal(await sums(), before, 'the secret and the volume')
  t.equal(await inStore('stat', '-c', '%u %a', '/run/secrets/store.key'), '7 400\n')
  t.match(await ask(lab, n2.address, 8080), { version: '1', client: lab.clientAddress })
  const plan = ['stack', 'plan', '--resolve-image', 'never', '-c', path('stack.yml'), 'shop']
  t.match(await swarmctl('swarmd', ...plan), 'nothing to do', 'the stack is what its file says')
})
