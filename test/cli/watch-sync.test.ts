// What `stack watch` does when a command hangs, or when its stack is gone.

import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { Redeployer } from '../../src/cli/commands/stack/watch/redeployer.ts'
import { ServiceSync } from '../../src/cli/commands/stack/watch/service-sync.ts'
import type { StartedTask } from '../../src/cli/commands/stack/watch/stack-tasks.ts'
import { WatchOutput } from '../../src/cli/commands/stack/watch/watch-output.ts'
import type { Copy } from '../../src/cli/commands/stack/watch/watch-rule.ts'
import type { ApiClient } from '../../src/cli/docker/client.ts'
import { Scope } from '../../src/lib/async/scope.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

function setUp(t: Test) {
  const scope = new Scope(new AbortController().signal)
  t.teardown(() => scope.close())
  const printed = new PassThrough()
  let text = ''
  printed.on('data', (chunk) => {
    text += chunk
  })
  return { scope, output: new WatchOutput({ stdout: printed, stderr: printed }), text: () => text }
}

async function until(condition: () => boolean): Promise<boolean> {
  for (let turns = 0; turns < 1_000 && !condition(); turns++) await setImmediate()
  return condition()
}

t.test('a command that does not end holds up no file, and its next run says that it waits', async (t) => {
  const { scope, output, text } = setUp(t)
  const folder = t.testdir({ conf: '', code: '' })
  const runs: PassThrough[] = []
  const client = {
    text: async () => '',
    json: async () => ({ Id: 'e', Config: { User: '0:0' }, ExitCode: 0 }),
    hijack: async () => runs[runs.push(Object.assign(new PassThrough(), { end: () => {} })) - 1],
  } as unknown as ApiClient
  const access = { client, isAdmin: true, signal: scope.signal }
  const sync = new ServiceSync('web', { access, scope, output, clock: new VirtualClock() })
  const rule = { exec: { Cmd: ['reload'] } }
  const save = (name: string, by: object) =>
    sync.copy([{ source: join(folder, name), target: `/${name}`, rule: by } as Copy])
  sync.setTasks([{ containerId: 'c', name: 'web.1', image: 'i', isRunning: true } as StartedTask])
  save('conf', rule)
  t.ok(await until(() => runs.length === 1))
  save('code', {})
  t.ok(await until(() => text().includes('wrote /code')))
  save('conf', rule)
  t.ok(await until(() => text().includes('reload waits in web.1: reload has not ended')))
  t.equal(runs.length, 1)
  runs[0]!.push(null)
  t.ok(await until(() => runs.length === 2))
})

t.test('a stack that was removed returns whole', async (t) => {
  const deployed: (readonly string[])[] = []
  const redeployer = new Redeployer({
    ...setUp(t),
    client: { json: async () => [] } as unknown as ApiClient,
    stack: 'shop',
    required: ['web', 'db'],
    deploy: async (services) => void deployed.push(services),
    onRebuild: () => {},
  })
  redeployer.want([['web', 'rebuild']])
  await until(() => deployed.length > 0)
  t.same(deployed, [['web', 'db']])
})

t.test('carriage returns in the output of a build end a line', async (t) => {
  const { output, text } = setUp(t)
  output.warn('one\r\r\ntwo\rthree\r\n')
  await until(() => text() !== '')
  t.equal(text(), 'watch    | one\nwatch    | two\nwatch    | three\n')
})
