// What it costs to wait for the network namespace of a starting container.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { dirname, join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { silentLog } from '../../src/lib/log.ts'
import { ContainerSetup, type ContainerSetupOptions } from '../../src/overlay/driver/container-setup.ts'
import { EMPTY_STATE } from '../../src/overlay/records/desired-state.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { localOf } from './support/records.ts'

async function waitingFor(sandbox: string) {
  const clock = new VirtualClock()
  const host = t.captureFn(async () => ({ status: 0, stdout: '', stderr: '' }))
  const local = { ...localOf({ networkId: 'net', addresses: ['10.0.0.2'] }), sandbox }
  const locals = [local]
  const options = { state: () => EMPTY_STATE, locals: () => locals, commands: { host }, clock, log: silentLog }
  const setup = new ContainerSetup(options as unknown as ContainerSetupOptions)
  await setup.restore()
  const leave = (): Promise<void> => setup.left(locals.pop() ?? local)
  return { clock, nftCalls: host.calls, leave }
}

/** Makes a change in the folder of `path`, and resolves when all watchers have seen it. */
async function seen(path: string, change: () => void): Promise<void> {
  const watcher = fs.watch(dirname(path))
  await new Promise((resolve) => {
    watcher.once('change', resolve)
    change()
  })
  watcher.close()
  await setImmediate()
}

function mount(sandbox: string): void {
  fs.rmSync(sandbox, { force: true })
  fs.symlinkSync('/proc/self/ns/net', sandbox)
}

// tap puts a captured function back into `fs`, but not into the named imports.
t.teardown(syncBuiltinESMExports)

t.test('the DNS rules follow a namespace at once, and the wait for it looks once a second', async (t) => {
  const sandbox = join(t.testdir(), 'sandbox')
  const { clock, nftCalls } = await waitingFor(sandbox)
  const looks = t.capture(fs, 'existsSync', fs.existsSync)
  syncBuiltinESMExports()
  await clock.advance(3500)
  t.equal(looks().filter(({ args }) => args[0] === sandbox).length, 3)
  t.equal(nftCalls.length, 0)
  await seen(sandbox, () => mount(sandbox))
  t.equal(nftCalls.length, 1)
})

t.test('the DNS rules follow within 5 ms if the file exists before the namespace', async (t) => {
  const sandbox = join(t.testdir(), 'sandbox')
  const { clock, nftCalls } = await waitingFor(sandbox)
  await seen(sandbox, () => fs.writeFileSync(sandbox, ''))
  await clock.advance(100)
  t.equal(nftCalls.length, 0)
  mount(sandbox)
  await clock.advance(5)
  t.equal(nftCalls.length, 1)
})

t.test(
  'if the folder cannot be watched, the polls raise no errors, and the DNS rules follow within 5 ms',
  async (t) => {
    const sandbox = join(t.testdir(), 'missing', 'sandbox')
    const statfsCalls = t.capture(fs, 'statfsSync', fs.statfsSync)
    syncBuiltinESMExports()
    const { clock, nftCalls } = await waitingFor(sandbox)
    await clock.advance(100)
    t.equal(statfsCalls().filter((call) => 'threw' in call).length, 0)
    t.equal(nftCalls.length, 0)
    fs.mkdirSync(dirname(sandbox))
    mount(sandbox)
    await clock.advance(5)
    t.equal(nftCalls.length, 1)
  },
)

t.test('the wait ends when the container leaves its networks', async (t) => {
  const sandbox = join(t.testdir(), 'sandbox')
  const { clock, nftCalls, leave } = await waitingFor(sandbox)
  await leave()
  await seen(sandbox, () => mount(sandbox))
  await clock.advance(2000)
  t.equal(nftCalls.length, 0)
})
