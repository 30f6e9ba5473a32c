// One command takes the proxy to Debian sid's Caddy, and an image that does not work is rolled back.

import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'

import { Web } from '../../e2e/support/web.ts'
import { ownCluster } from '../support/own-lab.ts'

const options = { timeoutMs: 600_000 }
t.setTimeout(3 * options.timeoutMs)
const folder = join(projectRoot, '.build/tools/caddy-sid')
await must(['bash', join(projectRoot, 'lab/unpack-release.sh'), 'sid', folder, 'usr/bin/caddy', 'caddy'], options)
const SID = join(folder, 'usr/bin/caddy')
/** The name is on loopback, so that a pull asks no real registry. */
const imageNamed = (tag: string): string => `127.0.0.1:5000/caddy:${tag}`

/** Stands for a future Caddy that answers each configuration with this status, and serves nothing. */
const answering = (status: number): string => `#!/usr/bin/env node
require('http').createServer((request, response) => {
  request.resume().on('end', () => response.writeHead(request.method === 'POST' ? ${status} : 200).end('not this'))
}).listen('/run/swarmctl/admin.sock')
process.on('SIGTERM', () => process.exit())
`

t.test('the image of a running proxy', async (t) => {
  const cluster = await ownCluster(t)
  await cluster.lab.loadImages('https')
  const web = new Web(cluster)
  const host = web.manager
  const engine = (...args: string[]) => must(['docker', '-H', `unix://${host.paths.engineSocket}`, ...args], options)
  await engine('tag', 'caddy:lab', imageNamed('lab'))
  const programs = { sid: SID, refuses: web.file('refuses', answering(400)), idle: web.file('idle', answering(200)) }
  for (const [tag, program] of Object.entries(programs)) {
    await engine('create', '--name', 'draft', 'caddy:lab')
    await engine('cp', program, 'draft:/usr/local/bin/caddy')
    await engine('commit', 'draft', imageNamed(tag))
    await engine('rm', 'draft')
  }
  await web.set(`image=${imageNamed('lab')}`, `placement=node.hostname==${host.name}`)
  await web.create('web', '-l', 'io.swarmctl.http=http://a.test', '-l', 'io.swarmctl.pull-policy=never')
  const serves = async () => (await web.ask('http://a.test/')).status === 200
  await cluster.waitFor('the route', serves, options.timeoutMs)
  const before = await web.tasks('swarmctl_proxy', 1)
  const change = (tag: string) =>
    host.swarmctl(['swarm', 'update', `--label-add=io.swarmctl.http.image=${imageNamed(tag)}`])

  for (const [tag, cause] of [
    ['refuses', 'could not load the routes: not this'],
    ['idle', 'does not serve them'],
  ] as const) {
    const { code, stderr } = await change(tag)
    t.comment(stderr)
    t.equal(code, 1)
    t.match(stderr, cause)
    t.match(stderr, `rolled back to ${imageNamed('lab')}`)
    t.same(await web.tasks('swarmctl_proxy', 1), before)
    t.ok(await serves())
  }

  const interrupted = change('idle')
  const state = () => web.swarmctl('service', 'inspect', '-f', '{{.UpdateStatus.State}}', 'swarmctl_proxy')
  await cluster.waitFor('the update', async () => (await state()).trim() === 'updating', options.timeoutMs)
  t.equal((await change('idle')).code, 1, 'the same command, typed again, follows the update too')
  await interrupted

  for (const attempt of ['a missing image', 'the same command, typed again'])
    t.match(await change('missing'), { code: 1, stderr: /No such image.*not every proxy runs/s }, attempt)

  t.match(await change('sid'), { code: 0, stderr: /underscore/ })
  t.notSame(await web.tasks('swarmctl_proxy', 1), before)
  t.ok(await serves())
  t.comment(await web.swarmctl('status'))
})

t.test("sid's Caddy keeps the sticky cookie and the other promises", async (t) => {
  const file = join(import.meta.dirname, '../../e2e/proxy-version.test.js')
  t.notMatch(await must(['env', 'SOAK=1', `CADDY=${SID}`, process.execPath, file], options), '# SKIP')
})
