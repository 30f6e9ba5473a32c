// Schedules on real processes: the leader is killed around due times, and each of them still starts one container. Also `swarmctl job` with
// real logs, and what the docker CLI does. ROUNDS=N kills N leaders.

import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { JobJson } from '../../../src/api/cron/json.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownCluster } from '../support/own-lab.ts'

const WAIT_MS = 180_000
const EVERY_MS = 20_000
/** of the kills from a due time: before it, while the run is proposed, while its task is created, and while it runs */
const OFFSETS_MS = [-300, 3, 30, 1_500]
const ROUNDS = Number(process.env.ROUNDS ?? OFFSETS_MS.length)
const LABEL = 'io.swarmctl.schedule'

const cluster = await ownCluster(t)
t.setTimeout(1_800_000)
const { hosts } = cluster.lab
const [n1] = hosts as [LabHost]

const createFlags = (name: string, schedule: string): readonly string[] => [
  ...`service create --no-resolve-image --init --mode replicated-job --name ${name} --label`.split(' '),
  `${LABEL}=${schedule}`,
]
const readJob = (name: string): Promise<JobJson> => cluster.api(n1, 'GET', `/swarmd/jobs/${name}`)
const idle = (name: string): Promise<JobJson> =>
  waitFor(
    `the runs of ${name} have ended`,
    async () => {
      const job = await readJob(name)
      return job.Runs.every(({ State }) => State !== 'running') && job
    },
    WAIT_MS,
  )

async function replaceLeader(leader: LabHost): Promise<void> {
  await leader.killSwarmd()
  const other = hosts.find((host) => host !== leader)!
  await waitFor('a new leader', async () => (await cluster.leader(other)) !== leader, WAIT_MS)
  await leader.startSwarmd()
  await waitFor('the old leader follows', () => cluster.leader(leader), WAIT_MS)
}

t.test('each due time starts one container, although the leader dies around it', { timeout: 1_200_000 }, async (t) => {
  const flags = ['--label', `${LABEL}.overlap=queue`, '--mount', 'src=ticks,dst=/ticks']
  const script = 'hostname >>/ticks/started; sleep 2'
  await cluster.swarmctl(n1, ...createFlags('tick', '*/20 * * * * *'), ...flags, 'busybox', 'sh', '-c', script)
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await cluster.leader()
    const dueMs = Math.ceil((Date.now() + 1_000) / EVERY_MS) * EVERY_MS
    await delay(dueMs + OFFSETS_MS[round % OFFSETS_MS.length]! - Date.now())
    await replaceLeader(leader)
  }
  await cluster.swarmctl(n1, 'job', 'pause', 'tick')
  const runs = (await idle('tick')).Runs.toReversed()
  t.comment(await cluster.swarmctl(n1, 'job', 'history', 'tick'))
  const dueTimes = runs.map(({ Due = '' }) => Date.parse(Due))
  t.same(
    dueTimes.slice(1).map((dueMs, at) => dueMs - dueTimes[at]!),
    runs.slice(1).map(({ Times = 1 }) => Times * EVERY_MS),
    'no due time is lost or repeated',
  )
  const started = runs.filter(({ Started }) => Started)
  t.ok(started.length >= ROUNDS - 1)
  t.same([...new Set(started.map(({ State }) => State))], ['succeeded'])
  let containers = 0
  for (const host of hosts) {
    const { stdout } = await host.exec(['cat', `${host.paths.engineData}/volumes/ticks/_data/started`])
    containers += stdout.split('\n').length - 1
  }
  t.equal(containers, started.length, 'one container for each run')
  await cluster.reset('tick')
})

/** On a busy machine, `job run` also says what its task waits for. */
function withoutWaits<Result extends { readonly stderr: string }>(result: Result): Result {
  return { ...result, stderr: result.stderr.replace(/^run \d+ waits: .*\n/gm, '') }
}

t.test('job run prints each line once through an election, and has the exit code', { timeout: 600_000 }, async (t) => {
  const script = 'for i in $(seq 12); do echo line $i; sleep 1; done; echo broken >&2; exit 7'
  await cluster.swarmctl(
    n1,
    ...createFlags('report', '@yearly'),
    '--restart-condition=none',
    'busybox',
    'sh',
    '-c',
    script,
  )
  const leader = await cluster.leader()
  const ran = hosts.find((host) => host !== leader)!.swarmctl(['job', 'run', 'report'], { timeoutMs: WAIT_MS })
  await waitFor('it prints', async () => /line 2/.test((await n1.swarmctl(['job', 'logs', 'report'])).stdout), WAIT_MS)
  await replaceLeader(leader)
  const stdout = Array.from({ length: 12 }, (_, at) => `line ${at + 1}\n`).join('')
  t.has(withoutWaits(await ran), {
    code: 7,
    stdout,
    stderr: 'broken\nrun 1 of report failed: task: non-zero exit (7)\n',
  })
  await cluster.swarmctl(n1, 'service', 'update', '--no-resolve-image', '--args', 'echo mended', 'report')
  t.has(withoutWaits(await n1.swarmctl(['job', 'run', 'report'], { timeoutMs: WAIT_MS })), {
    code: 0,
    stdout: 'mended\n',
    stderr: '',
  })
  t.equal(await cluster.swarmctl(n1, 'job', 'logs', 'report', '1'), stdout, 'the earlier run keeps its log')
  await cluster.reset('report')
})

t.test(
  'the time limit stops a container, and the docker CLI is told that it waits in vain',
  { timeout: 600_000 },
  async (t) => {
    const flags = [...createFlags('slow', '@yearly'), '--label', `${LABEL}.timeout=10s`]
    const created = await cluster.tryDocker(n1, [...flags, '--detach', 'busybox', 'sleep', '1h'])
    t.match(created, { code: 0, stderr: 'without --detach' })
    t.match(await n1.swarmctl(['job', 'run', 'slow'], { timeoutMs: WAIT_MS }), {
      code: 1,
      stderr: 'timed out: its time limit is 10s',
    })
    await waitFor(
      'its container ends',
      async () => /Shutdown \d|Shutdown l/.test(await cluster.docker(n1, 'service', 'ps', 'slow')),
      WAIT_MS,
    )
    t.comment(await cluster.swarmctl(n1, 'why', 'slow'))
    t.comment(await cluster.swarmctl(n1, 'job', 'ls'))
    await cluster.reset('slow')
  },
)
