// The built `swarmctl ui`: its start and end, the page in it, and acts on a cluster.

import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer, get, type IncomingMessage } from 'node:http'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import type { PageAction } from '../../src/api/page/actions.ts'
import { SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { openStream, streamResult } from '../support/page-stream.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { startUi } from '../support/start-ui.ts'

const served = await ServedCluster.start(t)
const host = ['-H', `unix://${served.socket}`]

async function until(fact: () => boolean): Promise<void> {
  while (!fact()) await sleep(new SystemClock(), 20)
}

t.test('the page is in the program, and has at most 150 kB over the wire without the terminal', async (t) => {
  const { address } = await startUi(t, host)
  const wireBytes = async (name: string): Promise<number> => {
    const headers = { 'Accept-Encoding': 'gzip' }
    const answer = await new Promise<IncomingMessage>((resolve) => get(`${address}${name}`, { headers }, resolve))
    t.equal(answer.statusCode, 200, name)
    return (await buffer(answer)).length
  }
  const named = [...(await (await fetch(address)).text()).matchAll(/(?:src|href)="([^"]+)"/g)].map(
    ([, name = '']) => name,
  )
  t.ok(named.includes('page.js'))
  const bytes = (await Promise.all(['', ...named].map(wireBytes))).reduce((sum, each) => sum + each)
  t.ok(bytes <= 150_000, `${bytes} bytes`)
  t.comment(`page: ${bytes} bytes; terminal: ${await wireBytes('terminal.js')} bytes`)
  const licences = readFileSync('dist/swarmctl.mjs.LEGAL.txt', 'utf8')
  for (const name of ['preact', 'uplot', '@xterm/xterm'])
    t.ok(licences.includes(readFileSync(`node_modules/${name}/LICENSE`, 'utf8').trim()), name)

  const { port } = new URL(address)
  const taken = startUi(t, host, { flags: ['--port', port] })
  await t.rejects(taken, { message: `exit code 1: cannot listen on port ${port}: another program has it\n` })
  const listening = readFileSync('/proc/net/tcp', 'utf8')
  t.match(
    listening,
    `0100007F:${Number(port).toString(16).toUpperCase().padStart(4, '0')} 00000000:0000 0A`,
    'only on loopback',
  )
})

t.test('the browser gets a private file, and no argument with the token; Ctrl-C removes the file', async (t) => {
  const browser = join(served.folder, 'browser')
  writeFileSync(browser, '#!/bin/sh\necho "$@" >"$0.new" && mv "$0.new" "$0.arguments"\n', { mode: 0o755 })
  const ui = await startUi(t, host, { flags: [], environment: { BROWSER: browser } })
  await until(() => existsSync(`${browser}.arguments`))
  const file = readFileSync(`${browser}.arguments`, 'utf8').trim()
  t.same([statSync(dirname(file)).mode & 0o777, statSync(file).mode & 0o777], [0o700, 0o600])
  const [, entrance = ''] = /url=([^"]+)/.exec(readFileSync(file, 'utf8')) ?? []
  t.match(await (await fetch(entrance)).text(), new URL(ui.address).pathname)
  await (await openStream(ui.address, { kind: 'get', path: 'swarmd/overview?follow=1' })).until(/Complete/)
  t.equal((await ui.stop()).exitCode, 0)
  t.notOk(existsSync(dirname(file)))
})

t.test('the start fails with its cause on a Docker Engine, an old swarmd and a worker', async (t) => {
  const path = join(served.folder, 'other.sock')
  let headers = {}
  const other = createServer(({ url }, response) =>
    response.writeHead(url?.endsWith('/_ping') ? 200 : 404, headers).end(),
  )
  await once(other.listen(path), 'listening')
  t.teardown(() => void other.close().closeAllConnections())
  const start = () => served.swarmctl(['-H', `unix://${path}`, 'ui'])
  headers = { Server: 'Docker/28.2.2 (linux)', Swarm: 'active/manager' }
  t.match(await start(), { exitCode: 1, stderr: /is a Docker Engine, and the page needs swarmd/ })
  headers = { Server: 'swarmd/0.2.0 (linux)', Swarm: 'active/manager' }
  t.match(await start(), { exitCode: 1, stderr: /is swarmd 0\.2\.0/ })
  const manager = served.access.current
  t.teardown(() => void Object.assign(served.access, { current: manager }))
  served.access.current = { kind: 'worker', nodeId: 'n1', nodeAddress: '127.0.0.1', managers: [] }
  t.match(await served.swarmctl(['ui']), { exitCode: 1, stderr: /is a worker, and the page needs a manager/ })
  served.access.current = { kind: 'inactive' }
  t.match(await served.swarmctl(['ui']), { exitCode: 1, stderr: /Use "swarmctl swarm init"/ })
})

t.test('a file is deployed only after its plan, and a deployment goes on if its socket closes at once', async (t) => {
  const folder = t.testdir()
  const { address } = await startUi(t, host, { environment: { TMPDIR: folder } })
  const run = (action: PageAction) => streamResult(address, { kind: 'act', act: action })
  // An image with a digest is not looked up in a registry.
  const file = `services:\n  web:\n    image: localhost/ok@sha256:${'0'.repeat(64)}\n`
  const fields = { stack: 'shop', file, prune: false }
  const noPlan = { exitCode: 1, error: /make the plan first/ }
  t.match(await run({ kind: 'deploy', ...fields }), noPlan)
  t.match(await run({ kind: 'plan', ...fields }), { exitCode: 2, output: /\+ service shop_web/ })
  for (const other of [{ file: `${file}#` }, { stack: 'blog' }, { prune: true }])
    t.match(await run({ kind: 'deploy', ...fields, ...other }), noPlan)
  t.equal(served.cluster.store.count('service'), 0)

  const deploy = await openStream(address, { kind: 'act', act: { kind: 'deploy', ...fields } })
  deploy.socket.close()
  await until(() => served.cluster.store.count('release') > 0)
  await served.pass(60_000)
  await until(() => readdirSync(folder, { recursive: true }).length === 1)
  t.match(await served.swarmctl(['stack', 'services', 'shop']), { stdout: /shop_web .* 1\/1/ })
  t.match(await run({ kind: 'deploy', ...fields }), { exitCode: 1, output: /the stack has changed since the plan/ })
})
