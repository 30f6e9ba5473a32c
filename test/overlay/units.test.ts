// The order of the systemd units. According to systemd's documentation, a unit that starts before another stops after it.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'

const folder = join(import.meta.dirname, '../../../packaging/systemd')

/** Whether `first` runs the whole time that `second` runs. The order is in our units only, since docker.service does not name them. */
function enclosed(first: string, second: string): boolean {
  const lists = (unit: string, key: string) =>
    unit.startsWith('docker')
      ? []
      : [...readFileSync(join(folder, unit), 'utf8').matchAll(new RegExp(`^${key}=(.*)$`, 'gm'))].flatMap(
          ([, names = '']) => names.split(' '),
        )
  return lists(first, 'Before').includes(second) || lists(second, 'After').includes(first)
}

t.test('at shutdown the engine stops its containers before the data plane ends', async (t) => {
  t.ok(enclosed('swarmd-net.service', 'docker.service'))
  t.ok(enclosed('swarmd-net-plugin.socket', 'docker.service'))
  t.ok(enclosed('docker.service', 'swarmd.service'), 'and after swarmd has ended its session')
  t.notOk(enclosed('docker.service', 'swarmd-net.service'), 'no dependency cycle')
})
