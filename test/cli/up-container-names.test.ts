// Which service a name of Compose's containers means after `up`, also after that of 0.8.0, which told the cluster no names.

import t from 'tap'
import { projectReference } from '../../src/daemon/api/view/project-names.ts'
import { newAgeKey } from '../../src/lib/crypto/age-file.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { project } from './up-project.ts'

const FILE = `services:
  db: {image: a, container_name: shop-db}
  redis: {image: a, container_name: redis}
  mail: {image: a, container_name: post, networks: {default: {aliases: [smtp]}}}
  vpn: {image: a, container_name: tunnel, network_mode: host}
  web: {image: a, networks: {default: {aliases: [www]}}}
  my.app: {image: a, deploy: {replicas: 2}}
`

t.test('container_name and PROJECT-SERVICE-N mean a service, and an alias does not', async (t) => {
  const { up, run, write, store } = await project(t, { 'compose.yaml': FILE })
  await up()
  await run('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', 'compose.yaml', 'plain')
  const meant = (names: string) => names.split(' ').map((name) => projectReference(store, name))
  t.match(meant('shop-db redis post tunnel myshop-db-1 myshop-web-1 myshop-my.app-2'), [
    ...['db', 'redis', 'mail', 'vpn', 'db', 'web'].map((key) => new RegExp(`^myshop_${key}$`)),
    /^myshop_my-app-\w+\.2$/,
  ])
  t.strictSame(meant('smtp www db web plain-web-1').filter(Boolean), [])
  write({ 'compose.yaml': FILE.replace('shop-db', 'rows').replace('container_name: tunnel,', '') })
  await up()
  t.strictSame(meant('rows shop-db tunnel'), ['myshop_db', undefined, undefined])
})

t.test('a name that two projects have is refused, but a restricted caller learns nothing of the other', async (t) => {
  const { up, store } = await project(t, { 'compose.yaml': FILE })
  await up()
  await up('-p', 'other')
  t.throws(() => projectReference(store, 'shop-db'), { code: 'AMBIGUOUS', message: /myshop_db.*other_db/ })
  const view = scopedView(store, { role: 'deployer', stacks: ['other'] })
  t.strictSame([projectReference(view, 'shop-db'), projectReference(view, 'myshop-web-1')], ['other_db', undefined])
})

t.test('aliases or Compose’s container tell the name, and up stores the others without a release', async (t) => {
  const file = `${FILE}  seed: {image: a, container_name: once, network_mode: host, deploy: {mode: replicated-job}}\n`
  const { up, write, store, cluster } = await project(t, { 'compose.yaml': file })
  await up()
  for (const { containerNames: _unknown, ...release } of store.releasesOf('myshop')) cluster.apply([updateTo(release)])
  const stopped = [{ 'com.docker.compose.project': 'myshop', 'com.docker.compose.service': 'vpn' }]
  t.strictSame(
    ['shop-db', 'redis', 'post', 'smtp', 'tunnel'].map((name) => projectReference(store, name)),
    ['myshop_db', 'myshop_redis', undefined, undefined, undefined],
  )
  t.equal(projectReference(store, 'tunnel', stopped), 'myshop_vpn')
  const meant = (names: string) =>
    names.split(' ').map((name) => projectReference(store, name)?.slice('myshop_'.length))
  const versions = () => ({
    releases: store.releasesOf('myshop').map(({ id }) => id),
    services: store.list('service').map((one) => [one.specVersion, one.spec, one.previousSpec, one.jobStatus]),
  })
  const before = versions()
  t.match((await up('--dry-run')).stdout, 'nothing to do')
  t.strictSame(meant('post'), [undefined], 'a dry run stores nothing')
  await up()
  t.strictSame(meant('post smtp once tunnel'), ['mail', undefined, 'seed', 'vpn'])
  write({ 'compose.yaml': file.replace('tunnel', 'pipe').replace('once', 'tunnel') })
  t.match(
    (await up('--dry-run')).stdout,
    /myshop_seed: once -> tunnel\n.*myshop_vpn: tunnel -> pipe\n.*only names of containers change/,
  )
  await up()
  t.strictSame(meant('once tunnel pipe'), [undefined, 'seed', 'vpn'], 'the names follow the file')
  write({ 'compose.yaml': file.replace('container_name: tunnel,', '') })
  t.match((await up()).stdout, 'container_name of myshop_vpn: pipe -> (none)')
  t.strictSame([...meant('once pipe'), projectReference(store, 'tunnel', stopped)], ['seed', undefined, undefined])
  write({ 'compose.yaml': file.replace('once', 'tunnel') })
  t.match((await up()).stderr, 'myshop_seed and myshop_vpn have the same container_name tunnel')
  t.strictSame(versions(), before, 'a name makes no release, replaces no task and runs no job')
})

t.test('a name belongs to the service that has taken it, also after a restore from a backup', async (t) => {
  const { up, run, write, store } = await project(t, { 'compose.yaml': FILE })
  await up()
  const { identity, recipient } = await newAgeKey()
  const idle = '  idle: {image: a, container_name: redis, profiles: [rare]}\n'
  write({ key: identity, 'compose.yaml': FILE.replace('db:', 'rows:').replace('tunnel', 'pipe') + idle })
  await run('swarm', 'backup', '-o', 'swarm.age', '--recipient', recipient)
  t.notMatch((await up('--profile', 'rare', 'web')).stderr, 'same container_name', 'neither service is deployed')
  await up()
  const meant = () => ['shop-db', 'tunnel'].map((name) => projectReference(store, name))
  t.strictSame(meant(), ['myshop_rows', undefined])
  await run('service', 'rm', 'myshop_db', 'myshop_vpn')
  await run('stack', 'restore', '--from', 'swarm.age', '-i', 'key', 'myshop')
  t.strictSame(meant(), ['myshop_rows', 'myshop_vpn'])
})

t.test('a restore brings the name of the definition that ran, and not that of the newest release', async (t) => {
  const { up, run, write, store } = await project(t, { 'compose.yaml': FILE })
  await up()
  const { identity, recipient } = await newAgeKey()
  write({ key: identity, 'compose.yaml': FILE.replace('a, container_name: tunnel', 'b, container_name: pipe') })
  await up()
  await run('service', 'rollback', '-d', 'myshop_vpn')
  const meant = () => ['tunnel', 'pipe'].map((name) => projectReference(store, name))
  t.strictSame(meant(), ['myshop_vpn', undefined])
  await run('swarm', 'backup', '-o', 'swarm.age', '--recipient', recipient)
  await run('service', 'rm', 'myshop_vpn')
  await run('stack', 'restore', '--from', 'swarm.age', '-i', 'key', 'myshop')
  t.strictSame(meant(), ['myshop_vpn', undefined])
})

t.test('aliases that have changed since the last up come before the stored name', async (t) => {
  const { up, store, cluster } = await project(t, { 'compose.yaml': FILE })
  await up()
  const db = store.byName('service', 'myshop_db')!
  const Networks = db.spec.TaskTemplate?.Networks?.map((one) => ({ ...one, Aliases: ['db', 'rows'] })) ?? []
  cluster.apply([updateTo({ ...db, spec: { ...db.spec, TaskTemplate: { ...db.spec.TaskTemplate, Networks } } })])
  t.strictSame([projectReference(store, 'rows'), projectReference(store, 'shop-db')], ['myshop_db', undefined])
})
