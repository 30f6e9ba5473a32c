// A copy with the real rsync of a folder in which a program of the host deletes a file during the pause.

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { duplexPair } from '../../../src/lib/net/duplex-pair.ts'
import { receiveTree, sendTree } from '../../../src/worker/volumes/rsync.ts'

for (const hasHostWriters of [false, true])
  t.test(`a file that vanishes ${hasHostWriters ? 'is left out where that is allowed' : 'fails a copy'}`, async (t) => {
    const root = mkdtempSync(join(tmpdir(), 'vanished-'))
    t.teardown(() => rmSync(root, { recursive: true }))
    const [from, to] = [join(root, 'from'), join(root, 'to')]
    mkdirSync(from)
    for (const name of ['rows', 'fleeting']) writeFileSync(join(from, name), name)
    const { signal } = new AbortController()
    const [near, far] = duplexPair()
    const sent = sendTree(from, join(root, 'config'), far, signal).finally(() => far.end())
    // rsync sends its list of files before it reads any.
    near.on('data', (chunk: Buffer) => chunk.includes('fleeting') && rmSync(join(from, 'fleeting'), { force: true }))
    const received = receiveTree(to, near, {
      comparesAll: true,
      isLive: false,
      hasHostWriters,
      onProgress() {},
      signal,
    })
    await (hasHostWriters ? t.resolves(received) : t.rejects(received, { code: 'PROGRAM_FAILED' }))
    await sent
    t.same(readdirSync(to), ['rows'])
  })
