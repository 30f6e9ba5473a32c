// The files that released versions have written for their users still work: an archive of a volume, an import file, and a deployed project.

import { readFileSync, readlinkSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { must } from '../../lab/run.ts'
import { volumeDirectory } from '../e2e/support/volume-lab.ts'
import { storedFile } from '../support/stored-file.ts'
import { StoredHost } from './stored-host.ts'

const LONG = { timeout: 900_000 }
t.setTimeout(2 * LONG.timeout)

t.test('a new cluster takes the archive of a volume and the import file of 0.2.0', LONG, async (t) => {
  const stored = await StoredHost.up(t, '10.77.122.11')
  await stored.swarmctl('swarm init')
  await stored.swarmctl(`volume restore -i ${storedFile('57b85b2-volume.tar')} n1/keptdata`)
  const path = (name: string): string => join(volumeDirectory(stored.host, 'keptdata'), name)
  t.match(readFileSync(path('kept.txt'), 'utf8'), 'the kept data')
  t.equal(statSync(path('hard')).ino, statSync(path('kept.txt')).ino)
  t.equal(readlinkSync(path('link')), 'kept.txt')
  t.match(statSync(path('sub/owned')), { uid: 1234, gid: 5678, mode: 0o100640 })

  const file = storedFile('57b85b2-import.yml')
  await stored.swarmctl(`swarm import --apply ${file} --only service=web --passphrase-file ${stored.passphrase} -dy`)
  t.match(
    await stored.eventually('exec web.1 -- cat /run/secrets/kept_secret /etc/kept.conf'),
    /^the kept secret\s*the kept config/,
  )
})

t.test('the project that 0.4.0 has deployed makes no new release, and rolls back', LONG, async (t) => {
  const address = '10.77.194.11'
  const stored = await StoredHost.up(t, address, '6c5a123-manager.tgz')
  t.match(await stored.page(address), 'page two')
  await must(['tar', '-xzf', storedFile('6c5a123-project.tgz'), '-C', stored.host.paths.dir])
  const releases = (): Promise<string> => stored.swarmctl('stack history -q shop')
  const before = await releases()
  await stored.swarmctl(`up -f ${join(stored.host.paths.dir, 'shop/compose.yaml')}`)
  t.equal(await releases(), before)
  await stored.swarmctl('stack rollback shop 1')
  t.match(await stored.page(address), 'page one')
})
