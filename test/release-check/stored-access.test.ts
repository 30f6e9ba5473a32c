// An access that version 0.2.0 exported works on this version: with the disk of its manager, and after a restore of its backup.
// swarmd and swarmctl have the date of the samples, so the stored certificate never expires for them.

import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Lab } from '../../lab/lab.ts'
import { swarmctlProgram } from '../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { storedFile } from '../support/stored-file.ts'
import { atStoredDate } from './stored-host.ts'

const DEADLINE_MS = 120_000
const CLOCK = atStoredDate()
const TLS = { args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'], env: { DOCKER_CERT_PATH: '/nonexistent', ...CLOCK } }

const stored = (file: string): string => storedFile(`57b85b2${file}`)
const contextFile = stored('-alice.dockercontext')

// A lab's subnet follows from its name. This one gives n1 the address of the stored manager.
const name = 'e2ekept109'
const dir = defaultLabDir(name)
t.setTimeout(900_000)
t.teardown(() => Lab.down({ name, dir }))
const folder = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(() => rmSync(folder, { recursive: true }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 0, images: false, swarmd: false })
const n1 = lab.host('n1')
const laptop = (...argv: readonly string[]) =>
  lab.client(['env', '-u', 'DOCKER_HOST', `DOCKER_CONFIG=${join(folder, 'laptop')}`, ...argv])
await laptop('docker', 'context', 'import', 'prod', contextFile)
const clock = Object.entries(CLOCK).map((variable) => variable.join('='))

// libfaketime cannot shift the clock of a Go program, so the docker CLI would find the server's certificate expired one day. It gets a copy
// of the context that only shows the user's certificate. swarmctl verifies the server.
await laptop('docker', 'context', 'import', 'unverified', contextFile)
const metaFile = join(
  folder,
  'laptop/contexts/meta',
  createHash('sha256').update('unverified').digest('hex'),
  'meta.json',
)
writeFileSync(metaFile, readFileSync(metaFile, 'utf8').replace('"SkipTLSVerify":false', '"SkipTLSVerify":true'))

async function aliceIsAdmin(t: Test): Promise<void> {
  const swarm = async () =>
    (await n1.exec(['curl', '-sf', '--unix-socket', n1.paths.swarmdSocket, 'http://x/swarm'])).stdout
  await waitFor(
    'her label is converted',
    async () => /^(?!.*swarmctl-access).*JoinTokens/.test(await swarm()),
    DEADLINE_MS,
  )
  t.match(await laptop('docker', '--context=unverified', 'service', 'ls'), { code: 0, stdout: /shop_a/ })
  t.match(await laptop(...clock, process.execPath, swarmctlProgram, '--context=prod', 'user', 'ls'), {
    stdout: /\nalice +admin +\(all\) +yes +until 2031-12-25 /,
  })
}

t.test('on the disk of its manager', async (t) => {
  t.setTimeout(300_000)
  await must(['tar', '-xzf', stored('-manager.tgz'), '-C', n1.paths.dir])
  await n1.startSwarmd(TLS)
  await aliceIsAdmin(t)
})

t.test('after a restore of its backup', async (t) => {
  t.setTimeout(300_000)
  await n1.swarmctl(['swarm', 'leave', '--force'])
  const passphrase = join(folder, 'passphrase')
  writeFileSync(passphrase, 'kept')
  const restore = ['swarm', 'init', '--from-backup', stored('.backup'), '--passphrase-file', passphrase]
  t.match(await n1.swarmctl(restore), { code: 0 })
  await aliceIsAdmin(t)
})
