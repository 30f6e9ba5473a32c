// The identities of mounts that the test machines cannot make. test/soak/volumes/disk-probe.test.ts has the others.

import t from 'tap'
import { parseMounts } from '../../src/lib/files/mount-table.ts'
import { fileSystemOf } from '../../src/worker/disks/file-system.ts'

const of = (device: string, place: string, source: string) =>
  fileSystemOf(parseMounts(`41 29 ${device} / ${place} rw,relatime shared:7 - ${source} rw\n`)[0]!, '')

t.test('a dataset and a share are known by their names, and a device without a UUID by its place', async (t) => {
  const dataset = of('0:50', '/srv/my\\040pg', 'zfs tank/pg')
  t.has(dataset, { name: 'tank/pg (zfs) at /srv/my pg', kind: 'local' })
  t.equal(of('0:51', '/srv/my\\040pg', 'zfs tank/pg').id, dataset.id)
  t.not(of('0:50', '/srv/my\\040pg', 'zfs tank/other').id, dataset.id)
  t.has(of('0:60', '/srv', 'nfs4 nas:/pg'), { name: 'nas:/pg (nfs4) at /srv', kind: 'network' })
  t.equal(of('8:1', '/', 'ext4 /dev/sda1').id, of('8:17', '/', 'ext4 /dev/sdb1').id)
  t.not(of('8:1', '/', 'ext4 /dev/sda1').id, of('8:1', '/srv', 'ext4 /dev/sda1').id)
  t.equal(of('252:0', '/srv', 'ext4 /dev/zram0').kind, 'volatile')
})
