// Compose's global flags, the deprecated ones of `build` and `pull`, and keys that only a project treats in its own way.

import t from 'tap'
import { project } from './up-project.ts'
import { virtualProject } from './virtual-project.ts'

const FILE = 'services: {web: {image: web, pull_policy: never}}'

t.test('--parallel is a switch after build and pull, and takes a number before the command', async (t) => {
  const { run } = await project(t, { 'compose.yaml': FILE })
  const lines = [
    'build --parallel',
    'pull --parallel',
    'pull --no-parallel',
    '--parallel 2 build',
    '--parallel -1 pull',
  ]
  for (const line of lines) t.match(await run('compose', ...line.split(' ')), { exitCode: 0 }, line)
  for (const command of ['build', 'pull'])
    t.match(await run('compose', command, '--parallel', 'other'), { exitCode: 1, stderr: 'no such service: other' })
})

t.test('a flag that cannot do what it says is refused before any change', async (t) => {
  const { run, names } = await project(t, { 'compose.yaml': FILE })
  for (const flag of ['--all-resources', '--compatibility', '--progress=json', '--ansi=red', '--parallel=many']) {
    const { exitCode, stderr } = await run('compose', flag, 'up', '-d')
    t.not(exitCode, 0)
    t.match(stderr, flag.split('=')[0])
  }
  t.strictSame(names(), [])
  t.match(await run('compose', 'pull', '--policy', 'often'), { exitCode: 1, stderr: 'use missing or always' })
  t.match(await run('compose', '--all-resources', '--compatibility', 'ps'), { exitCode: 0 })
})

t.test('--ansi never and --progress plain keep control characters off a terminal', async (t) => {
  const { up, served, file } = await virtualProject(t)
  await up({ web: 'image: ok' })
  const hasControls = async (flag: string): Promise<boolean> => {
    const { stdout, stderr } = await served.swarmctl(['compose', '-f', file, flag, 'restart'], { isTTY: true })
    t.match(stdout + stderr, 'shop_web')
    return (stdout + stderr).includes('\x1b')
  }
  t.ok(await hasControls('--ansi=auto'))
  t.notOk(await hasControls('--ansi=never'))
  t.notOk(await hasControls('--progress=plain'))
})

t.test('an override file turns a health check off', async (t) => {
  const { up, container } = await project(t, {
    'compose.yaml': 'services: {web: {image: web, healthcheck: {test: "true"}}}',
    'compose.override.yaml': 'services: {web: {healthcheck: {disable: true}}}',
  })
  t.match(await up(), { exitCode: 0 })
  t.strictSame(container('myshop_web').Healthcheck, { Test: ['NONE'] })
})

t.test('a propagation that a volume cannot have is named', async (t) => {
  const { mounts } = await project(t, {
    'compose.yaml': 'services: {web: {image: web, volumes: ["./mnt:/mnt:rshared", "/srv:/srv:rshared"]}}',
    'mnt/': '',
  })
  t.match(mounts().warnings, { length: 1, 0: 'ignoring the propagation rshared of ./mnt' })
})
