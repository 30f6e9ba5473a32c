// What the API and the commands accept, refuse and show for a service that stands for a host outside the cluster.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { nextImageOf } from '../../src/api/images/next-image.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { usedImages } from '../../src/manager/backups/used-images.ts'
import { servingHost } from '../../src/manager/tasks/external.ts'
import { project } from '../cli/up-project.ts'
import { aService, aTask } from '../support/objects.ts'
import { type Client, rbacApi } from '../support/rbac-api.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const LABEL = 'io.swarmctl.external'
const HOST = 'db.example.com'
const CREATE = 'service create -d --no-resolve-image'
const outside = (host = HOST): string => `--replicas 0 --label ${LABEL}=${host}`
const external = (more = '', host = HOST): string => `deploy: {replicas: 0, labels: {${LABEL}: ${host}, ${more}}}`

/** Each command gives its exit code and all its output. */
async function served(t: Test) {
  const api = await ServedCluster.start(t)
  const run = async (line: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await api.swarmctl(line.split(' '))
    return `${exitCode} ${stdout}${stderr}`
  }
  const stack = (text: string, command = 'deploy -d', before = ''): Promise<string> => {
    writeFileSync(join(api.folder, 's.yml'), text)
    return run(`${before}stack ${command} --resolve-image never -c ${join(api.folder, 's.yml')} s`)
  }
  const service = (name: string) => api.cluster.store.byName('service', name)!
  return { api, cluster: api.cluster, run, stack, service }
}

t.test('the label is refused with what needs tasks, and the refusal says what to write', async (t) => {
  const { run, stack, cluster } = await served(t)
  const cases: readonly (readonly [string, RegExp])[] = [
    [`--label ${LABEL}=${HOST}`, /cannot have 1 replica: write `replicas: 0`/],
    [`${outside()} -p 5432:5432`, /cannot publish ports: remove `ports`/],
    [`--mode global --label ${LABEL}=${HOST}`, /cannot be global/],
    [`--mode replicated-job ${outside()}`, /cannot be a job/],
    [`${outside()} -l swarm.cronjob.enable=true -l swarm.cronjob.schedule=@daily`, /cannot have a schedule/],
    [outside('db.example.com:5432'), /without scheme or port/],
    [outside('true'), /must be the host, as a DNS name/],
  ]
  for (const [flags, text] of cases) t.match(await run(`${CREATE} --name db ${flags} x`), text)
  for (const command of ['plan', 'deploy -d'])
    t.match(await stack(`services: {db: {image: x, deploy: {labels: {${LABEL}: ${HOST}}}}}`, command), /1 replica/)
  t.same(cluster.store.list('service'), [])
  t.match(await run(`${CREATE} --name db ${outside()} x`), /^0 /)
  t.match(await run('service scale -d db=2'), /^1 .*cannot have 2 replicas.*remove the label/s)
  t.match(await run(`service update -d --label-rm ${LABEL} --replicas 1 db`), /^0 /)
})

t.test('no task can share the network of such a service', async (t) => {
  const { stack, run } = await served(t)
  const joiner = 'app: {image: x, deploy: {labels: {io.swarmctl.network-of: s_db}}}'
  const both = `services: {db: {image: x, ${external()}}, ${joiner}}`
  t.match(await stack(both, 'plan'), /remove network_mode/)
  t.match(await stack(`services: {db: {image: x}, ${joiner}}`, 'deploy'), /^0 /)
  t.match(await run(`service update -d --replicas 0 --label-add ${LABEL}=${HOST} s_db`), /s_app shares the network/)
  t.match(await stack(`services: {db: {image: x, ${external()}}, app: {image: x}}`, 'deploy'), /^0 /)
})

t.test('a host inside a node or a network is refused, also by a rollback', async (t) => {
  const { run, stack } = await served(t)
  for (const host of ['localhost', 'a.localhost', '127.0.0.2', '::ffff:127.0.0.1'])
    t.match(await run(`${CREATE} --name db ${outside(host)} x`), /^1 .*loopback address/)
  const networks = 'networks: {default: {ipam: {config: [{subnet: 10.77.0.0/24}]}}}'
  t.match(await stack(`{services: {db: {image: x, ${external('', '10.77.0.9')}}}, ${networks}}`, 'plan'), /s_default/)
  await run(`${CREATE} --name db ${outside('10.88.0.9')} x`)
  await run('network create -d overlay --subnet 10.88.0.0/24 later')
  t.match(await run('why db'), /cannot lead to its host: .*the network later/)
  t.match(await run('service update -d --label-add a=b db'), /^0 /)
  t.match(await run(`service update -d --label-add ${LABEL}=${HOST} db`), /^0 /)
  t.match(await run('service rollback -d db'), /^1 .*the network later/)
})

t.test('a route may lead to a node, but not to the ports of the proxy', async (t) => {
  const { run, cluster } = await served(t)
  await run('network create -d overlay --ingress ingress')
  await cluster.changeNode('n1', ({ status }) => ({ status: { ...status, address: '192.0.2.1' } }))
  const create = (route: string) => run(`${CREATE} --name nas ${outside('192.0.2.1')} -l io.swarmctl.http=${route} x`)
  for (const route of ['nas.test', 'nas.test:443']) t.match(await create(route), /^1 .*the proxy itself has port/)
  t.match(await create('nas.test:5001'), /^0 /)
  t.match(await run('service update -d --label-add io.swarmctl.http=nas.test:80 nas'), /^1 .*has port 80/)
})

t.test('a label that an older version has stored blocks nothing', async (t) => {
  for (const value of ['partner', 'true', 'https://example.com/']) {
    const { run, cluster, service } = await served(t)
    await run(`${CREATE} --name web x`)
    await cluster.update(service('web').id, (spec) => ({ ...spec, Labels: { [LABEL]: value } }))
    t.equal(servingHost({ tasksOfService: () => [] }, service('web')), undefined)
    for (const line of ['update -d -e A=1 web', 'scale -d web=0', 'scale -d web=2', 'rollback -d web'])
      t.match(await run(`service ${line.replace('-e', '--env-add')}`), /^0 /, `${value}: ${line}`)
  }
})

t.test('a stored yes or no never takes effect, even without replicas', async (t) => {
  const { run, cluster, service } = await served(t)
  for (const [at, value] of ['true', 'False', 'yes', 'no', 'on', 'off', ''].entries()) {
    const name = `web${at}`
    await run(`${CREATE} --name ${name} --replicas 0 x`)
    for (const team of ['a', 'b'])
      await cluster.update(service(name).id, (spec) => ({ ...spec, Labels: { [LABEL]: value, team } }))
    t.equal(servingHost(cluster.store, service(name)), undefined, value)
    t.match(await run(`service scale -d ${name}=1`), /^0 /, value)
  }
})

t.test('the temporary service of compose run does not get a stored label', async (t) => {
  const { api, run, stack, cluster, service } = await served(t)
  await stack('services: {web: {image: x}}', 'deploy')
  await cluster.update(service('s_web').id, (spec) => ({ ...spec, Labels: { ...spec.Labels, [LABEL]: 'partner' } }))
  const file = join(api.folder, 'run.yml')
  writeFileSync(file, `services: {web: {image: exits, pull_policy: never, deploy: {labels: {${LABEL}: partner}}}}`)
  const labels: (string | undefined)[] = []
  api.beforeWrite = async (changes) => {
    for (const change of changes) {
      if (change.kind !== 'create' || change.object.kind !== 'service') continue
      if (change.object.oneOff) throw new Error('the command would start now')
      labels.push(change.object.spec.Labels?.[LABEL])
    }
  }
  t.match(await run(`compose -f ${file} -p s run --no-deps -T web true`), /the command would start now/)
  t.same(labels, [undefined])
})

t.test('commands claim no outside host if the daemon ignores the label', async (t) => {
  const { api, stack } = await served(t)
  await stack(`services: {db: {image: x, ${external()}}}`, 'deploy')
  const socket = join(api.folder, 'ignoring.sock')
  const ignoring = createServer((asked, response) => {
    const { method, url: path, headers } = asked
    const passed = request({ socketPath: api.socket, method, path, headers }, (answer) => {
      const { 'content-length': _, ...kept } = answer.headers
      response.writeHead(answer.statusCode!, kept)
      void textOf(answer).then((body) => response.end(body.replaceAll(`,"External":"${HOST}"`, '')))
    })
    asked.pipe(passed)
  })
  await once(ignoring.listen(socket), 'listening')
  t.teardown(() => void ignoring.close().closeAllConnections())
  const compose = `compose -f ${join(api.folder, 's.yml')} -p s`
  for (const line of ['service ls', 'stack services s', 'service logs s_db', `${compose} ps`, `${compose} stop`]) {
    const namesHost = async (at: string): Promise<boolean> => {
      const { stdout, stderr } = await api.swarmctl(line.split(' '), { environment: { DOCKER_HOST: `unix://${at}` } })
      return `${stdout}${stderr}`.includes(HOST)
    }
    t.same([await namesHost(api.socket), await namesHost(socket)], [true, false], line)
  }
})

t.test('route ls has the key External only in the rows of such services', async (t) => {
  const { run } = await served(t)
  await run('network create -d overlay --ingress ingress')
  await run(`${CREATE} --name web -l io.swarmctl.http=http://a.test x`)
  t.match(await run('route ls --format json'), /^0 \{"Expires":"","Issuer"/)
  await run(`${CREATE} --name nas ${outside()} -l io.swarmctl.http=http://b.test x`)
  t.match(await run('route ls --format json'), `"External":"${HOST}"`)
  t.equal(await run('route ls --format {{.Service}}={{.External}}'), `0 web=\nnas=${HOST}\n`)
})

t.test('it satisfies every depends_on, is never down, and commands name its host', async (t) => {
  const { run, stack, cluster, service } = await served(t)
  const conditions = ['started', 'healthy', 'completed']
  const clients = conditions.map(
    (one) => `${one}: {image: x, deploy: {labels: {io.swarmctl.depends-on: "s_db:${one}"}}}`,
  )
  const deployed = await stack(`services: {db: {image: x, ${external()}}, ${clients.join(', ')}}`, 'deploy')
  t.match(deployed, /^0 /)
  t.notMatch(deployed, /does not wait/)
  for (const one of conditions) t.equal(cluster.running(service(`s_${one}`).id).length, 1, one)
  t.match(await run('status'), /^0 /)
  t.match(await run('service ls'), / 0\/0 \(external: db.example.com\) /)
  t.equal(await run('service ls -f name=s_db --format {{.Replicas}}'), '0 0/0\n')
  for (const line of ['why s_db', 'exec s_db true', 'run s_db true'])
    t.match(await run(line), /stands for db.example.com outside the cluster/, line)
})

t.test('the name and new clients wait for a task on a node that is down, until the node is removed', async (t) => {
  const { api, run, cluster, service } = await served(t)
  await cluster.addNode('n2', { description: { Hostname: 'n2' } })
  await run(`${CREATE} --name db --constraint node.id==n2 x`)
  await cluster.untilRunning(service('db').id, 1)
  await cluster.takeDown('n2')
  await run(`service update -d --replicas 0 --label-add ${LABEL}=${HOST} db`)
  await run(`${CREATE} --name app -l io.swarmctl.depends-on=db:started x`)
  await api.pass(60_000)
  t.same(cluster.running(service('app').id), [])
  for (const line of ['why db', 'status']) t.match(await run(line), /may still run on n2.*node rm --force n2/s)
  await cluster.changeNode('n1', ({ description }) => ({ description: { ...description, Hostname: 'twin' } }))
  await cluster.changeNode('n2', ({ description }) => ({ description: { ...description, Hostname: 'twin' } }))
  t.match(await run('why db'), /may still run on twin.*node rm --force n2/s)
  await run('node rm --force n2')
  await cluster.untilRunning(service('app').id, 1)
  t.notMatch(await run('why db'), /last task/)
})

t.test('neither prefetching nor a backup needs its image', async (t) => {
  const { run, cluster } = await served(t)
  await run(`${CREATE} --name db ${outside()} unused`)
  t.same(usedImages(cluster.store), [])
  const [stored] = cluster.store.list('service')
  const assigned = aTask('t', 'db', { desiredState: 'running' })
  const task = { ...assigned, status: { ...assigned.status, state: 'running' as const } }
  const updating = (spec: ServiceSpec) => aService('db', { spec, updateStatus: { State: 'updating' } })
  t.equal(nextImageOf(task, updating(stored!.spec)), undefined)
  t.equal(nextImageOf(task, updating({ ...stored!.spec, Labels: {} })), 'unused:latest')
})

t.test('a project neither looks up nor builds its image, and its commands leave it alone', async (t) => {
  const { run, store } = await project(t, {
    'compose.yaml': `services: {db: {image: unused, ${external()}}, old: {build: ., ${external()}}}`,
  })
  // The engine of this test knows no image, so each look-up would give a warning.
  const up = await run('up', '-d', '--resolve-image', 'always')
  t.equal(up.exitCode, 0, up.stderr)
  t.notMatch(up.stderr, /registry/)
  t.match(await run('compose', 'pull'), { exitCode: 0, stderr: /^$/ })
  t.match((await run('compose', 'ps')).stdout, /myshop_db .*External: db.example.com/)
  const before = store.list('service')
  for (const command of ['stop', 'start', 'restart'])
    t.match(await run('compose', command, 'db'), { exitCode: 0, stderr: /has no container/ }, command)
  t.match(await run('compose', 'run', 'db', 'true'), { exitCode: 1, stderr: /has no container/ })
  t.same(store.list('service'), before)
  t.match(await run('compose', 'down'), { exitCode: 0 })
})

t.test('a deployer may deploy it again, but changes neither the label nor what the proxy sends there', async (t) => {
  const api = await rbacApi(t)
  await api.admin.swarmctl('network', 'create', '-d', 'overlay', '--ingress', 'ingress')
  await api.admin.swarmctl('stack', 'allow', 's', '--host', '*.shop.test')
  const deployer = await api.user('dan', { role: 'deployer', stacks: ['s'] })
  const as = (client: Client) => async (line: string) => {
    const { code, stderr } = await client.swarmctl(...line.split(' '))
    return `${code} ${stderr}`
  }
  const [admin, dan] = [as(api.admin), as(deployer)]
  const create = `${CREATE} -l com.docker.stack.namespace=s --name`
  const update = (flags: string): string => `service update -d ${flags} s_nas`
  const route = '--label-add io.swarmctl.http'
  t.match(await dan(`${create} s_nas ${outside()} x`), /^1 .*Only an admin/)
  t.match(await dan(`${create} s_nas --replicas 0 x`), /^0 /)
  t.match(
    await admin(update(`--label-add ${LABEL}=${HOST} ${route}=a.shop.test:5001 ${route}.allow=10.0.0.0/8`)),
    /^0 /,
  )
  t.match(await dan('service rollback -d s_nas'), /^1 .*would lose its label/)
  t.match(await dan(update(`--label-rm ${LABEL}`)), /^1 .*would lose its label/)
  t.match(await dan(update(`--label-add ${LABEL}=other.example.com`)), /^1 .*Only an admin/)
  for (const flags of [`${route}=a.shop.test:22`, '--label-rm io.swarmctl.http.allow'])
    t.match(await dan(update(flags)), /^1 .*changed routes to db.example.com/)
  const asking = '-l io.swarmctl.http=b.shop.test -l io.swarmctl.http.forward-auth=http://s_nas:22/'
  t.match(await dan(`${create} s_web ${asking} x`), /^1 .*outside the cluster/)
  t.match(await dan(update('--label-add team=a')), /^0 /)
  t.match(await dan('service rm s_nas'), /^0 /)
  const file = join(api.folder, 's.yml')
  const deploy = `stack deploy -d --resolve-image never -c ${file} s`
  const write = (service: string): void => writeFileSync(file, `services: {nas: {image: x, ${service}}}`)
  write(external('io.swarmctl.http: "a.shop.test:5001"'))
  t.match(await dan(deploy), /^1 .*Only an admin/s)
  t.match(await admin(deploy), /^0 /)
  t.match(await dan(deploy), /^0 /)
  write('deploy: {replicas: 1}')
  t.match(await dan(deploy), /^1 .*would lose its label/s)
})

t.test("a deployer's route may ask the stack's own service, but never an external one of the same name", async (t) => {
  const api = await rbacApi(t)
  await api.admin.swarmctl('network', 'create', '-d', 'overlay', '--ingress', 'ingress')
  await api.admin.swarmctl('stack', 'allow', 's', '--host', 'app.test')
  await api.admin.swarmctl(...`${CREATE} --name auth ${outside()} x`.split(' '))
  const deployer = await api.user('dan', { role: 'deployer', stacks: ['s'] })
  const dan = async (line: string): Promise<string> => {
    const { code, stderr } = await deployer.swarmctl(...line.split(' '))
    return `${code} ${stderr}`
  }
  const file = join(api.folder, 's.yml')
  const stack = (command: string, ...services: readonly string[]): Promise<string> => {
    writeFileSync(file, `services: {${services.join(', ')}}`)
    return dan(`stack ${command} --resolve-image never -c ${file} s`)
  }
  const auth = 'auth: {image: x}'
  const web = (server: string): string =>
    `web: {image: x, deploy: {labels: {io.swarmctl.http: app.test, io.swarmctl.http.forward-auth: "http://${server}/"}}}`
  t.match(await stack('plan', web('auth')), /^1 .*outside the cluster.*full name s_auth/s)
  t.match(await stack('plan', auth, web('auth')), /^[02] /)
  const create = `${CREATE} -l com.docker.stack.namespace=s --name`
  const asking = `${create} s_web -l io.swarmctl.http=app.test -l io.swarmctl.http.forward-auth=http://auth/ x`
  t.match(await dan(asking), /^1 .*outside the cluster/)
  t.match(await dan(`${create} s_auth x`), /^0 /)
  t.match(await dan(asking), /^0 /)
  t.match(await stack('deploy -d', auth, web('auth')), /^0 /)
  t.match(await dan('service rm s_auth'), /^1 .*would otherwise ask a host outside/)
  t.match(await stack('deploy -d --prune', web('auth')), /^1 .*would otherwise ask a host outside/s)
  t.match(await dan('service rm s_web s_auth'), /^0 /)
})

t.test("in a deployer's release, a route waits for the stack's own auth server", async (t) => {
  const { run, stack, service } = await served(t)
  await run('network create -d overlay --ingress ingress')
  await run('user create dan --role deployer --stack s')
  await run('stack allow s --host app.test')
  await run(`${CREATE} --name auth ${outside()} x`)
  const labels = '{io.swarmctl.http: "http://app.test", io.swarmctl.http.forward-auth: "http://auth/"}'
  const file = `services: {api: {image: x, deploy: {replicas: 0, labels: ${labels}}}, auth: {image: x}}`
  t.match(await stack(file, 'deploy', '--as dan '), /^0 /)
  t.ok(service('s_api'))
})
