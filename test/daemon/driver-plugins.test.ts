// The volume and log drivers that a node reports, including those of plugins that no container has used yet.

import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Engine } from '../../src/daemon/engine/engine.ts'
import { DriverPlugins } from '../../src/daemon/plugins/driver-plugins.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { nodeDescription } from '../../src/worker/docker/describe-engine.ts'

const clock = new SystemClock()
const root = mkdtempSync(join(tmpdir(), 'drivers-'))
const places = { sockets: join(root, 'run'), specs: [join(root, 'etc')] }
for (const folder of [places.sockets, ...places.specs]) mkdirSync(folder)
t.teardown(() => rmSync(root, { recursive: true, force: true }))

async function serve(path: string, answer: (url: string) => unknown): Promise<void> {
  const server = createServer(({ url = '' }, response) => {
    const body = answer(url)
    if (body !== undefined) response.end(JSON.stringify(body))
  })
  server.listen(path)
  await once(server, 'listening')
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
  })
}

const managed = (Name: string, Enabled: boolean, type: string) => ({
  Name,
  Enabled,
  Config: { Interface: { Types: [type] } },
})
const enginePath = join(root, 'engine.sock')
await serve(enginePath, () => [
  managed('vieux/sshfs:latest', true, 'docker.volumedriver/1.0'),
  managed('grafana/loki:latest', true, 'docker.logdriver/1.0'),
  managed('off:latest', false, 'docker.volumedriver/1.0'),
  managed('rules:latest', true, 'docker.authz/1.0'),
])
const drivers = new DriverPlugins({ engine: new Engine({ kind: 'unix', path: enginePath }, clock), clock, places })
const names = async () => (await drivers.list()).map(({ Type, Name }) => `${Type} ${Name}`)
const MANAGED = ['Volume vieux/sshfs:latest', 'Log grafana/loki:latest']

t.test('a plugin is reported as soon as its socket or its file exists', async (t) => {
  t.same(await names(), MANAGED)
  await serve(join(places.sockets, 'nfs.sock'), () => ({ Implements: ['VolumeDriver', 'NetworkDriver'] }))
  t.same(await names(), [...MANAGED, 'Volume nfs'])
  const elsewhere = join(root, 'elsewhere.sock')
  writeFileSync(join(root, 'etc/later.spec'), `unix://${elsewhere}\n`)
  t.same(await names(), [...MANAGED, 'Volume nfs'], 'nothing listens there yet')
  await serve(elsewhere, () => ({ Implements: ['VolumeDriver'] }))
  t.same(await names(), [...MANAGED, 'Volume later', 'Volume nfs'])
  rmSync(join(root, 'etc/later.spec'))
  t.same(await names(), [...MANAGED, 'Volume nfs'])
})

t.test('a plugin that hangs does not delay others', async (t) => {
  await serve(join(places.sockets, 'hangs.sock'), () => undefined)
  writeFileSync(join(root, 'etc/broken.json'), 'no json')
  const beganMs = clock.nowMs()
  t.same(await names(), [...MANAGED, 'Volume nfs'])
  t.ok(clock.nowMs() - beganMs < 30_000)
})

t.test('a plugin that the engine also lists appears once in the node’s description', (t) => {
  const info = {
    ...{ Name: 'n', OSType: 'linux', Architecture: 'x86_64', NCPU: 1, MemTotal: 1, ServerVersion: '28', Labels: null },
    Plugins: { Volume: ['nfs', 'local'], Log: ['json-file'] },
  }
  const more = [
    { Type: 'Volume', Name: 'nfs' },
    { Type: 'Volume', Name: 'later' },
  ]
  t.same(nodeDescription(info, more).Engine?.Plugins, [
    { Type: 'Log', Name: 'json-file' },
    { Type: 'Volume', Name: 'later' },
    { Type: 'Volume', Name: 'local' },
    { Type: 'Volume', Name: 'nfs' },
  ])
  t.end()
})
