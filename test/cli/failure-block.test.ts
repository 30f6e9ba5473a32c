// What a user reads when a deployment fails, or goes on waiting while its service is down.

import { once } from 'node:events'
import t, { type Test } from 'tap'
import { encodeFrame, STREAM } from '../../src/api/logs/log-frames.ts'
import { type TaskCause, withoutOutput } from '../../src/api/observe/task-cause.ts'
import type { TaskJson } from '../../src/api/responses/docker-json.ts'
import type { Context } from '../../src/cli/command.ts'
import { blockLines, causeText } from '../../src/cli/commands/failure/failure-block.ts'
import { taskLog } from '../../src/cli/commands/failure/last-lines.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { screenLines } from '../support/screen.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const DEPLOY = 'stack deploy --resolve-image=never -c - shop'
const UPDATE = 'service update --no-resolve-image shop_web --image'
const MEMORY = ['shop_web ran out of memory (limit 24MiB).', '  | last words']
const BACK = 'To return to release 1: swarmctl stack rollback shop'
const AGAIN = 'Correct the cause and deploy again. For details: swarmctl why shop_web'

interface Seen {
  readonly exitCode: number
  readonly stderr: string
  readonly block: readonly string[]
  readonly progress: string
  /** every screen during the wait */
  readonly earlier: string
}

type Type = (line: string, image?: string, isTTY?: boolean) => Promise<Seen>

async function start(t: Test, deploy = ''): Promise<Type> {
  const served = await ServedCluster.start(t)
  served.access.logs = async function* () {
    yield encodeFrame(STREAM.stderr, Buffer.from('2026-01-01T00:00:00Z last words\n'))
  }
  return async (line, image = '', isTTY = true) => {
    const stdin = `services: {web: {image: "${image}", deploy: {resources: {limits: {memory: 24M}}, ${deploy}}}}`
    const screens: string[] = []
    const meanwhile = (output: string): undefined => void screens.push(...screenLines(output))
    const { exitCode, stdout, stderr } = await served.swarmctl(line.split(' '), { stdin, isTTY, meanwhile })
    return {
      exitCode,
      stderr,
      block: stderr.trim().split('\n'),
      progress: screenLines(stdout).join('\n'),
      earlier: screens.join('\n'),
    }
  }
}

t.test('a failed release ends with one block, whose command brings the service back', async (t) => {
  const type = await start(t)
  await type(DEPLOY, 'ok')
  const { exitCode, block, progress } = await type(DEPLOY, 'oom-500')
  t.equal(exitCode, 1)
  t.same(block, [...MEMORY, 'Release 2 of stack shop has failed.', `shop_web is down. ${BACK}`])
  t.match(progress, /\nshop_web: failed$/, 'the progress does not repeat the cause')
  const back = await type('stack rollback shop')
  t.match(back, { exitCode: 0, progress: 'restores release 1' })
  t.notMatch(back.earlier, 'memory')
  t.match(
    (await type(DEPLOY, 'oom-500', false)).block,
    [
      /^shop_web: service update paused: update paused due to failure/,
      /^Last lines of /,
      '  | last words',
      'shop_web is down. To return to release 3: swarmctl stack rollback shop',
      'Release 4 of stack shop has failed',
    ],
    'a pipe keeps its lines',
  )
})

t.test('a first deployment shows its first crash at once, and offers no rollback', async (t) => {
  const { block, earlier, progress } = await (await start(t))(DEPLOY, 'oom-500')
  t.match(earlier, `shop_web: 0 out of 1 tasks\n\n${MEMORY.join('\n')}\nStill waiting.`)
  t.notMatch(progress, /memory|Still waiting/)
  t.equal(block.at(-1), `shop_web is down. ${AGAIN}`)
})

t.test('after an automatic rollback, the block has the cause and the present state', async (t) => {
  const type = await start(t)
  await type(DEPLOY, 'ok')
  const { block, earlier, progress } = await type(`${DEPLOY} --rollback-on-failure`, 'oom-500')
  t.match(block, [...MEMORY, 'has failed', 'has returned to release 1.', `shop_web is up, with 1 replica. ${AGAIN}`])
  t.match(earlier, MEMORY[0])
  t.notMatch(progress, 'memory')
  t.same((await type(`${UPDATE} oom-500 --update-failure-action rollback`)).block, [
    `${MEMORY[0]} Its update was rolled back.`,
    MEMORY[1],
    `shop_web is up, with 1 replica. ${AGAIN}`,
  ])
})

t.test('`service update` counts the replicas that are left, and nothing quotes a mended crash', async (t) => {
  const type = await start(t, 'replicas: 2')
  await type(DEPLOY, 'ok')
  const undo = 'To undo the last change: swarmctl service rollback shop_web'
  t.match((await type(`${UPDATE} broken`)).block, [
    'exit',
    'last words',
    `shop_web is up, with 1 of 2 replicas. ${undo}`,
  ])
  t.match((await type('why shop_web')).progress, 'last words')
  await type(`${UPDATE} ok`)
  t.same((await type(`${UPDATE} missing`)).block, [
    'shop_web cannot start: No such image: missing:latest.',
    `shop_web is up, with 2 replicas. ${undo}`,
  ])
  t.notMatch((await type('why shop_web')).progress, 'last words')
  t.equal((await type('service ps shop_web')).stderr, '')
})

t.test('a command that waits through an outage says so once, also in a pipe', async (t) => {
  const type = await start(t)
  t.equal((await type(DEPLOY, 'ok:start-14000', false)).stderr, '', 'a slow first start is no outage')
  const { exitCode, block } = await type(`${DEPLOY} -q`, 'ok:start-15000', false)
  t.equal(exitCode, 0)
  t.same(block, ['Still waiting: shop_web is waiting for node n1 to start its container.', `shop_web is down. ${BACK}`])
})

t.test('an update that finds no node says why below its progress, while the old version serves', async (t) => {
  const type = await start(t)
  await type(DEPLOY, 'ok')
  const { earlier } = await type(`${UPDATE} ok --constraint-add node.labels.disk==ssd`)
  t.match(earlier, /\n\nshop_web cannot start: no suitable node.*?disk==ssd.*?\nStill waiting.*?\nshop_web is up/s)
})

t.test('a task with early traffic is not down while it waits for the check of the engine', async (t) => {
  const type = await start(t)
  await type(DEPLOY, 'ok')
  for (const { earlier } of [await type(DEPLOY, 'early-14000'), await type(`${UPDATE} early-13000`)]) {
    t.match(earlier, "new task gets traffic, and waits for the engine's health check")
    t.notMatch(earlier, 'is down')
  }
})

t.test('a check whose program is missing is no slow start', async (t) => {
  const text = (ExitCode: number, Output: string, shown = (cause: TaskCause) => cause): string | undefined => {
    const Cause = shown({ HealthCheck: { ExitCode, Output, NeverPassed: true } })
    const task: TaskJson = { ID: 't', DesiredState: 'shutdown', Status: { State: 'failed', Cause } }
    return causeText('web', task)
  }
  t.match(text(1, '/bin/sh: 1: curl: not found'), 'the image lacks')
  t.match(text(1, 'sh: curl: not found', withoutOutput), 'the image lacks', 'also in the reason of a release')
  t.match(text(-1, 'exec: "curl": executable file not found in $PATH'), 'the image lacks')
  t.match(text(1, 'wget: server returned error: HTTP/1.1 404 Not Found'), 'raise start_period')
})

t.test('a long cause wraps, the log gives way, and the command stays in one piece', async (t) => {
  const cause = `web cannot start: ${'very '.repeat(30)}long`
  const log = Array.from({ length: 50 }, (_, at) => `line ${at}`)
  const next = { purpose: 'To return to release 1', command: 'swarmctl stack rollback shop' }
  const lines = blockLines({ findings: [{ cause, log }], notes: [], states: [], next }, 40)
  t.equal(lines.length, 14)
  t.ok(lines.every(({ length }) => length <= 40))
  t.match(lines.join(' '), cause)
  t.same(lines.slice(-3), ['  | line 49', 'To return to release 1:', '  swarmctl stack rollback shop'])
})

t.test('a log that a busy node does not send in time is named with its command', async (t) => {
  const clock = new VirtualClock()
  const json = async (_method: string, _path: string, { signal }: { readonly signal: AbortSignal }): Promise<void> => {
    await once(signal, 'abort')
    signal.throwIfAborted()
  }
  const context = { clock, client: async () => ({ json }), pasteable: (text: string) => text } as unknown as Context
  t.same(await clock.wait(taskLog(context, 'abc'), 60_000), [
    '(The log did not arrive in time: swarmctl service logs --tail 10 abc)',
  ])
})
