// Which flags `compose build` gives to docker. soak/projects/compose-tools.test.ts shows that the next `up` deploys its images.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { Context } from '../../src/cli/command.ts'
import { PulledImages } from '../../src/cli/commands/up/pulled-images.ts'
import { swarmctl } from './compose-run.ts'
import { project } from './up-project.ts'

/** Records its calls, and fails every build: a real one with --pull would ask a registry. */
const DOCKER = `#!/bin/sh
case $1 in
  version) echo '{"Server": {"Os": "linux", "Arch": "amd64"}}' ;;
  build) echo "$@" >>calls; exit 1 ;;
  *) exit 1 ;;
esac
`

t.test('the flags reach the build of the named service, and the cluster stays as it is', async (t) => {
  const { root, socket, names } = await project(t, {
    'compose.yaml': 'services: {a: {build: a}, b: {build: {context: b, args: {X: file, Y: file}}}, c: {image: c}}',
  })
  writeFileSync(join(root, 'docker'), DOCKER, { mode: 0o755 })
  const build = (line: string) =>
    swarmctl(['compose', 'build', ...line.split(' ')], { PATH: root, HOME: root, DOCKER_HOST: `unix://${socket}` })
  t.has(await build('c'), { exitCode: 0, stderr: 'No services to build\n' })
  t.match(await build('--pull --ssh default --build-arg X=flag --build-arg UNSET b'), {
    exitCode: 1,
    stderr: 'service b failed',
  })
  t.match(
    readFileSync('calls', 'utf8'),
    /^build .* --build-arg=X=flag --build-arg=Y=file --ssh=default --pull -- \S+\/b\n$/,
  )
  t.strictSame(names(), [])
})

t.test(
  'up --no-build repeats only a build of compose build, and only while the file names the same image',
  async (t) => {
    const file = (tag: string) => ({ 'compose.yaml': `services: {app: {image: 'app:${tag}', build: .}}` })
    const { root, socket, up, write, store, container } = await project(t, file('1'))
    await up('--no-build')
    const context = { config: { directory: join(root, '.docker') } } as Context
    const pulled = new PulledImages(context, store.cluster()!.id, 'myshop')
    const builds = async (remembered: { readonly tag?: string }, ...flags: readonly string[]): Promise<boolean> => {
      pulled.write({ myshop_app: { image: '', before: container('myshop_app').Image!, ...remembered } })
      const words = ['compose', 'up', '--dry-run', '--pull', 'never', ...flags]
      const { exitCode, stdout, stderr } = await swarmctl(words, { HOME: root, DOCKER_HOST: `unix://${socket}` })
      t.equal(exitCode, 0, stderr)
      return stdout.includes('The build may change: myshop_app')
    }
    t.strictSame([await builds({}), await builds({}, '--no-build')], [true, false], 'after run --build')
    t.equal(await builds({ tag: 'app:1' }, '--no-build'), true)
    write(file('2'))
    t.equal(await builds({ tag: 'app:1' }, '--no-build'), false)
  },
)
