// The format of backups: a written backup can be read, invalid data is refused, and a backup of the first version can still be opened.

import { execFileSync } from 'node:child_process'
import { gunzipSync, gzipSync } from 'node:zlib'
import fc from 'fast-check'
import t from 'tap'
import { packBackup, parseManifest, readBackup } from '../../src/api/kinds/backup-archive.ts'
import { NEWEST_FORMAT } from '../../src/api/kinds/kinds.ts'
import type { StoreObject } from '../../src/api/objects.ts'
import { tarOf } from '../../src/lib/encoding/write-tar.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { aCluster, aNode, aService, UNSTORED } from '../support/objects.ts'

const clock = new SystemClock()
const secret = (id: string, text: string): StoreObject => ({
  kind: 'secret',
  id,
  meta: UNSTORED,
  spec: { Name: id, Data: Buffer.from(text).toString('base64') },
})
const objects: readonly StoreObject[] = [aCluster(), aNode('n1'), secret('s1', 'grün\n'), aService('web')]
const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value))

t.test(
  'a backup is an archive that tar can list, with the manifest first, and its content can be restored',
  async (t) => {
    const archive = await packBackup({ index: 42, objects }, clock)
    const listed = execFileSync('tar', ['tz'], { input: archive, encoding: 'utf8' }).trim().split('\n')
    t.equal(listed[0], 'manifest.json')
    t.ok(listed.includes('services.jsonl'))
    const { manifest, index, objects: read } = await readBackup(archive)
    t.equal(index, 42)
    t.match(manifest, { format: 1, clusterId: aCluster().id, index: 42, featureLevel: aCluster().featureLevel })
    t.same(
      read.toSorted((a, b) => a.id.localeCompare(b.id)),
      plain(objects.toSorted((a, b) => a.id.localeCompare(b.id))),
    )
  },
)

t.test('a truncated, modified or unrelated file is refused as damaged', async (t) => {
  const archive = await packBackup({ index: 42, objects }, clock)
  const tar = gunzipSync(archive)
  const refusal = async (bytes: Uint8Array): Promise<string | undefined> => {
    try {
      await readBackup(bytes)
      return undefined
    } catch (error) {
      return errorCode(error)
    }
  }
  const parameters = { seed: 1612, numRuns: 60 }
  await fc.assert(
    fc.asyncProperty(fc.nat(archive.length - 1), async (length) => {
      t.equal(await refusal(archive.subarray(0, length)), 'BACKUP_DAMAGED', `cut after ${length} bytes`)
    }),
    parameters,
  )
  // Some bytes of a tar archive have no meaning; changing them must not change the result.
  await fc.assert(
    fc.asyncProperty(fc.nat(tar.length - 1), fc.integer({ min: 1, max: 255 }), async (at, flip) => {
      const changed = Buffer.from(tar)
      changed[at]! ^= flip
      const packed = gzipSync(changed, { level: 1 })
      const code = await refusal(packed)
      if (code === undefined) t.same((await readBackup(packed)).objects, (await readBackup(archive)).objects)
      else t.match(code, /^BACKUP_(DAMAGED|NEWER)$/, `byte ${at} changed`)
    }),
    parameters,
  )
  await fc.assert(
    fc.asyncProperty(fc.uint8Array({ maxLength: 2_000 }), async (bytes) => {
      t.equal(await refusal(bytes), 'BACKUP_DAMAGED')
      t.equal(await refusal(gzipSync(tarOf([{ name: 'manifest.json', data: bytes }], 0))), 'BACKUP_DAMAGED')
    }),
    parameters,
  )
})

t.test('a backup with a newer format is refused with the remedy', async (t) => {
  const later = Buffer.from(JSON.stringify({ format: NEWEST_FORMAT + 1, version: '9.0.0' }))
  t.throws(() => parseManifest(later), { code: 'BACKUP_NEWER', message: /written by version 9\.0\.0.*install a newer/ })
})

t.test('a backup with volumes has format 2', async (t) => {
  const objects = [aCluster(), newVolume('v1', { spec: { Name: 'data', Labels: {} }, nodeId: 'n1', storage: 'plain' })]
  const backup = await readBackup(await packBackup({ index: 1, objects }, new SystemClock()))
  t.same([backup.manifest.format, backup.objects], [2, objects])
})
