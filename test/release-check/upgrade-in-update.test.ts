// The only server is upgraded from the last release in the middle of an update, and goes back before its end. The feature level is pinned, as
// `cluster upgrade` does. A new task becomes healthy only when the test says so.

import { join } from 'node:path'
import t from 'tap'
import { callApi } from '../../lab/engine-api.ts'
import { readState } from '../../lab/state.ts'
import { PIN_LABEL } from '../../src/api/cluster/rollout.ts'
import type { SwarmJson } from '../../src/api/responses/docker-json.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { bareLab, leaveAll } from '../e2e/support/fresh-cluster.ts'
import { startLoad } from '../e2e/support/outside.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 180_000
const REPLICAS = 3
/** Each service is named after its order. */
const PORTS = { 'stop-first': 8080, 'start-first': 8081 } as const
const ORDERS = Object.keys(PORTS)
const SERVER = ['--init', '--entrypoint', 'sh', 'busybox', '-c', 'echo hi >/tmp/index.html; exec httpd -f -h /tmp']
const HEALTH = ['--health-cmd', '[ -z "$NEW" -o -e /tmp/go ]', '--health-interval=3s', '--health-start-period=20m']

t.setTimeout(3_600_000)
const lab = await bareLab(t)
const n1 = lab.host('n1')
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}

async function pinLevel(): Promise<void> {
  const socket = n1.paths.swarmdSocket
  const { Version, Spec } = JSON.parse((await callApi(socket, { path: '/swarm' })).body) as SwarmJson
  const body = { ...Spec, Labels: { ...Spec?.Labels, [PIN_LABEL]: 'true' } }
  await callApi(socket, { method: 'POST', path: `/swarm/update?version=${Version?.Index}`, body })
}

async function newContainers(service: string, health: string): Promise<readonly string[]> {
  const filters = [`name=^${service}`, 'label=new', `health=${health}`].map((one) => `--filter=${one}`)
  return (await n1.docker(['ps', '-q', ...filters], { to: 'engine' })).stdout.split('\n').filter(Boolean)
}

t.test(
  'an update goes on slot by slot from the last release to this build and back',
  { timeout: 900_000 },
  async (t) => {
    const released = { ...current, program: join(await releasedBuild(LAST_RELEASE), 'swarmd.mjs') }
    t.teardown(async () => {
      await n1.restartSwarmd(current)
      await leaveAll(lab)
    })
    await n1.restartSwarmd(released)
    const cluster = await Cluster.form(lab, 'swarmd', (host) => (host === n1 ? 'manager' : 'outside'))
    const swarmctl = (line: string, ...more: readonly string[]): Promise<string> =>
      cluster.swarmctl(n1, ...line.split(' '), ...more)
    await pinLevel()
    // On a busy machine, a restart of swarmd can take so long that its node counts as down.
    await swarmctl('swarm update --dispatcher-heartbeat 2m')
    for (const [order, port] of Object.entries(PORTS)) {
      const flags = `--name ${order} --update-order ${order} --replicas ${REPLICAS} -p ${port}:80`
      await swarmctl(
        `service create -q ${flags} --no-resolve-image -l io.swarmctl.pull-policy=never`,
        ...HEALTH,
        ...SERVER,
      )
      await cluster.waitFor(
        'an answer',
        async () => (await n1.exec(['curl', '-fs', `${n1.address}:${port}`])).code === 0,
        WAIT_MS,
      )
    }
    const clients = startLoad(
      lab,
      5,
      Object.values(PORTS).map((port) => `http://${n1.address}:${port}/`),
    )
    for (const order of ORDERS)
      await swarmctl(`service update -d --no-resolve-image --env-add NEW=1 --container-label-add new=1 ${order}`)

    const passed: string[] = []
    const starting = async (order: string): Promise<readonly string[]> =>
      (await newContainers(order, 'starting')).filter((id) => !passed.includes(id))
    for (const swarmd of [current, released, undefined]) {
      for (const order of ORDERS)
        await cluster.waitFor('the next turn', async () => (await starting(order)).length > 0, WAIT_MS)
      const before = await Promise.all(ORDERS.map(starting))
      if (swarmd) await n1.restartSwarmd(swarmd)
      await cluster.waitFor(
        'the node',
        async () => (await n1.swarmctl(['node', 'ls'])).stdout.includes('Ready'),
        WAIT_MS,
      )
      t.strictSame(
        await Promise.all(ORDERS.map(starting)),
        before.map(([id]) => [id]),
        'one task starts, and stays',
      )
      for (const id of before.flat()) await n1.docker(['exec', id, 'touch', '/tmp/go'], { to: 'engine' })
      passed.push(...before.flat())
    }
    for (const order of ORDERS) {
      const state = (): Promise<string> => swarmctl(`service inspect -f {{.UpdateStatus.State}} ${order}`)
      await cluster.waitFor('the end', async () => (await state()).trim() === 'completed', WAIT_MS)
    }
    const healthy = await Promise.all(ORDERS.map((order) => newContainers(order, 'healthy')))
    t.strictSame(healthy.flat().sort(), passed.sort(), 'each slot was replaced once')
    const { failures, sent } = await clients.stop()
    t.strictSame(failures, [], `none of ${sent} requests was lost`)
  },
)
