// What a node makes of its kernel's log and of /proc, given as files.

import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { causeLine } from '../../src/api/observe/task-cause.ts'
import { silentLog } from '../../src/lib/log.ts'
import { observed } from '../../src/worker/docker/observed.ts'
import { MemoryWatch } from '../../src/worker/usage/memory-watch.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const MIB = 2 ** 20
const ID = 'c0ffee'.padEnd(64, '0')
const SCOPE = `/system.slice/docker-${ID}.scope`
const HEAD = 'nodemask=(null),cpuset=/,mems_allowed=0'
const ofMachine = (victim: string) => `CONSTRAINT_NONE,${HEAD},global_oom,task_memcg=${victim}`
const ofLimit = (limited: string) => `CONSTRAINT_MEMCG,${HEAD},oom_memcg=${limited},task_memcg=${SCOPE}`

function machine(t: Test, log = 'kmsg') {
  const proc = t.testdir({ kmsg: '', uptime: '7200.00 100.00\n', pressure: {} })
  const clock = new VirtualClock()
  const watch = new MemoryWatch({ clock, log: silentLog, proc, kernelLog: join(proc, log) })
  const stop = new AbortController()
  const running = watch.run(stop.signal)
  t.teardown(() => {
    stop.abort()
    return running
  })
  return {
    clock,
    shortage: () => watch.description().MemoryShortage,
    killed: () => watch.description().KilledAtLimit,
    kill: (text: string, seconds = 7200, priority = 6) =>
      appendFileSync(
        join(proc, 'kmsg'),
        `${priority},901,${seconds * 1e6},-;oom-kill:constraint=${text},task=java,pid=4711,uid=0\n3,902,${seconds * 1e6},-;Out of memory: Killed process 4711 (java)\n`,
      ),
    load: (availablePercent: number, stalled: number) => {
      writeFileSync(join(proc, 'meminfo'), `MemTotal:  1000000 kB\nMemAvailable:  ${availablePercent * 1e4} kB\n`)
      writeFileSync(join(proc, 'pressure/memory'), `some avg10=0.00 avg60=${stalled}.00 avg300=0.00 total=1\n`)
    },
    cause: (OOMKilled: boolean, Memory = 64 * MIB) => {
      const State = { Status: 'exited', Pid: 0, ExitCode: 137, Error: '', OOMKilled }
      const inspected = {
        Id: ID,
        State,
        Config: { Labels: {}, Tty: false },
        HostConfig: { Memory },
        NetworkSettings: {},
      }
      const OutOfMemory = observed(inspected, watch).outOfMemory
      return causeLine(OutOfMemory && { OutOfMemory }, 'with-output')
    },
  }
}

t.test(
  "a kill at the task's own limit is found although the engine has missed it, and is no fault of the node",
  async (t) => {
    const { kill, cause, shortage } = machine(t)
    t.equal(cause(false), '', 'kill -9')
    kill(ofLimit(SCOPE))
    t.equal(cause(false), 'out of memory (limit 64MiB)')
    t.equal(shortage(), undefined)
  },
)

t.test('a kill below the limit blames the node, for ten minutes', async (t) => {
  const { kill, cause, shortage, clock } = machine(t)
  t.equal(shortage(), undefined)
  kill(ofMachine(SCOPE))
  t.equal(cause(true), 'out of memory (below its limit of 64MiB; the node had none left)')
  t.equal(cause(false, 0), 'out of memory (no limit; the node had none left)')
  const first = shortage()
  t.match(first, { HasKilled: true })
  await clock.advance(300_000)
  kill(ofMachine('/user.slice'))
  t.equal(shortage(), first, 'a further kill is no news')
  await clock.advance(590_000)
  t.equal(shortage(), first)
  await clock.advance(20_000)
  t.equal(shortage(), undefined)
})

t.test('a limit around all containers is not the limit of the task', async (t) => {
  const { kill, cause } = machine(t)
  kill(ofLimit('/system.slice'))
  t.match(cause(true), /below its limit/)
})

t.test("a kill before swarmd's start counts by its age, and a program's line in the log not at all", async (t) => {
  for (const [seconds, priority, counts] of [
    [7000, 6, true],
    [60, 6, false],
    [7000, 14, false],
  ] as const)
    await t.test(`${seconds} s, priority ${priority}`, async (t) => {
      const { kill, shortage } = machine(t)
      kill(ofMachine('/system.slice/swarmd.service'), seconds, priority)
      t.equal(shortage() !== undefined, counts)
    })
})

t.test('without a kill, a node is out of memory when little is available and programs wait for it', async (t) => {
  const { load, shortage, cause } = machine(t, 'absent')
  load(2, 0)
  t.equal(shortage(), undefined, 'a cache that does not count as available')
  load(50, 60)
  t.equal(shortage(), undefined, 'one task at its limit')
  load(2, 60)
  t.match(shortage(), { HasKilled: false })
  t.equal(cause(true), 'out of memory (limit 64MiB)', "without the kernel's log, the engine's word holds")
})

t.test('a container is reported for an hour after two kills at its own limit, with either cgroup driver', async (t) => {
  const { kill, killed, clock } = machine(t)
  const other = 'ab'.repeat(32)
  for (const limited of [SCOPE, '/system.slice', '/system.slice']) kill(ofLimit(limited))
  t.equal(killed(), undefined)
  for (const limited of [SCOPE, `/docker/${other}`, `/docker/${other}`]) kill(ofLimit(limited))
  t.same(killed(), [other, ID])
  await clock.advance(3_600_000)
  t.equal(killed(), undefined)
})
