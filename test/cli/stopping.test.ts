// What commands do for tasks that stop: `down` keeps their dependencies, and a kill after the grace period is told.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { TaskJson } from '../../src/api/responses/docker-json.ts'
import { ask } from '../support/api-client.ts'
import { type RunOptions, ServedCluster } from '../support/served-cluster.ts'
import type { Ran } from './compose-run.ts'

const DOWN = ['down', '-p', 'shop']
const NOTE = /had to be killed after (its|their) grace period: shop_web\.1 \(3s\).* shell is PID 1.* open stream/

function deploy(served: ServedCluster, services: string): Promise<Ran> {
  const stdin = `{services: {${services}}}`
  return served.swarmctl(['stack', 'deploy', '--resolve-image=never', '-c', '-', 'shop'], { stdin })
}

/** `worker` takes `stopMs` to stop and needs `db`; `web` takes 2.5 s and needs `cache`. */
async function shop(t: Test, stopMs = 19_500): Promise<ServedCluster> {
  const served = await ServedCluster.start(t)
  const worker = `worker: {image: "ok:stop-${stopMs}", stop_grace_period: 30s, depends_on: [db]}`
  await deploy(
    served,
    `db: {image: ok}, cache: {image: ok}, web: {image: "ok:stop-2500", depends_on: [cache]}, ${worker}`,
  )
  return served
}

/** Runs the command, and notes after how many seconds it removes each service and network. */
async function timed(served: ServedCluster, words: readonly string[], options: RunOptions = {}) {
  const { clock, store } = served.cluster
  const beganMs = clock.nowMs()
  const at: Record<string, number> = {}
  store.subscribe((events) => {
    for (const { old, new: next } of events)
      if (!next && (old?.kind === 'service' || old?.kind === 'network'))
        at[old.spec.Name!.replace('shop_', '')] = Math.floor((clock.nowMs() - beganMs) / 1_000)
  })
  return { ...(await served.swarmctl(words, options)), at }
}

/** Acts once, as soon as the command waits. */
function onWait(act: () => unknown): RunOptions {
  let hasActed = false
  return {
    meanwhile: async (stdout) => {
      if (hasActed || !stdout.includes('Waiting')) return
      hasActed = true
      await act()
    },
  }
}

for (const command of ['down -p shop', 'compose -p shop down', '--as dora down -p shop']) {
  t.test(`\`${command}\` removes a service when its dependants have ended, and others side by side`, async (t) => {
    const served = await shop(t)
    await served.swarmctl(['user', 'create', '--role', 'deployer', '--stack', 'shop', 'dora'])
    const { at, exitCode, stdout, stderr } = await timed(served, command.split(' '))
    t.same({ exitCode, stderr }, { exitCode: 0, stderr: '' })
    t.same(at, { web: 0, worker: 0, cache: 3, db: 20, default: 20 })
    t.same(stdout.match(/^Waiting.*before \w+/gm), [
      'Waiting up to 12s for service shop_web to stop before shop_cache',
      'Waiting up to 32s for service shop_worker to stop before shop_db',
    ])
    t.same(served.cluster.store.releasesOf('shop'), [])
  })
}

t.test('`compose down` keeps the order among the services that it names', async (t) => {
  t.same((await timed(await shop(t), ['compose', '-p', 'shop', 'down', 'db', 'worker'])).at, { worker: 0, db: 20 })
})

t.test('`stack rm` removes all services at once', async (t) => {
  t.match((await timed(await shop(t), ['stack', 'rm', 'shop'])).at, { web: 0, worker: 0, cache: 0, db: 0 })
})

t.test('a service waits no longer than the stop time of its dependant', async (t) => {
  t.equal((await timed(await shop(t, 60_000), DOWN)).at.db, 32)
})

t.test('`compose down -t` gives each task that time, and its dependency waits as long', async (t) => {
  const served = await shop(t, 59_500)
  const times = new Set<number | undefined>()
  served.cluster.store.subscribe((events) => {
    for (const { new: next } of events)
      if (next?.kind === 'task' && next.desiredState !== 'running') times.add(next.stopGraceMs)
  })
  const { at, exitCode } = await timed(served, ['compose', '-p', 'shop', 'down', '-t', '120'])
  t.same([exitCode, [...times], at.db], [0, [120_000], 61])
})

t.test('no service waits for a node that is down', async (t) => {
  const served = await shop(t)
  const { at } = await timed(
    served,
    DOWN,
    onWait(() => served.cluster.takeDown('n1')),
  )
  t.equal(at.db, 1)
})

t.test('`compose down` says which services may still run on a node that is down', async (t) => {
  const served = await shop(t)
  const lose = onWait(() => served.cluster.takeDown('n1'))
  t.match(await served.swarmctl(['compose', '-p', 'shop', 'down'], lose), {
    exitCode: 0,
    stderr: /shop_worker may still run: node \S+ is down/,
  })
})

/** Sends the signal to the command that starts next. tap would end the test after a real one. */
function sender(signal: NodeJS.Signals, times = 1): RunOptions {
  const others = process.listeners(signal)
  return onWait(() => {
    for (let sent = 0; sent < times; sent++) process.listeners(signal).find((one) => !others.includes(one))?.(signal)
  })
}

// `timeout` sends its signal twice.
for (const [signal, times, code] of [
  ['SIGINT', 1, 0],
  ['SIGTERM', 2, 143],
] as const) {
  t.test(`after ${signal}, the rest is removed at once`, async (t) => {
    const { at, exitCode, stdout, stderr } = await timed(await shop(t), DOWN, sender(signal, times))
    t.equal(exitCode, code)
    t.match(stdout, /\nTasks of .*shop_worker still run, and stop in the background\n$/)
    t.same({ at, stderr }, { at: { web: 0, worker: 0, cache: 1, db: 1, default: 1 }, stderr: '' })
  })
}

for (const [signal, exitCode] of [
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const) {
  t.test(`after ${signal}, \`compose down -v\` leaves the volumes`, async (t) => {
    const served = await shop(t)
    const file = join(served.folder, 'compose.yaml')
    writeFileSync(file, '{services: {db: {image: ok, volumes: ["data:/data"]}}, volumes: {data: {}}}')
    const words = ['compose', '-f', file, '-p', 'shop', 'down', '-v', '--remove-orphans']
    const ran = await served.swarmctl(words, sender(signal))
    t.match(ran, { exitCode, stderr: /^interrupted: the remaining volumes are kept/ })
    t.same(served.cluster.store.list('service'), [])
  })
}

/** Runs the real program below a terminal. Closes that terminal as soon as the program waits, and sends SIGHUP again as a shell does. */
const HANG_UP = `
import os, pty, signal, sys
pid, terminal = pty.fork()
if pid == 0: os.execv(sys.argv[1], sys.argv[1:])
seen = b''
while b'Waiting' not in seen: seen += os.read(terminal, 4096)
os.close(terminal)
os.kill(pid, signal.SIGHUP)
print('closed', flush=True)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))`
const skip = spawnSync('python3', ['-V']).status !== 0 && 'needs python3'

for (const command of [DOWN, ['compose', '-p', 'shop', 'down']]) {
  t.test(`\`${command.join(' ')}\` finishes in its order after its terminal is gone`, { skip }, async (t) => {
    const served = await ServedCluster.start(t)
    await deploy(served, 'db: {image: ok}, web: {image: "ok:stop-2500", depends_on: [db]}')
    const { store } = served.cluster
    const words = ['-c', HANG_UP, process.execPath, 'dist/swarmctl.mjs', '-H', `unix://${served.socket}`, ...command]
    const child = spawn('python3', words, { stdio: ['ignore', 'pipe', 'inherit'] })
    const ended = once(child, 'exit')
    await Promise.race([once(child.stdout, 'data'), ended])
    t.ok(store.byName('service', 'shop_db'))
    while (child.exitCode === null) await served.pass(500).then(() => setImmediate())
    t.same(await ended, [0, null])
    t.same([store.list('service'), store.byName('network', 'shop_default')], [[], undefined])
  })
}

for (const command of ['down -p shop', '--as dora down -p shop']) {
  t.test(`\`${command}\` also waits for a dependant that an earlier command has removed`, async (t) => {
    const served = await shop(t)
    await served.swarmctl(['user', 'create', '--role', 'deployer', '--stack', 'shop', 'dora'])
    await served.swarmctl(['service', 'rm', 'shop_worker'])
    t.same((await timed(served, command.split(' '))).at, { web: 0, cache: 3, db: 20, default: 20 })
  })
}

t.test('services that depend on each other stop together, before what they need', async (t) => {
  const served = await shop(t)
  await served.cluster.update(served.cluster.store.byName('service', 'shop_db')!.id, (spec) => ({
    ...spec,
    Labels: { ...spec.Labels, 'io.swarmctl.depends-on': 'shop_worker:started,shop_web:started' },
  }))
  t.match((await timed(served, DOWN)).at, { db: 0, worker: 0, web: 1, cache: 4 })
})

t.test('a deployment during the wait keeps what it needs', async (t) => {
  const served = await shop(t)
  const again = [
    'service',
    'create',
    '-d',
    '--no-resolve-image',
    '--name=shop_worker',
    '-l',
    'com.docker.stack.namespace=shop',
    'ok',
  ]
  const { at, ...ran } = await timed(
    served,
    DOWN,
    onWait(() => served.swarmctl(again)),
  )
  t.match(ran, { exitCode: 1, stderr: 'deployed shop_worker again, so the rest is not removed: shop_cache, shop_db' })
  t.same(at, { web: 0, worker: 0 })
})

t.test('a deployment tells once of the tasks that it had to kill, and succeeds', async (t) => {
  const served = await ServedCluster.start(t)
  const web = (image: string) => deploy(served, `web: {image: "${image}", deploy: {replicas: 2}}`)
  await web('a:deaf-3000')
  const force = () => served.swarmctl(['service', 'update', '--force', 'shop_web'])
  for (const { exitCode, stderr } of [await force(), await web('ok')]) {
    t.equal(exitCode, 0)
    t.match(stderr, NOTE)
    t.equal(stderr.match(/killed/g)?.length, 1)
  }
  for (const { stderr } of [await web('ok'), await web('ok:2'), await force()]) t.notMatch(stderr, /killed/)
})

t.test('`service ps` and `why` tell of the kill, which is no problem and no failure', async (t) => {
  const served = await ServedCluster.start(t)
  const said = async (command: string) => (await served.swarmctl(command.split(' '))).stdout
  await deploy(served, 'web: {image: "a:deaf-3000"}')
  await deploy(served, 'web: {image: ok}')
  t.match(await said('service ps shop_web'), /Shutdown .*"killed after its grace period of 3s"/)
  t.match(await said('why shop_web'), NOTE)
  t.match(await said('why shop_web.1'), NOTE)
  t.notMatch(await said('status'), /killed/)
  const tasks = (await ask(served.socket, 'GET', '/tasks')).json as TaskJson[]
  t.same(
    tasks.filter(({ Status }) => Status.Err || Status.Cause),
    [],
    'released clients see no failure',
  )
  await deploy(served, 'web: {image: "ok:2"}')
  t.notMatch(await said('why shop_web'), /killed/)
})
