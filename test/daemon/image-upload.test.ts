// What of a built image's upload reaches the engine. test/soak/images/build.test.ts loads such archives into real engines.

import { createHash } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { fingerprint, imageContent } from '../../src/api/images/image-content.ts'
import { UPLOAD_HEAD } from '../../src/api/images/json.ts'
import { readSavedImage, uploadArchive } from '../../src/cli/images/send-image.ts'
import { planBareArchive, rewriteArchive } from '../../src/daemon/api/cluster/images/image-archive.ts'
import { imageContents } from '../../src/daemon/api/cluster/images/image-contents.ts'
import { checkedArchive, type UploadRules } from '../../src/daemon/api/cluster/images/image-upload.ts'
import { readTar } from '../../src/lib/encoding/read-tar.ts'
import { type TarFile, tarOf } from '../../src/lib/encoding/write-tar.ts'
import { indexedArchive } from '../support/image-archives.ts'

const digestOf = (data: Uint8Array): string => `sha256:${createHash('sha256').update(data).digest('hex')}`
const [base, app] = [Buffer.from('base layer'), Buffer.alloc(300_000, 'app layer')]
const config = { os: 'linux', architecture: 'amd64', rootfs: { diff_ids: [base, app].map(digestOf) } }
const rules: UploadRules = {
  fingerprint: fingerprint(imageContent(config)),
  common: async () => 0,
  isTrusted: false,
  maxBytes: 1_000_000,
}

const file = (data: Buffer): TarFile => ({ name: digestOf(data), data })
function head(files: readonly Buffer[], of: object = config): TarFile {
  const Layers = files.map((data) => ({ Digest: digestOf(data), Size: data.length }))
  const Config = Buffer.from(JSON.stringify(of)).toString('base64')
  return { name: UPLOAD_HEAD, data: Buffer.from(JSON.stringify({ Config, Layers })) }
}
const zipped = (files: readonly TarFile[]): Buffer => gzipSync(tarOf(files, 0))
const whole = (files: readonly Buffer[], of?: object): Buffer => zipped([head(files, of), ...files.map(file)])
const checked = (upload: Buffer, over: Partial<UploadRules> = {}): Promise<Buffer> =>
  buffer(checkedArchive(Readable.from([upload]), { ...rules, ...over }))

t.test(
  'the upload of a saved image arrives without its names, and without the layers that the manager has',
  async (t) => {
    const { archive, id } = indexedArchive('other:1', [{ architecture: 'amd64', layers: ['lower', 'upper', 'lower'] }])
    const [variant] = (await imageContents(Readable.from([archive]), id)).variants
    const saved = await readSavedImage(() => Readable.from([archive]), variant!.layers)
    const sent = async (common: number): Promise<Buffer> =>
      await checked(await buffer(uploadArchive(saved, common)), {
        fingerprint: fingerprint(variant!),
        common: async () => common,
      })
    const all = await sent(0)
    t.strictSame((await imageContents(Readable.from([all]), 'classic')).variants, [variant])
    t.notOk(all.includes('other:1'))
    const last = await sent(2)
    t.same([last.includes('upper'), last.includes('lower')], [false, true])
    const passedOn = await buffer(rewriteArchive(Readable.from([archive]), planBareArchive(variant!, 0)))
    t.notOk(passedOn.includes('other:1'), 'nor does a peer pass names on')
  },
)

t.test('a compressed layer passes as it is', async (t) => {
  const entries = await readTar(await checked(whole([base, gzipSync(app)])))
  t.ok(entries.some(({ data }) => data.equals(gzipSync(app))))
  t.ok(entries.some(({ data }) => data.includes('tar+gzip')))
})

t.test('an upload that is not what its name says is refused before the engine gets a manifest', async (t) => {
  const other = Buffer.from('more layer')
  const zstd = Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 1])
  const cases: readonly (readonly [Buffer, RegExp, Partial<UploadRules>?])[] = [
    [whole([base, app], { ...config, config: { User: 'root' } }), /name of the image does not match its content/],
    [whole([other, app]), /layer 1 is not the one that the configuration names/],
    [zipped([head([base, app]), { name: digestOf(base), data: other }]), /has another digest/],
    [zipped([head([base, app]), file(app)]), /lacks the layer/],
    [zipped([head([base, app]), { name: 'index.json', data: other }]), /index.json is no layer/],
    [zipped([head([base, app]), file(base), file(base)]), /is no layer/],
    [whole([base]), /needs a digest and a size for each layer/],
    [whole([zstd, app]), /zstd, which only admins may send/],
    [whole([base, app]), /too large: the limit is 1000 bytes/, { maxBytes: 1000 }],
    [whole([base, gzipSync(app)]), /too large: the limit is 9000 bytes/, { maxBytes: 9000 }],
    [zipped([file(base)]), /must begin with image.json/],
    [zipped([]), /must begin with image.json/],
    [whole([base, app]).subarray(0, 600), /invalid image upload/],
    [Buffer.from('no archive'), /invalid image upload/],
  ]
  for (const [upload, message, over] of cases) {
    const chunks: Buffer[] = []
    const archive = checkedArchive(Readable.from([upload]), { ...rules, ...over }).on('data', (chunk: Buffer) =>
      chunks.push(chunk),
    )
    t.match(await new Promise((resolve) => archive.on('error', resolve).on('end', resolve)), { message })
    t.notOk(Buffer.concat(chunks).includes('manifest.json'))
  }
  await t.resolves(checked(whole([zstd, app]), { isTrusted: true }))
})
