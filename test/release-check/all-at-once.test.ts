// Three nodes of a release before 0.9.0 are upgraded with swarmd stopped on all of them. They keep their data and their containers.
// FROM: the commit of one case.

import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import type { FeatureLevelJson } from '../../src/api/responses/feature-level-json.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { fetchFrom } from '../e2e/support/inside.ts'
import { NetworkLab } from '../e2e/support/network-lab.ts'
import { ask } from '../e2e/support/outside.ts'
import { QUICK } from '../e2e/support/rows-service.ts'
import { VolumeLab } from '../e2e/support/volume-lab.ts'
import { releasedPrograms } from '../support/released-build.ts'
import { upgradeAtOnce } from './upgrade-at-once.ts'

const CASES = [
  { commit: 'bf112e0', version: '0.5.0', others: 'manager' },
  { commit: 'ce13072', version: '0.8.0', others: 'worker' },
] as const

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2eatonce'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)

/** The ids of the host's running containers, with the times of their starts. */
async function containers(host: LabHost): Promise<readonly string[]> {
  const engine = async (...args: readonly string[]): Promise<string[]> =>
    (await host.docker(args, { to: 'engine' })).stdout.trim().split('\n').sort()
  return engine('inspect', '-f', '{{.Id}} {{.State.StartedAt}}', ...(await engine('ps', '-q')))
}

for (const { commit, version, others } of CASES.filter((one) => one.commit === (process.env.FROM ?? one.commit))) {
  t.test(`a manager and two ${others}s of ${version}`, { timeout: 1_500_000 }, async (t) => {
    t.teardown(() => Lab.down({ name, dir }))
    const lab = await Lab.up({ name, dir, managers: 1, workers: 2, swarmd: await releasedPrograms(commit) })
    const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
    const net = await NetworkLab.form(lab, others)
    const volumes = new VolumeLab(net.cluster)
    await n1.swarmctl(['secret', 'create', 'key', '-'], { input: 'hidden\n' })
    const pin = 'node.hostname==n3'
    const mount = 'src=rows,dst=/data,volume-label=io.swarmctl.copies=1'
    await net.swarmctl(`service create -d --name db ${QUICK} --constraint ${pin} --secret key --mount ${mount} busybox`)
    const [db] = await net.tasks('db', 1)
    await db.exec('sh', '-c', 'echo before >/data/rows')
    await net.swarmctl('volume copy rows n2')
    const before = await Promise.all(lab.hosts.map(containers))
    t.same(
      before.map((ids) => ids.length),
      [2, 2, 3],
    )

    async function carriesTraffic(when: string): Promise<void> {
      for (const { name, address } of lab.hosts) t.ok(await ask(lab, address, 8080), `${name} has the port ${when}`)
      for (const task of sealed) t.ok(await fetchFrom(task, 'sealed'), `names resolve on ${task.host.name} ${when}`)
    }
    const sealed = await net.tasks('sealed')
    await net.whole()
    const startMs = performance.now()
    await upgradeAtOnce(net.cluster, {}, () => carriesTraffic('while no swarmd runs'))
    t.comment(`the upgrade took ${Math.round((performance.now() - startMs) / 1000)} s`)

    const level = (): Promise<FeatureLevelJson> => net.cluster.api(n1, 'GET', '/swarmd/feature-level')
    await net.until('the level has risen', async () => (await level()).Level === OWN_FEATURE_LEVEL)
    await net.whole()
    await carriesTraffic('afterwards')
    await net.swarmctl(`service create -d --name fresh ${QUICK} --mode global --network sealed hello:1`)
    for (const task of await net.tasks('fresh'))
      t.ok(await fetchFrom(task, 'tasks.sealed'), 'a new task finds old ones')
    for (const task of sealed) t.ok(await net.until('a new name', () => fetchFrom(task, 'fresh')), 'and the reverse')
    await net.cluster.reset('fresh')
    await net.until('no problem is left', async () => (await n1.swarmctl(['status'])).code === 0)
    t.same(await Promise.all(lab.hosts.map(containers)), before, 'no container has restarted')
    t.match(await volumes.volume('rows', ({ State }) => State === 'in use'), { Node: 'n3', Copies: [{ Node: 'n2' }] })

    await db.exec('sh', '-c', 'echo after >>/data/rows')
    await net.swarmctl(`service update -d --constraint-rm ${pin} db`)
    await net.swarmctl('volume move rows n2')
    const { ID } = await volumes.runningOn('db', n2)
    t.equal(await net.swarmctl(`exec ${ID} cat /data/rows /run/secrets/key`), 'before\nafter\nhidden\n')
    t.same((await containers(n3)).length, 2, 'the old container of db has ended')
  })
}
