import t from 'tap'
import { sleep } from '../../src/lib/time/clock.ts'
import { PauseGate } from '../../src/worker/volumes/pause-gate.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

function world() {
  const clock = new VirtualClock()
  const gate = new PauseGate(clock)
  const startMs = clock.nowMs()
  const work = (durationMs: number) => async (): Promise<number> => {
    const beganMs = clock.nowMs() - startMs
    await sleep(clock, durationMs)
    return beganMs
  }
  return { clock, gate, work }
}

t.test('an exec waits for the pause of its own container, also for one that fails', async (t) => {
  const { clock, gate, work } = world()
  const failing = (): Promise<never> => work(5_000)().then(() => Promise.reject(new Error('too long')))
  const pause = t.rejects(gate.pause(['data'], failing))
  const execs = [['cache', 'data'], ['other']].map((names) => gate.exec(async () => names, work(10)))
  t.same(await clock.wait(Promise.all(execs), 60_000), [5_000, 0])
  await pause
})

t.test('a pause waits for an exec that is starting, but not for long', async (t) => {
  for (const [answerMs, pausedAtMs] of [
    [100, 600],
    [50_000, 2_000],
  ] as const) {
    const { clock, gate, work } = world()
    void gate.exec(async () => ['data'], work(answerMs))
    t.equal(await clock.wait(gate.pause(['data'], work(10)), 60_000), pausedAtMs)
  }
})
