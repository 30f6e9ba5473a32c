// What `volume backup` and `volume restore` say about a file that they cannot use.

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'

t.test('a backup into a missing folder names that folder', async (t) => {
  const served = await ServedCluster.start(t)
  const folder = join(served.folder, 'nodir')
  t.match(await served.swarmctl(['volume', 'backup', '-o', `${folder}/x.tar`, 'data']), {
    exitCode: 1,
    stderr: `cannot write ${folder}/x.tar: the folder ${folder} does not exist`,
  })
})

t.test('a restore of an archive that is not compressed with gzip says how to unpack it', async (t) => {
  const served = await ServedCluster.start(t)
  const path = join(served.folder, 'archive')
  for (const [program, start] of [
    ['xz', 'fd377a585a000004'],
    ['zstd', '28b52ffd04'],
    ['bzip2', '425a6839314159265359'],
  ] as const) {
    await writeFile(path, Buffer.from(start, 'hex'))
    t.match(await served.swarmctl(['volume', 'restore', '-i', path, 'data']), {
      exitCode: 1,
      stderr: `${program} -dc FILE | swarmctl volume restore VOLUME`,
    })
  }
})
