// Which images a node rejects, because they would leave the data of a `VOLUME` behind.

import t from 'tap'
import { imageVolumeMount } from '../../src/api/mounts/image-volumes.ts'
import { expectsImageVolumes, movedVolumesText, type ProjectService } from '../../src/api/mounts/moved-image-volumes.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'

const OF_STACK = { [STACK_LABEL]: 'shop', 'io.swarmctl.image-volumes': 'keep' }

function db(...listed: readonly string[]): ProjectService {
  return {
    serviceName: 'shop_db',
    serviceLabels: { ...OF_STACK, 'io.swarmctl.first-start': '10m' },
    container: { Mounts: listed.map((path) => imageVolumeMount('shop', 'shop_db', path)) },
  }
}

function judge(listed: readonly string[], declared: readonly string[], withData: readonly string[]) {
  return movedVolumesText(db(...listed), declared, async (path) => withData.includes(path))
}

t.test('an image that moves a VOLUME with data is rejected with the ways out', async (t) => {
  t.same((await judge(['/pg/data'], ['/pg/'], ['/pg/data']))?.split('\n'), [
    'service shop_db has its data in the volume shop_anon-db.pg.data.1, but would now get the volume shop_anon-db.pg.1 at /pg.',
    'To keep the data, mount a volume that is declared with "name: shop_anon-db.pg.data.1".',
    'To continue without that data (it is not deleted), run once: swarmctl up --leave-volume shop_anon-db.pg.data.1',
  ])
})

t.test('other changes of the VOLUMEs go on', async (t) => {
  for (const [what, listed, declared, withData] of [
    ['one more', ['/a'], ['/a', '/b'], ['/a']],
    ['one less', ['/a', '/b'], ['/a'], ['/a', '/b']],
    ['a move without data', ['/a'], ['/b'], []],
    ['a cache in place of data', ['/a'], ['/cache'], ['/a']],
    ['a move that the replica has already made', ['/a'], ['/b'], ['/a', '/b']],
    ['a move that up has listed', ['/b'], ['/b'], ['/a']],
  ] as const)
    t.equal(await judge(listed, declared, withData), undefined, what)
})

t.test('only a service of up that lists a VOLUME is judged', async (t) => {
  t.same([db('/a'), db(), { ...db('/a'), serviceLabels: OF_STACK }].map(expectsImageVolumes), [true, false, false])
})
