// `image push` between all kinds of image stores: n1 has the machine's engine, n2 and n3 Debian sid's with containerd's store, and n4 sid's
// with the classic one.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { CONTAINERD_STORE } from '../../lab/engine-releases.ts'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { makeImage, mustDocker, Registry, trustRegistry } from '../e2e/support/registry.ts'
import { indexedArchive } from '../support/image-archives.ts'

const name = 'e2epush'
const dir = defaultLabDir(name)
t.setTimeout(1_200_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({
  ...{ name, dir, managers: 4, workers: 0, engineArgs: trustRegistry(name) },
  engines: { n2: 'sid', n3: 'sid', n4: 'sid' },
  engineConfigs: { n2: CONTAINERD_STORE, n3: CONTAINERD_STORE, n4: { features: { 'containerd-snapshotter': false } } },
})
const [n1, n2, n3, n4] = lab.hosts as [LabHost, LabHost, LabHost, LabHost]
const cluster = await Cluster.form(lab)
const [OWN, FOREIGN] = process.arch === 'x64' ? ['amd64', 'arm64'] : ['arm64', 'amd64']

const othersThan = (host: LabHost): readonly LabHost[] => lab.hosts.filter((other) => other !== host)
const textIn = (host: LabHost, image: string): Promise<string> =>
  mustDocker(host, ['run', '--rm', '--pull', 'never', '--network', 'none', image, 'cat', '/text'])
const fewKiB = (host: LabHost): RegExp =>
  new RegExp(`${host.name}: loaded \\(1 of \\d+ layers, \\d\\d?(\\.\\d+)?KiB\\)`)

async function load(host: LabHost, archive: Buffer): Promise<void> {
  const file = join(host.paths.dir, 'image.tar')
  writeFileSync(file, archive)
  await mustDocker(host, ['load', '-i', file])
}

for (const source of [n1, n2, n4]) {
  t.test(`from ${source.name}, each store gets only the new layer`, async (t) => {
    t.setTimeout(300_000)
    const image = `small-${source.name}:1`
    await makeImage(source, image, image)
    const said = await cluster.swarmctl(source, 'image', 'push', image)
    t.comment(said)
    for (const host of othersThan(source)) {
      t.match(said, fewKiB(host))
      t.equal(await textIn(host, image), `${image}\n`)
      t.notMatch(await mustDocker(host, ['images', '--all']), /<none>.*\n.*<none>/, 'no nameless images pile up')
    }
    t.equal((await cluster.swarmctl(source, 'image', 'push', image)).match(/already there/g)?.length, 3)
  })
}

t.test(
  'a layer that containerd has in another compression is sent once, and the image outlives its lender',
  async (t) => {
    t.setTimeout(300_000)
    const registry = await Registry.start(lab, 'secret')
    // a lowest layer that no engine has unpacked, so that containerd fetches it
    const flat = join(n1.paths.dir, 'flat.tar')
    await mustDocker(n1, ['export', '-o', flat, (await mustDocker(n1, ['create', 'busybox'])).trim()])
    await mustDocker(n1, ['import', '--change', 'ENV PATH=/bin', flat, 'flat'])
    const base = await registry.publish(n1, 'base:1', 'base', 'flat')
    for (const host of [n1, n2, n3]) await mustDocker(host, ['pull', base], registry.loggedIn())
    await makeImage(n2, 'same:1', 'same', base)
    t.match(await cluster.swarmctl(n2, 'image', 'push', '--node', 'n3', 'same:1'), fewKiB(n3), 'both have pulled it')
    await makeImage(n1, 'other:1', 'first', base)
    t.match(await cluster.swarmctl(n1, 'image', 'push', '--node', 'n3', 'other:1'), /loaded \(3 of 3 layers/)
    await makeImage(n1, 'other:2', 'second', base)
    t.match(await cluster.swarmctl(n1, 'image', 'push', '--node', 'n3', 'other:2'), fewKiB(n3))
    await mustDocker(n3, ['rmi', base, 'other:1', 'same:1'])
    t.equal(await textIn(n3, 'other:2'), 'second\n')
    await cluster.swarmctl(n3, 'image', 'push', '--node', 'n4', 'other:2')
    t.equal(await textIn(n4, 'other:2'), 'second\n')
  },
)

t.test('an image for another architecture is not sent', async (t) => {
  t.setTimeout(300_000)
  for (const source of [n1, n2]) {
    const image = `foreign-${source.name}:1`
    await load(source, indexedArchive(image, [{ architecture: FOREIGN, layers: ['foreign'] }]).archive)
    const { code, stdout, stderr } = await source.swarmctl(['image', 'push', image])
    t.same({ code, stdout }, { code: 1, stdout: '' })
    for (const host of othersThan(source)) {
      t.match(
        stderr,
        new RegExp(`on ${host.name}: not sent: the node is linux/\\w+, the image is for linux/${FOREIGN}`),
      )
      t.equal((await host.docker(['image', 'inspect', image])).code, 1)
    }
  }
})

t.test('of an image for two architectures, a node gets its own', async (t) => {
  t.setTimeout(300_000)
  const variants = [
    { architecture: FOREIGN, layers: ['x'.repeat(500_000)] },
    { architecture: OWN, layers: ['own', 'twice', 'twice'] },
  ]
  await load(n2, indexedArchive('both:1', variants).archive)
  const said = await cluster.swarmctl(n2, 'image', 'push', 'both:1')
  for (const host of othersThan(n2)) {
    t.match(said, new RegExp(`${host.name}: loaded \\(3 of 3 layers, \\d\\d?(\\.\\d+)?KiB\\)`))
    t.equal(await mustDocker(host, ['image', 'inspect', '-f', '{{.Architecture}}', 'both:1']), `${OWN}\n`)
  }
})

t.test('an id is pushed to the same kind of store, and refused as a name where it differs', async (t) => {
  t.setTimeout(300_000)
  await makeImage(n1, 'by-id:1', 'by id')
  const id = (await mustDocker(n1, ['images', '-q', 'by-id:1'])).trim()
  const { code, stdout, stderr } = await n1.swarmctl(['image', 'push', id])
  t.equal(code, 1)
  t.match(stdout, fewKiB(n4))
  t.equal(await textIn(n4, id), 'by id\n')
  t.notMatch(await mustDocker(n4, ['images', '--format', '{{.Repository}}']), id, 'the id has not become a tag')
  t.match(stderr, /on n2: the node has the image as sha256:\w+, but not by this name: push it with a tag/)
})
