// What `swarmctl up` tells a newcomer. soak/projects/move-in-notices.test.ts has what needs Compose or running tasks.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the compose files' variables

import { symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { project } from './up-project.ts'

const app = (...mounts: readonly string[]): string =>
  `services: {app: {image: a, volumes: ${JSON.stringify(mounts)}}}\n`

t.test('unset variables take one line for each file, but one each under stack deploy', async (t) => {
  const { up, run } = await project(t, {
    'compose.yaml': 'services: {app: {image: a, command: "x ${B} ${A} ${B}"}}',
    '.env': 'C=$D$E\n',
  })
  t.match((await up()).stderr, /^\S+: the variables "D", "E" are not set.*\n2 variables are not set.*: A, B\n$/)
  t.match((await run('stack', 'config', '-c', 'compose.yaml')).stderr, /The "B" variable.*\nThe "A" variable/)
})

t.test('up names sent files by their paths, and only the services that change', async (t) => {
  const compose = 'services: {web: {image: a, volumes: ["./nginx.conf:/n:ro"]}, db: {image: b}}'
  const { up, write } = await project(t, { 'compose.yaml': compose, 'nginx.conf': 'one' })
  const { stdout } = await up()
  t.match(stdout, /^Sending .\/nginx.conf$/m)
  t.notMatch(stdout, /secret/)
  t.notMatch((await up()).stdout, /Updating|Sending/)
  write({ 'nginx.conf': 'two' })
  t.same((await up()).stdout.match(/^(Updating service|Sending|Creating) \S+/gm), [
    'Sending ./nginx.conf',
    'Updating service myshop_web',
  ])
})

t.test('only the first up says which folders get no more writes', async (t) => {
  const { up } = await project(t, { 'compose.yaml': app('./backups:/b', './conf:/c:ro'), 'conf/a': 'a' })
  t.match((await up()).stdout, /get no more writes.*: .\/backups\n/)
  t.notMatch((await up()).stdout, /no more writes/)
})

t.test("another project's volume is named for every spelling of its folder", async (t) => {
  const { root, write, up, cluster } = await project(t, {
    'compose.yaml': '',
    '../loader/downloads/films/a': 'a',
    '../loader/downloads-2/a': 'a',
  })
  const home = dirname(root)
  symlinkSync(join(home, 'loader'), join(home, 'link'))
  const record = (Name: string, Path?: string): void => {
    const spec = { Name, Labels: { 'com.docker.stack.namespace': 'loader' } }
    const volume = newVolume(Name, { spec, nodeId: 'n1', storage: 'plain', presence: 'present', slots: [] })
    const source = Path && { Path, FolderID: '', Digest: '', Files: 1, SeenAt: '', FilledAt: '' }
    cluster.apply([{ kind: 'create', object: { ...volume, ...(source && { source }) } }])
  }
  record('loader_dir-downloads', join(home, 'loader/downloads'))
  record('loader_dir-later')
  const planned = async (mount: string): Promise<string> => {
    write({ 'compose.yaml': app(mount) })
    return (await up('--dry-run')).stderr
  }
  for (const path of ['../loader/downloads', '~/loader/downloads', '../link/downloads', `${home}/link/downloads`])
    t.match(await planned(`${path}:/d:ro`), 'source: loader_dir-downloads, target: "/d", read_only: true', path)
  t.match(await planned('../loader/downloads/films:/d:ro'), 'subpath: "films"')
  t.match(await planned(`${home}/loader:/d`), 'target: "/d/downloads"')
  t.match(await planned('../loader/later:/d'), 'source: loader_dir-later,', 'a folder that never existed')
  t.notMatch(await planned('../loader/downloads-2:/d:ro'), /loader_dir/)
})

t.test('a folder that another project writes to gets no second volume until the user has chosen', async (t) => {
  const uploads = (service: string): string => app('../uploads:/u').replace('app', service)
  const { root, write, up, cluster, container } = await project(t, { 'compose.yaml': uploads('shop') })
  await up()
  const spec = {
    Name: container('myshop_shop').Mounts?.[0]?.Source ?? '',
    Labels: { 'com.docker.stack.namespace': 'myshop' },
  }
  const volume = newVolume('v', { spec, nodeId: 'n1', storage: 'plain', presence: 'present', slots: [] })
  const source = { Path: join(root, '../uploads'), FolderID: '', Digest: '', Files: 1, SeenAt: '', FilledAt: '' }
  cluster.apply([{ kind: 'create', object: { ...volume, source } }])
  const named = `source: ${spec.Name},`
  t.match(await up('-p', 'staging', '--dry-run'), { exitCode: 0, stderr: named }, 'the same project a second time')
  const blog = (more = '') => {
    write({ '../blog/compose.yaml': uploads('blog') + more })
    return up('-f', '../blog/compose.yaml')
  }
  write({ '../wiki/compose.yaml': uploads('shop') })
  t.match(await up('-f', '../wiki/compose.yaml'), { exitCode: 1, stderr: named }, 'the same names of services')
  const refused = await blog()
  t.match(refused, { exitCode: 1, stderr: named })
  t.match(refused.stderr, 'set ../uploads to data in x-swarmctl.mounts')
  t.match(await blog('x-swarmctl: {mounts: {../uploads: data}}'), { exitCode: 0, stderr: named })
})

t.test('a service of another project that binds a new data folder is named', async (t) => {
  const { root, write, up } = await project(t, { 'compose.yaml': app('./rows:/d') })
  write({ '../other/compose.yaml': app(`${root}:/all:ro`) })
  t.match(await up('-f', '../other/compose.yaml'), { exitCode: 0 })
  t.match((await up()).stderr, /service other_app binds .* the external volume myshop_dir-rows/)
})

t.test('a service that may start containers learns which network they cannot join', async (t) => {
  const compose = app('/var/run/docker.sock:/var/run/docker.sock')
  const { up, write } = await project(t, { 'compose.yaml': compose })
  t.match((await up('--dry-run')).stderr, /cannot join the network myshop_default.*attachable: true/)
  write({ 'compose.yaml': `${compose}networks: {default: {attachable: true}}` })
  t.notMatch((await up('--dry-run')).stderr, /cannot join/)
})

t.test('the plan refuses macvlan, and names the supported way', async (t) => {
  const { up } = await project(t, { 'compose.yaml': `${app()}networks: {default: {driver: macvlan}}` })
  t.match(await up('--dry-run'), { exitCode: 1, stderr: /--config-only .*\n.* -d macvlan --scope swarm --config-from/ })
})
