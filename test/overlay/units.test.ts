// The order of the systemd units. According to systemd's documentation, a unit that starts before another stops after it.
import { execFileSync } from 'node:child_process'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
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

t.test('a boot starts the data plane once the network is up, and only on a node that has had one', async (t) => {
  const root = t.testdir({ systemctl: '#!/bin/sh\necho "$@"\n', net: {} })
  chmodSync(join(root, 'systemctl'), 0o755)
  const unit = readFileSync(join(folder, 'swarmd-net-plugin.socket'), 'utf8')
  const command = /^ExecStartPost=-(.*)$/m.exec(unit)?.[1]?.replace('/var/lib/swarmd', root) ?? ''
  const asked = (): string => execFileSync('/bin/sh', ['-c', command], { env: { PATH: root }, encoding: 'utf8' })
  t.equal(asked(), '')
  writeFileSync(join(root, 'net/desired.jsonl'), '')
  t.equal(asked(), 'start --no-block swarmd-net.service\n')
  t.match(readFileSync(join(folder, 'swarmd-net.service'), 'utf8'), /^After=network-online.target$/m)
})
