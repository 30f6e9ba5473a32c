// A cluster of version 0.2.0 is upgraded node by node while its copies run. Its volumes, copies, kept volumes and backup stay whole.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { readState, type SwarmdOptions } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { bareLab } from '../e2e/support/fresh-cluster.ts'
import { RowsService } from '../e2e/support/rows-service.ts'
import { shell, VolumeLab, volumeDirectory } from '../e2e/support/volume-lab.ts'

const RELEASED = '57b85b2'

const hosts = await bareLab(t)
t.setTimeout(3_600_000)
const [n1, n2, n3] = hosts.hosts as [LabHost, LabHost, LabHost]
const current: SwarmdOptions = readState(hosts.dir)?.hosts[0]?.swarmd ?? {}
mkdirSync(join(projectRoot, '.build'), { recursive: true })
// below the project, whose node_modules the sources import
const folder = mkdtempSync(join(projectRoot, '.build/older-'))
t.teardown(async () => {
  for (const host of hosts.hosts) await host.restartSwarmd(current)
  rmSync(folder, { recursive: true, force: true })
})
const build = `git archive ${RELEASED} src scripts package.json | tar -x -C "$1"; cd "$1"; node scripts/bundle.mjs`
await must(['bash', '-euo', 'pipefail', '-c', build, 'bash', folder], { cwd: projectRoot })
for (const host of hosts.hosts) await host.restartSwarmd({ ...current, program: join(folder, 'dist/swarmd.mjs') })
const cluster = await Cluster.form(hosts, 'swarmd', (host) => (host === n1 ? 'manager' : 'worker'))
const lab = new VolumeLab(cluster)
const [passphrase, backup] = [join(n1.paths.dir, 'passphrase'), join(n1.paths.dir, 'old.age')]

const busy = await new RowsService(lab, 'busy').create(n2, 'copies=1', 'copy-every=2s', 'volumes.wait=never')
const quiet = await new RowsService(lab, 'quiet').create(n2, 'copies=1', 'copy-every=24h', 'volumes.wait=never')
const moved = await new RowsService(lab, 'moved').create(n3)
await quiet.write(100)
await quiet.copyTo(n3)
await lab.swarmctl('volume move moved n2')
const kept = await lab.volume(/^moved\.moved-/)
writeFileSync(passphrase, 'secret')
await lab.swarmctl(`swarm backup --passphrase-file ${passphrase} -o ${backup}`)

t.test('copies go on between old and new nodes, and no task is replaced', async (t) => {
  t.setTimeout(900_000)
  const { ID } = await lab.runningOn('busy', n2)
  for (const host of [n3, n1, n2]) {
    await host.restartSwarmd(current)
    const sinceMs = Date.now()
    const { Problem } = await lab.volume('busy', ({ Copies }) => Date.parse(Copies[0]?.TakenAt ?? '') > sinceMs)
    t.equal(Problem, undefined, `after the upgrade of ${host.name}`)
    await busy.write(100)
  }
  t.equal((await lab.runningOn('busy', n2)).ID, ID)
  t.match(await n1.swarmctl(['volume', 'check']), { code: 0 })
})

t.test('an old kept volume survives both prunes under its name', async (t) => {
  t.setTimeout(900_000)
  await n3.docker(['volume', 'prune', '--force'])
  t.match((await n1.swarmctl(['volume', 'prune', '--force'])).stderr, `n3/${kept.Name}`)
  t.equal(await shell(n3, `cat ${volumeDirectory(n3, kept.Name)}/rows`), '1\n')
  t.equal((await n3.docker(['run', '--rm', '-v', `${kept.Name}:/data`, 'busybox', 'cat', '/data/rows'])).stdout, '1\n')
  t.equal(await moved.rowsOn(n2), 1)
})

t.test('the old backup finds the old copy and the newer one', async (t) => {
  t.setTimeout(900_000)
  await busy.copyTo(n3)
  await n2.powerOff()
  await lab.swarmctl('swarm leave --force')
  await lab.swarmctl(
    `swarm init --from-backup ${backup} --passphrase-file ${passphrase} --advertise-addr ${n1.address}`,
  )
  await lab.until('n3 has reported', async () => !/n3 +failed/.test((await n1.swarmctl(['volume', 'check'])).stdout))
  for (const { name } of [busy, quiet]) await lab.swarmctl(`volume move --from-copy ${name} n3`)
  t.same([await busy.rowsOn(n3), await quiet.rowsOn(n3)], [301, 101])
  await n2.boot()
  t.equal(await moved.rowsOn(n2), 1)
  await lab.volume(/^quiet\.lost-/)
})
