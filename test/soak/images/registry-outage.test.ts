// Images while a real registry is down, hangs or has deleted them, and ahead of an update. n1 is the manager; n1 and n3 have the classic
// image store, n2 has containerd's.

import { join } from 'node:path'
import t, { type Test } from 'tap'
import { CONTAINERD_STORE } from '../../../lab/engine-releases.ts'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { mustDocker, Registry, trustRegistry } from '../../e2e/support/registry.ts'

const WAIT_MS = 240_000
const name = 'e2eoutage'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({
  ...{ name, dir, managers: 1, workers: 2, engineArgs: trustRegistry(name) },
  engines: { n2: 'sid' },
  engineConfigs: { n2: CONTAINERD_STORE },
})
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const cluster = await Cluster.form(lab)
const registry = await Registry.start(lab, 'secret')

const LOGIN = '--with-registry-auth'
const NO_HOLDER = 'no node that may send the image has run it for this service'
const on = (host: LabHost): readonly string[] => ['--constraint', `node.hostname==${host.name}`]
const test = (title: string, run: (t: Test) => Promise<void>) => t.test(title, { timeout: 600_000 }, run)

/** With a lowest layer of its own: containerd's store cannot export an image whose layer it had unpacked before the pull. */
async function publish(image: string, text: string): Promise<string> {
  const flat = join(n1.paths.dir, 'flat.tar')
  await mustDocker(n1, ['run', '--name', 'flat', '--network', 'none', 'busybox', 'touch', `/${image}`])
  await mustDocker(n1, ['export', '-o', flat, 'flat'])
  await mustDocker(n1, ['rm', 'flat'])
  await mustDocker(n1, ['import', '--change', 'ENV PATH=/bin', flat, 'flat'])
  return registry.publish(n1, image, text, 'flat')
}

async function service(...args: string[]): Promise<void> {
  const { code, stderr } = await n1.swarmctl(['service', ...args], { env: registry.loggedIn() })
  if (code !== 0) throw new Error(stderr)
}

const create = (serviceName: string, image: string, ...flags: string[]): Promise<void> =>
  service('create', '-d', '--name', serviceName, '--restart-delay', '1s', ...flags, image)

const move = (serviceName: string, from: LabHost, to: LabHost): Promise<void> =>
  service('update', '-d', '--constraint-rm', on(from)[1]!, '--constraint-add', on(to)[1]!, serviceName)

async function imageOf(serviceName: string): Promise<string> {
  const format = '{{.Spec.TaskTemplate.ContainerSpec.Image}}'
  return (await cluster.swarmctl(n1, 'service', 'inspect', '-f', format, serviceName)).trim()
}

/** @returns the id of the service's running container on the host, other than `not`, which has printed `text` */
function runs(serviceName: string, host: LabHost, text: string, not = ''): Promise<string> {
  const find = async (): Promise<string | false> => {
    const filter = `label=com.docker.swarm.service.name=${serviceName}`
    const id = (await mustDocker(host, ['ps', '-q', '-f', filter])).trim()
    return id !== '' && id !== not && (await host.docker(['logs', id])).stdout.includes(text) && id
  }
  return cluster.waitFor(`${serviceName} says "${text}" on ${host.name}`, find, WAIT_MS)
}

function rejection(serviceName: string, host: LabHost): Promise<string> {
  const error = async (): Promise<string | undefined> => {
    const table = await cluster.swarmctl(
      n1,
      'service',
      'ps',
      '--no-trunc',
      '--format',
      '{{.Node}} {{.Error}}',
      serviceName,
    )
    return new RegExp(`^${host.name} "(.+)"$`, 'm').exec(table)?.[1]
  }
  return cluster.waitFor(`${host.name} rejects a task of ${serviceName}`, error, WAIT_MS)
}

const has = async (host: LabHost, image: string): Promise<boolean> =>
  (await host.docker(['image', 'inspect', image], { to: 'engine' })).code === 0

test('a pinned image and a tag pass between both image stores, and a copy serves later tasks', async (t) => {
  await create('pinned', await publish('pinned:1', 'pinned'), LOGIN, ...on(n1))
  const tag = await publish('tagged:1', 'tagged')
  await create('tagged', tag, LOGIN, '--no-resolve-image', ...on(n2))
  await create('back', await publish('back:1', 'back'), LOGIN, ...on(n2))
  t.match(await imageOf('pinned'), '@sha256:')
  await runs('pinned', n1, 'pinned')
  await runs('tagged', n2, 'tagged')
  await runs('back', n2, 'back')
  await registry.stop()
  t.teardown(() => registry.serve())

  await move('pinned', n1, n2)
  await move('tagged', n2, n3)
  await move('back', n2, n3)
  await runs('pinned', n2, 'pinned')
  await runs('tagged', n3, 'tagged')
  t.notOk(await has(n3, tag), "a worker's image does not get the tag")
  const first = await runs('back', n3, 'back')
  await move('tagged', n3, n1)
  await runs('tagged', n1, 'tagged')

  const earlier = await mustDocker(n2, ['ps', '-aq', '-f', 'label=com.docker.swarm.service.name=back'])
  await mustDocker(n2, ['rm', '-f', ...earlier.trim().split('\n')])
  await n3.restartSwarmd({})
  await mustDocker(n3, ['rm', '-f', first])
  t.not(await runs('back', n3, 'back', first), first, 'no other node could send it now')
  await service('rm', 'pinned', 'tagged', 'back')
})

test('a drain with a registry that hangs moves the task', async (t) => {
  await cluster.swarmctl(n1, 'node', 'update', '--availability', 'pause', 'n2')
  await create('drained', await publish('drained:1', 'drained'), LOGIN, '--constraint', 'node.role==worker')
  await runs('drained', n3, 'drained')
  registry.hang()
  t.teardown(() => registry.stop().then(() => registry.serve()))
  await cluster.swarmctl(n1, 'node', 'update', '--availability', 'active', 'n2')
  await cluster.swarmctl(n1, 'node', 'update', '--availability', 'drain', 'n3')
  t.ok(await runs('drained', n2, 'drained'))
  await cluster.swarmctl(n1, 'node', 'update', '--availability', 'active', 'n3')
  await service('rm', 'drained')
})

test('a drain gets a deleted digest from the node that runs it, and a new service does not', async (t) => {
  const availability = (value: string, host: LabHost) =>
    cluster.swarmctl(n1, 'node', 'update', '--availability', value, host.name)
  for (const [from, to] of [
    [n2, n3],
    [n3, n2],
  ] as const) {
    const deleted = `deleted-${from.name}`
    await availability('pause', to)
    await create(deleted, await publish(`${deleted}:1`, deleted), LOGIN, '--constraint', 'node.role==worker')
    await runs(deleted, from, deleted)
    registry.delete(deleted)
    await availability('active', to)
    await availability('drain', from)
    t.ok(await runs(deleted, to, deleted))
    await availability('active', from)
    await create('late', await imageOf(deleted), LOGIN, '--no-resolve-image', ...on(to))
    t.match(await rejection('late', to), /(not found|manifest unknown) \(No such image: /)
    await service('rm', deleted, 'late')
  }
})

test("a peer stands in for an expired login, but sends no unknown or other service's image", async (t) => {
  const tag = await publish('private:1', 'private')
  await create('owner', tag, LOGIN, '--mode', 'global', '--constraint', 'node.role==manager')
  await runs('owner', n1, 'private')
  const image = await imageOf('owner')
  await create('typo', `${tag}x`, LOGIN, '--mode', 'global', '--constraint', 'node.role==worker')
  for (const host of [n2, n3]) t.match(await rejection('typo', host), /(not found|manifest unknown) \(No such image: /)
  await service('rm', 'typo')

  await registry.changePassword('changed')
  await service('update', '-d', '--constraint-rm', 'node.role==manager', 'owner')
  for (const host of [n2, n3]) t.ok(await runs('owner', host, 'private'))
  await service('update', '-d', '--constraint-add', 'node.role==manager', 'owner')
  const wanted = ['-f', 'desired-state=ready', '-f', 'desired-state=running']
  const ownersNodes = () => cluster.swarmctl(n1, 'service', 'ps', ...wanted, '--format', '{{.Node}}', 'owner')
  await cluster.waitFor('the owner is on no worker any more', async () => (await ownersNodes()) === 'n1\n', WAIT_MS)

  await registry.stop()
  t.teardown(() => registry.serve())
  await create('stranger', image, '--no-resolve-image', ...on(n1))
  await runs('stranger', n1, 'private')
  await move('stranger', n1, n3)
  t.match(await rejection('stranger', n3), NO_HOLDER, "although it has run the owner's image on n1")
  await service('rm', 'owner', 'stranger')
})

test('the nodes fetch the image of an update before their turn', async (t) => {
  const slowly = ['--mode', 'global', '--update-delay', '1h']
  await create('ahead', await publish('ahead:1', 'first'), LOGIN, ...slowly)
  for (const host of lab.hosts) await runs('ahead', host, 'first')
  await service('update', '-d', LOGIN, '--image', await publish('ahead:2', 'second'), 'ahead')
  const image = await imageOf('ahead')
  for (const host of lab.hosts) await cluster.waitFor(`${host.name} has the image`, () => has(host, image), WAIT_MS)
  await registry.stop()
  t.teardown(() => registry.serve())
  await service('update', '-d', '--update-delay', '0s', 'ahead')
  for (const host of lab.hosts) {
    const container = await runs('ahead', host, 'second')
    t.equal((await mustDocker(host, ['inspect', '-f', '{{.Config.Image}}', container])).trim(), image, 'not a copy')
  }
  await service('rm', 'ahead')
})
