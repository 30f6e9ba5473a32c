// A cluster of the last release goes from Caddy to HAProxy under load: past an old worker, a missing image and a failed trial.

import { join } from 'node:path'
import t, { type Test } from 'tap'
import { httpsLoad } from '../../lab/https-load.ts'
import { CADDY_IMAGE } from '../../lab/images.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { readState } from '../../lab/state.ts'
import { PROXY_SERVICE } from '../../src/api/routes/route.ts'
import { PROXY } from '../../src/api/settings/proxy.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { addBrokenHaproxy, engineDoes } from '../e2e/support/proxy-images.ts'
import { Web } from '../e2e/support/web.ts'
import { ownLab } from '../soak/support/own-lab.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const CASE_MS = 600_000
const CADDY = 'caddy:2.11.3'
const { label, byDefault: HAPROXY } = PROXY.image
const NO_PULL = 'io.swarmctl.pull-policy=never'

const lab = await ownLab(t, { workers: 2 })
t.setTimeout(1_800_000)
await lab.loadImages('https')
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const released = { ...current, program: join(await releasedBuild(LAST_RELEASE), 'swarmd.mjs') }
for (const host of lab.hosts) await host.restartSwarmd(released)
const web = new Web(await Cluster.form(lab))
const swarmctl = (line: string): Promise<string> => web.swarmctl(...line.split(' '))

// On a busy machine, a restart of swarmd can take so long that its node counts as down.
await swarmctl('swarm update --dispatcher-heartbeat 2m')
await web.set(`image=${CADDY_IMAGE}`)
await web.create('web', '-l', 'io.swarmctl.http=shop.test', '-l', NO_PULL)
await proxiesRun(CADDY_IMAGE)
// The default images are in a public registry, so the proxy gets them only when it no longer pulls.
await swarmctl(`service update -q --no-resolve-image --label-add ${NO_PULL} ${PROXY_SERVICE}`)
for (const host of lab.hosts) await engineDoes(host, 'tag', 'caddy:lab', CADDY)
await swarmctl(`swarm update --label-rm ${label}`)
const first = await proxiesRun(CADDY)
const ca = await swarmctl('route ca')
web.trust(ca)
for (const host of lab.hosts) await web.until(200, 'https://shop.test/', [], host)

/** Waits until exactly `count` proxies run, all of this image, and returns their ids. */
async function proxiesRun(image: string, count = lab.hosts.length): Promise<readonly string[]> {
  await web.waitFor(`${count} proxies run ${image}`, async () => {
    const lines = await web.swarmctl('service', 'ps', '--format', '{{.Image}} {{.CurrentState}}', PROXY_SERVICE)
    const running = lines.split('\n').filter((line) => line.includes(' Running'))
    return running.length === count && running.every((line) => line.startsWith(`${image} `))
  })
  return web.tasks(PROXY_SERVICE, count)
}

function statusSays(text: string): Promise<string> {
  return web.waitFor(`status says "${text}"`, async () => {
    const { stdout } = await n1.swarmctl(['status'])
    return stdout.replace(/\s+/g, ' ').includes(text) && stdout
  })
}

/**
 * Each node has a client that posts on new connections, and one that keeps its connection.
 * @param stoppedCaddys each closes its idle connection, and so loses a request that is on its way just then
 */
async function losesNothing(t: Test, work: () => Promise<unknown>, stoppedCaddys = 0): Promise<void> {
  const addresses = lab.hosts.map(({ address }) => address)
  const load = { addresses, host: 'shop.test', ca, pauseMs: 100, maxMs: CASE_MS }
  const fresh = await httpsLoad(lab, { ...load, keepAlive: false }, async () => {
    const kept = await httpsLoad(lab, { ...load, keepAlive: true }, work)
    const lost = Object.entries(kept.failures).flatMap(([cause, count]) => Array<string>(count).fill(cause))
    const isExcused = lost.length <= stoppedCaddys && lost.every((cause) => cause.endsWith('(reused connection)'))
    t.ok(kept.answered > 0 && isExcused, `${kept.answered} requests on kept connections, lost: [${lost.join()}]`)
  })
  t.same([fresh.answered > 0, fresh.failures], [true, {}], `${fresh.answered} requests on new connections`)
}

t.test('Caddy stays while a worker is old', { timeout: CASE_MS }, (t) =>
  losesNothing(t, async () => {
    for (const host of [n1, n2]) await host.restartSwarmd(current)
    t.comment(await statusSays(`swarmd is too old on ${n3.name}`))
    const refused = await n1.swarmctl(['swarm', 'update', `--label-add=${label}=${HAPROXY}`])
    t.match(refused, { code: 1, stderr: `too old for HAProxy on ${n3.name}` })
    t.same(await proxiesRun(CADDY), first)
  }),
)

t.test('Caddy serves on if the nodes cannot get the image', { timeout: CASE_MS }, (t) =>
  losesNothing(t, async () => {
    await n3.restartSwarmd(current)
    t.comment(await statusSays(`pull or load ${HAPROXY}`))
    t.same(await proxiesRun(CADDY), first)
  }),
)

t.test('a failed trial is rolled back', { timeout: CASE_MS }, (t) =>
  losesNothing(
    t,
    async () => {
      // The update goes through the nodes in the order of their ids, so one has HAProxy before the next one fails.
      const names = (await swarmctl('node ls --format {{.ID}},{{.Hostname}}')).trim().split('\n').sort()
      for (const host of lab.hosts)
        if (names[0]?.endsWith(`,${host.name}`)) await engineDoes(host, 'tag', 'haproxy:lab', HAPROXY)
        else await addBrokenHaproxy(web, host, HAPROXY)
      await swarmctl(`service update -d --no-resolve-image --force ${PROXY_SERVICE}`)
      await statusSays(`has set its label ${label} to ${CADDY}`)
      const kept = (await proxiesRun(CADDY)).filter((id) => first.includes(id))
      t.equal(kept.length, 2, 'only the node that had HAProxy has a new Caddy')
      t.comment(await statusSays('keeps the proxy on Caddy'))
    },
    1,
  ),
)

t.test('without the label, HAProxy takes over', { timeout: CASE_MS }, (t) =>
  losesNothing(
    t,
    async () => {
      for (const host of lab.hosts) await engineDoes(host, 'tag', 'haproxy:lab', HAPROXY)
      await swarmctl(`swarm update --label-rm ${label}`)
      await proxiesRun(HAPROXY)
      t.notMatch(await swarmctl(`service inspect -f {{.Spec}} ${PROXY_SERVICE}`), 'caddy')
    },
    3,
  ),
)

t.test('one command replaces the proxies, as for a new patch', { timeout: CASE_MS }, (t) =>
  losesNothing(t, async () => {
    const before = await proxiesRun(HAPROXY)
    await swarmctl(`service update -q --no-resolve-image --force ${PROXY_SERVICE}`)
    t.notOk((await proxiesRun(HAPROXY)).some((id) => before.includes(id)))
  }),
)

t.test('a worker that returns with the last release passes its connections on', { timeout: CASE_MS }, async (t) => {
  await n3.restartSwarmd(released)
  t.comment(await statusSays(`no proxy runs on ${n3.name}`))
  await proxiesRun(HAPROXY, 2)
  t.has(await web.until(200, 'https://shop.test/', [], n3), { status: 200 })
  await n3.restartSwarmd(current)
  await proxiesRun(HAPROXY)
})
