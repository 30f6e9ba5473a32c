// `stack deploy`, `history`, `inspect`, `diff` and `rollback` against a leader that applies releases.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the compose files' variables

import { writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { encodeFrame, STREAM } from '../../src/api/logs/log-frames.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { type RunOptions, ServedCluster } from '../support/served-cluster.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import type { Ran } from './compose-run.ts'

t.setTimeout(300_000)

const QUICK = 'update_config: {monitor: 300ms}, restart_policy: {delay: 100ms}'

/** A migration, and two services that need it. */
function shop({ web = 'ok:v1', job = 'exit-300:v1', more = '' } = {}): string {
  const after = 'depends_on: {migrate: {condition: service_completed_successfully}}'
  return `services:
  migrate: {image: "${job}", deploy: {mode: replicated-job, restart_policy: {condition: none}}}
  web: {image: "${web}", ${after}, configs: [conf], deploy: {replicas: 2, ${QUICK}}}
  worker: {image: ok, environment: {WEB: "${web}"}, ${after}, deploy: {${QUICK}}}
configs: {conf: {content: "${web}"}}
${more}`
}

const web = (image: string, more = ''): string => `services: {web: {image: "${image}", deploy: {${QUICK}}}}\n${more}`

/** Work that only the first call of `start` does, and waits for. */
function once<T>(work: () => Promise<T>) {
  let result: Promise<T> | undefined
  const start = (): Promise<T> | undefined => {
    if (result) return undefined
    result = work()
    return result
  }
  return { start, result: () => result }
}

async function serve(test: Pick<typeof t, 'teardown'>) {
  const served = await ServedCluster.start(test)
  const { store } = served.cluster
  const stack = (words: string, options?: RunOptions): Promise<Ran> =>
    served.swarmctl(['stack', ...words.split(' ')], options)
  return {
    served,
    store,
    stack,
    deploy: (stdin: string, flags = '', options: RunOptions = {}) =>
      stack(`deploy --resolve-image=never ${flags} -c - shop`.replace('  ', ' '), { stdin, ...options }),
    imageOf: (name: string) => store.byName('service', `shop_${name}`)?.spec.TaskTemplate?.ContainerSpec?.Image,
  }
}

quickTest('a deployment prints Docker’s lines, the progress and its release', async (t) => {
  const { deploy } = await serve(t)
  const { exitCode, stdout, stderr } = await deploy(web('ok'))
  t.same([exitCode, stderr], [0, ''])
  t.match(
    stdout,
    /^Creating network shop_default\nCreating service shop_web\n(shop_web: .*\n)+Release 1 of stack shop is live\n$/,
  )
  t.match(stdout, 'shop_web: 1 out of 1 tasks, converged\n')
  t.match(
    (await deploy(web('ok:v2'), '-q')).stdout,
    /^Updating service shop_web \(id: \w+\)\nRelease 2 of stack shop is live\n$/,
  )
})

quickTest('an unchanged deployment makes no release and runs no job', async (t) => {
  const { deploy, store } = await serve(t)
  await deploy(shop())
  const services = store.list('service')
  t.match(await deploy(shop()), {
    exitCode: 0,
    stdout: /unchanged since release 1\n[\s\S]*shop_web: 2 out of 2 tasks, converged/,
  })
  t.same(store.list('service'), services)
  t.equal(store.releasesOf('shop').length, 1)
})

quickTest('a failed migration holds its dependents back, and its last lines are printed', async (t) => {
  const { deploy, served, imageOf } = await serve(t)
  await deploy(shop())
  const lines = [...Array.from({ length: 11 }, (_, at) => `step ${at}`), '\x1b[31mno column\x1b[0m\x1b]0;title\x07']
  served.access.logs = async function* () {
    for (const line of lines) yield encodeFrame(STREAM.stderr, Buffer.from(`${line}\n`))
  }
  const failing = () => deploy(shop({ web: 'ok:v2', job: 'crash-100' }))
  const { exitCode, stderr } = await failing()
  t.equal(exitCode, 1)
  t.match(
    stderr,
    /^shop_migrate: a task failed: task: non-zero exit \(1\)\. .*\nLast lines of the failed task of shop_migrate \(\w{12}\):\n {2}\| step 2\n/,
  )
  t.equal(
    stderr.slice(stderr.indexOf('  | step 10')),
    '  | step 10\n  | no column\\u001b]0;title\\u0007\nHeld back, and unchanged: shop_web, shop_worker\nTo return to release 1: swarmctl stack rollback shop\nRelease 2 of stack shop has failed\n',
  )
  t.equal(imageOf('web'), 'ok:v1')
  served.access.logs = () => {
    throw new CodedError('FORBIDDEN', 'no logs for you')
  }
  t.match(
    (await failing()).stderr,
    /^shop_migrate: .*\nHeld back.*\nTo return .*\nRelease 3 of stack shop has failed\n$/,
  )
})

quickTest('--rollback-on-failure follows the way back, and says that a migration stays', async (t) => {
  const { deploy, stack, imageOf } = await serve(t)
  await deploy(shop(), '--message=first')
  const { exitCode, stdout, stderr } = await deploy(
    shop({ web: 'broken', job: 'exit-300:v2' }),
    '--rollback-on-failure',
  )
  t.equal(exitCode, 1)
  t.match(stdout, /Rolling back: release 3 restores release 1\n[\s\S]*shop_web: 2 out of 2 tasks, converged\n/)
  t.notMatch(stdout.slice(stdout.indexOf('Rolling')), /shop_migrate: 0 out of/)
  t.match(
    stderr,
    /^shop_web: .*\nRelease 2 of stack shop has failed\nStack shop has returned to release 1\.\nA migration is not undone: .* shop_migrate .*\n$/,
  )
  t.same([imageOf('web'), imageOf('migrate')], ['ok:v1', 'exit-300:v1'])
  const history = await stack('history --format {{.Number}},{{.State}},{{.Cause}},{{.Message}} shop')
  t.equal(history.stdout, '1,superseded,deploy,first\n2,failed,deploy,\n3,live,take-back to 1,\n')
  t.match(
    (await stack('history shop')).stdout,
    /^RELEASE +STATE +CAUSE +CREATED +USER +MESSAGE\n1 +superseded +deploy /,
  )
  t.equal((await stack('history --quiet shop')).stdout, '1\n2\n3\n')
})

quickTest('the file can ask for an automatic rollback, and the flag overrides it', async (t) => {
  const { deploy, imageOf } = await serve(t)
  const setting = 'x-swarmctl: {rollback_on_failure: "${BACK:-true}"}'
  t.match(await deploy(web('broken', setting)), {
    exitCode: 1,
    stderr: /has failed: .*no good release to return to\n$/,
  })
  await deploy(web('ok:v1'))
  t.match(await deploy(web('broken:v2', setting)), { exitCode: 1, stderr: /returned to release 2\.\n$/ })
  t.equal(imageOf('web'), 'ok:v1')
  t.match(await deploy(web('broken:v3', setting), '--rollback-on-failure=false'), {
    exitCode: 1,
    stderr: /has failed\n$/,
  })
  t.equal(imageOf('web'), 'broken:v3')
  t.match(await deploy(web('ok', 'x-swarmctl: {rollback: true}')), { exitCode: 1, stderr: /^stdin:2:14: .*rollback/ })
})

soakTest('an automatic rollback that fails is reported', async (t) => {
  const { deploy, served } = await serve(t)
  await deploy(web('ok:v1'))
  served.cluster.failOn('n1')
  t.match(await deploy(web('ok:v2'), '--rollback-on-failure'), {
    exitCode: 1,
    stderr: /Release 3 of stack shop has failed\nThe rollback to release 1 has failed too/,
  })
})

quickTest('at the timeout a release goes on, or is rolled back', async (t) => {
  const { deploy, served, stack, imageOf } = await serve(t)
  await deploy(web('ok:v1'))
  const late = 'not converged after 2s:\n  shop_web: 0 out of 1 tasks\n'
  t.match(await deploy(web('ok:start-5000'), '--timeout=2s --rollback-on-failure'), {
    exitCode: 1,
    stderr: `${late}Release 2 of stack shop has failed\nStack shop has returned to release 1.\n`,
  })
  t.equal(imageOf('web'), 'ok:v1')
  t.match(await deploy(web('ok:start-5000'), '--timeout=2s'), {
    exitCode: 1,
    stderr: `${late}shop_web is down. To return to release 3: swarmctl stack rollback shop\nRelease 4 of stack shop is not live yet\n`,
  })
  await served.pass(10_000)
  t.equal((await stack('inspect --format {{.State}} shop')).stdout, 'live\n')
})

quickTest('an overtaken deployment fails, and names the release that has overtaken it', async (t) => {
  const { deploy, imageOf } = await serve(t)
  await deploy(web('ok:v1'))
  const other = once(() => deploy(web('ok:v3')))
  t.match(await deploy(web('ok:start-5000'), '', { meanwhile: other.start }), {
    exitCode: 1,
    stderr: /^Release 2 of stack shop is not live: release 3 of \S+ has overtaken it\n$/,
  })
  t.match(await other.result(), { exitCode: 0 })
  t.equal(imageOf('web'), 'ok:v3')
})

soakTest('a release that was live succeeds, even if the next one is live before the command looks', async (t) => {
  const { deploy, served } = await serve(t)
  const other = once(() => served.pass(5_000).then(() => deploy(web('ok:v2'))))
  t.match(await deploy(web('ok:v1'), '', { meanwhile: other.start }), {
    exitCode: 0,
    stdout: /Release 1 of stack shop is live\n$/,
  })
})

quickTest('a deployment of other services waits for the running release', async (t) => {
  const { deploy, stack, imageOf } = await serve(t)
  const api = (flags: string) => deploy(web('ok:api').replace('web', 'api'), flags)
  const others = once(async () => [await api('--timeout=1s'), await api('')])
  t.match(await deploy(web('ok:start-3000'), '', { meanwhile: others.start }), { exitCode: 0 })
  t.match(await others.result(), [
    { exitCode: 1, stderr: 'Release 1 of stack shop has not ended within 1s, so no service was changed\n' },
    {
      exitCode: 0,
      stdout: /^Release 1 of stack shop is still running: waiting for it to finish\nCreating service shop_api\n/,
    },
  ])
  t.same([imageOf('web'), imageOf('api')], ['ok:start-3000', 'ok:api'])
  t.equal((await stack('history --format {{.State}} shop')).stdout, 'superseded\nlive\n')
})

quickTest('a deployment that loses the name of a config to another one gets its own contents', async (t) => {
  const { deploy, served, store } = await serve(t)
  await deploy(shop())
  const other = once(() => deploy(shop({ web: 'ok:theirs' }), '-d'))
  served.beforeWrite = other.start
  t.match(await deploy(shop({ web: 'ok:mine' })), {
    exitCode: 0,
    stdout: /^Stack shop has changed meanwhile: planning again\nCreating config shop_conf\.3 /,
  })
  const [used] = store.byName('service', 'shop_web')?.spec.TaskTemplate?.ContainerSpec?.Configs ?? []
  t.equal(atob(store.get('config', used?.ConfigID ?? '')?.spec.Data ?? ''), 'ok:mine')
  t.ok(store.byName('config', 'shop_conf.2'), 'the other release keeps its own')
})

quickTest('--prune spares an object that another deployment has created meanwhile', async (t) => {
  const { deploy, served, store } = await serve(t)
  const create = (name: string) =>
    served.swarmctl(['config', 'create', '-l', 'com.docker.stack.namespace=shop', name, '-'], { stdin: 'x' })
  await create('shop_old')
  const { stdout } = await deploy(web('ok'), '--prune', { meanwhile: once(() => create('shop_new')).start })
  t.match(stdout, /is live\nRemoving config shop_old\n$/)
  t.ok(store.byName('config', 'shop_new'))
})

quickTest('the leader cleans up after a release for which nobody waits, and not after a failed one', async (t) => {
  const { deploy, served, store } = await serve(t)
  await deploy(web('ok:v1', 'configs: {unused: {content: a}}'))
  t.match(await deploy(web('broken'), '--prune'), { exitCode: 1 })
  t.ok(store.byName('config', 'shop_unused'))
  t.match(await deploy(web('ok:start-3000'), '--prune --detach'), { exitCode: 0, stdout: /is under way\n$/ })
  t.ok(store.byName('config', 'shop_unused'))
  served.cluster.elect()
  await served.pass(10_000)
  t.same(store.list('config'), [])
})

quickTest('a deployment that changes no service creates and prunes its other objects', async (t) => {
  const { deploy, store } = await serve(t)
  await deploy(web('ok', 'configs: {old: {content: a}}'))
  t.match(await deploy(web('ok', 'configs: {new: {content: a}}'), '--prune'), {
    exitCode: 0,
    stdout: /^Creating config shop_new\n[\s\S]*unchanged since release 1\n[\s\S]*Removing config shop_old\n$/,
  })
  t.same(
    store.list('config').map(({ spec }) => spec.Name),
    ['shop_new'],
  )
})

quickTest('configs that are larger than a request are sent ahead of their release', async (t) => {
  const { deploy, served, store } = await serve(t)
  const file = join(served.folder, 'large')
  writeFileSync(file, Buffer.alloc(900_000))
  const configs = ['a', 'b', 'c', 'd'].map((name) => `${name}: {file: "${file}"}`).join(', ')
  t.match(await deploy(web('ok', `configs: {${configs}}`).replace('deploy:', 'configs: [d], deploy:')), { exitCode: 0 })
  t.equal(store.count('config'), 4)
})

quickTest('the plan shows when a pruned service goes', async (t) => {
  const { deploy, stack } = await serve(t)
  await deploy('services: {a: {image: ok}, db: {image: ok, volumes: ["data:/d"]}}\nvolumes: {data: {}}', '-d')
  const stdin = 'services: {b: {image: ok}, pg: {image: ok, volumes: ["data:/d"]}}\nvolumes: {data: {}}'
  t.match(
    (await stack('plan --resolve-image=never --prune -c - shop', { stdin })).stdout,
    /\+ service shop_b\n- service shop_db .*; is removed before shop_pg, which needs its volume shop_data\n\+ service shop_pg\n- service shop_a .*; is removed last/,
  )
})

quickTest('a request whose answer is lost makes one release', async (t) => {
  const { deploy, stack, served, store, imageOf } = await serve(t)
  for (const image of ['ok:v1', 'ok:v2']) await deploy(web(image))
  const lost = new Set<string>()
  const lossy = createServer((asked, response) => {
    const { method, url: path = '', headers } = asked
    const passed = request({ socketPath: served.socket, method, path, headers }, (answer) => {
      if (method !== 'POST' || lost.has(path))
        return void answer.pipe(response.writeHead(answer.statusCode ?? 0, answer.headers))
      lost.add(path)
      answer.resume()
      void served.pass(5_000).then(() => response.destroy())
    })
    asked.pipe(passed)
  })
  const socket = join(served.folder, 'lossy.sock')
  await new Promise<void>((resolve) => lossy.listen(socket, resolve))
  t.teardown(() => void lossy.close().closeAllConnections())
  t.match(await stack('rollback shop', { environment: { DOCKER_HOST: `unix://${socket}` } }), { exitCode: 0 })
  t.same([lost.size, store.releasesOf('shop').length, imageOf('web')], [1, 3, 'ok:v1'])
})

soakTest('the wait outlasts a new leader and half a minute without a manager', async (t) => {
  const { deploy, served } = await serve(t)
  const { access, cluster } = served
  const manager = access.current
  const meanwhile = () => {
    if (access.current === manager) cluster.elect()
    access.current = cluster.clock.nowMs() < 30_000 ? { kind: 'inactive' } : manager
    return served.pass(5_000)
  }
  t.match(await deploy(web('ok'), '', { meanwhile }), {
    exitCode: 0,
    stdout: /converged\nRelease 1 of stack shop is live\n$/,
  })
  t.ok(cluster.clock.nowMs() >= 30_000)
})

quickTest('Ctrl-C leaves the release running, and a pipeline does not take that for success', async (t) => {
  const { deploy, stack } = await serve(t)
  const meanwhile = () => void process.listeners('SIGINT').at(-1)?.('SIGINT')
  const background = /Operation continuing in background\.\nUse `swarmctl stack ps shop` to check progress\.\n$/
  t.match(await deploy(web('ok:start-9000'), '', { meanwhile }), {
    exitCode: 130,
    stdout: background,
    stderr: 'Release 1 of stack shop is not live yet\n',
  })
  t.match(await deploy(web('ok:start-9000'), '', { meanwhile, isTTY: true }), { exitCode: 0, stdout: background })
  t.equal((await stack('inspect --format {{.State}} shop')).stdout, 'running\n')
})

quickTest('--detach returns when the free steps are applied, and names those that wait', async (t) => {
  const { deploy, stack, imageOf, store, served } = await serve(t)
  await deploy(shop())
  t.match(await deploy(shop({ web: 'ok:v2', job: 'exit-5000' }), '--detach'), {
    exitCode: 0,
    stdout: /shop_web: waiting for service shop_migrate\nshop_worker: .*\nRelease 2 of stack shop is under way\n$/,
  })
  t.same([imageOf('migrate'), imageOf('web')], ['exit-5000:latest', 'ok:v1'])
  t.match(await stack('rm shop'), { exitCode: 0 })
  await served.pass(10_000)
  t.same([store.list('service'), store.list('release'), store.list('config')], [[], [], []])
})

quickTest('--keep-scale keeps the replicas that the file does not state', async (t) => {
  const { deploy, served, store, stack } = await serve(t)
  const file = (more = '') => `services: {a: {image: ok}, b: {image: ok, deploy: {replicas: 1}}}\n${more}`
  const replicas = () =>
    ['shop_a', 'shop_b'].map((name) => store.byName('service', name)?.spec.Mode?.Replicated?.Replicas)
  await deploy(file(), '-d')
  await served.swarmctl(['service', 'scale', '-d', 'shop_a=3', 'shop_b=3'])
  await deploy(file(), '-d --keep-scale')
  t.same(replicas(), [3, 1])
  t.match(await stack('plan --resolve-image=never --keep-scale -c - shop', { stdin: file() }), { exitCode: 0 })
  await deploy(file('x-swarmctl: {keep_scale: true}'), '-d')
  t.same(replicas(), [3, 1])
  await deploy(file('x-swarmctl: {keep_scale: true}'), '-d --keep-scale=false')
  t.same(replicas(), [1, 1])
})

soakTest('a saved plan without changes runs no job, and keeps the settings of its files', async (t) => {
  const { deploy, stack, served, store } = await serve(t)
  const file = join(served.folder, 'plan.json')
  const plan = (stdin: string) => stack(`plan --resolve-image=never -o ${file} -c - shop`, { stdin })
  await deploy(shop())
  const tasks = store.list('task')
  t.match(await plan(shop()), { exitCode: 0, stdout: /nothing to do/ })
  t.match(await stack(`deploy --plan ${file}`), { exitCode: 0, stdout: /unchanged since release 1/ })
  t.same(store.list('task'), tasks)
  await plan(shop({ web: 'broken', more: 'x-swarmctl: {rollback_on_failure: true}' }))
  t.match(await stack(`deploy --plan ${file}`), { exitCode: 1, stderr: /returned to release 1/ })
})

soakTest('a good retry of a failed release succeeds', async (t) => {
  for (const order of ['stop-first', 'start-first']) {
    const { deploy, served } = await serve(t)
    const file = (image: string) =>
      web(image).replace('{monitor', `{order: ${order}, failure_action: rollback, monitor`)
    await deploy(file('ok'))
    t.match(await deploy(file('missing:v2')), { exitCode: 1, stderr: /^shop_web: service update rolled back: / })
    served.cluster.push('missing:v2')
    t.match(await deploy(file('missing:v2')), { exitCode: 0, stdout: /Release 3 of stack shop is live/ })
  }
})

quickTest('rollback restores an earlier release with its configs', async (t) => {
  const { deploy, stack, imageOf } = await serve(t)
  await deploy(shop())
  t.match(await stack('rollback shop'), { exitCode: 1, stderr: /no earlier release/ })
  for (const image of ['ok:v2', 'ok:v3', 'ok:v4']) await deploy(shop({ web: image }), '--prune')
  t.match(await stack('rollback --message=undo --timeout=1m shop'), {
    exitCode: 0,
    stdout:
      /^Rolling back: release 5 restores release 3\nUpdating service shop_web [\s\S]*Release 5 of stack shop is live\n$/,
    stderr: /^A migration is not undone/,
  })
  t.match(await stack('rollback --detach shop v1'), {
    exitCode: 0,
    stdout: /^Rolling back: release 6 restores release 1\n/,
  })
  t.equal(imageOf('web'), 'ok:v1')
  t.equal((await stack('inspect --format {{.Message}},{{.Restores}} shop 5 6')).stdout, 'undo,3\n,1\n')
  t.match(await stack('rollback shop 9'), {
    exitCode: 1,
    stderr: 'stack shop has no release 9: it keeps 1, 2, 3, 4, 5, 6\n',
  })
  t.match(await stack('rollback shop last'), { exitCode: 1, stderr: /^invalid release "last"/ })
  t.match(await stack('rollback blog'), { exitCode: 1, stderr: 'no releases found in stack: blog\n' })
})

quickTest('a rollback that only undoes a scale says so, and the next one returns to the earlier version', async (t) => {
  const { served, store, deploy, stack, imageOf } = await serve(t)
  for (const image of ['ok:good', 'ok:bad']) await deploy(web(image))
  await served.swarmctl(['service', 'scale', 'shop_web=2'])
  t.match(
    (await stack('rollback shop')).stdout,
    'This only undoes a scale. The earlier version is release 1: another `swarmctl stack rollback shop` returns to it.\n',
  )
  t.same([imageOf('web'), store.byName('service', 'shop_web')?.spec.Mode?.Replicated?.Replicas], ['ok:bad', 1])
  t.notMatch((await stack('rollback shop')).stdout, 'only undoes')
  t.equal(imageOf('web'), 'ok:good')
})

quickTest('diff and inspect show what releases consist of', async (t) => {
  const { deploy, stack, served } = await serve(t)
  await deploy('services: {a: {image: ok, environment: {A: 1}}, b: {image: ok}}', '-d')
  t.match(await stack('diff shop'), { exitCode: 1, stderr: 'stack shop has only one release\n' })
  await deploy('services: {a: {image: ok, environment: {A: 2}}, c: {image: ok}}', '-d --prune')
  const stdout = `Stack shop, from release 1 to release 2

~ service shop_a
    ~ TaskTemplate.ContainerSpec.Env[A]: 1 → 2
- service shop_b
+ service shop_c
`
  for (const operands of ['shop', 'shop 1', 'shop 1 2', 'shop 1..2'])
    t.same(await stack(`diff ${operands}`), { exitCode: 2, stdout, stderr: '' })
  t.match(await stack('diff shop 2 2'), { exitCode: 0, stdout: /no difference\.\n$/ })
  t.same(await stack('diff --quiet shop'), { exitCode: 2, stdout: '', stderr: '' })
  t.match(await stack('diff 1 2'), { exitCode: 1, stderr: 'name the stack first: swarmctl stack diff STACK 1 2\n' })
  t.match(JSON.parse((await stack('inspect shop')).stdout), [
    { Number: 2, Services: [{ Name: 'shop_a', Spec: undefined }] },
  ])
  t.match(JSON.parse((await stack('inspect --specs shop 1')).stdout), [
    { Services: [{ Spec: { TaskTemplate: { ContainerSpec: { Env: ['A=1'] } } } }] },
  ])
  const complete = async (...words: readonly string[]) =>
    (await served.swarmctl(['__complete', 'stack', ...words, ''])).stdout
  t.same([await complete('history'), await complete('rollback', 'shop')], ['shop\n', '1\tovertaken\n2\trunning\n'])
})

quickTest('a message that is too long is refused before any change', async (t) => {
  const { deploy, store } = await serve(t)
  t.match(await deploy(web('ok'), `-m ${'x'.repeat(501)}`), {
    exitCode: 1,
    stderr: /^--message is too long: 501 characters, 500 at most/,
  })
  t.same(store.list('network'), [])
})

quickTest('a failed pre_start step is a migration too, and stack rm takes the job of a running one', async (t) => {
  const { deploy, stack, store, served } = await serve(t)
  const file = (step: string) =>
    web('ok:v2').replace('deploy:', `pre_start: [{image: "${step}", command: [a]}], deploy:`)
  await deploy(web('ok:v1'))
  t.match(await deploy(file('crash-100'), '--rollback-on-failure'), {
    exitCode: 1,
    stderr: /^shop_web: .*pre_start[\s\S]*returned to release 1\.\nA migration is not undone: .* shop_web /,
  })
  await deploy(file('ok'), '-d')
  t.ok(store.list('service').some(({ preStartOf }) => preStartOf))
  t.match(await stack('rm shop'), { exitCode: 0, stderr: /^$/ })
  await served.pass(5_000)
  t.same([store.list('service'), store.list('network')], [[], []])
})

quickTest(
  'a deployment of one service keeps its dependencies, and names the migration that it leaves out',
  async (t) => {
    const { deploy, stack, store } = await serve(t)
    await deploy(shop())
    const { exitCode, stderr } = await stack('deploy --resolve-image=never -c - shop web', {
      stdin: shop({ web: 'ok:v2' }),
    })
    t.equal(exitCode, 0)
    t.match(stderr, 'service web depends on the completion of migrate, which this deployment leaves out')
    t.equal(store.byName('service', 'shop_web')?.spec.Labels?.['io.swarmctl.depends-on'], 'shop_migrate:completed')
  },
)

quickTest('an automatic rollback says that a migration still runs', async (t) => {
  const { deploy } = await serve(t)
  await deploy(shop())
  const { stderr } = await deploy(shop({ job: 'exit-600000' }), '--timeout=3s --rollback-on-failure')
  t.match(stderr, /has returned to release 1\.\n.*\nThe job shop_migrate still runs/)
})

quickTest('files without services still make their objects, and prune the stack', async (t) => {
  const { deploy, store } = await serve(t)
  await deploy(web('ok'))
  t.equal((await deploy('services: {}\nconfigs: {conf: {content: a}}')).exitCode, 0)
  t.equal((await deploy('services: {}', '--prune')).exitCode, 0)
  t.same(store.servicesOfStack('shop'), [])
})

soakTest('a rollback to a release that was never live warns', async (t) => {
  const { deploy, stack } = await serve(t)
  await deploy(shop())
  await deploy(shop({ web: 'ok:v2', job: 'crash-300' }))
  t.match((await stack('rollback shop 2')).stderr, /^Release 2 was never live/)
})

quickTest('the progress says why an update waits although all its tasks run', async (t) => {
  const { deploy } = await serve(t)
  await deploy(web('listens-80'))
  t.match(await deploy(web('listens-80:late-30000')), {
    exitCode: 0,
    stdout: /1 out of 1 tasks, .*does not listen yet/,
  })
})
