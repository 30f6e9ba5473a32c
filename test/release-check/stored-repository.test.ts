// This build recovers a cluster from the restic repository of each release that has one. A repository holds images, which are not ours,
// so each is written here by a build of its commit.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { LAB_NAME } from '../e2e/support/shared-lab.ts'
import { volumeDirectory } from '../e2e/support/volume-lab.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { RELEASES, releasedBuild } from '../support/released-build.ts'

const LONG = { timeout: 1_200_000 }
const FIRST = '6c5a123'

t.setTimeout(3_600_000)
const folder = mkdtempSync(join(tmpdir(), 'stored-repository-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const lab = { name: LAB_NAME, dir: defaultLabDir(LAB_NAME) }

function key(password: string): string {
  writeFileSync(join(folder, password), password)
  return join(folder, password)
}

/** The repository has one volume, whose file `rows` is "second" in the last of two runs. */
async function writtenBy(commit: string): Promise<string> {
  const programs = await releasedBuild(commit)
  const swarmd = { program: join(programs, 'swarmd.mjs') }
  const host = (await Lab.up({ ...lab, managers: 1, workers: 0, swarmd })).host('n1')
  const repository = join(folder, commit)
  const released = (line: string): Promise<string> =>
    must([process.execPath, join(programs, 'swarmctl.mjs'), ...line.split(' ')], { env: host.clientEnv('swarmd') })
  await released('swarm init')
  const flags = '-q --no-resolve-image --label io.swarmctl.pull-policy=never --stop-grace-period 1s'
  await released(`service create ${flags} --name db --mount src=data,dst=/data busybox`)
  await released(`backup init ${repository} --password-file ${key('kept')}`)
  for (const rows of ['first', 'second']) {
    writeFileSync(join(volumeDirectory(host, 'data'), 'rows'), rows)
    await released('backup run')
  }
  await Lab.down(lab)
  return repository
}

const recover = (host: LabHost, repository: string, flags: string) =>
  host.swarmctl(`backup recover ${repository} --advertise-addr ${host.address} ${flags}`.split(' '))

for (const commit of RELEASES.slice(0, RELEASES.indexOf(FIRST) + 1)) {
  t.test(`a machine without images recovers from the repository of ${commit}`, LONG, async (t) => {
    t.teardown(() => Lab.down(lab))
    const repository = await writtenBy(commit)
    const host = (await Lab.up({ ...lab, managers: 1, workers: 0, images: false })).host('n1')
    t.match(await recover(host, repository, `--password-file ${key('kept')}`), { code: 0, stdout: 'Loaded the image' })
    const rows = async (): Promise<string> => readFileSync(join(volumeDirectory(host, 'data'), 'rows'), 'utf8')
    t.equal(await waitFor('the volume is back', rows, 300_000), 'second')
    if (commit !== FIRST) return

    // That release has not sealed its earlier passwords.
    const access = ['--no-cache', '-r', repository, '-p', key('kept')]
    await must(['restic', ...access, 'key', 'passwd', '--new-password-file', key('new')])
    t.match(await host.swarmctl(['backup', 'run']), { code: 1, stdout: /state: FAILED: .*backup password/ })
    await host.swarmctl(['swarm', 'leave', '--force'])
    const both = `--password-file ${key('new')} --old-password-file ${key('kept')}`
    t.match(await recover(host, repository, both), { code: 0 }, 'also after `restic key passwd`')
  })
}
