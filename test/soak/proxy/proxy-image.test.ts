// One command takes the proxy to another image, and an image that does not work is rolled back.

import t from 'tap'
import { addBrokenHaproxy, engineDoes } from '../../e2e/support/proxy-images.ts'
import { Web } from '../../e2e/support/web.ts'
import { ownCluster } from '../support/own-lab.ts'

const WAIT_MS = 600_000
t.setTimeout(3 * WAIT_MS)
/** The name is on loopback, so that a pull asks no real registry. */
const imageNamed = (tag: string): string => `127.0.0.1:1/haproxy:${tag}`

t.test('the image of a running proxy', async (t) => {
  const cluster = await ownCluster(t)
  await cluster.lab.loadImages('https')
  const web = new Web(cluster)
  const host = web.manager
  await engineDoes(host, 'tag', 'haproxy:lab', imageNamed('next'))
  await addBrokenHaproxy(web, host, imageNamed('broken'))
  await web.set(`image=${imageNamed('lab')}`, `placement=node.hostname==${host.name}`)
  await web.create('web', '-l', 'io.swarmctl.http=http://a.test', '-l', 'io.swarmctl.pull-policy=never')
  const serves = async () => (await web.ask('http://a.test/')).status === 200
  await cluster.waitFor('the route', serves, WAIT_MS)
  const before = await web.tasks('swarmctl_proxy', 1)
  const change = (tag: string) =>
    host.swarmctl(['swarm', 'update', `--label-add=io.swarmctl.http.image=${imageNamed(tag)}`])

  const interrupted = change('broken')
  const state = () => web.swarmctl('service', 'inspect', '-f', '{{json .UpdateStatus}}', 'swarmctl_proxy')
  await cluster.waitFor('the update', async () => (await state()).includes('"updating"'), WAIT_MS)
  t.equal((await change('broken')).code, 1, 'the same command, typed again, follows the update too')
  t.match(await interrupted, { code: 1, stderr: `rolled back to ${imageNamed('lab')}` })
  t.same(await web.tasks('swarmctl_proxy', 1), before)
  t.ok(await serves())

  for (const attempt of ['a missing image', 'the same command, typed again'])
    t.match(await change('missing'), { code: 1, stderr: /No such image.*not every proxy runs/s }, attempt)

  t.match(await change('next'), { code: 0 })
  t.notSame(await web.tasks('swarmctl_proxy', 1), before)
  t.ok(await serves())
})
