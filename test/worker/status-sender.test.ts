// The worker's sender of statuses, on a clock that behaves like the machine's: timers fire a little early, and time passes while code runs.

import t from 'tap'
import type { Clock } from '../../src/lib/time/clock.ts'
import { StatusSender } from '../../src/worker/session/status-sender.ts'
import { statusOf } from '../support/objects.ts'

const READING_MS = 0.25

/** @returns the states that the managers get of a task that stays in `starting` */
function sentStates(earlyMs: number): readonly string[] {
  let nowMs = 0
  const timers = new Set<{ readonly atMs: number; readonly fire: () => void }>()
  const clock: Clock = {
    nowMs: () => (nowMs += READING_MS),
    wallMs: () => nowMs,
    setTimer: (delayMs, fire) => {
      const timer = { atMs: nowMs + delayMs - earlyMs, fire }
      timers.add(timer)
      return { cancel: () => timers.delete(timer) }
    },
  }
  const states: string[] = []
  const sender = new StatusSender(clock)
  sender.sessionBegan(({ updates }) => states.push(...updates.map(({ status }) => status.state)))
  sender.add('task', statusOf('starting'))
  for (const timer of timers) {
    if (states.length > 0) break
    nowMs = timer.atMs
    timer.fire()
  }
  return states
}

t.test('a status is sent although it becomes due just after its timer has fired', async (t) => {
  for (let earlyMs = 0; earlyMs <= 1; earlyMs += READING_MS)
    t.same(sentStates(earlyMs), ['starting'], `${earlyMs} ms early`)
})
