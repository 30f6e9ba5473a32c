// Which service a name of Compose's containers means after `up`, also after that of 0.8.0, which wrote no label.

import t from 'tap'
import { projectReference } from '../../src/daemon/api/view/project-names.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { project } from './up-project.ts'

const LABEL = 'io.swarmctl.container-name'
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

t.test('aliases or Compose’s container tell the name, and up labels only a service that changes', async (t) => {
  // The first release never ends here, and an `up` with its specs would only join it.
  const first = FILE.replace('replicas: 2', 'replicas: 2, labels: [first]')
  const { up, run, write, store, spec, names } = await project(t, { 'compose.yaml': first })
  await up()
  write({ 'compose.yaml': FILE })
  for (const name of names())
    await run('service', 'update', '-d', '--no-resolve-image', '--label-rm', LABEL, '--label-rm', 'first', name)
  const stopped = [{ 'com.docker.compose.project': 'myshop', 'com.docker.compose.service': 'vpn' }]
  t.strictSame(
    ['shop-db', 'redis', 'post', 'smtp', 'tunnel'].map((name) => projectReference(store, name)),
    ['myshop_db', 'myshop_redis', undefined, undefined, undefined],
  )
  t.equal(projectReference(store, 'tunnel', stopped), 'myshop_vpn')
  const labels = () => names().flatMap((name) => spec(name).Labels?.[LABEL] ?? [])
  const templates = () => names().map((name) => spec(name).TaskTemplate)
  const before = templates()
  await up()
  t.strictSame(templates(), before)
  t.strictSame(labels(), [])
  t.match((await up()).stdout, 'is unchanged')
  const changed = FILE.replace('mail: {image: a', 'mail: {image: b')
  write({ 'compose.yaml': changed })
  await up()
  t.strictSame(labels(), ['post'])
  const running = templates()
  await run('service', 'update', '-d', '--no-resolve-image', '--label-add', `${LABEL}=tunnel`, 'myshop_vpn')
  await up()
  t.strictSame(labels(), ['post', 'tunnel'], 'up keeps a label that was set by hand')
  write({ 'compose.yaml': changed.replace('tunnel', 'pipe') })
  await up()
  t.strictSame(labels(), ['post', 'pipe'], 'a label follows the file')
  t.strictSame(templates(), running, 'a label replaces no task')
})

t.test('up writes no label where the aliases tell the name, since the up of 0.8.0 would remove it', async (t) => {
  const { up, spec, names } = await project(t, { 'compose.yaml': FILE })
  await up()
  t.strictSame(
    names().flatMap((name) => spec(name).Labels?.[LABEL] ?? []),
    ['post', 'tunnel'],
  )
})
