// Where `--build` keeps the output of `docker save`. The real docker CLI asks a server that stands for the engine.

import { execFile, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import type { Builder } from '../../src/cli/images/builder.ts'
import { withImageArchive } from '../../src/cli/images/image-archive.ts'

const ARCHIVE = randomBytes(300_000)

async function builderWith(t: Test, TMPDIR: string | undefined): Promise<Builder> {
  const engine = createServer(({ url = '' }, response) => {
    if (url.includes('missing')) response.writeHead(404).end('no such image')
    else response.end(url.includes('/images/get') ? ARCHIVE : 'OK')
  })
  await once(engine.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void engine.close())
  const DOCKER_HOST = `tcp://127.0.0.1:${(engine.address() as AddressInfo).port}`
  return { environment: { PATH: process.env.PATH, DOCKER_HOST, TMPDIR }, hasBuildx: false, platform: 'linux/amd64' }
}

t.test('the archive can be read twice, and has no name that a kill could leave behind', async (t) => {
  const folder = t.testdir()
  await withImageArchive(await builderWith(t, folder), 'app', async (archive) => {
    t.same(readdirSync(folder), [])
    t.ok(ARCHIVE.equals(await buffer(archive())))
    t.ok(ARCHIVE.equals(await buffer(archive())))
  })
})

t.test('TMPDIR is not needed', async (t) => {
  t.ok(ARCHIVE.equals(await withImageArchive(await builderWith(t, undefined), 'app', (archive) => buffer(archive()))))
})

t.test('a failure names its cause', async (t) => {
  const folder = t.testdir()
  const save = async (TMPDIR: string, id: string) => withImageArchive(await builderWith(t, TMPDIR), id, async () => {})
  await t.rejects(save(folder, 'missing'), /docker image save failed: .*no such image/)
  await t.rejects(save(join(folder, 'none'), 'app'), /see TMPDIR.*ENOENT/)
})

const UNSHARE = ['--map-root-user', '--mount']
const skip = spawnSync('unshare', [...UNSHARE, 'true']).status !== 0 && 'needs user namespaces'

/** Saves the archive in a process whose `folders` are too small for it, and returns its size. */
async function sizeWithSmall(t: Test, folders: string, TMPDIR?: string): Promise<number> {
  const builder = await builderWith(t, TMPDIR)
  const program = `import { buffer } from 'node:stream/consumers'
    import { withImageArchive } from '${new URL('../../src/cli/images/image-archive.js', import.meta.url).href}'
    const { execSync } = await import('node:child_process')
    execSync('for one in ${folders}; do mount -t tmpfs -o size=100k none $one || exit; done')
    console.log((await withImageArchive(${JSON.stringify(builder)}, 'app', (archive) => buffer(archive()))).length)`
  const words = [...UNSHARE, process.execPath, '--input-type=module', '-e', program]
  return Number.parseInt((await promisify(execFile)('unshare', words)).stdout, 10)
}

t.test('/tmp takes an archive that /var/tmp has no room for, unless TMPDIR is set', { skip }, async (t) => {
  await Promise.all([
    t.resolveMatch(sizeWithSmall(t, '/var/tmp'), ARCHIVE.length),
    t.rejects(sizeWithSmall(t, '/var/tmp /tmp'), /see TMPDIR\): \/var\/tmp: ENOSPC.*; \/tmp: ENOSPC/),
    t.rejects(sizeWithSmall(t, '/var/tmp', '/var/tmp'), /see TMPDIR\): \/var\/tmp: ENOSPC[^;]*$/m),
  ])
})
