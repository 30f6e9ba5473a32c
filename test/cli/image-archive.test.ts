// Where `--build` keeps the output of `docker save`. The real docker CLI asks a server that stands for the engine.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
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
