// What a user sees of a failed task in `ps`, `why` and the commands that wait, and what each role may read of it.

import t, { type Test } from 'tap'
import { encodeFrame, STREAM } from '../../src/api/logs/log-frames.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const MEMORY = 'out of memory (limit 64MiB); task: non-zero exit (137)'
const CHECK = 'health check exited with 7'
const OUTPUT = 'db \\u001b[2Jrefuses'
const LAST_LINES =
  /Last lines of the (failed|starting) task of [\w.]+ \(\w{12}\):\n {2}\| red \\u001b\]0;title\\u0007(\n|$)/
const CREATE = ['service', 'create', '--no-resolve-image', '--name', 'web', '--limit-memory', '64M']
const DEPLOY = ['stack', 'deploy', '--resolve-image=never', '-c', '-', 'shop']
const stack = (image: string) => ({ stdin: `services: {web: {image: "${image}"}}` })

async function start(t: Test): Promise<ServedCluster> {
  const served = await ServedCluster.start(t)
  served.access.logs = async function* () {
    yield encodeFrame(STREAM.stderr, Buffer.from('2026-01-01T00:00:00Z \x1b[31mred\x1b[0m \x1b]0;title\x07\n'))
  }
  return served
}

t.test('a kill for memory stands in `service create`, in each `ps` and in `why`', async (t) => {
  const served = await start(t)
  const created = await served.swarmctl([...CREATE, '--label', 'com.docker.stack.namespace=shop', 'oom-500'])
  t.match(created, { exitCode: 1, stderr: `a task failed 3 times in a row: ${MEMORY}\n` })
  t.match(created.stderr, LAST_LINES)
  t.notMatch(created.stderr, 'Cause of', 'the cause is said once')
  for (const ps of ['service ps web', 'stack ps shop', 'node ps n1'])
    t.match(await served.swarmctl(ps.split(' ')), { stdout: ` "${MEMORY}" `, stderr: /^$/ }, ps)
  const why = (await served.swarmctl(['why', 'web'])).stdout
  t.match(why, `failed: ${MEMORY}\n`)
  t.match(why, LAST_LINES)
  t.match((await served.swarmctl(['why', 'web.1'])).stdout, LAST_LINES)

  await t.test('`ps` adds the last lines for a person, and leaves the fields of Docker as they are', async (t) => {
    const ps = (words: string[], isTTY = true) => served.swarmctl(['service', 'ps', ...words, 'web'], { isTTY })
    t.match((await ps([])).stderr, LAST_LINES)
    t.match((await ps(['--no-trunc'], false)).stderr, LAST_LINES)
    t.match(await ps(['--format', '{{.Error}}|{{.Cause}}']), {
      stdout: '"task: non-zero exit (137)"|out of memory (limit 64MiB)\n',
      stderr: /^$/,
    })
    t.notMatch((await ps(['--format', 'json'])).stdout, 'memory')
  })
})

t.test("a paused or rolled back `service update` shows the check's output and the last lines", async (t) => {
  const served = await start(t)
  for (const action of ['pause', 'rollback']) {
    const name = `web${action}`
    await served.swarmctl([...CREATE, '--name', name, '--update-failure-action', action, 'ok'])
    const { exitCode, stderr } = await served.swarmctl([
      'service',
      'update',
      '--no-resolve-image',
      '--image',
      'sick-300',
      name,
    ])
    t.equal(exitCode, 1, action)
    t.match(stderr, `${CHECK}: ${OUTPUT}`)
    t.match(stderr, LAST_LINES)
  }
})

t.test('a task that hangs in `starting` shows its check while the commands wait, and when they give up', async (t) => {
  const served = await start(t)
  await served.swarmctl(DEPLOY, stack('ok'))
  const deployed = await served.swarmctl([...DEPLOY, '--timeout', '9s', '--rollback-on-failure'], stack('sick-9000000'))
  t.match(deployed, { exitCode: 1, stdout: `${CHECK}: ${OUTPUT}`, stderr: `${CHECK}: ${OUTPUT}` })
  t.match(deployed.stderr, LAST_LINES)
  t.match((await served.swarmctl([...CREATE, 'sick-8000'])).stdout, `1/1: ${CHECK}: ${OUTPUT}\n`)
  await served.swarmctl([...CREATE, '--name', 'slow', '--detach', 'sick-9000000'])
  await served.pass(1_000)
  t.match((await served.swarmctl(['why', 'slow'])).stdout, `  - slow.1 is starting: ${CHECK}: ${OUTPUT}\n`)
  t.match((await served.swarmctl(['service', 'ps', 'slow'])).stdout, new RegExp(`Starting .*"${CHECK}: db`))
})

t.test("only callers who may read logs get a check's output and the last lines", async (t) => {
  const served = await start(t)
  const { exitCode, stderr } = await served.swarmctl(DEPLOY, stack('sick-300'))
  t.equal(exitCode, 1)
  t.match(stderr, `shop_web: a task failed 3 times in a row: ${CHECK}; dockerexec: unhealthy container`)
  t.match(stderr, `${CHECK}: ${OUTPUT}\n`)
  const commands = ['why shop_web', 'why --format json shop_web', 'service ps --no-trunc shop_web']
  const users = {
    viewer: ['--role', 'viewer'],
    reader: ['--role', 'viewer', '--logs'],
    operator: ['--role', 'operator'],
  }
  for (const [name, flags] of Object.entries(users)) {
    await served.swarmctl(['user', 'create', ...flags, '--stack', 'shop', name])
    for (const command of commands) {
      const { stdout, stderr } = await served.swarmctl(['--as', name, ...command.split(' ')])
      t.match(stdout, CHECK, `${name}: ${command}`)
      t.equal(stdout.includes('refuses'), name !== 'viewer')
      if (/^why s|^service/.test(command)) t.equal(LAST_LINES.test(stdout + stderr), name !== 'viewer')
    }
  }
  const { store } = served.cluster
  const others = [...store.list('release'), ...store.list('service'), ...store.list('audit')]
  const tasks = store.list('task').map(({ status: _, ...rest }) => rest)
  t.notMatch(JSON.stringify([others, tasks]), 'refuses', 'no other stored text repeats the output')
  t.notMatch(JSON.stringify(store.list('audit')), 'refused', 'nobody has asked for what he may not read')
})
