// The volumes, copies, kept volumes and backup of a 0.2.0 cluster, none of which has a lineage, stay whole.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { RowsService } from '../e2e/support/rows-service.ts'
import { shell, VolumeLab, volumeDirectory } from '../e2e/support/volume-lab.ts'
import { storedBackup, storedFile } from '../support/stored-file.ts'
import { storedLab } from './stored-disks.ts'
import { STORED_DATE } from './stored-host.ts'

const BACKUP = '57b85b2-volumes.backup'

t.setTimeout(3_600_000)
const hosts = await storedLab(t, { file: '57b85b2-volumes-disks.tgz', name: 'e2ekeptvol', workers: 2 })
const [n1, n2, n3] = hosts.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(await Cluster.form(hosts))
const [busy, quiet, moved] = [
  new RowsService(lab, 'busy'),
  new RowsService(lab, 'quiet'),
  new RowsService(lab, 'moved'),
]
const kept = await lab.volume(/^moved\.moved-/)
const passphrase = join(n1.paths.dir, 'passphrase')
writeFileSync(passphrase, 'kept')

t.test('copies go on, and no task is replaced', async (t) => {
  t.setTimeout(900_000)
  const { Problem } = await lab.volume('busy', ({ Copies }) => (Copies[0]?.TakenAt ?? '') > STORED_DATE)
  t.equal(Problem, undefined)
  await busy.write(300)
  const { objects } = await storedBackup(BACKUP)
  const stored = objects.flatMap((one) => (one.kind === 'task' && one.desiredState === 'running' ? one.id : []))
  const running = await Promise.all([busy, quiet, moved].map(({ name }) => lab.runningOn(name, n2)))
  t.same(running.map(({ ID }) => ID).toSorted(), stored.toSorted())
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
    `swarm init --from-backup ${storedFile(BACKUP)} --passphrase-file ${passphrase} --advertise-addr ${n1.address}`,
  )
  await lab.until('n3 has reported', async () => !/n3 +failed/.test((await n1.swarmctl(['volume', 'check'])).stdout))
  for (const { name } of [busy, quiet]) await lab.swarmctl(`volume move --from-copy ${name} n3`)
  t.same([await busy.rowsOn(n3), await quiet.rowsOn(n3)], [301, 101])
  await n2.boot()
  t.equal(await moved.rowsOn(n2), 1)
  await lab.volume(/^quiet\.lost-/)
})
