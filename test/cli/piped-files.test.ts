// Commands load their files several times, but a pipe gives its contents only once.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { forgetNamedPipes, readText } from '../../src/cli/line/text-file.ts'
import { swarmctl } from './compose-run.ts'
import { project } from './up-project.ts'

const FILE = 'services: {web: {image: web, environment: [WORD=$WORD], deploy: {replicas: 0}}}'
const UP = ['up', '-d', '--pull', 'never']

/** Returns the path of a pipe that holds `text`, like `<(…)` in a shell. */
async function pipeOf(test: Pick<typeof t, 'teardown'>, text: string): Promise<string> {
  const holder = spawn('bash', ['-c', 'exec 3< <(printf %s "$0"); echo; read', text])
  test.teardown(() => void holder.stdin.end())
  await once(holder.stdout, 'data')
  return `/proc/${holder.pid}/fd/3`
}

t.test('a project gets its variables and its file from pipes', async (t) => {
  const { up, run, container, socket } = await project(t, { 'compose.yaml': FILE })
  const word = async (value: string): Promise<readonly string[]> => ['--env-file', await pipeOf(t, `WORD=${value}`)]
  t.match((await run('compose', ...(await word('shown')), 'config')).stdout, 'WORD: shown')

  await up(...(await word('one')))
  t.strictSame(container('myshop_web').Env, ['WORD=one'])

  await run('compose', '-p', 'piped', '-f', await pipeOf(t, FILE), ...(await word('two')), ...UP)
  t.strictSame(container('piped_web').Env, ['WORD=two'])

  const environment = { DOCKER_HOST: `unix://${socket}`, WORD: 'three' }
  t.has(await swarmctl(['compose', '-f', '-', ...UP], environment, `name: typed\n${FILE}`), { exitCode: 0 })
  t.strictSame(container('typed_web').Env, ['WORD=three'])
})

t.test('all services of a stack get the variables of one pipe', async (t) => {
  const service = { image: 'web', env_file: await pipeOf(t, 'WORD=shared') }
  const file = JSON.stringify({ services: { a: service, b: service } })
  const { stdout } = await swarmctl(['stack', 'config', '-c', '-'], {}, file)
  t.equal(stdout.match(/WORD: shared/g)?.length, 2)
})

t.test('a secret does not get what a pipe has given to another', async (t) => {
  const secret = { file: await pipeOf(t, 'password') }
  const file = {
    services: { web: { image: 'web', secrets: ['admin', 'guest'] } },
    secrets: { admin: secret, guest: secret },
  }
  const { run } = await project(t, { 'compose.yaml': JSON.stringify(file) })
  t.match(await run('stack', 'deploy', '--resolve-image=never', '-c', 'compose.yaml', 'shop'), {
    exitCode: 1,
    stderr: 'larger than 0',
  })
})

t.test('a watch reads a named pipe again, and keeps the contents of an unnamed one', async (t) => {
  const [named, unnamed] = [`${t.testdir()}/env`, await pipeOf(t, 'once')]
  execFileSync('mkfifo', [named])
  for (const text of ['old', 'new']) {
    const server = spawn('sh', ['-c', 'printf $0 >"$1"', text, named])
    t.teardown(() => void server.kill())
    forgetNamedPipes()
    t.strictSame([readText(named), readText(named), readText(unnamed)], [text, text, 'once'])
  }
})
