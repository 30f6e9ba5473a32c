// docs/guides/load-balancer.md with Debian's HAProxy on a fourth machine, in front of a cluster that begins with the last release. With
// IDLE=1, it also demands the time after a power loss.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import { CADDY_IMAGE, PROXY_IMAGE } from '../../lab/images.ts'
import { clientAddress, projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { blocksOf } from '../soak/support/guide-reader.ts'
import { LAST_RELEASE } from '../support/released-build.ts'
import { HOST, LIMIT_MS, noteLosses, SHOWN_SUBNET, ShopCluster, type, until } from './shop-cluster.ts'

const EXAMPLE = 'packaging/examples/load-balancer'
const INSTALLED = '/usr/share/swarmctl/examples/load-balancer'
const LONG = { timeout: LIMIT_MS }

t.setTimeout(4 * LIMIT_MS)
const block = blocksOf('docs/guides/load-balancer.md')
const folder = t.testdir()
await must([join(projectRoot, 'test/release-check/released-packages.sh'), LAST_RELEASE, folder], {
  timeoutMs: LIMIT_MS,
})
const lab = await DebianLab.up({ name: process.env.SWARMCTL_E2E_NAME ?? 'e2ebalancer', count: 4, images: 'https' })
t.teardown(() => lab.down())
const shop = new ShopCluster(lab)
const balancer = lab.machine('n4')
const published = `http://${balancer.address}:8080`
const urls = [`https://${balancer.address}`, published]
const inLab = (text: string): string => text.replaceAll(SHOWN_SUBNET, shop.subnet)

await shop.create(`--package ${folder}/*.deb`, CADDY_IMAGE)
// Neither the released package nor the balancer has the example.
for (const name of readdirSync(join(projectRoot, EXAMPLE))) {
  const text = inLab(readFileSync(join(projectRoot, EXAMPLE, name), 'utf8'))
  for (const machine of lab.machines) await type(machine, `mkdir -p ${INSTALLED}; cat >"$_/${name}"`, text)
}
await shop.onNodes(block('## Give each node a check') + block('Name a light page'))
await shop.onClient(inLab(block('## Set up the balancer')))
await type(balancer, `cd ${INSTALLED}\n${block('For HAProxy')}`)
for (const { address } of shop.nodes) {
  const visit = `curl -fsk -m 5 --haproxy-protocol --connect-to ::${address}: https://${HOST}/`
  await until('the proxy accepts the balancer', () => type(balancer, visit))
}

/** Waits until HAProxy's log says that this many nodes pass their check. */
function passing(count: number): Promise<boolean> {
  return until(`${count} nodes pass their check`, async () => {
    const log = await type(balancer, 'journalctl -u haproxy -o cat')
    return Number([...log.matchAll(/Server sites\/.* (\d) active/g)].at(-1)?.[1] ?? 3) === count
  })
}

t.test("the site sees the client's address", async (t) => {
  t.match(JSON.parse(await shop.visit(balancer.address)), { headers: { 'x-real-ip': clientAddress(lab.name) } })
})

t.test("the proxy's redirect does not pass for the site", async (t) => {
  t.match(await type(lab.machine('n1'), `CHECK_URL=${HOST} node-check`), /^HTTP\/1.0 503 .*\(47\)/s)
})

t.test('an upgrade and its rollback lose no request and restart no task', LONG, async (t) => {
  const containers = () => shop.onNodes('docker ps -q | xargs docker inspect -f "{{.Id}} {{.State.StartedAt}}" | sort')
  const before = await containers()
  await shop.losesNothing(t, urls, async () => {
    t.match(await shop.onClient('swarmctl cluster upgrade'), 'Upgraded 3 nodes')
    t.match(await shop.onClient('swarmctl cluster upgrade --rollback'), 'Rolled back 3 nodes')
    t.match(await shop.onClient('swarmctl cluster upgrade; swarmctl cluster upgrade --finish'), 'Upgraded 3 nodes')
  })
  t.same(await containers(), before)
})

t.test("the proxy's change from Caddy to HAProxy loses no request", LONG, async (t) => {
  await shop.losesNothing(t, urls, async () => {
    await shop.onClient(`swarmctl swarm update --label-add io.swarmctl.http.image=${PROXY_IMAGE}`)
    await shop.isWhole()
  })
})

t.test('a reboot of all nodes loses no request, also on kept connections', LONG, async (t) => {
  const reboot = async (): Promise<void> => {
    t.match(await shop.onClient('swarmctl cluster reboot'), 'Rebooted 3 nodes')
    await passing(3)
  }
  await shop.losesNothing(t, urls, reboot, { keepAlive: true })
})

t.test('a page that fails on all nodes does not close the other sites', LONG, async (t) => {
  const route = (host: string) => shop.onClient(`swarmctl service update -d --label-add io.swarmctl.http=${host} web`)
  await shop.losesNothing(t, [published], () => route('other.example.com').then(() => passing(0)))
  t.match(await type(lab.machine('n1'), 'curl -si localhost:9380'), /^HTTP\/1.0 503 .*curl: \(\d+\)/s)
  await route(HOST)
  await passing(3)
})

t.test('the site answers after two nodes have lost their power, without a leader', LONG, async (t) => {
  await shop.onClient('swarmctl service rebalance web')
  for (const [left, name] of [
    [2, 'n1'],
    [1, 'n2'],
  ] as const) {
    let faultMs = 0
    const counts = await shop.underLoad(t, urls, async () => {
      faultMs = Date.now()
      await lab.machine(name).powerOff()
      await passing(left)
    })
    noteLosses(t, counts, faultMs)
  }
  const last = lab.machine('n3')
  await shop.losesNothing(t, urls, () => t.rejects(type(last, 'swarmctl node ls'), /does not have a leader/))
  t.equal(await type(last, 'curl -s localhost:9380'), 'ok')
})
