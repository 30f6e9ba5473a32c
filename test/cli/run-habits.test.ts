// What scripts expect of `compose run` and `compose down SERVICE`. No container starts here: a test reads the job that a run asks for.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import t from 'tap'
import { rbacApi } from '../support/rbac-api.ts'
import { LOCAL, shop } from './run-shop.ts'

t.test("a run has the file's host name without a DNS record, and prints no progress", async (t) => {
  const { run } = await shop(
    t,
    `services: {db: {${LOCAL}}, backup: {${LOCAL}, hostname: shop-backup, profiles: [tools], depends_on: [db]}}`,
  )
  const { container, announced, stdout, stderr } = await run('backup')
  t.strictSame([container?.Hostname, announced, stdout], ['shop-backup', '', ''])
  t.notMatch(stderr, /Creating|Release/)
})

t.test('-v mounts paths from the working directory, and volumes by their names in the project', async (t) => {
  const { run, served } = await shop(t, `services: {web: {${LOCAL}}}\nvolumes: {uploads: {}}`)
  const [there, missing] = [served.folder, join(served.folder, 'new')]
  const mounts = [`./${relative('.', there)}:/a:ro`, '~/new:/b', 'uploads:/c', 'other:/d']
  const { container, job } = await run(...mounts.flatMap((text) => ['-v', text]), 'web')
  t.has(container?.Mounts, [
    { Type: 'bind', Source: there, Target: '/a', ReadOnly: true },
    { Type: 'bind', Source: missing, BindOptions: { CreateMountpoint: true } },
    { Type: 'volume', Source: 'shop_uploads' },
    { Type: 'volume', Source: 'other' },
  ])
  t.strictSame(job?.spec.TaskTemplate?.Placement?.Constraints, ['node.id==n1'])
  t.match(await run('-v', './backup', 'web'), { exitCode: 1, stderr: 'must be absolute' })
})

t.test('-v gives the volume of a data folder, also inside another folder', async (t) => {
  const { run, compose, served } = await shop(t, `services: {db: {${LOCAL}, volumes: [./pg:/pg]}, web: {${LOCAL}}}`)
  await compose('up', '-d')
  mkdirSync(join(served.folder, 'pg'), { recursive: true })
  t.has((await run('-v', '~/pg/base:/a', '-v', '~:/all:ro', 'web')).container?.Mounts, [
    { Source: 'shop_dir-pg', Target: '/a', VolumeOptions: { Subpath: 'base' } },
    { Source: served.folder, Target: '/all' },
    { Source: 'shop_dir-pg', Target: '/all/pg', ReadOnly: true },
  ])
})

t.test('a run has anonymous volumes of its own, whether or not its service is deployed', async (t) => {
  const { run, compose } = await shop(
    t,
    `services: {db: {${LOCAL}, volumes: [/own, rows:/rows]}, tool: {${LOCAL}, volumes_from: [db]}}\nvolumes: {rows: {}}`,
  )
  const sources = async (name: string): Promise<unknown> => {
    const { container, stderr } = await run('--no-deps', name)
    t.notMatch(stderr, /anonymous/)
    return Object.fromEntries((container?.Mounts ?? []).map(({ Target, Source }) => [Target, Source]))
  }
  const fresh = { '/own': undefined, '/rows': 'shop_rows' }
  t.strictSame(await sources('db'), fresh)
  await compose('up', '-d')
  t.strictSame(await sources('db'), fresh)
  t.strictSame(await sources('tool'), { ...fresh, '/own': 'shop_anon-db.own.{{.Task.Slot}}' })
})

t.test("a deployer's command gets neither a path of the node nor another stack's volume", async (t) => {
  const api = await rbacApi(t)
  const ContainerSpec = { Image: 'ok', Hostname: 'www' }
  const body = { Name: 'shop_web', Labels: { 'com.docker.stack.namespace': 'shop' }, TaskTemplate: { ContainerSpec } }
  await api.admin.ask('POST', '/services/create', { body })
  const deployer = await api.user('dana', { role: 'deployer', stacks: ['shop'] })
  const statusOf = async (Type: string, Source: string): Promise<number> => {
    const body = { Cmd: ['ls'], HasHostname: true, Mounts: [{ Type, Source, Target: '/x' }] }
    return (await deployer.ask('POST', '/swarmd/services/shop_web/one-offs/create', { body })).status
  }
  t.equal(await statusOf('bind', '/srv/backup'), 403)
  t.equal(await statusOf('volume', 'blog_data'), 403)
  t.equal(await statusOf('volume', 'shop_data'), 201)
  t.strictSame(api.cluster.store.list('service').find(({ oneOff }) => oneOff)?.plainVolumes, ['shop_data'])
})

t.test('the refusal proposes data for a folder that a service with a profile writes to', async (t) => {
  const { run, compose, served } = await shop(
    t,
    `services:
  nginx: {${LOCAL}, volumes: ["./certs:/etc/letsencrypt:ro"]}
  certbot: {${LOCAL}, profiles: [tools], volumes: ["./certs:/etc/letsencrypt"]}`,
  )
  mkdirSync(join(served.folder, 'certs'))
  writeFileSync(join(served.folder, 'certs/cert.pem'), 'old')
  await compose('up', '-d')
  t.match(await run('certbot'), { exitCode: 1, stderr: /what certbot writes.*"\.\/certs": data\n$/s })
})

t.test('after down SERVICE, up keeps the image until a pull', async (t) => {
  const { compose, served, store } = await shop(t, `services: {app: {image: "r.test/ok:1"}, db: {${LOCAL}}}`)
  const publish = (digit: string): string => {
    const digest = `sha256:${digit.repeat(64)}`
    served.engineAnswers.set('/distribution/r.test/ok:1/json', { Descriptor: { digest }, Platforms: [] })
    return `r.test/ok:1@${digest}`
  }
  const imageAfter = async (...between: readonly string[]): Promise<string | undefined> => {
    await compose('down', 'app')
    await compose(...between)
    await compose('up', '-d')
    return store.byName('service', 'shop_app')?.spec.TaskTemplate?.ContainerSpec?.Image
  }
  const first = publish('1')
  await compose('up', '-d')
  const second = publish('2')
  t.equal(await imageAfter('restart', 'db'), first)
  t.equal(await imageAfter('pull'), second)
})
