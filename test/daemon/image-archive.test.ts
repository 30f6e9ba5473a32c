// Which files of an exported image `image push` sends to a node. test/release-check/image-push.test.ts loads such archives into real engines.

import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { fingerprint } from '../../src/api/images/image-content.ts'
import { planArchive, rewriteArchive } from '../../src/daemon/api/cluster/images/image-archive.ts'
import { imageContents } from '../../src/daemon/api/cluster/images/image-contents.ts'
import { variantFor } from '../../src/daemon/api/cluster/images/image-platform.ts'
import { wholeArchive } from '../../src/daemon/api/cluster/images/whole-archive.ts'
import { indexedArchive } from '../support/image-archives.ts'

const { archive, id } = indexedArchive('shop:1', [
  { architecture: 'amd64', layers: ['amd64 base', 'repeated', 'amd64 app', 'repeated'] },
  { architecture: 'arm', variant: 'v6', layers: ['v6 base'] },
  { architecture: 'arm', variant: 'v7', layers: ['v7 base', 'v7 app'] },
  { architecture: 'riscv64', layers: ['not pulled'], isAbsent: true },
  { architecture: 'unknown', layers: ['attestation'] },
])
const stream = (bytes: Buffer): Readable => Readable.from([bytes])
const contents = await imageContents(stream(archive), id)
const on = (Architecture: string) => variantFor(contents.variants, { OS: 'linux', Architecture })

t.test('a node gets the best variant that it can run, or the reason why there is none', async (t) => {
  const chosen = ['x86_64', 'armv6l', 'armv7l', 'aarch64'].map((name) => on(name).architecture)
  t.same(chosen, ['amd64', 'arm/v6', 'arm/v7', 'arm/v7'])
  t.throws(() => on('riscv64'), {
    message: 'not sent: the node is linux/riscv64, the image is for linux/amd64, linux/arm/v6, linux/arm/v7',
  })
  t.throws(() => variantFor(contents.variants, { OS: 'windows', Architecture: 'x86_64' }), /the node is windows/)
})

t.test("only the missing layers of the node's variant are sent, also one that repeats a lower layer", async (t) => {
  const plan = planArchive(contents, on('x86_64'), 2)
  t.equal(plan.layers, 2)
  const sent = await buffer(rewriteArchive(stream(archive), plan))
  const texts = ['amd64 base', 'repeated', 'amd64 app', 'v6 base', 'v7 app']
  t.same(
    texts.filter((text) => sent.includes(text)),
    ['repeated', 'amd64 app'],
  )
})

t.test('the classic store finds the variant of its node in manifest.json', async (t) => {
  const sent = await buffer(rewriteArchive(stream(archive), planArchive(contents, on('armv7l'), 0)))
  t.match(await imageContents(stream(sent), 'sha256:classic'), {
    isIndexed: false,
    variants: [{ architecture: 'arm/v7' }],
  })
})

t.test('an archive of the classic store gets an index, without which containerd needs every layer', async (t) => {
  const classic = await imageContents(stream(archive), 'sha256:classic')
  const plan = planArchive(classic, classic.variants[0]!, 0)
  const { manifests } = JSON.parse(plan.added.get('index.json') ?? '') as { manifests: { digest: string }[] }
  const indexed = await imageContents(rewriteArchive(stream(archive), plan), manifests[0]!.digest)
  t.strictSame(indexed, { isIndexed: true, variants: classic.variants })
})

t.test('an archive for a backup ends only if it has all layers', async (t) => {
  const whole = indexedArchive('shop:1', [{ architecture: 'amd64', layers: ['a'.repeat(300_000)] }])
  const wanted = fingerprint((await imageContents(stream(whole.archive), whole.id)).variants[0]!)
  t.ok((await buffer(wholeArchive(stream(whole.archive), whole.id, wanted))).equals(whole.archive))
  const hollow = indexedArchive('shop:1', [{ architecture: 'amd64', layers: ['a'.repeat(300_000)], isAbsent: true }])
  await t.rejects(buffer(wholeArchive(stream(hollow.archive), hollow.id, wanted)), /without all its layers/)
  await t.rejects(buffer(wholeArchive(stream(whole.archive.subarray(0, 700)), whole.id, wanted)), /could not export/)
})

t.test('an archive that is cut off, or lacks its layers, is refused', async (t) => {
  await t.rejects(imageContents(stream(archive.subarray(0, 700)), id), /Unexpected end of data/)
  const empty = indexedArchive('shop:1', [{ architecture: 'amd64', layers: ['a'], isAbsent: true }])
  await t.rejects(imageContents(stream(empty.archive), empty.id), /does not export all layers/)
})
