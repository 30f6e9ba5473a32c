// What stands at /var/run/docker.sock: on a host that has given the path to swarmd, and in a plain container.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { withClusterSocket } from '../../src/daemon/api/engine/plain-socket.ts'
import { socketForwarder } from '../../src/overlay/process/socket-forwarder.ts'

t.test(
  'a connection goes to the first socket that is served, and its answer follows the end of the request',
  async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'forward-'))
    const pathOf = (name: string): string => join(folder, name)
    const [first, second] = ['first', 'second'].map((name) =>
      createServer({ allowHalfOpen: true }, (socket) => {
        let request = ''
        socket.on('data', (chunk: Buffer) => {
          request += chunk.toString()
        })
        socket.on('end', () => socket.end(`${name}: ${request}`))
      }).listen(pathOf(name)),
    )
    const front = socketForwarder(pathOf('first'), pathOf('second')).listen(pathOf('front'))
    t.teardown(() => {
      front.close()
      rmSync(folder, { recursive: true })
    })
    await once(front, 'listening')
    const ask = (request: string): Promise<string> => text(connect(pathOf('front')).end(request))
    t.equal(await ask('hello'), 'first: hello')
    await ask('POST /v1.41/exec/cut/start HTTP/1.1')
    await once(first!.close(), 'close')
    t.equal(await ask('GET /v1.41/exec/cut/json HTTP/1.1'), '', 'only the first knows how its exec has ended')
    t.match(await ask('GET /v1.41/exec/other/json HTTP/1.1'), /^second/)
    t.equal(await ask('hello'), 'second: hello')
    await once(second!.close(), 'close')
    t.equal(await ask('hello'), '', 'with neither, the connection ends')
  },
)

t.test("a plain container gets swarmd's socket in place of the engine's", async (t) => {
  const source = async () => ({ path: '/run/swarmd/task-socket/docker.sock', isShared: true })
  const ours = { Type: 'bind', Source: '/run/swarmd/task-socket/docker.sock', BindOptions: { Propagation: 'rslave' } }
  const HostConfig = {
    Binds: ['/data:/data', '/var/run/docker.sock:/tmp/docker.sock:ro,z'],
    Mounts: [{ Type: 'bind', Source: '/run/docker.sock', Target: '/s' }],
  }
  t.strictSame((await withClusterSocket({ HostConfig }, source)).HostConfig, {
    Binds: ['/data:/data'],
    Mounts: [
      { ...ours, Target: '/tmp/docker.sock', ReadOnly: true },
      { ...ours, Target: '/s' },
    ],
  })
  for (const [body, sourceOf] of [
    [{ HostConfig: { Binds: ['/data:/var/run/docker.sock'] } }, source],
    [{ HostConfig }, async () => undefined],
  ] as const)
    t.equal(await withClusterSocket(body, sourceOf), body)
})
