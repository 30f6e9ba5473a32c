// A project that 0.4.0 has deployed keeps its tasks and its data under this version's `up`.

import { join } from 'node:path'
import t from 'tap'
import { ComposeInstallation } from '../e2e/support/compose-installation.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { storedLab } from './stored-disks.ts'

const UP = 'swarmctl up --resolve-image never'
const READ = `swarmctl exec shop_db -- sh -c 'echo $VERSION $(cat /folder/rows /named/rows /of-image/rows)'`

t.setTimeout(900_000)
t.test('the next up restarts nothing, and the next replacement adopts the volume of the image', async (t) => {
  t.setTimeout(900_000)
  const lab = await storedLab(t, { file: '6c5a123-project-disks.tgz', name: 'e2ekeptpro', workers: 0 })
  const user = new ComposeInstallation(t, 'shop', lab.host('n1'), lab.host('n1'))
  user.folder = join(lab.dir, 'shop')
  t.equal(await waitFor('the session of n1', () => user.type(READ), 180_000), '1 row row row')

  const output = await user.type(UP)
  t.match(output, /shop_db keeps the data in \/of-image from its next update on/)
  t.notMatch(output, /lacks changes/)
  t.equal(await user.type('swarmctl stack ps -q shop | wc -l'), '2', 'no task was replaced')

  await user.type(`sed -i 's/VERSION: 1/VERSION: 2/' compose.yaml; ${UP}`)
  t.equal(await user.type(READ), '2 row row row')
})
