// Which file system holds a bind source.

import t from 'tap'
import { inodeIfFilled, isOnNetwork, parseMountTable } from '../../src/worker/docker/bind-probe.ts'

t.test('the last mount that contains a path decides whether it is on the network', async (t) => {
  const mounted = parseMountTable(
    [
      '/dev/sda1 / ext4 rw 0 0',
      'nas:/export /mnt/my\\040nas nfs4 rw 0 0',
      '/dev/sdb1 /mnt/my\\040nas/fast xfs rw 0 0',
      'pool /mnt/pool fuse.mergerfs rw 0 0',
      '',
    ].join('\n'),
  )
  const paths = ['/srv', '/mnt/my nas', '/mnt/my nas/db', '/mnt/my nas2', '/mnt/my nas/fast/db', '/mnt/pool']
  t.same(
    paths.filter((path) => isOnNetwork(path, mounted)),
    ['/mnt/my nas', '/mnt/my nas/db'],
  )
})

t.test('a share with hardly any entries holds no database', async (t) => {
  const dir = t.testdir({ unused: { 'lost+found': {} }, data: { a: '', b: '', c: '', d: '', e: '' } })
  t.match(await inodeIfFilled(`${dir}/data`), /^\d+$/)
  for (const name of ['unused', 'missing', 'data/a']) t.equal(await inodeIfFilled(`${dir}/${name}`), undefined)
})
