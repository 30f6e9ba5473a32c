// The checklists of docs/guides/from-swarm.md, followed step by step on three engines with the voting app, while people vote: from Docker's Swarm mode
// node by node, back to it, and over again all at once. Every vote that was acknowledged is counted at the end.
// No constraint names the node of any data, and a second stack has the other kinds of volumes; each task must find its own files.
// FIGURES=1 brings more visitors, and prints for how long each page had no answer.

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t, { type Test } from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost, Target } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { Visitors, type Visits } from '../../lab/visitors.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

const WAIT_MS = 300_000
const HAS_FIGURES = process.env.FIGURES === '1'
const PER_SECOND = HAS_FIGURES ? 10 : 3
const VOTE_PORT = 5000
const RESULT_PORT = 5001

const own = { name: 'e2efrom', dir: defaultLabDir('e2efrom') }
const folder = mkdtempSync(join(tmpdir(), 'from-swarm-'))
t.setTimeout(1_800_000)
t.teardown(async () => {
  await Lab.down(own)
  rmSync(folder, { recursive: true })
})
const lab = await Lab.up({
  ...own,
  managers: 1,
  workers: 2,
  images: 'voting-app',
  swarmd: false,
  log: (line) => t.comment(line),
})
const [n1, n2, n3] = lab.hosts as readonly [LabHost, LabHost, LabHost]
const file = join(folder, 'swarm.yml')
const passphrase = ['--passphrase-file', join(folder, 'passphrase')]
writeFileSync(join(folder, 'passphrase'), 'correct horse\n')
/**
 * The voting app as Docker runs it on a kernel without IPVS too: without virtual addresses, and with ports of the nodes themselves. What has
 * data in memory stays beside the database, on the node that moves last.
 */
const stackFile = join(folder, 'stack.yml')
const page = (port: number) => `
    ports: [{target: 80, published: ${port}, mode: host}]
    environment: {TASK: "{{.Service.Name}}", NODE: "{{.Node.Hostname}}"}
    healthcheck: {test: [CMD, ./healthy], interval: 2s, timeout: 10s, retries: 3}
    deploy: {mode: global, endpoint_mode: dnsrr}`
const placed = (constraint: string) => `deploy: {endpoint_mode: dnsrr, placement: {constraints: [${constraint}]}}`
writeFileSync(
  stackFile,
  `version: "3.8"
services:
  vote:
    image: voting-vote:1
    networks: [frontend]${page(VOTE_PORT)}
  result:
    image: voting-result:1
    networks: [backend]
    secrets: [db-password]${page(RESULT_PORT)}
  worker:
    image: voting-worker:1
    networks: [frontend, backend]
    secrets: [db-password]
  redis:
    image: redis:alpine
    networks: [frontend]
    ${placed('node.role == manager')}
  db:
    image: postgres:15-alpine
    networks: [backend]
    secrets: [db-password]
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db-password}
    volumes: ["db-data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -q, -h, 127.0.0.1, -U, postgres], interval: 2s, timeout: 10s, retries: 15}
    ${placed('node.role == manager')}
networks: {frontend: , backend: }
volumes: {db-data: }
secrets: {db-password: {file: ./db-password.txt}}
`,
)
writeFileSync(join(folder, 'db-password.txt'), 'battery staple')
const keepFile = join(folder, 'keep.yml')
const keeper = (volume: string, replicas: number, constraints = '') =>
  `{image: "redis:alpine", command: [sleep, "1d"], stop_signal: SIGKILL, volumes: ["${volume}"], deploy: {endpoint_mode: dnsrr, replicas: ${replicas}, placement: {constraints: [${constraints}]}}}`
writeFileSync(
  keepFile,
  `version: "3.8"
services:
  files: ${keeper('files:/data', 1, 'node.labels.closed != yes')}
  reader: ${keeper('files:/data:ro', 1, 'node.labels.closed != yes')}
  pair: ${keeper('pair:/data', 2)}
  parts: ${keeper('parts:/data', 2)}
volumes: {files: , pair: , parts: {name: "part-{{.Task.Slot}}"}}
`,
)

/** @throws unless it ends with success */
function docker(host: LabHost, ...args: readonly string[]): Promise<string> {
  return must(['docker', ...args], { env: host.clientEnv('engine') })
}
async function swarmctl(host: LabHost, to: Target, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await host.swarmctl(args, { env: host.clientEnv(to) })
  if (code !== 0) throw new Error(`swarmctl ${args.join(' ')} on ${host.name}: ${code} ${stderr}${stdout}`)
  return stdout + stderr
}

const voteUrl = (host: LabHost) => `http://${host.address}:${VOTE_PORT}/`
const countsUrl = (host: LabHost) => `http://${host.address}:${RESULT_PORT}/counts`

async function counted(host: LabHost, votes: number): Promise<void> {
  await waitFor(
    `${votes} votes are counted, as ${host.name} tells it`,
    async () => {
      const { stdout } = await lab.client(['curl', '-sS', '--max-time', '5', countsUrl(host)])
      const { a, b } = JSON.parse(stdout) as { readonly a: number; readonly b: number }
      if (a + b !== votes) throw new Error(`they are ${a + b}`)
      return true
    },
    WAIT_MS,
  )
}

async function runs(host: LabHost, to: Target, ...services: readonly string[]): Promise<void> {
  await waitFor(
    `${services.join(', ')} run in full`,
    async () => {
      const list = await swarmctl(host, to, 'service', 'ls', '--format', '{{.Name}} {{.Replicas}}')
      const isWhole = (name: string) => new RegExp(`^(?:vote|keep)_${name} (\\d+)/\\1\\b`, 'm').test(list)
      if (!services.every(isWhole)) throw new Error(list)
      return true
    },
    WAIT_MS,
  )
}
const ALL = ['db', 'redis', 'result', 'vote', 'worker']
const KEEP = ['files', 'pair', 'parts', 'reader']

/** The running tasks of the second stack, on all engines. */
async function keepers(): Promise<readonly { host: LabHost; id: string; service: string; slot: string }[]> {
  const found = []
  for (const host of lab.hosts) {
    const lines = await docker(host, 'ps', '--filter', 'name=keep_', '--format', '{{.Names}}.{{.ID}}')
    for (const [service = '', slot = '', , id = ''] of lines.split('\n').map((line) => line.split('.')))
      if (id) found.push({ host, id, service, slot })
  }
  return found
}

/** What each task finds in its volume. Only the replicas of keep_parts cannot stand in for each other. */
async function kept(): Promise<readonly string[]> {
  const seen = (await keepers()).map(async ({ host, id, service, slot }) => {
    const text = await docker(host, 'exec', id, 'sh', '-c', 'cat /data/f || true')
    return `${service}${service === 'keep_parts' ? `.${slot}` : ''}: ${text.trim().replaceAll('\n', ', ')}`
  })
  return (await Promise.all(seen)).toSorted()
}

/** Adds a line to each volume, so that all earlier states of it differ. */
async function keep(when: string): Promise<readonly string[]> {
  for (const { host, id, service, slot } of await keepers()) {
    if (service !== 'keep_reader')
      await docker(host, 'exec', id, 'sh', '-c', `echo ${when} by slot ${slot} on ${host.name} >> /data/f`)
  }
  return kept()
}

/** For how long at most a page had no answer through any node since the last question. */
class Gaps {
  readonly #child
  readonly #lines: AsyncIterator<string>
  constructor(pages: readonly (readonly string[])[]) {
    const program = join(import.meta.dirname, 'support/answer-gaps.js')
    const urls = pages.map((each) => each.join())
    const [command = '', ...args] = lab.clientArgv([process.execPath, program, ...urls])
    this.#child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]()
  }
  async seconds(): Promise<readonly string[]> {
    this.#child.stdin.write('\n')
    const { value } = await this.#lines.next()
    return (JSON.parse(String(value)) as readonly number[]).map((ms) => `${(ms / 1_000).toFixed(1)} s`)
  }
  close(): void {
    this.#child.stdin.end()
  }
}

let votes = 0
const people = (hosts: readonly LabHost[]) => new Visitors(lab, { urls: hosts.map(voteUrl), perSecond: PER_SECOND })
function told(test: Pick<Test, 'comment'>, what: string, visits: Visits): void {
  votes += visits.votes
  test.comment(`${what}: ${visits.visitors} visitors, ${visits.failed} turned away ${visits.failures.join('; ')}`)
}

await docker(n1, 'swarm', 'init', '--advertise-addr', n1.address)
const oldToken = (await docker(n1, 'swarm', 'join-token', '-q', 'worker')).trim()
for (const host of [n2, n3]) await docker(host, 'swarm', 'join', '--token', oldToken, `${n1.address}:2377`)
await docker(n1, 'node', 'update', '--label-add', 'disk=fast', 'n2')
// The second stack gets no data on n3, and its service `files` none on n1.
await docker(n1, 'node', 'update', '--availability', 'pause', 'n3')
await docker(n1, 'node', 'update', '--label-add', 'closed=yes', 'n1')
await docker(n1, 'stack', 'deploy', '--resolve-image', 'never', '-c', keepFile, 'keep')
await runs(n1, 'engine', ...KEEP)
await docker(n1, 'node', 'update', '--label-rm', 'closed', 'n1')
await docker(n1, 'node', 'update', '--availability', 'active', 'n3')
let contents = await keep('written first')
await docker(n1, 'stack', 'deploy', '--resolve-image', 'never', '-c', stackFile, 'vote')
await runs(n1, 'engine', ...ALL)
await counted(n1, 0)
// Most Swarms of three nodes have three managers. They are promoted only now, so that the data is on n1.
await docker(n1, 'node', 'promote', 'n2', 'n3')
const gaps = HAS_FIGURES ? new Gaps([lab.hosts.map(voteUrl), lab.hosts.map(countsUrl)]) : undefined
t.teardown(() => gaps?.close())

async function printGaps(t: Pick<Test, 'comment'>, when: string): Promise<void> {
  if (gaps) t.comment(`${when} (vote, result): ${(await gaps.seconds()).join(', ')}`)
}

/** Swarm goes on counting a task whose end the node has not reported. The engine refuses to leave until its demotion has reached it. */
async function leave(host: LabHost): Promise<void> {
  const states = () => docker(n1, 'node', 'ps', '--format', '{{.CurrentState}}', host.name)
  await waitFor(`the tasks of ${host.name} end`, async () => !(await states()).includes('Running'), WAIT_MS)
  await docker(n1, 'node', 'demote', host.name)
  await waitFor(`${host.name} leaves`, () => docker(host, 'swarm', 'leave'), WAIT_MS)
}

t.test('node by node, while people vote', async (t) => {
  let coming = people([n1, n2, n3])
  const saved = await swarmctl(n1, 'engine', 'swarm', 'import', '-o', file, ...passphrase)
  t.match(saved, 'node n1 has data of keep_pair, keep_parts, vote_db\n')
  t.match(saved, 'node n2 has data of keep_files, keep_pair, keep_parts, keep_reader\n')
  t.notMatch(saved, 'node n3 has data')

  // n3 begins the new cluster
  told(t, 'before', await coming.end())
  coming = people([n1, n2])
  await docker(n1, 'node', 'update', '--availability', 'drain', 'n3')
  await runs(n1, 'engine', ...ALL)
  await leave(n3)
  await n3.startSwarmd({})
  await swarmctl(n3, 'swarmd', 'swarm', 'init', '--advertise-addr', n3.address)
  const apply = ['swarm', 'import', '--apply', file, ...passphrase, '--yes']
  const waited = await swarmctl(n3, 'swarmd', ...apply, '--only', 'stack=keep')
  t.match(waited, 'Service keep_files waits for its data on n2, not in this cluster yet')
  const shown = await swarmctl(n3, 'swarmd', 'swarm', 'import', '--apply', file, ...passphrase, '--yes', '--detach')
  t.match(shown, 'nodes n1, n2: not in this cluster')
  await runs(n3, 'swarmd', 'vote', 'redis')
  t.match(await swarmctl(n3, 'swarmd', 'service', 'ps', '--no-trunc', 'vote_db'), 'waiting for node n1, which has the')
  t.equal(await docker(n3, 'volume', 'ls', '-q', '--filter', 'name=_', '--filter', 'name=part'), '', 'no empty volume')
  told(t, 'n3 has moved', await coming.end())

  // people vote in the new cluster, where their votes wait for the database
  coming = people([n3])
  await counted(n1, votes)

  const token = (await swarmctl(n3, 'swarmd', 'swarm', 'join-token', '-q', 'manager')).trim()
  const join = async (host: LabHost) => {
    await host.startSwarmd({})
    await swarmctl(host, 'swarmd', 'swarm', 'join', '--token', token, `${n3.address}:2377`)
  }
  await docker(n1, 'node', 'update', '--availability', 'drain', 'n2')
  await runs(n1, 'engine', ...ALL)
  // The old Swarm leaves volumes of the same names on n1, which must not count.
  await waitFor(
    'the old Swarm has made them',
    async () => {
      const names = await docker(n1, 'volume', 'ls', '-q')
      return ['keep_files', 'part-1', 'part-2'].every((name) => names.includes(name))
    },
    WAIT_MS,
  )
  await leave(n2)
  await join(n2)
  await runs(n3, 'swarmd', 'vote', 'files', 'reader')
  told(t, 'n2 has moved', await coming.end())
  coming = people([n2, n3])
  await printGaps(t, 'longest times without an answer until here')

  // the node with the data comes last
  await docker(n1, 'swarm', 'leave', '--force')
  await join(n1)
  await swarmctl(n3, 'swarmd', 'swarm', 'import', '--apply', file, ...passphrase, '--yes', '--detach')
  await runs(n3, 'swarmd', ...ALL, ...KEEP)
  t.strictSame(await kept(), contents)
  told(t, 'n1 has moved', await coming.end())
  await counted(n1, votes)
  await printGaps(t, 'while n1 moved')
  const nodes = await swarmctl(n3, 'swarmd', 'node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.Availability}}')
  t.equal(nodes.trim().split('\n').toSorted().join(), 'n1 Ready Active,n2 Ready Active,n3 Ready Active')
  t.match(await swarmctl(n3, 'swarmd', 'node', 'inspect', '-f', '{{.Spec.Labels.disk}}', 'n2'), 'fast')
})

/** Nothing that was acknowledged may wait in memory when all stops. */
async function stopVotes(t: Pick<Test, 'comment'>, to: Target): Promise<void> {
  const coming = people(lab.hosts)
  await new Promise((resolve) => setTimeout(resolve, 2_000))
  told(t, 'before', await coming.end())
  await counted(n1, votes)
  await printGaps(t, 'before')
  await swarmctl(n1, to, 'swarm', 'import', '-o', file, ...passphrase)
}

async function goOn(t: Pick<Test, 'comment'>): Promise<void> {
  await counted(n1, votes)
  await printGaps(t, 'all at once')
}

t.test('back to Docker’s Swarm mode, all at once', async (t) => {
  const early = await swarmctl(n1, 'swarmd', 'swarm', 'import', '-o', join(folder, 'early.yml'), ...passphrase)
  t.match(early, "service keep_parts: Docker's Swarm cannot return each replica to its own volume")
  await swarmctl(n1, 'swarmd', 'volume', 'move', 'n2/keep_files', 'n3')
  for (const { host, service, slot } of await keepers()) {
    if (service === 'keep_parts') await swarmctl(n1, 'swarmd', 'volume', 'move', `${host.name}/part-${slot}`, 'n3')
  }
  await runs(n1, 'swarmd', ...KEEP)
  t.strictSame(await kept(), contents, 'after the moves')
  contents = await keep('written in swarmctl')
  await stopVotes(t, 'swarmd')
  await Promise.all([n2, n3].map((host) => swarmctl(host, 'swarmd', 'swarm', 'leave', '--force')))
  await swarmctl(n1, 'swarmd', 'swarm', 'leave', '--force')
  // an engine may still have networks of the Swarm that it left first, and then joins none of the same id
  await Promise.all(lab.hosts.map((host) => host.restartEngine()))
  await docker(n1, 'swarm', 'init', '--advertise-addr', n1.address)
  const token = (await docker(n1, 'swarm', 'join-token', '-q', 'worker')).trim()
  for (const host of [n2, n3]) await docker(host, 'swarm', 'join', '--token', token, `${n1.address}:2377`)
  const apply = (path: string) =>
    swarmctl(n1, 'engine', 'swarm', 'import', '--apply', path, ...passphrase, '--yes', '--detach')
  await t.rejects(apply(join(folder, 'early.yml')), /keep_parts: each replica has its own volume/)
  t.match(await apply(file), 'keep_files: pinned to its data on n3')
  await runs(n1, 'engine', ...ALL, ...KEEP)
  t.strictSame(await kept(), contents)
  await apply(file)
  await docker(n1, 'service', 'update', '--force', '--update-monitor', '1s', 'keep_files')
  t.strictSame(await kept(), contents, 'after another import and an update')
  contents = await keep('written in Docker')
  await goOn(t)
})

t.test('over again, all at once', async (t) => {
  await stopVotes(t, 'engine')
  await Promise.all(lab.hosts.map((host) => docker(host, 'swarm', 'leave', '--force')))
  await swarmctl(n1, 'swarmd', 'swarm', 'init', '--advertise-addr', n1.address)
  const token = (await swarmctl(n1, 'swarmd', 'swarm', 'join-token', '-q', 'worker')).trim()
  for (const host of [n2, n3]) await swarmctl(host, 'swarmd', 'swarm', 'join', '--token', token, `${n1.address}:2377`)
  await swarmctl(n1, 'swarmd', 'swarm', 'import', '--apply', file, ...passphrase, '--yes', '--detach')
  await runs(n1, 'swarmd', ...ALL, ...KEEP)
  t.strictSame(await kept(), contents)
  await goOn(t)
})
