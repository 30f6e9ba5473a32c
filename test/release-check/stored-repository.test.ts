import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { volumeDirectory } from '../e2e/support/volume-lab.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

const LONG = { timeout: 1_200_000 }
const stored = (commit: string): string =>
  join(process.env.STORED ?? join(projectRoot, '../shared/stored'), `${commit}-repository.tgz`)

const name = 'e2eoldrepo'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)
const folder = mkdtempSync(join(tmpdir(), 'stored-repository-'))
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
const holds = (volume: string, file: string, text: string) =>
  waitFor(
    `${volume} is back`,
    async () => readFileSync(join(volumeDirectory(n1, volume), file), 'utf8').trim() === text,
    300_000,
  )

function key(password: string): string {
  writeFileSync(join(folder, password), password)
  return join(folder, password)
}

const resticChanges = (repository: string, from: string, to: string) =>
  must(['restic', '--no-cache', '-r', repository, '-p', key(from), 'key', 'passwd', '--new-password-file', key(to)])

t.test(
  'the repository of 0.4.0 recovers, also after `restic key passwd`',
  { ...LONG, skip: !existsSync(stored('6c5a123')) },
  async (t) => {
    const repository = join(folder, 'repo')
    await must(['tar', '-xzf', stored('6c5a123'), '-C', folder])
    t.match(await recover(repository, `--password-file ${key('kept')}`), { code: 0, stdout: 'Loaded the image' })
    await holds('shop_dir-data', 'kept.txt', 'the kept data')
    await resticChanges(repository, 'kept', 'new')
    t.match(await swarmctl('backup run'), { code: 1, stdout: /state: FAILED: .*backup password/ })
    t.match(await recover(repository, `--password-file ${key('new')} --old-password-file ${key('kept')}`), { code: 0 })
  },
)

t.test('the repository of 0.6.0 recovers', { ...LONG, skip: !existsSync(stored('f0481de')) }, async (t) => {
  // The recovery writes a bind mount below /media, which the host would share with this machine.
  await must(n1.execArgv(['mount', '-t', 'tmpfs', 'tmpfs', '/media']))
  const media = mkdtempSync(join(folder, 'media-'))
  await must(['tar', '-xzf', stored('f0481de'), '-C', media])
  t.match(await recover(join(media, 'repo'), `--password-file ${key('kept')}`), { code: 0 })
  await holds('data', 'rows', 'second')
})
