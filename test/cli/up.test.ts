// `swarmctl up` and `down` with swarmd's API and a real store. No orchestrator runs, so the tests look at the specs.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the compose files' variables

import { rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { expandText } from '../../src/api/services/task-template.ts'
import { packedMounts } from '../../src/api/stacks/project-files.ts'
import { anonymousVolume, folderVolume } from '../../src/api/volumes/project-names.ts'
import { type Files, project } from './up-project.ts'

const WEB = 'services:\n  web: {image: nginx}\n'
const mounting = (...mounts: readonly string[]): string =>
  `services:\n  web: {image: nginx, volumes: ${JSON.stringify(mounts)}}\n`
const kindsIn = (output: string): Files =>
  Object.fromEntries([...output.matchAll(/^(\S+) +(files|data|node) /gm)].map(([, name, kind]) => [name!, kind!]))

t.test('up finds the file above, its override, .env and profiles, and reads env files as Compose does', async (t) => {
  const { root, up, run, names, container } = await project(t, {
    'docker-compose.yml': `services:
  web: {image: "nginx:\${TAG}", env_file: web.env, expose: [80], environment: {TAG: "", OWN: own, NAME: "\${COMPOSE_PROJECT_NAME}"}}
  mail: {image: mail, profiles: [mail], secrets: [unused]}
  tool: {image: tool, profiles: [tool]}
secrets: {unused: {file: ./missing}}`,
    'docker-compose.override.yml': 'services: {web: {user: www}}',
    '.env': 'TAG=1.27\nCOMPOSE_PROFILES=mail',
    'web.env': 'A="two words" # why\nB=${OWN}-$TAG',
    'below/': '',
  })
  process.chdir(join(root, 'below'))
  t.match(await up('--profile', 'tool'), { exitCode: 0, stderr: '' })
  t.same(names(), ['myshop_tool', 'myshop_web'])
  t.match(container('myshop_web'), { Image: 'nginx:1.27', User: 'www' })
  t.same(container('myshop_web').Env, ['A=two words', 'B=own-1.27', 'NAME=myshop', 'OWN=own', 'TAG='])
  t.match(await up(), { exitCode: 1, stderr: /missing/ }, 'COMPOSE_PROFILES applies without the flag')
  t.match(await run('down'), { exitCode: 0 })
  t.same(names(), [])
})

t.test("a program's template in a variable stays text", async (t) => {
  const text = '{{range .}}{{{ user }}} {{- "a" }} {{.Task.Slot}} {{'
  const { up, container } = await project(t, {
    'compose.yaml': `services: {web: {image: nginx, environment: {A: '${text}'}}}`,
  })
  t.match(await up(), { exitCode: 0, stderr: '' })
  const context = {
    service: { id: 's', name: 'web', labels: {} },
    node: { id: 'n', hostname: 'n1', platform: {} },
    task: { id: 't', name: 'web.1', slot: '1' },
  }
  t.equal(expandText(container('myshop_web').Env![0]!, context), `A=${text}`)
})

t.test('the name is that of the flag, the variable, the key or the folder', async (t) => {
  const { up, run, write, names } = await project(t, {
    'a.yml': `name: "\${N:-Key}"\n${WEB}`,
    'b.yml': 'services: {db: {image: db}}',
  })
  t.match(await up(), { exitCode: 1, stderr: /^no compose.yaml or docker-compose.yml is in .*--file/ })
  write({ 'other.env': 'N=Other' })
  await up('-f', 'a.yml', '--quiet')
  await up('-f', 'a.yml', '--env-file', 'other.env', '--timeout', '1m', '--with-registry-auth')
  t.same(names(), ['key_web', 'other_web'])
  await run('down', '--file', 'a.yml', '--env-file', 'other.env')
  write({ '.env': 'COMPOSE_FILE=a.yml:b.yml\nCOMPOSE_PROJECT_NAME=var' })
  await up()
  await up('-p', 'flag', '-f', 'b.yml')
  t.same(names(), ['flag_db', 'key_web', 'var_db', 'var_web'])
  t.match(await up('-p', 'Big'), { exitCode: 1, stderr: /^invalid project name "Big"/ })
  t.match(await up('-f', 'b.yml'), { exitCode: 0, stderr: /keep running.*service rm var_web/ })
  await run('down', '-p', 'var')
  t.same(names(), ['flag_db', 'key_web'])
})

t.test('each path counts as files, data or a path of the nodes, and in doubt as data', async (t) => {
  const expected = {
    './nginx.conf:/etc/nginx/nginx.conf': 'files',
    './initdb/:/docker-entrypoint-initdb.d': 'files',
    './static:/srv:ro,Z': 'files',
    '~/conf:/conf:ro': 'files',
    './absent:/optional:ro': 'files',
    './code:/code': 'files',
    './pgdata:/var/lib/postgresql/data': 'data',
    './letsencrypt:/etc/letsencrypt': 'data',
    './letsencrypt/live:/certs:ro': 'data',
    './app.db:/app.db': 'data',
    './state:/state.bin': 'data',
    '/srv/media:/media': 'node',
  }
  const { mounts } = await project(t, {
    'compose.yaml': `${mounting(...Object.keys(expected))}x-swarmctl: {mounts: {code/: files, ./typo: data}}`,
    ...Object.fromEntries(
      ['nginx.conf', 'initdb/a', 'static/a', '../conf/a', 'code/a', 'letsencrypt/live/a', 'app.db'].map((name) => [
        name,
        'x',
      ]),
    ),
    state: '',
  })
  const { table, warnings } = mounts()
  t.same(
    kindsIn(table),
    Object.fromEntries(Object.entries(expected).map(([mount, kind]) => [mount.replace(/\/?:.*/, ''), kind])),
  )
  t.match(table, /live in volume myshop_dir-letsencrypt\n/)
  t.match(warnings, [/^x-swarmctl.mounts: ignoring ".\/typo"/])
})

t.test('data and anonymous volumes become volumes of the stack, and files travel', async (t) => {
  const { up, container } = await project(t, {
    'compose.yaml': `${mounting('./data/pg:/pg', '/var/cache', './a.conf:/a.conf:ro')}  copy: {image: copy, volumes_from: [web]}`,
    'a.conf': 'a',
  })
  const { exitCode, stderr } = await up()
  t.equal(exitCode, 0, stderr)
  for (const name of ['myshop_web', 'myshop_copy']) {
    t.match(container(name).Mounts, [
      { Type: 'volume', Source: 'myshop_dir-data.pg', Target: '/pg', VolumeOptions: { NoCopy: true } },
      { Type: 'volume', Source: 'myshop_anon-web.var.cache.{{.Task.Slot}}', Target: '/var/cache' },
    ])
    t.match(packedMounts(container(name)), [{ path: '/a.conf', isReadOnly: true }])
  }
  t.match(await up(), { exitCode: 0, stdout: /is unchanged since release 1/ })
})

t.test('a volume that binds a folder of the project is data, which the image may fill', async (t) => {
  const bound = (device: string): string => `{driver_opts: {type: none, o: bind, device: ${device}}}`
  const { up, container } = await project(t, {
    'compose.yaml': `${mounting('near:/near', 'far:/far')}volumes: {near: ${bound('./db')}, far: ${bound('/srv/db')}}`,
  })
  await up()
  const mounts = container('myshop_web').Mounts?.map(({ Source, VolumeOptions }) => [Source, VolumeOptions?.NoCopy])
  t.same(mounts, [
    ['myshop_dir-db', undefined],
    ['myshop_far', undefined],
  ])
})

t.test('no two paths share a volume', async (t) => {
  const paths = [
    '.',
    '..',
    './a/b',
    './a.b',
    './a-b',
    './a b',
    './a/.b',
    '../a/b',
    '~/a/b',
    './ü',
    './ö',
    `./${'a'.repeat(300)}`,
  ]
  const names = [...paths.map(folderVolume), anonymousVolume('a', '/b').replace('{{.Task.Slot}}', '1')]
  t.equal(new Set(names).size, names.length)
  for (const name of names) t.match(name, /^[\w.-]{2,120}$/)
})

t.test('a path changes its kind only if the user says so', async (t) => {
  const { root, up, run, write, container, mounts } = await project(t, {
    'compose.yaml': mounting('./data:/data', './conf:/conf:ro'),
    'conf/a': 'a',
  })
  await up()
  write({ 'compose.yaml': mounting('./data:/data:ro', './conf:/conf:ro'), 'data/a': 'a' })
  t.same(kindsIn(mounts().table), { './conf': 'files', './data': 'data' })
  write({ 'compose.yaml': mounting('./data/inner:/inner', './conf:/conf:ro') })
  t.match(mounts().table, /inner in volume myshop_dir-data\n/)
  write({ 'compose.yaml': mounting('./conf:/conf') })
  t.match(await up(), { exitCode: 1, stderr: /is files that each task gets.*would now be data.*"\.\/conf": files/s })
  rmSync(join(root, 'conf'), { recursive: true })
  write({ 'compose.yaml': mounting('./conf:/conf:ro') })
  t.match(await up(), { exitCode: 1, stderr: /\.\/conf does not exist/ })
  write({ 'compose.override.yaml': 'x-swarmctl: {mounts: {./conf: data}}' })
  t.match(await up(), { exitCode: 0 })
  t.match(container('myshop_web').Mounts, [{ Source: 'myshop_dir-conf' }])

  write({ 'old.yml': mounting('./db:/db') })
  await run('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', 'old.yml', 'old')
  t.match(await up('-f', 'old.yml', '-p', 'old'), {
    exitCode: 1,
    stderr: /is a path of the nodes, but \.\/db would now be data/,
  })
})

t.test('a link that leaves the project, and a missing configuration file, change nothing', async (t) => {
  const { root, up, write, names } = await project(t, { '../outside/a': 'a', 'compose.yaml': WEB })
  symlinkSync('../outside', join(root, 'link'))
  for (const mount of ['./link:/data', './link:/conf:ro', './link/a:/a']) {
    write({ 'compose.yaml': mounting(mount) })
    t.match(await up(), { exitCode: 1, stderr: /^compose.yaml:2:\d+: \.\/link\S* is a link that leaves the project/ })
  }
  write({ 'compose.yaml': mounting('./nginx.conf:/etc/nginx/nginx.conf') })
  t.match(await up(), { exitCode: 1, stderr: /\.\/nginx.conf does not exist: create it/ })
  t.same(names(), [])
})

t.test('names, networks, ports and restarts mean what they mean in Compose', async (t) => {
  const { up, spec, store, write } = await project(t, {
    'compose.yaml': `services:
  web: {image: web, links: ["db:database"], networks: [meet.net], ports: ["127.0.0.1:80:80"], restart: always}
  db: {image: db, container_name: pg, networks: [meet.net]}
  inner: {image: inner, networks: [closed], ports: ["81:81"], restart: "no"}
  local: {image: local, ports: ["82:82"]}
networks:
  meet.net: {driver: bridge}
  closed: {internal: true}
  default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}`,
  })
  const { exitCode, stderr } = await up()
  t.equal(exitCode, 0)
  t.match(
    stderr,
    /^compose.yaml:4:\d+: ignoring the ports of service inner, as Compose does: all its networks are internal\n$/,
  )
  t.equal(spec('myshop_local').Labels?.['io.swarmctl.publish.82/tcp'], '127.0.0.1')
  t.equal(spec('myshop_web').Labels?.['io.swarmctl.publish.80/tcp'], '127.0.0.1')
  t.equal(store.byName('network', 'myshop_meet-net')?.spec.DriverConfiguration?.Name, 'overlay')
  const aliases = spec('myshop_db').TaskTemplate?.Networks?.[0]?.Aliases
  for (const name of ['db', 'pg', 'database', 'db.myshop_meet.net']) t.ok(aliases?.includes(name), name)
  t.match(spec('myshop_web').Labels?.['io.swarmctl.depends-on'], /myshop_db/)
  t.notOk(spec('myshop_inner').EndpointSpec?.Ports)
  const conditions = ['web', 'db', 'inner'].map((key) => spec(`myshop_${key}`).TaskTemplate?.RestartPolicy?.Condition)
  t.same(conditions, ['any', 'on-failure', 'none'])
  write({ 'compose.yaml': 'services: {a: {image: a, links: ["b:c"]}, b: {image: b}, c: {image: c}}' })
  t.match(await up(), { exitCode: 1, stderr: /"c" would mean both c and b/ })
})

t.test('a service whose name the cluster cannot take keeps it as an alias', async (t) => {
  const long = 'x'.repeat(60)
  const { up, names, spec } = await project(t, {
    'compose.yaml': `services: {a.b: {image: a, depends_on: [${long}]}, ${long}: {image: b}}`,
  })
  t.match(await up(), { exitCode: 0, stderr: /^service a.b is named myshop_a-b-\w{6} in the cluster/ })
  const [dotted = '', shortened = ''] = names()
  t.match(spec(dotted).Labels?.['io.swarmctl.depends-on'], shortened)
  t.ok(spec(dotted).TaskTemplate?.Networks?.[0]?.Aliases?.includes('a.b'))
  t.ok(spec(shortened).TaskTemplate?.Networks?.[0]?.Aliases?.includes(long))
})

t.test('a dry run builds nothing, and a service gets the build of the image that it names', async (t) => {
  const { up, names } = await project(t, {
    'compose.yaml': 'services: {a: {build: ., image: app}, b: {image: "app:latest"}}',
  })
  t.match(await up('--dry-run'), {
    exitCode: 0,
    stdout: /\+ service myshop_b.*The build may change: myshop_a, myshop_b\n$/s,
  })
  t.same(names(), [])
})
