// A worker of 0.8.0 is left out when its cluster is upgraded. The managers refuse it, and its data gets no second writer meanwhile.

import { readFileSync } from 'node:fs'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { UPGRADE_THIS_NODE } from '../../src/api/cluster/oldest-version.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { QUICK } from '../e2e/support/rows-service.ts'
import { VolumeLab } from '../e2e/support/volume-lab.ts'
import { releasedPrograms } from '../support/released-build.ts'

const LONG = { timeout: 600_000 }

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2erefused'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const hosts = await Lab.up({ name, dir, managers: 1, workers: 1, swarmd: await releasedPrograms('ce13072') })
const [n1, n2] = hosts.hosts as [LabHost, LabHost]
const lab = new VolumeLab(await Cluster.form(hosts))

const running = async (host: LabHost, service: string): Promise<string> =>
  (await host.docker(['ps', '-q', '--no-trunc', `--filter=name=^${service}\\.`], { to: 'engine' })).stdout
const refusals = (): number => readFileSync(n2.paths.swarmdLog, 'utf8').split(UPGRADE_THIS_NODE).length - 1

// Both services begin on n2. If n2 were merely down, the copy on n1 would replace the volume of db after a second.
await lab.swarmctl('swarm update --dispatcher-heartbeat 30s')
await lab.swarmctl('node update --availability pause n1')
const labels = 'volume-label=io.swarmctl.copies=1,volume-label=io.swarmctl.volumes.wait=1s'
await lab.swarmctl(`service create -d --name db ${QUICK} --mount src=rows,dst=/data,${labels} busybox`)
await lab.swarmctl(`service create -d --name web ${QUICK} busybox`)
const { ID } = await lab.runningOn('db', n2)
await lab.runningOn('web', n2)
await lab.swarmctl('node update --availability active n1')
await lab.swarmctl(`exec ${ID} -- sh -c`, 'echo kept >/data/rows')
await lab.swarmctl('volume copy rows n1')
const db = await running(n2, 'db')

t.test('the node is refused with the reason, and status names it', LONG, async (t) => {
  await n1.restartSwarmd({})
  await lab.until('n2 logs the reason', async () => refusals() > 0)
  const status = await lab.until('status names n2', async () => {
    const result = await n1.swarmctl(['status'])
    return /n2.*older than 0\.9\.0/.test(result.stdout) && result
  })
  t.comment(status.stdout)
  t.equal(status.code, 1)
  t.match(await lab.swarmctl('node ls'), /n2 +Down .* 0\.8\.0/)
})

t.test('its containers run on, and only a task without data gets a successor', LONG, async (t) => {
  await lab.runningOn('web', n1)
  await n1.restartSwarmd()
  const seen = refusals()
  await lab.until('n2 is refused again and again', async () => refusals() >= seen + 3)
  t.same([await running(n1, 'db'), await running(n2, 'db')], ['', db])
  t.match(await lab.volume('rows'), { Node: 'n2' })
})

t.test('after its upgrade, it goes on with the same container', LONG, async (t) => {
  await n2.restartSwarmd({})
  t.equal((await lab.runningOn('db', n2)).ID, ID)
  await lab.until('the replaced task has ended', async () => (await running(n2, 'web')) === '')
  await lab.until('no problem is left', async () => (await n1.swarmctl(['status'])).code === 0)
  t.equal(await running(n2, 'db'), db)
  t.equal(await lab.swarmctl(`exec ${ID} cat /data/rows`), 'kept\n')
})
