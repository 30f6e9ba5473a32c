// What the timer of docs/guides/from-git.md puts into its checkout, with the real Git and swarmd's API.

import { execFile } from 'node:child_process'
import { chmodSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { swarmctlLauncher } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { productNode } from '../../../lab/product-node.ts'
import { type Files, project } from '../../cli/up-project.ts'

const SCRIPT = readFileSync(join(projectRoot, 'packaging/examples/from-git/deploy-from-git.sh'), 'utf8')
const app = (more: string) => `services: {app: {image: app, deploy: {replicas: 0}, ${more}}}`
t.setTimeout(600_000)

async function timer(t: Test, files: Files, hash = 'sha1') {
  const { root, socket, write, container } = await project(t, { ...files, 'etc/one': 'A=1\nB=1', 'etc/two': 'B=2\n' })
  write({
    'state/': '',
    'etc/shop.env': '',
    'bin/deploy': SCRIPT.replaceAll('/etc/swarmctl-deploy', join(root, 'etc')),
    'bin/swarmctl': `#!/bin/sh\nexec '${productNode}' '${swarmctlLauncher}' "$@"\n`,
  })
  chmodSync('bin/swarmctl', 0o755)
  const env = {
    PATH: `${root}/bin:${process.env.PATH}`,
    HOME: root,
    DOCKER_HOST: `unix://${socket}`,
    STATE_DIRECTORY: join(root, 'state'),
    DEPLOY_REPOSITORY: join(root, 'repo'),
    DEPLOY_BRANCH: 'main',
    DEPLOY_WITHOUT_COMPOSE_DATA: 'true',
    COMPOSE_ENV_FILES: `${root}/etc/one,${root}/etc/two`,
  }
  const shell = (line: string) => promisify(execFile)('bash', ['-ec', line], { env })
  await shell(`cd repo; git init -qb main --object-format=${hash}; git add .
    git -c user.name=a -c user.email=a@example.com commit -qm first`)
  return {
    shell,
    tick: (flags = '') => shell(`DEPLOY_FLAGS='-d --timeout 0s --resolve-image never ${flags}' bash bin/deploy shop`),
    variables: () => container('shop_app').Env,
  }
}

t.test('a project that names a .env gets the files of COMPOSE_ENV_FILES as that', async (t) => {
  const { tick, variables } = await timer(t, { 'repo/compose.yaml': app('env_file: .env') })
  await tick()
  t.same(variables(), ['A=1', 'B=2'])
})

t.test('an optional .env beside a Compose file in a subfolder is made only there', async (t) => {
  const { tick, variables } = await timer(t, { 'repo/ops/live.yaml': app('env_file: [{path: .env, required: false}]') })
  await tick('-f ops/live.yaml')
  t.same(variables(), ['A=1', 'B=2'])
  t.notOk(existsSync('state/checkout/.env'))
})

t.test('a project that mounts its .env gets one too', async (t) => {
  const { tick } = await timer(t, { 'repo/compose.yaml': app('volumes: ["./.env:/app/.env:ro"]') })
  await tick()
  t.equal(readFileSync('state/checkout/.env', 'utf8'), 'A=1\nB=1\nB=2\n')
})

t.test('a committed .env stays', async (t) => {
  const { tick, variables } = await timer(t, { 'repo/compose.yaml': app('env_file: .env'), 'repo/.env': 'C=3' })
  await tick()
  t.same(variables(), ['C=3'])
})

t.test('a project gets its other uncommitted files, and no .env that it does not name', async (t) => {
  const { tick, variables } = await timer(t, {
    'repo/compose.yaml': `${app('env_file: conf/app.env')} # not .env`,
    'etc/shop.files/conf/app.env': 'D=4',
  })
  await tick()
  t.same(variables(), ['D=4'])
  t.notOk(existsSync('state/checkout/.env'))
})

t.test("a repository with SHA-256 names replaces a checkout with Git's other hash function", async (t) => {
  const { tick, shell, variables } = await timer(t, { 'repo/compose.yaml': app('environment: [E=5]') }, 'sha256')
  await shell('cd state; git init -q --object-format=sha1 --separate-git-dir git checkout')
  await tick()
  t.same(variables(), ['E=5'])
})

t.test("a repository with SHA-1 names deploys where Git's default is SHA-256", async (t) => {
  const { shell, variables } = await timer(t, { 'repo/compose.yaml': app('environment: [E=5]') })
  await shell("GIT_DEFAULT_HASH=sha256 DEPLOY_FLAGS='-d --timeout 0s --resolve-image never' bash bin/deploy shop")
  t.same(variables(), ['E=5'])
})
