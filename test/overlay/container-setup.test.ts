// What it costs to wait for the network namespace of a starting container.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/lib/log.ts'
import { ContainerSetup, type ContainerSetupOptions } from '../../src/overlay/driver/container-setup.ts'
import { EMPTY_STATE } from '../../src/overlay/records/desired-state.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { localOf } from './support/records.ts'

t.test('the polls for a namespace raise no errors, and the DNS rules follow it within 5 ms', async (t) => {
  const [clock, sandbox] = [new VirtualClock(), join(t.testdir(), 'sandbox')]
  const host = t.captureFn(async () => ({ status: 0, stdout: '', stderr: '' }))
  const statfsCalls = t.capture(fs, 'statfsSync', fs.statfsSync)
  syncBuiltinESMExports()
  const locals = () => [{ ...localOf({ networkId: 'net', addresses: ['10.0.0.2'] }), sandbox }]
  const options = { state: () => EMPTY_STATE, locals, commands: { host }, clock, log: silentLog }
  await new ContainerSetup(options as unknown as ContainerSetupOptions).restore()
  await clock.advance(100)
  t.equal(statfsCalls().filter((call) => 'threw' in call).length, 0)
  t.equal(host.calls.length, 0)
  fs.symlinkSync('/proc/self/ns/net', sandbox)
  await clock.advance(5)
  t.equal(host.calls.length, 1)
})
