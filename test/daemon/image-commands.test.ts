// A command about an image may be aborted at any moment. It then fails and leaves no error behind, which would end swarmd.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { PassThrough } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import type { ImageCommand } from '../../src/api/images/commands.ts'
import { Engine } from '../../src/daemon/engine/engine.ts'
import { imageCommands } from '../../src/daemon/peer-images.ts'
import { tarOf } from '../../src/lib/encoding/write-tar.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

const files = Array.from({ length: 200 }, (_, at) => ({ name: `file-${at}`, data: Buffer.alloc(2_000) }))
/** Without its end, so that only the abort ends a command. */
const archive = tarOf(files, 0).subarray(0, -2_000)
const plan = { paths: [], isBare: false, added: [] }
const COMMANDS: readonly ImageCommand[] = [
  { kind: 'list-image', name: 'x' },
  { kind: 'send-image', name: 'x', plan, link: 'l' },
  { kind: 'load-image', plan, link: 'l' },
]

const server = createServer((request, response) => {
  if (request.method === 'POST') request.resume()
  else if (request.url?.endsWith('/get')) response.write(archive)
  else response.end()
})
await once(server.listen(0, '127.0.0.1'), 'listening')
t.teardown(() => server.close().closeAllConnections())
const { port } = server.address() as AddressInfo
const apply = imageCommands(new Engine({ kind: 'tcp', host: '127.0.0.1', port }, new SystemClock()))

for (const command of COMMANDS) {
  t.test(`${command.kind} fails after an abort, also if its link has closed first`, async (t) => {
    const outcomes = new Set<string>()
    for (let turns = 0; turns < 20; turns++) {
      for (const isLinkClosed of [false, true]) {
        const [link, abort] = [new PassThrough().on('error', () => {}), new AbortController()]
        if (command.kind === 'load-image') link.write(archive)
        else link.resume()
        const outcome = apply(command, link, abort.signal).then(
          () => 'done',
          () => 'failed',
        )
        for (let turn = 0; turn < turns; turn++) await nextTurn()
        if (isLinkClosed) link.destroy()
        abort.abort()
        outcomes.add(await outcome)
      }
    }
    t.same([...outcomes], ['failed'])
  })
}
