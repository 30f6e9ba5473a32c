// A backup that is called complete can be recovered: after damage, and after a change of the password.

import { randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { volumeDirectory } from '../../e2e/support/volume-lab.ts'

const LONG = { timeout: 1_200_000 }

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2ercv'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)
const folder = mkdtempSync(join(tmpdir(), 'backup-recoverable-'))
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(folder, { recursive: true })
})
const n1 = (await Lab.up({ name, dir, managers: 1, workers: 0, images: false })).host('n1')
const swarmctl = (line: string) => n1.swarmctl(line.split(' '))
const recover = async (repository: string, flags: string) => {
  await swarmctl('swarm leave --force')
  return swarmctl(`backup recover ${repository} --advertise-addr ${n1.address} ${flags}`)
}

function key(password: string): string {
  writeFileSync(join(folder, password), password)
  return join(folder, password)
}

const resticChanges = (repository: string, from: string, to: string) =>
  must(['restic', '--no-cache', '-r', repository, '-p', key(from), 'key', 'passwd', '--new-password-file', key(to)])

const own = join(folder, 'own')
const files = volumeDirectory(n1, 'files')

t.test('damage that a restore has met fails the runs until a repair', LONG, async (t) => {
  await swarmctl(`swarm init --advertise-addr ${n1.address}`)
  await n1.docker(['volume', 'create', 'files'])
  writeFileSync(join(files, 'video'), randomBytes(4_000_000))
  await swarmctl('volume check')
  await swarmctl(`backup init ${own} --password-file ${key('first')}`)
  t.match(await swarmctl('backup run'), { code: 0, stdout: 'n1/files: snapshot' })
  const packs = readdirSync(join(own, 'data'), { recursive: true }).map((one) => join(own, 'data', String(one)))
  const pack = packs.find((one) => statSync(one).size > 3_000_000)!
  writeFileSync(pack, readFileSync(pack).fill(0, 2_000_000, 2_000_010))
  t.match(await swarmctl('backup restore files --to part --partial'), { code: 0 })
  t.same(readdirSync(volumeDirectory(n1, 'part')), ['video.damaged'])
  t.match(await swarmctl('status'), { code: 1, stdout: /cannot be read.*backup repair/s })
  t.match(await swarmctl('backup repair'), { code: 0, stdout: 'the repository is whole' })
  t.match(await swarmctl('backup restore files --to drill'), { code: 0 })
  t.ok(readFileSync(join(volumeDirectory(n1, 'drill'), 'video')).equals(readFileSync(join(files, 'video'))))
})

t.test(
  'the new password recovers an earlier state, and the states of the cluster that began there',
  LONG,
  async (t) => {
    const [state = ''] = /^\w+(?= +state)/m.exec((await swarmctl('backup ls')).stdout) ?? []
    const change = (from: string, to: string) =>
      swarmctl(`backup password --password-file ${key(from)} --new-password-file ${key(to)}`)
    t.match(await change('wrong', 'second'), { code: 1, stderr: 'the old password does not open' })
    t.match(await change('first', 'second'), { code: 0, stdout: 'The password is changed' })
    t.match(await recover(own, `--password-file ${key('first')}`), { code: 1, stderr: 'the password does not open' })
    t.match(await recover(own, `--password-file ${key('second')} --at ${state}`), { code: 0 })
    t.match(await swarmctl('backup run'), { code: 0 })
    t.match(await recover(own, `--password-file ${key('second')}`), { code: 0, stderr: /^$/ })
    await resticChanges(own, 'second', 'third')
    t.match(await change('second', 'third'), { code: 0, stdout: 'The password is changed' })
    t.match(await recover(own, `--password-file ${key('third')} --at ${state}`), { code: 0 })
  },
)
