// A store that is older than the disks: the cluster is restored from backups that know nothing of later copies, moves and recoveries.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { RowsService } from '../../e2e/support/rows-service.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(3_600_000)
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
const [passphrase, backup] = [join(n1.paths.dir, 'passphrase'), join(n1.paths.dir, 'backup.age')]
writeFileSync(passphrase, 'secret')

async function backUp(): Promise<void> {
  await shell(n1, `rm -f ${backup}`)
  await lab.swarmctl(`swarm backup --passphrase-file ${passphrase} -o ${backup}`)
}

async function restore(awaitNodes: string): Promise<void> {
  await lab.swarmctl('swarm leave --force')
  await lab.swarmctl(
    `swarm init --from-backup ${backup} --passphrase-file ${passphrase} --advertise-addr ${n1.address} --await-nodes ${awaitNodes}`,
  )
}

t.test('a copy that is newer than the backup is found, although the holder never returns', async (t) => {
  t.setTimeout(900_000)
  const db = await new RowsService(lab, 'forgot').create(n2, 'copies=1')
  await db.copyTo(n3)
  await backUp()
  await db.write(100)
  await db.copyTo(n3)
  await db.copyTo(n3)
  await n2.powerOff()
  await restore('10m')
  await lab.until('n3 has reported', async () => !/n3 +failed/.test((await n1.swarmctl(['volume', 'check'])).stdout))
  await lab.swarmctl('volume prune --force')
  t.match(await lab.refusal('volume move forgot n3'), 'node n2 has not reported its volumes since the restore')
  await lab.swarmctl('volume move --from-copy forgot n3')
  t.equal(await db.rowsOn(n3), 101)
  await n2.boot()
  await lab.volume(/^forgot\.lost-/)
  await cluster.reset('forgot')
})

t.test('after a backup older than a recovery or a move, the service goes on with the newer data', async (t) => {
  t.setTimeout(900_000)
  const recovered = await new RowsService(lab, 'recovered').create(n2, 'copies=1', 'volumes.wait=1s')
  const moved = await new RowsService(lab, 'moved').create(n2)
  await recovered.copyTo(n3)
  await backUp()
  await lab.swarmctl('volume move moved n3')
  await n2.powerOff()
  for (const db of [recovered, moved]) {
    await db.rowsOn(n3)
    await db.write(100)
  }
  await n3.powerOff()
  await restore('10m')
  await n2.boot()
  t.match(await recovered.waitsFor(/node n3/), 'has not reported its volumes since the restore and may have newer data')
  await n3.boot()
  t.same([await recovered.rowsOn(n3), await moved.rowsOn(n3)], [101, 101])
  await lab.volume(/^recovered\.lost-/, ({ Node }) => Node === 'n2')
  await cluster.reset('recovered')
  await cluster.reset('moved')
})

t.test('diverged data is named and kept until a user chooses, and the choice outlasts a restore', async (t) => {
  t.setTimeout(900_000)
  const db = await new RowsService(lab, 'split').create(n2, 'copies=1', 'volumes.wait=1s')
  await db.copyTo(n3)
  await backUp()
  await n2.powerOff()
  await db.rowsOn(n3)
  await db.write(100)
  await n3.powerOff()
  await restore('10m')
  await n2.boot()
  await db.waitsFor(/node n3.*volume use n2\/split/)
  await lab.swarmctl('volume use n2/split')
  t.equal(await db.rowsOn(n2), 1)
  await db.write(10)
  await n3.boot()
  await lab.volume('split', ({ DivergedFrom }) => DivergedFrom)
  const choices = /`swarmctl volume use n2\/split` .*`swarmctl volume use n3\/split`/
  t.match(await lab.refusal('volume check'), choices)
  t.match(await lab.swarmctl('why split'), choices)
  const events = await cluster.docker(
    n1,
    'events',
    '--since=1',
    `--until=${Date.now() / 1000}`,
    '--filter=event=diverge',
  )
  t.match(events, /volume diverge split .*volume use n3\/split/)
  t.equal(await db.rowsOn(n2), 11, 'the running task goes on')
  await lab.swarmctl('volume prune --force')
  t.match(await lab.refusal('volume rm n3/split'), 'it has diverged')
  await lab.swarmctl('service update --detach --force split')
  await lab.swarmctl('volume use n3/split')
  t.equal(await db.rowsOn(n3), 101)
  const kept = await lab.volume(/^split\.lost-/, ({ Node }) => Node === 'n2')
  await restore('10m')
  await lab.volume('split', ({ Node, Slots }) => Node === 'n3' && Slots.length > 0)
  t.equal(await db.rowsOn(n3), 101)
  await lab.volume(kept.Name)
  await lab.swarmctl(`volume use n2/${kept.Name}`)
  t.equal(await db.rowsOn(n2), 11, 'kept data can become the volume again')
  await cluster.reset('split')
})

t.test('a disk that was set back to an older state is not used in silence', async (t) => {
  t.setTimeout(900_000)
  const db = await new RowsService(lab, 'snapshot').create(n2, 'copies=1')
  const directory = join(volumeDirectory(n2, 'snapshot'), '..')
  await shell(n2, `cp -a ${directory} ${n2.paths.dir}/snapshot`)
  await db.write(100)
  await db.copyTo(n3)
  await n2.powerOff()
  await n2.powerOn()
  await shell(n2, `rm -r ${directory}; mv ${n2.paths.dir}/snapshot ${directory}`)
  await n2.boot()
  t.match(await db.waitsFor(/replaced by other or older data/), 'volume use n2/snapshot')
  await lab.swarmctl('volume move --from-copy snapshot n3')
  t.equal(await db.rowsOn(n3), 101)
  await cluster.reset('snapshot')
})
