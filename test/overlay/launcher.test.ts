// A program that runs through the launcher's shells gets and gives exactly what it would after a direct start.

import fc from 'fast-check'
import t, { type Test } from 'tap'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'
import { Launcher } from '../../src/overlay/kernel/launcher.ts'

const PARENT = ['sh', '-c', 'echo $PPID']

function launcherOf(t: Test, namespacePath = '', clock: Clock = new SystemClock()): Launcher {
  const launcher = new Launcher({ namespacePath, timeoutMs: 600_000, clock })
  t.teardown(() => launcher.close())
  return launcher
}

t.test('arguments and input stay text', async (t) => {
  const launcher = launcherOf(t)
  const unit = fc.constantFrom(...'\'"\\\n\r\t $`;|&*%#!(){}-xüÁ\u0001\u007f', '$(echo x)', '%s')
  const same = fc.asyncProperty(fc.string({ unit }), fc.string({ unit }), async (argument, input) => {
    const result = await launcher.run(['sh', '-c', 'cat; printf %s "$1" >&2', 'sh', argument], input)
    return result?.status === 0 && result.stdout === input && result.stderr === argument
  })
  await t.resolves(fc.assert(same, { seed: 1, numRuns: 100 }))
})

t.test('programs that run at once each get their own status and their whole output', async (t) => {
  const launcher = launcherOf(t)
  const statuses = [0, 1, 2, 42, 100, 255]
  const script = 'cat; yes ü$0 | head -n 50000; exit $0'
  const results = await Promise.all(statuses.map((status) => launcher.run(['sh', '-c', script, String(status)])))
  for (const [at, status] of statuses.entries()) {
    t.equal(results[at]?.status, status)
    t.ok(results[at]?.stdout === `ü${status}\n`.repeat(50_000))
  }
})

t.test('one shell serves program after program, and is replaced when it has died', async (t) => {
  const launcher = launcherOf(t)
  const first = await launcher.run(PARENT)
  t.same(await launcher.run(PARENT), first)
  t.equal((await launcher.run(['sh', '-c', 'kill -9 $PPID']))?.status, -1)
  t.equal((await launcher.run(PARENT))?.status, 0)
})

t.test('a program that hangs is killed', async (t) => {
  let expire = (): void => {}
  const setTimer: Clock['setTimer'] = (_delayMs, fire) => {
    expire = fire
    return { cancel: () => {} }
  }
  const launcher = launcherOf(t, '', { nowMs: () => 0, wallMs: () => 0, setTimer })
  const hanging = launcher.run(['sleep', '600'])
  await launcherOf(t).run(PARENT)
  expire()
  t.equal((await hanging)?.status, -1)
  t.equal((await launcher.run(PARENT))?.status, 0)
})

t.test('what a shell cannot run is left to the caller', async (t) => {
  const launcher = launcherOf(t)
  t.equal(await launcher.run(['/no/such/program']), undefined)
  t.equal(await launcher.run(['cat'], 'a\0b'), undefined)
  t.equal(await launcher.run(['cat'], 'x'.repeat(100_000)), undefined)
  t.equal(await launcherOf(t, '/no/such/namespace').run(PARENT), undefined)
  launcher.close()
  t.equal(await launcher.run(PARENT), undefined)
})
