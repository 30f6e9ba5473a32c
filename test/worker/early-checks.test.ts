// The health checks that a worker runs itself during a container's first start. e2e/worker-docker-executor runs them in a real engine.

import t from 'tap'
import { formatTime } from '../../src/lib/time/clock.ts'
import { FIRST_START_MARK } from '../../src/worker/docker/container-body.ts'
import { type CheckResult, EarlyChecks } from '../../src/worker/docker/early-checks.ts'
import { type InspectedContainer, observed } from '../../src/worker/docker/observed.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const FAILED = { ExitCode: 1, Output: 'refused' }

function bench({ Interval = 120e9, isMarked = true, command = 'check', listens = true } = {}) {
  const clock = new VirtualClock()
  const program = { result: FAILED as CheckResult, checks: 0, listens, startedAt: formatTime(clock.wallMs()) }
  const run = async (): Promise<CheckResult> => {
    program.checks++
    return program.result
  }
  const early = new EarlyChecks({ run, listens: async () => program.listens, onChange: () => {}, clock })
  const look = (Status: string, FailingStreak = 0): string => {
    const Health = { Status, FailingStreak }
    const inspected: InspectedContainer = {
      Id: 'web',
      State: { Status: 'running', Pid: 7, ExitCode: 0, Error: '', StartedAt: program.startedAt, Health },
      Config: {
        Labels: isMarked ? { [FIRST_START_MARK]: '600000' } : {},
        Tty: false,
        Healthcheck: { Test: ['CMD-SHELL', command], Interval },
      },
      NetworkSettings: {},
    }
    const { health, isUnconfirmed } = early.healthOf(inspected, observed(inspected))
    return isUnconfirmed ? `early${health === 'starting' ? '' : ` and ${health}`}` : health
  }
  return { clock, program, look }
}

t.test('a program passes within seconds of its readiness, and the checks end then', async (t) => {
  const { clock, program, look } = bench({ Interval: 0 })
  look('starting')
  await clock.advance(50_000)
  t.equal(look('starting'), 'starting')
  program.result = 'passed'
  await clock.advance(3_000)
  t.equal(look('starting'), 'early')
  t.equal(clock.nextMs(), undefined)
  program.startedAt = formatTime(clock.wallMs())
  t.equal(look('starting'), 'starting', 'a restart begins anew')
})

t.test('only the engine’s failures after the first pass count', async (t) => {
  const { clock, program, look } = bench()
  look('starting')
  await clock.advance(400_000)
  t.equal(look('unhealthy', 3), 'unhealthy')
  program.result = 'passed'
  await clock.advance(3_000)
  t.same(
    [3, 4, 5, 6].map((failures) => look('unhealthy', failures)),
    ['healthy', 'healthy', 'healthy', 'unhealthy'],
  )
})

t.test('a restarted worker checks once before it believes the engine’s early failures', async (t) => {
  const { clock, program, look } = bench()
  program.result = 'passed'
  await clock.advance(400_000)
  t.equal(look('unhealthy', 3), 'starting')
  await clock.advance(1)
  t.equal(look('unhealthy', 3), 'healthy')
})

t.test('the checks end with the first start, with the engine’s first pass, and when three hang', async (t) => {
  const [slow, passed, hanging] = [bench(), bench(), bench({ Interval: 0 })]
  hanging.program.result = { ...FAILED, TimeoutMs: 30_000 }
  for (const { look } of [slow, passed, hanging]) look('starting')
  passed.look('healthy')
  for (const { clock } of [slow, passed, hanging]) await clock.advance(610_000)
  t.same([slow.clock.nextMs(), passed.program.checks, hanging.program.checks], [undefined, 1, 3])
  t.equal(passed.look('unhealthy', 3), 'unhealthy')
})

t.test('a container of `stack deploy`, or with a short interval, gets no further check', async (t) => {
  for (const { look, program } of [bench({ isMarked: false }), bench({ Interval: 5e9 })]) {
    t.equal(look('unhealthy', 3), 'unhealthy')
    t.equal(program.checks, 0)
  }
})

t.test('after the first minute, a pass stands in for a rare check of the engine, also without a port', async (t) => {
  const [good, portless, sick, usual] = [bench(), bench({ listens: false }), bench(), bench({ Interval: 60e9 })]
  const all = [good, portless, sick, usual]
  const after = async (ms: number): Promise<string[]> => {
    for (const { clock } of all) await clock.advance(ms)
    return all.map(({ look }) => look('starting'))
  }
  for (const { program } of all) program.result = 'passed'
  await after(0)
  t.same(await after(59_000), ['early', 'starting', 'early', 'early'])
  sick.program.result = FAILED
  t.same(await after(4_000), ['healthy', 'healthy', 'early', 'early'])
  t.same(await after(900_000), ['healthy', 'healthy', 'early', 'early'], 'time alone confirms nothing')
})

t.test('a server is checked early only once it listens, and a check that kills is left to the engine', async (t) => {
  const server = bench({ listens: false })
  server.program.result = 'passed'
  server.look('starting')
  await server.clock.advance(20_000)
  t.equal(server.look('starting'), 'starting')
  server.program.listens = true
  await server.clock.advance(3_000)
  t.equal(server.look('starting'), 'early')

  const healing = bench({ command: 'wget -q localhost || kill 1' })
  healing.look('starting')
  await healing.clock.advance(20_000)
  t.equal(healing.program.checks, 0)
})
