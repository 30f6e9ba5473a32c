// What becomes of the page's actions when their socket closes. A script stands for swarmctl, so that the test decides when a command ends.

import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import type { PageAction } from '../../src/api/page/actions.ts'
import type { UnseenFailure } from '../../src/api/page/protocol.ts'
import { readDockerConfig } from '../../src/cli/docker/docker-config.ts'
import { globalFlags } from '../../src/cli/line/flags.ts'
import { parse } from '../../src/cli/line/parse.ts'
import { ActionRunner } from '../../src/cli/ui/action-runner.ts'
import { Connection } from '../../src/cli/ui/connection.ts'
import { PageServer } from '../../src/cli/ui/page-server.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { openStream, streamResult } from '../support/page-stream.ts'

/** Prints its arguments, and fails when the file `go` exists. */
const SCRIPT = 'echo "$@"; until [ -e ../go ]; do sleep 0.05; done; printf "no \\033 room\\n" >&2; exit 3'
const RESTART: PageAction = { kind: 'restart', service: 'web' }
const clock = new SystemClock()

async function until(fact: () => boolean): Promise<void> {
  while (!fact()) await sleep(clock, 10)
}

async function serve(t: Test) {
  const folder = t.testdir()
  const printed: string[] = []
  const print = (text: string): void => void printed.push(text)
  const { flags: globals } = parse([], globalFlags, {})
  const server = new PageServer({
    connection: new Connection({ globals, environment: {}, config: readDockerConfig(folder, () => {}), clock }),
    actions: new ActionRunner({ program: ['sh', '-c', SCRIPT, 'sh'], environment: process.env, folder, print }),
    files: new Map(),
    clock,
    random: new SystemRandom(),
  })
  const { address } = await server.listen(0)
  t.teardown(() => server.close())
  const begin = async (act: PageAction) => {
    const stream = await openStream(address, { kind: 'act', act })
    await stream.until(/\n/)
    return stream
  }
  const abandon = async (act: PageAction): Promise<void> => {
    const stream = await begin(act)
    stream.socket.close()
    await stream.ended
  }
  const failures = async () => (await (await fetch(`${address}failures`)).json()) as readonly UnseenFailure[]
  const go = (): void => writeFileSync(join(folder, 'go'), '')
  return { server, address, folder, printed, begin, abandon, failures, go }
}

t.test('a failure without a dialog is printed, and listed until it is dismissed', async (t) => {
  const { address, printed, begin, abandon, failures, go } = await serve(t)
  const watched = await begin({ kind: 'run-job', service: 'backup' })
  await abandon({ kind: 'start', stack: 'shop', service: 'shop_web' })
  go()
  t.match(await watched.ended, { exitCode: 3 })
  await until(() => printed.length > 0)
  const words = 'compose -p shop start web'
  t.same(printed, [`The page's action has failed: swarmctl ${words}\n  ${words}\n  no \\u001b room\n`])
  t.match(await failures(), [{ id: 1, action: { kind: 'start' }, isInterrupted: false, output: /room\n$/ }])
  await streamResult(address, { kind: 'dismiss', id: 1 })
  t.same(await failures(), [])
})

t.test('a plan ends with its dialog, and an action with swarmctl ui, which says so', async (t) => {
  const { server, folder, printed, abandon } = await serve(t)
  await abandon({ kind: 'plan', stack: 'shop', file: 'services: { web: { image: web } }' })
  await until(() => readdirSync(folder).length === 0)
  await abandon(RESTART)
  await server.close()
  t.match(printed, [/^The page's action was interrupted, so its result is unknown: swarmctl service update/])
})

t.test('at the limit, the oldest wait without a dialog yields to a new action', async (t) => {
  const { address, printed, begin, abandon, failures } = await serve(t)
  await begin(RESTART)
  for (const node of ['n1', 'n2']) await abandon({ kind: 'drain', node })
  for (let count = 3; count <= LIMITS.pageActions; count++) await begin(RESTART)
  await until(() => printed.length > 0)
  t.match(await failures(), [{ action: { node: 'n1' }, isInterrupted: true }])
  await begin(RESTART)
  t.match(await streamResult(address, { kind: 'act', act: RESTART }), { error: /actions run already/ })
})
