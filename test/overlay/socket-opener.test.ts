// The child process that opens sockets for swarmd-net.

import { join } from 'node:path'
import t from 'tap'
import { openInChild } from '../../src/overlay/process/holder.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const program = join(import.meta.dirname, '../../src/overlay/main.js')

t.test('a process that needs 20 seconds to start still opens its sockets', async (t) => {
  const clock = new VirtualClock()
  const opening = openInChild({ program, clock }, '', [{ kind: 'udp', name: 'one', host: '127.0.0.1', port: 0 }])
  await clock.advance(20_000)
  const { opened } = await opening
  t.same([...opened.keys()], ['one'])
  for (const handle of opened.values()) handle.close()
})
