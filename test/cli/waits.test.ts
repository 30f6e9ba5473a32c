// Every command ends if its daemon is frozen or its work stands still, and goes on while the work advances. The daemon is a script on a
// real socket, and the time is virtual.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { groups, topCommands } from '../../src/cli/registry.ts'
import { run } from '../../src/cli/run.ts'
import type { Timer } from '../../src/lib/time/clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const MINUTE_MS = 60_000
const folder = mkdtempSync(join(tmpdir(), 'cli-waits-'))
const stackFile = join(folder, 'stack.yml')
writeFileSync(stackFile, 'services: {web: {image: x}}')
const watchedFile = join(folder, 'watched.yml')
writeFileSync(watchedFile, 'services: {web: {image: x, develop: {watch: [{path: stack.yml, action: restart}]}}}')
t.teardown(() => rmSync(folder, { recursive: true }))

/** Polls are rare on this clock, so that half an hour takes few requests. */
class CoarseClock extends VirtualClock {
  override setTimer(delayMs: number, fire: () => void): Timer {
    return super.setTimer(Math.max(delayMs, 20_000), fire)
  }
}

/** Answers by method and path. A request without an entry is never answered. */
type Answers = Readonly<Record<string, unknown>>

interface Daemon {
  /** @param step rises while the work advances @param isDone whether the work has ended */
  readonly answers?: (step: number, isDone: boolean) => Answers
  readonly frozenAtMs?: number
  /** The work advances until then, and ends. Without it, the work stands still. */
  readonly doneAtMs?: number
}

/** Answers when the work has ended. */
const HELD = Symbol('held')
/** Begins an answer at once, and ends it when the work has ended. */
const SILENT = Symbol('silent')

async function swarmctl(line: string, { answers, frozenAtMs = Infinity, doneAtMs }: Daemon) {
  const clock = new CoarseClock()
  const isDone = () => clock.nowMs() >= (doneAtMs ?? Infinity)
  const whenDone = (end: () => void) => doneAtMs !== undefined && clock.setTimer(doneAtMs - clock.nowMs(), end)
  const reply = (response: ServerResponse, answer: unknown) => {
    if (answer === SILENT) response.flushHeaders()
    if (answer === HELD || answer === SILENT) whenDone(() => response.end())
    else if (answer !== undefined) response.end(JSON.stringify(answer))
  }
  const server = createServer(({ method, url = '' }, response) => {
    if (clock.nowMs() >= frozenAtMs) return
    const script: Answers = { 'GET /_ping': 'OK', ...answers?.(doneAtMs === undefined ? 0 : clock.nowMs(), isDone()) }
    reply(response, script[`${method} ${url.replace(/^\/v[\d.]+|\?.*/g, '')}`])
  })
  server.on('upgrade', (_request, connection) => {
    connection.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n')
    whenDone(() => connection.end())
  })
  const socket = join(mkdtempSync(join(folder, 'daemon-')), 'sock')
  await once(server.listen(socket), 'listening')
  const [stdin, stdout, stderr] = [new PassThrough().end('text'), new PassThrough().resume(), new PassThrough()]
  const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  let code: number | undefined
  const running = run(line.split(' '), environment, { stdin, stdout, stderr, clock }).then((ended) => (code = ended))
  while (code === undefined && clock.nowMs() < 90 * MINUTE_MS) {
    // Both ends of the socket are in this process, so a request takes a fixed number of turns, whatever the load.
    for (let turn = 0; turn < 20; turn++) await Promise.race([running, clock.settle()])
    if (code === undefined) await clock.step()
  }
  server.closeAllConnections()
  server.close()
  return { code, minutes: Math.floor(clock.nowMs() / MINUTE_MS), stderr: String(stderr.read() ?? '') }
}

const FROZEN = /the daemon at unix:\S+ has not answered for 2m0s: it is frozen/

/** These send no request before they have read a file of their own, or none at all. `dial-stdio` leaves the limits to its client. */
const WITHOUT_REQUEST = [
  'backup init',
  'cluster create',
  'completion',
  'compose build',
  'compose config',
  'compose version',
  'context import',
  'context use',
  'route import',
  'stack config',
  'stack restore',
  'system dial-stdio',
]

/** All other commands get an `x` for each operand that they need. */
const OPERANDS: Readonly<Record<string, string>> = {
  'backup recover': '/x',
  ...Object.fromEntries(
    ['down', 'kill', 'logs', 'ps', 'restart', 'rm', 'start', 'stop', 'top'].map((word) => [
      `compose ${word}`,
      '--project-name x',
    ]),
  ),
  ...Object.fromEntries(['pull', 'up'].map((word) => [`compose ${word}`, `--file ${stackFile} --project-name x`])),
  'compose cp': '--project-name x x:/x -',
  'compose exec': '--project-name x x true',
  'compose run': `--file ${stackFile} --project-name x x`,
  'config create': 'x -',
  'context export': 'x -',
  down: '-p x',
  exec: 'x true',
  export: `-f ${stackFile} -p x -o ${join(folder, 'exported')}`,
  'network prune': '-f',
  'node update': '--availability drain x',
  'notify create': '--type slack x',
  'port-forward': 'x 80',
  run: 'x true',
  'secret create': 'x -',
  'service scale': 'x=1',
  'stack deploy': `-c ${stackFile} x`,
  'stack plan': `-c ${stackFile} x`,
  'stack watch': `-c ${watchedFile} x`,
  'support-bundle': '-o -',
  'swarm backup': `--passphrase-file ${stackFile} -o -`,
  'swarm import': `--passphrase-file ${stackFile} -o -`,
  'swarm join-token': 'worker',
  'swarm update': '--task-history-limit 1',
  up: `-f ${stackFile} -p x`,
  'user create': '--role viewer x',
  'user update': '--role viewer x',
  'volume move': 'x y',
  'volume prune': '-f',
}

t.test('every command ends within three minutes if the daemon is frozen', async (t) => {
  const commands = [
    ...(await Promise.all(topCommands.map(async ({ name, load }) => ({ path: name, command: await load() })))),
  ]
  for (const { name, load } of groups)
    for (const command of await load()) commands.push({ path: `${name} ${command.name}`, command })
  for (const { path, command } of commands.filter(({ path }) => !WITHOUT_REQUEST.includes(path))) {
    const line = `${path} ${OPERANDS[path] ?? 'x '.repeat(command.operands.min)}`.trim()
    const code = path === 'run' ? 125 : 1
    t.match(await swarmctl(line, { frozenAtMs: 0 }), { code, minutes: 2, stderr: FROZEN }, path)
  }
})

const NODE = { ID: 'n', Version: { Index: 1 }, Spec: {}, Description: { Hostname: 'n' }, Status: { State: 'ready' } }
const NODES = { 'GET /info': { Swarm: { NodeID: 'n' } }, 'GET /nodes': [NODE], 'GET /nodes/n': NODE }
const SERVICE = { ID: 'web', Spec: { Name: 'web' } }
const SCALED_TO_ZERO = {
  ...SERVICE,
  Version: { Index: 1 },
  Spec: { ...SERVICE.Spec, Mode: { Replicated: { Replicas: 0 } }, TaskTemplate: { ContainerSpec: { Image: 'x' } } },
}
const STOPPING_TASK = { ServiceID: 'web', DesiredState: 'remove', Status: { State: 'running' } }
const transfer = (Bytes: number) => ({ Bytes, Percent: 0, ElapsedMs: 1 })
const blockers = (step: number, isDone: boolean) => ({
  Availability: 'drain',
  Holds: isDone ? [] : [{ ID: 'v', Subject: 'volume v', Passes: true, State: 'moving', Transfer: transfer(step) }],
})
const volume = (action: string, step: number, state: object) => {
  const answer = { ID: 'v', Name: 'v', NodeID: 'n', CopyRequests: [], Copies: [], Transfer: transfer(step), ...state }
  return { ...NODES, [`POST /swarmd/volumes/v/${action}`]: answer, 'GET /swarmd/volumes/v': answer }
}
/** One fewer for each minute of work. */
const left = (step: number, isDone: boolean) => (isDone ? 0 : 50 - Math.floor(step / MINUTE_MS))

interface Wait {
  readonly line: string
  readonly answers: NonNullable<Daemon['answers']>
  /** Without it, the command waits for as long as the daemon runs. */
  readonly noProgress?: { readonly minutes: number; readonly stderr: RegExp }
  /** It outlasts a frozen daemon. */
  readonly isEndless?: true
}

const WAITS: readonly Wait[] = [
  {
    line: 'node update --availability drain --detach=false n',
    answers: (...work) => ({ ...NODES, 'POST /nodes/n/update': {}, 'GET /swarmd/nodes/n/drain': blockers(...work) }),
    noProgress: { minutes: 30, stderr: /drained, but nothing has changed for 30m0s:\n {2}volume v: moving\n$/ },
  },
  {
    line: 'swarm leave',
    answers: (...work) => ({ 'POST /swarm/leave': HELD, 'GET /swarmd/retirement': blockers(...work) }),
    noProgress: {
      minutes: 30,
      stderr: /^Waiting for volume v: moving\nthis node has not left .* 30m0s:\n {2}volume v/,
    },
  },
  {
    line: 'node rm n',
    answers: (...work) => ({ 'DELETE /nodes/n': HELD, 'GET /swarmd/nodes/n/drain': blockers(...work) }),
    noProgress: { minutes: 30, stderr: /^Waiting for volume v: moving\nnode n has not left .* 30m0s:\n {2}volume v/ },
  },
  {
    line: 'volume move v n',
    answers: (step, isDone) => volume('move', step, isDone ? {} : { Move: { NodeID: 'n', Phase: 'copying' } }),
    noProgress: { minutes: 30, stderr: /v is still copying while its tasks run, but nothing has changed for 30m0s/ },
  },
  {
    line: 'volume copy v n',
    answers: (step, isDone) =>
      volume('copy', step, isDone ? { Copies: [{ Node: 'n', TakenAt: 'now' }] } : { CopyRequests: ['n'] }),
    noProgress: { minutes: 30, stderr: /v is still copying to node n, but nothing has changed for 30m0s/ },
  },
  {
    line: 'stack rm x',
    answers: (...work) => ({
      ...NODES,
      ...{ 'GET /services': [SERVICE], 'GET /networks': [], 'GET /secrets': [], 'GET /configs': [] },
      'GET /swarmd/stacks/x/moved-in': {},
      'DELETE /swarmd/stacks/x/releases': {},
      'DELETE /services/web': {},
      'GET /tasks': Array.from({ length: left(...work) }, () => ({ Status: { State: 'running' } })),
    }),
    noProgress: { minutes: 2, stderr: /50 of the stack's tasks have not stopped: nothing has changed for 2m/ },
  },
  ...['service scale web=0', 'service update --replicas 0 web'].map(
    (line): Wait => ({
      line,
      answers: (...work) => ({
        ...NODES,
        'GET /services/web': SCALED_TO_ZERO,
        'POST /services/web/update': {},
        'GET /tasks': Array.from({ length: left(...work) }, () => STOPPING_TASK),
      }),
      noProgress: { minutes: 2, stderr: /50 of the service's tasks have not stopped: nothing has changed for 2m/ },
    }),
  ),
  {
    line: 'swarm ca --rotate',
    answers: (...work) => {
      const TLSInfo = { TrustRoot: 'new', CertIssuerSubject: 'new' }
      return {
        'GET /swarmd/access': [],
        'GET /swarm': { Version: { Index: 1 }, Spec: {}, TLSInfo },
        'POST /swarm/update': {},
        'GET /nodes': [{ Description: { TLSInfo } }, ...Array.from({ length: left(...work) }, () => NODE)],
      }
    },
    noProgress: { minutes: 30, stderr: /the rotation has not ended: nothing has changed for 30m0s/ },
  },
  {
    line: 'node rebalance',
    answers: (_step, isDone) => {
      const move = { ServiceID: 'web', Service: 'web', Task: 'web.1', TaskID: 't', From: NODE, To: NODE }
      return {
        'POST /swarmd/rebalance': { Moves: [{ ...move, Order: '', Reason: '' }], Excluded: [], Begun: ['web'] },
        'GET /swarmd/rebalance': [{ ...move, State: isDone ? 'completed' : 'running', UnderWay: [] }],
      }
    },
  },
  { line: 'volume backup v', answers: () => ({ 'GET /swarmd/volumes/v/archive': SILENT }) },
  {
    line: 'service logs web',
    answers: () => ({ 'GET /services/web': SERVICE, 'GET /services/web/logs': SILENT }),
  },
  {
    line: 'service logs -f web',
    answers: () => ({ 'GET /services/web': SERVICE, 'GET /services/web/logs': SILENT }),
    isEndless: true,
  },
  {
    line: 'exec web true',
    answers: () => ({ 'POST /containers/web/exec': { Id: 'e' }, 'GET /exec/e/json': { ExitCode: 0 } }),
    isEndless: true,
  },
]

for (const { line, answers, noProgress, isEndless } of WAITS) {
  t.test(line, async (t) => {
    const doneAtMs = 40 * MINUTE_MS
    t.match(await swarmctl(line, { answers, doneAtMs }), { code: 0, minutes: 40 }, 'outlasts work that advances')
    if (noProgress) t.match(await swarmctl(line, { answers }), { code: 1, ...noProgress }, 'ends at a standstill')
    const frozen = await swarmctl(line, { answers, frozenAtMs: 1.5 * MINUTE_MS, doneAtMs })
    if (isEndless) t.ok(frozen.minutes >= 40, 'keeps its stream while the daemon is frozen')
    else t.match(frozen, { code: 1, minutes: 3, stderr: FROZEN }, 'ends when the daemon freezes')
  })
}

t.test('a scale to 0 does not wait for a task that a later scale has started', async (t) => {
  const answers = (_step: number, isDone: boolean) => ({
    ...NODES,
    'GET /services/web': SCALED_TO_ZERO,
    'POST /services/web/update': {},
    'GET /tasks': [isDone ? { ID: 'later', DesiredState: 'running', Status: { State: 'running' } } : STOPPING_TASK],
  })
  t.match(await swarmctl('service scale web=0', { answers, doneAtMs: MINUTE_MS }), { code: 0, minutes: 1 })
})

t.test('a scale to 0 fails after Ctrl-C, because its tasks may still run', async (t) => {
  const answers = (_step: number, isDone: boolean) => {
    // Calls only the command's listener: a real signal would end the test too.
    if (isDone)
      for (const listener of process.listeners('SIGINT').filter((one) => !others.includes(one))) listener('SIGINT')
    return {
      ...NODES,
      'GET /services/web': SCALED_TO_ZERO,
      'POST /services/web/update': {},
      'GET /tasks': [STOPPING_TASK],
    }
  }
  const others = process.listeners('SIGINT')
  for (const line of ['service scale web=0', 'service update --replicas 0 web'])
    t.match(await swarmctl(line, { answers, doneAtMs: MINUTE_MS }), { code: 130, stderr: /tasks of web may still run/ })
})

t.test('a request ends if a daemon that runs never answers it', async (t) => {
  const stderr = /runs, but has not answered GET \/v1\.\d+\/containers\/json for 30m0s/
  t.match(await swarmctl('ps', {}), { code: 1, minutes: 30, stderr })
})

t.test('a command with several changes waits once, and says that the first may still happen', async (t) => {
  const answers = () => ({})
  const stderr = /^the daemon .* is frozen.*\nIt may still carry out the request when it continues\.\n$/
  t.match(await swarmctl('secret rm a b c', { answers, frozenAtMs: 1 }), { code: 1, minutes: 2, stderr })
})
